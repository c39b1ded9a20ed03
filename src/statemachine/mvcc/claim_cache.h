/* claim_cache.h - remembers which jobs of a queue are claimed, so that a pop can jump over them.
 *
 * A pop with a prefix `to` takes the first job whose claim, the key `to` + job, does not exist.
 * With 5,000 open claims, every pop would look up 5,000 keys first.  So a pop records the claimed
 * jobs that it passes, in *blocks* of up to 16 jobs.  Each block covers the keys after the previous
 * block, up to its own last key.  When a job or a claim is created or deleted, the block that
 * covers the job becomes *stale*, and the next pop examines only that block's jobs again:
 *
 *     jobs                    1 ... 16    17 ... 32    33 ... 48    49
 *     blocks                  known       known        known              a pop jumps to job 49
 *     the claim on 20 ends    known       stale        known              a pop jumps to job 17
 *
 * The cache is local to a node, so no result may depend on it.  But a transaction fails if it reads
 * too much.  So each block stores what examining its jobs has counted toward that limit, and a pop
 * that jumps over the block counts the same amount.  The cache only saves time. */
#ifndef STATEMACHINE_MVCC_CLAIM_CACHE_H
#define STATEMACHINE_MVCC_CLAIM_CACHE_H

#include <holdfast/slice.h>

/* Beyond this many queues, the cache drops the queue that has gone longest without a pop. */
enum { CLAIM_CACHE_QUEUES_MAX = 32 };

struct cached_queue;

/* A zeroed struct is an empty cache. */
struct claim_cache {
    uint32_t n;
    struct cached_queue *queues[CLAIM_CACHE_QUEUES_MAX]; /* The most recently used comes first. */
};

/* The progress of one pop through its queue.  No key may be created or deleted during a scan, and a
 * cache has only one scan at a time. */
struct claim_scan {
    struct cached_queue *queue; /* NULL if the cache has no blocks for the queue. */
    size_t next_block;          /* The index of the first block that the scan has not passed. */
    /* The jobs that the scan has passed since the end of the previous block, and what examining
     * them has counted toward the transaction's read limit. */
    uint32_t jobs;
    uint64_t counted;
};

/* Begins a scan at the first job under `prefix`, whose claims are under `to`.  The caller then
 * offers the jobs to claim_scan_jump in the order of their keys.  The scan ends at the first job
 * that is neither jumped over nor given to claim_scan_pass. */
struct claim_scan claim_scan_begin(struct claim_cache *cache, struct slice prefix, struct slice to);
/* If `job` is the first of a series of jobs that are known to be claimed, returns the key after
 * which the scan continues, and sets *counted to what examining those jobs would have counted.  The
 * key is valid until the cache changes.  Otherwise returns an empty slice, and the caller must
 * examine the job. */
struct slice claim_scan_jump(struct claim_scan *scan, struct slice job, uint64_t *counted);
/* Records that the caller has examined `job` and cannot claim it.  The examination has counted
 * `counted` toward the transaction's read limit. */
void claim_scan_pass(struct claim_cache *cache, struct claim_scan *scan, struct slice prefix,
                     struct slice to, struct slice job, uint64_t counted);

/* Must be called whenever any key is created or deleted, also by a rollback. */
void claim_cache_invalidate(struct claim_cache *cache, struct slice key);
void claim_cache_clear(struct claim_cache *cache);

#endif
