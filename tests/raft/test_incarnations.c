/* test_incarnations.c - lost disks: all first members bootstrap a cluster together, the log records
 * their incarnations, and replies from any other incarnation are ignored (B37).  The paper and the
 * thesis assume that disks are never lost. */
#include "tests/raft/raft_fixture.h"
#include "tests/support/test.h"

#include <stdlib.h>

static struct fixture f;

enum {
    INCARNATION = 100
}; /* server i has the incarnation INCARNATION + i, and OTHER + i after its disk was lost */
enum { OTHER = 200 };

static void begin(uint32_t voters)
{
    fixture_init(&f, voters, 0);
    f.members.bootstrapping = true;
    f.config.incarnation = INCARNATION + FIXTURE_SELF;
    fixture_boot(&f, 0, 0, 0, NO_TERMS);
}

static void grant(raft_id from, raft_incarnation incarnation)
{
    struct raft_msg msg = {
        .type = RAFT_VOTE_REPLY, .from = from, .incarnation = incarnation, .term = f.u.term
    };
    msg.vote_reply.granted = true;
    msg.vote_reply.candidate = f.config.incarnation;
    fixture_recv(&f, msg, NO_TERMS);
}

static void accept(raft_id from, raft_incarnation incarnation, raft_index match)
{
    struct raft_msg msg = {
        .type = RAFT_APPEND_REPLY, .from = from, .incarnation = incarnation, .term = f.u.term
    };
    msg.append_reply.ok = true;
    msg.append_reply.match = match;
    fixture_recv(&f, msg, NO_TERMS);
}

static void answer_heartbeat(raft_id from, raft_incarnation incarnation, uint64_t round)
{
    struct raft_msg msg = {
        .type = RAFT_HEARTBEAT_REPLY, .from = from, .incarnation = incarnation, .term = f.u.term
    };
    msg.heartbeat_reply.round = round;
    msg.heartbeat_reply.promise_ms = 100;
    fixture_recv(&f, msg, NO_TERMS);
}

/* Leads a cluster of three whose first entry is durable here. */
static void lead(void)
{
    begin(3);
    fixture_become_candidate(&f);
    fixture_persist(&f);
    grant(2, INCARNATION + 2);
    grant(3, INCARNATION + 3);
    ck_assert_int_eq(f.u.role, RAFT_LEADER);
    fixture_persist(&f);
}

TEST(the_first_leader_needs_every_vote)
{
    begin(3);
    fixture_become_candidate(&f);
    fixture_persist(&f);
    grant(2, INCARNATION + 2);
    ck_assert_int_eq(f.u.role, RAFT_CANDIDATE);
    grant(3, INCARNATION + 3);
    ck_assert_int_eq(f.u.role, RAFT_LEADER);
    fixture_fini(&f);
}

TEST(the_first_entry_records_each_members_data_directory_id)
{
    begin(3);
    fixture_become_candidate(&f);
    fixture_persist(&f);
    grant(2, INCARNATION + 2);
    grant(3, INCARNATION + 3);
    ck_assert_uint_ne(f.u.what & RAFT_SAVE_MEMBERS, 0);
    ck_assert_uint_eq(f.u.save.first, 1);
    const struct raft_members *members = raft_members(f.raft, NULL, NULL);
    ck_assert(!members->bootstrapping);
    for (uint32_t i = 0; i < 3; i++)
        ck_assert_uint_eq(members->at[i].incarnation, INCARNATION + i + 1);
    fixture_fini(&f);
}

TEST(replies_from_a_recreated_data_directory_are_ignored)
{
    lead();
    accept(2, OTHER + 2, 1);
    ck_assert_uint_eq(f.u.commit, 0);
    ck_assert_uint_eq(fixture_progress(&f, 2).match, 0);
    accept(2, INCARNATION + 2, 1);
    ck_assert_uint_eq(f.u.commit, 1);
    fixture_fini(&f);
}

TEST(a_refusal_from_another_data_directory_changes_no_progress)
{
    lead();
    accept(2, INCARNATION + 2, 1);
    struct raft_msg refusal = {
        .type = RAFT_APPEND_REPLY, .from = 2, .incarnation = OTHER + 2, .term = f.u.term
    };
    refusal.append_reply.match = 1;
    fixture_recv(&f, refusal, NO_TERMS);
    ck_assert_uint_eq(fixture_progress(&f, 2).match, 1);
    ck_assert_uint_eq(f.u.n_msgs, 0);
    fixture_fini(&f);
}

/* The lost disk may have held a vote for a newer leader. */
TEST(a_heartbeat_reply_from_another_data_directory_confirms_no_read)
{
    lead();
    accept(2, INCARNATION + 2, 1);
    fixture_read(&f, 7);
    uint64_t round = fixture_sent(&f, RAFT_HEARTBEAT, 3)->heartbeat.round;
    answer_heartbeat(3, OTHER + 3, round);
    ck_assert_uint_eq(f.u.n_reads, 0);
    answer_heartbeat(3, INCARNATION + 3, round);
    ck_assert(f.u.n_reads == 1 && f.u.reads[0].ok);
    fixture_fini(&f);
}

TEST(a_question_from_another_data_directory_confirms_nothing)
{
    lead();
    accept(2, INCARNATION + 2, 1);
    struct raft_question question = { 3, OTHER + 3, f.u.term };
    ck_assert_uint_eq(raft_read_index_for(f.raft, question), 0);
    question.incarnation = INCARNATION + 3;
    ck_assert_uint_eq(raft_read_index_for(f.raft, question), 1);
    fixture_fini(&f);
}

TEST(a_heartbeat_reply_from_another_data_directory_gives_no_lease_and_is_no_contact)
{
    lead();
    accept(2, INCARNATION + 2, 1);
    fixture_tick(&f, 10);
    uint64_t round = fixture_sent(&f, RAFT_HEARTBEAT, 3)->heartbeat.round;
    answer_heartbeat(3, OTHER + 3, round);
    ck_assert_uint_eq(raft_lease(f.raft), 0);
    ck_assert_uint_lt(raft_quorum_contact(f.raft, f.now), f.now);
    answer_heartbeat(3, INCARNATION + 3, round);
    ck_assert_uint_gt(raft_lease(f.raft), f.now);
    ck_assert_uint_eq(raft_quorum_contact(f.raft, f.now), f.now);
    fixture_fini(&f);
}

TEST(a_higher_term_in_a_reply_from_another_data_directory_deposes_no_leader)
{
    const enum raft_msg_type types[] = { RAFT_VOTE_REPLY, RAFT_APPEND_REPLY, RAFT_HEARTBEAT_REPLY };
    for (size_t i = 0; i < sizeof types / sizeof *types; i++) {
        lead();
        struct raft_msg msg = { .type = types[i], .from = 2, .incarnation = OTHER + 2, .term = 5 };
        fixture_recv(&f, msg, NO_TERMS);
        ck_assert_int_eq(f.u.role, RAFT_LEADER);
        msg.incarnation = INCARNATION + 2;
        fixture_recv(&f, msg, NO_TERMS);
        ck_assert_int_eq(f.u.role, RAFT_FOLLOWER);
        fixture_fini(&f);
    }
}

/* Starts a member of a cluster whose log records the incarnations. */
static void restart(raft_incarnation own, bool pre_vote)
{
    fixture_init(&f, 3, 0);
    for (uint32_t i = 0; i < 3; i++)
        f.members.at[i].incarnation = INCARNATION + i + 1;
    f.config.incarnation = own;
    f.config.pre_vote = pre_vote;
    fixture_boot(&f, 1, 0, 1, TERMS(1));
}

TEST(votes_and_pre_votes_count_only_between_the_recorded_data_directories)
{
    restart(INCARNATION + FIXTURE_SELF, true);
    fixture_tick(&f, 500);
    struct raft_msg pre_vote = {
        .type = RAFT_VOTE_REPLY, .from = 2, .incarnation = OTHER + 2, .term = 2
    };
    pre_vote.vote_reply.pre = pre_vote.vote_reply.granted = true;
    pre_vote.vote_reply.candidate = f.config.incarnation;
    fixture_recv(&f, pre_vote, NO_TERMS);
    ck_assert_int_eq(f.u.role, RAFT_PRECANDIDATE);
    pre_vote.incarnation = INCARNATION + 2;
    pre_vote.vote_reply.candidate = OTHER + FIXTURE_SELF;
    fixture_recv(&f, pre_vote, NO_TERMS);
    ck_assert_int_eq(f.u.role, RAFT_PRECANDIDATE);
    pre_vote.vote_reply.candidate = f.config.incarnation;
    fixture_recv(&f, pre_vote, NO_TERMS);
    fixture_persist(&f);
    grant(2, OTHER + 2);
    ck_assert_int_eq(f.u.role, RAFT_CANDIDATE);
    grant(2, INCARNATION + 2);
    ck_assert_int_eq(f.u.role, RAFT_LEADER);
    fixture_fini(&f);
}

TEST(a_server_that_lost_its_disk_never_campaigns)
{
    restart(OTHER + FIXTURE_SELF, false);
    fixture_tick(&f, 500);
    ck_assert_int_eq(f.u.role, RAFT_FOLLOWER);
    ck_assert_uint_eq(f.u.n_msgs, 0);
    fixture_fini(&f);
}

/* The first leader may still lose the entry, and then needs this server's vote again. */
LOOP_TEST(an_uncommitted_first_entry_is_stored_only_on_the_disk_that_it_records, 0, 4)
{
    bool has_lost_disk = _i % 2 == 1;
    /* The log of a restored cluster begins after the backup's index. */
    raft_index base = _i < 2 ? 0 : 9;
    raft_term base_term = _i < 2 ? 0 : 1;
    fixture_init(&f, 3, 0);
    f.members.bootstrapping = true;
    f.config.incarnation = INCARNATION + FIXTURE_SELF;
    fixture_boot_compacted(&f, base_term, base, base_term, base, NO_TERMS);
    struct raft_members first = fixture_members("1v 2v 3v");
    for (uint32_t i = 0; i < first.n; i++)
        first.at[i].incarnation = (has_lost_disk ? OTHER : INCARNATION) + first.at[i].id;
    f.carried = &first;
    fixture_append(&f, 2, 2, base, base_term, TERMS(2), base);
    fixture_persist(&f);
    fixture_tick(&f, 500);
    fixture_vote(&f, 3, 5, base, base_term);
    ck_assert(fixture_sent(&f, RAFT_VOTE_REPLY, 3)->vote_reply.granted == has_lost_disk);
    fixture_fini(&f);
}

/* The candidate may have led this very term, and have lost its disk since. */
TEST(a_vote_is_not_repeated_during_bootstrap)
{
    begin(3);
    fixture_vote(&f, 2, 1, 0, 0);
    ck_assert(fixture_sent(&f, RAFT_VOTE_REPLY, 2)->vote_reply.granted);
    fixture_vote(&f, 2, 1, 0, 0);
    ck_assert(!fixture_sent(&f, RAFT_VOTE_REPLY, 2)->vote_reply.granted);
    fixture_vote(&f, 2, 2, 0, 0);
    ck_assert(fixture_sent(&f, RAFT_VOTE_REPLY, 2)->vote_reply.granted);
    fixture_fini(&f);
}

TEST(a_vote_counts_only_for_the_data_directory_that_requested_it)
{
    begin(2);
    struct raft_msg msg = {
        .type = RAFT_VOTE, .from = 2, .incarnation = INCARNATION + 2, .term = 1
    };
    fixture_recv(&f, msg, NO_TERMS);
    ck_assert_uint_eq(fixture_sent(&f, RAFT_VOTE_REPLY, 2)->vote_reply.candidate, INCARNATION + 2);

    fixture_tick(&f, 500);
    grant(FIXTURE_SELF, INCARNATION + FIXTURE_SELF);
    msg = (struct raft_msg){
        .type = RAFT_VOTE_REPLY, .from = 2, .incarnation = INCARNATION + 2, .term = 2
    };
    msg.vote_reply.granted = true;
    msg.vote_reply.candidate = OTHER + FIXTURE_SELF;
    fixture_recv(&f, msg, NO_TERMS);
    ck_assert_int_eq(f.u.role, RAFT_CANDIDATE);
    msg.vote_reply.candidate = INCARNATION + FIXTURE_SELF;
    fixture_recv(&f, msg, NO_TERMS);
    ck_assert_int_eq(f.u.role, RAFT_LEADER);
    fixture_fini(&f);
}

TEST(a_new_voter_must_have_replied_first)
{
    lead();
    accept(2, INCARNATION + 2, 1);
    ck_assert_uint_eq(f.u.commit, 1);
    struct raft_members wanted = *raft_members(f.raft, NULL, NULL);
    struct raft_event event = { .type = RAFT_CHANGE, .change.members = &wanted };
    wanted.at[wanted.n++] = (struct raft_member){ .id = 4 };
    ck_assert_int_eq(fixture_handle(&f, event), RAFT_OK);
    fixture_persist(&f);
    accept(2, INCARNATION + 2, 2);
    wanted.at[3].voter = true;
    ck_assert_int_eq(fixture_handle(&f, event), RAFT_BUSY);
    accept(4, INCARNATION + 4, 2);
    ck_assert_int_eq(fixture_handle(&f, event), RAFT_OK);
    ck_assert_uint_eq(raft_members(f.raft, NULL, NULL)->at[3].incarnation, INCARNATION + 4);
    fixture_fini(&f);
}

TEST(the_cluster_version_rises_in_one_entry_and_never_falls)
{
    lead();
    accept(2, INCARNATION + 2, 1);
    struct raft_members wanted = *raft_members(f.raft, NULL, NULL);
    struct raft_event event = { .type = RAFT_CHANGE, .change.members = &wanted };
    wanted.version = 2;
    ck_assert_int_eq(fixture_handle(&f, event), RAFT_OK);
    ck_assert(!raft_members(f.raft, NULL, NULL)->joint);
    ck_assert_uint_eq(raft_members(f.raft, NULL, NULL)->version, 2);
    fixture_persist(&f);
    accept(2, INCARNATION + 2, 2);
    wanted.version = 1;
    ck_assert_int_eq(fixture_handle(&f, event), RAFT_INVALID);
    fixture_fini(&f);
}

TEST(progress_is_reset_for_a_learner_with_a_new_disk)
{
    lead();
    accept(2, INCARNATION + 2, 1);
    struct raft_members wanted = *raft_members(f.raft, NULL, NULL);
    struct raft_event event = { .type = RAFT_CHANGE, .change.members = &wanted };
    wanted.at[wanted.n++] = (struct raft_member){ .id = 4 };
    fixture_handle(&f, event);
    accept(4, INCARNATION + 4, 2);
    ck_assert_uint_eq(fixture_progress(&f, 4).match, 2);
    struct raft_msg msg = {
        .type = RAFT_HEARTBEAT_REPLY, .from = 4, .incarnation = OTHER + 4, .term = f.u.term
    };
    fixture_recv(&f, msg, NO_TERMS);
    ck_assert_uint_eq(fixture_progress(&f, 4).match, 0);
    fixture_fini(&f);
}
