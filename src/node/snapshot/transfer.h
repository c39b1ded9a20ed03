/* transfer.h - a transfer is the download of one snapshot, by a follower or by a backup client.
 *
 * The receiver requests the chunks that it wants next.  The snapshot store's thread reads them, so
 * the event loop never waits for the file.  Reads are throttled if they delay commits
 * (transfer_pace.h). */
#ifndef NODE_SNAPSHOT_TRANSFER_H
#define NODE_SNAPSHOT_TRANSFER_H

#include <base/limits.h>
#include <base/progress_report.h>
#include <node/shared/node_private.h>
#include <node/snapshot/transfer_pace.h>
#include <storage/snapshot_store.h>

enum {
    /* All running backups together may hold this many snapshots open.  At the limit, a new backup
     * shares an open snapshot if that snapshot is recent enough, or else waits for a free slot. */
    BACKUP_FILES_MAX = 8,
    /* This many followers can fetch a snapshot at a time.  Further followers are asked to retry
     * later. */
    FOLLOWERS_MAX = SNAPSHOT_FILES_MAX - BACKUP_FILES_MAX,
    /* A follower may have this many requests for chunks pending. Further requests are ignored, and
     * the follower must repeat them. */
    FOLLOWER_CHUNKS_MAX = 16,
    CHUNKS_MAX = FOLLOWERS_MAX * FOLLOWER_CHUNKS_MAX + 2 * BACKUPS_MAX,
};

struct chunk;

struct transfer {
    /* Identifies this transfer, or is 0 if the slot is free.  The disk read of a chunk may finish
     * after its transfer has ended.  Numbers are never reused, so that chunk cannot be sent to the
     * next receiver in this slot by mistake. */
    uint64_t number;
    /* The snapshot that this transfer reads.  NULL while the state must be flushed first, or while
     * a backup waits because too many snapshots are open. */
    struct snapshot *snapshot;
    /* Gets each chunk that has been read, and takes the reference in chunk->job.bytes. */
    void (*on_chunk)(struct node *node, const struct chunk *chunk);
    bool is_capped; /* True if --snapshot-rate applies to this transfer. */
    uint64_t last_contact_ms, begun_ms;
    uint64_t read; /* How many bytes were sent in this transfer. */
    /* The highest offset in the snapshot that this transfer has reached.  It exceeds the number of
     * bytes sent if a follower resumed an earlier transfer, and so did not start at offset 0. */
    uint64_t furthest_offset;
};

struct chunk {
    enum { CHUNK_NONE, CHUNK_WAITING, CHUNK_READING } state;
    struct transfer *transfer;
    struct snapshot *snapshot;
    /* A copy of transfer->number, taken when the chunk was requested.  If the two differ, the
     * transfer that requested the chunk has ended, and the chunk is discarded. */
    uint64_t number;
    uint64_t request;
    struct snapshot_job job;
};

/* The chunks that all transfers have requested. */
struct chunk_queue {
    struct chunk chunks[CHUNKS_MAX];
    /* The index in `chunks` at which transfer_read_chunks begins.  It rotates, so that the same
     * receiver is not always served first when the transfer rate is limited. */
    uint32_t first_chunk;
    /* The earliest time at which --snapshot-rate allows the next chunk. */
    uint64_t next_us;
    struct transfer_pace pace;
};

/* Keeps `snapshot`, which may still be under construction, until transfer_close. */
void transfer_attach(struct transfer *transfer, struct snapshot *snapshot);
/* Call when the transfer's snapshot is ready to be read. */
void transfer_open(const struct node *node, struct transfer *transfer);
/* Frees the transfer's slot.  Its snapshot stays in the pool. */
void transfer_close(struct transfer *transfer);
/* Returns false for a free slot, and while the transfer waits for its snapshot to be ready. */
bool transfer_is_open(const struct transfer *transfer);
struct task_progress transfer_progress(const struct node *node, const struct transfer *transfer);

/* Returns false if the queue is full. */
bool transfer_request_chunk(struct chunk_queue *queue, struct transfer *transfer, uint64_t request,
                            uint64_t offset, size_t size);
/* Passes the requested chunks to the snapshot store, as far as the rate limits allow. */
void transfer_read_chunks(struct node *node, struct chunk_queue *queue);
/* Returns when transfer_read_chunks must be called next, or UINT64_MAX. */
uint64_t transfer_deadline(const struct node *node, const struct chunk_queue *queue);
/* Call when the chunk's SNAPSHOT_READ job has finished. */
void transfer_on_read(struct node *node, struct chunk *chunk);

#endif
