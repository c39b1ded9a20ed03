/* committer.h - commits a store's transactions.  A transaction that does not fit on the disk
 * changes nothing, and can be tried again later.  Call these functions only on the store's writer
 * thread. */
#ifndef STORAGE_LMDB_COMMITTER_H
#define STORAGE_LMDB_COMMITTER_H

#include <base/err.h>
#include <base/slice.h>
#include <storage/lmdb/lmdb_txn.h>
#include <storage/lmdb/space/allocation.h>

#include <lmdb.h>
#include <stdatomic.h>
#include <stdint.h>

/* If an LMDB transaction fails for lack of space, the store builds it again and retries.  Each
 * attempt below does more to find space than the one before. */
enum attempt {
    ATTEMPT_FIRST,
    /* From this attempt on, the store cuts large rows into parts of at most one page.  A row that
     * spans several pages needs consecutive free pages, and the file may have only scattered
     * ones. */
    ATTEMPT_SINGLE_PAGES,
    /* The committer first makes an empty commit, which lets LMDB reuse recently freed pages.  The
     * file may also grow into the last 16 MiB of the disk (DISK_RESERVE_BYTES), which are otherwise
     * left free. */
    ATTEMPT_ALL_SPACE,
    /* In this attempt, the commit leaves its freed pages out of LMDB's free list.  Listing them all
     * at once would take one large row in that list, and the file may lack adjacent free pages for
     * the row.  Later commits list the freed pages, a few hundred at a time. */
    ATTEMPT_FREE_LATER,
};

struct committer {
    const char *name; /* The store's name for messages: "log" or "state". */
    MDB_env *env;
    struct allocation allocation;
    /* True if the last committer_write failed for lack of space.  It is atomic because the event
     * loop reads it from another thread. */
    atomic_bool blocked;
    uint64_t commit_us;  /* The time that the last committer_write spent in LMDB's commits. */
    uint64_t used_bytes; /* The size of the pages in use after the last commit. */
    /* True once committer_release_pages has made the pages that the last committer_write freed
     * reusable.  That takes an extra commit, because LMDB does not reuse a page in the transaction
     * right after the one that freed it. */
    bool can_reuse_freed;
    size_t *unlisted; /* The numbers of the free pages that are not yet in LMDB's free list. */
    size_t n_unlisted;
    /* What committer_make_fast has asked for in the current attempt.  It is empty otherwise. */
    struct slice slot;
    uint64_t slot_offset;
    size_t fast_id; /* The transaction id of the last fast commit, or 0 after committer_flush. */
};

/* A store's file keeps some space in reserve, so that deletes work even when the store is full.  A
 * committer_build_fn (below) returns this value to let its transaction use that reserve. */
enum { MAY_USE_RESERVE = 0 };

/* A callback that makes a transaction's changes in `txn`.  It is called again for each retry.
 *
 * Return the total size of the pages in use after the changes.  The committer uses that size to
 * keep the transaction out of the space reserved for deletes.  If the transaction frees space,
 * return MAY_USE_RESERVE instead, so that it works even in a full store. */
typedef uint64_t committer_build_fn(void *arg, struct lmdb_txn *txn, enum attempt attempt);

/* Attaches the committer to `env`.  `used_bytes` is the size of the pages in use in `env`.
 *
 * The caller must zero `*committer` before the first call.  If the store's file is later replaced,
 * call this again with the new `env`, and do not zero `*committer` again. */
void committer_attach(struct committer *committer, const char *name, MDB_env *env,
                      uint64_t used_bytes);
void committer_fini(struct committer *committer);

/* Builds a transaction with `build` and commits it.  If the transaction does not fit, retries with
 * ever stronger measures to find space (enum attempt).  `first` is the measure to begin with.
 *
 * Returns true once the transaction is durable.  Returns false, with nothing changed, if there is
 * no space for it now.  Any other failure ends the process. */
MUST_CHECK bool committer_write(struct committer *committer, enum attempt first,
                                committer_build_fn *build, void *arg);
/* Like committer_write, for a transaction that is not urgent.  It makes one attempt, and a failure
 * does not count as being blocked. */
MUST_CHECK bool committer_try_write(struct committer *committer, committer_build_fn *build,
                                    void *arg);

/* A committer_build_fn may call this to get a *fast* commit, whose meta page is not flushed until
 * the next commit or committer_flush.  The commit also writes `slot` at `offset` of the file, from
 * which the store must be able to repeat the transaction after a power loss. */
void committer_make_fast(struct committer *committer, struct slice slot, uint64_t offset);
/* Flushes the meta page of the last commit, if that was fast.  A failure ends the process. */
void committer_flush(struct committer *committer);
/* Makes the fast commits of an earlier process durable, also if that process has seen a flush fail.
 * Returns 0 or an errno. */
MUST_CHECK int committer_flush_inherited(struct committer *committer);

/* Lets LMDB reuse the pages that the last write freed.  LMDB reuses freed pages only after a
 * further commit, so this function commits an empty transaction if necessary. */
void committer_release_pages(struct committer *committer);
/* Call when the writer thread is idle.  Flushes, clears the LMDB reader slots of dead processes,
 * and allocates the disk space that the event loop has asked for with allocation_request. */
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
