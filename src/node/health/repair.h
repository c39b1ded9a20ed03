/* repair.h - lets a node whose state file is damaged replace it by another member's snapshot.
 *
 * The node keeps its identity, term, vote and log. It refuses clients during both phases of a
 * repair:
 *
 *    phase         in Raft, the node     the phase ends when the node has
 *    stateless     acts as if down       installed a snapshot
 *    catching up   acts as usual         applied a commit index that a quorum has confirmed */
#ifndef NODE_HEALTH_REPAIR_H
#define NODE_HEALTH_REPAIR_H

#include "../node_private.h"

#include <holdfast/err.h>
#include <holdfast/log_store.h>
#include <holdfast/node.h>

/* Loads the progress of an earlier repair, and the peers that this node can ask for a snapshot if
 * it has lost its state.  Call after configs_boot.  Returns ERR_CORRUPT, with an explanation in
 * `message`, if the state is damaged and no other member is known. */
MUST_CHECK enum err repair_boot(struct node *node, char *message);
/* Begins a repair if the state is damaged. Call after apply_start. */
void repair_start(struct node *node);
/* Copies the members' addresses, and whether auth is enabled, into the log store.  A repair needs
 * these facts when the state is damaged.  Writes only when they have changed. */
void repair_tick(struct node *node);
/* Ends the repair of a damaged state, once the node has caught up with the leader's log. */
void repair_run(struct node *node);
uint64_t repair_deadline(const struct node *node);
/* Call this whenever a write to the log has finished.  If `job` has recorded the end of a repair,
 * the node leaves the repair and serves again.  Other jobs are ignored. */
void repair_saved(struct node *node, const struct log_job *job);
bool repair_is_in_progress(const struct node *node);
void repair_status(const struct node *node, struct node_status *out);

#endif
