/* roster.h - tells a witness who the members are. A witness has no log from which to learn that.
 *
 * The *roster* is the encoded list of members. Each status report of a witness carries the checksum
 * of its roster. If the leader's roster differs, the leader sends it with its reply.
 *
 * The Raft core's votes do not depend on the roster. The witness uses it only to name the other
 * members, and to refuse nodes that were wiped or removed. */
#ifndef NODE_MEMBERSHIP_ROSTER_H
#define NODE_MEMBERSHIP_ROSTER_H

#include "../node_private.h"

#include <holdfast/blob.h>
#include <holdfast/member_report.h>
#include <holdfast/raft.h>
#include <holdfast/slice.h>

/* Returns the checksum of this node's list of members, or 0 if it has no such list. */
uint64_t roster_checksum(const struct node *node);
/* Returns the encoded list of members that the leader must send in reply to a witness's status
 * report. The caller owns the blob. Returns NULL if there is nothing to send, for example because
 * the witness's list is current. */
struct blob *roster_for(const struct node *node, const struct member_report *report);
/* On a witness, stores the list of members that the node `from` has sent, if that node is the
 * leader. */
void roster_adopt(struct node *node, raft_id from, struct slice roster);

#endif
