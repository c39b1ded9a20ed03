/* claim_cache.h - remembers which jobs of a queue are claimed, so that a pop can jump over them.
 *
 * A job is a key in the queue.  A pop can claim a job by creating a second key, the *claim*, such
 * as "taken/jobs/7" for the job "jobs/7".  The pop takes the first job that has no claim.  With
 * 5,000 claimed jobs, every pop would look up 5,000 claims first.
 *
 * So a pop records the claimed jobs that it passes, as key ranges of up to 16 jobs.  If the ranges
 * 1-16, 17-32 and 33-48 are cached, the next pop jumps straight to job 49.
 *
 * Creating or deleting a job or a claim makes the job's range *stale*.  If the claim on job 20 is
 * deleted, the next pop jumps only to job 17, and examines the jobs from there.
 *
 * A jump counts toward the transaction's read limit exactly as if the pop had examined the skipped
 * jobs.  Caches differ between nodes, but a pop must have the same outcome on all of them. */
#ifndef STATEMACHINE_MVCC_CLAIM_CACHE_H
#define STATEMACHINE_MVCC_CLAIM_CACHE_H

#include <base/slice.h>

/* Beyond this many queues, the cache drops the queue that has gone longest without a pop. */
enum { CLAIM_CACHE_QUEUES_MAX = 32 };

struct cached_queue;

/* A zeroed struct is an empty cache. */
struct claim_cache {
    uint32_t n;
    struct cached_queue *queues[CLAIM_CACHE_QUEUES_MAX]; /* The most recently used comes first. */
};

/* The progress of one pop (KV_POP) as it searches a queue for an unclaimed job.  The caller must
 * not create or delete keys during the scan.  A cache supports only one scan at a time. */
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
 * The caller then does this for each job, in key order and starting with the first:
 *   - Call claim_scan_jump.  If it returns a key, skip all jobs up to and including that key.
 *   - Otherwise, if the job is claimed, call claim_scan_record and go to the next job.
 *   - Otherwise the job is free, and the search is over.  Do not use the scan again. */
struct claim_scan claim_scan_begin(struct claim_cache *cache, struct slice job_prefix,
                                   struct slice claim_prefix);
/* Skips `job` and the jobs after it, as far as the cache knows them to be claimed.  Returns the key
 * after which the caller must continue.  That key need not exist any more, and the slice is valid
 * until the cache changes.
 *
 * Sets *read_cost to how much of the transaction's read limit the skipped jobs would have used.
 * The caller must still deduct that amount.
 *
 * Returns an empty slice if `job` is not recorded as claimed.  The caller must then examine `job`
 * itself. */
struct slice claim_scan_jump(struct claim_scan *scan, struct slice job, uint64_t *read_cost);
/* Records that `job` is claimed, so that later scans can skip it.  Pass the same prefixes as to
 * claim_scan_begin.  `read_cost` is the cost of examining `job`, in the units of the transaction's
 * read limit.  A scan that skips `job` is charged the same amount. */
void claim_scan_record(struct claim_cache *cache, struct claim_scan *scan, struct slice job_prefix,
                       struct slice claim_prefix, struct slice job, uint64_t read_cost);

/* Must be called whenever any key is created or deleted, including while a transaction is rolled
 * back.  If `key` is a job in a cached queue, or marks such a job as claimed, the cache forgets
 * what it knew about that job.  Other keys are ignored. */
void claim_cache_invalidate(struct claim_cache *cache, struct slice key);
void claim_cache_clear(struct claim_cache *cache);

#endif
