/* recover.c - holdfast recover: turns a stopped node into a new cluster of one after the majority
 * is lost. */
#include "new_cluster.h"

#include <holdfast/command_line.h>
#include <holdfast/server.h>
#include <holdfast/tools.h>

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static void explain(const char *path, const struct recovery *r)
{
    printf("%s: node %s (%016" PRIx64 ") of cluster %016" PRIx64 "\n"
           "  its state: %" PRIu64 " keys at revision %" PRIu64 ", entry %" PRIu64 " applied\n"
           "  its log: ends at entry %" PRIu64 " of term %" PRIu64 "; its own term is %" PRIu64
           "\n\n",
           path, r->identity.name, r->identity.id, r->identity.cluster, r->keys, r->revision,
           r->applied, r->last, r->last_term, r->term);
    if (r->last > r->applied)
        printf("The log after entry %" PRIu64 " will count as committed, whether the cluster\n"
               "had acknowledged it or not.\n",
               r->applied);
    printf("Anything the other nodes acknowledged after entry %" PRIu64 " that this one never "
           "received IS LOST.\n"
           "If several nodes survive, recover the one whose log ends at the highest term, and of\n"
           "those at the highest entry; delete the data of the others.\n\n"
           "This node will be the only member of a new cluster, %016" PRIx64 ", which refuses the "
           "members\n"
           "of the old one.  Never start those again with their data: a majority of them would "
           "continue as the\n"
           "old cluster, alongside this one.  Nodes join with empty directories and --join.\n\n"
           "The revision jumps ahead and the history ends, so that watchers list their keys "
           "again.\n",
           r->last, r->cluster);
}

static bool ask_confirmation(bool yes)
{
    char answer[16] = "";
    if (yes)
        return true;
    if (!isatty(STDIN_FILENO)) {
        usage_error("nothing was changed; run it again with --yes to confirm");
        return false;
    }
    fputs("\nType yes to continue: ", stdout);
    fflush(stdout);
    if (fgets(answer, sizeof answer, stdin) != NULL && strcmp(answer, "yes\n") == 0)
        return true;
    puts("nothing was done");
    return false;
}

static int fail(enum err err, const char *message)
{
    usage_error("%s", message);
    return err == ERR_CORRUPT ? EXIT_STATUS_CORRUPT : EXIT_STATUS_USAGE;
}

static int run(const struct options *options, const struct new_cluster_flags *flags)
{
    char path[OPTION_PATH_MAX + NODE_NAME_MAX + 2], message[STORAGE_MESSAGE_MAX];
    struct recovery recovery;
    if (options->storage != STORAGE_LMDB)
        return usage_error("recover works on a data directory, and --storage=memory has none");
    server_data_path(options, path, sizeof path);
    enum err err = data_directory_recover(path, false, 0, &recovery, message);
    if (err != OK)
        return fail(err, message);
    if (!recovery.done) {
        const struct moment at_most = { recovery.revision + recovery.last - recovery.applied,
                                        recovery.last_ms };
        if (!new_cluster_check_jump(at_most, flags->min_revision))
            return EXIT_STATUS_USAGE;
        explain(path, &recovery);
        if (!ask_confirmation(flags->yes))
            return EXIT_STATUS_USAGE;
        err = data_directory_recover(path, true, flags->min_revision, &recovery, message);
        if (err != OK)
            return fail(err, message);
    }
    printf("%s: start the node with its previous flags; others join it with\n"
           "empty data directories and --join=%s, including members of the old cluster\n",
           recovery.done ? "already recovered" : "recovered", recovery.identity.raft_addr);
    return EXIT_STATUS_OK;
}

int recover_command(int argc, char **argv)
{
    static const struct usage usage = {
        .arguments = "",
        .summary = "turns a stopped node into a new cluster of one, after the majority is lost for "
                   "good\n\n"
                   "Use the flags of the node; --data-dir and --id identify it.  The command "
                   "prints what may\n"
                   "be lost, and asks for confirmation.  See holdfast(1).",
        .flags = options_table,
        .groups = OPTION_RECOVER,
    };
    struct options *options = memory_new(sizeof *options);
    struct new_cluster_flags flags = { 0 };
    int status = new_cluster_read_flags(&usage, &argc, argv, options, &flags);
    if (status == COMMAND_CONTINUE)
        status = run(options, &flags);
    free(options);
    return status;
}
