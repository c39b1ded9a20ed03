/* test_statemachine_model.c - the state machine against the model (kv_model.h).
 *
 * Random commands go to the model and to two state machines, which flush, crash and come back
 * at different random moments: every result, every list and in the end every stored byte must
 * be the same (B50: no answer depends on node-local timing).  One of the two applies its entries in
 * small parts, and counts keys while they are applied. */
#include "test_statemachine_support.h"
#include "tests/support/kv_model.h"
#include "tests/support/memory_faults.h"

/* ---- node-local timing */

struct coverage {
    unsigned seals, flushes, crashes, failed_batches, lists, counts;
    size_t most_keys;
};

static unsigned parts;

/* A half-applied entry is invisible, and the state before it can be flushed. */
static void check_between_parts(struct machine *m)
{
    uint64_t walked;
    ck_assert_int_eq(statemachine_walk_digest(m->sm, &walked), OK);
    ck_assert_uint_eq(walked, statemachine_digest(m->sm));
    if (++parts % 3 == 0 && !statemachine_sealed(m->sm))
        machine_submit(m);
    if (parts % 5 == 0 && memory_disk_write(m->disk, true))
        machine_drain(m);
}

/* A few keys at a time; at its end the count is that of the moment. */
static void count_on(struct machine *m, uint64_t *seed, struct coverage *coverage)
{
    static struct random_query random;
    static struct kv_count count;
    struct list_result at_once;
    if (statemachine_followed(m->sm) != &count) { /* the first, or it has crashed */
        model_random_query(seed, &random);
        random.query.count_only = true;
        kv_count_begin(&count, &random.query);
        statemachine_follow(m->sm, &count);
    }
    ck_assert_int_eq(statemachine_read_begin(m->sm), OK);
    ck_assert_int_eq(statemachine_count(m->sm, &count, 4), OK);
    if (count.complete) {
        ck_assert_int_eq(statemachine_list(m->sm, &random.query, NULL, NULL, &at_once), OK);
        ck_assert_uint_eq(count.keys, at_once.count);
        coverage->counts++;
        statemachine_follow(m->sm, NULL);
    }
    statemachine_read_end(m->sm);
}

static void flush_or_crash(struct machine *m, uint64_t *seed, struct coverage *coverage)
{
    if (next_random(seed) % 20 == 0 && !statemachine_sealed(m->sm) && machine_submit(m))
        coverage->seals++;
    if (next_random(seed) % 20 == 0 && memory_disk_write(m->disk, true) && next_random(seed) % 2) {
        machine_drain(m);
        coverage->flushes++;
    }
    if (next_random(seed) % 20 == 0)
        machine_drain(m);
    if (next_random(seed) % 200 == 0) {
        machine_crash(m, next_random(seed) % 2);
        coverage->crashes++;
        machine_replay(m);
    }
}

/* The meta rows that identify the store differ; the store wrote them itself. */
static bool is_ours(enum state_table table, struct slice key)
{
    static const char *const names[] = { "applied_index", "applied_term", "digest", "keys",
                                         "revision" };
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++)
        if (slice_equal(key, slice_text(names[i])))
            return true;
    return table != TABLE_META;
}

static void dump_table(struct machine *m, enum state_table table, struct blob **out)
{
    const struct state_store_ops *ops = m->store->ops;
    struct state_cursor *cursor = ops->cursor_open(m->store, table);
    struct slice key, value;
    size_t size = 0;
    unsigned char *bytes = NULL;
    enum err err = ops->seek(cursor, slice_of(NULL, 0), false, &key, &value);
    for (; err == OK; err = ops->step(cursor, false, &key, &value)) {
        if (!is_ours(table, key))
            continue;
        bytes = memory_grow(bytes, size + key.size + value.size + 2, 1);
        bytes[size++] = (unsigned char)key.size;
        memcpy(bytes + size, key.data, key.size);
        size += key.size;
        bytes[size++] = (unsigned char)value.size;
        if (value.size > 0)
            memcpy(bytes + size, value.data, value.size);
        size += value.size;
    }
    ck_assert_int_eq(err, ERR_NOT_FOUND);
    ops->cursor_close(cursor);
    *out = blob_copy(slice_of(bytes, size));
    free(bytes);
}

static void expect_same_bytes(struct machine *a, struct machine *b)
{
    ck_assert_int_eq(a->store->ops->read_begin(a->store), OK);
    ck_assert_int_eq(b->store->ops->read_begin(b->store), OK);
    for (int table = 0; table < STATE_TABLES; table++) {
        struct blob *one, *other;
        if (table == TABLE_HISTORY) /* which values it holds itself depends on the flushes */
            continue;
        dump_table(a, (enum state_table)table, &one);
        dump_table(b, (enum state_table)table, &other);
        ck_assert_msg(slice_equal(blob_slice(one), blob_slice(other)),
                      "table %d: %zu and %zu bytes", table, one->size, other->size);
        blob_unref(one);
        blob_unref(other);
    }
    a->store->ops->read_end(a->store);
    b->store->ops->read_end(b->store);
}

static void settle(struct machine *m)
{
    memory_disk_hold(m->disk, false);
    while (memory_disk_write(m->disk, true))
        ;
    machine_drain(m);
    if (machine_submit(m))
        machine_drain(m);
    ck_assert_uint_eq(statemachine_durable(m->sm), m->last);
    ck_assert_uint_eq(statemachine_pending_bytes(m->sm), 0);
}

static void check_result(struct machine *m, struct blob *payload, struct slice wanted)
{
    struct blob *got = result_encode(machine_apply(m, blob_ref(payload)));
    ck_assert_msg(slice_equal(blob_slice(got), wanted), "entry %llu answers otherwise",
                  (unsigned long long)m->last);
    blob_unref(got);
}

/* The one that is kept, that of all items, and that of the other node. */
static void check_digest(struct machine *machines, int i)
{
    uint64_t kept = statemachine_digest(machines[i].sm), walked;
    ck_assert_int_eq(statemachine_walk_digest(machines[i].sm, &walked), OK);
    ck_assert_uint_eq(kept, walked);
    if (i == 1)
        ck_assert_uint_eq(kept, statemachine_digest(machines[0].sm));
}

static void run(uint64_t seed, int entries, struct coverage *coverage)
{
    static struct model model;
    struct machine machines[2];
    uint64_t stir_seeds[2] = { seed + 1000, seed + 2000 };
    model_init(&model);
    for (int i = 0; i < 2; i++) {
        machine_init(&machines[i]);
        memory_disk_hold(machines[i].disk, true);
    }
    machines[1].part = 3;
    machines[1].between = check_between_parts;
    for (int entry = 0; entry < entries; entry++) {
        struct blob *payload = model_random_batch(&seed, &model);
        struct command_result wanted = model_apply(&model, blob_slice(payload));
        wanted.index = machines[0].last + 1;
        wanted.term = 1 + wanted.index / 100;
        coverage->failed_batches += wanted.err != OK;
        coverage->most_keys = model.n > coverage->most_keys ? model.n : coverage->most_keys;
        struct blob *encoded = result_encode(&wanted);
        for (int i = 0; i < 2; i++) {
            check_result(&machines[i], payload, blob_slice(encoded));
            flush_or_crash(&machines[i], &stir_seeds[i], coverage);
            model_check_gets(&model, machines[i].sm, &seed);
            ck_assert_uint_eq(statemachine_keys(machines[i].sm), model.n);
            check_digest(machines, i);
            if (i == 1)
                count_on(&machines[i], &seed, coverage);
            if (next_random(&seed) % 4 == 0) {
                struct random_query random;
                model_random_query(&seed, &random);
                model_check_list(&model, machines[i].sm, &random.query);
                coverage->lists++;
            }
        }
        blob_unref(encoded);
        blob_unref(payload);
    }
    for (int i = 0; i < 2; i++) {
        model_check_all(&model, machines[i].sm);
        settle(&machines[i]);
        model_check_all(&model, machines[i].sm);
    }
    expect_same_bytes(&machines[0], &machines[1]);
    for (int i = 0; i < 2; i++)
        machine_fini(&machines[i]);
}

START_TEST(results_match_the_model)
{
    struct coverage coverage = { 0 };
    for (uint64_t seed = 1; seed <= 8; seed++)
        run(seed * 1000003, 1000, &coverage);
    /* a run in which one of these did not happen proves nothing */
    ck_assert_uint_gt(coverage.seals, 100);
    ck_assert_uint_gt(coverage.flushes, 50);
    ck_assert_uint_gt(coverage.crashes, 20);
    ck_assert_uint_gt(coverage.failed_batches, 100);
    ck_assert_uint_gt(coverage.lists, 1000);
    ck_assert_uint_gt(coverage.counts, 500);
    ck_assert_uint_gt(parts, 500);
    ck_assert_uint_gt(coverage.most_keys, 50);
}
END_TEST

/* The same log fed from its beginning makes the same bytes (B50). */
START_TEST(replaying_the_log_produces_the_same_bytes)
{
    struct model *model = memory_new(sizeof *model);
    struct machine a, b;
    uint64_t seed = 50;
    model_init(model);
    machine_init(&a);
    for (int entry = 0; entry < 500; entry++) {
        struct blob *payload = model_random_batch(&seed, model);
        model_apply(model, blob_slice(payload));
        machine_apply(&a, payload);
        if (entry % 7 == 0)
            machine_flush(&a);
    }
    machine_init(&b);
    for (raft_index i = 0; i < a.last; i++)
        machine_apply(&b, blob_ref(a.log[i]));
    model_check_all(model, b.sm);
    settle(&a);
    settle(&b);
    expect_same_bytes(&a, &b);
    machine_fini(&b);
    machine_fini(&a);
    free(model);
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {
        results_match_the_model,
        replaying_the_log_produces_the_same_bytes,
    };
    return run_tests("against the model", tests, sizeof tests / sizeof tests[0], 300);
}
