/* raft_update.h - what the event handlers use to change the log and to fill in the update, which
 * raft_step returns to its caller. */
#ifndef RAFT_RAFT_UPDATE_H
#define RAFT_RAFT_UPDATE_H

#include <holdfast/raft.h>

/* Adds an outgoing message to the update that raft_step will return.  The message's type, sender,
 * receiver and current term are set, and the rest is zero.  Returns the message, so that the caller
 * can fill in its body. */
struct raft_msg *raft_message(struct raft *r, enum raft_msg_type type, raft_id to);

/* Reports a decision to the trace callback, if there is one.  `what` is a value of enum
 * raft_trace, which says what `a` to `d` mean. */
void raft_emit(struct raft *r, uint32_t what, uint64_t a, uint64_t b, uint64_t c, uint64_t d);

/* Asks the host, through the update, to store the event's entries[skip .. skip+n) in the log,
 * starting at index `first`.  Any existing entries from `first` on are erased.  Call this at most
 * once per event, and then call raft_log_append. */
void raft_save_entries(struct raft *r, raft_index first, uint32_t skip, uint32_t n);

/* Adds `count` entries of `term` to the core's in-memory view of the log. */
void raft_log_append(struct raft *r, raft_term term, uint64_t count);

/* Raises the commit index to `commit`.  Does nothing if the commit index is already at least
 * that high. */
void raft_commit_to(struct raft *r, raft_index commit);

#endif
