/* space_sample.h - the result of a node's latest measurement of its disk space: the stores' own
 * statistics, and the figures of the budget (space_budget.h) that other modules use. */
#ifndef NODE_SPACE_SPACE_SAMPLE_H
#define NODE_SPACE_SPACE_SAMPLE_H

#include <holdfast/log_store.h>
#include <holdfast/member_report.h>
#include <holdfast/state_store.h>

#include <stdbool.h>
#include <stdint.h>

struct space_sample {
    uint64_t at_ms;
    struct space_report report; /* The figures that this node sends to the other members. */
    /* Incremented whenever `report` changes in a way that the other members must learn at once. */
    uint32_t changes;

    struct log_stats log;
    /* While a flush is in flight, `state.used_bytes` is still the size from before that flush. */
    struct state_stats state;

    /* Unused space that the state's file must own, so that every key can be deleted. */
    uint64_t reserve_bytes;
    uint64_t log_free_bytes; /* How much more the log may use to keep old entries for followers. */
    /* The smallest amount of space that is worth acting on: 64 pages.  A node with less free space
     * counts as full. */
    uint64_t step_bytes;
    bool is_log_short; /* True if the log should drop every entry that the state has flushed. */
    /* True if the state has less than 16,384 pages of free space.  Compacted history and unused
     * snapshots should then be removed at once. */
    bool is_tight;
};

#endif
