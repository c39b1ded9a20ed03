/* election.c - campaigning, and granting or refusing votes: §5.2, §5.4.1, PreVote (thesis 9.6) and
 * leader stickiness (thesis 4.2.3). */
#include "raft_state.h"
#include "raft_terms.h"

#include <holdfast/raft.h>

/* Learners and servers that are not members never campaign.  In a joint configuration "any server
 * from either configuration may serve as leader", §6.  A server that is being removed may be the
 * only one that holds the entry which removes it.  Then no other server can be elected, so it
 * campaigns, without a vote of its own, until that entry is committed (thesis 4.2.2, figure
 * 4.6). */
bool may_campaign(const struct raft *r)
{
    if (r->stateless || r->config.witness) /* the former does not know the voters */
        return false;
    bool may = slot_is_voter(r, r->self) || members_leaving(r);
    return may && !members_have_other_incarnation(r, r->config.self, r->config.incarnation) &&
           !r->stalled && r->term < RAFT_NUMBER_MAX && r->log.last < RAFT_NUMBER_MAX;
}

/* The only voter need not wait.  But until the change that made it the only voter is committed, the
 * leader of that change may still lead and serve reads under its lease. */
bool election_due(const struct raft *r)
{
    return r->now >= election_deadline(r) ||
           (r->role == RAFT_FOLLOWER && r->members_index <= r->commit && raft_is_only_voter(r) &&
            may_campaign(r));
}

static void request_votes(struct raft *r, bool pre, bool transfer)
{
    for (uint32_t i = 0; i < r->members.n; i++) {
        if (i == r->self || !slot_is_voter(r, i))
            continue;
        struct raft_msg *msg = raft_message(r, RAFT_VOTE, r->members.at[i].id);
        msg->term = pre ? r->term + 1 : r->term;
        msg->vote.last = r->log.last;
        msg->vote.last_term = terms_last(&r->log);
        msg->vote.pre = pre;
        msg->vote.transfer = transfer;
    }
}

void campaign(struct raft *r, bool transfer)
{
    /* In a transfer the leader itself asks for the election, so a pre-vote is pointless (thesis 9.6
     * with 3.10). */
    if (r->config.pre_vote && !transfer && !raft_is_only_voter(r)) {
        become_precandidate(r);
        request_votes(r, true, false);
    } else {
        become_candidate(r);
        request_votes(r, false, transfer);
    }
}

/* "If election timeout elapses without receiving AppendEntries RPC from current leader or
 * granting vote to candidate: convert to candidate", Figure 2. */
void election_tick(struct raft *r)
{
    if (!election_due(r))
        return;
    if (r->config.witness)
        witness_save_if_due(r);
    if (!may_campaign(r)) {
        r->leader = 0;
        election_timer_reset(r, WAIT_FOR_NETWORK);
    } else if (r->role == RAFT_CANDIDATE && !r->granted[r->self]) {
        /* This server's vote is not durable yet, so no vote was requested.  Another term would only
         * queue behind the write, and with a disk slower than the timeout no election would end. */
        election_timer_reset(r, WAIT_FOR_VOTES);
    } else {
        campaign(r, false);
    }
}

/* "heard from a current leader within the minimum election timeout", thesis 4.2.3.  Neither a
 * higher term nor a restart cancels the promise, because that leader may be serving reads that
 * rely on it (thesis 6.4.1). */
static bool leader_is_alive(const struct raft *r)
{
    return r->role == RAFT_LEADER || r->now < r->promised_until;
}

/* "candidate's log is at least as up-to-date as receiver's log", §5.4.1.  A witness's log ends
 * at its mark (its rule 1). */
static bool up_to_date(const struct raft *r, const struct raft_msg *msg)
{
    struct raft_position candidate = { msg->vote.last, msg->vote.last_term };
    return !raft_is_before(candidate, raft_last_position(r));
}

/* "votedFor is null or candidateId".  If this term's leader is known, another vote can only
 * disturb. During bootstrap a vote is granted once: the candidate may have led this term, lost its
 * disk, and ask again with an empty one.  After bootstrap its empty log disqualifies it
 * (§5.4.1). */
static bool may_vote(const struct raft *r, raft_id candidate)
{
    if (r->vote == candidate)
        return !members_bootstrapping(r);
    return r->vote == 0 && r->leader == 0;
}

/* Between distant servers, requests for pre-votes often cross.  If both were granted, the votes
 * would split, so the lower id wins a tie.  This lasts one round trip, at most half of the wait: a
 * server that cannot be elected does not block the others. */
static bool has_precedence(const struct raft *r, const struct raft_msg *msg)
{
    return r->role == RAFT_PRECANDIDATE && r->now < r->timer.since + r->latency.round_trip_ms &&
           r->config.self < msg->from && msg->term == r->term + 1 &&
           msg->vote.last_term == terms_last(&r->log) && msg->vote.last == r->log.last;
}

/* Thesis 9.6: answers as in an election, and changes nothing.  A refusal carries this server's
 * term, so that a candidate whose term is too low catches up and is not refused for ever
 * (canonical/raft #281, openraft #1796). */
static void on_pre_vote(struct raft *r, const struct raft_msg *msg)
{
    bool in_time = msg->term > r->term || (msg->term == r->term && may_vote(r, msg->from));
    bool granted = in_time && !leader_is_alive(r) && up_to_date(r, msg) && !has_precedence(r, msg);
    raft_emit(r, RAFT_TRACE_VOTE, msg->from, msg->term, granted, 1);
    struct raft_msg *reply = raft_message(r, RAFT_VOTE_REPLY, msg->from);
    reply->term = granted ? msg->term : r->term;
    reply->vote_reply.pre = true;
    reply->vote_reply.granted = granted;
    reply->vote_reply.candidate = msg->incarnation;
}

/* Figure 2, RequestVote RPC.  Whether the two are members of this server's configuration does not
 * matter: the candidate may know a later configuration, and need this vote (thesis 4.1; B12). */
void on_vote(struct raft *r, const struct raft_msg *msg)
{
    if (r->config.witness)
        witness_on_vote(r, msg);
    if (msg->vote.pre) {
        on_pre_vote(r, msg);
        return;
    }
    /* Thesis 4.2.3: "it does not update its term or grant its vote".  Only with the quorum check:
     * else a leader that no follower answers would be protected for ever. */
    if (msg->term >= r->term && r->config.check_quorum && !msg->vote.transfer &&
        leader_is_alive(r)) {
        raft_emit(r, RAFT_TRACE_IGNORED, msg->type, msg->from, msg->term, r->term);
        return;
    }
    bool deposed = r->role == RAFT_LEADER && msg->term > r->term;
    if (msg->term > r->term && !follow_term(r, msg, 0))
        return;
    bool granted = msg->term == r->term && may_vote(r, msg->from) && up_to_date(r, msg);
    if (granted)
        r->vote = msg->from;
    /* A deposed leader's new timer must outlast the election (§5.6), even if it refuses.  With slow
     * disks it would otherwise depose the winner, which would then do the same. */
    if (granted || deposed)
        election_timer_reset(r, WAIT_FOR_VOTES);
    raft_emit(r, RAFT_TRACE_VOTE, msg->from, msg->term, granted, 0);
    struct raft_msg *reply = raft_message(r, RAFT_VOTE_REPLY, msg->from);
    reply->vote_reply.granted = granted;
    reply->vote_reply.witness = r->config.witness;
    reply->vote_reply.candidate = msg->incarnation;
}

/* A candidate that lost its disk can reach the same term again.  A late vote for
 * the log that it had then is no vote for the log that it has now (§5.4.1). */
static bool is_for_other_incarnation(const struct raft *r, const struct raft_msg *msg)
{
    return msg->vote_reply.candidate != r->config.incarnation;
}

/* A candidate that has timed out asks for pre-votes, but still counts the votes of its term.  A
 * voter answers the pre-vote only after it has stored and sent its vote.  So the candidate waits as
 * long as the voters need, even if no measurement has shown how slow their disks are. */
static bool awaits_votes(const struct raft *r)
{
    return r->role == RAFT_CANDIDATE ||
           (r->role == RAFT_PRECANDIDATE && (r->granted[r->self] & GRANT_VOTE) != 0);
}

/* Counts a grant only for the election that requested it: a late pre-vote is not a vote, nor is a
 * vote of an earlier term.  receive.c has already adopted a higher term. */
void on_vote_reply(struct raft *r, const struct raft_msg *msg)
{
    bool pre = msg->vote_reply.pre;
    bool asked = pre ? r->role == RAFT_PRECANDIDATE && msg->term == r->term + 1
                     : awaits_votes(r) && msg->term == r->term;
    if (!asked || !msg->vote_reply.granted || is_for_other_incarnation(r, msg)) {
        raft_emit(r, RAFT_TRACE_IGNORED, msg->type, msg->from, msg->term, r->term);
        return;
    }
    if (!pre && msg->vote_reply.witness && members_bootstrapping(r)) {
        if (r->granted_witness != 0 && r->granted_witness != msg->from)
            return; /* no configuration has two */
        r->granted_witness = msg->from;
    }
    enum grant grant = pre ? GRANT_PRE_VOTE : GRANT_VOTE;
    r->granted[raft_slot(r, msg->from)] |= (uint8_t)grant;
    if (!pre)
        r->granted_incarnation[raft_slot(r, msg->from)] = msg->incarnation;
    if (msg->from == r->config.self)
        r->timer.since = r->now; /* the requests have waited for the same write */
    if (!granted_by_majority(r, grant))
        return;
    if (pre) {
        become_candidate(r);
        request_votes(r, false, false);
    } else {
        become_leader(r);
    }
}
