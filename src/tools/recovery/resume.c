/* resume.c - `holdfast resume` takes a node back to its old cluster, after a newer one has served.
 *
 * It leaves a floor for the cluster's revision, above those of the abandoned cluster
 * (src/node/requests/writes/revision_floor.h).  It does so on any node, because the old members may
 * never have met the newer cluster.  It also deletes a fence (src/node/identity/split.h), which is
 * stored in the row SUPERSEDED_ROW of the node's log, and in a file (fence_file.h). */
#include <base/arithmetic.h>
#include <base/config/command_line.h>
#include <base/err.h>
#include <base/error_text.h>
#include <base/limits.h>
#include <base/os/clock.h>
#include <base/panic.h>
#include <node/situation.h>
#include <server/directory/directory_advice.h>
#include <server/options/options.h>
#include <statemachine/statemachine_restore.h>
#include <storage/datadir/data_directory.h>
#include <storage/datadir/directory_facts.h>
#include <storage/datadir/directory_lock.h>
#include <storage/datadir/directory_scan.h>
#include <storage/datadir/fence_file.h>
#include <storage/directory_identity.h>
#include <storage/lmdb_stores.h>
#include <storage/log_store.h>
#include <storage/meta_rows.h>
#include <storage/meta_table.h>
#include <storage/storage.h>
#include <tools/advice.h>
#include <tools/recovery/new_cluster.h>
#include <tools/tools.h>

#include <stdio.h>
#include <unistd.h>

/* Prints an error and returns false if the clock cannot give a floor. */
static bool choose_floor(const char *path, uint64_t min_revision, uint64_t *floor)
{
    struct stored_state state;
    enum jump_fault fault;
    directory_state_facts(path, &state);
    const uint64_t revision = state.revision != UINT64_MAX ? state.revision : 0;
    const struct jump jump = { { revision, state.revision_ms }, clock_wall_ms(), min_revision };
    *floor = min_u64(jump_target(&jump, &fault), JUMP_REVISION_MAX);
    return new_cluster_check_jump(jump.latest, min_revision);
}

/* One transaction writes both rows, so that no crash ends the fence without a floor. */
static void write_rows(struct log_store *log, uint64_t floor)
{
    struct log_job *job = log_job_new(0, 2);
    job->meta[0] = (struct meta_put){ .key = SUPERSEDED_ROW };
    meta_put_number(&job->meta[1], REVISION_FLOOR_ROW, floor);
    log->ops->submit(log, job);
}

static enum err end_fence(const struct options *options, const char *path, uint64_t floor,
                          struct error_text *why)
{
    const struct storage_options storage = { .log_map_bytes = options->log_map_bytes };
    struct data_directory *directory = NULL;
    struct identity identity;
    struct log_store *log;
    enum err err = data_directory_identity(path, &identity, why);
    if (err == OK)
        err = data_directory_open(path, &identity, data_directory_check_due(path), &directory, why);
    if (err == OK)
        err = log_lmdb_open(directory, &storage, &log, why);
    if (err == OK) {
        write_rows(log, floor);
        log->ops->close(log);
        err = fence_file_remove(path, why);
    }
    data_directory_close(directory);
    return err;
}

/* Ends the fence of a node whose log cannot be opened, so that `holdfast recover` accepts it. */
static enum err overrule_fence(const char *path, struct error_text *why)
{
    struct directory_scan scan;
    int lock;
    enum err err = directory_scan(path, &scan, why);
    if (err == OK)
        err = directory_scan_versions(path, why);
    if (err == OK)
        err = directory_lock(path, &lock, why);
    if (err != OK)
        return err;
    err = fence_file_overrule(path, why);
    close(lock);
    return err;
}

static void print_steps(const struct stored_log *stored, bool is_damaged)
{
    printf("resumed: %s\n", ADVICE(SITUATION_RESUMED));
    if (stored->fenced_by[0] != '\0')
        printf("This node is no longer fenced by the one at %s.\n", stored->fenced_by);
    puts(is_damaged
             ? "Then run holdfast recover, with any --min-revision, because this node is damaged."
             : "Then start this node with its previous flags, before or with any other stopped "
               "members.");
    puts("It lacks the newer cluster's writes.  The revision jumps ahead and the history ends,\n"
         "so that fencing tokens keep growing, and watchers list their keys again.");
}

static int run(const struct options *options, uint64_t min_revision)
{
    char path[OPTION_PATH_MAX + NODE_NAME_MAX + 2];
    struct error_text why;
    struct stored_log stored = { 0 };
    server_data_path(options, path, sizeof path);
    enum err err = data_directory_act_as_owner(path, &why);
    if (err == OK)
        directory_log_facts(path, &stored);
    bool is_fenced = stored.fenced_by[0] != '\0';
    uint64_t floor = 0;
    if (err == OK && !choose_floor(path, min_revision, &floor))
        return EXIT_STATUS_USAGE;
    if (err == OK)
        err = end_fence(options, path, max_u64(floor, stored.revision_floor), &why);
    /* A log that has lost its row `format` looks foreign. */
    bool is_damaged = err == ERR_CORRUPT || err == ERR_FOREIGN;
    if (is_fenced && is_damaged)
        err = overrule_fence(path, &why);
    if (err == ERR_NOT_FOUND)
        return usage_error(
            "there is no node in %s; use the --data-dir and --id that it was started with", path);
    if (err != OK)
        return command_fail(err == ERR_CORRUPT ? EXIT_STATUS_CORRUPT : EXIT_STATUS_USAGE, "%s",
                            why.text);
    print_steps(&stored, is_damaged);
    if (min_revision == 0)
        printf("If %s was made with --min-revision, run this again with that flag,\n"
               "above the newer cluster's last revision.\n",
               stored.is_witness ? "this witness's cluster or the newer one" : "the newer cluster");
    return EXIT_STATUS_OK;
}

int resume_command(int argc, char **argv)
{
    static const struct usage usage = {
        .arguments = "",
        .summary =
            "goes back to a node's old cluster, and ends the node's fence\n\n"
            "Use it to give up a newer cluster that holdfast recover or restore has made.  The\n"
            "revision jumps ahead, so that fencing tokens keep growing, even if the node is not\n"
            "fenced.  First stop the newer cluster, and this node.  Give the flags with which\n"
            "it was started; --data-dir and --id identify it.  See holdfast(1).",
        .exit_status = "0 done, 2 wrong usage or another failure, 65 the data directory is damaged",
        .flags = options_table,
        .groups = OPTION_RECOVER,
    };
    static struct options options;
    struct new_cluster_flags flags = { 0 };
    int status = new_cluster_read_flags(FOR_RESUME, &usage, &argc, argv, &options, &flags);
    return status == COMMAND_CONTINUE ? run(&options, flags.min_revision) : status;
}
