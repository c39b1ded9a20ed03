/* test_figure2.c - one test for each sentence of Figure 2 of the paper ("A condensed summary of
 * the Raft consensus algorithm").  The sentence stands above its test. */
#include "raft_fixture.h"
#include "tests/support/test.h"

#include <stdlib.h>

static struct fixture f;

static void setup(raft_term term, raft_id vote, raft_index commit, struct terms log)
{
    fixture_init(&f, 3, 0);
    fixture_boot(&f, term, vote, commit, log);
}

#define SENT(type, to) fixture_sent(&f, type, to)

/* ---- State: persistent state on all servers
 * "(Updated on stable storage before responding to RPCs)" */
TEST(state_is_persisted_before_a_reply_is_sent)
{
    setup(1, 0, 0, TERMS(1));
    fixture_vote(&f, 2, 2, 1, 1);
    ck_assert_uint_eq(f.u.what & RAFT_SAVE_VOTE, RAFT_SAVE_VOTE);
    ck_assert_uint_ne(f.u.ticket, 0);
    ck_assert_uint_eq(SENT(RAFT_VOTE_REPLY, 2)->after, f.u.ticket); /* B1 */
    raft_ticket vote_ticket = f.u.ticket;

    fixture_append(&f, 2, 2, 1, 1, TERMS(2), 0);
    ck_assert_uint_eq(f.u.what & RAFT_SAVE_ENTRIES, RAFT_SAVE_ENTRIES);
    ck_assert_uint_eq(f.u.ticket, vote_ticket + 1);
    ck_assert_uint_eq(SENT(RAFT_APPEND_REPLY, 2)->after, f.u.ticket); /* B15 */
    raft_ticket entries_ticket = f.u.ticket;

    /* also if this very append had nothing new: what it confirms may still be unwritten */
    fixture_append(&f, 2, 2, 1, 1, TERMS(2), 0);
    ck_assert_uint_eq(f.u.ticket, 0);
    ck_assert_uint_eq(SENT(RAFT_APPEND_REPLY, 2)->after, entries_ticket);

    /* a heartbeat's reply claims a term, nothing of the log */
    fixture_heartbeat(&f, 2, 2, 0, 0, 0);
    ck_assert_uint_eq(SENT(RAFT_HEARTBEAT_REPLY, 2)->after, vote_ticket);
    fixture_fini(&f);
}

/* "currentTerm: latest term server has seen (initialized to 0 on first boot, increases
 * monotonically)" */
TEST(the_term_begins_at_0_and_only_rises)
{
    setup(0, 0, 0, NO_TERMS);
    fixture_tick(&f, 0);
    ck_assert_uint_eq(f.u.term, 0);
    fixture_heartbeat(&f, 2, 4, 0, 0, 0);
    ck_assert_uint_eq(f.u.term, 4);
    fixture_heartbeat(&f, 3, 3, 0, 0, 0);
    ck_assert_uint_eq(f.u.term, 4);
    ck_assert_uint_eq(f.u.leader, 2);
    fixture_vote(&f, 3, 2, 0, 0);
    ck_assert_uint_eq(f.u.term, 4);
    fixture_fini(&f);
}

/* "votedFor: candidateId that received vote in current term (or null if none)" */
TEST(a_new_term_clears_the_vote)
{
    setup(1, 0, 0, TERMS(1));
    fixture_vote(&f, 2, 2, 1, 1);
    ck_assert_uint_eq(f.u.vote, 2);
    fixture_append(&f, 2, 2, 1, 1, NO_TERMS, 0); /* same term: kept, B3 */
    ck_assert_uint_eq(f.u.vote, 2);
    fixture_append(&f, 3, 3, 1, 1, NO_TERMS, 0); /* a new term: none yet */
    ck_assert_uint_eq(f.u.vote, 0);
    ck_assert_uint_eq(f.u.what & RAFT_SAVE_VOTE, RAFT_SAVE_VOTE);
    fixture_fini(&f);
}

/* the same, for a candidate that steps down for the leader of its term */
TEST(a_candidate_that_steps_down_keeps_its_vote)
{
    setup(1, 0, 0, TERMS(1));
    fixture_become_candidate(&f);
    raft_term term = f.u.term;
    fixture_append(&f, 2, term, 1, 1, TERMS(2), 0);
    ck_assert_int_eq(f.u.role, RAFT_FOLLOWER);
    ck_assert_uint_eq(f.u.vote, FIXTURE_SELF); /* B3 */
    fixture_vote(&f, 3, term, 9, 1);
    ck_assert(!SENT(RAFT_VOTE_REPLY, 3)->vote_reply.granted);
    fixture_fini(&f);
}

/* "log[]: ... each entry contains command for state machine, and term when entry was received by
 * leader (first index is 1)" */
TEST(the_log_begins_at_1_and_remembers_terms)
{
    setup(0, 0, 0, NO_TERMS);
    ck_assert_uint_eq(raft_first_index(f.raft), 1);
    ck_assert_uint_eq(raft_last_index(f.raft), 0);
    fixture_append(&f, 2, 5, 0, 0, TERMS(3, 3, 5), 0);
    ck_assert_uint_eq(f.u.save.first, 1);
    ck_assert_uint_eq(raft_last_index(f.raft), 3);
    ck_assert_uint_eq(raft_term_at(f.raft, 1), 3);
    ck_assert_uint_eq(raft_term_at(f.raft, 2), 3);
    ck_assert_uint_eq(raft_term_at(f.raft, 3), 5);
    ck_assert_uint_eq(raft_term_at(f.raft, 4), 0);
    fixture_fini(&f);
}

/* "commitIndex: index of highest log entry known to be committed (initialized to 0, increases
 * monotonically)" */
TEST(the_commit_index_only_rises)
{
    setup(1, 0, 0, TERMS(1, 1, 1));
    fixture_tick(&f, 0);
    ck_assert_uint_eq(f.u.commit, 0);
    fixture_append(&f, 2, 1, 3, 1, NO_TERMS, 3);
    ck_assert_uint_eq(f.u.commit, 3);
    ck_assert_uint_eq(f.u.what & RAFT_COMMITTED, RAFT_COMMITTED);
    fixture_append(&f, 2, 1, 3, 1, NO_TERMS, 1); /* late: B22 */
    ck_assert_uint_eq(f.u.commit, 3);
    ck_assert_uint_eq(f.u.what & RAFT_COMMITTED, 0);
    fixture_heartbeat(&f, 2, 1, 2, 1, 0);
    ck_assert_uint_eq(f.u.commit, 3);
    fixture_fini(&f);
}

/* "nextIndex[]: for each server, index of the next log entry to send to that server (initialized
 * to leader last log index + 1)" and "matchIndex[]: ... (initialized to 0, increases
 * monotonically)", both "(Reinitialized after election)" */
TEST(a_new_leader_resets_follower_progress)
{
    setup(1, 0, 0, TERMS(1, 1, 1));
    fixture_become_leader(&f);
    for (raft_id id = 2; id <= 3; id++) {
        const struct raft_msg *msg = SENT(RAFT_APPEND, id);
        ck_assert_ptr_nonnull(msg);
        ck_assert_uint_eq(msg->append.prev, 3); /* next = last before the no-op + 1 */
        ck_assert_uint_eq(msg->append.prev_term, 1);
    }
    struct raft_progress progress[RAFT_MEMBERS_MAX];
    ck_assert_uint_eq(raft_progress(f.raft, progress), 3);
    ck_assert_uint_eq(progress[1].match, 0);
    ck_assert_uint_eq(progress[1].next, 4);
    fixture_accept(&f, 2, 4);
    raft_progress(f.raft, progress);
    ck_assert_uint_eq(progress[1].match, 4);
    fixture_accept(&f, 2, 3); /* late */
    raft_progress(f.raft, progress);
    ck_assert_uint_eq(progress[1].match, 4);

    fixture_heartbeat(&f, 2, 3, 0, 0, 0);
    fixture_become_leader(&f);
    raft_progress(f.raft, progress);
    ck_assert_uint_eq(progress[1].match, 0);
    ck_assert_uint_eq(progress[1].next, 5);
    fixture_fini(&f);
}

/* ---- AppendEntries RPC, Receiver implementation
 * 1. "Reply false if term < currentTerm" */
TEST(append_entries_rejects_a_stale_term)
{
    setup(3, 0, 0, TERMS(1, 2));
    ck_assert_int_eq(fixture_append(&f, 2, 2, 2, 2, TERMS(2), 2), RAFT_OK);
    const struct raft_msg *reply = SENT(RAFT_APPEND_REPLY, 2);
    ck_assert(!reply->append_reply.ok);
    ck_assert_uint_eq(reply->term, 3); /* "term: currentTerm, for leader to update itself" */
    ck_assert_uint_eq(raft_last_index(f.raft), 2);
    ck_assert_uint_eq(f.u.commit, 0);
    ck_assert_uint_eq(f.u.leader, 0);
    fixture_fini(&f);
}

/* 2. "Reply false if log doesn't contain an entry at prevLogIndex whose term matches
 * prevLogTerm" */
TEST(append_entries_rejects_a_mismatched_previous_entry)
{
    setup(3, 0, 0, TERMS(1, 1, 2));
    fixture_append(&f, 2, 3, 5, 3, TERMS(3), 5); /* no entry 5 */
    const struct raft_msg *reply = SENT(RAFT_APPEND_REPLY, 2);
    ck_assert(!reply->append_reply.ok);
    ck_assert_uint_eq(reply->append_reply.match, 5);
    ck_assert_uint_eq(reply->append_reply.conflict, 3);
    ck_assert_uint_eq(reply->append_reply.conflict_term, 2);

    fixture_append(&f, 2, 3, 3, 1, TERMS(3), 5); /* entry 3 has term 2 */
    reply = SENT(RAFT_APPEND_REPLY, 2);
    ck_assert(!reply->append_reply.ok);
    ck_assert_uint_eq(reply->append_reply.conflict, 2); /* the last that may agree */
    ck_assert_uint_eq(reply->append_reply.conflict_term, 1);
    ck_assert_uint_eq(f.u.what & RAFT_SAVE_ENTRIES, 0);
    ck_assert_uint_eq(raft_last_index(f.raft), 3);
    ck_assert_uint_eq(f.u.commit, 0);
    fixture_fini(&f);
}

/* 3. "If an existing entry conflicts with a new one (same index but different terms), delete the
 * existing entry and all that follow it" */
TEST(append_entries_truncates_the_log_at_a_conflict)
{
    setup(3, 0, 0, TERMS(1, 1, 2, 2, 2));
    fixture_append(&f, 2, 3, 1, 1, TERMS(1, 3), 0);
    ck_assert_uint_eq(f.u.what & RAFT_SAVE_ENTRIES, RAFT_SAVE_ENTRIES);
    ck_assert_uint_eq(f.u.save.first, 3);
    ck_assert_uint_eq(f.u.save.skip, 1); /* entry 2 is the same */
    ck_assert_uint_eq(f.u.save.n, 1);
    ck_assert_uint_eq(raft_last_index(f.raft), 3);
    ck_assert_uint_eq(raft_term_at(f.raft, 3), 3);
    ck_assert_uint_eq(f.traced[RAFT_TRACE_TRUNCATE], 1);
    fixture_fini(&f);
}

/* the same, the other way round: without a conflict nothing is erased */
TEST(append_entries_keeps_matching_entries)
{
    setup(2, 0, 0, TERMS(1, 1, 2, 2, 2));
    fixture_append(&f, 2, 2, 1, 1, TERMS(1, 2), 0); /* old or repeated, B19 */
    ck_assert_uint_eq(f.u.what & RAFT_SAVE_ENTRIES, 0);
    ck_assert_uint_eq(raft_last_index(f.raft), 5);
    ck_assert_uint_eq(SENT(RAFT_APPEND_REPLY, 2)->append_reply.match, 3);
    fixture_append(&f, 2, 2, 0, 0, NO_TERMS, 0);
    ck_assert_uint_eq(raft_last_index(f.raft), 5);
    ck_assert(SENT(RAFT_APPEND_REPLY, 2)->append_reply.ok);
    ck_assert_uint_eq(SENT(RAFT_APPEND_REPLY, 2)->append_reply.match, 0);
    fixture_fini(&f);
}

/* and below the commit index nothing is ever erased: a server that asks for that cannot be the
 * leader */
TEST(append_entries_never_truncates_committed_entries)
{
    setup(2, 0, 4, TERMS(1, 1, 2, 2, 2));
    ck_assert_int_eq(fixture_append(&f, 2, 3, 2, 1, TERMS(3), 0), RAFT_OK);
    ck_assert_uint_eq(f.u.what, RAFT_CONTRADICTED);
    ck_assert_int_eq(fixture_append(&f, 2, 3, 3, 1, TERMS(3), 0), RAFT_OK);
    ck_assert_uint_eq(f.u.what, RAFT_CONTRADICTED);
    ck_assert_uint_eq(f.u.term, 2);
    /* B20: prev below the commit index, entries on both sides of it */
    ck_assert_int_eq(fixture_append(&f, 2, 3, 2, 1, TERMS(2, 2, 3), 0), RAFT_OK);
    ck_assert_uint_eq(f.u.save.first, 5);
    ck_assert_uint_eq(f.u.save.skip, 2);
    ck_assert_uint_eq(SENT(RAFT_APPEND_REPLY, 2)->append_reply.match, 5);
    ck_assert_uint_eq(f.u.commit, 4);
    fixture_fini(&f);
}

/* 4. "Append any new entries not already in the log" */
TEST(append_entries_adds_only_new_entries)
{
    setup(2, 0, 0, TERMS(1, 1));
    fixture_append(&f, 2, 2, 1, 1, TERMS(1, 2, 2), 0);
    ck_assert_uint_eq(f.u.save.first, 3);
    ck_assert_uint_eq(f.u.save.skip, 1);
    ck_assert_uint_eq(f.u.save.n, 2);
    ck_assert_uint_eq(f.traced[RAFT_TRACE_TRUNCATE], 0);
    const struct raft_msg *reply = SENT(RAFT_APPEND_REPLY, 2);
    ck_assert(reply->append_reply.ok);
    ck_assert_uint_eq(reply->append_reply.match, 4);
    fixture_fini(&f);
}

/* 5. "If leaderCommit > commitIndex, set commitIndex = min(leaderCommit, index of last new
 * entry)" */
TEST(append_entries_commits_up_to_the_last_new_entry)
{
    setup(2, 0, 0, TERMS(1, 1, 1, 1));
    fixture_append(&f, 2, 2, 1, 1, TERMS(1), 4); /* 3 and 4 may be another leader's, B22 */
    ck_assert_uint_eq(f.u.commit, 2);
    fixture_append(&f, 2, 2, 2, 1, TERMS(1, 2), 3);
    ck_assert_uint_eq(f.u.commit, 3);
    fixture_fini(&f);
}

/* ---- RequestVote RPC, Receiver implementation
 * 1. "Reply false if term < currentTerm" */
TEST(request_vote_rejects_a_stale_term)
{
    setup(3, 0, 0, TERMS(1));
    fixture_vote(&f, 2, 2, 9, 1);
    const struct raft_msg *reply = SENT(RAFT_VOTE_REPLY, 2);
    ck_assert(!reply->vote_reply.granted);
    ck_assert_uint_eq(reply->term, 3); /* "term: currentTerm, for candidate to update itself" */
    ck_assert_uint_eq(f.u.vote, 0);
    fixture_fini(&f);
}

/* 2. "If votedFor is null or candidateId, and candidate's log is at least as up-to-date as
 * receiver's log, grant vote" */
TEST(request_vote_is_granted_to_one_candidate_per_term)
{
    setup(1, 0, 0, TERMS(1));
    fixture_vote(&f, 2, 2, 1, 1);
    ck_assert(SENT(RAFT_VOTE_REPLY, 2)->vote_reply.granted);
    ck_assert_uint_eq(SENT(RAFT_VOTE_REPLY, 2)->term, 2);
    fixture_vote(&f, 3, 2, 7, 1);
    ck_assert(!SENT(RAFT_VOTE_REPLY, 3)->vote_reply.granted); /* I2 */
    fixture_vote(&f, 2, 2, 1, 1); /* the reply was lost, it asks again */
    ck_assert(SENT(RAFT_VOTE_REPLY, 2)->vote_reply.granted);
    fixture_fini(&f);

    /* a vote from before a restart binds as well */
    setup(2, 3, 0, TERMS(1));
    fixture_vote(&f, 2, 2, 7, 1);
    ck_assert(!SENT(RAFT_VOTE_REPLY, 2)->vote_reply.granted);
    fixture_fini(&f);
}

/* the same; §5.4.1: "If the logs have last entries with different terms, then the log with the
 * later term is more up-to-date. If the logs end with the same term, then whichever log is longer
 * is more up-to-date." */
TEST(request_vote_requires_an_up_to_date_log)
{
    const struct {
        raft_index last;
        raft_term last_term;
        bool granted;
    } cases[] = { { 3, 2, true },  { 4, 2, true }, { 2, 2, false },
                  { 9, 1, false }, { 1, 3, true }, { 0, 0, false } };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        setup(3, 0, 0, TERMS(1, 2, 2));
        fixture_vote(&f, 2, 4, cases[i].last, cases[i].last_term);
        ck_assert_int_eq(SENT(RAFT_VOTE_REPLY, 2)->vote_reply.granted, cases[i].granted);
        ck_assert_uint_eq(f.u.vote, cases[i].granted ? 2 : 0);
        ck_assert_uint_eq(f.u.term, 4);
        fixture_fini(&f);
    }
}

/* ---- Rules for Servers, All Servers "If commitIndex > lastApplied: increment lastApplied, apply
 * log[lastApplied]" (the driver applies; the core reports up to where, each entry once) */
TEST(all_servers_apply_committed_entries)
{
    setup(1, 0, 1, TERMS(1, 1, 1));
    fixture_append(&f, 2, 1, 3, 1, NO_TERMS, 2);
    ck_assert_uint_eq(f.u.what & RAFT_COMMITTED, RAFT_COMMITTED);
    ck_assert_uint_eq(f.u.commit, 2);
    fixture_append(&f, 2, 1, 3, 1, NO_TERMS, 2);
    ck_assert_uint_eq(f.u.what & RAFT_COMMITTED, 0);
    fixture_fini(&f);
}

/* "If RPC request or response contains term T > currentTerm: set currentTerm = T, convert to
 * follower" */
TEST(all_servers_follow_a_higher_term)
{
    for (uint32_t what = 0; what < 5; what++) {
        setup(1, 0, 0, TERMS(1));
        fixture_become_leader(&f);
        struct raft_msg msg = { .from = 2, .term = 9 };
        const enum raft_msg_type types[] = { RAFT_VOTE, RAFT_VOTE_REPLY, RAFT_APPEND,
                                             RAFT_APPEND_REPLY, RAFT_HEARTBEAT_REPLY };
        msg.type = types[what];
        ck_assert_int_eq(fixture_recv(&f, msg, NO_TERMS), RAFT_OK);
        ck_assert_uint_eq(f.u.term, 9);
        ck_assert_int_eq(f.u.role, RAFT_FOLLOWER);
        ck_assert_uint_eq(f.u.vote, 0);
        ck_assert_uint_eq(f.u.what & (RAFT_SAVE_VOTE | RAFT_NEW_ROLE),
                          RAFT_SAVE_VOTE | RAFT_NEW_ROLE);
        fixture_fini(&f);
    }
}

/* ---- Followers
 * "Respond to RPCs from candidates and leaders" */
TEST(followers_respond_to_candidates_and_leaders)
{
    setup(1, 0, 0, TERMS(1));
    fixture_vote(&f, 2, 1, 0, 0);
    ck_assert_ptr_nonnull(SENT(RAFT_VOTE_REPLY, 2));
    fixture_append(&f, 3, 1, 1, 1, NO_TERMS, 0);
    ck_assert_ptr_nonnull(SENT(RAFT_APPEND_REPLY, 3));
    fixture_heartbeat(&f, 3, 1, 0, 0, 17);
    ck_assert_uint_eq(SENT(RAFT_HEARTBEAT_REPLY, 3)->heartbeat_reply.round, 17);
    ck_assert_uint_eq(f.u.n_msgs, 1);
    fixture_fini(&f);
}

/* "If election timeout elapses without receiving AppendEntries RPC from current leader ...:
 * convert to candidate" */
TEST(followers_campaign_when_the_leader_is_silent)
{
    setup(1, 0, 0, TERMS(1));
    for (uint32_t i = 0; i < 10; i++) { /* each message from the leader resets the timer */
        fixture_tick(&f, 99);
        ck_assert_int_eq(f.u.role, RAFT_FOLLOWER);
        if (i % 2 == 0)
            fixture_append(&f, 2, 1, 1, 1, NO_TERMS, 0);
        else
            fixture_heartbeat(&f, 2, 1, 0, 0, 0);
        ck_assert_uint_ge(f.u.deadline, f.now + 100);
        ck_assert_uint_le(f.u.deadline, f.now + 200);
    }
    fixture_tick(&f, f.u.deadline - f.now - 1);
    ck_assert_int_eq(f.u.role, RAFT_FOLLOWER);
    fixture_tick(&f, 1);
    ck_assert_int_eq(f.u.role, RAFT_CANDIDATE);
    ck_assert_uint_eq(f.u.leader, 0);
    fixture_fini(&f);
}

/* "... or granting vote to candidate" */
TEST(granting_a_vote_resets_the_election_timer)
{
    setup(1, 0, 0, TERMS(1));
    fixture_tick(&f, 99);
    fixture_vote(&f, 2, 2, 1, 1);
    ck_assert_uint_ge(f.u.deadline, f.now + 100);
    raft_msec deadline = f.u.deadline;
    fixture_tick(&f, 50);
    fixture_vote(&f, 3, 3, 0, 0); /* a vote refused puts nothing back */
    ck_assert(!SENT(RAFT_VOTE_REPLY, 3)->vote_reply.granted);
    ck_assert_uint_eq(f.u.deadline, deadline);
    fixture_fini(&f);
}

/* ---- Candidates (§5.2)
 * "On conversion to candidate, start election: Increment currentTerm, vote for self, reset
 * election timer, send RequestVote RPCs to all other servers" */
TEST(candidates_start_an_election)
{
    setup(4, 3, 0, TERMS(1, 4));
    fixture_become_candidate(&f);
    ck_assert_uint_eq(f.u.term, 5);
    ck_assert_uint_eq(f.u.vote, FIXTURE_SELF);
    ck_assert_uint_eq(f.u.what & RAFT_SAVE_VOTE, RAFT_SAVE_VOTE);
    ck_assert_uint_ge(f.u.deadline, f.now + 100);
    for (raft_id id = 2; id <= 3; id++) {
        const struct raft_msg *msg = SENT(RAFT_VOTE, id);
        ck_assert_ptr_nonnull(msg);
        ck_assert_uint_eq(msg->term, 5);
        ck_assert_uint_eq(msg->vote.last, 2);
        ck_assert_uint_eq(msg->vote.last_term, 4);
        ck_assert(!msg->vote.pre);
        ck_assert_uint_eq(msg->after, f.u.ticket); /* B5: and so after every entry before it */
    }
    ck_assert_uint_eq(fixture_count(&f, RAFT_VOTE), 2);
    fixture_fini(&f);
}

/* "If votes received from majority of servers: become leader" */
TEST(candidates_win_with_a_majority)
{
    fixture_init(&f, 5, 1);
    fixture_boot(&f, 1, 0, 0, TERMS(1));
    fixture_become_candidate(&f);
    fixture_grant(&f, 2, 2);
    fixture_grant(&f, 2, 2); /* counted once */
    fixture_grant(&f, 6, 2); /* a learner has no vote */
    fixture_grant(&f, 3, 1); /* an earlier term's, B6 */
    ck_assert_int_eq(f.u.role, RAFT_CANDIDATE);
    fixture_persist(&f); /* its own */
    ck_assert_int_eq(f.u.role, RAFT_CANDIDATE);
    fixture_grant(&f, 3, 2);
    ck_assert_int_eq(f.u.role, RAFT_LEADER);
    ck_assert_uint_eq(f.u.leader, FIXTURE_SELF);
    fixture_fini(&f);
}

/* the same; its own vote counts only when it is durable (B1) */
TEST(candidates_wait_for_their_own_vote)
{
    setup(1, 0, 0, TERMS(1));
    fixture_become_candidate(&f);
    ck_assert_uint_eq(f.own[0].after, f.u.ticket);
    fixture_grant(&f, 2, 2);
    ck_assert_int_eq(f.u.role, RAFT_CANDIDATE);
    fixture_persist(&f);
    ck_assert_int_eq(f.u.role, RAFT_LEADER);
    fixture_fini(&f);
}

/* "If AppendEntries RPC received from new leader: convert to follower" */
TEST(candidates_step_down_for_a_leader)
{
    setup(1, 0, 0, TERMS(1));
    fixture_become_candidate(&f);
    fixture_append(&f, 3, 2, 1, 1, NO_TERMS, 0);
    ck_assert_int_eq(f.u.role, RAFT_FOLLOWER);
    ck_assert_uint_eq(f.u.leader, 3);
    ck_assert_uint_eq(f.u.term, 2);
    fixture_persist(&f); /* the own vote comes late and makes no leader */
    fixture_grant(&f, 2, 2);
    ck_assert_int_eq(f.u.role, RAFT_FOLLOWER);
    fixture_fini(&f);
}

/* "If election timeout elapses: start new election" */
TEST(candidates_start_a_new_election_after_a_timeout)
{
    setup(1, 0, 0, TERMS(1));
    fixture_become_candidate(&f);
    fixture_persist(&f);
    fixture_tick(&f, 200);
    ck_assert_int_eq(f.u.role, RAFT_CANDIDATE);
    ck_assert_uint_eq(f.u.term, 3);
    ck_assert_uint_eq(fixture_count(&f, RAFT_VOTE), 2);
    fixture_grant(&f, 2, 2); /* for the old one */
    fixture_persist(&f);
    ck_assert_int_eq(f.u.role, RAFT_CANDIDATE);
    fixture_fini(&f);
}

/* ---- Leaders
 * "Upon election: send initial empty AppendEntries RPCs (heartbeat) to each server"; §8: "a
 * leader ... commit[s] a blank no-op entry into the log at the start of its term" */
TEST(leaders_begin_with_a_noop)
{
    setup(1, 0, 0, TERMS(1));
    fixture_become_leader(&f);
    ck_assert_uint_eq(f.u.what & (RAFT_SAVE_ENTRIES | RAFT_SAVE_NOOP),
                      RAFT_SAVE_ENTRIES | RAFT_SAVE_NOOP);
    ck_assert_uint_eq(f.u.save.first, 2);
    ck_assert_uint_eq(f.u.save.n, 1);
    ck_assert_uint_eq(raft_term_at(f.raft, 2), 2);
    for (raft_id id = 2; id <= 3; id++) {
        ck_assert_uint_eq(SENT(RAFT_APPEND, id)->append.n, 1);
        ck_assert_uint_lt(SENT(RAFT_APPEND, id)->after, f.u.ticket); /* leaves at once */
    }
    ck_assert_uint_eq(SENT(RAFT_APPEND_REPLY, FIXTURE_SELF)->after, f.u.ticket);
    fixture_fini(&f);
}

/* Not in the paper: a later no-op shows which members can store entries. */
TEST(a_proposed_noop_is_stored_and_committed_like_any_entry)
{
    static const enum raft_kind noop = RAFT_NOOP;
    struct raft_event event = { .type = RAFT_PROPOSE, .propose = { &noop, 1 } };
    fixture_lead(&f, "1v 2v 3v");
    ck_assert_int_eq(fixture_handle(&f, event), RAFT_OK);
    ck_assert(f.u.what & RAFT_SAVE_ENTRIES && f.u.what & RAFT_SAVE_NOOP);
    ck_assert_uint_eq(f.u.save.first, 3);
    ck_assert_uint_eq(SENT(RAFT_APPEND, 2)->append.n, 1);
    fixture_persist(&f);
    fixture_accept(&f, 2, 3);
    ck_assert_uint_eq(f.u.commit, 3);
    fixture_propose(&f, 1);
    ck_assert(!(f.u.what & RAFT_SAVE_NOOP));
    fixture_transfer(&f, 2);
    ck_assert_int_eq(fixture_handle(&f, event), RAFT_NOT_LEADER);
    fixture_fini(&f);
}

/* "repeat during idle periods to prevent election timeouts" */
TEST(leaders_repeat_heartbeats)
{
    setup(1, 0, 0, TERMS(1));
    fixture_become_leader(&f);
    for (uint32_t i = 0; i < 5; i++) {
        ck_assert_uint_eq(f.u.deadline, f.now + 10);
        fixture_tick(&f, 9);
        ck_assert_uint_eq(fixture_count(&f, RAFT_HEARTBEAT), 0);
        fixture_tick(&f, 1);
        ck_assert_uint_eq(fixture_count(&f, RAFT_HEARTBEAT), 2);
    }
    fixture_fini(&f);
}

/* "If command received from client: append entry to local log, respond after entry applied to
 * state machine" */
TEST(leaders_append_proposals)
{
    setup(1, 0, 0, TERMS(1));
    ck_assert_int_eq(fixture_propose(&f, 1), RAFT_NOT_LEADER);
    ck_assert_uint_eq(raft_last_index(f.raft), 1);
    fixture_become_leader(&f);
    ck_assert_int_eq(fixture_propose(&f, 3), RAFT_OK);
    ck_assert_uint_eq(f.u.what & RAFT_SAVE_ENTRIES, RAFT_SAVE_ENTRIES);
    ck_assert_uint_eq(f.u.save.first, 3);
    ck_assert_uint_eq(f.u.save.n, 3);
    ck_assert_uint_eq(raft_term_at(f.raft, 5), 2);
    ck_assert_uint_eq(f.u.commit, 0);
    fixture_fini(&f);
}

/* "If last log index >= nextIndex for a follower: send AppendEntries RPC with log entries starting
 * at nextIndex" */
TEST(leaders_send_entries_from_next_index)
{
    setup(1, 0, 0, TERMS(1));
    fixture_become_leader(&f);
    fixture_accept(&f, 2, 2);
    fixture_propose(&f, 3);
    const struct raft_msg *msg = SENT(RAFT_APPEND, 2);
    ck_assert_uint_eq(msg->append.prev, 2);
    ck_assert_uint_eq(msg->append.prev_term, 2);
    ck_assert_uint_eq(msg->append.n, 3);
    ck_assert_ptr_null(SENT(RAFT_APPEND, 3)); /* its probe is under way */
    fixture_propose(&f, 1);                   /* pipelined: without waiting for an answer */
    ck_assert_uint_eq(SENT(RAFT_APPEND, 2)->append.prev, 5);
    fixture_fini(&f);
}

/* "If successful: update nextIndex and matchIndex for follower" */
TEST(leaders_advance_match_index_on_success)
{
    setup(1, 0, 0, TERMS(1));
    fixture_become_leader(&f);
    fixture_accept(&f, 2, 2);
    struct raft_progress progress[RAFT_MEMBERS_MAX];
    raft_progress(f.raft, progress);
    ck_assert_uint_eq(progress[1].match, 2);
    ck_assert_uint_eq(progress[1].next, 3);
    ck_assert(!progress[1].probing);
    fixture_fini(&f);
}

/* "If AppendEntries fails because of log inconsistency: decrement nextIndex and retry" */
TEST(leaders_decrement_next_index_and_retry)
{
    setup(4, 0, 0, TERMS(1, 1, 4, 4));
    fixture_become_leader(&f); /* term 5, entry 5 */
    fixture_refuse(&f, 2, 4, 2, 1);
    const struct raft_msg *msg = SENT(RAFT_APPEND, 2);
    ck_assert_ptr_nonnull(msg);
    ck_assert_uint_eq(msg->append.prev, 2);
    ck_assert_uint_eq(msg->append.prev_term, 1);
    ck_assert_uint_eq(msg->append.n, 3);
    fixture_fini(&f);
}

/* "If there exists an N such that N > commitIndex, a majority of matchIndex[i] >= N, and
 * log[N].term
 * == currentTerm: set commitIndex = N" */
TEST(leaders_commit_entries_stored_on_a_majority)
{
    fixture_init(&f, 5, 1);
    fixture_boot(&f, 1, 0, 0, TERMS(1));
    fixture_become_leader(&f);
    fixture_accept(&f, 2, 2);
    fixture_accept(&f, 3, 2);
    fixture_accept(&f, 6, 2); /* a learner does not count */
    ck_assert_uint_eq(f.u.commit, 0);
    fixture_persist(&f); /* nor does the leader before its own disk has it (B15) */
    ck_assert_uint_eq(f.u.commit, 2);
    fixture_fini(&f);
}

/* the same, "log[N].term == currentTerm": Figure 8, B14 */
TEST(leaders_count_only_entries_of_their_term)
{
    fixture_init(&f, 5, 0);
    fixture_boot(&f, 3, 0, 0, TERMS(1, 2)); /* S1 in (c): entry 2 is of term 2 */
    fixture_become_leader(&f);              /* term 4; its own entry is 3 */
    fixture_persist(&f);
    fixture_accept(&f, 2, 2);
    fixture_accept(&f, 3, 2);
    ck_assert_uint_eq(f.u.commit, 0); /* on a majority, and still not committed */
    fixture_accept(&f, 2, 3);
    ck_assert_uint_eq(f.u.commit, 0);
    fixture_accept(&f, 3, 3);
    ck_assert_uint_eq(f.u.commit, 3); /* (e): and with it all before it */
    fixture_fini(&f);
}
