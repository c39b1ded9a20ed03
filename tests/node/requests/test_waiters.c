/* test_waiters.c - batches and transactions that wait until they are ready, on whole nodes in
 * virtual time. */
#include "tests/node/cluster.h"
#include "tests/support/test.h"

#include <statemachine/statemachine.h>
#include <wire/command/command_header.h>
#include <wire/command/command_lease.h>

#include <stdio.h>
#include <stdlib.h>

enum { NODES = 3, LONG_MS = 600 * 1000, ATTEMPT_MS = 5000, SETTLE_MS = 100, LEASE = 7 };

struct request {
    struct op op;
    bool done;
    uint64_t done_ms;
    struct command_result result; /* without the results of the operations */
    bool found;                   /* the last operation has returned an item */
};

static struct cluster *cluster;
static uint32_t leader, follower;

static void start_with(struct cluster_options options)
{
    options.n = NODES;
    options.delay_min_ms = options.disk_min_ms = 1;
    options.delay_max_ms = options.disk_max_ms = 3;
    cluster = cluster_new(&options);
    ck_assert_int_ge(cluster_await_leader(cluster), 0);
    cluster_run(cluster, 2000);
    leader = (uint32_t)cluster_leader(cluster);
    follower = (leader + 1) % NODES;
}

static void start(uint64_t seed)
{
    start_with((struct cluster_options){ .seed = seed });
}

static void on_done(struct op *op)
{
    struct request *request = op->user;
    const struct command_result *result = op->write.result;
    ck_assert(!request->done);
    request->done = true;
    request->done_ms = cluster_now(cluster);
    if (result != NULL) {
        request->result = *result;
        request->found = result->n > 0 && result->results[result->n - 1].value.size > 0;
    }
    op_clear(op);
}

/* Takes `command`.  With `wait_ms` 0, it is an ordinary write. */
static void submit(struct request *request, uint32_t node, struct blob *command, uint64_t wait_ms)
{
    *request = (struct request){ .op = { .type = OP_WRITE,
                                         .deadline_ms = cluster_now(cluster) + ATTEMPT_MS,
                                         .write.command = command,
                                         .done = on_done,
                                         .user = request } };
    if (wait_ms > 0) {
        request->op.write.command = command_encode_must_be_ready(blob_slice(command), true);
        request->op.write.wait_until_ms = cluster_now(cluster) + wait_ms;
        request->op.write.attempt_ms = ATTEMPT_MS;
        blob_unref(command);
    }
    node_submit(cluster_node(cluster, node), &request->op);
}

static bool is_done(struct cluster *unused, void *request)
{
    (void)unused;
    return ((struct request *)request)->done;
}

/* Fails unless the request ends long before a wait of LONG_MS would. */
static enum err await(struct request *request)
{
    ck_assert_msg(cluster_run_until(cluster, is_done, request, 4 * ATTEMPT_MS), "it still waits");
    return request->op.err;
}

static void write_and_settle(struct blob *command)
{
    struct request request;
    submit(&request, leader, command, 0);
    ck_assert_int_eq(await(&request), OK);
    cluster_run(cluster, SETTLE_MS);
}

#define BATCH(...)                                                                                 \
    command_encode_program((const struct kv_op[]){ __VA_ARGS__ },                                  \
                           sizeof((const struct kv_op[]){ __VA_ARGS__ }) / sizeof(struct kv_op))

static struct kv_op on_prefix(enum kv_op_type type, const char *prefix)
{
    return (struct kv_op){ type, SCOPE_PREFIX, .key = slice_text(prefix) };
}

static struct kv_op on_key(enum kv_op_type type, const char *key)
{
    return (struct kv_op){ type, .key = slice_text(key) };
}

#define APPEND on_prefix(KV_APPEND, "q/")
#define POP on_prefix(KV_POP, "q/")
#define CLAIM claim()

static struct kv_op claim(void)
{
    struct kv_op pop = POP;
    pop.to = slice_text("c/");
    pop.lease = LEASE;
    return pop;
}

static struct kv_op exists(const char *key)
{
    return (struct kv_op){ KV_GUARD, .key = slice_text(key), .aspect = ASPECT_EXISTS,
                           .relation = RELATION_EQ, .number = 1 };
}

static struct blob *if_then(struct kv_op condition, struct kv_op action)
{
    return command_encode_txn((const struct kv_op[]){ condition, action }, 1, 1, 0);
}

static struct blob *with_key(const char *key, struct blob *plain)
{
    const struct idempotency idempotency = { slice_text(key), .window_ms = LONG_MS };
    struct blob *command = command_encode_idempotent(&idempotency, blob_slice(plain));
    blob_unref(plain);
    return command;
}

static struct node_stats *stats_of(uint32_t node)
{
    static struct node_stats stats;
    node_stats(cluster_node(cluster, node), &stats);
    return &stats;
}

static raft_index log_index(void)
{
    return statemachine_applied(node_statemachine(cluster_node(cluster, leader)));
}

static uint32_t count_done(const struct request *requests, uint32_t n)
{
    uint32_t n_done = 0;
    for (uint32_t i = 0; i < n; i++)
        n_done += requests[i].done;
    return n_done;
}

/* ---- order and cost */

/* In the second case the leader has no waiters, so two followers race for each job. */
LOOP_TEST(a_job_costs_one_entry_to_append_and_one_to_pop_with_1000_waiters, 0, 2)
{
    enum { WAITERS = 1000, JOBS = 20 };
    static struct request waiters[WAITERS];
    start(1);
    raft_index first = log_index();
    for (uint32_t i = 0; i < WAITERS; i++)
        submit(&waiters[i], (follower + i % (NODES - (uint32_t)_i)) % NODES, BATCH(POP), LONG_MS);
    cluster_run(cluster, 10 * 1000);
    ck_assert_uint_eq(log_index(), first);
    for (uint32_t job = 1; job <= JOBS; job++) {
        write_and_settle(BATCH(APPEND));
        ck_assert_uint_eq(count_done(waiters, WAITERS), job);
    }
    ck_assert_uint_le(log_index() - first,
                      2 * JOBS + 1); /* the limit on disk space is raised once */
    cluster_free(cluster);
    ck_assert_uint_eq(count_done(waiters, WAITERS), WAITERS);
}

LOOP_TEST(the_waiters_of_one_node_are_served_in_order_while_other_nodes_compete, 1, 6)
{
    enum { WAITERS = 90, BURST = 9 };
    static struct request waiters[WAITERS];
    struct kv_op jobs[BURST];
    start((uint64_t)_i);
    for (uint32_t i = 0; i < WAITERS; i++)
        submit(&waiters[i], i % NODES, BATCH(POP), LONG_MS);
    cluster_run(cluster, SETTLE_MS);
    for (uint32_t i = 0; i < BURST; i++)
        jobs[i] = APPEND;
    raft_index first = log_index();
    for (uint32_t sent = 0; sent < WAITERS; sent += BURST)
        write_and_settle(command_encode_program(jobs, BURST));
    for (uint32_t i = 0; i < WAITERS; i++) {
        ck_assert(await(&waiters[i]) == OK && waiters[i].found);
        if (i >= NODES)
            ck_assert_uint_gt(waiters[i].result.revision, waiters[i - NODES].result.revision);
    }
    ck_assert_uint_le(log_index() - first, 3 * WAITERS);
    cluster_free(cluster);
}

/* In the second case the leader has no waiters.  In the third, one follower is paused when each
 * job comes. */
LOOP_TEST(the_nodes_take_turns, 0, 3)
{
    enum { JOBS = 60, WAITERS = NODES * JOBS };
    static struct request waiters[WAITERS];
    uint32_t n_nodes = _i == 1 ? NODES - 1 : NODES;
    start(23);
    for (uint32_t i = 0; i < n_nodes * JOBS; i++)
        submit(&waiters[i], (follower + i / JOBS) % NODES, BATCH(POP), LONG_MS);
    cluster_run(cluster, 2000);
    raft_index first = log_index();
    for (uint32_t job = 0; job < JOBS; job++) {
        if (_i == 2)
            cluster_pause(cluster, (follower + 1) % NODES, 40);
        write_and_settle(BATCH(APPEND));
    }
    ck_assert_uint_eq(count_done(waiters, n_nodes * JOBS), JOBS);
    for (uint32_t i = 0; i < n_nodes; i++)
        ck_assert_uint_ge(count_done(&waiters[i * JOBS], JOBS), JOBS / n_nodes - 2);
    ck_assert_uint_le(log_index() - first, 2 * JOBS + 1);
    cluster_free(cluster);
}

/* The followers' workers lose the race for one job, and leave. */
TEST(a_job_does_not_wait_for_workers_that_have_left)
{
    enum { HEARTBEAT_MS = 50 };
    struct request gone[2 * NODES], next, job;
    start(26);
    for (uint32_t i = 0; i < 2 * NODES; i++)
        submit(&gone[i], i % NODES, BATCH(POP), 5 * SETTLE_MS);
    cluster_run(cluster, SETTLE_MS);
    write_and_settle(BATCH(APPEND));
    cluster_run(cluster, 10 * SETTLE_MS);
    ck_assert_uint_eq(count_done(gone, 2 * NODES), 2 * NODES);
    submit(&next, leader, BATCH(POP), LONG_MS);
    cluster_run(cluster, SETTLE_MS);
    submit(&job, leader, BATCH(APPEND), 0);
    cluster_run(cluster, HEARTBEAT_MS);
    ck_assert(next.done && next.found);
    cluster_free(cluster);
}

/* The follower gets the entry of the first job together with that of its pop, so it never sees that
 * job.  Its wait ends within a second. */
TEST(a_short_wait_on_a_follower_gets_a_turn)
{
    struct request own[2], brief;
    start_with((struct cluster_options){ .seed = 25, .keeps_order = true });
    for (uint32_t i = 0; i < 2; i++)
        submit(&own[i], leader, BATCH(POP), LONG_MS);
    write_and_settle(BATCH(on_key(KV_SET, "x")));
    submit(&brief, follower, BATCH(POP), 900);
    cluster_run(cluster, SETTLE_MS);
    cluster_link(cluster, leader, follower, false);
    write_and_settle(BATCH(APPEND));
    cluster_link(cluster, leader, follower, true);
    cluster_run(cluster, 3 * SETTLE_MS);
    ck_assert(own[0].done && !brief.done);
    write_and_settle(BATCH(APPEND));
    ck_assert_msg(await(&brief) == OK && brief.found, "the follower got no turn");
    cluster_free(cluster);
}

/* A job comes and goes in one entry, while the follower is full of writes that were lost on their
 * way. */
TEST(a_failed_request_for_a_turn_costs_only_one_waiter)
{
    static struct request waiters[3], lost[PROPOSALS_MAX];
    start(27);
    for (uint32_t i = 0; i < 3; i++)
        submit(&waiters[i], follower, BATCH(POP), LONG_MS);
    write_and_settle(BATCH(on_key(KV_SET, "x")));
    cluster_link(cluster, follower, leader, false);
    for (uint32_t i = 0; i < PROPOSALS_MAX; i++)
        submit(&lost[i], follower, BATCH(on_key(KV_SET, "x")), 0);
    write_and_settle(BATCH(APPEND, POP));
    ck_assert_int_eq(await(&waiters[0]), ERR_OVERLOADED);
    ck_assert_uint_eq(count_done(waiters, 3), 1);
    cluster_free(cluster);
}

/* A waiter that only reads is never forwarded, so it cannot get its node a turn.  The follower
 * sees the first job, but its read comes too late. */
TEST(a_waiter_that_only_reads_does_not_starve_the_writes_behind_it)
{
    struct request own[2], reader, writer;
    const struct kv_op has_job = { KV_GUARD,    SCOPE_PREFIX,           slice_text("q/"),
                                   .number = 0, .aspect = ASPECT_COUNT, .relation = RELATION_GT };
    start_with((struct cluster_options){ .seed = 25, .keeps_order = true });
    submit(&reader, follower, if_then(has_job, on_key(KV_GET, "x")), LONG_MS);
    submit(&writer, follower, if_then(has_job, POP), LONG_MS);
    for (uint32_t i = 0; i < 2; i++)
        submit(&own[i], leader, if_then(has_job, POP), LONG_MS);
    write_and_settle(BATCH(on_key(KV_SET, "x")));
    cluster_run(cluster, 2000);
    cluster_link(cluster, follower, leader, false);
    write_and_settle(BATCH(APPEND));
    cluster_link(cluster, follower, leader, true);
    cluster_run(cluster, 2000);
    ck_assert(own[0].done && !reader.done && !writer.done);
    write_and_settle(BATCH(APPEND));
    ck_assert_msg(writer.done, "the follower got no turn");
    ck_assert(reader.done && reader.result.revision < writer.result.revision);
    cluster_free(cluster);
}

/* In the second case the follower hangs, and in the first only its waiter is gone. */
LOOP_TEST(a_follower_that_misses_its_turn_delays_the_others_only_once, 0, 2)
{
    struct request own[3], gone;
    start(24);
    for (uint32_t i = 0; i < 3; i++)
        submit(&own[i], leader, BATCH(POP), LONG_MS);
    submit(&gone, follower, BATCH(POP), LONG_MS);
    cluster_run(cluster, 2000);
    write_and_settle(BATCH(APPEND));
    ck_assert(own[0].done && !gone.done);
    gone.op.cancelled = true;
    ck_assert_int_eq(await(&gone), ERR_OVERLOADED);
    cluster_pause(cluster, follower, (uint64_t)_i * LONG_MS);
    for (uint32_t i = 1; i < 3; i++) {
        uint64_t began_ms = cluster_now(cluster);
        write_and_settle(BATCH(APPEND));
        ck_assert(await(&own[i]) == OK && own[i].found);
        ck_assert_uint_le(own[i].done_ms - began_ms, i == 1 ? SETTLE_MS : 30);
    }
    cluster_free(cluster);
}

TEST(a_semaphore_admits_one_waiter_for_each_free_slot)
{
    enum { WAITERS = 30, SLOTS = 3 };
    static struct request waiters[WAITERS];
    const struct kv_op has_slot = {
        KV_GUARD,        SCOPE_PREFIX,           slice_text("q/"),
        .number = SLOTS, .aspect = ASPECT_COUNT, .relation = RELATION_LT
    };
    start(2);
    for (uint32_t i = 0; i < WAITERS; i++)
        submit(&waiters[i], follower, if_then(has_slot, APPEND), LONG_MS);
    cluster_run(cluster, SETTLE_MS);
    raft_index first = log_index();
    for (uint32_t admitted = SLOTS; admitted < WAITERS; admitted++) {
        ck_assert_uint_eq(count_done(waiters, WAITERS), admitted);
        ck_assert_uint_eq(count_done(waiters, admitted), admitted);
        write_and_settle(BATCH(POP));
    }
    ck_assert_uint_eq(log_index() - first, 2 * (WAITERS - SLOTS));
    cluster_free(cluster);
}

/* In the first case the waiters only read, and need no log entries. */
LOOP_TEST(a_barrier_releases_all_waiters_in_a_few_rounds, 0, 2)
{
    enum { WAITERS = 2000, ROUND_MS = 30 };
    static struct request waiters[WAITERS];
    start(3);
    for (uint32_t i = 0; i < WAITERS; i++)
        submit(&waiters[i], follower, if_then(exists("go"), on_key(_i ? KV_ADD : KV_GET, "n")),
               LONG_MS);
    write_and_settle(BATCH(on_key(KV_SET, "gone")));
    ck_assert_uint_eq(count_done(waiters, WAITERS), 0);
    raft_index first = log_index();
    write_and_settle(BATCH(on_key(KV_SET, "go")));
    cluster_run(cluster, 12 * ROUND_MS);
    ck_assert_uint_eq(count_done(waiters, WAITERS), WAITERS);
    for (uint32_t i = 0; i < WAITERS; i++)
        ck_assert(waiters[i].op.err == OK && !waiters[i].result.otherwise);
    ck_assert(_i == 1 || log_index() == first + 1);
    cluster_free(cluster);
}

/* ---- what wakes a waiter */

TEST(a_transaction_waits_until_all_comparisons_hold_at_once)
{
    struct request waiter;
    const struct kv_op ops[] = { exists("a"), exists("b"), on_key(KV_SET, "done") };
    start(4);
    submit(&waiter, follower, command_encode_txn(ops, 2, 1, 0), LONG_MS);
    write_and_settle(BATCH(on_key(KV_SET, "a")));
    write_and_settle(BATCH(on_key(KV_DELETE, "a"), on_key(KV_SET, "b")));
    ck_assert(!waiter.done);
    write_and_settle(BATCH(on_key(KV_SET, "a")));
    ck_assert(await(&waiter) == OK && !waiter.result.otherwise);
    cluster_free(cluster);
}

TEST(a_batch_waits_without_log_entries_until_each_pop_finds_a_key)
{
    struct request waiter;
    start(5);
    write_and_settle(BATCH(APPEND));
    raft_index first = log_index();
    submit(&waiter, follower, BATCH(on_key(KV_SET, "x"), POP, on_prefix(KV_POP, "r/"), POP),
           LONG_MS);
    write_and_settle(BATCH(on_prefix(KV_APPEND, "r/")));
    ck_assert(!waiter.done && log_index() == first + 1);
    write_and_settle(BATCH(APPEND));
    ck_assert(await(&waiter) == OK && waiter.found && log_index() == first + 3);
    cluster_free(cluster);
}

TEST(a_pop_that_claims_wakes_when_a_claim_ends)
{
    struct request waiter;
    start(6);
    write_and_settle(command_encode_lease(&(struct lease_info){ .id = LEASE, .ttl_ms = LONG_MS }));
    write_and_settle(BATCH(APPEND, CLAIM));
    submit(&waiter, follower, BATCH(CLAIM), LONG_MS);
    cluster_run(cluster, SETTLE_MS);
    ck_assert(!waiter.done && stats_of(follower)->wait_attempts_lost == 0);
    write_and_settle(BATCH(on_prefix(KV_DELETE, "c/")));
    ck_assert(await(&waiter) == OK && waiter.found);
    cluster_free(cluster);
}

TEST(the_operations_before_a_pop_count_but_do_not_hold_up_other_waiters)
{
    struct request supplies, removes, plain;
    start(7);
    submit(&supplies, follower, BATCH(APPEND, POP), LONG_MS);
    ck_assert(await(&supplies) == OK && supplies.found);

    submit(&removes, follower, BATCH(on_key(KV_DELETE, "q/1"), POP), LONG_MS);
    write_and_settle(BATCH(on_key(KV_SET, "q/1")));
    raft_index first = log_index();
    cluster_run(cluster, 3000);
    ck_assert(!removes.done && log_index() == first); /* it does not try again and again */
    submit(&plain, follower, BATCH(POP), LONG_MS);
    ck_assert(await(&plain) == OK && plain.found && !removes.done);
    write_and_settle(BATCH(on_key(KV_SET, "q/2")));
    ck_assert(await(&removes) == OK && removes.found);
    cluster_free(cluster);
}

TEST(a_claim_in_another_queue_can_decide_whether_a_batch_frees_its_own_job)
{
    struct request waiter;
    start(21);
    write_and_settle(command_encode_lease(&(struct lease_info){ .id = LEASE, .ttl_ms = LONG_MS }));
    write_and_settle(BATCH(APPEND, CLAIM, on_key(KV_SET, "c/other/1")));
    submit(&waiter, follower, BATCH(on_prefix(KV_POP, "c/"), CLAIM), LONG_MS);
    cluster_run(cluster, 1000);
    ck_assert(!waiter.done);
    write_and_settle(BATCH(on_key(KV_DELETE, "c/other/1")));
    ck_assert(await(&waiter) == OK && waiter.found);
    cluster_free(cluster);
}

TEST(a_pop_does_not_wait_for_a_claim_that_its_own_batch_creates)
{
    struct request waiter;
    start(22);
    write_and_settle(command_encode_lease(&(struct lease_info){ .id = LEASE, .ttl_ms = LONG_MS }));
    submit(&waiter, follower, BATCH(CLAIM, on_prefix(KV_POP, "c/q/")), LONG_MS);
    cluster_run(cluster, 1000);
    ck_assert(!waiter.done);
    write_and_settle(BATCH(APPEND));
    ck_assert(await(&waiter) == OK && waiter.found);
    cluster_free(cluster);
}

TEST(changes_that_cannot_make_a_condition_hold_cause_no_test)
{
    struct request pop, slot;
    const struct kv_op is_empty = { KV_GUARD,    SCOPE_PREFIX,           slice_text("c/"),
                                    .number = 1, .aspect = ASPECT_COUNT, .relation = RELATION_LT };
    start(18);
    write_and_settle(BATCH(on_key(KV_SET, "c/other/1"), on_key(KV_SET, "c/other/2")));
    submit(&pop, follower, BATCH(CLAIM), LONG_MS);
    cluster_run(cluster, SETTLE_MS);
    uint64_t reads = stats_of(follower)->reads;
    write_and_settle(BATCH(on_key(KV_DELETE, "c/other/1"))); /* a claim of another queue */
    ck_assert_uint_eq(stats_of(follower)->reads, reads);

    submit(&slot, follower, if_then(is_empty, on_key(KV_SET, "x")), LONG_MS);
    cluster_run(cluster, SETTLE_MS);
    reads = stats_of(follower)->reads;
    write_and_settle(BATCH(on_key(KV_SET, "c/other/2")));
    ck_assert_uint_eq(stats_of(follower)->reads, reads);
    write_and_settle(BATCH(on_key(KV_DELETE, "c/other/2")));
    ck_assert(await(&slot) == OK && !slot.result.otherwise && !pop.done);
    cluster_free(cluster);
}

/* The range begins with 10 keys, and each guard holds first when it has 20, or else 3. */
LOOP_TEST(a_guard_on_a_count_is_not_tested_for_each_change, 0, 6)
{
    static const struct {
        enum kv_relation relation;
        uint64_t operand;
        int ready_at;
    } cases[] = { { RELATION_GTE, 20, 20 }, { RELATION_GT, 19, 20 }, { RELATION_EQ, 20, 20 },
                  { RELATION_LTE, 3, 3 },   { RELATION_LT, 4, 3 },   { RELATION_EQ, 3, 3 } };
    const struct kv_op guard = { KV_GUARD,
                                 SCOPE_PREFIX,
                                 slice_text("q/"),
                                 .number = cases[_i].operand,
                                 .aspect = ASPECT_COUNT,
                                 .relation = cases[_i].relation };
    struct request waiter;
    int count = 10, step = cases[_i].ready_at > count ? 1 : -1;
    start(19);
    write_and_settle(BATCH(on_key(KV_SET, "q/z")));
    for (int i = 1; i < count; i++)
        write_and_settle(BATCH(APPEND));
    submit(&waiter, follower, if_then(guard, on_key(KV_SET, "x")), LONG_MS);
    cluster_run(cluster, SETTLE_MS);
    uint64_t reads = stats_of(follower)->reads;
    write_and_settle(BATCH(on_key(KV_SET, "q/z")));
    for (int i = 0; i < 5; i++)
        write_and_settle(BATCH(APPEND, POP));
    ck_assert_uint_eq(stats_of(follower)->reads, reads);
    for (; count != cases[_i].ready_at; count += step) {
        ck_assert(!waiter.done);
        /* A range that has more keys than the operand is not counted to its end. */
        ck_assert(step < 0 || stats_of(follower)->reads == reads);
        write_and_settle(BATCH(step > 0 ? APPEND : POP));
    }
    ck_assert(await(&waiter) == OK && !waiter.result.otherwise);
    cluster_free(cluster);
}

static void pause_follower(struct op *op)
{
    cluster_pause(cluster, follower, 10 * 1000);
    op_clear(op);
}

/* The pause stands for a node that is so busy with reads that the tests have to wait. */
TEST(slow_tests_of_conditions_cause_no_log_entries)
{
    enum { WAITERS = 500 };
    static struct request waiters[WAITERS];
    start(19);
    for (uint32_t i = 0; i < WAITERS; i++) {
        const struct kv_op never = { KV_GUARD, .key = slice_text("n"), .aspect = ASPECT_VERSION,
                                     .relation = RELATION_EQ, .number = 2 + i };
        submit(&waiters[i], follower, if_then(never, APPEND), LONG_MS);
    }
    cluster_run(cluster, 1000);
    uint64_t forwarded = stats_of(follower)->forwarded_out;
    /* This read ends in the iteration of the event loop in which the put wakes the waiters. */
    struct node *node = cluster_node(cluster, follower);
    struct op read = { .type = OP_BARRIER,
                       .deadline_ms = cluster_now(cluster) + ATTEMPT_MS,
                       .read.min_revision = statemachine_revision(node_statemachine(node)) + 1,
                       .done = pause_follower };
    node_submit(node, &read);
    cluster_run(cluster, SETTLE_MS);
    write_and_settle(BATCH(on_key(KV_SET, "n")));
    cluster_run(cluster, 1000);
    ck_assert_uint_gt(stats_of(follower)->reads_waiting, 0);
    /* The follower resumes without a leader.  With one, each waiter would ask for a turn. */
    cluster_isolate(cluster, follower, true);
    cluster_run(cluster, 9 * 1000);
    cluster_isolate(cluster, follower, false);
    cluster_run(cluster, 5 * 1000);
    ck_assert_uint_eq(stats_of(follower)->forwarded_out, forwarded);
    ck_assert_uint_eq(stats_of(follower)->reads_waiting, 0);
    ck_assert_uint_eq(count_done(waiters, WAITERS), 0);
    cluster_free(cluster);
}

/* ---- how a wait ends */

TEST(when_the_time_is_up_the_request_is_applied_as_it_is)
{
    struct request txn, batch;
    const struct kv_op ops[] = { exists("never"), on_key(KV_ADD, "else") };
    start(8);
    uint64_t until_ms = cluster_now(cluster) + 8000;
    submit(&txn, follower, command_encode_txn(ops, 1, 0, 1), 8000);
    submit(&batch, leader, BATCH(POP), 8000);
    ck_assert(await(&txn) == OK && txn.result.otherwise && txn.found);
    ck_assert(await(&batch) == OK && !batch.found);
    ck_assert(txn.done_ms >= until_ms && txn.done_ms < until_ms + SETTLE_MS);
    ck_assert(batch.done_ms >= until_ms && batch.done_ms < until_ms + SETTLE_MS);
    ck_assert_uint_eq(stats_of(follower)->waits_timed_out, 1);
    cluster_free(cluster);
}

TEST(a_cancelled_waiter_takes_no_job)
{
    struct request gone, idle, next;
    start(9);
    submit(&gone, leader, BATCH(POP), LONG_MS);
    submit(&next, leader, BATCH(POP), LONG_MS);
    submit(&idle, leader, BATCH(POP), LONG_MS);
    cluster_run(cluster, SETTLE_MS);
    gone.op.cancelled = idle.op.cancelled = true;
    write_and_settle(BATCH(APPEND));
    ck_assert(await(&gone) == ERR_OVERLOADED && gone.op.outcome == OUTCOME_NOT_APPLIED);
    ck_assert(await(&next) == OK && next.found);
    ck_assert_int_eq(await(&idle), ERR_OVERLOADED);
    ck_assert_uint_eq(stats_of(leader)->waiters, 0);
    cluster_free(cluster);
}

TEST(a_waiter_whose_attempt_fails_leaves_the_job_to_the_next)
{
    struct request without_lease, next;
    struct kv_op own_lease = CLAIM;
    own_lease.lease = LEASE + 1;
    own_lease.ttl_ms = LONG_MS;
    start(10);
    submit(&without_lease, follower, BATCH(CLAIM), LONG_MS);
    submit(&next, follower, BATCH(own_lease), LONG_MS);
    write_and_settle(BATCH(APPEND));
    ck_assert_int_eq(await(&without_lease), ERR_NO_LEASE);
    ck_assert(await(&next) == OK && next.found);
    cluster_free(cluster);
}

TEST(copies_of_one_request_get_the_same_job_and_do_not_wait_for_another)
{
    struct request copies[NODES], retry;
    start(11);
    for (uint32_t i = 0; i < NODES; i++)
        submit(&copies[i], i, with_key("k", BATCH(POP)), LONG_MS);
    cluster_run(cluster, SETTLE_MS);
    write_and_settle(BATCH(APPEND));
    submit(&retry, follower, with_key("k", BATCH(POP)), LONG_MS);
    ck_assert(await(&retry) == OK && retry.found && retry.result.replayed);
    for (uint32_t i = 0; i < NODES; i++) {
        ck_assert(await(&copies[i]) == OK && copies[i].found);
        ck_assert_uint_eq(copies[i].result.revision, retry.result.revision);
    }
    cluster_free(cluster);
}

TEST(waiters_count_against_the_limit_on_watches)
{
    struct request *waiters = calloc(WATCHES_MAX + 1, sizeof *waiters);
    start(12);
    for (uint32_t i = 0; i <= WATCHES_MAX; i++) {
        submit(&waiters[i], leader, BATCH(POP), LONG_MS);
        if (i % 1024 == 0)
            cluster_run(cluster, 10);
    }
    ck_assert_int_eq(await(&waiters[WATCHES_MAX]), ERR_OVERLOADED);
    ck_assert_uint_eq(count_done(waiters, WATCHES_MAX), 0);
    cluster_free(cluster);
    free(waiters);
}

/* ---- faults */

TEST(waiters_keep_their_places_through_a_change_of_leader)
{
    struct request first, second;
    start(13);
    submit(&first, follower, BATCH(POP), LONG_MS);
    submit(&second, follower, BATCH(POP), LONG_MS);
    cluster_run(cluster, SETTLE_MS);
    cluster_crash(cluster, leader, 0);
    leader = (uint32_t)cluster_await_leader(cluster);
    write_and_settle(BATCH(APPEND));
    ck_assert(await(&first) == OK && first.found && !second.done);
    cluster_free(cluster);
}

/* The leader fails at each moment between the append and the answer to the attempt. */
LOOP_TEST(a_job_is_taken_once_whenever_the_leader_fails, 0, 24)
{
    struct request append, waiters[2];
    start(14);
    for (uint32_t i = 0; i < 2; i++)
        submit(&waiters[i], (follower + i) % NODES, with_key(i ? "a" : "b", BATCH(POP)), 8000);
    cluster_run(cluster, SETTLE_MS);
    submit(&append, follower, with_key("append", BATCH(APPEND)), 0);
    cluster_run(cluster, (uint64_t)_i);
    cluster_crash(cluster, leader, 0);
    ck_assert(await(&append) == OK && await(&waiters[0]) == OK && await(&waiters[1]) == OK);
    ck_assert_int_eq(waiters[0].found + waiters[1].found, 1);
    cluster_free(cluster);
}

TEST(a_node_that_is_cut_off_sends_its_waiters_away)
{
    struct request waiter;
    start(15);
    submit(&waiter, follower, BATCH(POP), LONG_MS);
    cluster_run(cluster, SETTLE_MS);
    cluster_isolate(cluster, follower, true);
    ck_assert(await(&waiter) == ERR_NO_LEADER && waiter.op.outcome == OUTCOME_NOT_APPLIED);
    cluster_free(cluster);
}

TEST(a_stopping_node_sends_its_waiters_away_at_once)
{
    struct request waiter;
    start(16);
    submit(&waiter, follower, BATCH(POP), LONG_MS);
    cluster_run(cluster, SETTLE_MS);
    node_stop(cluster_node(cluster, follower), LONG_MS);
    cluster_run(cluster, SETTLE_MS);
    ck_assert(waiter.done && waiter.op.err == ERR_SHUTTING_DOWN);
    ck_assert_int_eq(waiter.op.outcome, OUTCOME_NOT_APPLIED);
    cluster_free(cluster);
}

/* In the second case the history of the job's append is gone too. */
LOOP_TEST(a_job_that_arrives_in_a_snapshot_wakes_its_waiter, 0, 2)
{
    struct request waiter, fill;
    start_with((struct cluster_options){
        .seed = 17, .log_keep = 4, .write_buffer_bytes = 1024, .history_bytes = _i ? 1 : 0 });
    submit(&waiter, follower, BATCH(POP), LONG_MS);
    cluster_run(cluster, SETTLE_MS);
    cluster_link(cluster, leader, follower, false);
    cluster_pause(cluster, follower, 40 * 1000);
    for (int i = 0; i < 300; i++) {
        submit(&fill, leader, BATCH(i == 200 ? APPEND : on_key(KV_ADD, "fill")), 0);
        cluster_run(cluster, 100);
    }
    cluster_link(cluster, leader, follower, true);
    ck_assert(await(&waiter) == OK && waiter.found);
    ck_assert_uint_gt(stats_of(follower)->snapshots_installed, 0);
    cluster_free(cluster);
}

/* The leader never answers the first attempt, but the log shows that it took no job. */
TEST(a_waiter_whose_attempt_got_no_answer_learns_its_outcome_from_the_log)
{
    struct request waiter, other, rival;
    start(20);
    submit(&waiter, follower, with_key("once", BATCH(POP)), LONG_MS);
    cluster_run(cluster, SETTLE_MS);
    uint64_t forwarded = stats_of(follower)->forwarded_out;
    submit(&other, leader, BATCH(APPEND), 0);
    for (uint64_t end_ms = cluster_now(cluster) + ATTEMPT_MS;
         stats_of(follower)->forwarded_out == forwarded;)
        ck_assert(cluster_step(cluster, end_ms));
    submit(&rival, leader, BATCH(POP), 0);
    cluster_link(cluster, leader, follower, false);
    ck_assert(await(&rival) == OK && rival.found);
    cluster_crash(cluster, leader, 0);
    cluster_run(cluster, 2000);
    ck_assert(!waiter.done && stats_of(follower)->wait_attempts_lost == 1);
    node_stop(cluster_node(cluster, follower), LONG_MS);
    ck_assert_int_eq(await(&waiter), ERR_SHUTTING_DOWN);
    ck_assert_int_eq(waiter.op.outcome, OUTCOME_NOT_APPLIED);
    cluster_free(cluster);
}
