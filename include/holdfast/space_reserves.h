/* space_reserves.h - lets a tool that has built a node's state check that the node will have enough
 * disk space to work with it.  The check uses the node's own calculation
 * (src/node/space/space_budget.c). */
#ifndef HOLDFAST_SPACE_RESERVES_H
#define HOLDFAST_SPACE_RESERVES_H

#include <holdfast/state_store.h>
#include <holdfast/statemachine_charges.h>

#include <stdbool.h>
#include <stdint.h>

/* Returns true if the state's file can grow enough to hold its data, plus the reserve that is
 * needed to delete all keys.  `flushed` has the state machine's space accounting as of that file's
 * last flush.  Always sets *needed_disk_bytes to the total disk space needed, including the space
 * that is kept free for the log. */
bool space_reserves_fit(const struct state_stats *state, struct charges flushed,
                        uint64_t *needed_disk_bytes);

#endif
