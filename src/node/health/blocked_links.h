/* blocked_links.h - finds network links that carry heartbeats, but no entries.
 *
 * A link is *blocked* if small messages arrive and large ones do not, for example because of a
 * wrong MTU. The transport detects that. The peer's event loop confirms received bytes without
 * using its disk, so a hung disk is never mistaken for a blocked link. Each member lists its
 * blocked links in its status reports. Only availability depends on this module, not safety. */
#ifndef NODE_HEALTH_BLOCKED_LINKS_H
#define NODE_HEALTH_BLOCKED_LINKS_H

#include "../node_private.h"

#include <holdfast/raft.h>

/* Asks the transport which of this node's links are blocked, and logs any change. Returns true if
 * this node or any peer has a blocked link. */
bool blocked_links_update(struct node *node);

/* Whether either of the two members reports its link to the other one as blocked. */
bool blocked_between(const struct node *node, raft_id a, raft_id b);
/* Whether the member `id` could not commit entries as leader: it has a blocked link, and its other
 * links reach no majority of members that can store entries. */
bool blocked_from_majority(const struct node *node, raft_id id);
/* Whether blocked links keep this node from committing entries, while another voter could commit
 * them as leader. */
bool blocked_has_successor(const struct node *node);

#endif
