/* election.h - starting elections, answering vote requests and counting votes (paper §5.2). */
#ifndef RAFT_ELECTION_H
#define RAFT_ELECTION_H

#include <raft/raft.h>

/* Returns true if this server is allowed to start an election.  Returns false, for example, on a
 * learner, and on any server that has lost its state. */
bool may_campaign(const struct raft *r);

/* Returns true if the election timer has expired, or if this server is the only voter and need
 * not wait for the timer. */
bool election_due(const struct raft *r);

/* Handles the event RAFT_TICK on a server that is not the leader.  Starts an election if one is
 * due. */
void election_tick(struct raft *r);

/* Starts an election.  `transfer` is true if the current leader has asked for the election.  If
 * PreVote is enabled, a pre-vote comes first, except in a transfer or when this server is the only
 * voter. */
void campaign(struct raft *r, bool transfer);

/* Answers a request for a vote or a pre-vote.
 *
 * For other messages, the caller adopts a higher term before it calls the handler.  It must not do
 * so here, because some requests must leave the server's term unchanged, such as a pre-vote.  This
 * function adopts the term itself when that is right. */
void on_vote(struct raft *r, const struct raft_msg *msg);

/* Counts a vote or a pre-vote.  With a majority, a pre-candidate becomes a candidate, and a
 * candidate becomes the leader. */
void on_vote_reply(struct raft *r, const struct raft_msg *msg);

#endif
