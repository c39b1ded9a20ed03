/* tombstones.c - moves a scan past tombstones: deleted keys that are still in the write buffer.
 *
 * A transaction may read only a limited amount.  Tombstones must not count toward that limit,
 * because their number depends on when each node last flushed, and all nodes must get the same
 * result.  With no limit on them, skipping tombstones has to be cheap.  So a long run of tombstones
 * is scanned once and then remembered as an empty range, which later scans jump over
 * (key_gaps.h). */
#include "tombstones.h"

#include "key_gaps.h"
#include "work.h"

#include <holdfast/blob.h>
#include <holdfast/slice.h>

/* A run of deleted keys is recorded as a gap, which later scans jump over, only if stepping through
 * the run took at least as long as one lookup.  The jump itself costs a lookup, so it would not pay
 * for a shorter run. */
enum { GAP_WORK_MIN = WORK_LOOKUP };

/* Moves `walk` past the deleted key that it is on.  If that key lies in a range that `gaps` records
 * as empty, jumps to the end of the range. */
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
    /* `first` and `last` need no copies.  They point to deleted keys in the write buffer, which
     * stay in place while the walk moves on. */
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
