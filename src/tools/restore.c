/* restore.c - `holdfast restore` creates the data directory for one node of a new cluster.  The
 * data comes from a backup file, or from a folder of backups, in which the operator can choose a
 * point in time.
 *
 * The operator runs the command separately for each node, so the nodes cannot negotiate a cluster
 * id.  Instead, each run computes the id from the members' addresses, a checksum of the data, and
 * the flags that affect the restored data.  Nodes with the same data thus get the same id.  Nodes
 * of the old cluster, and nodes that were restored differently, have another id and are refused. */
#include "new_cluster.h"
#include <holdfast/state_flush.h>

#include <holdfast/backup_file.h>
#include <holdfast/backup_source.h>
#include <holdfast/checksum.h>
#include <holdfast/clock.h>
#include <holdfast/command_line.h>
#include <holdfast/data_directory.h>
#include <holdfast/directory_advice.h>
#include <holdfast/directory_identity.h>
#include <holdfast/directory_remove.h>
#include <holdfast/err.h>
#include <holdfast/file_user.h>
#include <holdfast/kv.h>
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
#include <holdfast/state_keys.h>
#include <holdfast/state_store.h>
#include <holdfast/statemachine.h>
#include <holdfast/statemachine_charges.h>
#include <holdfast/statemachine_leases.h>
#include <holdfast/statemachine_reads.h>
#include <holdfast/statemachine_restore.h>
#include <holdfast/storage.h>
#include <holdfast/text.h>
#include <holdfast/tools.h>
#include <holdfast/unused_restore.h>
#include <holdfast/values.h>
#include <holdfast/when.h>

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

struct restore {
    struct backup_source *source;
    struct node_config *config;
    const char *at; /* The value of --at, or NULL. */
    struct restore_point point;
    uint64_t keys;         /* The number of keys at the restored revision. */
    uint64_t unknown_ttls; /* How many of those keys had a time to live that is no longer known. */
    size_t ttls_capacity;  /* The number of elements allocated for `point.ttls`. */
    /* The state machine that applies the backup's log entries, or NULL. */
    struct statemachine *replay_sm;
    /* The state machine that then undoes the revisions after `point`, or NULL. */
    struct statemachine *rollback_sm;
};

/* ---- Choosing the new cluster's id */

static uint64_t checksum_of(uint64_t seed, uint64_t a, uint64_t b, uint64_t c)
{
    unsigned char bytes[24];
    little_endian_put(bytes, a, 8);
    little_endian_put(bytes + 8, b, 8);
    little_endian_put(bytes + 16, c, 8);
    return checksum(seed, slice_of(bytes, sizeof bytes));
}

/* Fills in the restored cluster's identity.  Also sets `revision` and `latest` in restore->point,
 * because the new cluster id depends on them.  `sm` holds the backup's state, after any log entries
 * have been replayed. */
static void choose_identity(struct restore *restore, const struct statemachine *sm)
{
    const struct backup_source *source = restore->source;
    struct identity *identity = &restore->config->identity;
    struct restore_point *point = &restore->point;
    point->revision = source->revision;
    point->latest = source->newest;
    identity->lineage = lineage_next((struct lineage){ .origin = source->file.origin },
                                     point->latest.time_ms, clock_wall_ms());
    /* `data_hash` goes into the new cluster's id, so that restores of different data get different
     * ids.  For a single backup file, the file's checksum identifies the data. */
    uint64_t data_hash = source->file.info.checksum;
    /* A restore from a folder of backups may also replay log entries, so hash the replayed state's
     * applied index and digest.  Hash the folder's latest revision too, because it determines the
     * revision at which the new cluster starts. */
    if (source->folder != NULL)
        data_hash = checksum_of(data_hash, statemachine_applied(sm), statemachine_digest(sm),
                                point->latest.revision);
    if (point->unknown_ttl_ms != 0)
        data_hash = checksum_of(data_hash, point->unknown_ttl_ms, 0, 0);
    uint64_t restore_time_ms = identity->lineage.founded_ms;
    /* If the restored cluster has one member, mix the time into the cluster id, so that each
     * restore gets a new id.  In a larger cluster, each member is restored separately and must
     * compute the same id, so leave the time out. */
    uint64_t salt = restore->config->n_members == 1 ? restore_time_ms : 0;
    uint64_t members_hash = identity->cluster ^ salt;
    uint64_t cluster = checksum_of(data_hash, members_hash, point->revision, point->min_revision);
    identity->cluster = cluster != 0 ? cluster : 1;
}

/* ---- Taking the copied state to the chosen moment */

/* data_directory_restore calls this callback to replay the log entries of a continuous backup. */
static enum err replay_entries(void *arg, struct state_store *state, struct raft_position *last)
{
    struct restore *restore = arg;
    enum err err = backup_source_replay(restore->source, state, &restore->replay_sm);
    if (err != OK)
        return err;
    last->index = statemachine_applied(restore->replay_sm);
    last->term = statemachine_applied_term(restore->replay_sm);
    choose_identity(restore, restore->replay_sm);
    return OK;
}

/* Returns true if both the disk and LMDB's map have the free space that a node must keep in
 * reserve.  Otherwise prints an error.  LMDB needs new pages even for a delete, so without that
 * free space the node could never delete data to make space. */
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

static void note_ended_lease(void *arg, const struct kv_item *kv, const struct key_lease *lease)
{
    struct restore *restore = arg;
    struct restore_point *point = &restore->point;
    if (!lease->needed_lookup)
        return;
    if (lease->has_ended)
        restore->unknown_ttls++;
    if (point->n_ttls == restore->ttls_capacity) {
        restore->ttls_capacity = 2 * restore->ttls_capacity + 1;
        point->ttls = reallocarray(point->ttls, restore->ttls_capacity, sizeof *point->ttls);
        require_memory(point->ttls != NULL);
    }
    bool is_chosen = lease->has_ended && point->unknown_ttl_ms != 0;
    point->ttls[point->n_ttls++] =
        (struct restored_ttl){ kv->lease, is_chosen ? point->unknown_ttl_ms : lease->ttl_ms };
}

/* Sorts by the lease's id, and then puts the longest time first. */
static int compare_ttls(const void *one, const void *other)
{
    const struct restored_ttl *a = one, *b = other;
    if (a->lease != b->lease)
        return a->lease < b->lease ? -1 : 1;
    return (a->ttl_ms < b->ttl_ms) - (a->ttl_ms > b->ttl_ms);
}

/* Rolling the state back to `restore->point` revives leases that have ended since, and whose time
 * to live is no longer known.  This function chooses a time to live for each.  Call it before the
 * rollback (statemachine_restore).
 *
 * A key of such a lease may have been put again since, with a new lease.  The new lease's time to
 * live then serves as an estimate.  A key that is now deleted or has no lease gives a default
 * instead.  The longest estimate among a lease's keys wins, so that no key expires early. */
static enum err choose_ttls(struct restore *restore)
{
    struct restore_point *point = &restore->point;
    if (point->revision == statemachine_revision(restore->rollback_sm))
        return OK;
    enum err err = state_keys_visit(restore->rollback_sm, point->revision,
                                    (struct list_query){ .keys_only = true },
                                    &(struct key_visitor){ note_ended_lease, NULL, restore });
    if (err != OK || point->n_ttls == 0)
        return err;
    qsort(point->ttls, point->n_ttls, sizeof *point->ttls, compare_ttls);
    size_t n_leases = 1;
    for (size_t i = 1; i < point->n_ttls; i++)
        if (point->ttls[i].lease != point->ttls[n_leases - 1].lease)
            point->ttls[n_leases++] = point->ttls[i];
    point->n_ttls = n_leases;
    return OK;
}

/* data_directory_restore calls this callback to edit the restored state.  The callback undoes all
 * revisions after `restore->point`.  It flushes the state periodically, so that memory use stays
 * bounded. */
static enum err edit_state(void *arg, struct state_store *state)
{
    struct restore *restore = arg;
    /* `replay_sm` has applied the backup's log entries, if there were any.  Freeing it is safe now:
     * data_directory_restore has closed the store that `replay_sm` wrote to, so no background flush
     * still reads `replay_sm`'s write buffers. */
    statemachine_free(restore->replay_sm);
    restore->replay_sm = NULL;
    enum err err = statemachine_new(state, &restore->rollback_sm);
    struct statemachine *sm = restore->rollback_sm;
    if (err == OK)
        err = choose_ttls(restore);
    for (bool done = false; err == OK && !done;) {
        uint64_t work = WORK_SLICE;
        err = statemachine_restore(sm, &restore->point, &work, &done);
        if (err == OK)
            err = done ? state_flush_all(sm, state) : state_flush_if_due(sm, state);
    }
    if (err != OK)
        return err;
    restore->keys = statemachine_keys(sm);
    return has_reserves(sm, state) ? OK : ERR_NO_SPACE;
}

/* ---- Creating the data directory */

static void print_steps_for_members(const struct restore *restore)
{
    const struct restore_point *point = &restore->point;
    bool is_folder = restore->source->folder != NULL;
    printf("Restore the same %s for each of these nodes",
           is_folder ? "directory, while no backup adds to it," : "file");
    /* Print the flags with which the other nodes restore exactly the same state. */
    if (is_folder && restore->at != NULL) {
        /* Repeat --at as it was given, and do not convert a time to a revision.  Some log entries
         * do not advance the revision.  So with a revision, the other nodes might stop replaying
         * the log at a different entry than this node did. */
        printf(", with --at=%s", restore->at);
    } else if (!is_folder && point->revision < point->latest.revision) {
        printf(", with --at=%" PRIu64, point->revision);
    }
    if (point->unknown_ttl_ms != 0)
        printf(", with --unknown-ttl=%" PRIu64 "ms", point->unknown_ttl_ms);
    if (point->min_revision != 0)
        printf(", with --min-revision=%" PRIu64, point->min_revision);
    puts(", then start each with its flags.\n"
         "A witness needs no file, only an empty data directory.");
}

static void print_restored(const struct restore *restore, const char *path)
{
    const struct backup_source *source = restore->source;
    const struct backup_file *backup = &source->file;
    const struct node_config *config = restore->config;
    const struct restore_point *point = &restore->point;
    printf("restored %s into %s\n  %s at revision %" PRIu64, backup->path, path,
           COUNTED(restore->keys, "key"), point->revision);
    if (source->replays)
        printf(
            ", after replaying %s",
            COUNTED(statemachine_applied(restore->rollback_sm) - backup->info.index, "log entry"));
    else if (point->revision == backup->latest.revision)
        printf(", %s, digest %016" PRIx64, SIZE_TEXT(backup->info.size), backup->info.digest);
    printf("\n  new cluster %016" PRIx64 " of %u: %s\n", config->identity.cluster,
           config->n_members, config->identity.members);
    puts("Unless this is a test copy, first stop all members of the old cluster.");
    if (config->n_members > 1)
        print_steps_for_members(restore);
    else
        puts("Start the node with its flags.");
    puts("The revision then jumps ahead and the history ends, so that watchers list their keys "
         "again.");
}

static void warn_of_unknown_ttls(const struct restore *restore)
{
    if (restore->unknown_ttls == 0 || restore->point.unknown_ttl_ms != 0)
        return;
    fflush(stdout);
    fprintf(stderr,
            "holdfast: the backup's history lacks the time to live of %s whose lease ended after "
            "that moment. Such keys expire %llu seconds after the cluster starts. To keep them "
            "longer, remove the new directory, and restore again with a flag such as "
            "--unknown-ttl=720h\n",
            COUNTED(restore->unknown_ttls, "key"), LEASE_TTL_UNKNOWN_MS / 1000);
}

static int refuse_directory(enum err err, const char *message)
{
    return command_fail(err == ERR_CORRUPT ? EXIT_STATUS_CORRUPT : EXIT_STATUS_USAGE, "%s",
                        message);
}

static int create_directory(const char *path, const struct options *options,
                            struct restore *restore)
{
    char message[STORAGE_MESSAGE_MAX], why[WHY_MAX];
    const struct backup_source *source = restore->source;
    const struct adoption adopt = { edit_state, restore, options->state_map_bytes,
                                    source->replays ? replay_entries : NULL };
    if (!source->replays)
        choose_identity(restore, source->file.sm);
    enum err err = data_directory_restore(path, &restore->config->identity, &source->file.file,
                                          &adopt, message);
    if (err == OK) {
        print_restored(restore, path);
        warn_of_unknown_ttls(restore);
        if (!server_check_protections(options, restore->rollback_sm, why))
            printf("Note: %s.\n", why);
    }
    /* No flush can still be using these state machines, because data_directory_restore has closed
     * the database. */
    statemachine_free(restore->replay_sm);
    statemachine_free(restore->rollback_sm);
    free(restore->point.ttls);
    bool has_replay_failed = source->file.message[0] != '\0';
    return err == OK ? EXIT_STATUS_OK
                     : refuse_directory(err, has_replay_failed ? source->file.message : message);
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

/* Finds and verifies the backup that covers the point in time given by --at, or the newest point if
 * there is no --at.  Returns EXIT_STATUS_OK, or prints an error and returns the exit status. */
static int open_backup(const char *path, struct restore *restore)
{
    struct backup_source *source = restore->source;
    char revision[TEXT_NUMBER_MAX];
    enum err err = backup_source_open(path, restore->at, source);
    if (err != OK)
        return backup_file_fail(&source->file, err);
    if (!source->file.has_sha256)
        fprintf(stderr,
                "holdfast: there is no %s.sha256; verifying only the checksums inside the file\n",
                source->file.path);
    if (restore->config->n_members > 1 && is_age(restore->at))
        return usage_error(
            "--at=%s would mean another revision on each node; give all of them --at=%s",
            restore->at,
            source->replays ? TIME_TEXT(source->when.value)
                            : (const char *)text_number(source->revision, revision).data);
    return new_cluster_check_jump(source->newest, restore->point.min_revision) ? EXIT_STATUS_OK
                                                                               : EXIT_STATUS_USAGE;
}

/* Checks whether `path` is left from an earlier restore, and was never used by a node.  Such a
 * directory is deleted if `again` is set, and refused with a usage error if not.  For any other
 * directory, does nothing and returns EXIT_STATUS_OK. */
static int clear_earlier_restore(const char *path, bool again)
{
    char message[STORAGE_MESSAGE_MAX];
    struct identity identity;
    if (!directory_is_unused_restore(path, &identity))
        return EXIT_STATUS_OK;
    if (!again)
        return usage_error("the directory %s already holds a node: an earlier restore has created "
                           "it, and it has never been started; to replace it, add --again",
                           path);
    enum err err = data_directory_remove(path, message);
    return err == OK ? EXIT_STATUS_OK : refuse_directory(err, message);
}

static int run(struct options *options, const struct new_cluster_flags *flags, const char *backup,
               struct backup_source *source)
{
    static struct node_config config;
    struct restore restore = { source, &config, flags->at,
                               .point = { .min_revision = flags->min_revision,
                                          .unknown_ttl_ms = flags->unknown_ttl_ms } };
    struct restore_announcement announcement;
    char path[OPTION_PATH_MAX + NODE_NAME_MAX + 2], why[WHY_MAX], message[STORAGE_MESSAGE_MAX];
    int status = check_options(options);
    if (status != EXIT_STATUS_OK)
        return status;
    if (!server_first_members(options, &config, why))
        return usage_error("%s", why);
    server_data_path(options, path, sizeof path);
    status = clear_earlier_restore(path, flags->again);
    if (status != EXIT_STATUS_OK)
        return status;
    /* Create the marker file for an unfinished restore before verifying the backup, which can take
     * minutes.  If the command is interrupted meanwhile, that file keeps the node from starting
     * with no data. */
    enum err err = data_directory_announce_restore(path, &announcement, message);
    if (err != OK)
        return refuse_directory(err, message);
    /* If the command runs as root, it has by now switched to the data directory's owner for file
     * access.  That user may not be allowed to read the backup, so switch back to root to open
     * it. */
    file_user_suspend();
    status = open_backup(backup, &restore);
    file_user_resume();
    if (status == EXIT_STATUS_OK)
        return create_directory(path, options, &restore);
    data_directory_withdraw_restore(path, &announcement);
    return status;
}

int restore_command(int argc, char **argv)
{
    static const struct usage usage = {
        .arguments = "FILE | DIRECTORY",
        .summary =
            "creates the data directory of one node of a new cluster from a backup\n\n"
            "Use the flags with which the node will be started.  Run it for each node, with "
            "the same\n"
            "file.  From a directory of backups, it takes the newest moment.  See holdfast(1).",
        .exit_status = "0 done, 2 wrong usage or another failure, 65 the backup or the\n"
                       "data directory is damaged",
        .flags = options_table,
        .groups = OPTION_RESTORE,
        .arguments_min = 1,
        .arguments_max = 1,
    };
    static struct options options;
    struct new_cluster_flags flags = { 0 };
    static struct backup_source source;
    int status = new_cluster_read_flags(&usage, &argc, argv, &options, &flags);
    if (status == COMMAND_CONTINUE)
        status = run(&options, &flags, argv[0], &source);
    backup_source_close(&source);
    return status;
}
