/* claim_cache.h - remembers which jobs of a queue are claimed, so that a pop can jump over them.
 *
 * A job is a key in the queue.  A pop can claim a job by creating a second key, the *claim*, whose
 * name is a prefix followed by the job's key.  The pop takes the first job that has no claim.  With
 * 5,000 claimed jobs, every pop would look up 5,000 claims first.
 *
 * So a pop records the claimed jobs that it passes, as key ranges of up to 16 jobs.  If the ranges
 * 1-16, 17-32 and 33-48 are cached, the next pop jumps straight to job 49.
 *
 * Creating or deleting a job or a claim makes the job's range *stale*.  If the claim on job 20 is
 * deleted, the next pop jumps only to job 17, and examines the jobs from there.
 *
 * A jump counts toward the transaction's read limit exactly as if the pop had examined the skipped
 * jobs.  Each node has its own cache, so the same pop could otherwise exceed the limit on one node
 * but not on another. */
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

/* The progress of one pop (KV_POP) as it searches a queue for a job that no worker has claimed.
 * The caller must not create or delete keys during the scan.  A cache supports only one scan at a
 * time. */
struct claim_scan {
    /* The cached key ranges of this queue's claimed jobs, or NULL if the queue is not cached. */
    struct cached_queue *queue;
    /* The index of the first cached range that the scan has not passed yet. */
    size_t next_range;
    /* The number of claimed jobs that the scan has examined but not yet added to the cache. */
    uint32_t jobs;
    uint64_t read_cost; /* How much of the transaction's read limit those jobs have used up. */
    /* True if this scan has discarded the cached ranges, because they took too much memory. */
    bool has_overflowed;
};

/* Begins a search of a job queue for the first job that no worker has claimed.  The jobs are the
 * keys under `job_prefix`.  With a `claim_prefix` of "taken/", the job "jobs/7" is claimed if the
 * key "taken/jobs/7" exists.
 *
 * The caller then goes through the jobs in key order, starting with the first:
 *   1. Call claim_scan_jump.  If it returns a key, continue after that key.
 *   2. Otherwise check whether the job is claimed.
 *   3. If it is, call claim_scan_record and continue.  If not, stop using the scan. */
struct claim_scan claim_scan_begin(struct claim_cache *cache, struct slice job_prefix,
                                   struct slice claim_prefix);
/* Skips a run of claimed jobs that starts at `job`.  Returns the key after which the caller
 * continues.  That key is valid until the cache changes.  Sets *read_cost to the recorded cost of
 * examining the skipped jobs, which the caller must charge to its transaction.
 *
 * Returns an empty slice if the cache does not know `job` to be claimed.  The caller must then
 * examine `job` itself. */
struct slice claim_scan_jump(struct claim_scan *scan, struct slice job, uint64_t *read_cost);
/* Records that `job` is claimed, so that later scans can skip it.  Pass the same prefixes as to
 * claim_scan_begin.  `read_cost` is what examining `job` has counted toward the transaction's read
 * limit.  A scan that skips `job` is charged the same amount. */
void claim_scan_record(struct claim_cache *cache, struct claim_scan *scan, struct slice job_prefix,
                       struct slice claim_prefix, struct slice job, uint64_t read_cost);

/* Must be called whenever any key is created or deleted, even by a rollback.  If `key` is a job in
 * a queue, or the key that marks a job as taken, the cache forgets what it knew about that job. */
void claim_cache_invalidate(struct claim_cache *cache, struct slice key);
void claim_cache_clear(struct claim_cache *cache);

#endif
