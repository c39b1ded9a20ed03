/* read_index.h - linearizable reads without a log entry (ReadIndex, thesis 6.4). */
#ifndef RAFT_READ_INDEX_H
#define RAFT_READ_INDEX_H

#include <raft/raft.h>

/* Returns true once this leader has committed an entry of its own term.  Only then is its commit
 * index known to be up to date. */
bool has_committed_in_term(const struct raft *r);

/* Handles the event RAFT_READ: queues the read, and sends the heartbeats that confirm the
 * leadership.  Returns RAFT_BUSY if RAFT_READS_MAX reads are waiting. */
enum raft_status on_read(struct raft *r, uint64_t tag);

/* Call when the leader's commit index has risen.  A new leader holds back reads until it has
 * committed an entry of its own term.  Once it has, this function sends the heartbeats that confirm
 * the leadership for the waiting reads. */
void read_on_commit(struct raft *r);

/* Finds the waiting reads for which a majority has confirmed this server's leadership by answering
 * a heartbeat, and adds them to the current raft_update.  The caller of raft_handle may then serve
 * those reads. */
void read_release(struct raft *r);

/* Reports all waiting reads as failed.  Call when this server loses its leadership. */
void read_fail_all(struct raft *r);

#endif
