/* resume.c - `holdfast resume` lets a fenced node take part in its old cluster again.
 *
 * The fence (src/node/identity/split.h) is stored in the row SUPERSEDED_ROW of the node's log, and
 * this command deletes that row. */
#include <base/config/command_line.h>
#include <base/err.h>
#include <base/error_text.h>
#include <base/limits.h>
#include <base/panic.h>
#include <server/directory/directory_advice.h>
#include <server/options/options.h>
#include <storage/datadir/data_directory.h>
#include <storage/directory_identity.h>
#include <storage/lmdb_stores.h>
#include <storage/log_store.h>
#include <storage/meta_table.h>
#include <storage/storage.h>
#include <tools/tools.h>

#include <stdio.h>

static void clear_row(struct log_store *log)
{
    struct log_job *job = log_job_new(0, 1);
    job->meta[0] = (struct meta_put){ .key = SUPERSEDED_ROW };
    log->ops->submit(log, job);
}

/* Deletes the row SUPERSEDED_ROW, if there is one.  Also copies the row's content, the newer
 * cluster's address, to `raft_addr` (META_TEXT_MAX bytes). */
static enum err resume(const struct options *options, const char *path, char *raft_addr,
                       struct error_text *why)
{
    const struct storage_options storage = { .log_map_bytes = options->log_map_bytes };
    struct data_directory *directory = NULL;
    struct identity identity;
    struct log_store *log;
    enum err err = data_directory_act_as_owner(path, why);
    if (err == OK)
        err = data_directory_identity(path, &identity, why);
    if (err == OK)
        err = data_directory_open(path, &identity, data_directory_check_due(path), &directory, why);
    if (err == OK)
        err = log_lmdb_open(directory, &storage, &log, why);
    if (err == OK) {
        if (log->ops->meta_get(log, SUPERSEDED_ROW, raft_addr) == OK)
            clear_row(log);
        log->ops->close(log);
    }
    data_directory_close(directory);
    return err;
}

static int run(const struct options *options)
{
    char path[OPTION_PATH_MAX + NODE_NAME_MAX + 2];
    struct error_text why;
    char raft_addr[META_TEXT_MAX] = "";
    server_data_path(options, path, sizeof path);
    enum err err = resume(options, path, raft_addr, &why);
    if (err == ERR_NOT_FOUND)
        return usage_error(
            "there is no node in %s; use the --data-dir and --id that it was started with", path);
    if (err != OK)
        return command_fail(err == ERR_CORRUPT ? EXIT_STATUS_CORRUPT : EXIT_STATUS_USAGE, "%s",
                            why.text);
    if (raft_addr[0] == '\0')
        puts("nothing to do: this node is not fenced");
    else
        printf(
            "resumed: this node is no longer fenced.  First stop all nodes of the newer cluster,\n"
            "including the one at %s.  Then start this node with its previous flags.\n"
            "It does not have the writes that the newer cluster has accepted.\n",
            raft_addr);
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
