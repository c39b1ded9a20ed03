/* recover.c - `holdfast recover` turns a stopped node into a new cluster with one member.  It is
 * the last resort after a majority is lost, or when the node's damaged files are the only copy.
 *
 * data_directory_recover does the work on the files.  This file explains to the operator what will
 * be lost, and asks for confirmation before anything is changed. */
#include <base/arithmetic.h>
#include <base/config/command_line.h>
#include <base/config/when.h>
#include <base/encoding/text.h>
#include <base/err.h>
#include <base/error_text.h>
#include <base/limits.h>
#include <base/os/text_file.h>
#include <base/panic.h>
#include <base/slice.h>
#include <node/situation.h>
#include <raft/raft.h>
#include <server/directory/directory_advice.h>
#include <server/options/options.h>
#include <statemachine/statemachine_checks.h>
#include <storage/datadir/directory_facts.h>
#include <storage/datadir/directory_recover.h>
#include <storage/datadir/directory_scan.h>
#include <storage/datadir/handover_request.h>
#include <tools/advice.h>
#include <tools/doctor/cluster/doctor_recovery.h>
#include <tools/doctor/data_end.h>
#include <tools/recovery/new_cluster.h>
#include <tools/recovery/passed_time.h>
#include <tools/tools.h>
#include <wire/cluster_version.h>
#include <wire/node_identity.h>

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

struct dialogue {
    const char *path;
    const struct new_cluster_flags *flags;
    char members[PEER_LIST_MAX]; /* The members that the operator must stop, separated by commas. */
    bool has_witness, confirmed;
    uint64_t timeline;
    struct raft_position backup_end; /* The last entry that the backup is known to have. */
};

static void name_members_to_stop(const char *members)
{
    if (members[0] == '\0')
        return;
    printf("First STOP ALL OTHER MEMBERS, even a witness, and keep those that are down from\n"
           "starting again.  Otherwise the old cluster can continue next to the new one.\n"
           "For a test, give --copy instead, and let them run.\n");
    if (strcmp(members, "ADDRESS") != 0)
        printf("  the other members: %s\n", members);
    putchar('\n');
}

static void describe(const char *path, const struct recovery *r)
{
    printf("%s:\n", path);
    if (r->state_fault.text[0] != '\0')
        printf("  its state %s\n"
               "    it is rebuilt from the log; an old one is kept as state.damaged-*\n",
               r->state_fault.text);
    else
        printf("  its state: %s at revision %" PRIu64 ", entry %" PRIu64 " applied%s\n",
               COUNTED(r->keys, "key"), r->revision, r->applied,
               r->last > r->applied ? "; the later entries of its log add to that" : "");
    if (r->diverged)
        puts("    it DIFFERS from the data of other members, and becomes authoritative");
    if (r->log_fault.text[0] != '\0')
        printf("  its log %s\n"
               "    a new one is written; an old one is kept as log/damaged-*.mdb\n",
               r->log_fault.text);
    printf("  its data ends at entry %" PRIu64 " of term %" PRIu64 ", written at %s\n\n", r->last,
           r->last_term, r->last_ms != 0 ? TIME_TEXT(r->last_ms) : "an unknown time");
}

static void explain(const struct recovery *r)
{
    if (r->last > r->applied)
        printf("The entries %" PRIu64 " to %" PRIu64
               " will count as committed, acknowledged or not.\n",
               r->applied + 1, r->last);
    if (r->lost > 0)
        printf("%" PRIu64 " later %s LOST.\n", r->lost, r->lost == 1 ? "entry IS" : "entries ARE");
    if (r->log_fault.text[0] != '\0')
        puts("The damaged log may not show all lost entries.\n"
             "Lost entries may have changed access: AUTHENTICATION MAY BE OFF, and revoked tokens\n"
             "and passwords may work again.  Check that before clients can reach the node.");
    if (r->purpose == PURPOSE_COPY)
        puts("This node will be a copy: the only member of a new cluster, which refuses the "
             "members\n"
             "of the old one.  It stops none of them, so keep their clients away from this node.\n"
             "To replace the old cluster instead, give --take-over.\n");
    else
        printf("Anything that was acknowledged after entry %" PRIu64 " IS LOST.\n"
               "If several nodes survive, recover the one whose data ends at the highest term, and "
               "of\nthose at the highest entry.\n\n%s\n\n",
               r->last, ADVICE(SITUATION_RECOVER_UNCONFIRMED));
    puts("The revision jumps ahead and the history ends, so that watchers list their keys again.");
}

static bool ask_confirmation(const struct new_cluster_flags *flags)
{
    enum { ANSWER_MAX = 4096 };
    struct error_text why;
    if (flags->yes)
        return true;
    /* With --running, the members could get their data back while the operator thinks. */
    if (flags->running || !isatty(STDIN_FILENO))
        return print_failure("nothing was changed; run it again with --yes to confirm");
    fputs("\nType yes to continue: ", stdout);
    fflush(stdout);
    struct text_file answer = text_file_of_stream(stdin, "answer", ANSWER_MAX);
    bool agreed = text_file_next(&answer, &why) && strcasecmp(text_file_trim(&answer), "yes") == 0;
    text_file_fini(&answer);
    if (!agreed)
        puts("nothing was done");
    return agreed;
}

/* data_directory_recover calls this after it has examined the files, and before it changes them.
 * Returns true if the operator agrees to the recovery. */
static bool confirm(void *arg, const struct recovery *found)
{
    struct dialogue *dialogue = arg;
    const bool is_copy = found->purpose == PURPOSE_COPY;
    if (found->is_learner && !is_copy && !dialogue->flags->takes_over)
        return print_failure(
            "this node is a learner, so its cluster may be intact; nothing was changed\n"
            "To replace that cluster, and fence its members, run the command again with "
            "--take-over.\nTo make a copy for a test, which stops nobody, run it with --copy.");
    /* Each log entry that the state has not applied yet can raise the revision by at most one. */
    uint64_t unapplied_entries = found->last - found->applied;
    const struct moment highest_possible = { found->revision + unapplied_entries, found->last_ms };
    if (!new_cluster_check_jump(highest_possible, dialogue->flags->min_revision))
        return false;
    if (!is_copy)
        name_members_to_stop(dialogue->members);
    describe(dialogue->path, found);
    if (dialogue->has_witness && !is_copy)
        puts(
            "This cluster has a witness, so it may have accepted writes while this node was away.\n"
            "If the witness refuses this node, ACKNOWLEDGED WRITES ARE MISSING here: only the\n"
            "node that it waits for has them.  Start that node instead, if its data is intact.\n");
    explain(found);
    if (found->cluster_version != 0 && found->cluster_version < cluster_version_supported())
        printf("\nThe cluster version rises from %" PRIu64 " to %u, so older releases can neither "
               "run nor join\nthe new cluster.  To keep the version, recover with the older "
               "release.\n",
               found->cluster_version, cluster_version_supported());
    char backup[BACKUP_ADVICE_MAX];
    const struct data_end end = { .cluster = found->identity.cluster,
                                  .timeline = dialogue->timeline,
                                  .is_restored = found->identity.lineage.founded_ms != 0,
                                  .last = { .index = found->last, .term = found->last_term },
                                  .applied = found->applied,
                                  .revision = found->revision };
    doctor_advise_on_backup(&end, dialogue->backup_end, backup);
    if (!is_copy)
        printf("\nBefore you give up any writes, note that %s\n", backup);
    dialogue->confirmed = ask_confirmation(dialogue->flags);
    return dialogue->confirmed;
}

/* For a node that cannot be recovered, prints shell commands that export its intact keys to a file,
 * and then import them into the restarted node.
 *
 * The operator may run the commands twice by mistake.  `set -C` keeps a second export from
 * overwriting the saved keys.  `mv` renames the file after the import, so that a second import
 * cannot overwrite newer values. */
static void advise_export(const char *path, const char *name)
{
    struct error_text why;
    struct directory_scan scan;
    if (directory_scan(path, &scan, &why) != OK || !scan.state)
        return;
    char *retire = server_retire_command(path);
    const char *word = SHELL_WORD(name);
    char *export = server_tool_command("inspect state --export", path);
    fprintf(stderr,
            "To save the keys that are still sound, first run `(umask 077; set -C; %s >./%s.keys)`."
            "\nThen run `%s`, start the node, and run "
            "`holdfast import --partial ./%s.keys && mv ./%s.keys ./%s.imported`.\n"
            "That saves no users, roles or tokens, and no writes that were only in the log.\n",
            export, word, retire, word, word, word);
    free(export);
    free(retire);
}

static int fail(enum err err, const char *path, const char *name, const char *message)
{
    if (err != ERR_CORRUPT)
        return usage_error("%s", message);
    char *aside = server_aside_command(path);
    usage_error("%s; %s", message, ADVICE(SITUATION_RECOVER_DAMAGED, .aside = aside));
    free(aside);
    advise_export(path, name);
    return EXIT_STATUS_CORRUPT;
}

/* Prints an error and returns false if the node is fenced.  Fills *log in any case.
 * A copy stops nobody, but a running node would serve it to the old cluster's clients. */
static bool check_fence(const char *path, const struct new_cluster_flags *flags,
                        struct stored_log *log)
{
    directory_log_facts(path, log);
    if (log->fenced_by[0] == '\0' || (flags->is_copy && !flags->running))
        return true;
    char *aside = server_aside_command(path);
    char *resume = server_tool_command("resume", path);
    print_failure(
        "this node is fenced: it has met a cluster that was recovered or restored from "
        "its own, and a recovery would make a second one; nothing was changed\n"
        "To read its data, stop it, copy its directory, and recover that copy with --copy.\n"
        "%s",
        ADVICE(SITUATION_RECOVER_FENCED, .aside = aside, .join = log->fenced_by, .resume = resume));
    free(aside);
    free(resume);
    return false;
}

/* Makes the node that runs in `path` close its files until this process exits.  Prints an error and
 * returns false if the node refuses (src/server/directory/directory_handover.h). */
static bool pause_node(const char *path)
{
    struct error_text why;
    struct directory_scan scan;
    struct handover_answer node;
    if (directory_scan(path, &scan, &why) != OK)
        return print_failure("%s", why.text);
    /* A node without data would take the request for a restore. */
    if (!scan.log)
        return print_failure("%s has no data; recover the node that `holdfast doctor` names", path);
    if (handover_request(path, &node, &why) == OK)
        return true;
    print_failure("%s; nothing was changed", why.text);
    if (node.refusal.text[0] == '\0' || !node.has_asked_members)
        return false;
    char *recover = server_tool_command("recover", path);
    fprintf(stderr,
            "Before you give up any data, run `holdfast doctor`, and compare your backup.\n"
            "%s\n"
            "docs/operations/lost-majority.md has the steps, also for Kubernetes.\n",
            ADVICE(SITUATION_RECOVER_AMONG_OTHERS, .join = node.raft_addr, .recover = recover));
    free(recover);
    return false;
}

static enum recovery_purpose purpose_of(const struct new_cluster_flags *flags)
{
    if (flags->is_copy)
        return PURPOSE_COPY;
    return flags->takes_over ? PURPOSE_TAKE_OVER : PURPOSE_UNSTATED;
}

static int run(const struct options *options, const struct new_cluster_flags *flags)
{
    char path[OPTION_PATH_MAX + NODE_NAME_MAX + 2];
    struct error_text why;
    struct recovery recovery;
    if (options->storage != STORAGE_LMDB)
        return usage_error("recover works on a data directory, and --storage=memory has none");
    if (flags->takes_over && flags->is_copy)
        return usage_error("give either --take-over or --copy");
    uint64_t from_cluster = 0;
    if (flags->from_cluster != NULL &&
        !text_read_id(slice_text(flags->from_cluster), &from_cluster))
        return usage_error("--from-cluster must be 16 hexadecimal digits");
    server_data_path(options, path, sizeof path);
    struct dialogue dialogue = { .path = path, .flags = flags };
    struct stored_log log;
    if (flags->running && !(check_fence(path, flags, &log) && pause_node(path)))
        return EXIT_STATUS_USAGE;
    /* A running node may have been fenced while it was asked. */
    if (!check_fence(path, flags, &log))
        return EXIT_STATUS_USAGE;
    struct stored_state state;
    dialogue.backup_end = log.backup_end;
    directory_state_facts(path, &state);
    dialogue.has_witness = state.has_witness;
    dialogue.timeline = state.timeline;
    if (!flags->running)
        server_stored_members(path, dialogue.members);
    /* `holdfast resume` may have left a floor, which the new log will not have. */
    const uint64_t min_revision = max_u64(flags->min_revision, log.revision_floor);
    const struct recovery_request request = { .name = options->id,
                                              .raft_addr = options->raft_addr,
                                              .min_revision = min_revision,
                                              .purpose = purpose_of(flags),
                                              .from_cluster = from_cluster,
                                              .checks = &statemachine_checks,
                                              .confirm = confirm,
                                              .arg = &dialogue };
    enum err err = data_directory_recover(path, &request, &recovery, &why);
    if (err != OK)
        return fail(err, path, options->id, why.text);
    if (!recovery.done && !dialogue.confirmed)
        return EXIT_STATUS_USAGE;
    if (!recovery.done)
        passed_time_print_recovered(path, recovery.last_entry_ms);
    if (recovery.purpose == PURPOSE_COPY) {
        puts("recovered as a copy: start it with an --http-addr that no client of the original "
             "uses");
        return EXIT_STATUS_OK;
    }
    const char *raft_addr = recovery.identity.raft_addr;
    printf(
        "%s: %s with its previous flags; others join it with\n"
        "%s\n",
        recovery.done ? "already recovered" : "recovered",
        flags->running ? "the node now starts again" : "start the node",
        ADVICE(SITUATION_RECOVERED, .join = raft_addr[0] != '\0' ? raft_addr : "ITS_RAFT_ADDRESS"));
    return EXIT_STATUS_OK;
}

int recover_command(int argc, char **argv)
{
    static const struct usage usage = {
        .arguments = "",
        .summary =
            "turns a stopped node into a new cluster with one member\n\n"
            "Use it if half of the voters or more are lost for good, or if the node's damaged\n"
            "files are the only copy of the data.  Give the flags with which the node was\n"
            "started; --data-dir and --id identify it.  The command prints what may be lost,\n"
            "and asks for confirmation.  A learner needs --take-over or --copy.  See holdfast(1).",
        .exit_status = "0 done, 2 wrong usage, no confirmation or another failure,\n"
                       "65 the data directory is too damaged to recover",
        .flags = options_table,
        .groups = OPTION_RECOVER,
    };
    static struct options options;
    struct new_cluster_flags flags = { 0 };
    int status = new_cluster_read_flags(FOR_RECOVER, &usage, &argc, argv, &options, &flags);
    return status == COMMAND_CONTINUE ? run(&options, &flags) : status;
}
