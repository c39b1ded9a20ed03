/* roster.h - how a witness, which has no log, learns of the members.
 *
 * Its reports carry the checksum of its roster, and the leader replies with another if that
 * differs.  No vote depends on the roster: it serves to name the nodes with data, and to refuse
 * those that were wiped or removed. */
#ifndef NODE_MEMBERSHIP_ROSTER_H
#define NODE_MEMBERSHIP_ROSTER_H

#include "../node_private.h"

#include <holdfast/blob.h>
#include <holdfast/member_report.h>
#include <holdfast/raft.h>

uint64_t roster_checksum(const struct node *node);
/* The roster for the reply to this report, or NULL.  The caller owns it. */
struct blob *roster_for(const struct node *node, const struct member_report *report);
void roster_adopt(struct node *node, raft_id from, struct slice roster);

#endif
