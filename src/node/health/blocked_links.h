/* blocked_links.h - links that carry heartbeats, but no entries.
 *
 * The network finds them: its connections are answered by the peer's loop, so a hung disk never
 * looks like one.  Each member lists its own in its reports.  Safety depends on none of this. */
#ifndef NODE_HEALTH_BLOCKED_LINKS_H
#define NODE_HEALTH_BLOCKED_LINKS_H

#include "../node_private.h"

#include <holdfast/raft.h>

/* Asks the network about this node's links.  True: a link of any member is blocked. */
bool blocked_links_update(struct node *node);

/* Either end says so. */
bool blocked_between(const struct node *node, raft_id a, raft_id b);
/* This member has a blocked link, and its other links reach no majority that stores entries. */
bool blocked_from_majority(const struct node *node, raft_id id);
/* That is true of this node, and another voter could lead and commit. */
bool blocked_has_successor(const struct node *node);

#endif
