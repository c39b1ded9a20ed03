/* tombstones.h - moves a scan of a table past deleted keys that are still in the write buffer. */
#ifndef STATEMACHINE_MVCC_TOMBSTONES_H
#define STATEMACHINE_MVCC_TOMBSTONES_H

#include <base/err.h>
#include <statemachine/mvcc/mvcc.h>
#include <statemachine/mvcc/tables.h>

#include <stdint.h>

/* Advances the iterator `walk` past any tombstones.  `walk` must be over TABLE_KEYS or a table of
 * leases.
 *
 * Subtracts the time spent from the budget `*work`, in units of work.  If the budget reaches 0,
 * `walk` may still be on a tombstone. */
MUST_CHECK enum err mvcc_skip_tombstones(struct mvcc *mvcc, struct walk *walk, uint64_t *work);

#endif
