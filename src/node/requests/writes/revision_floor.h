/* revision_floor.h - keeps revisions, and so fencing tokens, growing when the operator goes back to
 * an old cluster.
 *
 * The abandoned cluster has issued far higher revisions than the old one.  So `resume` stores a
 * *floor* above those in the node's log.  The node reports the floor to the other members, also
 * before each of its votes.  So a leader that needed such a vote knows the floor from the start,
 * even if it was never fenced itself.  A leader below the floor logs a COMMAND_JUMP, and holds back
 * all other writes until it has applied that.
 *
 * A fenced node raises the floor itself when its own member has replaced the newer cluster. */
#ifndef NODE_REQUESTS_WRITES_REVISION_FLOOR_H
#define NODE_REQUESTS_WRITES_REVISION_FLOOR_H

#include <node/shared/node_private.h>

/* Reads the floor from the log. */
void revision_floor_start(struct node *node);
/* On a leader below the floor, submits the jump. */
void revision_floor_run(struct node *node);

#endif
