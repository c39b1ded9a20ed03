/* space_reserves.h - checks that a node will have enough disk space to run with a state that a tool
 * has built for it.  The check uses the same calculation as a running node
 * (src/node/space/space_budget.c). */
#ifndef HOLDFAST_SPACE_RESERVES_H
#define HOLDFAST_SPACE_RESERVES_H

#include <holdfast/state_store.h>
#include <holdfast/statemachine_charges.h>

#include <stdbool.h>
#include <stdint.h>

/* Returns true if both the disk and LMDB's map have room for the state file's data plus a reserve.
 * Even a delete needs new pages, so the reserve must suffice to delete all keys.  The reserve is
 * computed from `flushed`, the state machine's counters of space usage as of the last flush.
 *
 * Whatever the result, sets *needed_disk_bytes to the total disk space needed, including the
 * space that is kept free for the log. */
bool space_reserves_fit(const struct state_stats *state, struct charges flushed,
                        uint64_t *needed_disk_bytes);

#endif
