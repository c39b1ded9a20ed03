/* roster.h - sends the list of members to a witness.  Other nodes read that list from their log.
 *
 * The *roster* is the encoded list of members.  Each status report that a witness sends to the
 * leader carries the checksum of the witness's roster.  If the leader's roster differs, the leader
 * includes it in the reply.
 *
 * A witness votes without consulting the roster.  It needs the roster only to name the other
 * members, and to refuse nodes that were wiped or removed. */
#ifndef NODE_SHARED_ROSTER_H
#define NODE_SHARED_ROSTER_H

#include <base/blob.h>
#include <base/slice.h>
#include <node/shared/node_private.h>
#include <raft/raft.h>
#include <wire/member_report.h>

/* Returns the checksum of this node's list of members, or 0 if it has no such list. */
uint64_t roster_checksum(const struct node *node);
/* Call on the leader when a witness sends its status `report`.  Returns the encoded list of members
 * to send in reply.  The caller owns the blob.  Returns NULL if there is nothing to send, for
 * example because the witness's list is up to date. */
struct blob *roster_for(const struct node *node, const struct member_report *report);
/* On a witness, stores the list of members that the node `from` has sent, if that node is the
 * leader. */
void roster_adopt(struct node *node, raft_id from, struct slice roster);

#endif
