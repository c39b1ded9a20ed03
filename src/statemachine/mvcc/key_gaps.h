/* key_gaps.h - remembers ranges of a table that contain no row, so that scans can jump over them.
 *
 * A deleted key stays in the write buffer as a tombstone until the next flush, and a scan has to
 * step over each tombstone.  After 1,000 pops from a queue, each further pop would take 1,000
 * steps.  So the first scan over a long sequence of tombstones records the sequence as a *gap*, and
 * later scans jump to the gap's end:
 *
 *     the table     a  (b) (c) (d) (e)  f           parentheses mark tombstones
 *     the gaps          b ------------- f           no row lies strictly between b and f
 *     after put d       b ----- d ----- f
 *
 * Gaps are only a cache, so no result depends on them. */
#ifndef STATEMACHINE_MVCC_KEY_GAPS_H
#define STATEMACHINE_MVCC_KEY_GAPS_H

#include <base/blob.h>
#include <base/slice.h>

#include <bsd/sys/tree.h>

struct key_gap;
RB_HEAD(key_gaps, key_gap); /* A zeroed struct key_gaps is a valid empty set. */

/* Records that no row lies strictly between the keys `after` and `end`.  Merges overlapping
 * gaps. */
void key_gaps_add(struct key_gaps *gaps, struct slice after, struct slice end);
/* Must be called when a row with `key` is created.  If the key lies in a gap, splits the gap there,
 * so that scans do not jump over the new row. */
void key_gaps_split(struct key_gaps *gaps, struct slice key);
/* If `key` lies inside a gap, or is the key at which a gap starts, returns the key at the end of
 * the gap.  Otherwise returns NULL.  The result is valid until `gaps` changes. */
struct blob *key_gaps_end(struct key_gaps *gaps, struct slice key);
/* If `key` lies inside a gap, returns the key at which the gap starts, so that a backward scan can
 * jump there.  Otherwise returns NULL. */
struct blob *key_gaps_start(struct key_gaps *gaps, struct slice key);
void key_gaps_clear(struct key_gaps *gaps);

#endif
