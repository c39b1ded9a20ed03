/* role.h - the transitions between follower, pre-candidate, candidate and leader. */
#ifndef RAFT_ROLE_H
#define RAFT_ROLE_H

#include <raft/raft.h>
#include <raft/raft_state.h>

/* Makes this server a follower in `term`, which is the current term or a higher one.  `leader`
 * is 0 if the leader is unknown.  A leader that steps down fails its waiting reads. */
void become_follower(struct raft *r, raft_term term, raft_id leader);

/* Makes this server a pre-candidate, without changing its term.  The caller then requests the
 * pre-votes. */
void become_precandidate(struct raft *r);

/* Makes this server a candidate in the next term.  The caller then requests the votes. */
void become_candidate(struct raft *r);

/* Makes this server the leader, and appends the first entry of its term.  Call when a majority has
 * voted for this server. */
void become_leader(struct raft *r);

/* Adopts the higher term of `msg`, and makes this server a follower of `leader` (0 if unknown).
 * Returns false if the term is implausibly far ahead.  The caller must then ignore the message. */
bool adopt_higher_term(struct raft *r, const struct raft_msg *msg, raft_id leader);

/* Returns true if a majority of the voters has voted for this server.  `grant` selects whether real
 * votes or pre-votes are counted. */
bool granted_by_majority(const struct raft *r, enum grant grant);

#endif
