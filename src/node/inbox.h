/* inbox.h - handles the messages that arrive from other nodes.  inbox_body, inbox_unreachable and
 * inbox_unsent are callbacks for struct network_events, and their `arg` is the local `struct
 * node`. */
#ifndef NODE_INBOX_H
#define NODE_INBOX_H

#include <base/blob.h>
#include <base/slice.h>
#include <node/shared/node_private.h>
#include <peer/peer.h>
#include <peer/refusal.h>
#include <raft/raft.h>
#include <wire/frame/envelope.h>

/* Handles a batch of messages from a peer.  Checks the sender that `envelope` names, and then
 * processes the encoded messages in `frames`, a slice of `body`.  If the sender is refused, fills
 * `refusal`. */
enum verdict inbox_body(void *arg, const struct envelope *envelope, struct blob *body,
                        struct slice frames, struct refusal *refusal);
/* Called when messages to the peer `id` may have been lost on `lane`. */
void inbox_unreachable(void *arg, raft_id id, enum lane lane);
/* Called with a message for the peer `to` that was dropped before any of it was sent.  If the
 * message held a forwarded request, that request was certainly not applied, so it can be
 * retried. */
void inbox_unsent(void *arg, raft_id to, struct slice bytes);
/* Starts to fetch a snapshot.  Call if the leader no longer has the entries that this node needs,
 * or if those entries do not fit on this node's disk.  A snapshot may still fit, because it omits
 * the keys that have since been deleted. */
void inbox_want_snapshot(struct node *node);

#endif
