/* test_input.c - what comes from the network is refused if it cannot be, changes nothing
 * then, and never ends the process; what is near the end of the numbers does not wrap. */
#include "tests/raft/raft_fixture.h"
#include "tests/support/test.h"

#include <stdlib.h>
#include <string.h>

static struct fixture f;

static void setup(void)
{
    fixture_init(&f, 3, 1);
    f.config.pre_vote = f.config.check_quorum = true;
    fixture_boot(&f, 4, 0, 2, TERMS(1, 2, 4));
    fixture_heartbeat(&f, 2, 4, 0, 0, 0);
}

static void must_change_nothing(struct raft_msg msg, struct terms entries, enum raft_status status,
                                uint32_t what)
{
    raft_msec deadline = f.u.deadline;
    ck_assert_int_eq(fixture_recv(&f, msg, entries), status);
    ck_assert_uint_eq(f.u.what, what);
    ck_assert_uint_eq(f.u.ticket, 0);
    ck_assert_uint_eq(f.u.n_msgs, 0);
    ck_assert_uint_eq(f.u.n_reads, 0);
    ck_assert_uint_eq(f.u.term, 4);
    ck_assert_uint_eq(f.u.leader, 2);
    ck_assert_uint_eq(f.u.commit, 2);
    ck_assert_uint_eq(f.u.deadline, deadline);
    ck_assert_uint_eq(raft_last_index(f.raft), 3);
}

static struct raft_msg append(raft_id from, raft_term term, raft_index prev, raft_term prev_term,
                              uint32_t n, raft_index commit)
{
    struct raft_msg msg = { .type = RAFT_APPEND, .from = from, .term = term };
    msg.append.prev = prev;
    msg.append.prev_term = prev_term;
    msg.append.n = n;
    msg.append.commit = commit;
    return msg;
}

static void must_refuse(struct raft_msg msg, struct terms entries)
{
    must_change_nothing(msg, entries, RAFT_INVALID, 0);
}

/* One of the two has lost what was committed: the core reports it.  If a majority follows a new
 * leader, the server leaves its term and its leader, and is then set up anew. */
static void must_contradict(struct raft_msg msg, struct terms entries, raft_index index,
                            bool committed)
{
    bool leaves_term = committed && (msg.term > 4 || msg.from != 2);
    if (leaves_term) {
        ck_assert_int_eq(fixture_recv(&f, msg, entries), RAFT_OK);
        ck_assert_uint_eq(f.u.what, RAFT_CONTRADICTED | RAFT_SAVE_VOTE | RAFT_NEW_ROLE);
        ck_assert_uint_eq(f.u.term, 5);
        ck_assert_uint_eq(f.u.leader, 0);
        ck_assert_uint_eq(f.u.n_msgs, 0);
        ck_assert_uint_eq(f.u.commit, 2);
        ck_assert_uint_eq(raft_last_index(f.raft), 3);
    } else {
        must_change_nothing(msg, entries, RAFT_OK, RAFT_CONTRADICTED);
    }
    ck_assert_uint_eq(f.u.contradiction.leader, msg.from);
    ck_assert_uint_eq(f.u.contradiction.index, index);
    ck_assert_int_eq(f.u.contradiction.committed, committed);
    if (leaves_term) {
        fixture_fini(&f);
        setup();
    }
}

TEST(a_second_leader_of_the_term_is_a_contradiction_if_it_has_committed_an_entry)
{
    setup();
    struct raft_msg heartbeat = { .type = RAFT_HEARTBEAT, .from = 3, .term = 4 };
    heartbeat.heartbeat.commit = heartbeat.heartbeat.commit_term = 2;
    must_refuse(heartbeat, NO_TERMS);
    heartbeat.heartbeat.commit = 3;
    heartbeat.heartbeat.commit_term = 4;
    must_contradict(heartbeat, NO_TERMS, 2, true);
    fixture_fini(&f);
}

TEST(misaddressed_messages_are_refused)
{
    setup();
    struct raft_msg msg = append(2, 4, 3, 4, 0, 0);
    msg.from = 99; /* term 4 has another leader */
    must_refuse(msg, NO_TERMS);
    msg.from = 0;
    must_refuse(msg, NO_TERMS);
    msg.from = 2;
    msg.to = 3;
    must_refuse(msg, NO_TERMS);
    msg.to = 0;
    msg.type = RAFT_MSG_TYPES;
    must_refuse(msg, NO_TERMS);
    msg.type = (enum raft_msg_type)1000;
    must_refuse(msg, NO_TERMS);
    for (uint32_t type = 0; type < RAFT_MSG_TYPES;
         type++) { /* no other server may use this one's id */
        struct raft_msg own = { .type = (enum raft_msg_type)type, .from = FIXTURE_SELF, .term = 4 };
        must_refuse(own, NO_TERMS);
    }
    fixture_fini(&f);
}

TEST(invalid_appends_are_refused)
{
    setup();
    must_refuse(append(2, 0, 0, 0, 0, 0), NO_TERMS);
    must_refuse(append(2, 4, 3, 4, 2, 0), TERMS(4, 3)); /* terms fall */
    must_refuse(append(2, 4, 3, 4, 1, 0), TERMS(3));    /* below prev's */
    must_refuse(append(2, 4, 3, 4, 1, 0), TERMS(5));    /* above the leader's */
    must_refuse(append(2, 4, 3, 4, 1, 0), TERMS(0));
    must_refuse(append(2, 4, 0, 0, 1, 0), TERMS(0));
    must_refuse(append(2, 4, 3, 5, 0, 0), NO_TERMS);
    must_refuse(append(2, 4, 3, 0, 0, 0), NO_TERMS);
    must_refuse(append(2, 4, 0, 1, 0, 0), NO_TERMS);
    must_refuse(append(2, 4, UINT64_MAX, 4, 0, 0), NO_TERMS);
    must_refuse(append(2, 4, UINT64_MAX - 1, 4, 2, 0), TERMS(4, 4)); /* would wrap */
    must_refuse(append(2, 4, 3, 4, 0, UINT64_MAX), NO_TERMS);
    must_refuse(append(2, UINT64_MAX, 3, 4, 0, 0), NO_TERMS);
    must_refuse(append(2, 4, 3, 4, RAFT_BATCH_MAX + 1, 0), NO_TERMS);
    must_refuse(append(3, 4, 3, 4, 0, 0), NO_TERMS); /* a second leader in one term */
    must_contradict(append(2, 5, 2, 1, 0, 0), NO_TERMS, 2, false);
    must_contradict(append(2, 5, 1, 1, 1, 0), TERMS(5), 2, false);
    must_contradict(append(2, 5, 1, 1, 1, 2), TERMS(5), 2, true);
    struct raft_entry odd = { 4, (enum raft_kind)7, NULL };
    struct raft_msg msg = append(2, 4, 3, 4, 1, 0);
    msg.to = FIXTURE_SELF;
    struct raft_event event = { .type = RAFT_RECV };
    event.recv.msg = &msg;
    event.recv.entries = &odd;
    ck_assert_int_eq(fixture_handle(&f, event), RAFT_INVALID);
    fixture_fini(&f);
}

TEST(invalid_votes_and_heartbeats_are_refused)
{
    setup();
    struct raft_msg vote = { .type = RAFT_VOTE, .from = 3, .term = 5 };
    vote.vote.last = 9;
    vote.vote.last_term = 5; /* of a term that has not begun */
    must_refuse(vote, NO_TERMS);
    vote.vote.last_term = 0;
    must_refuse(vote, NO_TERMS);
    vote.vote.last_term = 4;
    vote.vote.last = UINT64_MAX;
    must_refuse(vote, NO_TERMS);
    vote.vote.last = 9;
    vote.vote.pre = vote.vote.transfer = true;
    must_refuse(vote, NO_TERMS);
    vote.vote.pre = vote.vote.transfer = false;
    vote.term = 0;
    must_refuse(vote, NO_TERMS);
    struct raft_msg heartbeat = { .type = RAFT_HEARTBEAT, .from = 2, .term = 4 };
    heartbeat.heartbeat.commit = 3;
    must_refuse(heartbeat, NO_TERMS);
    heartbeat.heartbeat.commit_term = 5;
    must_refuse(heartbeat, NO_TERMS);
    struct raft_msg now = { .type = RAFT_TIMEOUT_NOW, .from = 3, .term = 4 };
    must_refuse(now, NO_TERMS);
    fixture_fini(&f);
}

TEST(invalid_snapshots_are_refused)
{
    setup();
    struct raft_msg offer = { .type = RAFT_SNAPSHOT, .from = 2, .term = 4 };
    must_refuse(offer, NO_TERMS); /* of nothing */
    offer.snapshot.base_term = 2;
    must_refuse(offer, NO_TERMS);
    offer.snapshot.base = 9;
    offer.snapshot.base_term = 0;
    must_refuse(offer, NO_TERMS);
    offer.snapshot.base_term = 5; /* of a term that has not begun */
    must_refuse(offer, NO_TERMS);
    offer.snapshot.base_term = 4;
    offer.snapshot.base = UINT64_MAX;
    must_refuse(offer, NO_TERMS);
    offer.snapshot.base = 2;
    offer.snapshot.base_term = 3;
    must_contradict(offer, NO_TERMS, 2, true);
    offer.snapshot.base_term = 2;
    offer.from = 3; /* a second leader in one term */
    must_refuse(offer, NO_TERMS);
    offer.from = 2;
    offer.term = 0;
    must_refuse(offer, NO_TERMS);
    offer.term = UINT64_MAX;
    must_refuse(offer, NO_TERMS);
    fixture_fini(&f);
}

TEST(invalid_replies_are_refused_by_a_leader)
{
    fixture_init(&f, 3, 0);
    fixture_boot(&f, 1, 0, 0, TERMS(1));
    fixture_become_leader(&f); /* last is 2 */
    ck_assert_int_eq(fixture_accept(&f, 2, 3), RAFT_INVALID);
    ck_assert_int_eq(fixture_refuse(&f, 2, 3, 1, 1), RAFT_INVALID);
    ck_assert_int_eq(fixture_refuse(&f, 2, 1, 2, 1), RAFT_INVALID);
    ck_assert_int_eq(fixture_refuse(&f, 2, 1, 1, 9), RAFT_INVALID);
    ck_assert_int_eq(fixture_accept(&f, 2, UINT64_MAX), RAFT_INVALID);
    ck_assert_int_eq(fixture_heartbeat_reply(&f, 2, 1), RAFT_INVALID); /* no such round yet */
    ck_assert_int_eq(fixture_append(&f, 2, 2, 0, 0, NO_TERMS, 0), RAFT_INVALID);
    ck_assert_int_eq(fixture_accept(&f, FIXTURE_SELF, 3), RAFT_INVALID);
    ck_assert_int_eq(f.u.role, RAFT_LEADER);
    fixture_handle(&f, (struct raft_event){ .type = RAFT_UNREACHABLE, .unreachable = { 9 } });
    ck_assert_int_eq(f.status, RAFT_OK); /* may have been a member when it was sent to */
    fixture_handle(&f, (struct raft_event){ .type = RAFT_SENT, .sent = { .peer = 9, .last = 1 } });
    ck_assert_int_eq(f.status, RAFT_OK);
    fixture_handle(
        &f, (struct raft_event){ .type = RAFT_UNREACHABLE, .unreachable = { FIXTURE_SELF } });
    ck_assert_int_eq(f.status, RAFT_INVALID);
    fixture_fini(&f);
}

/* Anything at all in a message: no assertion, no impossible state. */
TEST(random_messages_cause_no_crash)
{
    srand(5);
    for (uint32_t round = 0; round < 300; round++) {
        fixture_init(&f, 3, 1);
        f.config.pre_vote = rand() % 2 == 0;
        f.config.check_quorum = rand() % 2 == 0;
        fixture_boot(&f, 4, 0, 1, TERMS(1, 2, 4));
        fixture_tick(&f, 0);
        for (uint32_t i = 0; i < 400; i++) {
            struct raft_msg msg;
            unsigned char *bytes = (unsigned char *)&msg.vote;
            memset(&msg, 0, sizeof msg);
            size_t buf = sizeof msg - offsetof(struct raft_msg, vote);
            for (size_t k = 0; k < buf; k += 8) {
                uint64_t number =
                    rand() % 12 == 0 ? UINT64_MAX - (uint64_t)rand() % 3 : (uint64_t)rand() % 7;
                memcpy(bytes + k, &number, buf - k < 8 ? buf - k : 8);
            }
            msg.type = (enum raft_msg_type)(rand() % (RAFT_MSG_TYPES + 1));
            msg.from = (raft_id)rand() % 5;
            msg.to = FIXTURE_SELF;
            msg.term = f.u.term + (raft_term)rand() % 4 - (f.u.term > 1);
            if (msg.type == RAFT_VOTE) { /* a bool must be one */
                msg.vote.pre = rand() % 2 == 0;
                msg.vote.transfer = rand() % 4 == 0;
            } else if (msg.type == RAFT_VOTE_REPLY) {
                msg.vote_reply.pre = rand() % 2 == 0;
                msg.vote_reply.granted = rand() % 2 == 0;
                msg.vote_reply.witness = rand() % 4 == 0;
            } else if (msg.type == RAFT_HEARTBEAT) {
                msg.heartbeat.fewer_copies = rand() % 2 == 0;
                msg.heartbeat.bypassed = rand() % 2 == 0;
            } else if (msg.type == RAFT_APPEND_REPLY) {
                msg.append_reply.ok = rand() % 2 == 0;
            }
            struct terms entries = NO_TERMS;
            if (msg.type == RAFT_APPEND) {
                if (msg.append.n > 64 && msg.append.n <= RAFT_BATCH_MAX)
                    msg.append.n = 64;
                entries.n = msg.append.n > 64 ? 0 : msg.append.n;
                for (uint32_t k = 0; k < entries.n; k++)
                    entries.at[k] = f.u.term + (raft_term)rand() % 2;
            }
            fixture_recv(&f, msg, entries);
            f.n_own = f.n_own > 40 ? 0 : f.n_own;
            if (rand() % 10 == 0)
                fixture_tick(&f, (raft_msec)rand() % 60);
            if (rand() % 10 == 0)
                fixture_persist(&f);
            if (rand() % 10 == 0)
                fixture_propose(&f, 1);
            if (rand() % 10 == 0)
                fixture_read(&f, i);
            if (rand() % 10 == 0)
                fixture_compacted(&f, (raft_index)rand() % 12);
            if (rand() % 20 == 0)
                fixture_installed(&f, (raft_index)rand() % 20, f.u.term - (raft_term)rand() % 2);
        }
        fixture_fini(&f);
    }
}

TEST(the_term_never_overflows)
{
    const uint64_t most = UINT64_MAX >> 2;
    fixture_init(&f, 3, 0);
    fixture_boot(&f, most - 1, 0, 0, TERMS(1));
    fixture_heartbeat(&f, 2, most, 0, 0, 0);
    ck_assert_uint_eq(f.u.term, most);
    ck_assert_int_eq(fixture_heartbeat(&f, 2, most + 1, 0, 0, 0), RAFT_INVALID);
    for (uint32_t i = 0; i < 5; i++) {
        fixture_tick(&f, 200);
        ck_assert_int_eq(f.u.role, RAFT_FOLLOWER); /* there is no term to campaign in */
    }
    fixture_fini(&f);
}

/* One heartbeat of a broken peer in the last term would leave the cluster without a leader for
 * ever. */
TEST(a_term_far_ahead_is_adopted_in_bounded_increments)
{
    const raft_term leap = 1 << 20, far = 5 + 2 * leap + 7;
    fixture_init(&f, 3, 0);
    f.config.pre_vote = f.config.check_quorum = true;
    fixture_boot(&f, 5, 0, 0, TERMS(1));
    fixture_tick(&f, 150); /* its promise to an earlier leader is over */
    ck_assert_int_eq(fixture_heartbeat(&f, 2, UINT64_MAX >> 2, 0, 0, 0), RAFT_OK);
    ck_assert_uint_eq(f.u.term, 5 + leap);
    ck_assert_uint_eq(f.u.leader, 0);
    ck_assert_uint_eq(f.u.n_msgs, 0);
    for (uint32_t i = 0; i < 5; i++) { /* nor by many small steps */
        fixture_heartbeat(&f, 2, f.u.term + leap / 2, 0, 0, 0);
        ck_assert_uint_eq(f.u.term, 5 + leap);
    }
    /* A server that was left so far behind finds its leader, at once if a second member is there,
     */
    fixture_heartbeat(&f, 2, far + leap, 0, 0, 0);
    fixture_vote(&f, 3, far, 9, 5);
    ck_assert_uint_eq(f.u.term, far);
    fixture_fini(&f);
    /* or in leaps. */
    fixture_init(&f, 3, 0);
    fixture_boot(&f, 5, 0, 0, TERMS(1));
    fixture_heartbeat(&f, 2, far, 0, 0, 0);
    for (uint32_t i = 0; i < 2; i++) {
        f.now += f.config.election_min_ms;
        fixture_heartbeat(&f, 2, far, 0, 0, 0);
    }
    ck_assert_uint_eq(f.u.term, far);
    ck_assert_uint_eq(f.u.leader, 2);
    fixture_fini(&f);
}

/* Only the term of base is known of what was compacted; an append must continue from it. */
TEST(an_append_does_not_lower_the_term_of_the_last_compacted_entry)
{
    fixture_init(&f, 3, 0);
    fixture_boot_compacted(&f, 5, 10, 5, 10, NO_TERMS);
    fixture_append(&f, 2, 6, 9, 1, TERMS(1, 1), 0);
    ck_assert_uint_eq(f.u.what, RAFT_CONTRADICTED);
    ck_assert_uint_eq(f.u.contradiction.index, 10);
    fixture_append(&f, 2, 6, 9, 1, TERMS(5, 5), 0);
    ck_assert(fixture_sent(&f, RAFT_APPEND_REPLY, 2)->append_reply.ok);
    ck_assert_uint_eq(raft_last_index(f.raft), 11);
    fixture_fini(&f);
}

TEST(a_later_term_before_the_last_compacted_entry_is_a_contradiction)
{
    fixture_init(&f, 3, 0);
    fixture_boot_compacted(&f, 6, 10, 5, 10, NO_TERMS);
    fixture_heartbeat(&f, 2, 6, 8, 6, 1);
    ck_assert_uint_eq(f.u.what, RAFT_CONTRADICTED);
    fixture_heartbeat(&f, 2, 6, 8, 4, 2);
    ck_assert_ptr_nonnull(fixture_sent(&f, RAFT_HEARTBEAT_REPLY, 2));
    fixture_fini(&f);
}

TEST(a_stateless_server_installs_a_snapshot_at_its_base_only_with_the_same_term)
{
    fixture_init(&f, 3, 0);
    f.stateless = true;
    fixture_boot_compacted(&f, 6, 10, 5, 10, NO_TERMS);
    ck_assert_int_eq(fixture_installed(&f, 9, 5), RAFT_INVALID);
    ck_assert_int_eq(fixture_installed(&f, 10, 4), RAFT_INVALID);
    ck_assert_int_eq(fixture_installed(&f, 10, 5), RAFT_OK);
    fixture_fini(&f);
}

/* A correct leader appends one when the one before is committed, so only the last can be erased. */
TEST(an_unbounded_series_of_configurations_causes_no_crash)
{
    fixture_init(&f, 3, 0);
    fixture_boot(&f, 1, 0, 0, TERMS(1));
    for (raft_index last = 1; last <= RAFT_CONFIGS_MAX + 10; last++)
        fixture_append_members(&f, 2, 1, last, 1, last % 2 ? "1v 2v 3v 4" : "1v 2v 3v", 0);
    ck_assert_uint_eq(f.u.commit, 0);
    fixture_append(&f, 3, 2, 1, 1, TERMS(2), 0); /* what came before the oldest is forgotten */
    ck_assert_uint_eq(f.u.what, RAFT_CONTRADICTED);
    fixture_append(&f, 3, 2, RAFT_CONFIGS_MAX + 8, 1, TERMS(2), 0);
    ck_assert(fixture_sent(&f, RAFT_APPEND_REPLY, 3)->append_reply.ok);
    ck_assert_uint_eq(raft_last_index(f.raft), RAFT_CONFIGS_MAX + 9);
    fixture_fini(&f);
}

/* More terms than the term index can hold: the oldest are forgotten, the newest are right. */
TEST(thousands_of_terms_cause_no_crash)
{
    fixture_init(&f, 3, 0);
    fixture_boot(&f, 0, 0, 0, NO_TERMS);
    raft_index last = 0;
    for (raft_term term = 1; term <= RAFT_TERM_RANGES_MAX + 50; term++) {
        fixture_append(&f, 2, term, last, last == 0 ? 0 : term - 1, TERMS(term, term), last);
        ck_assert(fixture_sent(&f, RAFT_APPEND_REPLY, 2)->append_reply.ok);
        last += 2;
    }
    ck_assert_uint_eq(f.traced[RAFT_TRACE_TERMS_DROPPED], 50);
    ck_assert_uint_eq(raft_first_index(f.raft), 101);
    ck_assert_uint_eq(raft_term_at(f.raft, 100), 50);
    ck_assert_uint_eq(raft_term_at(f.raft, 99), 0);
    /* an old append from before the base matches, for it is committed */
    fixture_append(&f, 2, RAFT_TERM_RANGES_MAX + 50, 96, 48, TERMS(49, 49, 50, 50, 51), 0);
    ck_assert(fixture_sent(&f, RAFT_APPEND_REPLY, 2)->append_reply.ok);
    ck_assert_uint_eq(fixture_sent(&f, RAFT_APPEND_REPLY, 2)->append_reply.match, 101);
    ck_assert_uint_eq(f.u.what & RAFT_SAVE_ENTRIES, 0);
    /* it can still lead; a follower that is further behind is offered a snapshot */
    fixture_become_leader(&f);
    fixture_refuse(&f, 3, last, 10, 5);
    ck_assert_uint_eq(fixture_sent(&f, RAFT_SNAPSHOT, 3)->snapshot.base, 102);
    fixture_refuse(&f, 3, 102, 10, 5);
    ck_assert_uint_eq(f.u.n_msgs, 0); /* not again and again */
    fixture_fini(&f);
}
