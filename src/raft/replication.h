/* replication.h - how a leader sends its log to the followers, and commits entries (paper §5.3).
 * A `slot` is a server's position in the per-server arrays of struct raft. */
#ifndef RAFT_REPLICATION_H
#define RAFT_REPLICATION_H

#include <raft/raft.h>

struct progress;

/* Sends a follower as many entries as its replication state and the limit on unacknowledged appends
 * allow.  Often they allow none.  If the follower needs a snapshot, it is offered one instead. */
void replicate_to(struct raft *r, uint32_t slot);
void replicate_to_all(struct raft *r);

/* Repeats an unanswered probe, which is an append that tests where the follower's log matches the
 * leader's.  The repeated probe omits the entries, because they may be large. */
void replicate_probe_again(struct raft *r, uint32_t slot);

/* Sends the follower an empty append whose `prev` is the last entry sent to it.  The follower
 * accepts it only if all earlier entries have arrived, so the reply will show whether an append was
 * lost. */
void replicate_check_for_loss(struct raft *r, uint32_t slot);

/* Makes the leader acknowledge its own entries, with a message to itself.  That message is
 * delivered only once the entries are on the leader's disk, so the leader does not count towards a
 * majority before then. */
void replicate_to_self(struct raft *r);

/* Records that the sender of the reply `msg` is alive, and returns the leader's record of that
 * server. */
struct progress *replicate_note_reply(struct raft *r, const struct raft_msg *msg);

/* Returns false if the reply refers to entries that this leader cannot have sent. */
bool append_reply_is_possible(const struct raft *r, const struct raft_msg *msg);

/* Updates the follower's progress and the commit index, sends the follower its next entries, and
 * announces a new commit index. */
void on_append_reply(struct raft *r, const struct raft_msg *msg);

/* Handles the event RAFT_PROPOSE: appends `n` entries to the leader's log, and starts
 * replicating them. */
enum raft_status on_propose(struct raft *r, const enum raft_kind *kinds, uint32_t n);

/* Handles the event RAFT_UNREACHABLE, which says that messages to `peer` may have been lost. */
enum raft_status on_unreachable(struct raft *r, raft_id peer);

/* Handles the event RAFT_SENT, which says that the last append to `peer` was cut short, and that
 * the caller sent its entries only up to the index `last`. */
enum raft_status on_sent(struct raft *r, raft_id peer, raft_index last);

/* Appends an empty entry of the current term, and starts replicating it. */
void append_noop(struct raft *r);

#endif
