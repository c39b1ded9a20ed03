/* blocked_links.h - finds network links that carry heartbeats, but no entries.
 *
 * A link is *blocked* if small messages arrive and large ones do not, for example because of a
 * wrong MTU.  The transport notices this because the peer stops confirming the bytes that are sent
 * to it.  The peer needs no disk access to confirm them, so a hung disk is never mistaken for a
 * blocked link.
 *
 * Each member lists its blocked links in its status reports.  A wrong verdict by this module can
 * hurt availability, but never safety. */
#ifndef NODE_HEALTH_BLOCKED_LINKS_H
#define NODE_HEALTH_BLOCKED_LINKS_H

#include <node/shared/node_private.h>
#include <raft/raft.h>

/* Asks the transport which of this node's links are blocked.  Logs any change.  Returns true if
 * this node or any peer has a blocked link. */
bool blocked_links_update(struct node *node);

/* Whether either of the two members reports its link to the other one as blocked. */
bool blocked_between(const struct node *node, raft_id a, raft_id b);
/* Returns true if the member `id` has a blocked link, and would be unable to commit entries if it
 * were the leader.  To commit, it must reach a majority of the voters, not counting those that are
 * too unhealthy to store entries. */
bool blocked_from_majority(const struct node *node, raft_id id);
/* Returns true if this node cannot commit entries because some of its links are blocked, but
 * another voter could commit them if it were the leader. */
bool blocked_has_successor(const struct node *node);

#endif
