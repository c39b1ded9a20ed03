/* test_snapshot.c - log compaction and snapshots, §7 and chapter 5 of the thesis: one test for each
 * rule, and for each boundary around the beginning of the log. */
#include "raft_fixture.h"
#include "tests/support/test.h"

#include <stdlib.h>

static struct fixture f;

#define SENT(type, to) fixture_sent(&f, type, to)

static struct raft_progress progress_of(raft_id id)
{
    struct raft_progress all[RAFT_MEMBERS_MAX];
    raft_progress(f.raft, all);
    return all[id - 1];
}

/* Leads term 4; the log is 1 1 2 2 3, then its no-op 6; 2 has everything, 3 has not replied. */
static void lead(void)
{
    fixture_init(&f, 3, 0);
    f.config.pre_vote = f.config.check_quorum = true;
    fixture_boot(&f, 3, 0, 0, TERMS(1, 1, 2, 2, 3));
    fixture_become_leader(&f);
    fixture_persist(&f);
    fixture_accept(&f, 2, 6);
    ck_assert_uint_eq(f.u.commit, 6);
}

/* Follows 2 in term 4; the log is 1 1 2 2 3 up to 5, committed up to `commit`. */
static void follow_2(raft_index commit)
{
    fixture_init(&f, 3, 0);
    fixture_boot(&f, 4, 3, commit, TERMS(1, 1, 2, 2, 3));
    fixture_become_follower_of(&f, 2, 4);
}

/* ---- compaction */

TEST(only_committed_entries_are_compacted)
{
    follow_2(3);
    ck_assert_int_eq(fixture_compacted(&f, 4), RAFT_INVALID);
    ck_assert_uint_eq(raft_first_index(f.raft), 1);
    ck_assert_int_eq(fixture_compacted(&f, 3), RAFT_OK);
    ck_assert_uint_eq(f.u.what, 0);
    ck_assert_uint_eq(f.u.ticket, 0);
    ck_assert_uint_eq(raft_first_index(f.raft), 4);
    ck_assert_uint_eq(raft_last_index(f.raft), 5);
    ck_assert_uint_eq(raft_term_at(f.raft, 2), 0);
    ck_assert_uint_eq(raft_term_at(f.raft, 3), 2); /* of base the term is kept */
    ck_assert_uint_eq(raft_term_at(f.raft, 4), 2);
    ck_assert_uint_eq(f.traced[RAFT_TRACE_COMPACTED], 1);
    ck_assert_uint_eq(f.trace_v[RAFT_TRACE_COMPACTED][0], 0);
    ck_assert_uint_eq(f.trace_v[RAFT_TRACE_COMPACTED][1], 3);
    ck_assert_int_eq(fixture_compacted(&f, 3), RAFT_OK); /* nothing new */
    ck_assert_int_eq(fixture_compacted(&f, 1), RAFT_OK);
    ck_assert_uint_eq(raft_first_index(f.raft), 4);
    ck_assert_uint_eq(f.traced[RAFT_TRACE_COMPACTED], 1);
    fixture_fini(&f);
}

/* B58: "log.lastTerm of an empty log" is base's. */
TEST(a_fully_compacted_log_campaigns_and_votes_with_the_snapshots_term)
{
    fixture_init(&f, 3, 0);
    fixture_boot(&f, 4, 0, 5, TERMS(1, 1, 2, 2, 3));
    ck_assert_int_eq(fixture_compacted(&f, 5), RAFT_OK);
    fixture_vote(&f, 2, 5, 5, 2);
    ck_assert(!SENT(RAFT_VOTE_REPLY, 2)->vote_reply.granted);
    fixture_vote(&f, 2, 6, 4, 3);
    ck_assert(!SENT(RAFT_VOTE_REPLY, 2)->vote_reply.granted);
    fixture_vote(&f, 2, 7, 5, 3);
    ck_assert(SENT(RAFT_VOTE_REPLY, 2)->vote_reply.granted);
    fixture_become_candidate(&f);
    ck_assert_uint_eq(SENT(RAFT_VOTE, 2)->vote.last, 5);
    ck_assert_uint_eq(SENT(RAFT_VOTE, 2)->vote.last_term, 3);
    fixture_fini(&f);
}

/* B53: the same after a restart with nothing but a base. */
TEST(a_server_starts_from_a_snapshot)
{
    fixture_init(&f, 3, 0);
    fixture_boot_compacted(&f, 4, 10, 3, 10, NO_TERMS);
    fixture_tick(&f, 0);
    ck_assert_uint_eq(f.u.commit, 10);
    ck_assert_uint_eq(raft_first_index(f.raft), 11);
    ck_assert_uint_eq(raft_last_index(f.raft), 10);
    fixture_append(&f, 2, 4, 10, 3, TERMS(4), 11);
    ck_assert_uint_eq(f.u.save.first, 11);
    ck_assert_uint_eq(f.u.commit, 11);
    fixture_boot_compacted(&f, 4, 10, 3, 10, NO_TERMS);
    fixture_become_candidate(&f);
    ck_assert_uint_eq(SENT(RAFT_VOTE, 2)->vote.last, 10);
    ck_assert_uint_eq(SENT(RAFT_VOTE, 2)->vote.last_term, 3);
    fixture_fini(&f);
    fixture_init(&f, 1, 0);
    fixture_boot_compacted(&f, 4, 10, 3, 11, TERMS(3, 4));
    fixture_become_leader(&f); /* alone: its own disk commits */
    ck_assert_uint_eq(f.u.commit, 13);
    fixture_fini(&f);
}

/* Of what is compacted nothing is known but that it is committed, so it matches. */
TEST(an_append_that_starts_in_the_compacted_log_matches)
{
    follow_2(4);
    fixture_compacted(&f, 4);
    fixture_append(&f, 2, 4, 2, 1, TERMS(2, 2, 3, 4), 5); /* 3..6: 3 and 4 are below, 5 is here */
    ck_assert(SENT(RAFT_APPEND_REPLY, 2)->append_reply.ok);
    ck_assert_uint_eq(SENT(RAFT_APPEND_REPLY, 2)->append_reply.match, 6);
    ck_assert_uint_eq(f.u.save.first, 6);
    ck_assert_uint_eq(f.u.save.skip, 3);
    ck_assert_uint_eq(f.u.commit, 5);
    fixture_append(&f, 2, 4, 1, 1, TERMS(1), 5);
    ck_assert(SENT(RAFT_APPEND_REPLY, 2)->append_reply.ok);
    ck_assert_uint_eq(SENT(RAFT_APPEND_REPLY, 2)->append_reply.match, 2);
    ck_assert_uint_eq(f.u.what, 0);
    fixture_fini(&f);
}

/* B21: an entry that is not there has no term, also not the one that a bad leader claims of it. */
TEST(an_append_beyond_the_end_of_a_compacted_log_is_refused)
{
    follow_2(5);
    fixture_compacted(&f, 5);
    fixture_append(&f, 2, 4, 7, 4, TERMS(4), 8);
    ck_assert(!SENT(RAFT_APPEND_REPLY, 2)->append_reply.ok);
    ck_assert_uint_eq(SENT(RAFT_APPEND_REPLY, 2)->append_reply.conflict, 5);
    ck_assert_uint_eq(SENT(RAFT_APPEND_REPLY, 2)->append_reply.conflict_term, 3);
    ck_assert_uint_eq(f.u.commit, 5);
    ck_assert_int_eq(fixture_append(&f, 2, 4, 7, 0, TERMS(4), 8), RAFT_INVALID);
    fixture_heartbeat(&f, 2, 4, 8, 4, 0);
    ck_assert_uint_eq(f.u.commit, 5);
    fixture_fini(&f);
}

/* ---- a leader */

/* B52: around base = 3: next 5 and 4 get appends, 3 and 2 a snapshot. */
TEST(a_compacted_next_index_needs_a_snapshot)
{
    for (raft_index hint = 1; hint <= 4; hint++) {
        static const raft_term term_at[] = { 0, 1, 1, 2, 2 };
        raft_index next = hint + 1;
        lead();
        fixture_compacted(&f, 3);
        fixture_refuse(&f, 3, 5, hint, term_at[hint]);
        ck_assert_uint_eq(progress_of(3).snapshot, next <= 3);
        ck_assert_uint_eq(fixture_count(&f, RAFT_SNAPSHOT), next <= 3);
        ck_assert_uint_eq(fixture_count(&f, RAFT_APPEND), next > 3);
        if (next > 3) {
            ck_assert_uint_eq(SENT(RAFT_APPEND, 3)->append.prev, next - 1);
            ck_assert_uint_eq(SENT(RAFT_APPEND, 3)->append.prev_term, term_at[hint]);
        } else {
            ck_assert_uint_eq(SENT(RAFT_SNAPSHOT, 3)->snapshot.base, 3);
            ck_assert_uint_eq(SENT(RAFT_SNAPSHOT, 3)->snapshot.base_term, 2);
            ck_assert_uint_eq(f.trace_v[RAFT_TRACE_SNAPSHOT][0], 3);
            ck_assert_uint_eq(f.trace_v[RAFT_TRACE_SNAPSHOT][1], 3);
        }
        fixture_fini(&f);
    }
}

/* B52, the same when it is base that moves: next is 4. */
TEST(compaction_past_next_index_needs_a_snapshot)
{
    for (raft_index base = 2; base <= 5; base++) {
        lead();
        fixture_refuse(&f, 3, 5, 3, 2); /* probed from 4 on */
        fixture_compacted(&f, base);
        ck_assert_uint_eq(progress_of(3).snapshot, base >= 4);
        ck_assert_uint_eq(fixture_count(&f, RAFT_SNAPSHOT), base >= 4);
        ck_assert(!progress_of(2).snapshot);
        fixture_heartbeat_reply(&f, 3, 0);
        ck_assert_uint_eq(fixture_count(&f, RAFT_APPEND), base < 4);
        fixture_fini(&f);
    }
}

/* At base the follower has an entry of another term: the logs part below. */
TEST(a_conflict_at_the_last_compacted_entry_needs_a_snapshot)
{
    lead();
    fixture_compacted(&f, 3);
    fixture_refuse(&f, 3, 5, 4,
                   1); /* all of its entries up to 4 are of term 1; base is of term 2 */
    ck_assert(progress_of(3).snapshot);
    fixture_fini(&f);
    lead();
    fixture_compacted(&f, 3);
    fixture_refuse(&f, 3, 5, 3,
                   3); /* its term at 3 is higher than base's: asked about base, it refuses */
    ck_assert_uint_eq(SENT(RAFT_APPEND, 3)->append.prev, 3);
    fixture_refuse(&f, 3, 3, 2, 1);
    ck_assert(progress_of(3).snapshot);
    fixture_fini(&f);
}

TEST(a_snapshot_is_announced_once_per_heartbeat_and_no_entries_are_sent)
{
    lead();
    fixture_compacted(&f, 5);
    fixture_refuse(&f, 3, 5, 1, 1);
    ck_assert_uint_eq(fixture_count(&f, RAFT_SNAPSHOT), 1);
    fixture_propose(&f, 2);
    ck_assert_ptr_null(SENT(RAFT_APPEND, 3));
    ck_assert_ptr_null(SENT(RAFT_SNAPSHOT, 3));
    for (uint32_t beat = 0; beat < 3; beat++) {
        fixture_heartbeat_reply(&f, 2, 0);
        fixture_tick(&f, 10);
        ck_assert_ptr_nonnull(SENT(RAFT_HEARTBEAT, 3));
        ck_assert_ptr_null(SENT(RAFT_SNAPSHOT, 3)); /* offered only to a follower that replies */
        fixture_heartbeat_reply(&f, 3, 0);
        ck_assert_uint_eq(fixture_count(&f, RAFT_SNAPSHOT), 1);
        fixture_heartbeat_reply(&f, 3, 0);
        ck_assert_uint_eq(fixture_count(&f, RAFT_SNAPSHOT), 0);
        ck_assert_ptr_null(SENT(RAFT_APPEND, 3));
    }
    fixture_fini(&f);
}

/* B54: whatever comes late or twice while it waits, and what comes when it is done. */
TEST(replication_resumes_only_when_the_match_index_reaches_the_compacted_index)
{
    lead();
    fixture_compacted(&f, 5);
    fixture_refuse(&f, 3, 5, 1, 1);
    fixture_refuse(&f, 3, 5, 1, 1);
    fixture_refuse(&f, 3, 4, 0, 0);
    ck_assert(progress_of(3).snapshot);
    ck_assert_uint_eq(f.u.n_msgs, 0);
    fixture_accept(&f, 3, 0);
    fixture_accept(&f, 3, 4); /* an old snapshot: the leader has compacted further since */
    ck_assert(progress_of(3).snapshot);
    ck_assert_uint_eq(progress_of(3).match, 4);
    ck_assert_uint_eq(progress_of(3).next, 5);
    fixture_tick(&f, 10);
    fixture_heartbeat_reply(&f, 3, 0);
    ck_assert_ptr_nonnull(SENT(RAFT_SNAPSHOT, 3)); /* so it is offered again */
    fixture_accept(&f, 3, 5);
    ck_assert(!progress_of(3).snapshot && !progress_of(3).probing);
    ck_assert_uint_eq(SENT(RAFT_APPEND, 3)->append.prev, 5);
    ck_assert_uint_eq(SENT(RAFT_APPEND, 3)->append.n, 1);
    fixture_refuse(&f, 3, 5, 1, 1); /* late */
    fixture_accept(&f, 3, 4);
    ck_assert(!progress_of(3).snapshot);
    ck_assert_uint_eq(progress_of(3).match, 5);
    fixture_accept(&f, 3, 6);
    ck_assert_uint_eq(progress_of(3).match, 6);
    fixture_fini(&f);
}

TEST(replication_resumes_after_the_last_entry_of_the_snapshot)
{
    lead();
    fixture_propose(&f, 3); /* 7..9 */
    fixture_accept(&f, 2, 9);
    fixture_persist(&f);
    fixture_compacted(&f, 4);
    fixture_refuse(&f, 3, 5, 1, 1);
    fixture_accept(&f, 3, 8);
    ck_assert(!progress_of(3).snapshot);
    ck_assert_uint_eq(SENT(RAFT_APPEND, 3)->append.prev, 8);
    ck_assert_uint_eq(SENT(RAFT_APPEND, 3)->append.n, 1);
    fixture_fini(&f);
}

TEST(an_unreachable_follower_stays_in_the_snapshot_state)
{
    lead();
    fixture_compacted(&f, 5);
    fixture_refuse(&f, 3, 5, 1, 1);
    ck_assert_int_eq(fixture_unreachable(&f, 3), RAFT_OK);
    ck_assert_uint_eq(f.u.n_msgs, 0);
    ck_assert(progress_of(3).snapshot);
    fixture_tick(&f, 10);
    fixture_heartbeat_reply(&f, 3, 0);
    ck_assert_ptr_nonnull(SENT(RAFT_SNAPSHOT, 3));
    fixture_fini(&f);
}

/* Appends up to 8 are in flight, 6 is acknowledged, the log begins behind 7: if what is in flight
 * is lost, there is no append to begin anew with. */
TEST(lost_appends_that_were_compacted_need_a_snapshot)
{
    for (uint32_t how = 0; how < 4; how++) {
        lead();
        fixture_accept(&f, 3, 6);
        fixture_propose(&f, 2);
        fixture_accept(&f, 2, 8);
        fixture_persist(&f);
        ck_assert_uint_eq(f.u.commit, 8);
        fixture_compacted(&f, 7);
        ck_assert(!progress_of(3).snapshot); /* next is 9 */
        if (how == 0) {
            fixture_unreachable(&f, 3);
            ck_assert_uint_eq(f.u.n_msgs, 0); /* not before it shows itself */
        } else if (how == 1) {
            struct raft_event sent = { .type = RAFT_SENT, .sent = { .peer = 3, .last = 6 } };
            fixture_handle(&f, sent);
        } else if (how == 2) {
            fixture_refuse(&f, 3, 8, 6, 4);
            ck_assert_ptr_nonnull(SENT(RAFT_SNAPSHOT, 3));
        } else {
            fixture_accept(&f, 3, 8); /* it came after all */
            ck_assert(!progress_of(3).snapshot);
            fixture_fini(&f);
            continue;
        }
        ck_assert(progress_of(3).snapshot);
        fixture_tick(&f, 10);
        fixture_heartbeat_reply(&f, 3, 0);
        ck_assert_uint_eq(SENT(RAFT_SNAPSHOT, 3)->snapshot.base, 7);
        fixture_accept(&f, 3, 8); /* it was only late */
        ck_assert(!progress_of(3).snapshot);
        fixture_fini(&f);
    }
}

/* ---- a follower is offered one */

TEST(a_snapshot_announcement_counts_as_leader_contact)
{
    fixture_init(&f, 3, 0);
    fixture_boot(&f, 4, 0, 0, TERMS(1, 1));
    fixture_become_candidate(&f); /* term 5 */
    raft_msec deadline = f.u.deadline;
    fixture_snapshot(&f, 2, 4, 5, 3); /* of an older term */
    ck_assert_int_eq(f.u.role, RAFT_CANDIDATE);
    ck_assert_uint_eq(f.u.what & RAFT_FETCH_SNAPSHOT, 0);
    f.now += 50;
    fixture_snapshot(&f, 2, 5, 5, 3);
    ck_assert_int_eq(f.u.role, RAFT_FOLLOWER);
    ck_assert_uint_eq(f.u.leader, 2);
    ck_assert_uint_eq(f.u.vote, FIXTURE_SELF); /* B3 */
    ck_assert_uint_ge(f.u.deadline, f.now + 100);
    ck_assert_uint_ne(f.u.deadline, deadline);
    fixture_snapshot(&f, 3, 7, 5, 3);
    ck_assert_uint_eq(f.u.term, 7);
    ck_assert_uint_eq(f.u.leader, 3);
    ck_assert(f.u.what & RAFT_SAVE_VOTE);
    fixture_fini(&f);
}

TEST(a_follower_fetches_an_announced_snapshot_that_it_lacks)
{
    follow_2(3);
    fixture_snapshot(&f, 2, 4, 6, 4); /* not that long */
    ck_assert_uint_eq(f.u.what, RAFT_FETCH_SNAPSHOT);
    ck_assert_uint_eq(f.u.n_msgs, 0);
    ck_assert_uint_eq(f.u.ticket, 0);
    fixture_snapshot(&f, 2, 4, 6, 4); /* repeated for each offer */
    ck_assert_uint_eq(f.u.what, RAFT_FETCH_SNAPSHOT);
    fixture_snapshot(&f, 2, 4, 5, 4); /* has another entry there */
    ck_assert_uint_eq(f.u.what, RAFT_FETCH_SNAPSHOT);
    fixture_fini(&f);
}

TEST(a_follower_that_has_a_snapshots_entries_reports_its_match_index)
{
    static const struct {
        raft_index base;
        raft_term base_term;
        raft_index match;
    } offer[] = { { 1, 1, 3 }, { 3, 2, 3 }, { 4, 2, 4 }, { 5, 3, 5 } };
    for (uint32_t i = 0; i < 4; i++) {
        follow_2(3);
        fixture_snapshot(&f, 2, 4, offer[i].base, offer[i].base_term);
        ck_assert_uint_eq(f.u.what & RAFT_FETCH_SNAPSHOT, 0);
        ck_assert(SENT(RAFT_APPEND_REPLY, 2)->append_reply.ok);
        ck_assert_uint_eq(SENT(RAFT_APPEND_REPLY, 2)->append_reply.match, offer[i].match);
        fixture_fini(&f);
    }
    /* also of what it has compacted itself */
    follow_2(4);
    fixture_compacted(&f, 4);
    fixture_snapshot(&f, 2, 4, 2, 1);
    ck_assert_uint_eq(SENT(RAFT_APPEND_REPLY, 2)->append_reply.match, 4);
    fixture_fini(&f);
}

/* What it acknowledges must be durable (the ticket rule). */
TEST(the_reply_to_a_snapshot_announcement_waits_for_the_disk)
{
    follow_2(3);
    fixture_append(&f, 2, 4, 5, 3, TERMS(4), 3);
    raft_ticket ticket = f.u.ticket;
    ck_assert_uint_ne(ticket, 0);
    fixture_snapshot(&f, 2, 4, 6, 4);
    ck_assert_uint_eq(SENT(RAFT_APPEND_REPLY, 2)->append_reply.match, 6);
    ck_assert_uint_eq(SENT(RAFT_APPEND_REPLY, 2)->after, ticket);
    fixture_fini(&f);
}

/* ---- installing one */

TEST(a_snapshot_beyond_the_log_replaces_the_log)
{
    follow_2(3);
    ck_assert_int_eq(fixture_installed(&f, 9, 4), RAFT_OK);
    ck_assert(f.u.what & RAFT_SAVE_BASE);
    ck_assert(!(f.u.what & RAFT_COMMITTED)); /* nothing of it is to be applied */
    ck_assert_uint_ne(f.u.ticket, 0);
    ck_assert_uint_eq(f.u.save.base, 9);
    ck_assert_uint_eq(f.u.save.base_term, 4);
    ck_assert(!f.u.save.keep);
    ck_assert_uint_eq(f.u.commit, 9);
    ck_assert_uint_eq(raft_first_index(f.raft), 10);
    ck_assert_uint_eq(raft_last_index(f.raft), 9);
    ck_assert_uint_eq(raft_term_at(f.raft, 9), 4);
    const struct raft_msg *reply = SENT(RAFT_APPEND_REPLY, 2);
    ck_assert(reply->append_reply.ok);
    ck_assert_uint_eq(reply->append_reply.match, 9);
    ck_assert_uint_eq(reply->after, f.u.ticket);
    ck_assert_uint_eq(f.traced[RAFT_TRACE_INSTALLED], 1);
    fixture_append(&f, 2, 4, 9, 4, TERMS(4, 4), 10);
    ck_assert_uint_eq(f.u.save.first, 10);
    ck_assert_uint_eq(f.u.commit, 10);
    ck_assert(f.u.what & RAFT_COMMITTED);
    fixture_fini(&f);
}

/* B51, §7: "retain log entries following it"; they may have been acknowledged. */
TEST(entries_after_a_matching_snapshot_are_kept)
{
    follow_2(2);
    ck_assert_int_eq(fixture_installed(&f, 4, 2), RAFT_OK);
    ck_assert(f.u.save.keep);
    ck_assert_uint_eq(f.trace_v[RAFT_TRACE_INSTALLED][2], 1);
    ck_assert_uint_eq(f.u.commit, 4);
    ck_assert_uint_eq(raft_first_index(f.raft), 5);
    ck_assert_uint_eq(raft_last_index(f.raft), 5);
    ck_assert_uint_eq(raft_term_at(f.raft, 5), 3);
    ck_assert_uint_eq(SENT(RAFT_APPEND_REPLY, 2)->append_reply.match, 4); /* 5 is another matter */
    fixture_append(&f, 2, 4, 4, 2, TERMS(4), 4); /* it was another leader's */
    ck_assert_uint_eq(f.u.save.first, 5);
    ck_assert_uint_eq(raft_term_at(f.raft, 5), 4);
    fixture_fini(&f);
    follow_2(2);
    fixture_installed(&f, 5, 3); /* up to the last entry: kept, and there is nothing */
    ck_assert(f.u.save.keep);
    ck_assert_uint_eq(raft_first_index(f.raft), 6);
    fixture_fini(&f);
}

TEST(entries_after_a_conflicting_snapshot_are_dropped)
{
    follow_2(2);
    ck_assert_int_eq(fixture_installed(&f, 4, 4), RAFT_OK); /* term 2 here */
    ck_assert(!f.u.save.keep);
    ck_assert_uint_eq(raft_last_index(f.raft), 4);
    ck_assert_uint_eq(raft_term_at(f.raft, 4), 4);
    ck_assert_uint_eq(raft_term_at(f.raft, 5), 0);
    fixture_fini(&f);
}

/* B51, B54: late, or installed twice. */
TEST(a_stale_snapshot_is_refused)
{
    follow_2(4);
    ck_assert_int_eq(fixture_installed(&f, 3, 2), RAFT_INVALID);
    ck_assert_int_eq(fixture_installed(&f, 4, 2), RAFT_INVALID);
    ck_assert_uint_eq(raft_last_index(f.raft), 5);
    ck_assert_int_eq(fixture_installed(&f, 5, 3), RAFT_OK);
    ck_assert_int_eq(fixture_installed(&f, 5, 3), RAFT_INVALID);
    ck_assert_uint_eq(f.u.what, 0);
    ck_assert_uint_eq(f.u.commit, 5);
    fixture_fini(&f);
}

TEST(a_leader_installs_no_snapshot)
{
    lead();
    ck_assert_int_eq(fixture_installed(&f, 9, 4), RAFT_INVALID);
    ck_assert_int_eq(f.u.role, RAFT_LEADER);
    fixture_fini(&f);
}

TEST(a_snapshot_of_a_future_term_is_refused)
{
    follow_2(2);
    ck_assert_int_eq(fixture_installed(&f, 9, 5), RAFT_INVALID);
    ck_assert_int_eq(fixture_installed(&f, 9, 0), RAFT_INVALID);
    ck_assert_int_eq(fixture_installed(&f, UINT64_MAX, 4), RAFT_INVALID);
    ck_assert_uint_eq(f.u.term, 4);
    ck_assert_uint_eq(raft_last_index(f.raft), 5);
    fixture_fini(&f);
}

/* B3, B4 */
TEST(installing_a_snapshot_changes_neither_term_nor_vote_nor_role)
{
    follow_2(2);
    fixture_installed(&f, 9, 2);
    ck_assert_uint_eq(f.u.term, 4);
    ck_assert_uint_eq(f.u.vote, 3);
    ck_assert_uint_eq(f.u.what & RAFT_SAVE_VOTE, 0);
    fixture_fini(&f);
    fixture_init(&f, 3, 0);
    fixture_boot(&f, 4, 0, 0, TERMS(1, 1));
    fixture_become_candidate(&f);
    raft_msec deadline = f.u.deadline;
    ck_assert_int_eq(fixture_installed(&f, 9, 4), RAFT_OK);
    ck_assert_int_eq(f.u.role, RAFT_CANDIDATE);
    ck_assert_uint_eq(f.u.term, 5);
    ck_assert_uint_eq(f.u.vote, FIXTURE_SELF);
    ck_assert_uint_eq(f.u.deadline, deadline);
    ck_assert_uint_eq(f.u.n_msgs, 0); /* this term has no leader */
    fixture_persist(&f);
    fixture_grant(&f, 2, 5);
    ck_assert_int_eq(f.u.role, RAFT_LEADER);
    ck_assert_uint_eq(f.u.save.first, 10);
    ck_assert_uint_eq(SENT(RAFT_APPEND, 2)->append.prev, 9);
    ck_assert_uint_eq(SENT(RAFT_APPEND, 2)->append.prev_term, 4);
    fixture_fini(&f);
}

/* Its own configuration was an old one: the snapshot's does not contain it. */
TEST(a_candidate_steps_down_if_the_snapshot_removes_its_vote)
{
    fixture_init(&f, 3, 0);
    fixture_boot(&f, 4, 0, 0, TERMS(1, 1));
    fixture_become_candidate(&f);
    fixture_persist(&f);
    struct raft_members others = {
        .n = 2, .at = { { .id = 2, .voter = true }, { .id = 3, .voter = true } }
    };
    struct raft_event event = { .type = RAFT_INSTALLED };
    event.installed.last = 9;
    event.installed.last_term = 4;
    event.installed.members = &others;
    ck_assert_int_eq(fixture_handle(&f, event), RAFT_OK);
    ck_assert(f.u.what & RAFT_NEW_MEMBERS);
    ck_assert_int_eq(f.u.role, RAFT_FOLLOWER);
    ck_assert_uint_eq(f.u.term, 5);
    ck_assert_uint_eq(f.u.vote, FIXTURE_SELF);
    fixture_grant(&f, 2, 5);
    fixture_grant(&f, 3, 5);
    ck_assert_int_eq(f.u.role, RAFT_FOLLOWER);
    fixture_fini(&f);
}

/* B57: waiting for a snapshot takes nothing from a server but the entries. */
TEST(a_server_awaiting_a_snapshot_votes_campaigns_and_accepts_appends)
{
    follow_2(2);
    fixture_snapshot(&f, 2, 4, 9, 4);
    ck_assert(f.u.what & RAFT_FETCH_SNAPSHOT);
    fixture_append(&f, 2, 4, 5, 3, TERMS(4), 2);
    ck_assert(SENT(RAFT_APPEND_REPLY, 2)->append_reply.ok);
    fixture_vote(&f, 3, 5, 6, 4);
    ck_assert(SENT(RAFT_VOTE_REPLY, 3)->vote_reply.granted);
    fixture_become_leader(&f);
    ck_assert_int_eq(fixture_installed(&f, 9, 4), RAFT_INVALID); /* it has come too late */
    fixture_fini(&f);
}

/* A term index that has dropped terms (RAFT_TERM_RANGES_MAX), too, begins behind its base. */
TEST(a_follower_older_than_the_oldest_tracked_term_gets_a_snapshot)
{
    fixture_init(&f, 3, 0);
    fixture_boot(&f, 0, 0, 0, NO_TERMS);
    raft_index last = 0;
    for (raft_term term = 1; term <= RAFT_TERM_RANGES_MAX + 10; term++) {
        fixture_append(&f, 2, term, last, last == 0 ? 0 : term - 1, TERMS(term), 0);
        last++;
    }
    fixture_become_leader(&f); /* with base 11, and nothing committed */
    ck_assert_uint_eq(raft_first_index(f.raft), 12);
    fixture_refuse(&f, 3, last, 5, 5);
    ck_assert(progress_of(3).snapshot);
    ck_assert_uint_eq(f.u.n_msgs, 0); /* there can be no snapshot yet that reaches base */
    fixture_persist(&f);
    fixture_accept(&f, 2, last + 1);
    ck_assert_uint_eq(f.u.commit, last + 1);
    fixture_heartbeat_reply(&f, 3, 0);
    ck_assert_uint_eq(SENT(RAFT_SNAPSHOT, 3)->snapshot.base, 11);
    ck_assert_uint_eq(SENT(RAFT_SNAPSHOT, 3)->snapshot.base_term, 11);
    fixture_fini(&f);
}

/* What has been forgotten and is not committed cannot be compared, and what cannot be compared is
 * not dropped: it may have been acknowledged. */
TEST(a_snapshot_that_ends_before_the_oldest_tracked_term_is_refused)
{
    fixture_init(&f, 3, 0);
    fixture_boot(&f, 0, 0, 0, NO_TERMS);
    for (raft_term term = 1; term <= RAFT_TERM_RANGES_MAX + 10; term++)
        fixture_append(&f, 2, term, term - 1, term - 1, TERMS(term), 0);
    ck_assert_int_eq(fixture_installed(&f, 9, 9), RAFT_INVALID); /* base is 10 */
    ck_assert_int_eq(fixture_installed(&f, 10, 10), RAFT_OK);
    ck_assert(f.u.save.keep);
    ck_assert_uint_eq(raft_last_index(f.raft), RAFT_TERM_RANGES_MAX + 10);
    fixture_fini(&f);
}
