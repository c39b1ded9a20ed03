/* doctor_main.c - parses the flags of `holdfast doctor`, and chooses between checking a data
 * directory, a backup and a cluster. */
#include <base/config/command_line.h>
#include <base/config/flags.h>
#include <server/options/options.h>
#include <tools/connect.h>
#include <tools/doctor/cluster/doctor_bundle.h>
#include <tools/doctor/cluster/doctor_cluster.h>
#include <tools/doctor/data_end.h>
#include <tools/doctor/directory/doctor_directory.h>
#include <tools/doctor/doctor_backup.h>
#include <tools/doctor/doctor_report.h>
#include <tools/offline.h>
#include <tools/tools.h>

#include <stdio.h>

struct command_options {
    const char *data_dir, *id, *bundle, *backup, *survivor;
    struct connect connect;
    uint64_t timeout_ms, run, max_age_ms;
    bool json;
};

#define AT(member) .at = offsetof(struct command_options, member)

static const struct flag flags[] = {
    { "data-dir", "DIR", "check a node's data directory, or the node --id inside this directory",
      flag_path, AT(data_dir) },
    { "id", "NAME", "the node's name, if the directory holds several", flag_text, AT(id) },
    { "backup", "PATH", "verify this backup or directory of backups, and print what it holds",
      flag_path, AT(backup) },
    { "run", "N", "with --backup: check only this run", flag_count, AT(run), .min = 1,
      .max = UINT32_MAX },
    { "max-age", "DURATION", "with --backup: fail if its newest moment is older; 0 for any age",
      flag_duration, AT(max_age_ms), .fallback = "2d", .max = INT64_MAX },
    { "survivor", "TEXT", "with --backup: compare it with a node; doctor and recover print TEXT",
      flag_text, AT(survivor) },
    CONNECT_FLAGS(struct command_options, connect, 0),
    { "timeout", "DURATION", "timeout for each node's response", flag_duration, AT(timeout_ms),
      .fallback = "2s", .min = 1, .max = 3600 * 1000 },
    { "bundle", "FILE", "also write diagnostics for a bug report to this new file", flag_path,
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
    .exit_status = "0 no problem, 1 a problem was found, 2 wrong usage,\n"
                   "3 no node gave its status",
    .flags = flags,
};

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

static int check_backup(struct report *report, const struct command_options *options)
{
    struct data_end survivor;
    if (options->survivor != NULL && !data_end_parse(options->survivor, &survivor))
        return usage_error("--survivor takes the whole text that holdfast doctor or holdfast "
                           "recover prints for it after a majority is lost");
    return doctor_backup(report, options->backup, options->run, options->max_age_ms,
                         options->survivor != NULL ? &survivor : NULL);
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
        return usage_error("--backup checks only that backup: give it without --data-dir, --id, "
                           "--endpoints and --bundle");
    if (options.backup != NULL)
        return check_backup(&report, &options);
    if (options.run != 0 || options.survivor != NULL)
        return usage_error("%s needs --backup", options.run != 0 ? "--run" : "--survivor");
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
