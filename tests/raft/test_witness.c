/* test_witness.c - one test for each sentence of the rules of "The witness" in
 * docs/internals/MEMBERSHIP.md. */
#include "tests/raft/raft_fixture.h"
#include "tests/support/test.h"

enum { TIMEOUT_MS = 200, HEARTBEAT_MS = 10 };

static struct fixture f;

static void start_witness(struct raft_position mark)
{
    fixture_init(&f, 3, 0);
    f.config.witness = f.members.at[0].witness = true;
    f.mark = mark;
    fixture_boot(&f, 2, 0, 0, NO_TERMS);
}

static enum raft_status receive_mark(raft_term term, raft_index index)
{
    return fixture_recv(
        &f, (struct raft_msg){ .type = RAFT_MARK, .from = 2, .term = term, .mark.index = index },
        NO_TERMS);
}

/* The pre-vote and the vote must agree. */
static bool votes_for(raft_index last, raft_term last_term)
{
    fixture_tick(&f, TIMEOUT_MS);
    fixture_pre_vote(&f, 3, f.u.term + 5, last, last_term);
    bool granted = fixture_sent(&f, RAFT_VOTE_REPLY, 3)->vote_reply.granted;
    fixture_vote(&f, 3, f.u.term + 5, last, last_term);
    ck_assert(fixture_sent(&f, RAFT_VOTE_REPLY, 3)->vote_reply.granted == granted);
    return granted;
}

/* In the last step; 0: none. */
static raft_index mark_to(raft_id witness)
{
    const struct raft_msg *msg = fixture_sent(&f, RAFT_MARK, witness);
    return msg != NULL ? msg->mark.index : 0;
}

static void store(uint32_t entries)
{
    fixture_propose(&f, entries);
    fixture_persist(&f);
}

/* Server 2 is gone, and entry 3 is marked. */
static void lead_with_marks(void)
{
    fixture_lead(&f, "1v 2v 3vw");
    fixture_unreachable(&f, 2);
    store(1);
    ck_assert_uint_eq(mark_to(3), 3);
}

TEST(rule_1_it_votes_only_for_a_log_that_reaches_its_mark)
{
    start_witness((struct raft_position){ 6, 2 });
    ck_assert(!votes_for(5, 2));
    ck_assert(!votes_for(9, 1));
    ck_assert(votes_for(6, 2));
    ck_assert(votes_for(4, 3));
    fixture_fini(&f);
}

TEST(rule_2_a_mark_is_durable_before_it_is_acknowledged)
{
    start_witness((struct raft_position){ 0 });
    fixture_heartbeat(&f, 2, 2, 1, 2, 1);
    fixture_heartbeat(&f, 2, 2, 6, 2, 2); /* only in memory */
    receive_mark(2, 6);
    raft_ticket ticket = f.u.ticket;
    ck_assert(f.u.what & RAFT_SAVE_MARK);
    for (int i = 0; i < 2; i++, receive_mark(2, 6)) {
        ck_assert_uint_eq(fixture_sent(&f, RAFT_APPEND_REPLY, 2)->append_reply.match, 6);
        ck_assert_uint_eq(fixture_sent(&f, RAFT_APPEND_REPLY, 2)->after, ticket);
    }
    fixture_fini(&f);
}

TEST(rule_2_the_mark_never_falls)
{
    start_witness((struct raft_position){ 6, 2 });
    receive_mark(2, 4);
    receive_mark(1, 9);
    ck_assert_uint_eq(f.u.n_msgs, 0);
    fixture_heartbeat(&f, 2, 3, 3, 2, 1);
    ck_assert(!votes_for(5, 2));
    fixture_fini(&f);
}

/* A new leader has replaced the entries after index 4, which were never committed. */
TEST(rule_2_a_mark_of_a_later_term_is_higher_even_with_a_lower_index)
{
    start_witness((struct raft_position){ 9, 2 });
    receive_mark(3, 5);
    ck_assert(f.u.what & RAFT_SAVE_MARK);
    ck_assert(!votes_for(9, 2));
    ck_assert(votes_for(5, 3));
    fixture_fini(&f);
}

TEST(rule_2_a_mark_of_an_earlier_term_is_lower_even_with_a_higher_index)
{
    start_witness((struct raft_position){ 5, 2 });
    fixture_heartbeat(&f, 2, 3, 9, 1, 1);
    ck_assert(!votes_for(9, 1));
    fixture_fini(&f);
}

TEST(rule_2_it_keeps_its_promise_like_any_follower)
{
    start_witness((struct raft_position){ 0 });
    f.config.check_quorum = true;
    fixture_boot(&f, 0, 0, 0, NO_TERMS);
    fixture_heartbeat(&f, 2, 2, 0, 0, 1);
    ck_assert_uint_eq(fixture_sent(&f, RAFT_HEARTBEAT_REPLY, 2)->heartbeat_reply.promise_ms, 100);
    fixture_vote(&f, 3, 3, 9, 2);
    ck_assert_uint_eq(f.u.term, 2);
    fixture_fini(&f);
}

TEST(rule_3_only_an_entry_that_the_mark_would_commit_is_marked)
{
    fixture_lead(&f, "1v 2v 3v 4v 5vw");
    fixture_unreachable(&f, 3);
    fixture_unreachable(&f, 4);
    store(2);
    ck_assert_uint_eq(mark_to(5), 0);
    fixture_accept(&f, 2, 3);
    ck_assert_uint_eq(mark_to(5), 3);
    ck_assert_int_eq(fixture_accept(&f, 5, 4), RAFT_INVALID);
    ck_assert_uint_eq(f.u.commit, 2);
    fixture_accept(&f, 5, 3);
    ck_assert_uint_eq(f.u.commit, 3);
    fixture_fini(&f);
}

TEST(rule_3_no_entry_of_an_older_term_is_marked)
{
    fixture_init(&f, 3, 0);
    f.members.at[2].witness = true;
    fixture_boot(&f, 1, 0, 0, TERMS(1, 1));
    fixture_become_leader(&f);
    fixture_accept(&f, 2, 2);
    fixture_unreachable(&f, 2);
    ck_assert_uint_eq(mark_to(3), 0);
    fixture_persist(&f);
    ck_assert_uint_eq(mark_to(3), 3);
    fixture_fini(&f);
}

TEST(rule_3_a_joint_configuration_needs_both_witnesses)
{
    fixture_lead(&f, "1v 2v 3vw 4w");
    fixture_unreachable(&f, 2);
    ck_assert_int_eq(fixture_change(&f, "1v 2v 4vw"), RAFT_OK);
    fixture_persist(&f);
    ck_assert(mark_to(3) == 3 && mark_to(4) == 3);
    fixture_accept(&f, 4, 3);
    ck_assert_uint_eq(f.u.commit, 2);
    fixture_accept(&f, 3, 3);
    fixture_must_use(&f, "1v 2v 4vw", 4);
    ck_assert_uint_eq(fixture_count(&f, RAFT_APPEND), 0);
    fixture_fini(&f);
}

TEST(rule_4_nothing_is_marked_while_the_other_node_makes_progress)
{
    fixture_lead(&f, "1v 2v 3vw");
    store(10);
    for (raft_index match = 3; match <= 12; match++) {
        fixture_tick(&f, TIMEOUT_MS - 1);
        ck_assert(mark_to(3) == 0 && !f.u.fewer_copies);
        fixture_accept(&f, 2, match);
    }
    fixture_read(&f, 1);
    ck_assert_ptr_null(fixture_sent(&f, RAFT_HEARTBEAT, 3));
    fixture_fini(&f);
}

TEST(rule_4_a_node_that_answers_but_stores_nothing_is_bypassed)
{
    fixture_lead(&f, "1v 2v 3vw");
    store(1);
    fixture_tick(&f, TIMEOUT_MS - 1);
    fixture_heartbeat_reply(&f, 2, 1);
    fixture_tick(&f, 1);
    ck_assert_uint_eq(mark_to(3), 3);
    fixture_read(&f, 1);
    ck_assert(fixture_sent(&f, RAFT_HEARTBEAT, 2)->heartbeat.bypassed);
    ck_assert(fixture_sent(&f, RAFT_HEARTBEAT, 3)->heartbeat.fewer_copies);
    fixture_fini(&f);
}

TEST(rule_4_marks_stop_when_the_node_has_caught_up)
{
    lead_with_marks();
    store(1);
    fixture_accept(&f, 2, 3);
    store(1);
    ck_assert_uint_eq(mark_to(3), 0);
    ck_assert_msg(f.u.fewer_copies, "the node has not passed the last mark");
    fixture_accept(&f, 2, 4);
    ck_assert(!f.u.fewer_copies);
    fixture_fini(&f);
}

/* In each period, server 2 stores ten entries and the leader `added` more. */
TEST(rule_4_marks_stop_for_a_steady_node_that_does_not_catch_up)
{
    const struct {
        uint32_t period_ms, added;
        bool marks;
    } cases[] = { { TIMEOUT_MS / 2, 10, false },
                  { TIMEOUT_MS / 2, 8, true },
                  { TIMEOUT_MS, 10, true } };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        lead_with_marks();
        store(100);
        fixture_tick(&f, TIMEOUT_MS);
        for (raft_index match = 10; match <= 200; match += 10) {
            fixture_tick(&f, cases[i].period_ms);
            fixture_accept(&f, 2, match);
            store(cases[i].added);
        }
        ck_assert_msg((mark_to(3) != 0) == cases[i].marks, "case %zu", i);
        fixture_fini(&f);
    }
}

TEST(rule_5_without_a_leader_it_stores_its_mark_when_due_or_when_it_refuses)
{
    start_witness((struct raft_position){ 0 });
    fixture_heartbeat(&f, 2, 2, 1, 2, 1);
    fixture_heartbeat(&f, 2, 2, 6, 2, 2);
    fixture_tick(&f, RAFT_MARK_SAVE_MS);
    ck_assert(f.u.what & RAFT_SAVE_MARK);
    fixture_heartbeat(&f, 2, 2, 9, 2, 3);
    fixture_tick(&f, TIMEOUT_MS);
    ck_assert_uint_eq(f.u.ticket, 0);
    fixture_pre_vote(&f, 3, 3, 9, 2);
    ck_assert_uint_eq(f.u.ticket, 0);
    fixture_pre_vote(&f, 3, 3, 8, 2);
    ck_assert(f.u.what & RAFT_SAVE_MARK);
    fixture_fini(&f);
}

/* In the first case the save is due.  In the second, only the new mark refuses a candidate. */
LOOP_TEST(rule_5_it_stores_a_mark_of_a_later_term_even_with_a_lower_index, 0, 2)
{
    start_witness((struct raft_position){ 0 });
    receive_mark(2, 9);
    fixture_heartbeat(&f, 2, 4, 5, 4, 1);
    ck_assert(!(f.u.what & RAFT_SAVE_MARK));
    if (_i == 0)
        fixture_tick(&f, RAFT_MARK_SAVE_MS);
    else
        fixture_pre_vote(&f, 3, 5, 7, 3);
    ck_assert(f.u.what & RAFT_SAVE_MARK);
    fixture_fini(&f);
}

TEST(rule_5_it_refuses_an_old_copy_and_writes_once_a_minute)
{
    uint32_t writes = 0;
    start_witness((struct raft_position){ 0 });
    for (raft_index commit = 1; commit <= 180; commit++, f.now += 1000) {
        fixture_heartbeat(&f, 2, 2, commit, 2, commit);
        writes += f.u.ticket != 0;
        ck_assert_uint_eq(fixture_sent(&f, RAFT_HEARTBEAT_REPLY, 2)->after, 0);
    }
    ck_assert_uint_eq(writes, 3);
    ck_assert(!votes_for(179, 2));
    ck_assert(votes_for(180, 2));
    fixture_fini(&f);
}

TEST(a_lost_mark_is_repeated)
{
    lead_with_marks();
    fixture_tick(&f, HEARTBEAT_MS);
    fixture_heartbeat_reply(&f, 3, 1);
    ck_assert_uint_eq(mark_to(3), 3);
    fixture_fini(&f);
}

TEST(a_witness_never_campaigns_and_takes_no_data)
{
    start_witness((struct raft_position){ 0 });
    fixture_tick(&f, 10 * TIMEOUT_MS);
    fixture_recv(&f, (struct raft_msg){ .type = RAFT_TIMEOUT_NOW, .from = 2, .term = 2 }, NO_TERMS);
    ck_assert_int_eq(f.u.role, RAFT_FOLLOWER);
    ck_assert_int_eq(fixture_append(&f, 2, 2, 0, 0, TERMS(2), 0), RAFT_INVALID);
    ck_assert_int_eq(fixture_snapshot(&f, 2, 2, 5, 2), RAFT_INVALID);
    fixture_fini(&f);
}

TEST(the_kinds_of_members_are_not_interchangeable)
{
    fixture_lead(&f, "1v 2v 3vw");
    ck_assert_int_eq(receive_mark(3, 9), RAFT_INVALID);
    ck_assert_int_eq(fixture_transfer(&f, 3), RAFT_INVALID);
    ck_assert_int_eq(fixture_change(&f, "3vw"), RAFT_INVALID);
    ck_assert_int_eq(fixture_change(&f, "1v 2v 3vw 4vw"), RAFT_INVALID);
    ck_assert_int_eq(fixture_change(&f, "1v 3v"), RAFT_INVALID);
    ck_assert_int_eq(fixture_change(&f, "1v 2vw"), RAFT_INVALID);
    fixture_fini(&f);
}
