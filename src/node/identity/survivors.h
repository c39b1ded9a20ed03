/* survivors.h - detects that a new cluster has formed at the addresses of an earlier cluster's
 * voters.
 *
 * Example: a cluster starts with A, B and C, and later adds D and E.  Then A, B and C lose their
 * disks, and restart before D and E do.  With their old flags they form a new, empty cluster.  D
 * and E are the *survivors*: they have the data, but no majority.
 *
 * A member can also become a survivor if it keeps its old data directory while a backup is restored
 * on the other members.
 *
 * Only a survivor can detect the new cluster, because only its log records which data directories
 * the voters had before.  When a voter is silent, the survivor asks which node now runs at the
 * voter's address.  If that node belongs to a new cluster, the survivor sends it a *report*: "I
 * have the data of an earlier cluster."  Both nodes then list the survivor in /status.  If the new
 * cluster has a leader, both also raise the alarm `split`.
 *
 * The reports only inform the operator.  They never affect a vote, stop a node or change data.
 * src/server/discovery/survivor_notice.c sends and receives them. */
#ifndef NODE_IDENTITY_SURVIVORS_H
#define NODE_IDENTITY_SURVIVORS_H

#include <node/node.h>
#include <node/shared/node_private.h>

/* Call regularly.  Forgets each report once it has expired, or once the other cluster is gone. */
void survivors_run(struct node *node);
/* If the new cluster has a leader, and this node is a survivor (`as_survivor`) or a member of the
 * new cluster, returns an address on the other side.  Otherwise returns NULL. */
const char *survivors_other_side(const struct node *node, bool as_survivor);
/* Lists the known survivors.  `out` must have MEMBERS_MAX elements.  Returns the number of
 * survivors. */
uint32_t survivors_list(const struct node *node, struct survivor *out);

#endif
