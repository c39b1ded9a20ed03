/* tombstones.c - moves a scan past tombstones: deleted keys that are still in the write buffer.
 *
 * A transaction fails if it reads too many rows, but tombstones do not count toward that limit.
 * Each node flushes its write buffer at different times, and so has different tombstones.  If they
 * counted, a transaction could fail on one node and succeed on another.
 *
 * Nothing limits how many tombstones a scan meets, so skipping them has to be cheap.  A long
 * sequence of tombstones is scanned once and then remembered as an empty range, which later scans
 * jump over (key_gaps.h). */
#include <statemachine/mvcc/tombstones.h>

#include <base/blob.h>
#include <base/slice.h>
#include <statemachine/mvcc/key_gaps.h>
#include <statemachine/mvcc/read_costs.h>
#include <statemachine/mvcc/work.h>

/* The jump over a gap costs one lookup, so a sequence of deleted keys is recorded as a gap only if
 * stepping through it cost at least that much. */
enum { GAP_WORK_MIN = WORK_LOOKUP };

/* Moves `walk` past the deleted key that it is on.  If that key lies in a range that `gaps` records
 * as empty, jumps to the far side of the range. */
static enum err skip_tombstone(struct mvcc *mvcc, struct walk *walk, struct key_gaps *gaps,
                               uint64_t *work)
{
    const struct blob *end =
        walk->range.backward ? key_gaps_start(gaps, walk->key) : key_gaps_end(gaps, walk->key);
    mvcc_spend_move(mvcc, walk, work);
    if (end == NULL)
        return walk_next(walk);
    work_spend(work, WORK_LOOKUP + key_extra_work(blob_slice(end)));
    return walk_jump(walk, blob_slice(end));
}

enum err mvcc_skip_tombstones(struct mvcc *mvcc, struct walk *walk, uint64_t *work)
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
        err = skip_tombstone(mvcc, walk, gaps, work);
    }
    if (err != OK || work_before - *work < GAP_WORK_MIN)
        return err;
    struct slice reached = walk->ended ? last : walk->key;
    if (walk->range.backward)
        key_gaps_add(gaps, reached, first);
    else
        key_gaps_add(gaps, first, reached);
    return OK;
}
