/* resume.c - `holdfast resume` lets a fenced node take part in its old cluster again.
 *
 * The fence (src/node/identity/split.h) is stored in the row SUPERSEDED_ROW of the node's log, and
 * in a file (fence_file.h).  This command deletes both. */
#include <base/config/command_line.h>
#include <base/err.h>
#include <base/error_text.h>
#include <base/limits.h>
#include <base/panic.h>
#include <server/directory/directory_advice.h>
#include <server/options/options.h>
#include <storage/datadir/data_directory.h>
#include <storage/datadir/directory_facts.h>
#include <storage/datadir/directory_lock.h>
#include <storage/datadir/directory_scan.h>
#include <storage/datadir/fence_file.h>
#include <storage/directory_identity.h>
#include <storage/lmdb_stores.h>
#include <storage/log_store.h>
#include <storage/meta_table.h>
#include <storage/storage.h>
#include <tools/tools.h>

#include <stdio.h>
#include <unistd.h>

static void clear_row(struct log_store *log)
{
    struct log_job *job = log_job_new(0, 1);
    job->meta[0] = (struct meta_put){ .key = SUPERSEDED_ROW };
    log->ops->submit(log, job);
}

static enum err end_fence(const struct options *options, const char *path, struct error_text *why)
{
    const struct storage_options storage = { .log_map_bytes = options->log_map_bytes };
    struct data_directory *directory = NULL;
    struct identity identity;
    struct log_store *log;
    char row[META_TEXT_MAX];
    enum err err = data_directory_identity(path, &identity, why);
    if (err == OK)
        err = data_directory_open(path, &identity, data_directory_check_due(path), &directory, why);
    if (err == OK)
        err = log_lmdb_open(directory, &storage, &log, why);
    if (err == OK) {
        if (log->ops->meta_get(log, SUPERSEDED_ROW, row) == OK)
            clear_row(log);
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

static int run(const struct options *options)
{
    char path[OPTION_PATH_MAX + NODE_NAME_MAX + 2];
    struct error_text why;
    struct stored_log stored = { 0 };
    server_data_path(options, path, sizeof path);
    enum err err = data_directory_act_as_owner(path, &why);
    if (err == OK) {
        directory_log_facts(path, &stored);
        err = end_fence(options, path, &why);
    }
    bool is_fenced = stored.fenced_by[0] != '\0';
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
    if (!is_fenced)
        puts("nothing to do: this node is not fenced");
    else
        printf(
            "resumed: this node is no longer fenced.  First stop all nodes of the newer cluster,\n"
            "including the one at %s, and move their data directories aside.\n"
            "With that data, they would serve as a second cluster.\n"
            "Then %s.\n"
            "It lacks the newer cluster's writes, and its revisions and fencing tokens are lower:\n"
            "reset the highest token in each resource that remembers one.\n",
            stored.fenced_by,
            is_damaged ? "run holdfast recover, because this node is damaged"
                       : "start this node with its previous flags");
    return EXIT_STATUS_OK;
}

int resume_command(int argc, char **argv)
{
    static const struct usage usage = {
        .arguments = "",
        .summary = "lets a fenced node vote and serve in its old cluster again\n\n"
                   "A node is fenced when it finds a newer copy of its cluster, made by holdfast\n"
                   "recover or restore.  Stop the node first.  Give the flags with which it was\n"
                   "started; --data-dir and --id identify it.  See holdfast(1).",
        .exit_status = "0 done, 2 wrong usage or another failure, 65 the data directory is damaged",
        .flags = options_table,
        .groups = OPTION_RECOVER,
    };
    static struct options options;
    int status = options_read(&usage, &argc, argv, &options);
    return status == COMMAND_CONTINUE ? run(&options) : status;
}
