/* digest_check.h - finds nodes whose data differs from the other members'.
 *
 * The *digest* is a hash of the whole state, which is updated with each applied entry. The leader
 * regularly compares the members' digests at one log index ("Digests" in
 * docs/internals/HEALTH.md). */
#ifndef NODE_IDENTITY_DIGEST_CHECK_H
#define NODE_IDENTITY_DIGEST_CHECK_H

#include <node/shared/node_private.h>
#include <raft/raft.h>
#include <wire/frame/frame.h>

/* Forgets the recorded digests, and starts recording them again from the applied index.  Call at
 * startup, and again when a snapshot has replaced the state. */
void digest_start(struct node *node);
/* Call after each applied entry, to remember the state's digest at that index. */
void digest_applied(struct node *node);
/* On the leader, periodically asks the members for their digests.
 *
 * On any node, returns true if this node's data has newly been found to differ from the other
 * members'.  The caller must then fail the pending requests.  Later calls may return false although
 * the data still differs. */
bool digest_run(struct node *node, uint64_t now_ms);
uint64_t digest_deadline(const struct node *node);
/* These two functions handle a peer's request for the digest of this node's state (FRAME_DIGEST),
 * and a peer's reply to this node's request (FRAME_DIGEST_REPLY). */
void digest_on_request(struct node *node, raft_id from, const struct frame *frame);
void digest_on_reply(struct node *node, raft_id from, const struct frame *frame);
/* Call when this node's committed entry at `index` differs from the entry that the rest of the
 * cluster has there.  The node's data is then suspect, so the node stops serving clients.  It
 * resumes only if a later comparison shows that its state has the same digest as the majority's. */
void digest_contradicted(struct node *node, raft_index index);
/* Returns the log index at which the digests are currently being compared. */
raft_index digest_round_index(const struct node *node);

#endif
