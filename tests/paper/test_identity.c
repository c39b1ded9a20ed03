/* test_identity.c - whose disk counts: a cluster is born by all of its first members, the log records their
 * data directories, and nothing that another one says counts (RULE: identity; B37).  In neither paper nor
 * thesis, which take it that a server's disk outlives it. */
#include "tests/paper/bench.h"

#include <stdlib.h>

static struct bench b;

enum { LIFE = 100 }; /* server i has the life LIFE + i, and OTHER + i after its disk was lost */
enum { OTHER = 200 };

static void begin(uint32_t voters)
{
    bench_init(&b, voters, 0);
    b.members.bootstrapping = true;
    b.config.incarnation = LIFE + BENCH_SELF;
    bench_boot(&b, 0, 0, 0, NO_TERMS);
}

static void grant(raft_id from, raft_incarnation incarnation)
{
    struct raft_msg msg = { .type = RAFT_VOTE_REPLY, .from = from, .incarnation = incarnation, .term = b.u.term };
    msg.vote_reply.granted = true;
    msg.vote_reply.candidate = b.config.incarnation;
    bench_recv(&b, msg, NO_TERMS);
}

static void accept(raft_id from, raft_incarnation incarnation, raft_index match)
{
    struct raft_msg msg = { .type = RAFT_APPEND_REPLY, .from = from, .incarnation = incarnation, .term = b.u.term };
    msg.append_reply.ok = true;
    msg.append_reply.match = match;
    bench_recv(&b, msg, NO_TERMS);
}

/* Leads a cluster of three whose first entry is durable here. */
static void lead(void)
{
    begin(3);
    bench_become_candidate(&b);
    bench_persist(&b);
    grant(2, LIFE + 2);
    grant(3, LIFE + 3);
    ck_assert_int_eq(b.u.role, RAFT_LEADER);
    bench_persist(&b);
}

START_TEST(the_first_leader_needs_every_vote)
{
    begin(3);
    bench_become_candidate(&b);
    bench_persist(&b);
    grant(2, LIFE + 2);
    ck_assert_int_eq(b.u.role, RAFT_CANDIDATE);
    grant(3, LIFE + 3);
    ck_assert_int_eq(b.u.role, RAFT_LEADER);
    bench_fini(&b);
}
END_TEST

START_TEST(the_first_entry_records_whose_disks_count)
{
    begin(3);
    bench_become_candidate(&b);
    bench_persist(&b);
    grant(2, LIFE + 2);
    grant(3, LIFE + 3);
    ck_assert_uint_ne(b.u.what & RAFT_SAVE_MEMBERS, 0);
    ck_assert_uint_eq(b.u.save.first, 1);
    const struct raft_members *members = raft_members(b.raft, NULL, NULL);
    ck_assert(!members->bootstrapping);
    for (uint32_t i = 0; i < 3; i++)
        ck_assert_uint_eq(members->at[i].incarnation, LIFE + i + 1);
    bench_fini(&b);
}
END_TEST

START_TEST(another_disks_answers_count_for_nothing)
{
    lead();
    accept(2, OTHER + 2, 1);
    ck_assert_uint_eq(b.u.commit, 0);
    ck_assert_uint_eq(paper_progress(&b, 2).match, 0);
    accept(2, LIFE + 2, 1);
    ck_assert_uint_eq(b.u.commit, 1);
    bench_fini(&b);
}
END_TEST

START_TEST(who_has_lost_its_disk_never_stands)
{
    bench_init(&b, 3, 0);
    for (uint32_t i = 0; i < 3; i++)
        b.members.at[i].incarnation = LIFE + i + 1;
    b.config.incarnation = OTHER + BENCH_SELF;
    bench_boot(&b, 1, 0, 1, TERMS(1));
    bench_tick(&b, 500);
    ck_assert_int_eq(b.u.role, RAFT_FOLLOWER);
    ck_assert_uint_eq(b.u.n_msgs, 0);
    bench_fini(&b);
}
END_TEST

/* The candidate may have led this very term, and have lost its disk since. */
START_TEST(before_the_birth_a_vote_is_given_once)
{
    begin(3);
    bench_vote(&b, 2, 1, 0, 0);
    ck_assert(bench_sent(&b, RAFT_VOTE_REPLY, 2)->vote_reply.granted);
    bench_vote(&b, 2, 1, 0, 0);
    ck_assert(!bench_sent(&b, RAFT_VOTE_REPLY, 2)->vote_reply.granted);
    bench_vote(&b, 2, 2, 0, 0);
    ck_assert(bench_sent(&b, RAFT_VOTE_REPLY, 2)->vote_reply.granted);
    bench_fini(&b);
}
END_TEST

START_TEST(a_vote_counts_only_for_the_life_that_asked)
{
    begin(2);
    struct raft_msg msg = { .type = RAFT_VOTE, .from = 2, .incarnation = LIFE + 2, .term = 1 };
    bench_recv(&b, msg, NO_TERMS);
    ck_assert_uint_eq(bench_sent(&b, RAFT_VOTE_REPLY, 2)->vote_reply.candidate, LIFE + 2);

    bench_tick(&b, 500);
    grant(BENCH_SELF, LIFE + BENCH_SELF);
    msg = (struct raft_msg){ .type = RAFT_VOTE_REPLY, .from = 2, .incarnation = LIFE + 2, .term = 2 };
    msg.vote_reply.granted = true;
    msg.vote_reply.candidate = OTHER + BENCH_SELF;
    bench_recv(&b, msg, NO_TERMS);
    ck_assert_int_eq(b.u.role, RAFT_CANDIDATE);
    msg.vote_reply.candidate = LIFE + BENCH_SELF;
    bench_recv(&b, msg, NO_TERMS);
    ck_assert_int_eq(b.u.role, RAFT_LEADER);
    bench_fini(&b);
}
END_TEST

START_TEST(a_voter_to_be_must_have_answered)
{
    lead();
    accept(2, LIFE + 2, 1);
    ck_assert_uint_eq(b.u.commit, 1);
    struct raft_members wanted = *raft_members(b.raft, NULL, NULL);
    struct raft_event event = { .type = RAFT_CHANGE, .change.members = &wanted };
    wanted.at[wanted.n++] = (struct raft_member){ .id = 4 };
    ck_assert_int_eq(bench_step(&b, event), RAFT_OK);
    bench_persist(&b);
    accept(2, LIFE + 2, 2);
    wanted.at[3].voter = true;
    ck_assert_int_eq(bench_step(&b, event), RAFT_BUSY);
    accept(4, LIFE + 4, 2);
    ck_assert_int_eq(bench_step(&b, event), RAFT_OK);
    ck_assert_uint_eq(raft_members(b.raft, NULL, NULL)->at[3].incarnation, LIFE + 4);
    bench_fini(&b);
}
END_TEST

START_TEST(the_cluster_version_rises_in_one_entry_and_never_falls)
{
    lead();
    accept(2, LIFE + 2, 1);
    struct raft_members wanted = *raft_members(b.raft, NULL, NULL);
    struct raft_event event = { .type = RAFT_CHANGE, .change.members = &wanted };
    wanted.version = 2;
    ck_assert_int_eq(bench_step(&b, event), RAFT_OK);
    ck_assert(!raft_members(b.raft, NULL, NULL)->joint);
    ck_assert_uint_eq(raft_members(b.raft, NULL, NULL)->version, 2);
    bench_persist(&b);
    accept(2, LIFE + 2, 2);
    wanted.version = 1;
    ck_assert_int_eq(bench_step(&b, event), RAFT_INVALID);
    bench_fini(&b);
}
END_TEST

START_TEST(a_learner_with_a_new_disk_begins_anew)
{
    lead();
    accept(2, LIFE + 2, 1);
    struct raft_members wanted = *raft_members(b.raft, NULL, NULL);
    struct raft_event event = { .type = RAFT_CHANGE, .change.members = &wanted };
    wanted.at[wanted.n++] = (struct raft_member){ .id = 4 };
    bench_step(&b, event);
    accept(4, LIFE + 4, 2);
    ck_assert_uint_eq(paper_progress(&b, 4).match, 2);
    struct raft_msg msg = { .type = RAFT_HEARTBEAT_REPLY, .from = 4, .incarnation = OTHER + 4, .term = b.u.term };
    bench_recv(&b, msg, NO_TERMS);
    ck_assert_uint_eq(paper_progress(&b, 4).match, 0);
    bench_fini(&b);
}
END_TEST

int main(void)
{
    const struct TTest *const tests[] = { the_first_leader_needs_every_vote,
                                          the_first_entry_records_whose_disks_count,
                                          another_disks_answers_count_for_nothing,
                                          who_has_lost_its_disk_never_stands,
                                          before_the_birth_a_vote_is_given_once,
                                          a_vote_counts_only_for_the_life_that_asked,
                                          a_voter_to_be_must_have_answered,
                                          the_cluster_version_rises_in_one_entry_and_never_falls,
                                          a_learner_with_a_new_disk_begins_anew };
    return bench_main("raft, identity", tests, sizeof tests / sizeof tests[0]);
}
