/* test_thesis.c - the parts of the thesis beyond the paper's Figure 2: PreVote (9.6), leaders that
 * step down (6.2), leader stickiness (4.2.3), reads (6.4), transfer (3.10); and of the paper what
 * Figure 2 does not say: hints (§5.3), the order of writes and messages. */
#include "raft_fixture.h"
#include "tests/support/test.h"

#include <stdlib.h>

static struct fixture f;

/* PreVote and CheckQuorum as in the product. */
static void setup(uint32_t voters, raft_term term, raft_index commit, struct terms log)
{
    fixture_init(&f, voters, 0);
    f.config.pre_vote = f.config.check_quorum = true;
    fixture_boot(&f, term, 0, commit, log);
}

#define SENT(type, to) fixture_sent(&f, type, to)

/* ---- PreVote, thesis 9.6 */

TEST(pre_vote_comes_first_and_changes_nothing)
{
    setup(3, 4, 0, TERMS(1, 4));
    fixture_tick(&f, 200);
    ck_assert_int_eq(f.u.role, RAFT_PRECANDIDATE);
    ck_assert_uint_eq(f.u.term, 4);
    ck_assert_uint_eq(f.u.what & RAFT_SAVE_VOTE, 0);
    const struct raft_msg *msg = SENT(RAFT_VOTE, 2);
    ck_assert(msg->vote.pre);
    ck_assert_uint_eq(msg->term, 5); /* in which it would campaign */
    ck_assert_uint_eq(msg->vote.last, 2);
    ck_assert_uint_eq(msg->vote.last_term, 4);
    fixture_grant(&f, 3, 5);
    ck_assert_int_eq(f.u.role, RAFT_CANDIDATE);
    ck_assert_uint_eq(f.u.term, 5);
    ck_assert(!SENT(RAFT_VOTE, 2)->vote.pre);
    fixture_fini(&f);
}

/* "a server would only increment its term if it first learns from a majority of the cluster that
 * they would be willing to grant the candidate their votes" */
TEST(a_rejected_pre_vote_keeps_the_term)
{
    setup(3, 4, 0, TERMS(4));
    for (uint32_t i = 0; i < 20; i++)
        fixture_tick(&f, 200);
    ck_assert_int_eq(f.u.role, RAFT_PRECANDIDATE);
    ck_assert_uint_eq(f.u.term, 4);
    fixture_heartbeat(&f, 2, 4, 0, 0, 0); /* the leader was there all the time */
    ck_assert_int_eq(f.u.role, RAFT_FOLLOWER);
    ck_assert_uint_eq(f.u.leader, 2);
    fixture_fini(&f);
}

/* B6: a grant of a pre-vote is no vote, nor one that was asked for in another term */
TEST(pre_vote_is_not_a_vote)
{
    setup(3, 1, 0, TERMS(1));
    fixture_tick(&f, 200);
    struct raft_msg grant = { .type = RAFT_VOTE_REPLY, .from = 2, .term = 1 };
    grant.vote_reply.pre = grant.vote_reply.granted = true;
    fixture_recv(&f, grant, NO_TERMS); /* of an earlier attempt */
    ck_assert_int_eq(f.u.role, RAFT_PRECANDIDATE);
    grant.term = 2;
    fixture_recv(&f, grant, NO_TERMS);
    ck_assert_int_eq(f.u.role, RAFT_CANDIDATE);
    ck_assert_uint_eq(f.u.term, 2);
    fixture_persist(&f);
    fixture_recv(&f, grant, NO_TERMS); /* repeated */
    ck_assert_int_eq(f.u.role, RAFT_CANDIDATE);
    ck_assert_uint_eq(f.u.term, 2);
    fixture_grant(&f, 2, 2);
    ck_assert_int_eq(f.u.role, RAFT_LEADER);
    fixture_fini(&f);
}

TEST(pre_vote_is_granted_by_the_rules_of_a_vote)
{
    const struct {
        raft_term term, last_term;
        raft_index last;
        bool granted;
    } cases[] = {
        { 4, 3, 2, true },  { 9, 3, 2, true },  { 4, 3, 1, false }, /* its log is shorter */
        { 4, 2, 9, false },                                         /* or older */
        { 3, 2, 9, false }, { 2, 1, 9, false },                     /* its term is too low */
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        setup(3, 3, 0, TERMS(3, 3));
        f.now += 100; /* its promise from before the restart has expired */
        fixture_pre_vote(&f, 2, cases[i].term, cases[i].last, cases[i].last_term);
        const struct raft_msg *reply = SENT(RAFT_VOTE_REPLY, 2);
        ck_assert(reply->vote_reply.pre);
        ck_assert_int_eq(reply->vote_reply.granted, cases[i].granted);
        /* B7: a refusal carries the voter's term */
        ck_assert_uint_eq(reply->term, cases[i].granted ? cases[i].term : 3);
        ck_assert_uint_eq(f.u.term, 3);
        ck_assert_uint_eq(f.u.what, 0);
        fixture_fini(&f);
    }
}

/* B7, B9: the longest log has an old term and asks; the refusal brings it up to date */
TEST(a_pre_vote_rejection_updates_a_stale_term)
{
    setup(3, 2, 0, TERMS(2, 2, 2));
    fixture_tick(&f, 200);
    struct raft_msg refusal = { .type = RAFT_VOTE_REPLY, .from = 3, .term = 7 };
    refusal.vote_reply.pre = true;
    fixture_recv(&f, refusal, NO_TERMS);
    ck_assert_int_eq(f.u.role, RAFT_FOLLOWER);
    ck_assert_uint_eq(f.u.term, 7);
    fixture_tick(&f, 200);
    ck_assert_uint_eq(SENT(RAFT_VOTE, 3)->term, 8);
    fixture_fini(&f);
}

/* B8: a pre-candidate does not protect the leader that it has given up */
TEST(a_pre_candidate_grants_votes_to_other_candidates)
{
    setup(3, 1, 0, TERMS(1));
    fixture_heartbeat(&f, 3, 1, 0, 0, 0);
    f.now += 99;
    fixture_pre_vote(&f, 2, 2, 1, 1);
    ck_assert(!SENT(RAFT_VOTE_REPLY, 2)->vote_reply.granted);
    fixture_tick(&f, 200);
    ck_assert_int_eq(f.u.role, RAFT_PRECANDIDATE);
    fixture_pre_vote(&f, 2, 2, 1, 1);
    ck_assert(SENT(RAFT_VOTE_REPLY, 2)->vote_reply.granted);
    fixture_vote(&f, 2, 2, 1, 1);
    ck_assert(SENT(RAFT_VOTE_REPLY, 2)->vote_reply.granted);
    ck_assert_int_eq(f.u.role, RAFT_FOLLOWER);
    fixture_fini(&f);
}

/* ---- leader stickiness, thesis 4.2.3 */

/* "if a server receives a RequestVote request within the minimum election timeout of hearing from
 * a current leader, it does not update its term or grant its vote" */
TEST(vote_requests_are_ignored_while_the_leader_is_alive)
{
    setup(3, 1, 0, TERMS(1));
    fixture_heartbeat(&f, 3, 1, 0, 0, 0);
    f.now += 99;
    fixture_vote(&f, 2, 5, 9, 4);
    ck_assert_uint_eq(f.u.term, 1);
    ck_assert_uint_eq(f.u.n_msgs, 0);
    ck_assert_uint_eq(f.u.leader, 3);
    f.now += 1;
    fixture_vote(&f, 2, 5, 9, 4);
    ck_assert_uint_eq(f.u.term, 5);
    ck_assert(SENT(RAFT_VOTE_REPLY, 2)->vote_reply.granted);
    fixture_fini(&f);
}

/* Thesis 6.4.1: a leader may be reading by the promise; a higher term takes it not back. */
TEST(leader_stickiness_survives_a_higher_term)
{
    setup(3, 1, 0, TERMS(1));
    fixture_heartbeat(&f, 3, 1, 0, 0, 0);
    struct raft_msg refusal = { .type = RAFT_VOTE_REPLY, .from = 2, .term = 7 };
    refusal.vote_reply.pre = true;
    fixture_recv(&f, refusal, NO_TERMS);
    ck_assert_uint_eq(f.u.term, 7);
    fixture_vote(&f, 2, 7, 9, 4);
    ck_assert_uint_eq(f.u.vote, 0);
    fixture_vote(&f, 2, 8, 9, 4);
    ck_assert_uint_eq(f.u.term, 7);
    f.now += 100;
    fixture_vote(&f, 2, 8, 9, 4);
    ck_assert_uint_eq(f.u.vote, 2);
    fixture_fini(&f);
}

/* the same: a restarted server does not remember its promises */
TEST(leader_stickiness_survives_a_restart)
{
    setup(3, 1, 0, TERMS(1));
    f.now += 99;
    fixture_vote(&f, 2, 5, 9, 4);
    ck_assert_uint_eq(f.u.term, 1);
    f.now += 1;
    fixture_vote(&f, 2, 5, 9, 4);
    ck_assert_uint_eq(f.u.vote, 2);
    fixture_fini(&f);
}

TEST(leaders_ignore_vote_requests)
{
    setup(3, 1, 0, TERMS(1));
    fixture_become_leader(&f);
    fixture_vote(&f, 2, 5, 9, 4);
    ck_assert_int_eq(f.u.role, RAFT_LEADER);
    ck_assert_uint_eq(f.u.term, 2);
    /* but it sees that a follower's term has passed its own, and steps down */
    struct raft_msg msg = { .type = RAFT_HEARTBEAT_REPLY, .from = 2, .term = 5 };
    fixture_recv(&f, msg, NO_TERMS);
    ck_assert_int_eq(f.u.role, RAFT_FOLLOWER);
    ck_assert_uint_eq(f.u.term, 5);
    fixture_fini(&f);
}

/* a server of a higher term reports it to a stale leader, also through a heartbeat */
TEST(a_stale_leader_learns_the_higher_term)
{
    setup(3, 5, 0, TERMS(1));
    fixture_heartbeat(&f, 2, 3, 1, 1, 4);
    ck_assert_uint_eq(SENT(RAFT_HEARTBEAT_REPLY, 2)->term, 5);
    ck_assert_uint_eq(f.u.leader, 0);
    fixture_fini(&f);
}

/* "a transfer ... can be disregarded by the restriction": with the flag the request is processed */
TEST(a_leadership_transfer_overrides_leader_stickiness)
{
    setup(3, 1, 0, TERMS(1));
    fixture_heartbeat(&f, 3, 1, 0, 0, 0);
    struct raft_msg msg = { .type = RAFT_VOTE, .from = 2, .term = 2 };
    msg.vote.last = msg.vote.last_term = 1;
    msg.vote.transfer = true;
    fixture_recv(&f, msg, NO_TERMS);
    ck_assert(SENT(RAFT_VOTE_REPLY, 2)->vote_reply.granted);
    ck_assert_uint_eq(f.u.term, 2);
    fixture_fini(&f);
}

/* ---- leaders step down, thesis 6.2 */

/* "A leader in Raft steps down if an election timeout elapses without a successful round of
 * heartbeats to a majority of its cluster" */
TEST(a_leader_without_a_majority_steps_down)
{
    setup(5, 1, 0, TERMS(1));
    fixture_become_leader(&f);
    raft_term term = f.u.term;
    for (uint32_t i = 0; i < 30; i++) { /* two of four others are enough */
        fixture_tick(&f, 10);
        fixture_heartbeat_reply(&f, 2, 0);
        fixture_heartbeat_reply(&f, 3, 0);
        ck_assert_int_eq(f.u.role, RAFT_LEADER);
    }
    raft_msec last = f.now;
    while (f.u.role == RAFT_LEADER && f.now < last + 1000) { /* one is not */
        fixture_tick(&f, f.u.deadline - f.now);
        if (f.u.role == RAFT_LEADER)
            fixture_heartbeat_reply(&f, 2, 0);
    }
    ck_assert_uint_eq(f.now, last + 200); /* at the deadline that it reported */
    ck_assert_uint_eq(f.u.term, term);
    ck_assert_uint_eq(f.u.leader, 0);
    ck_assert_uint_eq(f.trace_v[RAFT_TRACE_STEP_DOWN][0], RAFT_STEP_DOWN_QUORUM);
    fixture_fini(&f);
}

TEST(a_leader_with_a_stalled_disk_steps_down)
{
    setup(3, 1, 0, TERMS(1));
    fixture_become_leader(&f);
    fixture_handle(&f, (struct raft_event){ .type = RAFT_DISK, .disk = { .stalled = true } });
    ck_assert_int_eq(f.u.role, RAFT_FOLLOWER);
    ck_assert_uint_eq(f.trace_v[RAFT_TRACE_STEP_DOWN][0], RAFT_STEP_DOWN_DISK);
    for (uint32_t i = 0; i < 10; i++) {
        fixture_tick(&f, 200);
        ck_assert_int_eq(f.u.role, RAFT_FOLLOWER);
        ck_assert_uint_gt(f.u.deadline, f.now);
    }
    fixture_vote(&f, 2, 3, 9, 2); /* it votes: the reply waits for the disk anyway */
    ck_assert(SENT(RAFT_VOTE_REPLY, 2)->vote_reply.granted);
    fixture_handle(&f, (struct raft_event){ .type = RAFT_DISK });
    fixture_tick(&f, 200);
    ck_assert_int_eq(f.u.role, RAFT_PRECANDIDATE);
    fixture_fini(&f);
}

TEST(a_candidate_that_has_timed_out_still_counts_the_votes_of_its_term)
{
    setup(3, 1, 0, TERMS(1));
    fixture_tick(&f, 200);
    struct raft_msg vote = {
        .type = RAFT_VOTE_REPLY, .from = 2, .term = 1, .vote_reply.granted = true
    };
    fixture_recv(&f, vote, NO_TERMS); /* it has not campaigned in this term */
    ck_assert_int_eq(f.u.role, RAFT_PRECANDIDATE);
    fixture_grant(&f, 2, 2);
    fixture_persist(&f);
    fixture_tick(&f, 200);
    ck_assert_int_eq(f.u.role, RAFT_PRECANDIDATE);
    vote.term = 2;
    fixture_recv(&f, vote, NO_TERMS);
    ck_assert_int_eq(f.u.role, RAFT_LEADER);
    ck_assert_uint_eq(f.u.term, 2);
    fixture_fini(&f);
}

static void measure(uint32_t round_trip_ms, uint32_t write_ms)
{
    fixture_handle(
        &f, (struct raft_event){ .type = RAFT_LATENCY, .latency = { round_trip_ms, write_ms, 0 } });
}

static void must_wait(raft_msec min_ms, raft_msec max_ms)
{
    ck_assert_uint_ge(f.u.deadline, f.now + min_ms);
    ck_assert_uint_le(f.u.deadline, f.now + max_ms);
}

TEST(a_deposed_leader_waits_for_the_election_even_if_it_refuses_its_vote)
{
    fixture_init(&f, 3, 0);
    fixture_boot(&f, 1, 0, 0, TERMS(1));
    fixture_become_leader(&f);
    measure(0, 2000);
    fixture_vote(&f, 2, 3, 1, 1);
    ck_assert(!SENT(RAFT_VOTE_REPLY, 2)->vote_reply.granted);
    must_wait(4000, 8000);
    fixture_fini(&f);
}

TEST(a_leader_that_is_deposed_by_a_reply_waits_for_the_election)
{
    fixture_init(&f, 3, 0);
    fixture_boot(&f, 1, 0, 0, TERMS(1));
    fixture_become_leader(&f);
    measure(0, 2000);
    fixture_recv(&f, (struct raft_msg){ .type = RAFT_HEARTBEAT_REPLY, .from = 2, .term = 3 },
                 NO_TERMS);
    must_wait(4000, 8000);
    fixture_fini(&f);
}

TEST(a_follower_waits_for_an_election_in_which_it_has_refused_its_vote)
{
    setup(3, 1, 0, TERMS(1, 1));
    measure(0, 2000);
    fixture_heartbeat(&f, 2, 1, 0, 0, 1);
    fixture_tick(&f, 100);
    fixture_vote(&f, 3, 2, 1, 1);
    ck_assert(!SENT(RAFT_VOTE_REPLY, 3)->vote_reply.granted);
    must_wait(3900, 7900);
    fixture_fini(&f);
}

TEST(latencies_stretch_the_timers_but_not_the_promise)
{
    setup(3, 1, 0, TERMS(1));
    measure(0, 2000);
    fixture_heartbeat(&f, 2, 1, 0, 0, 1);
    must_wait(100, 200); /* heartbeats need no disk */
    measure(300, 2000);
    must_wait(600, 1200);
    fixture_heartbeat(&f, 2, 1, 0, 0, 2);
    ck_assert_uint_eq(SENT(RAFT_HEARTBEAT_REPLY, 2)->heartbeat_reply.promise_ms, 100);
    fixture_tick(&f, 100);
    fixture_vote(&f, 3, 2, 1, 1);
    ck_assert(SENT(RAFT_VOTE_REPLY, 3)->vote_reply.granted);
    must_wait(4600, 9200);
    measure(0, 0);
    must_wait(100, 200);
    fixture_fini(&f);
}

TEST(of_crossing_pre_votes_the_lower_id_wins_for_one_round_trip)
{
    setup(3, 1, 0, TERMS(1));
    measure(300, 0);
    fixture_tick(&f, 1200);
    ck_assert_int_eq(f.u.role, RAFT_PRECANDIDATE);
    fixture_tick(&f, 299);
    fixture_pre_vote(&f, 2, 2, 1, 1);
    ck_assert(!SENT(RAFT_VOTE_REPLY, 2)->vote_reply.granted);
    fixture_pre_vote(&f, 3, 2, 2, 1); /* a longer log is no tie */
    ck_assert(SENT(RAFT_VOTE_REPLY, 3)->vote_reply.granted);
    fixture_tick(&f, 1);
    fixture_pre_vote(&f, 2, 2, 1, 1);
    ck_assert(SENT(RAFT_VOTE_REPLY, 2)->vote_reply.granted);
    fixture_fini(&f);
}

TEST(a_log_of_the_same_length_with_a_later_term_is_no_tie)
{
    setup(3, 2, 0, TERMS(1));
    measure(300, 0);
    fixture_tick(&f, 1200);
    fixture_pre_vote(&f, 2, 3, 1, 1);
    ck_assert(!SENT(RAFT_VOTE_REPLY, 2)->vote_reply.granted);
    fixture_pre_vote(&f, 3, 3, 1, 2);
    ck_assert(SENT(RAFT_VOTE_REPLY, 3)->vote_reply.granted);
    fixture_fini(&f);
}

TEST(a_candidate_does_not_queue_elections_behind_a_slow_disk)
{
    fixture_init(&f, 1, 0);
    fixture_boot(&f, 1, 0, 0, TERMS(1));
    fixture_tick(&f, 0);
    ck_assert_int_eq(f.u.role, RAFT_CANDIDATE);
    for (uint32_t i = 0; i < 10; i++)
        fixture_tick(&f, 200);
    ck_assert_uint_eq(f.u.term, 2);
    fixture_persist(&f);
    ck_assert_int_eq(f.u.role, RAFT_LEADER);
    fixture_fini(&f);
}

/* ---- alone, and learners */

TEST(a_single_voter_leads_at_its_first_tick)
{
    fixture_init(&f, 1, 0);
    f.config.pre_vote = f.config.check_quorum = true;
    fixture_boot(&f, 3, 0, 0, TERMS(1));
    fixture_tick(&f, 0);
    ck_assert_int_eq(f.u.role, RAFT_CANDIDATE);
    ck_assert_uint_eq(f.n_own, 1); /* once its vote is durable */
    fixture_persist(&f);
    ck_assert_int_eq(f.u.role, RAFT_LEADER);
    ck_assert_uint_eq(f.u.commit, 2); /* the no-op */
    fixture_propose(&f, 2);
    ck_assert_uint_eq(f.u.commit, 2); /* B15: not before its disk has it */
    fixture_persist(&f);
    ck_assert_uint_eq(f.u.commit, 4);
    fixture_read(&f, 11);
    ck_assert_uint_eq(f.u.n_reads, 1);
    ck_assert_uint_eq(f.u.reads[0].tag, 11);
    ck_assert_uint_eq(f.u.reads[0].index, 4);
    ck_assert(f.u.reads[0].ok);
    fixture_tick(&f, 5000); /* no follower to lose contact with */
    ck_assert_int_eq(f.u.role, RAFT_LEADER);
    fixture_fini(&f);
}

/* B12, B27 */
TEST(learners_replicate_but_do_not_count)
{
    fixture_init(&f, 3, 1);
    f.config.self = 4;
    f.config.pre_vote = true;
    fixture_boot(&f, 1, 0, 0, TERMS(1));
    struct raft_msg msg = { .type = RAFT_APPEND, .from = 2, .to = 4, .term = 2 };
    msg.append.prev = msg.append.prev_term = 1;
    msg.append.n = 1;
    fixture_recv(&f, msg, TERMS(2));
    ck_assert(SENT(RAFT_APPEND_REPLY, 2)->append_reply.ok);
    for (uint32_t i = 0; i < 10; i++)
        fixture_tick(&f, 200);
    ck_assert_int_eq(f.u.role, RAFT_FOLLOWER);
    ck_assert_uint_eq(f.u.leader, 0);
    ck_assert_uint_gt(f.u.deadline, f.now);
    struct raft_msg now = { .type = RAFT_TIMEOUT_NOW, .from = 2, .to = 4, .term = 2 };
    fixture_recv(&f, now, NO_TERMS);
    ck_assert_int_eq(f.u.role, RAFT_FOLLOWER);
    /* one that was promoted without knowing it must vote all the same */
    struct raft_msg vote = { .type = RAFT_VOTE, .from = 3, .to = 4, .term = 3 };
    vote.vote.last = 9;
    vote.vote.last_term = 2;
    fixture_recv(&f, vote, NO_TERMS);
    ck_assert(SENT(RAFT_VOTE_REPLY, 3)->vote_reply.granted);
    fixture_fini(&f);
}

/* ---- reads, thesis 6.4 */

static void lead_and_commit(uint32_t voters)
{
    setup(voters, 1, 0, TERMS(1));
    fixture_become_leader(&f);
    fixture_persist(&f);
    fixture_accept(&f, 2, 2);
    if (voters == 5)
        fixture_accept(&f, 3, 2);
    ck_assert_uint_eq(f.u.commit, 2);
}

TEST(a_read_waits_for_a_new_heartbeat_round)
{
    lead_and_commit(5);
    fixture_tick(&f, 10);
    uint64_t before = SENT(RAFT_HEARTBEAT, 2)->heartbeat.round;
    fixture_read(&f, 77);
    ck_assert_uint_eq(fixture_count(&f, RAFT_HEARTBEAT), 4); /* at once */
    uint64_t round = SENT(RAFT_HEARTBEAT, 2)->heartbeat.round;
    ck_assert_uint_gt(round, before);
    fixture_heartbeat_reply(&f, 3, before); /* sent before the read came: proves nothing */
    fixture_heartbeat_reply(&f, 4, before);
    fixture_heartbeat_reply(&f, 2, round);
    fixture_heartbeat_reply(&f, 2, round); /* counted once */
    ck_assert_uint_eq(f.u.n_reads, 0);
    fixture_heartbeat_reply(&f, 3, round);
    ck_assert_uint_eq(f.u.n_reads, 1);
    ck_assert(f.u.reads[0].ok);
    ck_assert_uint_eq(f.u.reads[0].tag, 77);
    ck_assert_uint_eq(f.u.reads[0].index, 2);
    fixture_fini(&f);
}

/* B39: the index is the one of when it was asked; later commits do not delay the read */
TEST(later_commits_do_not_change_a_read_index)
{
    lead_and_commit(3);
    fixture_read(&f, 1);
    uint64_t round = SENT(RAFT_HEARTBEAT, 2)->heartbeat.round;
    fixture_propose(&f, 1);
    fixture_persist(&f);
    fixture_accept(&f, 2, 3);
    ck_assert_uint_eq(f.u.commit, 3);
    fixture_read(&f, 2);
    fixture_heartbeat_reply(&f, 2, round);
    ck_assert_uint_eq(f.u.n_reads, 1);
    ck_assert_uint_eq(f.u.reads[0].index, 2);
    fixture_heartbeat_reply(&f, 2, round + 1);
    ck_assert_uint_eq(f.u.n_reads, 1);
    ck_assert_uint_eq(f.u.reads[0].tag, 2);
    ck_assert_uint_eq(f.u.reads[0].index, 3);
    fixture_fini(&f);
}

/* B38: "If the leader has not yet marked an entry from its current term committed, it waits" */
TEST(a_read_waits_for_a_commit_in_the_current_term)
{
    setup(3, 1, 1, TERMS(1, 1));
    fixture_become_leader(&f);
    ck_assert_int_eq(fixture_read(&f, 5), RAFT_OK);
    ck_assert_int_eq(fixture_read(&f, 6), RAFT_OK);
    ck_assert_uint_eq(fixture_count(&f, RAFT_HEARTBEAT), 0);
    fixture_heartbeat_reply(&f, 2, 0);
    fixture_heartbeat_reply(&f, 3, 0);
    ck_assert_uint_eq(f.u.n_reads, 0);
    fixture_persist(&f);
    fixture_accept(&f, 2, 3);
    ck_assert_uint_eq(f.u.commit, 3);
    ck_assert_uint_eq(f.u.n_reads, 0); /* and then for its round */
    fixture_heartbeat_reply(&f, 2, SENT(RAFT_HEARTBEAT, 2)->heartbeat.round);
    ck_assert_uint_eq(f.u.n_reads, 2);
    for (uint32_t i = 0; i < 2; i++) {
        ck_assert(f.u.reads[i].ok);
        ck_assert_uint_eq(f.u.reads[i].tag, 5 + i);
        ck_assert_uint_eq(f.u.reads[i].index, 3);
    }
    fixture_fini(&f);
}

static raft_index ask(raft_id from, raft_term term)
{
    return raft_read_index_for(f.raft, (struct raft_question){ .from = from, .term = term });
}

TEST(a_question_confirms_the_leader_if_the_two_are_a_majority)
{
    static const struct {
        const char *members;
        raft_id from;
        bool confirms;
    } cases[] = {
        { "1v 2v", 2, true },     { "1v 2v 3v", 3, true },     { "1v 2v 3vw", 2, true },
        { "1v 2", 2, true },      { "1v 2v 3v 4", 4, false },  { "1v 2v 3v", 9, false },
        { "1v 2v 3v", 1, false }, { "1v 2v 3v 4v", 2, false }, { "1v 2v 3v 4v 5v", 2, false },
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        fixture_lead(&f, cases[i].members);
        ck_assert_msg(ask(cases[i].from, 2) == (cases[i].confirms ? 2 : 0), "case %zu", i);
        fixture_fini(&f);
    }
}

TEST(a_question_needs_both_majorities_of_a_joint_configuration)
{
    fixture_lead(&f, "1v 2v 3v 4");
    ck_assert_int_eq(fixture_change(&f, "1v 2v 4v"), RAFT_OK);
    ck_assert_uint_eq(ask(2, 2), 2);
    ck_assert_uint_eq(ask(3, 2), 0);
    ck_assert_uint_eq(ask(4, 2), 0);
    fixture_fini(&f);
}

TEST(a_question_counts_only_in_the_leaders_term_and_after_its_first_commit)
{
    setup(3, 1, 1, TERMS(1, 1));
    ck_assert_uint_eq(ask(2, 1), 0);
    fixture_become_leader(&f);
    fixture_persist(&f);
    ck_assert_uint_eq(ask(2, 2), 0);
    fixture_accept(&f, 2, 3);
    ck_assert_uint_eq(ask(2, 2), 3);
    ck_assert_uint_eq(ask(2, 1), 0);
    ck_assert_uint_eq(ask(2, 3), 0);
    fixture_fini(&f);
}

TEST(reads_fail_when_leadership_is_lost)
{
    lead_and_commit(3);
    fixture_read(&f, 1);
    fixture_read(&f, 2);
    uint64_t round = SENT(RAFT_HEARTBEAT, 2)->heartbeat.round;
    fixture_heartbeat(&f, 3, 9, 0, 0, 0);
    ck_assert_uint_eq(f.u.n_reads, 2);
    ck_assert(!f.u.reads[0].ok);
    ck_assert(!f.u.reads[1].ok);
    ck_assert_int_eq(fixture_read(&f, 3), RAFT_NOT_LEADER);

    /* B40: a round of an earlier reign is never taken for one of a later */
    f.now += 200;
    fixture_become_leader(&f);
    raft_term term = f.u.term;
    fixture_persist(&f);
    fixture_accept(&f, 2, raft_last_index(f.raft));
    fixture_read(&f, 4);
    ck_assert_uint_gt(SENT(RAFT_HEARTBEAT, 2)->heartbeat.round, round);
    struct raft_msg late = { .type = RAFT_HEARTBEAT_REPLY, .from = 2, .term = term - 1 };
    late.heartbeat_reply.round = round + 1;
    fixture_recv(&f, late, NO_TERMS);
    ck_assert_uint_eq(f.u.n_reads, 0);
    fixture_fini(&f);
}

TEST(pending_reads_are_limited)
{
    lead_and_commit(3);
    for (uint64_t i = 0; i < RAFT_READS_MAX; i++)
        ck_assert_int_eq(fixture_read(&f, i), RAFT_OK);
    ck_assert_int_eq(fixture_read(&f, 999), RAFT_BUSY);
    ck_assert_uint_eq(f.u.n_msgs, 0);
    fixture_heartbeat(&f, 3, 9, 0, 0, 0);
    ck_assert_uint_eq(f.u.n_reads, RAFT_READS_MAX);
    fixture_fini(&f);
}

/* ---- transfer, thesis 3.10 */

TEST(a_leadership_transfer_waits_until_the_target_has_caught_up)
{
    lead_and_commit(3);
    fixture_accept(&f, 3, 2);
    fixture_propose(&f, 1);
    ck_assert_int_eq(fixture_transfer(&f, 3), RAFT_OK);
    ck_assert_ptr_null(SENT(RAFT_TIMEOUT_NOW, 3));
    ck_assert_int_eq(fixture_propose(&f, 1), RAFT_NOT_LEADER); /* "stops accepting" */
    ck_assert_int_eq(fixture_transfer(&f, 2), RAFT_BUSY);
    fixture_accept(&f, 2, 3);
    ck_assert_uint_eq(fixture_count(&f, RAFT_TIMEOUT_NOW), 0);
    fixture_accept(&f, 3, 3);
    ck_assert_ptr_nonnull(SENT(RAFT_TIMEOUT_NOW, 3));
    fixture_accept(&f, 3, 3);
    ck_assert_uint_eq(fixture_count(&f, RAFT_TIMEOUT_NOW), 0); /* once */
    fixture_fini(&f);
}

/* "If leadership transfer does not complete after about an election timeout, the prior leader
 * aborts the transfer and resumes accepting client requests" */
TEST(a_leadership_transfer_is_aborted_after_a_timeout)
{
    lead_and_commit(3);
    fixture_transfer(&f, 2);
    raft_msec begun = f.now;
    while (f.now < begun + 200) {
        fixture_tick(&f, f.u.deadline - f.now);
        fixture_heartbeat_reply(&f, 2, 0);
        fixture_heartbeat_reply(&f, 3, 0);
    }
    ck_assert_uint_eq(f.trace_v[RAFT_TRACE_TRANSFER][1], 3);
    ck_assert_int_eq(fixture_propose(&f, 1), RAFT_OK);
    fixture_fini(&f);
}

TEST(a_leadership_transfer_without_a_target_picks_the_most_advanced_voter)
{
    lead_and_commit(5);
    fixture_propose(&f, 2);
    fixture_accept(&f, 4, 4);
    fixture_accept(&f, 3, 3);
    fixture_transfer(&f, 0);
    ck_assert_ptr_nonnull(SENT(RAFT_TIMEOUT_NOW, 4));
    fixture_fini(&f);
    lead_and_commit(3);
    ck_assert_int_eq(fixture_transfer(&f, 1), RAFT_INVALID); /* to itself */
    ck_assert_int_eq(fixture_transfer(&f, 99), RAFT_INVALID);
    ck_assert_int_eq(fixture_propose(&f, 1), RAFT_OK);
    fixture_fini(&f);
}

TEST(timeout_now_starts_an_election_immediately)
{
    setup(3, 2, 0, TERMS(1));
    fixture_heartbeat(&f, 2, 2, 0, 0, 0);
    struct raft_msg msg = { .type = RAFT_TIMEOUT_NOW, .from = 2, .term = 1 };
    fixture_recv(&f, msg, NO_TERMS); /* of an old leader */
    ck_assert_int_eq(f.u.role, RAFT_FOLLOWER);
    msg.term = 2;
    fixture_recv(&f, msg, NO_TERMS);
    ck_assert_int_eq(f.u.role, RAFT_CANDIDATE); /* without asking first */
    ck_assert(SENT(RAFT_VOTE, 2)->vote.transfer);
    ck_assert(!SENT(RAFT_VOTE, 2)->vote.pre);
    fixture_fini(&f);

    setup(3, 2, 0, TERMS(1));
    fixture_handle(&f, (struct raft_event){ .type = RAFT_DISK, .disk = { .stalled = true } });
    fixture_recv(&f, msg, NO_TERMS);
    ck_assert_int_eq(f.u.role, RAFT_FOLLOWER);
    fixture_fini(&f);
}
