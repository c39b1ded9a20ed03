/* survivors.h - notices a cluster that has formed at the addresses of an earlier cluster's voters.
 *
 * Example: a cluster starts with A, B and C, and grows by D and E. Then A, B and C lose their
 * disks, and restart before D and E. With their old flags they form a new, empty cluster, which
 * even has the same cluster id. D and E are the *survivors*: they have the data, but no majority. A
 * member also becomes a survivor if it keeps its directory while a backup is restored on the other
 * members for a second time.
 *
 * Only a survivor can detect this situation, because only its log records the earlier data
 * directories. When a voter is silent, the survivor asks which node runs at the voter's address
 * (src/server/bootstrap/locate_members.c), and describes itself to that node. So both clusters list
 * the survivors in /status, and both raise the alarm `split` if the new cluster has a leader.
 *
 * These reports only inform the operator. They never affect a vote, stop a node or change data. The
 * functions that the server calls are declared in node.h. */
#ifndef NODE_MEMBERSHIP_SURVIVORS_H
#define NODE_MEMBERSHIP_SURVIVORS_H

#include "../node_private.h"

#include <holdfast/node.h>

/* Forgets survivors that have stopped reporting, and logs the end of the alarm. */
void survivors_run(struct node *node);
/* Whether the alarm `split` is due: this node or another has recently reported that a second
 * cluster with a leader runs at a voter's address. */
bool survivors_raise_alarm(const struct node *node);
/* Copies the reported members of an earlier cluster to `out`, which must have MEMBERS_MAX elements.
 * Returns their number. */
uint32_t survivors_list(const struct node *node, struct survivor *out);

#endif
