/* raft_update.h - helpers for the Raft core's event handlers.  They change the log, and fill in the
 * update that raft_handle returns to its caller. */
#ifndef RAFT_RAFT_UPDATE_H
#define RAFT_RAFT_UPDATE_H

#include <raft/raft.h>

/* Adds an outgoing message to the update that raft_handle will return.  The message's type, sender,
 * receiver and current term are set, and the rest is zero.  Returns the message, so that the caller
 * can fill in its body. */
struct raft_msg *raft_message(struct raft *r, enum raft_msg_type type, raft_id to);

/* Reports a decision of the Raft core to the trace callback, if there is one.  `what` is a value of
 * enum raft_trace.  The comment on that value describes the arguments `a`, `b`, `c` and `d`. */
void raft_emit(struct raft *r, uint32_t what, uint64_t a, uint64_t b, uint64_t c, uint64_t d);

/* Asks the caller of raft_handle to write `n` entries to the log, starting at the index `first`.
 * The entries are those that came with the current event, without the first `skip` of them.  Any
 * existing entries from `first` on are erased.  Call this at most once per event, and then call
 * raft_log_append. */
void raft_save_entries(struct raft *r, raft_index first, uint32_t skip, uint32_t n);

/* Adds `count` entries of `term` to the core's in-memory view of the log. */
void raft_log_append(struct raft *r, raft_term term, uint64_t count);

/* Raises the commit index to `commit`.  Does nothing if the commit index is already at least
 * that high. */
void raft_commit_to(struct raft *r, raft_index commit);

#endif
