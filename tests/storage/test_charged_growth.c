/* test_charged_growth.c - holds the state machine's charges against real files, with pages of 4 and
 * 16 KiB, and keys and values around the boundaries of rows and pages.
 *
 * HOLDFAST_TRIALS: how many; HOLDFAST_SEED: the number of the first. */
#include "state_file.h"
#include "tests/statemachine/statemachine_fixture.h"
#include "tests/support/test.h"

#include <statemachine/statemachine_charges.h>
#include <storage/row_charge.h>
#include <wire/command/command_header.h>

#include <inttypes.h>
#include <sys/param.h>

enum {
    SHARED_PAGES = 16, /* the top and the end of the trees, and LMDB's own records */
    TRIAL_PAGES = 150, /* of data */
    KEYS_MAX = 2000,
    LEASE = 1,
};

static struct trial {
    struct harness h;
    struct statemachine *sm;
    uint64_t seed, random, page;
    size_t key_size, value_size;
    uint32_t keys, stride, flush_every;
    bool shares_prefix, mixes_values, has_leases, has_results;
    uint64_t paid_bytes; /* the most that may be in use or prepaid */
} t;

static uint64_t below(uint64_t n)
{
    return next_random(&t.random) % n;
}

static size_t draw_key_size(void)
{
    static const size_t edges[] = {
        16,   16,          16, 200, KEY_FRAGMENT_SIZE, 2 * KEY_FRAGMENT_SIZE, STATE_WHOLE_ROW_MAX,
        4096, KEY_SIZE_MAX
    };
    size_t size =
        edges[below(sizeof edges / sizeof edges[0])] + 4 - below(20); /* tables add to it */
    return MAX(4, MIN(size, KEY_SIZE_MAX));
}

/* The key and up to 100 bytes share the row with the value. */
static size_t draw_value_size(void)
{
    const size_t edges[] = { 0,          300,       4096 / 6,
                             4096 / 4,   4096 / 3,  STATE_WHOLE_ROW_MAX,
                             t.page / 2, t.page,    t.page + STATE_WHOLE_ROW_MAX,
                             2 * t.page, 9 * t.page };
    size_t edge = edges[below(sizeof edges / sizeof edges[0])], rest = t.key_size + 40 + below(60);
    return edge - MIN(edge, rest);
}

static struct slice key_of(uint32_t i)
{
    static unsigned char key[KEY_SIZE_MAX];
    memset(key, 'k', t.key_size);
    big_endian_put(key + (t.shares_prefix ? t.key_size - 4 : 0), i * t.stride, 4);
    return slice_of(key, t.key_size);
}

static struct slice next_value(void)
{
    static unsigned char value[9 * 16384];
    size_t other = t.mixes_values ? draw_value_size() : t.value_size;
    value[0]++;
    return slice_of(value, MIN(other, t.value_size));
}

static void expect_at_most(const char *what, uint64_t bytes, uint64_t bound)
{
    ck_assert_msg(bytes <= bound + SHARED_PAGES * t.page,
                  "HOLDFAST_SEED=%" PRIu64 ", %u keys of %zu bytes, values of %zu, entry %" PRIu64
                  ": %s %" PRIu64 " bytes, more than %" PRIu64,
                  t.seed, t.keys, t.key_size, t.value_size, statemachine_applied(t.sm), what, bytes,
                  bound);
}

/* While a reader pins all free pages, the file grows by every page that the flush takes. */
static void flush_and_check(void)
{
    struct buffer_usage open, sealed;
    struct state_account before = statemachine_account(t.sm);
    uint64_t file = state_file_bytes(&t.h), used = state_file_used_bytes(&t.h);
    statemachine_buffer_usage(t.sm, &open, &sealed);
    struct state_job *job = statemachine_seal(t.sm, &(raft_index){ 0 });
    if (job == NULL)
        return;
    t.h.state->ops->submit(t.h.state, job);
    wait_state(&t.h, t.h.n_flushed + 1);
    statemachine_flushed(t.sm, job);

    uint64_t rewritten = MIN(STATE_ROW_REWRITE_PAGES * open.fragments * t.page, 2 * used);
    expect_at_most("a flush took", state_file_bytes(&t.h) - file, open.charge + rewritten);
    t.paid_bytes += before.charged - before.durable.charged;
    expect_at_most("in use or prepaid are",
                   state_file_used_bytes(&t.h) + statemachine_account(t.sm).durable.prepaid,
                   t.paid_bytes);
}

/* What one phase has overpaid must not hide a deficit of the next. */
static void end_phase(void)
{
    flush_and_check();
    t.paid_bytes = state_file_used_bytes(&t.h) + statemachine_account(t.sm).durable.prepaid;
}

static void apply(struct blob *command /* takes */)
{
    raft_index index = statemachine_applied(t.sm) + 1;
    const struct record entry = { index, 1, RAFT_DATA, index, .payload = blob_slice(command) };
    struct command_result result;
    if (statemachine_apply(t.sm, &entry, &result) != OK || result.err != OK)
        ck_abort_msg("HOLDFAST_SEED=%" PRIu64 ": entry %" PRIu64 " fails", t.seed, index);
    blob_unref(command);
    if (below(t.flush_every) == 0)
        flush_and_check();
}

/* A stored result holds the old value. */
static void change(struct kv_op op)
{
    char key[24];
    const struct kv_op ops[] = { { KV_GET, .key = op.key }, op };
    struct blob *command = command_encode_program(ops, 2);
    snprintf(key, sizeof key, "%" PRIx64, next_random(&t.random));
    const struct idempotency idempotency = { .key = slice_text(key), .window_ms = 60000 };
    apply(t.has_results ? command_encode_idempotent(&idempotency, blob_slice(command))
                        : blob_ref(command));
    blob_unref(command);
}

static void put_keys(bool has_leases)
{
    for (uint32_t i = 0; i < t.keys; i++) {
        struct kv_op op = { KV_SET, .key = key_of(i), .value = next_value() };
        if (has_leases) {
            op.ttl_ms = i % 2 * 60000;
            op.lease = op.ttl_ms > 0 ? next_random(&t.random) >> 1 : LEASE;
        }
        change(op);
    }
    end_phase();
}

static void import(enum import_action action, struct slice items)
{
    apply(command_encode_import(&(struct import_step){ action, 1, 1, UINT64_C(1) << 33, items }));
}

/* Their revisions come in any order. */
static void import_keys(void)
{
    import(IMPORT_BEGIN, slice_of(NULL, 0));
    for (uint32_t i = 0; i < t.keys; i++) {
        struct encoded_items items = { 0 };
        struct kv_item item = { .key = key_of(i), .value = next_value(), .version = 1 };
        item.value_size = (uint32_t)item.value.size;
        item.revision = item.create_revision = UINT64_C(2) + i * t.stride;
        encoded_items_add(&items, &item);
        import(IMPORT_LOAD, encoded_items_slice(&items));
        encoded_items_clear(&items);
    }
    import(IMPORT_APPEND, slice_of(NULL, 0));
    import(IMPORT_FINISH, slice_of(NULL, 0));
    end_phase();
}

static void sweep(void)
{
    apply(command_encode_compact(statemachine_revision(t.sm)));
    while (statemachine_is_sweeping(t.sm) ||
           statemachine_horizon(t.sm) < statemachine_compacted(t.sm)) {
        if (!statemachine_is_sweeping(t.sm))
            statemachine_begin_sweep(t.sm, UINT64_MAX);
        ck_assert_int_eq(statemachine_sweep(t.sm, &(uint64_t){ WORK_SLICE }), OK);
        flush_and_check();
    }
    end_phase();
}

static void begin_trial(uint64_t seed)
{
    static const uint32_t strides[] = { 1, UINT32_MAX, 2654435761 }; /* up, down, scattered */
    t = (struct trial){ .seed = seed, .random = seed, .page = seed % 4 == 0 ? 16384 : 4096 };
    t.key_size = draw_key_size();
    t.value_size = draw_value_size();
    t.keys = (uint32_t)MIN(KEYS_MAX, TRIAL_PAGES * t.page / (t.key_size + t.value_size));
    t.stride = strides[below(3)];
    t.flush_every = 1 + (t.keys >> below(5));
    t.shares_prefix = below(4) == 0;
    t.mixes_values = below(4) == 0;
    t.has_leases = below(2) == 0;
    t.has_results = below(4) == 0;
    state_file_init(&t.h, (uint32_t)t.page);
    ck_assert_int_eq(statemachine_new(t.h.state, &t.sm), OK);
    end_phase();
}

static int first_seed(void)
{
    return (int)(test_first_seed() % (1 << 30));
}

static int n_trials(void)
{
    return (int)test_setting("HOLDFAST_TRIALS", 32);
}

LOOP_TEST(the_file_grows_by_no_more_than_the_charge_and_what_a_flush_rewrites, first_seed(),
          first_seed() + n_trials())
{
    begin_trial((uint64_t)_i);
    struct MDB_txn *pin = state_file_pin(&t.h);
    if (below(2) == 0)
        import_keys();
    else
        put_keys(false);
    uint64_t full = statemachine_revision(t.sm);
    for (uint32_t i = 0; i < t.keys; i += 2)
        change((struct kv_op){ KV_DELETE, .key = key_of(i) });
    end_phase();
    apply(program_of((struct kv_op){ KV_REVERT, SCOPE_PREFIX, .as_of = full }));
    sweep();
    apply(command_encode_lease(&(struct lease_info){ .id = LEASE, .ttl_ms = 60000 }));
    put_keys(t.has_leases);
    apply(command_encode_end_lease(LEASE));
    apply(program_of(op_delete_prefix("")));
    end_phase();
    sweep();
    state_file_unpin(pin);
    statemachine_free(t.sm);
    harness_fini(&t.h);
}

static const size_t imported_sizes[] = { 170, 300, 650, 1000, 1950, 1960 };

/* Short keys overpay least, and a descending order leaves each page half empty. */
LOOP_TEST(rows_that_an_import_inserts_are_paid_for, 0,
          sizeof imported_sizes / sizeof imported_sizes[0])
{
    begin_trial(1);
    t.key_size = 4;
    t.value_size = imported_sizes[_i];
    t.keys = KEYS_MAX;
    t.flush_every = 10;
    t.stride = UINT32_MAX;
    t.mixes_values = false;
    import_keys();
    statemachine_free(t.sm);
    harness_fini(&t.h);
}
