/* test_replication.c - details of replication beyond Figure 2: conflict hints (§5.3), the in-flight
 * limit, lost and stale messages, and limits on resending. */
#include "raft_fixture.h"
#include "tests/support/test.h"

#include <stdlib.h>

static struct fixture f;

static void setup(uint32_t voters, raft_term term, raft_index commit, struct terms log)
{
    fixture_init(&f, voters, 0);
    f.config.pre_vote = f.config.check_quorum = true;
    fixture_boot(&f, term, 0, commit, log);
}

#define SENT(type, to) fixture_sent(&f, type, to)

static struct raft_progress progress_of(raft_id id)
{
    struct raft_progress all[RAFT_MEMBERS_MAX];
    raft_progress(f.raft, all);
    return all[id - 1];
}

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

/* §5.3: "the follower can include the term of the conflicting entry and the first index it stores
 * for that term"; one append for each conflicting term, not for each entry */
TEST(conflict_hints_skip_whole_terms)
{
    setup(3, 7, 0, TERMS(1, 1, 1, 4, 4, 5, 5, 6, 6, 6)); /* Figure 7, leader */
    fixture_become_leader(&f);
    /* Figure 7 (f): 1 1 1 2 2 2 3 3 3 3 3; at prev 10 (term 6) it has term 3 */
    fixture_refuse(&f, 2, 10, 10, 3);
    ck_assert_uint_eq(SENT(RAFT_APPEND, 2)->append.prev, 3);
    /* Figure 7 (b): 1 1 1 4 */
    fixture_refuse(&f, 3, 10, 4, 4);
    ck_assert_uint_eq(SENT(RAFT_APPEND, 3)->append.prev, 4);
    fixture_fini(&f);
}

/* B18 */
TEST(stale_rejections_are_ignored)
{
    lead_and_commit(3);
    fixture_propose(&f, 4); /* 3..6 in flight */
    fixture_accept(&f, 2, 4);
    fixture_refuse(&f, 2, 2, 0, 0); /* from before: next would be at match or below */
    fixture_refuse(&f, 2, 4, 1, 1);
    ck_assert_uint_eq(progress_of(2).match, 4);
    ck_assert_uint_eq(progress_of(2).next, 7);
    ck_assert(!progress_of(2).probing);
    fixture_refuse(&f, 2, 5, 4, 2); /* a real one: something was lost */
    ck_assert(progress_of(2).probing);
    ck_assert_uint_eq(progress_of(2).next, 5);
    ck_assert_uint_eq(SENT(RAFT_APPEND, 2)->append.prev, 4);
    ck_assert_uint_eq(SENT(RAFT_APPEND, 2)->append.n, 2);
    fixture_refuse(&f, 2, 5, 4, 2); /* repeated: another index is being probed now */
    ck_assert_uint_eq(progress_of(2).next, 5);
    ck_assert_uint_eq(f.u.n_msgs, 0);
    fixture_fini(&f);
}

TEST(flow_control_limits_appends_in_flight)
{
    fixture_init(&f, 3, 0);
    f.config.max_inflight = 2;
    f.config.batch_entries = 2;
    fixture_boot(&f, 1, 0, 0, TERMS(1));
    fixture_become_leader(&f);
    fixture_accept(&f, 2, 2);
    fixture_propose(&f, 5);
    ck_assert_uint_eq(SENT(RAFT_APPEND, 2)->append.n, 2); /* 3 4 */
    fixture_propose(&f, 1);
    ck_assert_uint_eq(SENT(RAFT_APPEND, 2)->append.prev, 4); /* 5 6 */
    fixture_propose(&f, 1);
    ck_assert_ptr_null(SENT(RAFT_APPEND, 2)); /* full */
    fixture_accept(&f, 2, 3);                 /* inside an append that the driver has split */
    ck_assert_ptr_null(SENT(RAFT_APPEND, 2));
    fixture_accept(&f, 2, 4);
    ck_assert_uint_eq(SENT(RAFT_APPEND, 2)->append.prev, 6); /* 7 8 */
    fixture_accept(&f, 2, 9 - 1);                            /* one answer for two */
    ck_assert_uint_eq(SENT(RAFT_APPEND, 2)->append.prev, 8);
    ck_assert_uint_eq(SENT(RAFT_APPEND, 2)->append.n, 1);
    fixture_fini(&f);
}

/* B26: what was lost is found by the next heartbeats, without resending all that are in flight */
TEST(a_lost_append_is_detected)
{
    lead_and_commit(3);
    fixture_propose(&f, 3);
    fixture_tick(&f, 10);
    fixture_heartbeat_reply(&f, 2, 0);
    ck_assert_ptr_null(SENT(RAFT_APPEND, 2)); /* it may just be slow */
    fixture_tick(&f, 10);
    fixture_heartbeat_reply(&f, 2, 0);
    const struct raft_msg *msg = SENT(RAFT_APPEND, 2);
    ck_assert_ptr_nonnull(msg);
    ck_assert_uint_eq(msg->append.prev, 5); /* does it have all? */
    ck_assert_uint_eq(msg->append.n, 0);
    fixture_heartbeat_reply(&f, 2, 0);
    ck_assert_ptr_null(SENT(RAFT_APPEND, 2)); /* once in a heartbeat interval */
    fixture_refuse(&f, 2, 5, 2, 2);
    msg = SENT(RAFT_APPEND, 2);
    ck_assert_uint_eq(msg->append.prev, 2);
    ck_assert_uint_eq(msg->append.n, 3);
    fixture_accept(&f, 2, 5);
    ck_assert(!progress_of(2).probing);
    fixture_fini(&f);
}

TEST(an_unreachable_peer_is_probed_when_it_replies_again)
{
    lead_and_commit(3);
    fixture_propose(&f, 2);
    fixture_handle(&f, (struct raft_event){ .type = RAFT_UNREACHABLE, .unreachable = { 2 } });
    ck_assert_uint_eq(f.u.n_msgs, 0); /* not at once, or two failures would chase each other */
    ck_assert(progress_of(2).probing);
    fixture_propose(&f, 1);
    ck_assert_ptr_null(SENT(RAFT_APPEND, 2));
    fixture_tick(&f, 10);
    ck_assert_ptr_null(SENT(RAFT_APPEND, 2));
    fixture_heartbeat_reply(&f, 2, 0);
    ck_assert_uint_eq(SENT(RAFT_APPEND, 2)->append.prev, 2);
    fixture_accept(&f, 2, 2);
    ck_assert_uint_eq(SENT(RAFT_APPEND, 2)->append.prev, 2);
    ck_assert_uint_eq(SENT(RAFT_APPEND, 2)->append.n, 3);
    fixture_fini(&f);
}

TEST(a_partly_sent_append_resumes_where_it_ended)
{
    lead_and_commit(3);
    fixture_propose(&f, 6); /* 3..8 */
    fixture_handle(&f, (struct raft_event){ .type = RAFT_SENT, .sent = { .peer = 2, .last = 4 } });
    ck_assert_uint_eq(f.u.n_msgs, 0);
    ck_assert_uint_eq(progress_of(2).next, 5);
    fixture_accept(&f, 2, 4);
    ck_assert_uint_eq(SENT(RAFT_APPEND, 2)->append.prev, 4);
    ck_assert_uint_eq(SENT(RAFT_APPEND, 2)->append.n, 4);
    fixture_handle(&f, (struct raft_event){ .type = RAFT_SENT, .sent = { .peer = 2, .last = 1 } });
    ck_assert_uint_eq(progress_of(2).next, 5); /* what is acknowledged is not sent again */
    fixture_fini(&f);
}

/* B25 */
TEST(a_heartbeat_carries_the_commit_index)
{
    setup(3, 2, 0, TERMS(1, 2, 2));
    fixture_heartbeat(&f, 2, 3, 2, 1, 0); /* the own entry 2 is another one */
    ck_assert_uint_eq(f.u.commit, 0);
    fixture_heartbeat(&f, 2, 3, 4, 3, 0); /* an entry that has not come */
    ck_assert_uint_eq(f.u.commit, 0);
    fixture_heartbeat(&f, 2, 3, 2, 2, 0);
    ck_assert_uint_eq(f.u.commit, 2);
    fixture_fini(&f);
    lead_and_commit(3);
    fixture_tick(&f, 10);
    ck_assert_uint_eq(SENT(RAFT_HEARTBEAT, 3)->heartbeat.commit, 2);
    ck_assert_uint_eq(SENT(RAFT_HEARTBEAT, 3)->heartbeat.commit_term, 2);
    fixture_fini(&f);
}

TEST(each_commit_is_announced_at_once)
{
    fixture_lead(&f, "1v 2v 3v");
    fixture_propose(&f, 1);
    fixture_persist(&f);
    fixture_accept(&f, 2, 3);
    ck_assert_uint_eq(SENT(RAFT_COMMIT, 2)->commit.index, 3);
    ck_assert_uint_eq(SENT(RAFT_COMMIT, 3)->commit.index, 3);
    fixture_accept(&f, 3, 3);
    ck_assert_uint_eq(f.u.n_msgs, 0);
    fixture_fini(&f);
}

TEST(a_follower_that_accepts_its_probe_late_is_sent_the_commit_then)
{
    setup(3, 1, 1, TERMS(1));
    fixture_become_leader(&f);
    fixture_persist(&f);
    fixture_accept(&f, 2, 2);
    ck_assert_uint_eq(SENT(RAFT_COMMIT, 2)->commit.index, 2);
    ck_assert_ptr_null(fixture_sent(&f, RAFT_COMMIT, 3));
    fixture_accept(&f, 3, 2);
    ck_assert_uint_eq(SENT(RAFT_COMMIT, 3)->commit.index, 2);
    fixture_fini(&f);
}

TEST(announcements_to_a_silent_follower_end_with_its_appends)
{
    uint32_t announcements = 0;
    fixture_lead(&f, "1v 2v 3v");
    for (raft_index last = 3; last < 3 + 2 * RAFT_INFLIGHT_MAX; last++) {
        fixture_propose(&f, 1);
        fixture_persist(&f);
        fixture_accept(&f, 2, last);
        ck_assert_uint_eq(SENT(RAFT_COMMIT, 2)->commit.index, last);
        announcements += fixture_sent(&f, RAFT_COMMIT, 3) != NULL;
    }
    ck_assert_uint_eq(announcements, f.config.max_inflight);
    fixture_fini(&f);
}

static void announce(raft_term term, raft_index index)
{
    struct raft_msg msg = { .type = RAFT_COMMIT, .from = 2, .term = term, .commit.index = index };
    ck_assert_int_eq(fixture_recv(&f, msg, NO_TERMS), RAFT_OK);
    ck_assert_uint_eq(f.u.n_msgs, 0);
}

TEST(an_announced_commit_counts_only_for_an_entry_of_the_leaders_term)
{
    setup(3, 2, 0, TERMS(1, 2, 2));
    announce(2, 2);
    ck_assert_uint_eq(f.u.commit, 2);
    announce(3, 3);
    ck_assert_uint_eq(f.u.commit, 2);
    announce(3, 2);
    ck_assert(f.u.what & RAFT_CONTRADICTED);
    fixture_fini(&f);
}

/* It may come before the entry, which travels on another connection. */
TEST(a_heartbeats_commit_index_applies_when_its_entry_arrives)
{
    setup(3, 2, 0, TERMS(1, 2, 2));
    fixture_heartbeat(&f, 2, 3, 4, 3, 0);
    ck_assert_uint_eq(f.u.commit, 0);
    fixture_append(&f, 2, 3, 3, 2, TERMS(3), 0);
    ck_assert_uint_eq(f.u.commit, 4);
    fixture_fini(&f);
    setup(3, 2, 0, TERMS(1, 2, 2));
    fixture_heartbeat(&f, 2, 3, 4, 3, 0);
    fixture_append(&f, 3, 4, 3, 2, TERMS(4), 0); /* another entry is at that index now */
    ck_assert_uint_eq(f.u.commit, 0);
    fixture_append(&f, 3, 4, 4, 4, TERMS(4), 5);
    ck_assert_uint_eq(f.u.commit, 5);
    fixture_fini(&f);
}

/* B16: a leader's acknowledgement to itself, from before its log was overwritten, is ignored */
TEST(a_leader_ignores_its_own_log_write_from_an_earlier_term)
{
    setup(3, 1, 0, TERMS(1));
    fixture_become_leader(&f); /* term 2, entry 2 */
    fixture_propose(&f, 2);    /* 3 and 4, never durable before it is deposed */
    fixture_append(&f, 3, 3, 1, 1, TERMS(3, 3, 3), 0);
    fixture_append(&f, 3, 3, 4, 3, TERMS(3), 0);
    f.now += 200;
    fixture_tick(&f, 0);
    fixture_grant(&f, 2, 4); /* a pre-vote; candidate of term 4 */
    ck_assert_int_eq(f.u.role, RAFT_CANDIDATE);
    uint32_t late = 0; /* all of its messages to itself arrive now */
    for (uint32_t i = 0; i < f.n_own; i++)
        late += f.own[i].type == RAFT_APPEND_REPLY && f.own[i].term == 2;
    ck_assert_uint_eq(late, 2);
    struct raft_msg stale = f.own[1];
    ck_assert_uint_eq(stale.append_reply.match, 4);
    fixture_grant(&f, 2, 4);
    fixture_persist(&f);
    ck_assert_int_eq(f.u.role, RAFT_LEADER);
    ck_assert_uint_eq(progress_of(1).match, 6); /* by its own acknowledgement in this term */
    fixture_fini(&f);

    setup(3, 1, 0, TERMS(1, 1, 1, 1));
    fixture_become_leader(&f); /* term 2, entry 5 */
    fixture_recv(&f,
                 (struct raft_msg){ .type = RAFT_APPEND_REPLY,
                                    .from = 1,
                                    .term = 1,
                                    .append_reply = { .ok = true, .match = 4 } },
                 NO_TERMS);
    ck_assert_uint_eq(progress_of(1).match, 0);
    fixture_fini(&f);
}

/* Several appends in flight come late and are each refused: what was lost is sent again once, and
 * once more only after match has advanced.  Otherwise stale rejections would multiply. */
TEST(stale_rejections_cause_only_one_resend)
{
    fixture_init(&f, 3, 0);
    f.config.batch_entries = 1;
    f.config.max_inflight = 8;
    fixture_boot(&f, 1, 0, 0, TERMS(1));
    fixture_become_leader(&f);
    fixture_accept(&f, 2, 2);
    for (uint32_t i = 0; i < 6; i++)
        fixture_propose(&f, 1); /* 3..8, of which 3 is lost */
    uint32_t sent = 0;
    for (raft_index prev = 3; prev <= 7; prev++) {
        fixture_refuse(&f, 2, prev, 2, 2);
        sent += fixture_count(&f, RAFT_APPEND);
    }
    ck_assert_uint_eq(sent, 1);
    fixture_accept(&f, 2, 2); /* a stale reply does not answer the probe */
    ck_assert(progress_of(2).probing);
    fixture_accept(&f, 2, 3);
    ck_assert(!progress_of(2).probing);
    raft_index next = SENT(RAFT_APPEND, 2)->append.prev;
    ck_assert_uint_eq(next, 3);
    for (uint32_t copies = 0; copies < 3; copies++) {
        fixture_refuse(&f, 2, 4, 2, 2); /* made before entry 3 was acknowledged */
        ck_assert(!progress_of(2).probing);
        ck_assert_uint_eq(SENT(RAFT_APPEND, 2)->append.prev, ++next); /* no index twice */
    }
    fixture_refuse(&f, 2, 5, 3, 2);
    ck_assert(progress_of(2).probing);
    fixture_tick(&f, 10);
    fixture_heartbeat_reply(&f, 2, 0); /* the probe is lost: asked anew, without entries */
    fixture_accept(&f, 2, 3);
    ck_assert(!progress_of(2).probing);
    fixture_refuse(&f, 2, 4, 3, 2); /* another loss, after the heartbeat */
    ck_assert(progress_of(2).probing);
    fixture_fini(&f);
}

/* A refusal names the last that came, though it is not durable there yet: no need to send it again.
 */
TEST(received_entries_are_not_resent)
{
    lead_and_commit(3);
    for (uint32_t i = 0; i < 4; i++)
        fixture_propose(&f, 2);     /* 3..10 */
    fixture_refuse(&f, 2, 8, 6, 2); /* 7 and 8 were lost; 3..6 are being written */
    ck_assert_uint_eq(SENT(RAFT_APPEND, 2)->append.prev, 6);
    fixture_accept(&f, 2, 4); /* not yet what the probe has asked */
    ck_assert(progress_of(2).probing);
    ck_assert_uint_eq(progress_of(2).match, 4);
    fixture_accept(&f, 2, 10);
    ck_assert(!progress_of(2).probing);
    fixture_fini(&f);
}
