/* import_main.c - `holdfast etcd-import` copies an etcd cluster into an empty Holdfast cluster, or
 * the other way round.  This file parses the flags, connects to both sides, and runs one of the
 * modes.
 *
 *   import_copy.c     copies the keys, follows etcd's changes, and finishes the import
 *   import_dry_run.c  lists what an import would not copy (--dry-run)
 *   import_back.c     copies the cluster into an empty etcd (--back)
 *   import_access.c   refuses an unprotected destination, and copies users and roles
 *   accounts.c        reads, checks and adds users and roles
 *   import_survey.c   reads all keys, and checks them against Holdfast's limits
 *   import_target.c   sends the import's requests to the cluster
 *   etcd_client.c     calls etcd's API, through etcd_channel.c
 *
 * In this folder, a function that returns an int prints its own errors, and returns the program's
 * exit status. */
#include <base/blob.h>
#include <base/config/command_line.h>
#include <base/config/flags.h>
#include <base/error_text.h>
#include <base/slice.h>
#include <holdfast/client.h>
#include <tools/connect.h>
#include <tools/etcd_import/accounts.h>
#include <tools/etcd_import/etcd_client.h>
#include <tools/etcd_import/import.h>
#include <tools/etcd_import/import_access.h>
#include <tools/etcd_import/import_back.h>
#include <tools/etcd_import/import_copy.h>
#include <tools/etcd_import/import_dry_run.h>
#include <tools/etcd_import/import_target.h>
#include <tools/tools.h>
#include <wire/command/command_import.h>

#include <stdio.h>

struct import {
    struct connect connect;
    uint64_t timeout_ms;
    bool dry_run, follow, abort, back;
    struct etcd etcd, cluster;
    struct move move;
    struct target target;
};

#define AT(member) .at = offsetof(struct import, member)

static const struct flag flags[] = {
    { "follow", NULL, "keep copying etcd's changes, until a run without this flag finishes",
      flag_true, AT(follow) },
    { "abort", NULL, "delete an unfinished import from the cluster; needs no etcd", flag_true,
      AT(abort) },
    { "back", NULL, "copy the other way, from the cluster into an empty etcd", flag_true,
      AT(back) },
    { "dry-run", NULL, "only list what would not be copied; needs no cluster", flag_true,
      AT(dry_run) },
    { "allow-open", NULL, "copy even if the destination admits clients that the source refuses",
      flag_true, AT(move.allows_open) },
    { "skip-users", NULL, "do not copy users and roles", flag_true, AT(move.skips_users) },
    { "etcd-cacert", "FILE", "certificate of the authority that signed etcd's certificate",
      flag_path, AT(etcd.config.cacert) },
    { "etcd-cert", "FILE", "client certificate for etcd", flag_path, AT(etcd.config.cert) },
    { "etcd-key", "FILE", "private key for --etcd-cert", flag_path, AT(etcd.config.key) },
    { "etcd-user", "NAME", "log in to etcd as this user, which needs the role root", flag_text,
      AT(etcd.user) },
    { "etcd-password-file", "FILE", "file with the password of --etcd-user", flag_path,
      AT(etcd.password_file) },
    CONNECT_FLAGS(struct import, connect, 0),
    { "timeout", "DURATION", "how long to wait for a node of the cluster (default: 5s)",
      flag_duration, AT(timeout_ms), .min = 1, .max = 60 * 1000 },
    { .name = NULL },
};

static int open_etcd(struct import *import, const char *endpoint)
{
    struct etcd *etcd = &import->etcd;
    struct error_text why;
    if (endpoint == NULL || !etcd_open(etcd, endpoint))
        return usage_error("give one client URL of etcd, as in http://localhost:2379");
    if ((etcd->user == NULL) != (etcd->password_file == NULL))
        return usage_error("give both --etcd-user and --etcd-password-file");
    if (etcd->user != NULL && !etcd_read_password(etcd, &why))
        return usage_error("%s", why.text);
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

static int copy(struct import *import)
{
    const struct connect *connect = &import->connect;
    struct etcd *cluster = &import->cluster;
    struct move *move = &import->move;
    *cluster = (struct etcd){
        .config = { .cacert = connect->cacert, .cert = connect->cert, .key = connect->key },
        .retry_ms = import->back ? 0 : IMPORT_RETRY_MS,
        .db = import->target.db
    };
    cluster->config.token = connect->token != NULL ? memory_strdup(connect->token) : NULL;
    cluster->token_file = connect->token_file;
    if (!etcd_open_node(cluster))
        return command_fail(COMMAND_NO_CLUSTER, "%s", cluster->error.why.text);
    move->from = import->back ? cluster : &import->etcd;
    move->to = import->back ? &import->etcd : cluster;
    int status =
        import->back ? import_back(move) : import_run(move, &import->target, import->follow);
    /* Passwords cannot be copied, so advise the operator to set a new one for each added user that
     * had a password.  Finding out which users had one can take a slow trial login per user.
     * Clients are stopped during the last phase of the import, so do this afterwards, to keep that
     * downtime short. */
    if (move->has_added_users)
        import_advise_passwords(move);
    accounts_clear(&move->source);
    accounts_clear(&move->existing);
    return status;
}

static int use_cluster(struct import *import)
{
    struct holdfast_options options = HOLDFAST_OPTIONS_INIT;
    struct target *target = &import->target;
    target->timeout_ms = options.timeout_ms = (uint32_t)import->timeout_ms;
    int status = connect_open(&import->connect, &options, &target->db);
    if (status == COMMAND_OK)
        status = import->abort ? abort_import(target) : copy(import);
    if (status == IMPORT_TAKEN_OVER) {
        fputs("another etcd-import has taken over\n", import->follow ? stdout : stderr);
        return import->follow ? COMMAND_OK : IMPORT_INCOMPLETE;
    }
    if (target->session == 0)
        return status;
    if (target->revision == 0) /* The cluster has not answered any request of this import. */
        fputs("holdfast: it is unknown whether the import has begun; check --endpoints, and run "
              "the command again\n",
              stderr);
    else
        fputs("holdfast: the import is incomplete, and the cluster refuses clients; run the "
              "command again to continue, or with --abort\n",
              stderr);
    return IMPORT_INCOMPLETE;
}

int etcd_import_command(int argc, char **argv)
{
    static const struct usage usage = {
        .arguments = "ENDPOINT",
        .summary =
            "copies the keys, revisions, leases and users of etcd into an empty cluster\n\n"
            "ENDPOINT is a client URL of etcd, such as http://localhost:2379.  Run the command\n"
            "with --follow while etcd is in use.  To finish the import, stop etcd's clients,\n"
            "and run it again without --follow.  See holdfast(1).",
        .exit_status =
            "0 done, 1 the destination is not empty or not protected, or data does not fit,\n"
            "2 wrong usage, 3 etcd or the cluster cannot be read, 4 the import is incomplete",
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
        status = import.dry_run ? import_dry_run(&import.etcd, import.move.skips_users)
                                : use_cluster(&import);
    etcd_close(&import.etcd);
    etcd_close(&import.cluster);
    holdfast_close(import.target.db);
    return status;
}
