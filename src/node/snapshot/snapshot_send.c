/* snapshot_send.c - the node's task that runs all outgoing transfers.
 *
 * follower_transfers.c and backup_transfers.c handle the requests, and decide which snapshot will
 * do.  Both take their snapshots from snapshot_pool.c, and read them through transfer.c. */
#include <node/snapshot/snapshot_send.h>

#include <base/arithmetic.h>
#include <base/blob.h>
#include <base/err.h>
#include <base/histogram.h>
#include <node/snapshot/sender_private.h>
#include <node/snapshot/snapshot_pool.h>
#include <node/snapshot/transfer.h>
#include <node/snapshot/transfer_pace.h>
#include <node/space/snapshot_space.h>
#include <node/space/space.h>

/* The interval between checks for silent followers is snapshot_pool_idle_ms divided by this. */
enum { IDLE_CHECKS = 8 };

void sender_start(struct node *node)
{
    node->sender = node_alloc(node, sizeof *node->sender);
}

void sender_drop_unused(struct node *node)
{
    snapshot_pool_make_space(node, &node->sender->pool);
}

void sender_job_done(struct node *node, struct snapshot_job *job)
{
    if (job->type == SNAPSHOT_READ) {
        transfer_on_read(node, job->user);
    } else if (job->type == SNAPSHOT_COPY) {
        /* A transfer that ends may drop the snapshot, which reuses the job. */
        const struct snapshot *snapshot = job->user;
        enum err err = job->err;
        snapshot_pool_job_done(node, job);
        follower_transfers_on_created(node, snapshot, err);
        backup_transfers_on_created(node, snapshot, err);
        if (err == ERR_CORRUPT)
            node_damaged(node, err);
    } else {
        snapshot_pool_job_done(node, job);
    }
    node_wake(node);
}

/* Returns how much the current transfers may slow down commits. */
static enum pace_tolerance tolerance(const struct node *node)
{
    if (snapshot_pool_is_empty(&node->sender->pool))
        return PACE_IDLE;
    return follower_transfers_are_running(node) ? PACE_FOLLOWER : PACE_BACKUP;
}

void sender_run(struct node *node)
{
    struct snapshot_sender *s = node->sender;
    uint64_t now = node_now(node);
    backup_transfers_run(node);
    follower_transfers_run(node);
    const struct histogram *log_us = &node->stats.log_us, *quorum_us = &node->stats.replicate_us;
    transfer_pace_update(&s->queue.pace, 1000 * now, log_us->count + quorum_us->count,
                         log_us->total + quorum_us->total, tolerance(node));
    if (snapshot_pool_is_empty(&s->pool))
        return;
    if (now >= s->check_ms || space_last_sample(node)->is_tight) {
        s->check_ms = now + snapshot_pool_idle_ms(node) / IDLE_CHECKS;
        follower_transfers_end_idle(node);
        snapshot_pool_drop_idle(node, &s->pool);
    }
    for (int i = 0; i < SNAPSHOT_FILES_MAX; i++)
        if (s->pool.files[i].state == FILE_READY)
            snapshot_space_run(node, &s->pool.files[i].space);
    transfer_read_chunks(node, &s->queue);
}

uint64_t sender_deadline(const struct node *node)
{
    const struct snapshot_sender *s = node->sender;
    if (snapshot_pool_is_empty(&s->pool))
        return UINT64_MAX;
    return min_u64(s->check_ms, transfer_deadline(node, &s->queue));
}

uint32_t sender_transfers(const struct node *node, struct node_transfer *out, uint32_t max)
{
    uint32_t n = follower_transfers_list(node, out, max);
    return n + backup_transfers_list(node, out + n, max - n);
}

void sender_fini(struct node *node)
{
    for (int i = 0; i < SNAPSHOT_FILES_MAX; i++) {
        struct snapshot *snapshot = &node->sender->pool.files[i];
        blob_unref(snapshot->configuration);
        /* Normally a SNAPSHOT_DROP job asks the snapshot store to free the snapshot.  Here the
         * store is already closed, so only clear the slot. */
        *snapshot = (struct snapshot){ .users = snapshot->users };
    }
    sender_refuse_waiting(node);
}
