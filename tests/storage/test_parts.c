/* test_parts.c - rows that are stored in parts: they read as they were written, their copies take
 * bounded memory, and damage is found.  test_long_keys.c compares them with the memory store. */
#include "state_file.h"
#include "tests/support/test.h"

#include <statemachine/mvcc/tables.h>
#include <storage/lmdb/state/long_keys.h>
#include <storage/lmdb/state/state_env.h>
#include <storage/lmdb/state/state_lmdb.h>
#include <storage/readonly.h>
#include <storage/snapshot/verify.h>

#include <stdlib.h>

enum { ROWS = 1000 };

static const enum state_table table = TABLE_REVISIONS;
static struct harness h;
static unsigned char noise[64 * 1024];
static struct state_change rows[ROWS];

static void teardown(void)
{
    harness_fini(&h);
}

/* Row i gets a value of size + i * step bytes. */
static void write_rows(size_t n, size_t key_size, size_t size, size_t step)
{
    static unsigned char keys[ROWS][3 * KEY_FRAGMENT_SIZE];
    for (size_t i = 0; i < sizeof noise; i++)
        noise[i] = (unsigned char)rand();
    for (size_t i = 0; i < n; i++) {
        big_endian_put(keys[i], i, 2);
        rows[i] =
            (struct state_change){ table, { keys[i], key_size }, { noise + i, size + i * step } };
    }
    flush(&h, rows, n);
}

static void expect_rows(size_t n)
{
    static struct slice values[ROWS];
    ck_assert_int_eq(h.state->ops->read_begin(h.state), OK);
    for (size_t i = 0; i < n; i++)
        ck_assert_int_eq(h.state->ops->get(h.state, table, rows[i].key, &values[i]), OK);
    for (size_t i = 0; i < n; i++) /* all are still valid */
        ck_assert_msg(slice_equal(values[i], rows[i].value), "%zu bytes", rows[i].value.size);
    h.state->ops->read_end(h.state);
    ck_assert_uint_eq(h.state->copies, 0);
}

static enum err close_and_verify(void)
{
    struct readonly *readonly;
    struct verifier verifier;
    harness_close(&h);
    ck_assert_int_eq(readonly_open(h.dir, READONLY_STATE, &readonly, &h.message), OK);
    verifier_init(&verifier, NULL);
    enum err err = readonly_verify(readonly, &verifier);
    readonly_close(readonly);
    return err;
}

TEST_SETTINGS(.tear_down = teardown);

LOOP_TEST(values_of_any_size_replace_each_other, 0, 4)
{
    size_t page = _i % 2 ? 16384 : 4096, key_size = _i / 2 ? 500 : 12;
    state_file_init(&h, (uint32_t)page);
    const size_t sizes[] = { 1200, page - 600, 0, 2 * page - 600, 1200 };
    for (size_t i = 0; i < sizeof sizes / sizeof *sizes; i++) {
        write_rows(ROWS, key_size, sizes[i], 1);
        expect_rows(ROWS);
    }
    ck_assert_int_eq(close_and_verify(), OK); /* no part is left behind */
}

LOOP_TEST(deleting_scattered_values_frees_their_share_of_pages, 0, 2)
{
    static struct state_change deletes[ROWS];
    size_t n = ROWS;
    state_file_init(&h, _i ? 16384 : 4096);
    uint64_t empty = state_file_used_bytes(&h);
    write_rows(n, 12, 3000, 0);
    uint64_t each = (state_file_used_bytes(&h) - empty) / n;
    for (size_t stride = 4; stride > 1; stride--) {
        size_t kept = 0, deleted = 0;
        for (size_t i = 0; i < n; i++)
            if (i % stride == 0)
                deletes[deleted++] = (struct state_change){ table, rows[i].key, NO_ROW };
            else
                rows[kept++] = rows[i];
        flush(&h, deletes, deleted);
        expect_rows(n = kept);
        ck_assert_uint_lt(state_file_used_bytes(&h) - empty, n * each * 6 / 5);
    }
    ck_assert_int_eq(close_and_verify(), OK);
}

static bool find_configuration(void *arg, struct slice key, struct slice text)
{
    if (slice_equal(key, slice_text("configuration")))
        *(size_t *)arg = text.size;
    return true;
}

TEST(a_long_row_of_meta_is_shown_whole)
{
    static char text[5001];
    struct readonly *readonly;
    size_t size = 0;
    harness_init(&h, KIND_LMDB);
    rows[0] = set_text(TABLE_META, "configuration", memset(text, 'x', sizeof text - 1));
    flush(&h, rows, 1);
    expect_value(&h, TABLE_META, "configuration", text);
    ck_assert_int_eq(close_and_verify(), OK);
    ck_assert_int_eq(readonly_open(h.dir, READONLY_STATE, &readonly, &h.message), OK);
    ck_assert_int_eq(readonly_begin(readonly), OK);
    ck_assert_int_eq(readonly_rows(readonly, find_configuration, &size), OK);
    ck_assert_uint_eq(size, strlen(text));
    readonly_close(readonly);
}

static enum err get_again(void *tables, struct slice key, struct slice row)
{
    struct slice again;
    ck_assert_int_eq(tables_get(tables, table, key, &again), OK);
    ck_assert(slice_equal(row, again));
    ck_assert_uint_eq(h.state->copies, 1);
    return OK;
}

TEST(a_long_read_holds_few_copies)
{
    harness_init(&h, KIND_LMDB);
    write_rows(20, 1000, 5000, 1);
    struct tables tables = { .store = h.state, .batch_depth = 1 };
    ck_assert_int_eq(tables_for_each(&tables, table, get_again, &tables), OK);
    tables_end_read(&tables);
    ck_assert_uint_eq(h.state->copies, 0);
    tables.batch_depth = 0;
    tables_end_read(&tables);
}

/* ---- damage, made with LMDB itself so that all pages stay valid */

enum damage {
    FIRST_LOST,
    MIDDLE_LOST,
    LAST_LOST,
    ALL_LOST,
    FLIPPED,
    SHORTENED,
    MOVED,
    OTHER_ID,
    ROW_LOST,
    DAMAGES
};

static const unsigned char first_id[PARTS_ID_SIZE] = { [PARTS_ID_SIZE - 1] = 1 };

/* The first record has three parts. */
static void damage_part(struct lmdb_txn *txn, MDB_dbi dbi, enum damage damage)
{
    unsigned char key_bytes[32], part_bytes[4096];
    struct slice key = { 0 }, part;
    for (int n = damage == FIRST_LOST ? 1 : damage == LAST_LOST ? 3 : 2; n > 0; n--)
        ck_assert(lmdb_txn_move(txn, dbi, MDB_NEXT, &key, &part));
    key.data = memcpy(key_bytes, key.data, key.size);
    part.data = memcpy(part_bytes, part.data, part.size);
    lmdb_txn_delete_current(txn, dbi);
    part_bytes[0] ^= damage == FLIPPED;
    part.size -= damage == SHORTENED;
    key_bytes[key.size - 1] ^= damage == MOVED;
    if (damage >= FLIPPED)
        lmdb_txn_put(txn, dbi, key, part);
    if (damage == ALL_LOST)
        parts_delete(txn, dbi, first_id);
}

static void damage_id(struct lmdb_txn *txn, MDB_dbi dbi, enum damage damage)
{
    static const unsigned char other[PARTS_ID_SIZE] = { [PARTS_ID_SIZE - 1] = 2 };
    struct slice key = { 0 }, id;
    do
        ck_assert(lmdb_txn_move(txn, dbi, MDB_NEXT, &key, &id));
    while (!slice_equal(id, slice_of(first_id, PARTS_ID_SIZE)));
    if (damage == ROW_LOST)
        lmdb_txn_delete_current(txn, dbi);
    else
        lmdb_txn_replace_current(txn, dbi, key, slice_of(other, sizeof other));
}

LOOP_TEST(reads_and_the_verifier_find_damaged_parts, 0, 2 * DAMAGES)
{
    enum damage damage = (enum damage)(_i / 2);
    bool is_long = _i % 2;
    size_t key_size = is_long ? 1000 : 12;
    struct lmdb_txn txn;
    struct slice key, value;
    state_file_init(&h, 4096);
    write_rows(2, key_size, 8300 - key_size, 0);
    struct state_env *env = state_lmdb_env(h.state);
    harness_close(&h);
    lmdb_txn_begin(&txn, env->env);
    if (damage < OTHER_ID)
        damage_part(&txn, env->dbis[DATABASE_PARTS], damage);
    else
        damage_id(&txn, is_long ? env->dbis[DATABASE_LONG_KEYS] : env->dbis[table], damage);
    ck_assert_int_eq(lmdb_txn_commit(&txn), 0);
    state_env_unref(env);

    harness_open(&h);
    const struct state_store_ops *ops = h.state->ops;
    ck_assert_int_eq(ops->read_begin(h.state), OK);
    struct state_cursor *cursor = ops->cursor_open(h.state, table);
    if (damage != ROW_LOST) {
        ck_assert_int_eq(ops->get(h.state, table, rows[0].key, &value), ERR_CORRUPT);
        ck_assert_int_eq(ops->seek(cursor, NO_ROW, false, &key, &value), ERR_CORRUPT);
    }
    ck_assert_int_eq(ops->get(h.state, table, rows[1].key, &value), OK);
    ops->cursor_close(cursor);
    ops->read_end(h.state);
    ck_assert_int_eq(close_and_verify(), ERR_CORRUPT);
}
