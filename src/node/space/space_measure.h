/* space_measure.h - collects facts about disk space from the log store, the state store, the file
 * system and the state machine.  These functions decide nothing ("Space" in
 * docs/internals/STORAGE.md). */
#ifndef NODE_SPACE_SPACE_MEASURE_H
#define NODE_SPACE_SPACE_MEASURE_H

#include <node/shared/node_private.h>
#include <node/space/space_facts.h>
#include <storage/log_store.h>
#include <storage/state_store.h>

/* Refreshes `stats` from the log store, and returns the inputs for computing the log's disk space
 * budget. */
struct log_facts space_measure_log(const struct node *node, struct log_stats *stats,
                                   struct store_demand demand);

/* Refreshes `stats` from the state store, and returns the inputs for computing the state's disk
 * space budget.
 *
 * On entry, `stats` must hold the previous measurement, whose `used_bytes` is kept while a flush is
 * in progress.  A newly measured `used_bytes` could include the writes being flushed, which the
 * returned struct already counts in its field `unflushed_charge`. */
struct state_facts space_measure_state(const struct node *node, struct state_stats *stats,
                                       struct store_demand demand);

/* Returns how much the write buffer holds, and by how many bytes the state can still grow before
 * writes are refused.  This function reads only memory, so it is cheap enough to call for every log
 * entry. */
struct buffer_facts space_measure_buffer(const struct node *node);

/* Returns the most bytes by which the state's file can grow when all writes applied so far are
 * flushed. */
uint64_t space_measure_unflushed_charge(const struct node *node);

#endif
