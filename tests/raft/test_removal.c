/* test_removal.c - a leader during membership changes: its own removal (§6), learners (thesis
 * 4.2.1), removed servers, CheckQuorum, reads and transfers. */
#include "tests/raft/raft_fixture.h"
#include "tests/support/test.h"

#include <stdlib.h>
#include <string.h>

#define SENT(type, to) fixture_sent(&f, type, to)

static struct fixture f;

static void persist_and_accept(raft_id first, raft_id second, raft_index match)
{
    fixture_persist(&f);
    fixture_accept(&f, first, match);
    if (second != 0 && f.u.role == RAFT_LEADER)
        fixture_accept(&f, second, match);
}

/* Time passes while these answer every heartbeat. */
static void pass(raft_msec ms, raft_id first, raft_id second)
{
    for (raft_msec end = f.now + ms; f.now < end;) {
        fixture_tick(&f, 10);
        if (first != 0)
            fixture_heartbeat_reply(&f, first, 0);
        if (second != 0)
            fixture_heartbeat_reply(&f, second, 0);
    }
}

/* ---- the leader itself */

/* "there will be a period of time (while it is committing C_new) when the leader is managing a
 * cluster that does not include itself; it replicates log entries but does not count itself in
 * majorities", "the leader steps down ... once it has committed the C_new log entry", §6; B36 */
TEST(a_removed_leader_leads_until_its_removal_is_committed)
{
    fixture_lead(&f, "1v 2v 3v");
    fixture_change(&f, "2v 3v 4v");
    fixture_must_use(&f, "1ox 2vo 3vo 4v", 3);
    persist_and_accept(2, 0, 3); /* old: 1 2; new: only 2 */
    ck_assert_uint_eq(f.u.commit, 2);
    fixture_accept(&f, 3, 3);
    fixture_must_use(&f, "2v 3v 4v", 4);
    ck_assert_int_eq(f.u.role, RAFT_LEADER);
    ck_assert_int_eq(fixture_propose(&f, 1), RAFT_OK); /* it keeps serving */
    persist_and_accept(2, 0, 5);
    ck_assert_uint_eq(f.u.commit, 3); /* 1 and 2 are no majority of 2 3 4 */
    fixture_accept(&f, 3, 4);
    ck_assert_uint_eq(f.u.commit, 4);
    ck_assert_int_eq(f.u.role, RAFT_FOLLOWER);
    ck_assert_uint_eq(f.trace_v[RAFT_TRACE_STEP_DOWN][0], RAFT_STEP_DOWN_REMOVED);
    for (raft_id id = 2; id <= 4; id++) /* they need not find out */
        ck_assert_uint_eq(SENT(RAFT_HEARTBEAT, id)->heartbeat.commit, 4);
    ck_assert_ptr_nonnull(
        SENT(RAFT_TIMEOUT_NOW, 2)); /* the most advanced voter campaigns at once */
    ck_assert_uint_eq(fixture_count(&f, RAFT_TIMEOUT_NOW), 1);
    fixture_tick(&f, 5000);
    ck_assert_int_eq(f.u.role, RAFT_FOLLOWER);
    fixture_fini(&f);
}

/* Thesis 4.2.2, figure 4.6: only the leader that leaves has the entry by which it does.  The others
 * cannot be elected, its log is longer; so it campaigns, and does not count its own vote. */
TEST(a_server_being_removed_campaigns_until_its_removal_is_committed)
{
    const char *new[] = { "2v", "1 2v", "2v 3v" };
    for (size_t i = 0; i < 3; i++) {
        fixture_init(&f, 2, 0);
        fixture_boot(&f, 1, 0, 1, TERMS(1));
        fixture_append_members(&f, 2, 2, 1, 1,
                               i == 0   ? "1ox 2vo"
                               : i == 1 ? "1o 2vo"
                                        : "1ox 2vo 3v",
                               1);
        fixture_append_members(&f, 2, 2, 2, 2, new[i], 2);
        fixture_become_candidate(&f);
        fixture_persist(&f);
        ck_assert_int_eq(f.u.role, RAFT_CANDIDATE);
        if (i == 2)
            fixture_grant(&f, 3, 3);
        ck_assert_int_eq(f.u.role, RAFT_CANDIDATE);
        fixture_grant(&f, 2, 3);
        ck_assert_int_eq(f.u.role, RAFT_LEADER);
        persist_and_accept(2, i == 2 ? 3 : 0, 4);
        ck_assert_uint_eq(f.u.commit, 4);
        ck_assert_int_eq(f.u.role, RAFT_FOLLOWER);
        fixture_tick(&f, 5000); /* now it is committed */
        ck_assert_int_eq(f.u.role, RAFT_FOLLOWER);
        fixture_fini(&f);
    }
}

/* B27: a leader that becomes a learner in a cluster of two commits nothing by itself. */
TEST(a_demoted_leader_does_not_count_itself)
{
    fixture_lead(&f, "1v 2v");
    fixture_change(&f, "1 2v");
    fixture_must_use(&f, "1o 2vo", 3);
    persist_and_accept(2, 0, 3);
    fixture_must_use(&f, "1 2v", 4);
    fixture_persist(&f);
    ck_assert_uint_eq(f.u.commit, 3);
    ck_assert_int_eq(f.u.role, RAFT_LEADER);
    fixture_accept(&f, 2, 4);
    ck_assert_uint_eq(f.u.commit, 4);
    ck_assert_int_eq(f.u.role, RAFT_FOLLOWER);
    fixture_fini(&f);
}

TEST(a_removed_leader_left_with_learners_transfers_leadership)
{
    fixture_lead(&f, "1v 2 3");
    ck_assert_int_eq(fixture_change(&f, "2v 3"), RAFT_OK);
    persist_and_accept(3, 0, 3);
    ck_assert_uint_eq(f.u.commit, 2); /* 3 is a learner */
    fixture_accept(&f, 2, 3);
    fixture_must_use(&f, "2v 3", 4);
    persist_and_accept(3, 2, 4);
    ck_assert_int_eq(f.u.role, RAFT_FOLLOWER);
    ck_assert_ptr_nonnull(SENT(RAFT_TIMEOUT_NOW, 2));
    fixture_fini(&f);
}

/* ---- learners */

TEST(learners_are_added_and_removed_with_one_entry)
{
    fixture_lead(&f, "1v 2v 3v");
    ck_assert_int_eq(fixture_change(&f, "1v 2v 3v 4 5"), RAFT_OK);
    fixture_must_use(&f, "1v 2v 3v 4 5", 3);
    persist_and_accept(4, 5, 3);
    ck_assert_uint_eq(f.u.commit, 2); /* learners do not count */
    fixture_accept(&f, 2, 3);
    ck_assert_uint_eq(f.u.commit, 3);
    fixture_must_use(&f, "1v 2v 3v 4 5", 3); /* B35: the core never promotes by itself */
    ck_assert_uint_eq(raft_last_index(f.raft), 3);
    ck_assert_int_eq(fixture_change(&f, "1v 2v 3v 5 6"), RAFT_OK);
    fixture_must_use(&f, "1v 2v 3v 5 6", 4);
    fixture_fini(&f);
}

TEST(a_promotion_goes_through_a_joint_configuration)
{
    fixture_lead(&f, "1v 2v 3v 4");
    ck_assert_int_eq(fixture_change(&f, "1v 2v 3v 4v"), RAFT_OK);
    fixture_must_use(&f, "1vo 2vo 3vo 4v", 3);
    persist_and_accept(2, 0, 3);
    ck_assert_uint_eq(f.u.commit, 2); /* new: 3 of 4 */
    fixture_accept(&f, 4, 3);
    fixture_must_use(&f, "1v 2v 3v 4v", 4);
    fixture_fini(&f);
}

/* ---- what is known of each moves with it */

TEST(follower_progress_survives_a_membership_change)
{
    fixture_lead(&f, "1v 2v 3v 4");
    fixture_heartbeat_reply(&f, 3, 0);
    raft_msec heard = f.now;
    fixture_tick(&f, 5);
    fixture_change(&f, "1v 5v 3v");
    fixture_must_use(&f, "1vo 2ox 3vo 4x 5v", 3);
    ck_assert_uint_eq(fixture_progress(&f, 3).match, 2);
    ck_assert_uint_eq(fixture_progress(&f, 3).last_contact, heard);
    ck_assert(!fixture_progress(&f, 3).probing);
    ck_assert_uint_eq(fixture_progress(&f, 5).match, 0);
    ck_assert_uint_eq(fixture_progress(&f, 5).last_contact, 0);
    ck_assert(fixture_progress(&f, 5).probing);
    persist_and_accept(3, 2, 3);
    fixture_refuse(&f, 5, 2, 0, 0); /* it has nothing */
    ck_assert_uint_eq(SENT(RAFT_APPEND, 5)->append.prev, 0);
    ck_assert_uint_eq(SENT(RAFT_APPEND, 5)->append.n, 4);
    fixture_accept(&f, 5, 4);
    fixture_must_use(&f, "1v 3v 5v", 4);
    ck_assert_uint_eq(fixture_progress(&f, 3).match,
                      3); /* slots 2 and 4 belong to other servers now */
    ck_assert_uint_eq(fixture_progress(&f, 5).match, 4);
    ck_assert_uint_eq(fixture_progress(&f, 1).match, 3);
    fixture_fini(&f);
}

/* ---- removed servers */

TEST(a_removed_server_receives_its_removal)
{
    fixture_lead(&f, "1v 2v 3v");
    fixture_change(&f, "1v 2v");
    persist_and_accept(2, 3, 3);
    fixture_must_use(&f, "1v 2v", 4);
    ck_assert_uint_eq(fixture_progress(&f, 3).id, 0);
    pass(1000, 2, 3); /* not committed: however long that takes */
    fixture_tick(&f, 10);
    ck_assert_ptr_nonnull(SENT(RAFT_HEARTBEAT, 3));
    persist_and_accept(2, 0, 4);
    ck_assert_uint_eq(f.u.commit, 4);
    fixture_tick(&f, 10);
    ck_assert_uint_eq(SENT(RAFT_HEARTBEAT, 3)->heartbeat.commit, 4);
    fixture_accept(&f, 3, 3); /* it lacks the entry that removed it, and gets it */
    fixture_refuse(&f, 3, 4, 3, 2);
    ck_assert_uint_eq(SENT(RAFT_APPEND, 3)->append.prev, 3);
    ck_assert_uint_eq(SENT(RAFT_APPEND, 3)->append.n, 1);
    pass(1000, 2, 0);
    fixture_tick(&f, 10);
    ck_assert_ptr_nonnull(SENT(RAFT_HEARTBEAT, 2));
    ck_assert_ptr_null(SENT(RAFT_HEARTBEAT, 3)); /* it had its time */
    fixture_handle(&f, (struct raft_event){ .type = RAFT_UNREACHABLE, .unreachable = { 3 } });
    ck_assert_int_eq(f.status, RAFT_OK);
    fixture_accept(&f, 3, 4);
    ck_assert_int_eq(f.status, RAFT_OK);
    fixture_fini(&f);
}

TEST(a_removed_server_does_not_count_for_the_quorum)
{
    fixture_lead(&f, "1v 2v 3v 4v 5v");
    fixture_change(&f, "1v 2v 3v");
    fixture_persist(&f);
    for (raft_id id = 2; id <= 5; id++)
        fixture_accept(&f, id, 3);
    fixture_must_use(&f, "1v 2v 3v", 4);
    fixture_persist(&f);
    fixture_accept(&f, 4, 4);
    fixture_accept(&f, 5, 4);
    ck_assert_uint_eq(f.u.commit, 3);
    fixture_read(&f, 7);
    uint64_t round = SENT(RAFT_HEARTBEAT, 2)->heartbeat.round;
    fixture_heartbeat_reply(&f, 4, round);
    fixture_heartbeat_reply(&f, 5, round);
    ck_assert_uint_eq(f.u.n_reads, 0);
    /* its later term does not depose the leader */
    struct raft_msg later = { .type = RAFT_HEARTBEAT_REPLY, .from = 4, .term = 9 };
    ck_assert_int_eq(fixture_recv(&f, later, NO_TERMS), RAFT_OK);
    ck_assert_int_eq(f.u.role, RAFT_LEADER);
    ck_assert_uint_eq(f.u.term, 2);
    fixture_heartbeat_reply(&f, 2, round);
    ck_assert_uint_eq(f.u.n_reads, 1);
    fixture_fini(&f);
}

/* Another leader began the change; the one that finishes it informs the removed server. */
TEST(a_new_leader_replicates_to_removed_servers)
{
    fixture_init(&f, 3, 0);
    fixture_boot(&f, 1, 0, 1, TERMS(1));
    fixture_append_members(&f, 2, 2, 1, 1, "1vo 2vo 3ox", 1);
    fixture_append_members(&f, 2, 2, 2, 2, "1v 2v", 2);
    fixture_become_candidate(&f);
    ck_assert_ptr_null(SENT(RAFT_VOTE, 3)); /* it has no vote */
    fixture_persist(&f);
    fixture_grant(&f, 2, f.u.term);
    ck_assert_int_eq(f.u.role, RAFT_LEADER);
    ck_assert_ptr_nonnull(SENT(RAFT_APPEND, 3));
    fixture_fini(&f);
}

/* ---- non-members */

TEST(a_new_member_follows_an_unknown_leader)
{
    fixture_init(&f, 3, 0);
    f.config.self = 1;
    f.members = fixture_members("");
    fixture_boot(&f, 0, 0, 0, NO_TERMS);
    fixture_tick(&f, 0);
    fixture_heartbeat(&f, 8, 3, 0, 0, 0);
    ck_assert_ptr_nonnull(SENT(RAFT_HEARTBEAT_REPLY, 8));
    fixture_append_members(&f, 8, 3, 0, 0, "8v 9v 1", 0);
    ck_assert(SENT(RAFT_APPEND_REPLY, 8)->append_reply.ok);
    fixture_must_use(&f, "8v 9v 1", 1);
    fixture_fini(&f);
}

TEST(replies_from_non_members_are_ignored)
{
    fixture_lead(&f, "1v 2v 3v");
    fixture_propose(&f, 1);
    fixture_persist(&f);
    enum raft_msg_type types[] = { RAFT_VOTE_REPLY, RAFT_APPEND_REPLY, RAFT_HEARTBEAT_REPLY };
    for (raft_term term = 1; term <= 9; term++) {
        for (size_t i = 0; i < 3; i++) {
            struct raft_msg msg = { .type = types[i], .from = 77, .term = term };
            if (types[i] == RAFT_APPEND_REPLY) {
                msg.append_reply.ok = true;
                msg.append_reply.match = 3;
            }
            ck_assert_int_eq(fixture_recv(&f, msg, NO_TERMS), RAFT_OK);
            ck_assert_uint_eq(f.u.term, 2);
            ck_assert_uint_eq(f.u.commit, 2);
            ck_assert_uint_eq(f.u.n_msgs, 0);
        }
    }
    fixture_fini(&f);
}

/* ---- the check of the quorum */

TEST(check_quorum_needs_both_majorities)
{
    for (int gone = 0; gone <= 1; gone++) {
        fixture_lead(&f, "1v 2v 3v");
        f.config.check_quorum = true;
        fixture_boot(&f, 1, 0, 1, TERMS(1));
        fixture_become_leader(&f);
        persist_and_accept(2, 3, 2);
        fixture_change(&f, "1v 4v 5v");
        pass(100, 0, 0);
        ck_assert_int_eq(f.u.role, RAFT_LEADER); /* new members have had no time to reply */
        pass(1000, 2, 4);
        ck_assert_int_eq(f.u.role, RAFT_LEADER);
        pass(300, gone ? 2 : 4, gone ? 3 : 5);
        ck_assert_int_eq(f.u.role, RAFT_FOLLOWER);
        fixture_fini(&f);
    }
}

TEST(the_last_quorum_contact_needs_both_majorities)
{
    fixture_lead(&f, "1v 2v 3v");
    fixture_tick(&f, 5);
    fixture_heartbeat_reply(&f, 2, 0);
    raft_msec old = f.now;
    ck_assert_uint_eq(raft_quorum_contact(f.raft, f.now), old);
    fixture_change(&f, "1v 4v 5v");
    ck_assert_uint_eq(raft_quorum_contact(f.raft, f.now), 0); /* no new member has replied yet */
    fixture_tick(&f, 3);
    fixture_heartbeat_reply(&f, 4, 0);
    ck_assert_uint_eq(raft_quorum_contact(f.raft, f.now + 7), old);
    fixture_heartbeat_reply(&f, 3, 0);
    ck_assert_uint_eq(raft_quorum_contact(f.raft, f.now + 7), f.now);
    fixture_become_follower_of(&f, 2, 9);
    ck_assert_uint_eq(raft_quorum_contact(f.raft, f.now), 0);
    fixture_fini(&f);
}

/* ---- reads */

/* B34: rounds are counted under the configuration in use when they are. */
TEST(read_index_quorums_use_the_current_configuration)
{
    fixture_lead(&f, "1v 2v 3v");
    fixture_read(&f, 7);
    uint64_t round = SENT(RAFT_HEARTBEAT, 2)->heartbeat.round;
    fixture_change(&f, "1v 4v 5v");
    fixture_heartbeat_reply(&f, 2, round);
    ck_assert_uint_eq(f.u.n_reads, 0); /* the old majority; not the new one */
    fixture_read(&f, 8);
    round = SENT(RAFT_HEARTBEAT, 4)->heartbeat.round;
    fixture_heartbeat_reply(&f, 4, round);
    ck_assert_uint_eq(f.u.n_reads, 1);
    ck_assert_uint_eq(f.u.reads[0].tag, 7);
    ck_assert_uint_eq(f.u.reads[0].index, 2);
    fixture_heartbeat_reply(&f, 5, round);
    ck_assert_uint_eq(f.u.n_reads, 0);
    fixture_heartbeat_reply(&f, 3, round);
    ck_assert_uint_eq(f.u.n_reads, 1);
    ck_assert_uint_eq(f.u.reads[0].tag, 8);
    fixture_fini(&f);
}

TEST(a_read_ends_when_the_leader_becomes_the_only_voter)
{
    fixture_lead(&f, "1v 2v");
    fixture_change(&f, "1v");
    fixture_read(&f, 7);
    ck_assert_uint_eq(f.u.n_reads, 0);
    persist_and_accept(2, 0, 3); /* 2 never answers the heartbeat */
    fixture_must_use(&f, "1v", 4);
    ck_assert_uint_eq(f.u.n_reads, 1);
    ck_assert(f.u.reads[0].ok);
    fixture_fini(&f);
}

TEST(reads_fail_when_the_leader_is_removed)
{
    fixture_lead(&f, "1v 2v 3v");
    fixture_change(&f, "2v 3v");
    persist_and_accept(2, 3, 3);
    fixture_read(&f, 7);
    persist_and_accept(2, 3, 4);
    ck_assert_int_eq(f.u.role, RAFT_FOLLOWER);
    ck_assert_uint_eq(f.u.n_reads, 1);
    ck_assert(!f.u.reads[0].ok);
    fixture_fini(&f);
}

/* ---- transfers */

TEST(leadership_goes_to_voters_of_the_new_configuration)
{
    fixture_lead(&f, "1v 2v 3v 4");
    ck_assert_int_eq(fixture_transfer(&f, 4), RAFT_INVALID);
    fixture_change(&f, "1v 2 4v 5v"); /* 2 becomes a learner, 3 leaves, 4 is promoted */
    fixture_accept(&f, 2, 3);
    fixture_accept(&f, 3, 3);
    ck_assert_int_eq(fixture_transfer(&f, 2), RAFT_INVALID);
    ck_assert_int_eq(fixture_transfer(&f, 3), RAFT_INVALID);
    ck_assert_int_eq(fixture_transfer(&f, 0), RAFT_OK);
    ck_assert_uint_eq(f.trace_v[RAFT_TRACE_TRANSFER][0], 4);
    fixture_persist(&f);
    fixture_accept(&f, 4, 3); /* that also commits the joint entry: C_new has to get there first */
    fixture_must_use(&f, "1v 2 4v 5v", 4);
    ck_assert_ptr_null(SENT(RAFT_TIMEOUT_NOW, 4));
    fixture_accept(&f, 4, 4);
    ck_assert_ptr_nonnull(SENT(RAFT_TIMEOUT_NOW, 4));
    fixture_fini(&f);
}
