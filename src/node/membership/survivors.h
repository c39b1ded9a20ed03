/* survivors.h - detects that a new cluster has formed at the addresses of an earlier cluster's
 * voters.
 *
 * Example: a cluster starts with A, B and C, and later adds D and E.  Then A, B and C lose their
 * disks, and restart before D and E do.  With their old flags they form a new, empty cluster, which
 * even has the same cluster id.  D and E are the *survivors*: they have the data, but no majority.
 *
 * A member can also become a survivor if it keeps its old data directory while a backup is restored
 * on the other members.
 *
 * Only a survivor can detect the new cluster, because only its log records which data directories
 * the voters had before.  When a voter is silent, the survivor asks which node now runs at the
 * voter's address (src/server/bootstrap/locate_members.c), and reports itself to that node.  The
 * old and the new cluster then list the survivors in /status.  If the new cluster has a leader,
 * both clusters also raise the alarm `split`.
 *
 * The reports only inform the operator.  They never affect a vote, stop a node or change data.
 * node.h declares the functions that the server calls. */
#ifndef NODE_MEMBERSHIP_SURVIVORS_H
#define NODE_MEMBERSHIP_SURVIVORS_H

#include "../node_private.h"

#include <holdfast/node.h>

/* Drops outdated reports about survivors (members of an earlier cluster that still have its data).
 * These reports are the basis of the alarm `split`, which warns of a second cluster.  The function
 * logs a message when that alarm ends. */
void survivors_run(struct node *node);
/* Returns true if the alarm `split` should be raised, to warn that two clusters exist.  Suppose
 * that most voters lose their disks, and restart as a new, empty cluster.  The members that still
 * have the old data are the survivors.  Both clusters raise the alarm if a survivor has recently
 * reported that the new cluster has a leader. */
bool survivors_alarm_is_due(const struct node *node);
/* Copies the known survivors (members of an earlier cluster that still have its data) to `out`,
 * which must have MEMBERS_MAX elements.  Returns their number. */
uint32_t survivors_list(const struct node *node, struct survivor *out);

#endif
