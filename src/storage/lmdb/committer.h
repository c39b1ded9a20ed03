/* committer.h - commits a store's transactions.  A transaction that does not fit on the disk
 * changes nothing, and can be tried again later.  Call these functions only on the store's writer
 * thread. */
#ifndef STORAGE_LMDB_COMMITTER_H
#define STORAGE_LMDB_COMMITTER_H

#include "allocation.h"
#include "lmdb_txn.h"

#include <holdfast/err.h>

#include <lmdb.h>
#include <stdatomic.h>
#include <stdint.h>

/* A transaction that does not fit is built and tried again, each time with one more of these
 * remedies. */
enum attempt {
    ATTEMPT_FIRST,
    /* The store cuts large rows into parts, so that no row needs adjacent free pages. */
    ATTEMPT_SINGLE_PAGES,
    /* The transaction may also use the pages that the previous commit freed, and the last 16 MiB of
     * the disk. */
    ATTEMPT_ALL_SPACE,
    /* The freed pages enter LMDB's free list in later commits, because a long list would need
     * adjacent free pages. */
    ATTEMPT_FREE_LATER,
};

struct committer {
    const char *name; /* The store's name for messages: "log" or "state". */
    MDB_env *env;
    struct allocation allocation;
    /* True if the last committer_write did not fit.  The event loop reads this field. */
    atomic_bool blocked;
    uint64_t commit_us;  /* The time that the last committer_write spent in LMDB's commits. */
    uint64_t used_bytes; /* The size of the pages in use after the last commit. */
    /* True if committer_release_pages has made the pages that the last write freed reusable. */
    bool released;
    size_t *unlisted; /* The numbers of the free pages that are not yet in LMDB's free list. */
    size_t n_unlisted;
};

/* Makes a transaction's changes in `txn`.  It is called again for each attempt.  Returns the size
 * of the pages in use after the changes.  Returns 0 instead if the transaction may use the last
 * step of the allocated blocks, which is kept for transactions that free space. */
typedef uint64_t committer_build_fn(void *arg, struct lmdb_txn *txn, enum attempt attempt);

/* Begins to work on `env`, whose pages in use take `used_bytes`.  `committer` must be zeroed, or
 * have been attached to the file that `env` replaces. */
void committer_attach(struct committer *committer, const char *name, MDB_env *env,
                      uint64_t used_bytes);
void committer_fini(struct committer *committer);

/* Builds a transaction with `build`, and commits it, beginning with the attempt `first`.  Returns
 * true when the transaction is durable.  Returns false if it does not fit now; it has then changed
 * nothing.  Any other failure ends the process. */
MUST_CHECK bool committer_write(struct committer *committer, enum attempt first,
                                committer_build_fn *build, void *arg);
/* Makes the pages that the last write freed reusable.  LMDB reuses them only after a further
 * commit, so this function makes an empty one if necessary. */
void committer_release_pages(struct committer *committer);
/* Call when the writer thread is idle.  Clears the reader slots of dead processes, and allocates
 * the blocks that the event loop has requested. */
void committer_maintain(struct committer *committer);

/* A store's statistics.  Only the writer thread updates them, and the event loop reads them. */
struct commit_stats {
    atomic_uint_fast64_t commits, items, bytes, commit_us_total, commit_us_max, used_bytes;
};

static inline void commit_stats_add(struct commit_stats *stats, uint64_t items, uint64_t bytes,
                                    uint64_t commit_us, uint64_t used_bytes)
{
    stats->commits++;
    stats->items += items;
    stats->bytes += bytes;
    stats->commit_us_total += commit_us;
    if (commit_us > stats->commit_us_max)
        stats->commit_us_max = commit_us;
    stats->used_bytes = used_bytes;
}

#endif
