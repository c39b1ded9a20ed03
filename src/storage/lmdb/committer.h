/* committer.h - commits a store's transactions within the blocks that it can get, or not at all.
 * Writer thread. */
#ifndef STORAGE_LMDB_COMMITTER_H
#define STORAGE_LMDB_COMMITTER_H

#include "allocation.h"
#include "lmdb_txn.h"

#include <holdfast/err.h>

#include <lmdb.h>
#include <stdatomic.h>
#include <stdint.h>

/* A transaction that does not fit is built again.  Each attempt includes the earlier measures. */
enum attempt {
    ATTEMPT_FIRST,
    ATTEMPT_SINGLE_PAGES, /* no row needs adjacent pages */
    ATTEMPT_ALL_SPACE,    /* with the pages that the last commit freed, and the disk's reserve */
    ATTEMPT_FREE_LATER,   /* the list of the pages that it frees needs no adjacent pages either */
};

struct committer {
    const char *name; /* "log" or "state" */
    MDB_env *env;
    struct allocation allocation;
    atomic_bool blocked; /* the last transaction did not fit */
    uint64_t commit_us;  /* of the last one that did */
    uint64_t used_bytes; /* after it */
    bool released;       /* the pages that the last commit freed are reusable */
    size_t *unlisted;    /* free pages that LMDB's list does not have yet */
    size_t n_unlisted;
};

/* Makes the changes.  Returns the bytes in use afterwards, or 0 if they may take the file's tail.
 */
typedef uint64_t committer_build_fn(void *arg, struct lmdb_txn *txn, enum attempt attempt);

/* Starts afresh on `env`.  `committer` is zeroed, or was used for the file that `env` replaces. */
void committer_attach(struct committer *committer, const char *name, MDB_env *env,
                      uint64_t used_bytes);
void committer_fini(struct committer *committer);

/* True: the transaction is durable.  False: it does not fit now, and has changed nothing.
 * Any other failure ends the process. */
MUST_CHECK bool committer_write(struct committer *committer, enum attempt first,
                                committer_build_fn *build, void *arg);
/* LMDB reuses freed pages only after a further commit.  Makes that commit if it is needed. */
void committer_release_pages(struct committer *committer);
/* For writer_idle_fn: clears dead readers, and allocates what the loop has requested. */
void committer_maintain(struct committer *committer);

/* Counters that only the writer thread updates, and that the loop reads. */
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
