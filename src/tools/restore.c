/* restore.c - `holdfast restore` turns a backup into the data directory for one node of a new
 * cluster.
 *
 * The operator runs the command separately for each node, so the nodes cannot negotiate a cluster
 * id.  Instead, each run computes the id from the members' addresses, the backup's checksum, and
 * the flags that affect the restored data.  Nodes with the same data thus get the same id.  Nodes
 * of the old cluster, and nodes that were restored differently, have another id and are refused. */
#include "new_cluster.h"

#include <holdfast/backup_file.h>
#include <holdfast/checksum.h>
#include <holdfast/clock.h>
#include <holdfast/command_line.h>
#include <holdfast/data_directory.h>
#include <holdfast/directory_advice.h>
#include <holdfast/directory_identity.h>
#include <holdfast/err.h>
#include <holdfast/file_user.h>
#include <holdfast/limits.h>
#include <holdfast/node.h>
#include <holdfast/node_identity.h>
#include <holdfast/options.h>
#include <holdfast/panic.h>
#include <holdfast/protections.h>
#include <holdfast/raft.h>
#include <holdfast/server.h>
#include <holdfast/slice.h>
#include <holdfast/space_reserves.h>
#include <holdfast/state_store.h>
#include <holdfast/statemachine.h>
#include <holdfast/statemachine_charges.h>
#include <holdfast/statemachine_restore.h>
#include <holdfast/storage.h>
#include <holdfast/text.h>
#include <holdfast/tools.h>
#include <holdfast/values.h>
#include <holdfast/when.h>

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

enum { FLUSH_BYTES = 8 * 1024 * 1024, FLUSH_POLL_US = 1000 };

struct restore {
    struct restore_point point;
    uint64_t keys; /* The number of keys at the restored revision. */
    /* The state store may still hold a batch of this state machine's changes, so close the store
     * before freeing `sm`. */
    struct statemachine *sm;
};

/* ---- Taking the copied state back to the chosen revision */

static void on_flushed(void *sm, struct state_job *job)
{
    statemachine_flushed(sm, job);
}

/* Writes the state machine's buffered changes to the state's file, and waits until they are
 * durable.  On a full disk the store would wait for space forever, so this returns ERR_NO_SPACE
 * instead. */
static enum err flush(struct statemachine *sm, struct state_store *state)
{
    struct state_stats stats;
    raft_index applied;
    state->ops->submit(state, statemachine_seal(sm, &applied));
    while (statemachine_sealed(sm)) {
        usleep(FLUSH_POLL_US);
        state->ops->drain(state, on_flushed, sm);
        state->ops->stats(state, &stats);
        if (stats.space.blocked)
            return ERR_NO_SPACE;
    }
    return OK;
}

/* Returns true if both the disk and LMDB's map have the spare space that a node needs in addition
 * to its data.  Otherwise prints an error.  Without the spare space, the restored node would start,
 * but could not even delete keys. */
static bool has_reserves(const struct statemachine *sm, struct state_store *state)
{
    struct state_stats stats;
    uint64_t needed_bytes;
    state->ops->stats(state, &stats);
    if (space_reserves_fit(&stats, statemachine_account(sm).durable, &needed_bytes))
        return true;
    return print_failure(
        "with its reserves, this node needs %s of its disk and of --state-map-size",
        SIZE_TEXT(needed_bytes));
}

/* data_directory_restore calls this callback to edit the restored state.  The callback undoes all
 * revisions after `restore->point`.  It flushes the state periodically, so that memory use stays
 * bounded. */
static enum err edit_state(void *arg, struct state_store *state)
{
    struct restore *restore = arg;
    enum err err = statemachine_new(state, &restore->sm);
    struct statemachine *sm = restore->sm;
    for (bool done = false; err == OK && !done;) {
        uint64_t work = WORK_SLICE;
        err = statemachine_restore(sm, &restore->point, &work, &done);
        if (err == OK && (done || statemachine_unsaved_bytes(sm) >= FLUSH_BYTES))
            err = flush(sm, state);
    }
    if (err != OK)
        return err;
    restore->keys = statemachine_keys(sm);
    return has_reserves(sm, state) ? OK : ERR_NO_SPACE;
}

/* ---- Creating the data directory */

static uint64_t new_cluster_id(uint64_t of_members, uint64_t of_file,
                               const struct restore_point *point)
{
    unsigned char bytes[24];
    little_endian_put(bytes, of_members, 8);
    little_endian_put(bytes + 8, point->revision, 8);
    little_endian_put(bytes + 16, point->min_revision, 8);
    uint64_t cluster = checksum(of_file, slice_of(bytes, sizeof bytes));
    return cluster != 0 ? cluster : 1;
}

static void print_steps_for_members(const struct restore_point *point)
{
    fputs("Restore the same file for each of these nodes", stdout);
    if (point->revision < point->latest.revision)
        printf(", with --at=%" PRIu64, point->revision);
    if (point->min_revision != 0)
        printf(", with --min-revision=%" PRIu64, point->min_revision);
    puts(", then start each with its flags.\n"
         "A witness needs no file, only an empty data directory.");
}

static void print_restored(const struct backup_file *backup, const struct restore *restore,
                           const struct node_config *config, const char *path)
{
    const struct restore_point *point = &restore->point;
    printf("restored %s into %s\n  %s at revision %" PRIu64, backup->path, path,
           COUNTED(restore->keys, "key"), point->revision);
    if (point->revision == point->latest.revision)
        printf(", %s, digest %016" PRIx64, SIZE_TEXT(backup->info.size), backup->info.digest);
    printf("\n  new cluster %016" PRIx64 " of %u: %s\n", config->identity.cluster,
           config->n_members, config->identity.members);
    puts("Unless this is a test copy, first stop all members of the old cluster.");
    if (config->n_members > 1)
        print_steps_for_members(point);
    else
        puts("Start the node with its flags.");
    puts("The revision then jumps ahead and the history ends, so that watchers list their keys "
         "again.");
}

static int refuse_directory(enum err err, const char *message)
{
    return command_fail(err == ERR_CORRUPT ? EXIT_STATUS_CORRUPT : EXIT_STATUS_USAGE, "%s",
                        message);
}

static int create_directory(const char *path, const struct options *options,
                            struct node_config *config, const struct backup_file *backup,
                            struct restore *restore)
{
    char message[STORAGE_MESSAGE_MAX];
    const struct adoption adopt = { edit_state, restore,
                                    .state_map_bytes = options->state_map_bytes };
    struct identity *identity = &config->identity;
    identity->lineage = lineage_next((struct lineage){ .origin = backup->origin },
                                     backup->latest.time_ms, clock_wall_ms());
    /* Two restores of the same backup should get different cluster ids, so mix the current time
     * into the id.  That is possible only for a cluster of one node.  In a larger cluster, each
     * node runs the restore separately, and all must compute the same id. */
    uint64_t unique = config->n_members == 1 ? identity->lineage.founded_ms : 0;
    identity->cluster =
        new_cluster_id(identity->cluster ^ unique, backup->info.checksum, &restore->point);
    enum err err = data_directory_restore(path, identity, &backup->file, &adopt, message);
    statemachine_free(restore->sm);
    if (err != OK)
        return refuse_directory(err, message);
    print_restored(backup, restore, config, path);
    char why[WHY_MAX];
    if (!server_check_protections(options, backup->sm, why))
        printf("Note: %s.\n", why);
    return EXIT_STATUS_OK;
}

/* ---- Checking the flags, and running the command */

static int check_options(const struct options *options)
{
    if (options->join.n > 0 || options->discover.kind != DISCOVER_NONE)
        return usage_error(
            "restore creates a new cluster: name its nodes with --peers; others --join "
            "or --discover it later, without restore");
    if (options->witness)
        return usage_error(
            "a witness has no data to restore: restore the other nodes, and start the witness "
            "with its flags and an empty data directory");
    if (options->storage != STORAGE_LMDB)
        return usage_error("restore creates a data directory, and --storage=memory has none");
    return EXIT_STATUS_OK;
}

static bool is_age(const char *at)
{
    struct when when;
    char why[WHY_MAX];
    return at != NULL && when_parse(slice_text(at), &when, why) && when.kind == WHEN_AGE;
}

/* Verifies the backup, and sets *point to the revision to restore.  Returns EXIT_STATUS_OK, or
 * prints an error and returns the exit status. */
static int open_backup(const char *file, const struct new_cluster_flags *flags, uint32_t n_members,
                       struct backup_file *backup, struct restore_point *point)
{
    enum err err = backup_file_open(file, backup);
    if (err == OK)
        err = backup_file_revision(backup, flags->at, &point->revision);
    if (err != OK)
        return backup_file_fail(backup, err);
    if (!backup->has_sha256)
        fprintf(stderr,
                "holdfast: there is no %s.sha256; verifying only the checksums inside the file\n",
                file);
    if (n_members > 1 && is_age(flags->at))
        return usage_error("--at=%s would mean another revision on each node; give all of them "
                           "--at=%" PRIu64,
                           flags->at, point->revision);
    point->latest = backup->latest;
    return new_cluster_check_jump(point->latest, point->min_revision) ? EXIT_STATUS_OK
                                                                      : EXIT_STATUS_USAGE;
}

static int run(struct options *options, const struct new_cluster_flags *flags, const char *file,
               struct backup_file *backup)
{
    static struct node_config config;
    struct restore restore = { .point.min_revision = flags->min_revision };
    struct restore_announcement announcement;
    char path[OPTION_PATH_MAX + NODE_NAME_MAX + 2], why[WHY_MAX], message[STORAGE_MESSAGE_MAX];
    int status = check_options(options);
    if (status != EXIT_STATUS_OK)
        return status;
    if (!server_first_members(options, &config, why))
        return usage_error("%s", why);
    /* Mark the directory as being restored before verifying the backup, which can take minutes.  If
     * the command is interrupted meanwhile, the mark keeps the node from starting with no data. */
    server_data_path(options, path, sizeof path);
    enum err err = data_directory_announce_restore(path, &announcement, message);
    if (err != OK)
        return refuse_directory(err, message);
    /* If the command runs as root, it has by now switched to the data directory's owner for file
     * access.  That user may not be allowed to read the backup, so switch back to root to open
     * it. */
    file_user_suspend();
    status = open_backup(file, flags, config.n_members, backup, &restore.point);
    file_user_resume();
    if (status == EXIT_STATUS_OK)
        return create_directory(path, options, &config, backup, &restore);
    data_directory_withdraw_restore(path, &announcement);
    return status;
}

int restore_command(int argc, char **argv)
{
    static const struct usage usage = {
        .arguments = "FILE",
        .summary = "creates the data directory of one node of a new cluster from a backup\n\n"
                   "Use the flags with which the node will be started.  Run it for each node, with "
                   "the same\n"
                   "file.  See holdfast(1).",
        .flags = options_table,
        .groups = OPTION_RESTORE,
        .arguments_min = 1,
        .arguments_max = 1,
    };
    static struct options options;
    struct new_cluster_flags flags = { 0 };
    struct backup_file backup = { 0 };
    int status = new_cluster_read_flags(&usage, &argc, argv, &options, &flags);
    if (status == COMMAND_CONTINUE)
        status = run(&options, &flags, argv[0], &backup);
    backup_file_close(&backup);
    return status;
}
