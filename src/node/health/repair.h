/* repair.h - lets a node replace its damaged state file with another member's snapshot.
 *
 * The node keeps its identity, term, vote and log.  A repair has two phases, and the node refuses
 * clients during both:
 *
 *   1. Without a state: the other Raft members see the node as down.  This phase ends when the node
 *      has installed a snapshot.
 *   2. Catching up: the node takes part in Raft as usual.  This phase ends when the node has
 *      applied the log up to a commit index that a quorum has confirmed. */
#ifndef NODE_HEALTH_REPAIR_H
#define NODE_HEALTH_REPAIR_H

#include <base/err.h>
#include <base/error_text.h>
#include <node/node.h>
#include <node/shared/node_private.h>
#include <storage/log_store.h>

/* Loads into `node`, from the log store, whether a repair is in progress and which peers can be
 * asked for a snapshot.  Call after configs_boot.  Returns ERR_CORRUPT, with an explanation in
 * `why`, if the state file is damaged and there is no known member to repair it from. */
MUST_CHECK enum err repair_boot(struct node *node, struct error_text *why);
/* Begins a repair if the state is damaged. Call after apply_start. */
void repair_start(struct node *node);
/* Keeps a copy of two facts up to date in the log store: the members' addresses, and whether
 * authentication is enabled.  A repair needs these facts, and cannot read them from a damaged
 * state. */
void repair_tick(struct node *node);
/* Ends the repair of a damaged state, once the node has caught up with the leader's log. */
void repair_run(struct node *node);
uint64_t repair_deadline(const struct node *node);
/* Call this whenever a write to the log store has finished.  If `job` wrote the row that marks the
 * repair of the damaged state as complete, the node ends the repair and serves clients again.
 * Other jobs are ignored. */
void repair_saved(struct node *node, const struct log_job *job);
bool repair_is_in_progress(const struct node *node);
void repair_status(const struct node *node, struct node_status *out);

#endif
