/* transfer.c - reads the chunks that transfers request, within the rate limits. */
#include <node/snapshot/transfer.h>

#include <base/arithmetic.h>
#include <base/blob.h>
#include <node/snapshot/snapshot_pool.h>

/* After a pause, transfers may exceed --snapshot-rate in a burst of up to rate * BURST_US, which is
 * an eighth of a second's worth of data. */
enum { BURST_US = 125 * 1000 };

void transfer_attach(struct transfer *transfer, struct snapshot *snapshot)
{
    transfer->snapshot = snapshot;
    snapshot->users++;
}

void transfer_open(const struct node *node, struct transfer *transfer)
{
    transfer->snapshot->used_ms = transfer->last_contact_ms = transfer->begun_ms = node_now(node);
}

void transfer_close(struct transfer *transfer)
{
    if (transfer->snapshot != NULL)
        transfer->snapshot->users--;
    *transfer = (struct transfer){ 0 };
}

bool transfer_is_open(const struct transfer *transfer)
{
    return transfer->snapshot != NULL && transfer->snapshot->state == FILE_READY;
}

struct task_progress transfer_progress(const struct node *node, const struct transfer *transfer)
{
    return (struct task_progress){ PROGRESS_BYTES, transfer->furthest_offset,
                                   transfer_is_open(transfer) ? transfer->snapshot->info.size : 0,
                                   transfer->read, node_now(node) - transfer->begun_ms };
}

bool transfer_request_chunk(struct chunk_queue *queue, struct transfer *transfer, uint64_t request,
                            uint64_t offset, size_t size)
{
    struct snapshot *snapshot = transfer->snapshot;
    for (struct chunk *chunk = queue->chunks; chunk < queue->chunks + CHUNKS_MAX; chunk++) {
        if (chunk->state != CHUNK_NONE)
            continue;
        *chunk = (struct chunk){ .state = CHUNK_WAITING,
                                 .transfer = transfer,
                                 .snapshot = snapshot,
                                 .number = transfer->number,
                                 .request = request };
        chunk->job = (struct snapshot_job){ .type = SNAPSHOT_READ,
                                            .file = snapshot->file,
                                            .offset = offset,
                                            .size = min_u64(size, snapshot->info.size - offset),
                                            .user = chunk };
        snapshot->users++;
        return true;
    }
    return false;
}

static void release_chunk(struct chunk *chunk)
{
    chunk->state = CHUNK_NONE;
    chunk->snapshot->users--;
}

static bool is_capped(const struct node *node, const struct chunk *chunk)
{
    return node->config.snapshot_rate > 0 && chunk->transfer->is_capped;
}

static uint64_t due_us(const struct node *node, const struct chunk_queue *queue,
                       const struct chunk *chunk)
{
    return max_u64(queue->pace.next_us, is_capped(node, chunk) ? queue->next_us : 0);
}

void transfer_read_chunks(struct node *node, struct chunk_queue *queue)
{
    uint64_t rate = node->config.snapshot_rate, now_us = 1000 * node_now(node);
    for (uint32_t i = 0, first = queue->first_chunk; i < CHUNKS_MAX; i++) {
        struct chunk *chunk = &queue->chunks[(first + i) % CHUNKS_MAX];
        if (chunk->state != CHUNK_WAITING || due_us(node, queue, chunk) > now_us)
            continue;
        /* Discard the chunk if the transfer that requested it has ended. */
        if (chunk->transfer->number != chunk->number) {
            release_chunk(chunk);
            continue;
        }
        if (is_capped(node, chunk)) {
            /* Delay the next chunk by the time that this chunk takes at `rate`.  Up to BURST_US of
             * earlier idle time counts toward that delay, which allows a short burst above the
             * rate. */
            uint64_t start_us = max_u64(queue->next_us, saturating_sub(now_us, BURST_US));
            queue->next_us = start_us + chunk->job.size * 1000000 / rate;
        }
        transfer_pace_charge(&queue->pace, now_us, chunk->job.size);
        if (due_us(node, queue, chunk) > now_us)
            queue->first_chunk = (first + i + 1) % CHUNKS_MAX;
        chunk->state = CHUNK_READING;
        node->snapshots->ops->submit(node->snapshots, &chunk->job);
    }
}

uint64_t transfer_deadline(const struct node *node, const struct chunk_queue *queue)
{
    uint64_t due_ms = UINT64_MAX;
    for (int i = 0; i < CHUNKS_MAX; i++)
        if (queue->chunks[i].state == CHUNK_WAITING)
            due_ms = min_u64(due_ms, due_us(node, queue, &queue->chunks[i]) / 1000 + 1);
    return due_ms;
}

void transfer_on_read(struct node *node, struct chunk *chunk)
{
    release_chunk(chunk);
    /* Discard the bytes if the transfer has ended while the chunk was being read. */
    if (chunk->transfer->number != chunk->number)
        blob_unref(chunk->job.bytes);
    else
        chunk->transfer->on_chunk(node, chunk);
}
