/* rejoin.c - what a node with --rejoin does once it is removed from its cluster.
 *
 * --rejoin is for nodes that are always restarted with the same flags and the same disk, as in a
 * Kubernetes StatefulSet.  There are two cases:
 *
 *   - The node was removed while it was down.  Someone has started it again, so it is wanted
 *     back.  It moves its data directory aside, restarts, and joins as a new member.
 *   - The node was removed while it ran.  If it exited, it would be restarted and join again,
 *     which would undo the removal.  So it stays up without serving, until it is stopped.
 *
 * A directory that was moved aside is deleted when the new member has all data.  Otherwise each
 * round of shrinking and growing a cluster would leave another copy of the data on the disk. */
#include "rejoin.h"

#include "damage.h"
#include "mount_check.h"
#include "process.h"
#include "stand_in.h"
#include "supervisor.h"

#include <holdfast/command_line.h>
#include <holdfast/data_directory.h>
#include <holdfast/directory_advice.h>
#include <holdfast/directory_identity.h>
#include <holdfast/directory_remove.h>
#include <holdfast/directory_scan.h>
#include <holdfast/err.h>
#include <holdfast/log.h>
#include <holdfast/node.h>
#include <holdfast/panic.h>
#include <holdfast/readonly.h>
#include <holdfast/slice.h>
#include <holdfast/statemachine_members.h>
#include <holdfast/storage.h>
#include <holdfast/text.h>

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* A rejoin keeps the old data directory as PATH.old, or as PATH.old2, PATH.old3 and so on if that
 * name is taken.  server_sweep_old_directories cleans up only up to this number. */
enum { OLD_DIRECTORIES_MAX = 9 };

static int start_anew(const struct process *process)
{
    const char *path = process->path;
    char aside[ASIDE_PATH_MAX];
    server_aside_path(path, aside);
    /* Renaming a symbolic link would succeed, but put the new data on the wrong disk. */
    bool is_movable = server_is_movable(path);
    if (!is_movable || rename(path, aside) != 0) {
        const char *why =
            is_movable ? strerror(errno) : "it is a link, a mount point or in a read-only folder";
        char *command = server_aside_command(path);
        usage_error("this node was removed from its cluster, and cannot move %s aside to join "
                    "again: %s; run: %s",
                    path, why, command);
        free(command);
        return EXIT_STATUS_USAGE;
    }
    log_warn("this node was removed from the cluster and joins as a new member; its old data is "
             "kept until it has caught up",
             "old_data=%s", aside);
    server_restart();
    return EXIT_STATUS_IO;
}

int server_after_removal(const struct process *process)
{
    if (process->after_stop == AFTER_STOP_REJOIN)
        return start_anew(process);
    waiting_begin();
    struct stand_in *stand_in = stand_in_start(&process->options, process->client_tls,
                                               "this node was removed from the cluster");
    log_info("waiting to be stopped; at its next start this node joins as a new member", "");
    while (!waiting_sleep_or_stop())
        continue;
    stand_in_stop(stand_in);
    return EXIT_STATUS_OK;
}

/* ---- deleting the directories that were moved aside */

struct old_directory {
    bool was_removed;
    uint64_t timeline, revision;
};

static bool on_log_row(void *arg, struct slice key, struct slice text)
{
    struct old_directory *old = arg;
    (void)text;
    if (slice_equal(key, slice_text("removed")))
        old->was_removed = true;
    return true;
}

static bool on_state_row(void *arg, struct slice key, struct slice text)
{
    struct old_directory *old = arg;
    if (slice_equal(key, slice_text("timeline")) && !text_read_id(text, &old->timeline))
        old->timeline = 0;
    if (slice_equal(key, slice_text("revision")) && !text_read_number(text, &old->revision))
        old->revision = UINT64_MAX;
    return true;
}

/* Returns true if a different cluster may have the same cluster id and member ids as `identity`.
 * That can happen if a backup was restored as a cluster of several nodes.  The nodes are restored
 * separately and must agree on the ids, so the ids cannot be random.  Restoring that backup again
 * can thus give the same ids. */
static bool may_have_duplicate_ids(const struct identity *identity)
{
    bool is_restored = identity->lineage.founded_ms != 0 && identity->recovered_at == 0;
    bool has_several_members = strchr(identity->members, ',') != NULL;
    return is_restored && has_several_members;
}

/* Returns true if the old data directory `path` certainly holds no acknowledged write that the
 * running node lacks. */
static bool is_safe_to_delete(const char *path, const struct process *process,
                              const struct node_status *status)
{
    char message[STORAGE_MESSAGE_MAX];
    struct identity identity;
    struct old_directory old = { .was_removed = false };
    if (data_directory_identity(path, &identity, message) != OK ||
        identity.cluster != process->config.identity.cluster)
        return false;
    directory_scan_rows(path, READONLY_LOG, on_log_row, &old);
    directory_scan_rows(path, READONLY_STATE, on_state_row, &old);
    if (!old.was_removed)
        return false;
    /* The directory of a witness holds no writes that could be lost. */
    if (identity.witness)
        return true;
    /* Two clusters that were restored from the same backup can have the same cluster id and member
     * ids, but different writes.  We then cannot tell whether the directory `path` belongs to the
     * running cluster, so it is not safe to delete. */
    if (may_have_duplicate_ids(&identity))
        return false;
    /* When this node was removed, the cluster had every acknowledged write that is in `path`.  But
     * the cluster may have lost those writes since, for example by going back to a backup.  So
     * deleting `path` is safe only if the cluster still knows of the removal, has the same history
     * id (`timeline`), and has reached the last revision in `path`. */
    bool cluster_remembers_removal =
        statemachine_was_removed(node_statemachine(process->node), identity.id);
    bool cluster_continues_old_history =
        old.timeline == status->timeline && old.revision <= status->revision;
    return cluster_remembers_removal && cluster_continues_old_history;
}

void server_sweep_old_directories(struct process *process, const struct node_status *status)
{
    bool has_caught_up = status->leader != 0 && (status->witness || !status->catching_up);
    if (process->has_swept_old_directories || !status->voter || !has_caught_up)
        return;
    process->has_swept_old_directories = true;
    for (unsigned n = 1; n <= OLD_DIRECTORIES_MAX; n++) {
        char path[ASIDE_PATH_MAX], message[STORAGE_MESSAGE_MAX];
        if (n == 1)
            snprintf(path, sizeof path, "%s.old", process->path);
        else
            snprintf(path, sizeof path, "%s.old%u", process->path, n);
        bool exists = access(path, F_OK) == 0;
        if (exists && !is_safe_to_delete(path, process, status))
            continue;
        /* Even if `path` does not exist, data_directory_remove may have work to do: it finishes a
         * removal that a crash has interrupted. */
        if (data_directory_remove(path, message) != OK)
            log_error("cannot delete the data from before this node's removal", "why=\"%s\"",
                      message);
        else if (exists)
            log_info("deleted the data from before this node's removal", "path=%s", path);
    }
}
