/* tombstones.c - moves a walk past the deletes that are not flushed yet.
 *
 * The limits of a program cannot count tombstones, because their number depends on when each node
 * has flushed.  So passing them must be cheap: each long run is walked once, and is then remembered
 * as a gap (key_gaps.h). */
#include "key_gaps.h"
#include "mvcc.h"
#include "tables.h"

#include <holdfast/blob.h>
#include <holdfast/err.h>

/* A shorter run is passed faster by steps than by a search. */
enum { GAP_WORK_MIN = WORK_LOOKUP };

/* Passes the current tombstone, or the whole gap that it lies in. */
static enum err pass_one(struct mvcc *mvcc, struct walk *walk, struct key_gaps *gaps,
                         uint64_t *work)
{
    const struct blob *end = key_gaps_end(gaps, walk->key);
    mvcc_spend_step(mvcc, walk, work);
    if (end == NULL)
        return walk_next(walk);
    work_spend(work, WORK_LOOKUP + key_extra_work(blob_slice(end)));
    return walk_jump(walk, blob_slice(end));
}

enum err mvcc_pass_tombstones(struct mvcc *mvcc, struct walk *walk, uint64_t *work)
{
    struct key_gaps *gaps = &mvcc->tables.gaps[walk->table];
    if (walk->ended || !walk->is_tombstone)
        return OK;
    /* The keys of tombstones are in the write buffer, so they stay valid while the walk moves. */
    struct slice first = walk->key, last = first;
    uint64_t work_before = *work;
    enum err err = OK;
    while (err == OK && !walk->ended && walk->is_tombstone && *work > 0) {
        last = walk->key;
        err = pass_one(mvcc, walk, gaps, work);
    }
    if (err == OK && work_before - *work >= GAP_WORK_MIN)
        key_gaps_add(gaps, first, walk->ended ? last : walk->key);
    return err;
}
