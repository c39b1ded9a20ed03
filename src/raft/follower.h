/* follower.h - how a follower handles its leader's appends, commits and heartbeats (paper §5.3). */
#ifndef RAFT_FOLLOWER_H
#define RAFT_FOLLOWER_H

#include <raft/raft.h>

/* Checks a leader's message against the entries that are committed
 * on this server.  Returns the index of a committed entry that has another term in the leader's
 * log, or 0 if there is none. */
raft_index find_contradiction(const struct raft *r, const struct raft_msg *msg,
                              const struct raft_entry *entries);

/* Call for each message from the current term's leader.  Makes this server a follower, restarts
 * its election timer, and renews its promise not to vote for another server. */
void follow_leader(struct raft *r, raft_id leader);

/* Refuses the append `msg`.  The reply includes a hint that shows the leader from which index to
 * retry. */
void append_refuse(struct raft *r, const struct raft_msg *msg);

/* Stores the new entries and acknowledges them.  Refuses the append if this server's log lacks
 * the entry that precedes them. */
void on_append(struct raft *r, const struct raft_msg *msg, const struct raft_entry *entries);

/* on_commit and on_heartbeat adopt the leader's commit index, provided that this server's log has
 * the entry at that index.  Only a heartbeat gets a reply. */
void on_commit(struct raft *r, const struct raft_msg *msg);
void on_heartbeat(struct raft *r, const struct raft_msg *msg);

#endif
