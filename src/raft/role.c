/* role.c - the four roles and every change between them; nothing else changes term or role. */
#include "raft_state.h"

#include <holdfast/panic.h>
#include <holdfast/raft.h>

#include <string.h>

static uint32_t granted_count(const struct raft *r)
{
    enum grant grant = r->role == RAFT_PRECANDIDATE ? GRANT_PRE_VOTE : GRANT_VOTE;
    uint32_t count = 0;
    for (uint32_t i = 0; i < r->members.n; i++)
        count += slot_is_voter(r, i) && (r->granted[i] & grant) != 0;
    return count;
}

bool granted_by_majority(const struct raft *r, enum grant grant)
{
    uint64_t granted[RAFT_MEMBERS_MAX];
    for (uint32_t i = 0; i < r->members.n; i++)
        granted[i] = r->granted[i] & grant;
    return members_reached(r, granted) > 0;
}

static void set_role(struct raft *r, enum raft_role role, raft_id leader)
{
    bool changed = r->role != role;
    r->role = role;
    r->leader = leader;
    if (changed)
        raft_emit(r, RAFT_TRACE_ROLE, role, r->term, r->log.last, granted_count(r));
}

static void set_term(struct raft *r, raft_term term)
{
    ASSERT(term > r->term);
    raft_emit(r, RAFT_TRACE_TERM, r->term, term, r->cause, 0);
    r->term = term;
    r->vote = 0; /* a vote belongs to its term; within a term it is never taken back */
}

/* To follower, in this term or a higher one.  The election timer keeps running: only a message from
 * a leader or a granted vote resets it (Figure 2, Rules for Servers, Followers).  Otherwise a
 * candidate with a short log could keep all other servers from campaigning. */
void become_follower(struct raft *r, raft_term term, raft_id leader)
{
    bool led = r->role == RAFT_LEADER;
    if (led && term > r->term)
        raft_emit(r, RAFT_TRACE_STEP_DOWN, RAFT_STEP_DOWN_TERM, term, 0, 0);
    if (term > r->term)
        set_term(r, term);
    memset(r->granted, 0, sizeof r->granted);
    set_role(r, RAFT_FOLLOWER, leader);
    if (led) {
        read_fail_all(r);
        transfer_end(r);
        election_timer_reset(r, WAIT_FOR_NETWORK); /* a leader has none */
    }
}

/* "If RPC request or response contains term T > currentTerm: set currentTerm = T, convert to
 * follower", Figure 2, Rules for Servers, All Servers.
 *
 * A broken member must not use up the terms, after which no server could ever campaign again.  So a
 * term that is very far ahead is adopted only up to the term of a second member.  Without one it is
 * approached in limited jumps, one for each election timeout, and the message is ignored as if it
 * were lost (false). */
bool follow_term(struct raft *r, const struct raft_msg *msg, raft_id leader)
{
    if (r->now >= r->jump_reset_at) {
        r->jump_reset_at = r->now + r->config.election_min_ms;
        r->jump_limit = r->term + RAFT_TERM_JUMP_MAX;
    }
    raft_term reach = r->jump_limit;
    if (msg->term > reach && raft_slot(r, msg->from) < r->members.n) {
        raft_term both = msg->term < r->far_term ? msg->term : r->far_term;
        if (r->far_from != msg->from && both > reach)
            reach = both;
        r->far_from = msg->from;
        r->far_term = msg->term;
    }
    bool near = msg->term <= reach;
    if (near || reach > r->term)
        become_follower(r, near ? msg->term : reach, near ? leader : 0);
    return near;
}

/* Thesis 9.6.  Forgets the leader: a server whose leader is dead must not refuse its vote to
 * others that found the same, only because it heard from that leader recently (etcd #8334).
 * A candidate keeps its votes, since its term has not ended. */
void become_precandidate(struct raft *r)
{
    for (uint32_t i = 0; i < r->n_slots; i++)
        r->granted[i] &= GRANT_VOTE;
    r->granted[r->self] |= GRANT_PRE_VOTE; /* nothing that a crash could undo depends on it */
    set_role(r, RAFT_PRECANDIDATE, 0);
    election_timer_reset(r, WAIT_FOR_NETWORK);
}

/* Figure 2, Rules for Servers, Candidates: "Increment currentTerm, vote for self, reset election
 * timer".  The candidate's own vote counts only once it is durable, like any other: it arrives as a
 * message from itself. */
void become_candidate(struct raft *r)
{
    set_term(r, r->term + 1);
    r->vote = r->config.self;
    r->granted_witness = 0;
    memset(r->granted, 0, sizeof r->granted);
    set_role(r, RAFT_CANDIDATE, 0);
    election_timer_reset(r, WAIT_FOR_VOTES);
    struct raft_msg *msg = raft_message(r, RAFT_VOTE_REPLY, r->config.self);
    msg->vote_reply.granted = true;
    msg->vote_reply.candidate = r->config.incarnation;
}

/* Figure 2, State, "Volatile state on leaders: (Reinitialized after election)". */
void become_leader(struct raft *r)
{
    ASSERT(r->role != RAFT_LEADER && r->vote == r->config.self);
    ASSERT(r->n_reads == 0 && r->transfer_to == 0);
    set_role(r, RAFT_LEADER, r->config.self);
    r->quorum_since = r->now;
    r->sent_timeout_now = false;
    r->witness = (struct witness_use){ 0 };
    members_become_leader(r);
    if (members_bootstrapping(r))
        change_bootstrap(r);
    else
        append_noop(r);
    r->heartbeat_deadline = r->now + r->config.heartbeat_ms; /* the no-op is the first */
}
