/* role.c - the transitions between follower, pre-candidate, candidate and leader.
 *
 * No other file changes the term or the role.  So this is the one place that resets the state which
 * belongs to a term or a role, such as the vote and the waiting reads. */
#include <raft/role.h>

#include <base/panic.h>
#include <raft/joint_consensus.h>
#include <raft/leader_transfer.h>
#include <raft/members.h>
#include <raft/raft_update.h>
#include <raft/read_index.h>
#include <raft/replication.h>
#include <raft/timers.h>

#include <string.h>

static uint32_t granted_count(const struct raft *r)
{
    enum grant grant = r->role == RAFT_PRECANDIDATE ? GRANT_PRE_VOTE : GRANT_VOTE;
    uint32_t count = 0;
    for (uint32_t i = 0; i < r->members.n; i++)
        if (slot_is_voter(r, i) && (r->granted[i] & grant) != 0)
            count++;
    return count;
}

bool granted_by_majority(const struct raft *r, enum grant grant)
{
    uint64_t granted[RAFT_MEMBERS_MAX];
    for (uint32_t i = 0; i < r->members.n; i++)
        granted[i] = r->granted[i] & grant;
    return members_quorum_value(r, granted) > 0;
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
    /* Only a new term clears the vote.  Stepping down within a term must keep it, or the server
     * could vote twice. */
    r->vote = 0;
}

/* Steps down to follower, in the current term or a higher one.  The election timer keeps running,
 * because only a message from a leader or a granted vote may reset it (paper, Figure 2, Rules for
 * Servers, Followers).  If every higher term reset the timer, a candidate with a short log could
 * keep all other servers from campaigning. */
void become_follower(struct raft *r, raft_term term, raft_id leader)
{
    bool led = r->role == RAFT_LEADER, is_new_term = term > r->term;
    if (led && is_new_term)
        raft_emit(r, RAFT_TRACE_STEP_DOWN, RAFT_STEP_DOWN_TERM, term, 0, 0);
    if (is_new_term)
        set_term(r, term);
    memset(r->granted, 0, sizeof r->granted);
    set_role(r, RAFT_FOLLOWER, leader);
    if (led) {
        read_fail_all(r);
        transfer_end(r);
        /* The election timer did not run while this server was the leader. */
        election_timer_reset(r, WAIT_FOR_NETWORK);
    }
    /* The new term's election ends only after the voters have written their votes to disk (paper
     * §5.6).  An earlier campaign would depose the winner, who could then do the same. */
    if (is_new_term && leader == 0)
        r->timer.wait = WAIT_FOR_VOTES;
}

/* Implements "If RPC request or response contains term T > currentTerm: set currentTerm = T,
 * convert to follower" (paper, Figure 2, Rules for Servers, All Servers).
 *
 * The term rises only up to a limit.  Otherwise one bad message could set the highest possible
 * term, and no election could ever follow.  If the message's term is beyond the limit, the function
 * raises the term to the limit and returns false. */
bool adopt_higher_term(struct raft *r, const struct raft_msg *msg, raft_id leader)
{
    /* A single peer can raise the term by at most RAFT_TERM_JUMP_MAX per election timeout. */
    if (r->now >= r->term_limit_until) {
        r->term_limit_until = r->now + r->config.election_min_ms;
        r->term_limit = r->term + RAFT_TERM_JUMP_MAX;
    }
    raft_term allowed = r->term_limit;
    bool is_from_member = raft_slot(r, msg->from) < r->members.n;
    if (msg->term > allowed && is_from_member) {
        /* If two different members are beyond the limit, trust the lower of their two terms. */
        raft_term reached_by_both = msg->term < r->high_term ? msg->term : r->high_term;
        if (r->high_term_from != msg->from && reached_by_both > allowed)
            allowed = reached_by_both;
        r->high_term_from = msg->from;
        r->high_term = msg->term;
    }
    bool is_allowed = msg->term <= allowed;
    if (is_allowed)
        become_follower(r, msg->term, leader);
    else if (allowed > r->term)
        become_follower(r, allowed, 0);
    return is_allowed;
}

/* Begins the PreVote phase (thesis 9.6).
 *
 * The server forgets its leader.  Otherwise it would still assume that the leader is alive, and
 * refuse to vote for other servers that have also timed out (etcd issue #8334).
 *
 * A candidate that falls back to this phase keeps the votes that it has collected, because its term
 * has not ended. */
void become_precandidate(struct raft *r)
{
    for (uint32_t i = 0; i < r->n_slots; i++)
        r->granted[i] &= GRANT_VOTE;
    /* The server can count its own pre-vote immediately.  Unlike a real vote, a pre-vote need not
     * be stored on disk first. */
    r->granted[r->self] |= GRANT_PRE_VOTE;
    set_role(r, RAFT_PRECANDIDATE, 0);
    election_timer_reset(r, WAIT_FOR_NETWORK);
}

/* Implements "Increment currentTerm, vote for self, reset election timer" (paper, Figure 2, Rules
 * for Servers, Candidates).  The candidate's own vote may count only once it is durable.  So the
 * candidate sends itself a vote reply, which the caller delivers after the disk write. */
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

/* Resets the "Volatile state on leaders: (Reinitialized after election)" of the paper's Figure 2,
 * and appends the first entry of the new term. */
void become_leader(struct raft *r)
{
    ASSERT(r->role != RAFT_LEADER && r->vote == r->config.self);
    ASSERT(r->n_reads == 0 && r->transfer_to == 0);
    set_role(r, RAFT_LEADER, r->config.self);
    r->quorum_timer_start = r->now;
    r->sent_timeout_now = false;
    r->witness = (struct witness_use){ 0 };
    members_become_leader(r);
    if (members_bootstrapping(r))
        change_bootstrap(r);
    else
        append_noop(r);
    /* The append that was just sent announces the new leader, so the first heartbeat can wait a
     * whole interval. */
    r->heartbeat_deadline = r->now + r->config.heartbeat_ms;
}
