/* apply_log.h - applies committed entries and flushes the resulting state (docs/internals/MVCC.md,
 * "The write buffer"). */
#ifndef NODE_REPLICATION_APPLY_LOG_H
#define NODE_REPLICATION_APPLY_LOG_H

#include "../node_private.h"

#include <holdfast/arithmetic.h>
#include <holdfast/raft.h>
#include <holdfast/statemachine.h>
#include <holdfast/storage.h>
#include <holdfast/wire.h>

void apply_start(struct node *node); /* also when the state was replaced */
/* Applies some committed entries and calls `fn` for each.  True if reads now see more. */
typedef void apply_fn(struct node *node, const struct record *record,
                      const struct command_result *result);
bool apply_run(struct node *node, apply_fn *fn);
/* Requests the pages that the next entries need, if the state exceeds memory. */
void apply_prefetch(struct node *node);

void apply_flush(struct node *node); /* if it is time */
void apply_flushed(struct node *node, struct state_job *job);
bool apply_is_flushing(const struct node *node);
uint64_t apply_deadline(const struct node *node);

/* The state store has the entries up to `index`, and no version that a compaction at `revision` has
 * made unreadable. */
static inline bool node_has_flushed(const struct node *node, raft_index index, uint64_t revision)
{
    return statemachine_durable(node->sm) >= index &&
           statemachine_durable_swept(node->sm) >= revision;
}

/* Makes that true as soon as possible.  Reads from before `revision` cannot hold the sweep back. */
static inline void node_demand_flush(struct node *node, raft_index index, uint64_t revision)
{
    node->demanded_index = max_u64(node->demanded_index, index);
    node->demanded_sweep = max_u64(node->demanded_sweep, revision);
    node_wake(node);
}

#endif
