/* space_reserves.h - lets a tool ask the node's space budget (src/node/space/space_budget.c)
 * whether a state that the tool has built leaves the node enough space to work. */
#ifndef HOLDFAST_SPACE_RESERVES_H
#define HOLDFAST_SPACE_RESERVES_H

#include <holdfast/state_store.h>
#include <holdfast/statemachine_charges.h>

#include <stdbool.h>
#include <stdint.h>

/* Returns true if the state's file can grow to hold its data and the reserves that deleting all
 * keys would need.  `flushed` has the state machine's totals for that file.  Always sets
 * *needed_disk_bytes to the disk space that is needed in all, including the share of the log. */
bool space_reserves_fit(const struct state_stats *state, struct charges flushed,
                        uint64_t *needed_disk_bytes);

#endif
