/* restore.c - `holdfast restore` creates the data directory for one node of a new cluster.  The
 * data comes from a backup file, or from a folder of backups, in which the operator can choose a
 * point in time.
 *
 * The operator runs the command separately for each node, so the nodes cannot negotiate a cluster
 * id.  Instead, each run computes the id from the members' addresses, a checksum of the data, and
 * the flags that affect the restored data.  Nodes with the same data thus get the same id.  Nodes
 * of the old cluster, and nodes that were restored differently, have another id and are refused. */
#include <auth/auth.h>
#include <backup/backup_file.h>
#include <backup/backup_source.h>
#include <backup/state_flush.h>
#include <base/arithmetic.h>
#include <base/blob.h>
#include <base/config/command_line.h>
#include <base/config/values.h>
#include <base/config/when.h>
#include <base/encoding/text.h>
#include <base/err.h>
#include <base/error_text.h>
#include <base/limits.h>
#include <base/os/clock.h>
#include <base/os/file_user.h>
#include <base/panic.h>
#include <base/slice.h>
#include <node/node.h>
#include <node/situation.h>
#include <node/space_reserves.h>
#include <raft/raft.h>
#include <server/directory/directory_advice.h>
#include <server/directory/protections.h>
#include <server/options/options.h>
#include <server/server.h>
#include <statemachine/statemachine.h>
#include <statemachine/statemachine_auth.h>
#include <statemachine/statemachine_charges.h>
#include <statemachine/statemachine_members.h>
#include <statemachine/statemachine_restore.h>
#include <storage/datadir/data_directory.h>
#include <storage/directory_identity.h>
#include <storage/state_store.h>
#include <tools/advice.h>
#include <tools/recovery/new_cluster.h>
#include <tools/recovery/passed_time.h>
#include <tools/recovery/restore_running.h>
#include <tools/tools.h>
#include <wire/checksum.h>
#include <wire/cluster_version.h>
#include <wire/command/command_auth.h>
#include <wire/configuration.h>
#include <wire/node_identity.h>

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

struct restore {
    struct backup_source *source;
    struct node_config *config;
    const char *at;        /* The value of --at, or NULL. */
    uint64_t run;          /* The value of --run, or 0. */
    uint64_t min_revision; /* The value of --min-revision, or 0. */
    bool takes_over;       /* True with --take-over. */
    /* The state machine that applies the backup's log entries, or NULL. */
    struct statemachine *replay_sm;
    /* The state machine that then prepares the state for the new cluster, or NULL. */
    struct statemachine *sm;
    bool is_beside_node; /* True with --running. */
    /* The members of the cluster that the data comes from. */
    struct configuration old_members;
    struct passed_time passed;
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

/* Fills in the restored cluster's identity, and `old_members`.  `sm` holds the backup's state,
 * after any log entries have been replayed. */
static void choose_identity(struct restore *restore, const struct statemachine *sm)
{
    const struct backup_source *source = restore->source;
    struct identity *identity = &restore->config->identity;
    raft_index unused;
    statemachine_configuration(sm, &restore->old_members, &unused);
    identity->lineage = lineage_next((struct lineage){ .origin = source->file.origin },
                                     source->newest.time_ms, clock_wall_ms());
    identity->lineage.purpose = restore->takes_over ? PURPOSE_TAKE_OVER : PURPOSE_UNSTATED;
    /* `data_hash` goes into the new cluster's id, so that restores of different data get different
     * ids.  For a single backup file, the file's checksum identifies the data. */
    uint64_t data_hash = source->file.info.checksum;
    /* A continuous backup can reach one state from several checkpoints, so hash the state itself.
     * Hash the folder's highest revision too, because the new cluster starts above it. */
    if (source->run != 0)
        data_hash = checksum_of(source->file.origin, statemachine_applied(sm),
                                statemachine_digest(sm), source->newest.revision);
    uint64_t restore_time_ms = identity->lineage.founded_ms;
    /* If the restored cluster has one member, mix the time into the cluster id, so that each
     * restore gets a new id.  In a larger cluster, each member is restored separately and must
     * compute the same id, so leave the time out. */
    uint64_t salt = restore->config->n_members == 1 ? restore_time_ms : 0;
    uint64_t members_hash = identity->cluster ^ salt;
    uint64_t cluster =
        checksum_of(data_hash, members_hash, source->revision, restore->min_revision);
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

/* data_directory_restore calls this callback to prepare the state for the new cluster.  It flushes
 * the state periodically, so that memory use stays bounded. */
static enum err edit_state(void *arg, struct state_store *state)
{
    struct restore *restore = arg;
    /* `replay_sm` has applied the backup's log entries, if there were any.  Freeing it is safe now:
     * data_directory_restore has closed the store that `replay_sm` wrote to, so no background flush
     * still reads `replay_sm`'s write buffers. */
    statemachine_free(restore->replay_sm);
    restore->replay_sm = NULL;
    enum err err = statemachine_new(state, &restore->sm);
    struct statemachine *sm = restore->sm;
    if (err == OK)
        backup_source_estimate_time(restore->source, sm);
    for (bool done = false; err == OK && !done;) {
        uint64_t work = WORK_SLICE;
        err =
            statemachine_restore(sm, restore->source->newest, restore->min_revision, &work, &done);
        if (err == OK)
            err = done ? state_flush_all(sm, state) : state_flush_if_due(sm, state);
    }
    if (err == OK)
        err = passed_time_measure(sm, &restore->passed);
    if (err != OK)
        return err;
    return has_reserves(sm, state) ? OK : ERR_NO_SPACE;
}

/* ---- Creating the data directory */

static void print_steps_for_members(const struct restore *restore)
{
    bool is_folder = restore->source->folder != NULL;
    printf("Restore the same %s for each of these nodes",
           is_folder ? "directory, while no backup adds to it," : "file");
    /* Print the flags with which the other nodes restore exactly the same state. */
    if (restore->at != NULL) {
        /* Repeat --at as it was given, and do not convert a time to a revision.  Some log entries
         * do not advance the revision.  So with a revision, the other nodes might stop replaying
         * the log at a different entry than this node did. */
        printf(", with --at=%s", restore->at);
    }
    if (restore->run != 0)
        printf(", with --run=%" PRIu64, restore->run);
    if (restore->min_revision != 0)
        printf(", with --min-revision=%" PRIu64, restore->min_revision);
    if (restore->takes_over)
        fputs(", with --take-over", stdout);
    puts(", then start each with its flags.\n"
         "A witness needs no file, only an empty data directory.");
}

/* No backup knows of a later deletion, so the operator must check the list. */
static void print_tokens(const struct statemachine *sm)
{
    struct auth_list list = { 0 };
    struct auth_token token;
    statemachine_list_auth(sm, 0, &list);
    if (list.n_tokens > 0)
        printf("restored %s; once the cluster runs, remove any that you have deleted since the "
               "backup, with `holdfast token delete NAME`:\n",
               COUNTED(list.n_tokens, "token"));
    for (uint32_t i = 0; i < list.n_tokens && token_decode(blob_slice(list.tokens[i]), &token);
         i++) {
        text_shell_word(stdout, "  ", token.name, false);
        putchar('\n');
    }
    auth_list_clear(&list);
}

static void print_version(uint16_t version)
{
    if (version >= cluster_version_supported())
        return;
    printf("The data has cluster version %u.  The new cluster takes the highest version that all\n"
           "its first nodes support, and older releases then cannot run it.\n",
           version);
}

static void print_restored(const struct restore *restore, const char *path)
{
    const struct backup_source *source = restore->source;
    const struct backup_file *backup = &source->file;
    const struct node_config *config = restore->config;
    printf("restored %s into %s\n  %s at revision %" PRIu64, backup->path, path,
           COUNTED(statemachine_keys(restore->sm), "key"), source->revision);
    if (source->replays)
        printf(", after replaying %s",
               COUNTED(statemachine_applied(restore->sm) - backup->info.index, "log entry"));
    else
        printf(", %s, digest %016" PRIx64, SIZE_TEXT(backup->info.size), backup->info.digest);
    if (source->current_ms != 0)
        printf("\n  data as of %s, %s ago", TIME_TEXT(source->current_ms),
               PASSED_TEXT(saturating_sub(clock_wall_ms(), source->current_ms)));
    printf("\n  new cluster %016" PRIx64 " of %u: %s\n", config->identity.cluster,
           config->n_members, config->identity.members);
    passed_time_print(restore->passed);
    print_version(statemachine_version(restore->sm));
    print_tokens(restore->sm);
    if (restore->takes_over)
        puts("First stop all members of the old cluster, or make sure that they are down.");
    else if (!restore->is_beside_node)
        puts("Unless this is a test copy, first stop all members of the old cluster.");
    if (config->n_members > 1)
        print_steps_for_members(restore);
    else if (restore->is_beside_node)
        puts("The node now starts as a cluster of one, and the other nodes join it.");
    else
        puts("Start the node with its flags.");
    puts("The revision then jumps ahead and the history ends, so that watchers list their keys "
         "again.");
}

static bool is_old_member(const struct restore *restore, const char *raft_addr)
{
    for (uint32_t i = 0; i < restore->old_members.members.n; i++)
        if (strcmp(restore->old_members.raft_addr[i], raft_addr) == 0)
            return true;
    return false;
}

/* A running node ignores its option peers, so nothing updates that line when a machine is replaced.
 * Prints a note if a node of the old cluster is restored with a peer that was not a member. */
static void warn_of_stale_peers(const struct restore *restore, const struct options *options,
                                const char *path)
{
    char strangers[PEER_LIST_MAX] = "", members[PEER_LIST_MAX] = "";
    for (uint32_t i = 0; i < options->peers.n; i++)
        if (!is_old_member(restore, options->peers.at[i]))
            text_append(strangers, sizeof strangers, ",", options->peers.at[i]);
    if (strangers[0] == '\0' || !is_old_member(restore, options->raft_addr))
        return;
    for (uint32_t i = 0; i < restore->old_members.members.n; i++)
        text_append(members, sizeof members, ",", restore->old_members.raft_addr[i]);
    char *aside = server_aside_command(path);
    printf("Note: the new cluster will wait for %s, which the backup's cluster did not have.\n"
           "If that is a mistake, give every node the backup's members instead:\n"
           "  peers = %s\n"
           "%s\n"
           "  %s\n",
           strangers, members, ADVICE(SITUATION_RESTORED_WITH_STRANGERS), aside);
    free(aside);
}

static int refuse_directory(enum err err, const char *message)
{
    return command_fail(err == ERR_CORRUPT ? EXIT_STATUS_CORRUPT : EXIT_STATUS_USAGE, "%s",
                        message);
}

static bool has_replay_refused(const struct backup_source *source)
{
    return source->file.message.text[0] != '\0';
}

static int create_directory(const char *path, const struct options *options,
                            struct restore *restore)
{
    struct error_text message, why;
    const struct backup_source *source = restore->source;
    const struct adoption adopt = { edit_state, restore, options->state_map_bytes,
                                    source->replays ? replay_entries : NULL };
    if (!source->replays)
        choose_identity(restore, source->file.sm);
    enum err err = data_directory_restore(path, &restore->config->identity, &source->file.file,
                                          &adopt, &message);
    if (err == OK) {
        print_restored(restore, path);
        warn_of_stale_peers(restore, options, path);
        if (!restore->is_beside_node &&
            !protections_check(options, protections_of_state(restore->sm), &why))
            printf("Note: %s.\n", why.text);
    }
    /* No flush can still be using these state machines, because data_directory_restore has closed
     * the database. */
    statemachine_free(restore->replay_sm);
    statemachine_free(restore->sm);
    return err == OK ? EXIT_STATUS_OK
                     : refuse_directory(err, has_replay_refused(source) ? source->file.message.text
                                                                        : message.text);
}

/* ---- Checking the flags, and running the command */

static int check_options(const struct options *options, bool takes_over)
{
    if (options->learner && !takes_over)
        return usage_error(
            "this node is a learner, so its cluster may be intact; nothing was changed\n"
            "To replace that cluster by this node alone, and fence its members, run the command "
            "again with --take-over.\nOtherwise drop learner, join and discover from its options, "
            "here and when you start it.");
    if (!options->learner && (options->join.n > 0 || options->discover.kind != DISCOVER_NONE))
        return usage_error(
            "restore creates a new cluster: name its nodes with --peers; others --join "
            "or --discover it later, without restore%s",
            options->config[0] == '\0'
                ? ""
                : "; in the configuration file, delete the lines join, replace and discover, and "
                  "give every node the same line peers, with the raft addresses of all nodes");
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
    struct error_text why;
    return at != NULL && when_parse(slice_text(at), &when, &why) && when.kind == WHEN_AGE;
}

/* Finds and verifies the backup that covers the point in time given by --at, or the newest point if
 * there is no --at.  Returns EXIT_STATUS_OK, or prints an error and returns the exit status. */
static int open_backup(const char *path, struct restore *restore)
{
    struct backup_source *source = restore->source;
    if (!backup_file_check_at(path, restore->at))
        return EXIT_STATUS_USAGE;
    enum err err = backup_source_open(path, restore->at, restore->run, source);
    bool is_stream = restore_running_name_input(&source->file);
    if (restore->config->n_members > 1 && is_age(restore->at) && source->when.kind == WHEN_TIME)
        return usage_error(
            "--at=%s would mean another revision on each node; give all of them --at=%s",
            restore->at, TIME_TEXT(source->when.value));
    if (err != OK)
        return backup_file_fail(&source->file, err);
    if (!is_stream && !source->file.has_sha256 && source->run == 0)
        fprintf(stderr,
                "holdfast: there is no %s.sha256; verifying only the checksums inside the file\n",
                source->file.path);
    return new_cluster_check_jump(source->newest, restore->min_revision) ? EXIT_STATUS_OK
                                                                         : EXIT_STATUS_USAGE;
}

/* The node's protections are checked against the backup before anything is written.  A folder's
 * state is known only after its replay. */
static int refuse_folder(const struct options *options, const char *folder,
                         const struct restore *restore)
{
    fputs("holdfast: --running needs a file or -, not a directory; nothing was changed; run: "
          "holdfast backup -",
          stderr);
    text_shell_word(stderr, " --from=", slice_text(folder), false);
    if (restore->run != 0)
        fprintf(stderr, " --run=%" PRIu64, restore->run);
    if (restore->at != NULL)
        text_shell_word(stderr, " --at=", slice_text(restore->at), false);
    fputs(" | holdfast restore --running -", stderr);
    text_shell_word(stderr, " --data-dir=", slice_text(options->data_dir), false);
    text_shell_word(stderr, " --id=", slice_text(options->id), false);
    if (restore->min_revision != 0)
        fprintf(stderr, " --min-revision=%" PRIu64, restore->min_revision);
    fputs(restore->takes_over ? " --take-over\n" : "\n", stderr);
    return EXIT_STATUS_USAGE;
}

static int run_beside_node(struct options *options, const char *backup, struct restore *restore)
{
    char path[DATA_PATH_MAX];
    struct error_text why;
    struct stat found;
    if (strcmp(backup, "-") != 0 && stat(backup, &found) == 0 && S_ISDIR(found.st_mode))
        return refuse_folder(options, backup, restore);
    restore->is_beside_node = true;
    server_data_path(options, path, sizeof path);
    int status = restore_running_receive(path, &backup);
    if (status != EXIT_STATUS_OK)
        return status;
    file_user_suspend();
    status = open_backup(backup, restore);
    file_user_resume();
    if (status == EXIT_STATUS_OK)
        status = restore_running_take_directory(path, &restore->source->file, options);
    if (status != EXIT_STATUS_OK)
        return status;
    if (!server_first_members(options, restore->config, &why))
        return usage_error("%s", why.text);
    return create_directory(path, options, restore);
}

static int run(struct options *options, const struct new_cluster_flags *flags, const char *backup,
               struct backup_source *source)
{
    static struct node_config config;
    struct restore restore = { source,
                               &config,
                               flags->at,
                               flags->run,
                               .min_revision = flags->min_revision,
                               .takes_over = flags->takes_over };
    struct restore_announcement announcement;
    char path[OPTION_PATH_MAX + NODE_NAME_MAX + 2];
    struct error_text why, message;
    if (flags->running)
        return run_beside_node(options, backup, &restore);
    int status = check_options(options, flags->takes_over);
    if (status != EXIT_STATUS_OK)
        return status;
    if (!server_first_members(options, &config, &why))
        return usage_error("%s", why.text);
    server_data_path(options, path, sizeof path);
    /* Create the marker file for an unfinished restore before verifying the backup, which can take
     * minutes.  If the command is interrupted meanwhile, that file keeps the node from starting
     * with no data. */
    enum err err = data_directory_announce_restore(path, &announcement, &message);
    if (err != OK)
        return refuse_directory(err, message.text);
    /* If the command runs as root, it has by now switched to the data directory's owner for file
     * access.  That user may not be allowed to read the backup, so switch back to root to open
     * it. */
    file_user_suspend();
    status = open_backup(backup, &restore);
    file_user_resume();
    const bool is_open = status == EXIT_STATUS_OK;
    if (is_open)
        status = create_directory(path, options, &restore);
    if (!is_open || (status != EXIT_STATUS_OK && has_replay_refused(source)))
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
    int status = new_cluster_read_flags(FOR_RESTORE, &usage, &argc, argv, &options, &flags);
    if (status == COMMAND_CONTINUE)
        status = run(&options, &flags, argv[0], &source);
    backup_source_close(&source);
    return status;
}
