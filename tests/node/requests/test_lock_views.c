/* test_lock_views.c - requests that wait for a lock, on whole nodes in virtual time. */
#include "tests/node/cluster.h"
#include "tests/support/test.h"

#include <base/blob.h>
#include <base/encoding/lock_key.h>
#include <base/limits.h>
#include <base/os/memory_limit.h>
#include <node/lock_turn.h>
#include <wire/command/command_lease.h>
#include <wire/command/command_program.h>

#include <stdio.h>
#include <stdlib.h>

enum { LONG_MS = 3600 * 1000, LIMIT_MAX = 8 };

struct waiter {
    struct op op;
    struct lock_turn turn;
    struct lock_blocker blockers[LIMIT_MAX];
    char key[1 + LOCK_KEY_SUFFIX_MAX + 1];
};

static struct cluster *cluster;
static uint64_t last_random;

static void start(void)
{
    cluster =
        cluster_new(&(struct cluster_options){ .n = 1, .seed = 1, .has_instant_disks = true });
    ck_assert_int_eq(cluster_await_leader(cluster), 0);
}

static void note_done(struct op *op)
{
    op->user = op;
}

static void submit(struct op *op)
{
    op->deadline_ms = cluster_now(cluster) + LONG_MS;
    op->done = note_done;
    node_submit(cluster_node(cluster, 0), op);
}

/* Returns the store's revision after the write. */
static uint64_t write_now(struct blob *command)
{
    struct op op = { .type = OP_WRITE, .write.command = command };
    submit(&op);
    while (op.user == NULL)
        ck_assert(cluster_step(cluster, op.deadline_ms));
    ck_assert_int_eq(op.err, OK);
    uint64_t revision = op.write.result->revision;
    op_clear(&op);
    cluster_run(cluster, 0);
    return revision;
}

/* A `limit` of 0 stands for a client of etcd's API. */
static void enter(struct waiter *waiter, uint32_t limit)
{
    last_random += 1 << 16;
    uint64_t lease = limit != 0 ? lock_lease_id(slice_text("m"), limit, last_random) : last_random;
    waiter->key[0] = 'm';
    struct slice key = slice_of(waiter->key, 1 + lock_key_suffix(lease, waiter->key + 1));
    write_now(command_encode_lease(&(struct lease_info){ .id = lease, .ttl_ms = LONG_MS }));
    const struct kv_op put = { KV_SET, .key = key, .lease = lease };
    waiter->turn = (struct lock_turn){ .prefix = slice_text("m/"),
                                       .counts_all_keys = limit == 0,
                                       .key = key,
                                       .position = write_now(command_encode_program(&put, 1)),
                                       .lease = lease,
                                       .limit = limit != 0 ? limit : 1,
                                       .blockers = waiter->blockers };
    waiter->op = (struct op){ .type = OP_LOCK_TURN, .turn = &waiter->turn };
    submit(&waiter->op);
    cluster_run(cluster, 0);
}

static void leave(const struct waiter *waiter)
{
    write_now(command_encode_end_lease(waiter->turn.lease));
}

static bool holds(const struct waiter *waiter)
{
    return waiter->op.user != NULL && waiter->op.err == OK && waiter->turn.state == TURN_HOLDING;
}

static uint64_t counted_work(void)
{
    struct node_stats stats;
    node_stats(cluster_node(cluster, 0), &stats);
    return stats.lock_entries_visited + stats.reads;
}

static void count_queue(uint32_t n, uint32_t limit, uint64_t *to_queue, uint64_t *to_drain)
{
    struct waiter *waiters = memory_new_array(n, sizeof *waiters);
    uint32_t n_holders = limit != 0 ? limit : 1;
    start();
    uint64_t before = counted_work();
    for (uint32_t i = 0; i < n; i++)
        enter(&waiters[i], limit);
    *to_queue = counted_work() - before;
    for (uint32_t i = 0; i < n; i++) {
        ck_assert(holds(&waiters[i]));
        ck_assert(i + n_holders >= n || waiters[i + n_holders].op.user == NULL);
        leave(&waiters[i]);
    }
    *to_drain = counted_work() - before - *to_queue;
    cluster_free(cluster);
    free(waiters);
}

TEST_SETTINGS(.before_all = test_log_errors_only);

LOOP_TEST(ten_times_the_waiters_cost_at_most_fifteen_times_as_much, 0, 3)
{
    static const uint32_t limits[] = { 0, 1, LIMIT_MAX };
    uint64_t queue_few, drain_few, queue_many, drain_many;
    count_queue(500, limits[_i], &queue_few, &drain_few);
    count_queue(5000, limits[_i], &queue_many, &drain_many);
    ck_assert_uint_le(queue_many, 15 * queue_few);
    ck_assert_uint_le(drain_many, 15 * drain_few);
}

/* Tries all queues of four entries with the limits 0 to 3, and lets each entry leave first. */
TEST(a_waiter_is_admitted_by_the_smallest_limit_up_to_itself)
{
    enum { N = 4 };
    start();
    for (uint32_t choice = 0; choice < N << 2 * N; choice++) {
        struct waiter waiters[N];
        bool has_left[N] = { false };
        for (uint32_t i = 0; i < N; i++)
            enter(&waiters[i], choice >> 2 * i & 3);
        for (uint32_t step = 0; step < N; step++) {
            for (uint32_t i = 0, n_ahead = 0, smallest = LIMIT_MAX; i < N; i++) {
                if (has_left[i])
                    continue;
                smallest = waiters[i].turn.limit < smallest ? waiters[i].turn.limit : smallest;
                ck_assert_int_eq(holds(&waiters[i]), n_ahead++ < smallest);
            }
            uint32_t next = ((choice >> 2 * N) + step) % N;
            bool has_held = holds(&waiters[next]);
            leave(&waiters[next]);
            has_left[next] = true;
            ck_assert(waiters[next].op.user != NULL);
            ck_assert(has_held || waiters[next].turn.state == TURN_REMOVED);
        }
    }
    cluster_free(cluster);
}

TEST(a_waiter_that_is_deleted_with_the_holder_does_not_get_the_lock)
{
    struct waiter waiters[2];
    start();
    enter(&waiters[0], 1);
    enter(&waiters[1], 1);
    const struct kv_op all = { KV_DELETE, SCOPE_PREFIX, .key = slice_text("m/") };
    write_now(command_encode_program(&all, 1));
    ck_assert_int_eq(waiters[1].turn.state, TURN_REMOVED);
    cluster_free(cluster);
}

TEST(a_queue_that_outgrows_the_memory_fails_its_waiters)
{
    enum { KEY_SIZE = 8000 };
    static char key[KEY_SIZE];
    struct waiter waiters[2];
    memory_set_limit(MEMORY_MIN);
    uint64_t n_fitting = memory_budget(LOCK_VIEWS_BYTES_MAX) / 2 / KEY_SIZE;
    start();
    enter(&waiters[0], 0);
    enter(&waiters[1], 0);
    for (unsigned i = 0; i < n_fitting; i++) {
        ck_assert(waiters[1].op.user == NULL || i > n_fitting * 9 / 10);
        snprintf(key, sizeof key, "m/data%u", i);
        const struct kv_op put = { KV_SET, .key = slice_of(key, sizeof key) };
        write_now(command_encode_program(&put, 1));
    }
    ck_assert_int_eq(waiters[1].op.err, ERR_OVERLOADED);
    cluster_free(cluster);
    memory_set_limit(UINT64_MAX);
}

TEST(only_the_id_of_a_lock_records_a_limit)
{
    uint64_t random = 1, n_misread = 0, n_borrowed = 0;
    for (uint32_t i = 0; i < 1 << 20; i++) {
        random = random * UINT64_C(6364136223846793005) + UINT64_C(1442695040888963407);
        uint32_t limit = i % LOCK_HOLDERS_MAX + 1;
        uint64_t id = lock_lease_id(slice_text("m"), limit, random);
        if (lock_lease_limit(slice_text("m"), id) != limit || id >> 61 != 1 ||
            lock_lease_limit(slice_text("m"), random >> 2 | UINT64_C(1) << 62) != 0 ||
            lock_lease_limit(slice_text("m"), i) != 0)
            ck_abort_msg("wrong limit for the random number %llu", (unsigned long long)random);
        n_misread += lock_lease_limit(slice_text("m"), random >> 1) != 0;
        n_borrowed += lock_lease_limit(slice_text("n"), id) != 0;
    }
    ck_assert_uint_le(n_misread, 16);  /* 4 are expected. */
    ck_assert_uint_le(n_borrowed, 48); /* 16 are expected. */
}

TEST(an_entry_without_a_record_has_the_limit_one_after_the_upgrade)
{
    ck_assert_uint_eq(lock_turn_limit(slice_text("m"), 7, 2, 5), 5);
    ck_assert_uint_eq(lock_turn_limit(slice_text("m"), 7, 3, 5), 1);
    ck_assert_uint_eq(lock_turn_limit(slice_text("m"), lock_lease_id(slice_text("m"), 2, 7), 2, 5),
                      2);
}
