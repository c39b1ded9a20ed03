/* test_overdue.c - keys whose time to live has run out, but that are not deleted yet; whole nodes
 * in virtual time. */
#include "tests/node/cluster.h"
#include "tests/support/test.h"

#include <base/limits.h>
#include <statemachine/statemachine.h>
#include <statemachine/statemachine_leases.h>
#include <statemachine/statemachine_reads.h>
#include <wire/command/command_program.h>

#include <stdio.h>

enum { NODES = 3, TTL_MS = 3000, LONG_MS = 600 * 1000, BATCH = 128 };

static struct cluster *cluster;
static uint64_t last_lease;

static void note_done(struct op *op)
{
    op->user = op;
}

static void submit(uint32_t node, struct op *op)
{
    op->deadline_ms = cluster_now(cluster) + LONG_MS;
    op->done = note_done;
    node_submit(cluster_node(cluster, node), op);
}

static enum err await(struct op *op)
{
    while (op->user == NULL)
        ck_assert(cluster_step(cluster, op->deadline_ms));
    return op->err;
}

static struct op write_of(const struct kv_op *ops, uint32_t n)
{
    return (struct op){ .type = OP_WRITE, .write.command = command_encode_program(ops, n) };
}

static struct kv_op append_to(const char *prefix, uint64_t ttl_ms)
{
    return (struct kv_op){ KV_APPEND, SCOPE_PREFIX, slice_text(prefix), .lease = ++last_lease,
                           .ttl_ms = ttl_ms };
}

static void write_now(const struct kv_op *ops, uint32_t n)
{
    struct op op = write_of(ops, n);
    submit((uint32_t)cluster_await_leader(cluster), &op);
    ck_assert_int_eq(await(&op), OK);
    op_clear(&op);
}

static void start(uint64_t seed)
{
    cluster = cluster_new(&(struct cluster_options){ .n = NODES,
                                                     .seed = seed,
                                                     .delay_min_ms = 1,
                                                     .delay_max_ms = 3,
                                                     .disk_min_ms = 1,
                                                     .disk_max_ms = 3 });
    cluster_run(cluster, 2000);
}

enum request {
    GET,
    LIST,
    READ_IN_BATCH,
    TOUCH,
    ADD,
    POP,
    GUARD,
    KEEPALIVE,
    COUNT,
    LATER_PAGE,
    DEFERRED_RANGE,
    RANGE_IN_WRITE,
    PREVIOUS_KEYS,
    LEASE_KEYS,
    TIME_LEFT,
    REQUESTS
};

static struct op request_of(enum request request, uint64_t lease)
{
    const struct slice key = slice_text("code/1"), prefix = slice_text("code/");
    const struct kv_op ops[] = {
        [READ_IN_BATCH] = { KV_GET, .key = key },
        [TOUCH] = { KV_TOUCH, .key = key, .ttl_ms = LONG_MS },
        [ADD] = { KV_ADD, .key = key, .number = 1 },
        [POP] = { KV_POP, SCOPE_PREFIX, .key = prefix },
        [GUARD] = { KV_GUARD, SCOPE_PREFIX, prefix, .aspect = ASPECT_COUNT,
                    .relation = RELATION_GT },
        [DEFERRED_RANGE] = { KV_GET, SCOPE_PREFIX, prefix, .deferrable = true },
    };
    if (request == GET)
        return (struct op){ .type = OP_GET, .get.key = key };
    if (request == LIST)
        return (struct op){ .type = OP_LIST, .list.query.prefix = prefix };
    if (request == COUNT)
        return (struct op){ .type = OP_LIST,
                            .list.query = { .prefix = prefix, .count_only = true } };
    if (request == LATER_PAGE)
        return (struct op){ .type = OP_LIST, .list.query = { .end = slice_text("d"), .limit = 1 } };
    if (request == LEASE_KEYS)
        return (struct op){ .type = OP_LEASE_GET, .lease.id = lease };
    if (request == KEEPALIVE || request == TIME_LEFT)
        return (struct op){ .type = OP_KEEPALIVE,
                            .keepalive = { .lease = lease, .query_only = request == TIME_LEFT } };
    if (request == RANGE_IN_WRITE)
        return write_of((struct kv_op[]){ ops[DEFERRED_RANGE], { KV_SET, .key = slice_text("w") } },
                        2);
    if (request == PREVIOUS_KEYS)
        return write_of(
            (struct kv_op[]){ ops[DEFERRED_RANGE], { KV_DELETE, SCOPE_PREFIX, .key = prefix } }, 2);
    if (request == GUARD)
        return (
            struct op){ .type = OP_WRITE,
                        .write.command = command_encode_txn(
                            (struct kv_op[]){ ops[GUARD], { KV_SET, .key = prefix } }, 1, 1, 0) };
    return write_of(&ops[request], 1);
}

static bool has_key_at(struct kv_position view)
{
    struct op op = request_of(GET, 0);
    op_read_at(&op, view);
    submit((uint32_t)cluster_await_leader(cluster), &op);
    enum err err = await(&op);
    op_clear(&op);
    ck_assert(err == OK || err == ERR_KEY_NOT_FOUND);
    return err == OK;
}

static bool has_seen_key(enum request request, struct op *op)
{
    enum err err = await(op);
    if (request == GET || request == TOUCH || request == KEEPALIVE || request == TIME_LEFT) {
        ck_assert(err == OK || err == ERR_KEY_NOT_FOUND || err == ERR_NO_LEASE);
        return err == OK;
    }
    ck_assert_int_eq(err, OK);
    if (request == LIST || request == COUNT)
        return op->list.page.n > 0;
    if (request == LATER_PAGE)
        return has_key_at(kv_view_at(op->read.seen_revision));
    if (request == PREVIOUS_KEYS)
        return op->write.result->results[1].deleted > 0;
    if (request == DEFERRED_RANGE || request == RANGE_IN_WRITE)
        return has_key_at(op->write.result->results->view);
    if (request == LEASE_KEYS)
        return op->lease.found;
    if (request == GUARD)
        return !op->write.result->otherwise;
    return request == ADD ? !op->write.result->results->created
                          : op->write.result->results->value.size > 0;
}

/* More keys are due before it than several entries delete.  The nodes are cut off from each other,
 * or are all down, until the request arrives. */
LOOP_TEST(no_request_sees_a_key_that_has_run_out_during_an_outage, 0, 2 * REQUESTS * NODES)
{
    enum request request = (enum request)(_i / NODES % REQUESTS);
    bool are_down = _i >= REQUESTS * NODES;
    struct kv_op others[BATCH];
    start((uint64_t)_i);
    for (int batch = 0; batch < 24; batch++) {
        for (int i = 0; i < BATCH; i++)
            others[i] = append_to("others/", TTL_MS);
        write_now(others, BATCH);
    }
    write_now((struct kv_op[]){ append_to("a/", LONG_MS), append_to("a/", LONG_MS) }, 2);
    uint64_t lease = ++last_lease;
    write_now(&(struct kv_op){ KV_SET, .key = slice_text("code/1"), .value = slice_text("7"),
                               .lease = lease, .ttl_ms = TTL_MS },
              1);
    for (uint32_t i = 0; i < NODES; i++)
        cluster_isolate(cluster, i, true);
    for (uint32_t i = 0; are_down && i < NODES; i++)
        cluster_crash(cluster, i, 0);
    cluster_run(cluster, 3 * TTL_MS);
    for (uint32_t i = 0; are_down && i < NODES; i++)
        cluster_restart(cluster, i);
    struct op op = request_of(request, lease);
    submit((uint32_t)_i % NODES, &op);
    for (uint32_t i = 0; i < NODES; i++)
        cluster_isolate(cluster, i, false);
    ck_assert(!has_seen_key(request, &op));
    op_clear(&op);
    cluster_free(cluster);
}

static void restart_after(uint64_t outage_ms, uint32_t n_running, uint32_t n_returning)
{
    for (uint32_t i = 0; i < n_running; i++)
        cluster_crash(cluster, i, 0);
    cluster_run(cluster, outage_ms);
    for (uint32_t i = 0; i < n_returning; i++)
        cluster_restart(cluster, i);
}

static bool has_key(void)
{
    struct op op = request_of(GET, 0);
    submit((uint32_t)cluster_await_leader(cluster), &op);
    bool is_seen = has_seen_key(GET, &op);
    op_clear(&op);
    return is_seen;
}

/* One clock stands still during an outage, and the two nodes that return follow it.  In half of the
 * runs, that clock is corrected before the next start. */
LOOP_TEST(an_outage_does_not_count_for_a_key_that_was_put_after_it, 0, 16)
{
    const uint32_t slow = (uint32_t)_i % 2;
    start((uint64_t)_i);
    restart_after(2 * LONG_MS, NODES, 0);
    cluster_set_clock(cluster, slow, -2 * LONG_MS);
    restart_after(0, 0, 2);
    write_now(&(struct kv_op){ KV_SET, .key = slice_text("code/1"), .lease = ++last_lease,
                               .ttl_ms = LONG_MS },
              1);
    restart_after(0, 2, 0);
    if (_i % 4 >= 2)
        cluster_set_clock(cluster, slow, 0);
    restart_after(0, 0, NODES);
    cluster_run(cluster, 5000);
    ck_assert(has_key());
    /* A majority has agreed on the time since, so the next outage counts. */
    restart_after(LONG_MS, NODES, NODES);
    ck_assert(!has_key());
    cluster_free(cluster);
}

enum { EXPIRING_KEYS = 40 * BATCH, SPREAD_MS = 2000, ALLOWED_MS = 200 };

static struct slice expiring_key(uint64_t n)
{
    static char keys[EXPIRING_KEYS][16];
    snprintf(keys[n], sizeof keys[n], "code/%05u", (unsigned)n);
    return slice_text(keys[n]);
}

/* Afterwards, several keys expire in each millisecond, for longer than a request may take. */
static void start_expiring(void)
{
    struct kv_op keys[BATCH];
    start(1);
    uint64_t first_due_ms = cluster_now(cluster) + TTL_MS;
    for (uint64_t n = 0; n < EXPIRING_KEYS;) {
        for (int i = 0; i < BATCH; i++, n++) {
            uint64_t due_ms = first_due_ms + n * SPREAD_MS / EXPIRING_KEYS;
            keys[i] = (struct kv_op){ KV_SET, .key = expiring_key(n), .lease = ++last_lease,
                                      .ttl_ms = due_ms - cluster_now(cluster) };
        }
        write_now(keys, BATCH);
    }
    cluster_run(cluster, first_due_ms + SPREAD_MS / 4 - cluster_now(cluster));
}

LOOP_TEST(a_range_in_which_keys_expire_all_the_time_can_be_read, 0, 5)
{
    static const enum request requests[] = { LIST, POP, GUARD, COUNT, PREVIOUS_KEYS };
    start_expiring();
    for (uint32_t node = 0; node < NODES; node++) {
        uint64_t began_ms = cluster_now(cluster);
        struct op op = request_of(requests[_i], 0);
        submit(node, &op);
        bool is_emptied = requests[_i] == PREVIOUS_KEYS && node > 0;
        ck_assert(has_seen_key(requests[_i], &op) != is_emptied);
        ck_assert_uint_le(cluster_now(cluster) - began_ms, ALLOWED_MS);
        op_clear(&op);
    }
    cluster_free(cluster);
}

TEST(a_batch_can_refresh_keys_that_expire_all_the_time)
{
    static struct kv_op keys[EXPIRING_KEYS];
    start_expiring();
    for (uint64_t n = 0; n < EXPIRING_KEYS; n++)
        keys[n] = (struct kv_op){ KV_SET, .key = expiring_key(n), .lease = ++last_lease,
                                  .ttl_ms = LONG_MS };
    uint64_t began_ms = cluster_now(cluster);
    write_now(keys, EXPIRING_KEYS);
    ck_assert_uint_le(cluster_now(cluster) - began_ms, ALLOWED_MS);
    cluster_free(cluster);
}

enum { LASTING_KEYS = 100 * BATCH };

static struct statemachine *start_with_lasting_keys(const char *prefix, bool has_instant_disks)
{
    struct kv_op keys[BATCH];
    cluster = cluster_new(&(struct cluster_options){
        .n = 1, .seed = 1, .has_instant_disks = has_instant_disks, .slow_turns = 8 });
    for (int i = 0; i < BATCH; i++)
        keys[i] = (struct kv_op){ KV_APPEND, SCOPE_PREFIX, .key = slice_text(prefix) };
    for (int n = 0; n < LASTING_KEYS; n += BATCH)
        write_now(keys, BATCH);
    return node_statemachine(cluster_node(cluster, 0));
}

static uint64_t work_of_count(struct statemachine *sm)
{
    uint64_t before = statemachine_rows_work(sm);
    struct op op = { .type = OP_LIST,
                     .list.query = { .prefix = slice_text("data/"), .count_only = true } };
    submit(0, &op);
    ck_assert_int_eq(await(&op), OK);
    ck_assert_uint_eq(op.list.page.n, LASTING_KEYS);
    op_clear(&op);
    return statemachine_rows_work(sm) - before;
}

TEST(an_overdue_key_elsewhere_does_not_make_a_count_expensive)
{
    struct statemachine *sm = start_with_lasting_keys("data/", false);
    uint64_t first = work_of_count(sm);
    write_now((struct kv_op[]){ append_to("session/", TTL_MS) }, 1);
    cluster_hold_disk(cluster, 0, true);
    cluster_run(cluster, 2 * TTL_MS);
    ck_assert_uint_lt(work_of_count(sm), first / 5);
    cluster_free(cluster);
}

/* Returns the cost of a request for code/, whose `n_keys` keys last, while `n_due` others are due.
 */
static uint64_t work_beside_backlog(enum request request, int n_keys, int n_due)
{
    struct kv_op keys[BATCH];
    cluster = cluster_new(&(struct cluster_options){ .n = 1, .seed = 1 });
    for (int n = 0; n < n_keys + n_due; n += BATCH) {
        for (int i = 0; i < BATCH; i++)
            keys[i] = n < n_keys ? append_to("code/", LONG_MS) : append_to("others/", TTL_MS);
        write_now(keys, BATCH);
    }
    cluster_hold_disk(cluster, 0, true);
    cluster_run(cluster, 2 * TTL_MS);
    struct op op = request_of(request, 0);
    submit(0, &op);
    ck_assert_int_eq(await(&op), OK);
    uint64_t work = op.work;
    op_clear(&op);
    cluster_free(cluster);
    return work;
}

LOOP_TEST(a_range_costs_no_more_beside_a_larger_backlog, 0, 3)
{
    static const enum request requests[] = { COUNT, LATER_PAGE, DEFERRED_RANGE };
    uint64_t few = work_beside_backlog(requests[_i], 4 * BATCH, 8 * BATCH);
    ck_assert_uint_gt(few, 0);
    ck_assert_uint_lt(work_beside_backlog(requests[_i], 4 * BATCH, 80 * BATCH), 2 * few);
}

LOOP_TEST(a_few_overdue_keys_do_not_make_a_request_visit_its_range, 0, 2)
{
    static const enum request requests[] = { LATER_PAGE, DEFERRED_RANGE };
    uint64_t few = work_beside_backlog(requests[_i], 8 * BATCH, BATCH);
    ck_assert_uint_lt(work_beside_backlog(requests[_i], 80 * BATCH, BATCH), 2 * few);
}

/* The walk through the range takes many turns, and still meets the key first. */
TEST(a_search_finds_the_overdue_key_at_the_end_of_its_range)
{
    struct kv_op keys[BATCH];
    struct statemachine *sm = start_with_lasting_keys("code/", true);
    for (int n = 0; n < LASTING_KEYS; n += BATCH) {
        for (int i = 0; i < BATCH; i++)
            keys[i] = append_to("others/", LONG_MS);
        write_now(keys, BATCH);
    }
    write_now((struct kv_op[]){ append_to("code/", 2 * LONG_MS) }, 1);
    const struct list_query query = { .prefix = slice_text("code/") };
    struct due_cursor cursor = { 0 };
    enum err err = OK;
    while (err == OK && !cursor.has_ended)
        err =
            statemachine_refuse_overdue_in_list(sm, 3 * LONG_MS, &cursor, &query, &(uint64_t){ 1 });
    ck_assert_int_eq(err, ERR_OVERDUE);
    ck_assert_uint_lt(cursor.n_leases, LASTING_KEYS / 2);
    cluster_free(cluster);
}

TEST(an_overdue_key_elsewhere_does_not_hold_back_a_write_with_a_range)
{
    struct kv_op keys[BATCH];
    start(1);
    for (int batch = 0; batch < 24; batch++) {
        for (int i = 0; i < BATCH; i++)
            keys[i] = append_to("others/", TTL_MS);
        write_now(keys, BATCH);
    }
    restart_after(2 * TTL_MS, NODES, NODES);
    struct op op = request_of(RANGE_IN_WRITE, 0);
    submit(0, &op);
    ck_assert_int_eq(await(&op), OK);
    struct statemachine *sm = node_statemachine(cluster_node(cluster, 0));
    ck_assert_uint_ne(statemachine_next_key_expiry(sm), UINT64_MAX);
    op_clear(&op);
    cluster_free(cluster);
}

TEST(a_write_that_waits_for_its_own_range_holds_back_no_other)
{
    struct kv_op keys[BATCH];
    start(1);
    for (int batch = 0; batch < 24; batch++) {
        for (int i = 0; i < BATCH; i++)
            keys[i] = append_to("others/", TTL_MS);
        write_now(keys, BATCH);
    }
    restart_after(2 * TTL_MS, NODES, NODES);
    const struct kv_op ops[] = { { KV_GET, SCOPE_PREFIX, slice_text("others/"),
                                   .deferrable = true },
                                 { KV_SET, .key = slice_text("x") } };
    struct op waiting = write_of(ops, 2), op = request_of(RANGE_IN_WRITE, 0);
    submit(0, &waiting);
    submit(0, &op);
    ck_assert_int_eq(await(&op), OK);
    ck_assert_int_eq(await(&waiting), OK);
    ck_assert_uint_lt(op.write.result->revision, waiting.write.result->revision);
    op_clear(&op);
    op_clear(&waiting);
    cluster_free(cluster);
}

/* The reads share the processor, so the key is deleted before they reach it.  No entry follows. */
TEST(a_long_read_ends_although_its_overdue_key_is_deleted_meanwhile)
{
    enum { READS = 32 };
    struct op reads[READS];
    start_with_lasting_keys("code/", true);
    write_now((struct kv_op[]){ append_to("code/", TTL_MS) }, 1);
    cluster_skip_time(cluster, 2 * TTL_MS);
    for (int i = 0; i < READS; i++) {
        reads[i] = request_of(LIST, 0);
        submit(0, &reads[i]);
    }
    cluster_run(cluster, TTL_MS);
    for (int i = 0; i < READS; i++) {
        ck_assert_ptr_nonnull(reads[i].user);
        ck_assert_int_eq(reads[i].err, OK);
        ck_assert_uint_eq(reads[i].list.page.n, LASTING_KEYS);
        op_clear(&reads[i]);
    }
    cluster_free(cluster);
}
