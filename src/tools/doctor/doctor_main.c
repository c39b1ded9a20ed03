/* doctor_main.c - parses the flags of `holdfast doctor`, and chooses between checking a data
 * directory, a backup and a cluster. */
#include "../offline.h"
#include "doctor_bundle.h"
#include "doctor_cluster.h"
#include "doctor_directory.h"
#include "doctor_report.h"

#include <holdfast/backup_file.h>
#include <holdfast/command_line.h>
#include <holdfast/connect.h>
#include <holdfast/err.h>
#include <holdfast/flags.h>
#include <holdfast/options.h>
#include <holdfast/statemachine_leases.h>
#include <holdfast/text.h>
#include <holdfast/tools.h>
#include <holdfast/when.h>

#include <inttypes.h>
#include <stdio.h>

struct command_options {
    const char *data_dir, *id, *bundle, *backup;
    struct connect connect;
    uint64_t timeout_ms;
    bool json;
};

#define AT(member) .at = offsetof(struct command_options, member)

static const struct flag flags[] = {
    { "data-dir", "DIR", "check a node's data directory, or the node --id inside this directory",
      flag_text, AT(data_dir) },
    { "id", "NAME", "the node's name, if the directory holds several", flag_text, AT(id) },
    { "backup", "FILE", "verify this backup, and print what it holds", flag_text, AT(backup) },
    CONNECT_FLAGS(struct command_options, connect, 0),
    { "timeout", "DURATION", "timeout for each node's response", flag_duration, AT(timeout_ms),
      .fallback = "2s", .min = 1, .max = 3600 * 1000 },
    { "bundle", "FILE", "also write diagnostics for a bug report to this new file", flag_text,
      AT(bundle) },
    { "output", "KIND", "text (default), or json for one object per line", flag_output, AT(json) },
    { .name = NULL },
};

static const struct usage usage = {
    .arguments = "",
    .summary =
        "checks a cluster, a data directory or a backup, and says how to fix what is wrong\n\n"
        "By default it checks the cluster at --endpoints.  With --data-dir or --id it checks the\n"
        "files of one node, which may be running.  It changes nothing.",
    .exit_status = "0 no problem, 1 a problem was found, 2 wrong usage, 3 no node answered",
    .flags = flags,
};

static void describe_backup(struct report *report, const struct backup_file *backup)
{
    uint64_t expiring;
    statemachine_count_leases(backup->sm, &expiring);
    if (backup->has_sha256)
        passed(report, "backup", "%s is complete, and matches its SHA-256; %s", backup->path,
               SIZE_TEXT(backup->info.size));
    else
        warning(report, "backup", "keep that file next to the backup",
                "%s is complete and its own checksums match, but there is no %s.sha256",
                backup->path, backup->path);
    passed(report, "keys", "%s, %" PRIu64 " of them expiring; digest %016" PRIx64,
           COUNTED(backup->info.keys, "key"), expiring, backup->info.digest);
    passed(report, "history", "from revision %s to revision %s", MOMENT_TEXT(backup->oldest),
           MOMENT_TEXT(backup->latest));
}

/* Verifies a backup exactly as `holdfast restore` would, and prints what it holds. */
static int check_backup(struct report *report, const char *path)
{
    struct backup_file backup;
    enum err err = backup_file_open(path, &backup);
    if (err == OK)
        describe_backup(report, &backup);
    else
        problem(report, "backup", "", "%s", backup.message);
    backup_file_close(&backup);
    return report_end(report);
}

static int make_bundle(struct report *report, struct command_options *options)
{
    struct bundle bundle;
    if (!bundle_open(&bundle, options->bundle))
        return COMMAND_USAGE;
    report->bundle = &bundle.json;
    int status = doctor_online(report, &options->connect, (uint32_t)options->timeout_ms);
    report->bundle = NULL;
    return bundle_close(&bundle) ? status : COMMAND_USAGE;
}

int doctor_command(int argc, char **argv)
{
    struct command_options options = { 0 };
    char path[OPTION_PATH_MAX];
    int status = command_read(&usage, &argc, argv, &options);
    if (status != COMMAND_CONTINUE)
        return status;
    struct report report = { .out = stdout, .json = options.json };
    bool offline = options.data_dir != NULL || options.id != NULL;
    if (options.backup != NULL &&
        (offline || options.connect.endpoints != NULL || options.bundle != NULL))
        return usage_error("--backup checks only that file: give it without --data-dir, --id, "
                           "--endpoints and --bundle");
    if (options.backup != NULL)
        return check_backup(&report, options.backup);
    if (options.connect.endpoints != NULL && offline)
        return usage_error("doctor checks a data directory or a cluster: give --data-dir or "
                           "--endpoints, not both");
    if (options.bundle != NULL && offline)
        return usage_error("--bundle is for a cluster: findings about a data directory may name "
                           "keys; use --output=json and review them");
    if (options.bundle != NULL)
        return make_bundle(&report, &options);
    if (!offline)
        return doctor_online(&report, &options.connect, (uint32_t)options.timeout_ms);
    if (!offline_find_directory(options.data_dir != NULL ? options.data_dir : "./data", options.id,
                                path))
        return COMMAND_USAGE;
    return doctor_offline(&report, path);
}
