/* survivors.h - notices a cluster that has formed on the addresses of an earlier cluster's voters.
 *
 * A cluster starts with A, B and C, and grows by D and E.  Then A, B and C lose their disks, and
 * start before D and E.  With their old flags they form a new, empty cluster, even with the same
 * cluster id.  D and E are the *survivors*: they have the data, but no majority.  The same happens
 * with a member that keeps its directory when a backup is restored on the others a second time.
 *
 * Only a survivor can detect this, because only its log records the earlier data directories.  It
 * asks who runs at a silent voter's address (src/server/bootstrap/locate_members.c), and describes
 * itself to the node there.  So both clusters list the survivors in /status, and both raise the
 * alarm `split` if the new cluster has a leader.
 *
 * These reports only inform the operator.  No vote, no exit and no data depends on them.
 * node.h has the functions that the server calls. */
#ifndef NODE_MEMBERSHIP_SURVIVORS_H
#define NODE_MEMBERSHIP_SURVIVORS_H

#include "../node_private.h"

#include <holdfast/node.h>

/* Forgets survivors that have stopped reporting, and logs the end of the alarm. */
void survivors_run(struct node *node);
/* A survivor, which may be this node, has found a second cluster that has a leader. */
bool survivors_raise_alarm(const struct node *node);
/* Copies the survivors to `out` (MEMBERS_MAX), and returns their number. */
uint32_t survivors_list(const struct node *node, struct survivor *out);

#endif
