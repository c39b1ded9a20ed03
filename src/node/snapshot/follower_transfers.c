/* follower_transfers.c - sends snapshots to the followers that request them.
 *
 * The snapshot must be recent enough that the leader's log still has all later entries.  A follower
 * validates the rows that it receives, so this node need not. */
#include <base/arithmetic.h>
#include <base/blob.h>
#include <base/err.h>
#include <base/limits.h>
#include <base/log.h>
#include <node/apply/apply_log.h>
#include <node/health/serving.h>
#include <node/node.h>
#include <node/obstacle.h>
#include <node/replication/raft_core.h>
#include <node/shared/configs.h>
#include <node/shared/modes.h>
#include <node/shared/node_private.h>
#include <node/shared/peers.h>
#include <node/snapshot/sender_private.h>
#include <node/snapshot/snapshot_pool.h>
#include <node/snapshot/snapshot_send.h>
#include <node/snapshot/transfer.h>
#include <node/space/snapshot_space.h>
#include <node/space/space.h>
#include <peer/peer.h>
#include <raft/raft.h>
#include <statemachine/statemachine.h>
#include <storage/snapshot_store.h>
#include <wire/configuration.h>
#include <wire/frame/frame.h>
#include <wire/snapshot_info.h>

#include <inttypes.h>

/* After creating a snapshot for a follower, the node pauses before it creates another one for the
 * same follower.  The pause is the time that the creation took, multiplied by this factor.  So even
 * if the follower rejects every snapshot, the disk spends only a quarter of its time on them. */
enum { CREATE_PAUSE_FACTOR = 3 };

static const char ALL_IN_USE[] = "other transfers use all slots";
static const char NOT_FLUSHED[] = "this node has not flushed a state that is recent enough";

static void reply_retry_later(struct node *node, raft_id to, uint64_t request, uint32_t wait_ms)
{
    struct frame frame = { .type = FRAME_SNAPSHOT_OPEN_REPLY, .request = request };
    frame.snapshot_open_reply.wait_ms = wait_ms;
    peers_send(node, to, LANE_CONTROL, &frame);
}

/* A follower repeats its request, so only a change of the reason is logged.  `why` must be a static
 * string, or NULL if the request was accepted. */
static void log_refusal(struct node *node, raft_id to, const char *why)
{
    struct peer *peer = peers_find(node, to);
    if (peer == NULL || peer->snapshot_refusal == why)
        return;
    peer->snapshot_refusal = why;
    if (why != NULL)
        log_info("cannot send a snapshot now", "to=%016" PRIx64 " why=\"%s\"", to, why);
}

static void reply_gone(struct node *node, raft_id to, uint64_t request, uint64_t file)
{
    struct frame frame = { .type = FRAME_SNAPSHOT_CHUNK, .request = request };
    frame.snapshot_chunk.file = file;
    peers_send(node, to, LANE_BULK, &frame);
}

/* Returns the transfer to this follower, or else a free slot, or else NULL. */
static struct follower_transfer *find_slot(struct snapshot_sender *s, raft_id id)
{
    struct follower_transfer *free_slot = NULL;
    for (struct follower_transfer *at = s->followers; at < s->followers + FOLLOWERS_MAX; at++) {
        if (at->transfer.number != 0 && at->id == id)
            return at;
        if (at->transfer.number == 0 && free_slot == NULL)
            free_slot = at;
    }
    return free_slot;
}

static bool has_entries(const struct node *node, const struct follower_transfer *follower)
{
    struct raft_progress progress;
    return core_progress(node, follower->id, &progress) &&
           progress.match >= follower->transfer.snapshot->info.index;
}

/* Notifies the follower that its snapshot is ready to be read. */
static void open_snapshot(struct node *node, struct follower_transfer *follower)
{
    transfer_open(node, &follower->transfer);
    follower->had_entries_at_start = has_entries(node, follower);
    const struct snapshot *snapshot = follower->transfer.snapshot;
    struct frame frame = { .type = FRAME_SNAPSHOT_OPEN_REPLY, .request = follower->request };
    frame.snapshot_open_reply.file = snapshot->file;
    frame.snapshot_open_reply.info = snapshot->info;
    if (snapshot->configuration != NULL)
        frame.snapshot_open_reply.configuration = blob_slice(snapshot->configuration);
    peers_send(node, follower->id, LANE_CONTROL, &frame);
    log_info("sending a snapshot", "to=%016" PRIx64 " index=%" PRIu64 " bytes=%" PRIu64,
             follower->id, snapshot->info.index, snapshot->info.size);
}

static bool fits(const struct follower_transfer *follower, uint64_t size)
{
    return follower->max_size == 0 || size <= follower->max_size;
}

static bool is_usable(const struct node *node, const struct snapshot *snapshot, const void *arg)
{
    const struct follower_transfer *follower = arg;
    /* Assume that an unfinished snapshot will do.  The checks below need its final index and
     * size. */
    if (snapshot->state != FILE_READY)
        return true;
    bool log_has_later_entries = snapshot->info.index + 1 >= raft_first_index(node->raft);
    bool is_ahead_of_follower = snapshot->info.index > follower->applied;
    return log_has_later_entries && is_ahead_of_follower && fits(follower, snapshot->info.space);
}

/* Returns the lowest log index that a snapshot for a follower must include.  That is the index of
 * the latest cluster configuration if it is committed, and otherwise of the last applied one.
 *
 * A snapshot is sent together with the configuration that was in force at its index.  An older
 * snapshot would need an older configuration, which the state machine does not keep. */
static raft_index min_snapshot_index(const struct node *node)
{
    raft_index latest = configs_last_index(node);
    /* Once the latest configuration is committed, the state machine applies it and forgets the
     * previous one.  So the snapshot's index must be at least `latest`. */
    if (latest <= node->commit)
        return latest;
    raft_index last_applied_configuration = node->configs->at[0].index;
    return last_applied_configuration;
}

/* A snapshot contains only flushed changes.  So the flushed index must be above the follower's
 * applied index, or the snapshot would bring nothing new. */
static bool is_flushed_for(const struct node *node, const struct follower_transfer *follower)
{
    raft_index durable = statemachine_durable_index(node->sm);
    return durable > follower->applied && durable >= min_snapshot_index(node);
}

/* Finds a snapshot for the follower, or starts a new one.  Returns NULL, or why neither is possible
 * now. */
static const char *choose_snapshot(struct node *node, struct follower_transfer *follower)
{
    struct snapshot *chosen = snapshot_pool_find(node, &node->sender->pool, is_usable, follower);
    if (chosen == NULL) {
        chosen = snapshot_pool_make_space(node, &node->sender->pool);
        const struct peer *peer = peers_find(node, follower->id);
        if (chosen == NULL)
            return ALL_IN_USE;
        if (peer != NULL && node_now(node) < peer->next_snapshot_ms)
            return "the last snapshot for that member is too recent";
        if (!modes_can_create_snapshot(node))
            return "this node is installing a snapshot itself";
        if (!is_flushed_for(node, follower))
            return NOT_FLUSHED;
        if (!fits(follower, space_last_sample(node)->state.used_bytes))
            return "that member lacks the space for it";
        snapshot_pool_create(node, chosen, NULL);
        follower->is_creator = true;
    }
    transfer_attach(&follower->transfer, chosen);
    if (chosen->state == FILE_READY)
        open_snapshot(node, follower);
    return NULL;
}

/* Offers a snapshot to the follower, or asks it to retry later.  If only a flush is missing, the
 * request stays in its slot instead, and is answered after the flush. */
static void answer_follower(struct node *node, struct follower_transfer *follower)
{
    const char *refusal = choose_snapshot(node, follower);
    log_refusal(node, follower->id, refusal);
    if (refusal == NOT_FLUSHED && follower->applied < node->commit)
        return;
    /* Creating a snapshot can take long, and a node that repairs its state would take silence as a
     * reason to ask another peer. */
    if (!transfer_is_open(&follower->transfer))
        reply_retry_later(node, follower->id, follower->request,
                          refusal != NULL ? SNAPSHOT_RETRY_MS : SNAPSHOT_CREATING_MS);
    if (refusal != NULL)
        transfer_close(&follower->transfer);
}

static void send_chunk(struct node *node, const struct chunk *chunk)
{
    struct follower_transfer *follower = (struct follower_transfer *)chunk->transfer;
    const struct snapshot_job *job = &chunk->job;
    const struct snapshot_info *info = &chunk->snapshot->info;
    if (job->err != OK) {
        log_warn("a snapshot cannot be read", "err=%s", err_name(job->err));
        chunk->snapshot->damaged = true;
        reply_gone(node, follower->id, chunk->request, job->file);
        blob_unref(job->bytes);
        return;
    }
    struct frame frame = { .type = FRAME_SNAPSHOT_CHUNK, .request = chunk->request };
    frame.snapshot_chunk.file = job->file;
    frame.snapshot_chunk.offset = job->offset;
    frame.snapshot_chunk.total = info->size;
    frame.snapshot_chunk.bytes = blob_slice(job->bytes);
    peers_send(node, follower->id, LANE_BULK, &frame);
    blob_unref(job->bytes);
    chunk->transfer->read += job->size;
    chunk->transfer->furthest_offset =
        max_u64(chunk->transfer->furthest_offset, job->offset + job->size);
    node->stats.snapshot_chunks_out++;
    node->stats.snapshot_bytes_out += job->size;
    if (job->offset + job->size < info->size || follower->complete)
        return;
    follower->complete = true;
    node->stats.snapshots_sent++;
    log_info("sent a snapshot", "to=%016" PRIx64 " index=%" PRIu64 " bytes=%" PRIu64 " ms=%" PRIu64,
             follower->id, info->index, info->size, node_now(node) - chunk->transfer->begun_ms);
}

void sender_on_open(struct node *node, raft_id from, const struct frame *frame)
{
    struct snapshot_sender *s = node->sender;
    const struct obstacle *obstacle = serving_obstacle_at(node, GATE_DATA);
    if (node->snapshots == NULL || obstacle != NULL) {
        log_refusal(node, from, obstacle != NULL ? obstacle->why : "this node keeps no snapshots");
        return;
    }
    struct follower_transfer *follower = find_slot(s, from);
    /* If the follower repeats its request while its snapshot is still being created, reply that it
     * must ask again later. */
    if (follower != NULL && follower->transfer.snapshot != NULL &&
        !transfer_is_open(&follower->transfer)) {
        follower->request = frame->request;
        reply_retry_later(node, from, frame->request, SNAPSHOT_CREATING_MS);
        return;
    }
    for (int i = 0; i < SNAPSHOT_FILES_MAX; i++)
        if (s->pool.files[i].state == FILE_READY && frame->snapshot_open.damaged_checksum != 0 &&
            s->pool.files[i].info.checksum == frame->snapshot_open.damaged_checksum)
            s->pool.files[i].damaged = true;
    raft_index useful = min_u64(frame->snapshot_open.applied, saturating_sub(node->commit, 1)) + 1;
    apply_demand_flush(node, max_u64(min_snapshot_index(node), useful), 0);
    if (follower == NULL) {
        log_refusal(node, from, ALL_IN_USE);
        reply_retry_later(node, from, frame->request, SNAPSHOT_RETRY_MS);
        return;
    }
    const struct transfer before = follower->transfer;
    transfer_close(&follower->transfer);
    *follower = (struct follower_transfer){ .transfer = { .number = ++node->next_request,
                                                          .on_chunk = send_chunk,
                                                          .is_capped = true,
                                                          .last_contact_ms = node_now(node) },
                                            .id = from,
                                            .request = frame->request,
                                            .applied = frame->snapshot_open.applied,
                                            .max_size = frame->snapshot_open.max_size };
    answer_follower(node, follower);
    /* If this node's disk is slow, the follower may time out and reopen the same snapshot while
     * this node is still reading chunks for it.  Those reads are tagged with the transfer's old
     * number.  Keep that number, so that the chunks are not discarded and read again. */
    if (follower->transfer.snapshot != NULL && follower->transfer.snapshot == before.snapshot)
        follower->transfer.number = before.number;
}

void follower_transfers_on_created(struct node *node, const struct snapshot *snapshot, enum err err)
{
    for (int i = 0; i < FOLLOWERS_MAX; i++) {
        struct follower_transfer *follower = &node->sender->followers[i];
        if (follower->transfer.snapshot != snapshot)
            continue;
        struct peer *peer = peers_find(node, follower->id);
        if (follower->is_creator && peer != NULL && !snapshot->damaged)
            peer->next_snapshot_ms =
                node_now(node) + CREATE_PAUSE_FACTOR * snapshot->creation_took_ms;
        if (err == OK && !snapshot->damaged) {
            open_snapshot(node, follower);
        } else {
            reply_retry_later(node, follower->id, follower->request, SNAPSHOT_RETRY_MS);
            transfer_close(&follower->transfer);
        }
    }
}

void sender_on_read(struct node *node, raft_id from, const struct frame *frame)
{
    struct snapshot_sender *s = node->sender;
    struct follower_transfer *follower = find_slot(s, from);
    struct transfer *transfer = follower != NULL ? &follower->transfer : NULL;
    uint64_t file = frame->snapshot_read.file, offset = frame->snapshot_read.offset;
    if (transfer == NULL || !transfer_is_open(transfer) || transfer->snapshot->file != file ||
        offset >= transfer->snapshot->info.size) {
        if (node->snapshots != NULL)
            reply_gone(node, from, frame->request, file);
        return;
    }
    transfer->last_contact_ms = transfer->snapshot->used_ms = node_now(node);
    uint32_t n = 0;
    for (int i = 0; i < CHUNKS_MAX; i++) {
        const struct chunk *chunk = &s->queue.chunks[i];
        if (chunk->state == CHUNK_NONE || chunk->number != transfer->number)
            continue;
        if (chunk->job.offset == offset)
            /* This chunk is already being read. Reading it twice would only add to the delay of a
             * slow disk. */
            return;
        n++;
    }
    if (n < FOLLOWER_CHUNKS_MAX && transfer_request_chunk(&s->queue, transfer, frame->request,
                                                          offset, frame->snapshot_read.size))
        node_wake(node);
}

static bool is_silent(const struct node *node, const struct transfer *transfer)
{
    return node_now(node) >= transfer->last_contact_ms + snapshot_pool_idle_ms(node);
}

/* Answers the requests that have waited for a flush, as soon as the flush has finished. */
void follower_transfers_run(struct node *node)
{
    for (int i = 0; i < FOLLOWERS_MAX; i++) {
        struct follower_transfer *follower = &node->sender->followers[i];
        if (follower->transfer.number == 0 || follower->transfer.snapshot != NULL)
            continue;
        if (is_silent(node, &follower->transfer) || serving_obstacle_at(node, GATE_DATA) != NULL)
            transfer_close(&follower->transfer);
        else if (is_flushed_for(node, follower))
            answer_follower(node, follower);
    }
}

static bool is_gone(const struct node *node, const struct follower_transfer *follower)
{
    bool has_caught_up_from_log = !follower->had_entries_at_start && has_entries(node, follower);
    bool is_removed = configuration_slot(configs_current(node), follower->id) < 0;
    return is_silent(node, &follower->transfer) || has_caught_up_from_log || is_removed;
}

void follower_transfers_end_idle(struct node *node)
{
    for (int i = 0; i < FOLLOWERS_MAX; i++) {
        struct follower_transfer *follower = &node->sender->followers[i];
        if (transfer_is_open(&follower->transfer) &&
            (is_gone(node, follower) ||
             snapshot_space_must_be_freed(node, &follower->transfer.snapshot->space, false)))
            transfer_close(&follower->transfer);
    }
}

bool follower_transfers_are_running(const struct node *node)
{
    const struct follower_transfer *followers = node->sender->followers;
    for (int i = 0; i < FOLLOWERS_MAX; i++)
        if (followers[i].transfer.snapshot != NULL && !followers[i].complete)
            return true;
    return false;
}

raft_index sender_oldest_index(const struct node *node, uint64_t *size)
{
    raft_index oldest = UINT64_MAX;
    *size = 0;
    for (int i = 0; i < FOLLOWERS_MAX; i++) {
        const struct snapshot *snapshot = node->sender->followers[i].transfer.snapshot;
        if (snapshot == NULL || snapshot->info.index >= oldest)
            continue;
        oldest = snapshot->info.index;
        *size = snapshot->info.size;
    }
    return oldest;
}

uint32_t follower_transfers_list(const struct node *node, struct node_transfer *out, uint32_t max)
{
    uint32_t n = 0;
    for (int i = 0; i < FOLLOWERS_MAX && n < max; i++) {
        const struct follower_transfer *to = &node->sender->followers[i];
        if (to->transfer.number != 0 && !to->complete)
            out[n++] = (struct node_transfer){ TRANSFER_SEND, to->id,
                                               transfer_progress(node, &to->transfer) };
    }
    return n;
}
