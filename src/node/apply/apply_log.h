/* apply_log.h - applies committed entries, and flushes the resulting changes to disk.
 *
 * See docs/internals/MVCC.md, "The write buffer". */
#ifndef NODE_APPLY_APPLY_LOG_H
#define NODE_APPLY_APPLY_LOG_H

#include <node/shared/node_private.h>
#include <raft/raft.h>
#include <statemachine/statemachine.h>
#include <statemachine/statemachine_compaction.h>
#include <storage/state_store.h>
#include <wire/command/command_result.h>
#include <wire/log_record.h>

/* Prepares the node to apply entries to its current state.  Call at startup, and again when a
 * snapshot has replaced the state. */
void apply_start(struct node *node);
/* Called after each entry has been applied. The arguments are valid only during the call. */
typedef void apply_fn(struct node *node, const struct record *record,
                      const struct command_result *result);
/* Applies committed entries, and calls `fn` for each.  Stops when the time budget for this
 * iteration of the event loop (node->work) is used up.  Returns true if reads now see a newer
 * state. */
bool apply_run(struct node *node, apply_fn *fn);
/* If the state is larger than memory, starts to read the pages that the next entries will need, so
 * that applying those entries does not wait for the disk. */
void apply_prefetch(struct node *node);

void apply_flush(struct node *node); /* Starts a flush of the write buffer if one is due. */
/* Call when the state's writer thread has finished the flush `job`. */
void apply_flushed(struct node *node, struct state_job *job);
bool apply_is_flushing(const struct node *node);
/* Returns the time at which the next flush is due, or UINT64_MAX if none can begin. */
uint64_t apply_deadline(const struct node *node);

/* Returns true if the state's file contains the changes of all entries up to `index`, and has been
 * swept up to `revision`. */
static inline bool apply_has_flushed(const struct node *node, raft_index index, uint64_t revision)
{
    return statemachine_durable_index(node->sm) >= index &&
           statemachine_durable_swept(node->sm) >= revision;
}

/* Asks the node to do two things as soon as possible:
 *   - Flush the entries up to `index` to the state's file.
 *   - Delete the old key versions that the compaction at `revision` has made obsolete, even if
 *     clients are still reading those versions.
 * Poll apply_has_flushed to learn when both are done. */
void apply_demand_flush(struct node *node, raft_index index, uint64_t revision);
/* Returns the highest revision that was passed to apply_demand_flush, or 0. */
uint64_t apply_demanded_sweep(const struct node *node);

#endif
