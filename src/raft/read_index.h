/* read_index.h - linearizable reads without a log entry (ReadIndex, thesis 6.4). */
#ifndef RAFT_READ_INDEX_H
#define RAFT_READ_INDEX_H

#include <holdfast/raft.h>

/* Returns true once this leader has committed an entry of its own term.  Only then is its commit
 * index known to be up to date. */
bool read_knows_commit(const struct raft *r);

/* Handles the event RAFT_READ: queues the read, and sends the heartbeats that confirm the
 * leadership.  Returns RAFT_BUSY if RAFT_READS_MAX reads are waiting. */
enum raft_status on_read(struct raft *r, uint64_t tag);

/* Call when the leader's commit index has risen.  Sends the heartbeats for reads that were
 * waiting for the first commit of this term. */
void read_on_commit(struct raft *r);

/* Moves the reads whose heartbeats a majority has answered into the update, so that they can be
 * served. */
void read_release(struct raft *r);

/* Reports all waiting reads as failed.  Call when this server loses its leadership. */
void read_fail_all(struct raft *r);

#endif
