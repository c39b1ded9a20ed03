/* snapshot_pool.c - creates and drops the snapshots that this node sends. */
#include <node/snapshot/snapshot_pool.h>

#include <base/err.h>
#include <base/log.h>
#include <node/shared/timeouts.h>
#include <node/space/space.h>
#include <raft/raft.h>
#include <statemachine/statemachine.h>
#include <statemachine/statemachine_compaction.h>
#include <statemachine/statemachine_members.h>
#include <wire/configuration.h>

/* snapshot_pool_idle_ms is this many election timeouts. */
enum { IDLE_TIMEOUTS = 20 };

uint64_t snapshot_pool_idle_ms(const struct node *node)
{
    return node_timeouts_ms(node, IDLE_TIMEOUTS);
}

bool snapshot_pool_is_empty(const struct snapshot_pool *pool)
{
    for (int i = 0; i < SNAPSHOT_FILES_MAX; i++)
        if (pool->files[i].state != FILE_NONE)
            return false;
    return true;
}

struct snapshot *snapshot_pool_find(const struct node *node, struct snapshot_pool *pool,
                                    snapshot_filter_fn *is_usable, const void *arg)
{
    struct snapshot *chosen = NULL;
    for (struct snapshot *at = pool->files; at < pool->files + SNAPSHOT_FILES_MAX; at++) {
        bool is_preferred =
            at->state == FILE_READY || (at->state == FILE_CREATING && chosen == NULL);
        if (is_preferred && !at->damaged && is_usable(node, at, arg))
            chosen = at;
    }
    return chosen;
}

void snapshot_pool_drop_if_unused(struct node *node, struct snapshot *snapshot)
{
    if (snapshot->state != FILE_READY || snapshot->users > 0)
        return;
    snapshot->state = FILE_DROPPING;
    snapshot->job =
        (struct snapshot_job){ .type = SNAPSHOT_DROP, .file = snapshot->file, .user = snapshot };
    node->snapshots->ops->submit(node->snapshots, &snapshot->job);
}

void snapshot_pool_drop_idle(struct node *node, struct snapshot_pool *pool)
{
    for (struct snapshot *at = pool->files; at < pool->files + SNAPSHOT_FILES_MAX; at++)
        if (at->damaged || snapshot_space_has_read_txn(&at->space) ||
            space_last_sample(node)->is_tight ||
            node_now(node) >= at->used_ms + snapshot_pool_idle_ms(node))
            snapshot_pool_drop_if_unused(node, at);
}

struct snapshot *snapshot_pool_make_space(struct node *node, struct snapshot_pool *pool)
{
    struct snapshot *slot = NULL;
    for (struct snapshot *at = pool->files; at < pool->files + SNAPSHOT_FILES_MAX; at++) {
        snapshot_pool_drop_if_unused(node, at);
        if (at->state == FILE_NONE)
            slot = at;
    }
    return slot;
}

void snapshot_pool_create(struct node *node, struct snapshot *slot,
                          const struct state_checks *checks)
{
    *slot = (struct snapshot){ .state = FILE_CREATING,
                               .info.index = statemachine_durable_index(node->sm),
                               .compacted_revision = statemachine_durable_swept(node->sm),
                               .space = snapshot_space_begin(node),
                               .used_ms = node_now(node) };
    slot->job = (struct snapshot_job){ .type = SNAPSHOT_COPY, .checks = checks, .user = slot };
    node->snapshots->ops->submit(node->snapshots, &slot->job);
}

/* Copies the cluster configuration from the state machine into `snapshot`, because a follower needs
 * it to install the snapshot.  Copies nothing, and returns true, if no configuration entry has been
 * applied yet.
 *
 * Returns false if an entry after the snapshot has changed the configuration.  The state machine
 * keeps only its latest configuration, so it no longer has the one that the snapshot needs. */
static bool take_configuration(struct node *node, struct snapshot *snapshot)
{
    struct configuration configuration;
    raft_index index;
    if (!statemachine_configuration(node->sm, &configuration, &index) || index == 0)
        return true;
    if (index > snapshot->info.index)
        return false;
    snapshot->configuration = configuration_encode(&configuration);
    return true;
}

static void on_created(struct node *node, struct snapshot *snapshot)
{
    enum err err = snapshot->job.err;
    snapshot->creation_took_ms = node_now(node) - snapshot->used_ms;
    snapshot->state = err == OK ? FILE_READY : FILE_NONE;
    snapshot->file = snapshot->job.file;
    snapshot->info = snapshot->job.info;
    snapshot->used_ms = node_now(node);
    snapshot->damaged = err == OK && !take_configuration(node, snapshot);
    snapshot_space_on_created(node, &snapshot->space, &snapshot->job);
    if (err == OK)
        node->stats.snapshot_copies++;
    else
        log_warn("the state could not be copied", "err=%s", err_name(err));
}

void snapshot_pool_job_done(struct node *node, const struct snapshot_job *job)
{
    struct snapshot *snapshot = job->user;
    if (job->type == SNAPSHOT_COPY) {
        on_created(node, snapshot);
    } else if (job->type == SNAPSHOT_SPOOL) {
        snapshot_space_on_spooled(&snapshot->space);
    } else {
        blob_unref(snapshot->configuration);
        *snapshot = (struct snapshot){ 0 };
    }
}
