/* rejoin.c - what a node with --rejoin does once it is removed from its cluster.
 *
 * --rejoin is for nodes that are always restarted with the same flags and the same disk, as in a
 * Kubernetes StatefulSet.  The recorded cause of the removal decides between two courses:
 *
 *   - The node moves its data aside, restarts, and joins as a new member.
 *   - The node stays out.  It does not exit, because its supervisor would only restart it.
 *
 * A directory that was moved aside is deleted when the new member has all data.  Otherwise each
 * round of shrinking and growing a cluster would leave another copy of the data on the disk. */
#include <server/bootstrap/rejoin.h>

#include <base/config/values.h>
#include <base/limits.h>
#include <base/log.h>
#include <base/panic.h>
#include <node/node.h>
#include <node/situation.h>
#include <server/bootstrap/join.h>
#include <server/bootstrap/rejoin_advice.h>
#include <server/directory/damage.h>
#include <server/directory/directory_advice.h>
#include <server/directory/mount_check.h>
#include <server/options/options.h>
#include <server/process.h>
#include <server/stand_in.h>
#include <server/supervisor.h>
#include <statemachine/statemachine_members.h>
#include <storage/datadir/data_directory.h>
#include <storage/datadir/directory_facts.h>
#include <storage/datadir/directory_remove.h>
#include <storage/directory_identity.h>
#include <wire/configuration.h>

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* Old directories are numbered from 1.  Up to this number, a gap does not end the search. */
enum { OLD_DIRECTORIES_SEARCHED = 9 };

/* ---- the directories that were moved aside */

/* Writes the name of the `n`th old directory of the data directory `path`: PATH.old, PATH.old2 and
 * so on.  For a link or a mount point it is PATH/node.old, which is on the same disk.  Returns
 * false if a search can end here. */
static bool old_path(const char *path, unsigned n, char out[ASIDE_PATH_MAX])
{
    const char *inner = server_is_movable(path) ? "" : "/node";
    if (n == 1)
        snprintf(out, ASIDE_PATH_MAX, "%s%s.old", path, inner);
    else
        snprintf(out, ASIDE_PATH_MAX, "%s%s.old%u", path, inner, n);
    return n <= OLD_DIRECTORIES_SEARCHED || access(out, F_OK) == 0;
}

static enum err move_aside(const char *path, struct error_text *why)
{
    char aside[ASIDE_PATH_MAX];
    for (unsigned n = 1; old_path(path, n, aside) && access(aside, F_OK) == 0; n++)
        continue;
    enum err err = data_directory_vacate(path, aside, why);
    if (err == OK)
        log_warn(
            "this node was removed from the cluster and joins as a new member; its old data is "
            "kept until it has caught up",
            "old_data=%s", aside);
    return err;
}

enum err server_finish_moving_aside(const char *path, struct error_text *why)
{
    return data_directory_is_vacating(path) ? move_aside(path, why) : OK;
}

/* ---- joining again */

static void add_contact(struct process *process, const char *address, uint64_t cluster)
{
    struct address_list *list = &process->options.join;
    struct error_text why;
    for (uint32_t i = 0; i < list->n; i++)
        if (strcmp(list->at[i], address) == 0 &&
            (process->join_cluster[i] == 0 || process->join_cluster[i] == cluster))
            return;
    if (list->n < MEMBERS_MAX && value_address(address, list->at[list->n], &why))
        process->join_cluster[list->n++] = cluster;
}

/* Adds --peers, and the members that the directory `path` knows: --join may be outdated.  Any of
 * those addresses may belong to another cluster by now. */
static void add_contacts(struct process *process, const char *path)
{
    const struct address_list *peers = &process->options.peers;
    char stored[PEER_LIST_MAX], *rest = stored;
    struct error_text why;
    struct identity old;
    if (data_directory_identity(path, &old, &why) != OK)
        return;
    server_stored_members(path, stored);
    while (rest != NULL)
        add_contact(process, strsep(&rest, ","), old.cluster);
    for (uint32_t i = 0; i < peers->n; i++)
        add_contact(process, peers->at[i], old.cluster);
}

void server_prepare_rejoin(struct process *process)
{
    struct options *options = &process->options;
    char path[ASIDE_PATH_MAX];
    for (unsigned n = 1; old_path(process->path, n, path); n++) {
        struct stored_log old;
        directory_log_facts(path, &old);
        if (!old.was_removed)
            continue;
        options->replace[0] = '\0'; /* That flag was for the node's first membership. */
        if (options->discover.kind == DISCOVER_NONE)
            add_contacts(process, path);
    }
}

/* ---- the decision */

void server_note_removal(struct process *process)
{
    struct node_status status;
    node_status(process->node, &status);
    bool is_starting = status.witness ? status.leader_silence_ms == UINT64_MAX : status.catching_up;
    process->was_removed_in_this_run = process->directory->created || !is_starting;
    process->after_stop = AFTER_STOP_REJOIN;
}

static bool may_return(const struct process *process, enum removal cause)
{
    if (cause == REMOVAL_UNTIL_RESTART)
        return !process->was_removed_in_this_run;
    /* Only automatic removals come in such numbers that the cluster forgets one. */
    return cause == REMOVAL_DEAD || cause == REMOVAL_FORGOTTEN;
}

static int stay_out(const struct process *process, enum removal cause)
{
    waiting_begin();
    struct stand_in *stand_in =
        stand_in_start(&process->options, process->client_tls, PHASE_REMOVED);
    if (cause == REMOVAL_UNTIL_RESTART) {
        log_info("waiting to be stopped; at its next start this node joins as a new member", "");
    } else {
        log_warn("waiting to be stopped; this node was removed on request, and stays out",
                 "cause=%s", removal_name(cause));
        server_advise(process, SITUATION_STAYS_OUT, NULL);
    }
    do {
        systemd_ready();
    } while (!waiting_sleep_or_stop());
    stand_in_stop(stand_in);
    return EXIT_STATUS_OK;
}

int server_after_removal(const struct process *process)
{
    struct error_text why;
    struct stored_log log;
    directory_log_facts(process->path, &log);
    enum removal cause = log.removal;
    if (!may_return(process, cause))
        return stay_out(process, cause);
    if (move_aside(process->path, &why) == OK)
        server_restart();
    else
        log_error("this node was removed, and cannot join again", "why=\"%s\"", why.text);
    return EXIT_STATUS_IO;
}

/* ---- deleting the directories that were moved aside */

/* Returns true if a different cluster may have the same cluster id and member ids as `identity`.
 * That can happen if a backup was restored as a cluster of several nodes.  The nodes are restored
 * separately and must agree on the ids, so the ids cannot be random.  Restoring that backup again
 * can thus give the same ids.  A node that joins later has a random id. */
static bool may_have_duplicate_ids(const struct identity *identity)
{
    bool is_restored = identity->lineage.founded_ms != 0 && identity->recovered_at == 0;
    bool has_several_members = strchr(identity->members, ',') != NULL;
    return is_restored && has_several_members && !server_has_joined(identity);
}

/* Returns true if the old data directory `path` certainly holds no acknowledged write that the
 * running node lacks. */
static bool is_safe_to_delete(const char *path, const struct process *process,
                              const struct node_status *status)
{
    struct error_text why;
    struct identity identity;
    if (data_directory_identity(path, &identity, &why) != OK ||
        identity.cluster != process->config.identity.cluster)
        return false;
    struct stored_log log;
    struct stored_state old;
    directory_log_facts(path, &log);
    directory_state_facts(path, &old);
    if (!log.was_removed)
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
    /* A node may be removed before it has a timeline.  If it had joined, its id is random, so only
     * its own cluster can remember that id. */
    bool has_applied_nothing = old.timeline == 0 && server_has_joined(&identity);
    return cluster_remembers_removal && (cluster_continues_old_history || has_applied_nothing);
}

void server_sweep_old_directories(struct process *process, const struct node_status *status)
{
    bool has_caught_up = status->leader != 0 && (status->witness || !status->catching_up);
    bool has_its_role = status->voter || process->options.learner;
    if (process->has_swept_old_directories || !has_its_role || !has_caught_up)
        return;
    process->has_swept_old_directories = true;
    char path[ASIDE_PATH_MAX];
    struct error_text why;
    for (unsigned n = 1; old_path(process->path, n, path); n++) {
        bool exists = access(path, F_OK) == 0;
        if (exists && !is_safe_to_delete(path, process, status))
            continue;
        /* Even if `path` does not exist, data_directory_remove may have work to do: it finishes a
         * removal that a crash has interrupted. */
        if (data_directory_remove(path, &why) != OK)
            log_error("cannot delete the data from before this node's removal", "why=\"%s\"",
                      why.text);
        else if (exists)
            log_info("deleted the data from before this node's removal", "path=%s", path);
    }
}
