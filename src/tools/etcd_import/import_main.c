/* import_main.c - holdfast etcd-import: parses the flags, and connects to both sides. */
#include "import.h"

#include <holdfast/secret_file.h>
#include <holdfast/tools.h>

#include <stdio.h>

enum { PASSWORD_FILE_MAX = 1024 };

struct import {
    struct connect connect;
    const char *password_file;
    char password[PASSWORD_FILE_MAX + 1];
    uint64_t timeout_ms;
    bool dry_run, follow, abort, back;
    struct etcd etcd;
    struct target target;
};

#define AT(member) .at = offsetof(struct import, member)

static const struct flag flags[] = {
    { "follow", NULL, "keep copying changes, until a run without this flag cuts over", flag_true,
      AT(follow) },
    { "abort", NULL, "delete an unfinished import from the cluster; needs no etcd", flag_true,
      AT(abort) },
    { "back", NULL, "copy the other way, from the cluster into an empty etcd", flag_true,
      AT(back) },
    { "dry-run", NULL, "only check that etcd's data fits; needs no cluster", flag_true,
      AT(dry_run) },
    { "etcd-cacert", "FILE", "certificate of the authority that signed etcd's certificate",
      flag_text, AT(etcd.config.cacert) },
    { "etcd-cert", "FILE", "client certificate for etcd", flag_text, AT(etcd.config.cert) },
    { "etcd-key", "FILE", "the key of --etcd-cert", flag_text, AT(etcd.config.key) },
    { "etcd-user", "NAME", "an etcd user that may read all keys", flag_text, AT(etcd.user) },
    { "etcd-password-file", "FILE", "file with the password of --etcd-user", flag_text,
      AT(password_file) },
    CONNECT_FLAGS(struct import, connect, 0),
    { "timeout", "DURATION", "how long to look for a node (default: 5s)", flag_duration,
      AT(timeout_ms), .min = 1, .max = 60 * 1000 },
    { .name = NULL },
};

static int open_etcd(struct import *import, const char *endpoint)
{
    struct etcd *etcd = &import->etcd;
    char why[WHY_MAX];
    size_t size;
    if (endpoint == NULL || !etcd_open(etcd, endpoint))
        return usage_error("give one client URL of etcd, as in http://localhost:2379");
    if ((etcd->user == NULL) != (import->password_file == NULL))
        return usage_error("give both --etcd-user and --etcd-password-file");
    if (etcd->user == NULL)
        return COMMAND_OK;
    if (!secret_file_read(import->password_file, PASSWORD_FILE_MAX, import->password, &size, why))
        return usage_error("%s", why);
    import->password[strcspn(import->password, "\r\n")] = '\0';
    etcd->password = import->password;
    return COMMAND_OK;
}

static int abort_import(struct target *target)
{
    int status = target_begin(target, 0, 0);
    if (status == COMMAND_OK)
        status = target_clear(target);
    if (status == COMMAND_OK)
        status = target_step(target, IMPORT_FINISH, target->revision, (struct slice){ 0 });
    if (status == COMMAND_OK)
        puts("the import is aborted; the cluster is empty and serves clients");
    return status;
}

/* The cluster is read through etcd's API, at a node that the library trusts with the token. */
static int copy_back(struct import *import)
{
    const struct connect *connect = &import->connect;
    struct etcd cluster = { .config = { .cacert = connect->cacert, .cert = connect->cert,
                                        .key = connect->key },
                            .is_holdfast = true };
    struct holdfast_result *result = holdfast_status(import->target.db, NULL);
    bool found = result->error == HOLDFAST_OK && etcd_open(&cluster, result->node);
    if (!found)
        fprintf(stderr, "holdfast: %s\n", result->message);
    holdfast_result_free(result);
    cluster.config.token = connect->token != NULL ? memory_strdup(connect->token) : NULL;
    int status = found ? import_back(&cluster, &import->etcd) : COMMAND_NO_CLUSTER;
    etcd_close(&cluster);
    return status;
}

static int use_cluster(struct import *import)
{
    struct holdfast_options options = HOLDFAST_OPTIONS_INIT;
    struct target *target = &import->target;
    target->timeout_ms = options.timeout_ms = (uint32_t)import->timeout_ms;
    int status = connect_open(&import->connect, &options, &target->db);
    if (status == COMMAND_OK)
        status = import->abort  ? abort_import(target)
                 : import->back ? copy_back(import)
                                : import_run(&import->etcd, target, import->follow);
    if (status == IMPORT_TAKEN_OVER) {
        fputs("another etcd-import has taken over\n", import->follow ? stdout : stderr);
        return import->follow ? COMMAND_OK : IMPORT_INCOMPLETE;
    }
    if (target->session == 0)
        return status;
    if (target->revision == 0) /* no step was answered */
        fputs("holdfast: it is unknown whether the import has begun; check --endpoints, and run "
              "the command again\n", stderr);
    else
        fputs("holdfast: the import is incomplete, and the cluster refuses clients; run the "
              "command again to continue, or with --abort\n", stderr);
    return IMPORT_INCOMPLETE;
}

int import_command(int argc, char **argv)
{
    static const struct usage usage = {
        .arguments = "ENDPOINT",
        .summary = "copies the keys, revisions and leases of etcd into an empty cluster\n\n"
                   "Run it with --follow while etcd is in use.  To cut over, stop etcd's clients\n"
                   "and run it without.  See holdfast(1).",
        .exit_status = "0 done, 1 the cluster is not empty or the data does not fit, 2 wrong "
                       "usage,\n3 etcd or the cluster cannot be read, 4 the import is incomplete",
        .flags = flags,
        .arguments_max = 1,
    };
    struct import import = { 0 };
    int status = command_read(&usage, &argc, argv, &import);
    if (status != COMMAND_CONTINUE)
        return status;
    if (import.follow + import.abort + import.back + import.dry_run > 1)
        return usage_error("give at most one of --follow, --abort, --back and --dry-run");
    setvbuf(stdout, NULL, _IOLBF, 0);
    status = import.abort ? COMMAND_OK : open_etcd(&import, argc > 0 ? argv[0] : NULL);
    if (status == COMMAND_OK)
        status = import.dry_run ? import_check(&import.etcd) : use_cluster(&import);
    etcd_close(&import.etcd);
    holdfast_close(import.target.db);
    return status;
}
