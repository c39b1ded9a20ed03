/* test_long_keys.c - keys longer than LMDB's: the LMDB store must behave like the in-memory store,
 * which has no such limit. */
#include "harness.h"
#include "tests/support/test.h"

#include <storage/lmdb/state/long_keys.h>
#include <storage/readonly.h>
#include <storage/snapshot/verify.h>

#include <stdio.h>
#include <stdlib.h>

enum { S = KEY_FRAGMENT_SIZE, BATCH = 60 };

static struct harness lmdb, memory;
static unsigned seed;

static void setup(void)
{
    harness_init(&lmdb, KIND_LMDB);
    harness_init(&memory, KIND_MEMORY);
}

static void teardown(void)
{
    harness_fini(&lmdb);
    harness_fini(&memory);
}

static size_t below(size_t n)
{
    return (size_t)rand_r(&seed) % n;
}

/* Mostly one byte, so that keys share long prefixes.  Keys end and differ near the boundaries of
 * fragments, in bytes around the marker of links. */
static struct slice random_key(unsigned char key[STATE_KEY_MAX])
{
    static const unsigned char bytes[] = { 0, '*', '+', ',', 0xff };
    size_t fragments = 1 + below(below(3) == 0 ? KEY_FRAGMENTS_MAX : 3);
    size_t size = below(20) == 0 ? 1 + below(3) : fragments * S - 1 + below(4);
    size = size < STATE_KEY_MAX ? size : STATE_KEY_MAX - below(2);
    memset(key, bytes[below(3) * 2], size);
    for (size_t n = below(3); n > 0; n--) {
        size_t at = below(2) == 0 ? size - 1 : below(fragments + 1) * S + below(3) - 1;
        if (at < size)
            key[at] = bytes[below(sizeof bytes)];
    }
    return slice_of(key, size);
}

static enum state_table random_table(void)
{
    return (enum state_table)(STATE_TABLES - 1 - below(2));
}

static int by_table_and_key(const void *left, const void *right)
{
    const struct state_change *a = left, *b = right;
    return a->table != b->table ? (int)a->table - (int)b->table : slice_compare(a->key, b->key);
}

/* The same seed draws the same keys, so a batch can be deleted again. */
static void write_batch(unsigned batch_seed, unsigned deletes_percent)
{
    static unsigned char keys[BATCH][STATE_KEY_MAX];
    struct state_change changes[BATCH];
    size_t n = 0;
    seed = batch_seed;
    for (size_t i = 0; i < BATCH; i++) {
        changes[i].table = random_table();
        changes[i].key = random_key(keys[i]);
        changes[i].value = slice_of(keys[below(i + 1)], below(3000));
        if (below(100) < deletes_percent)
            changes[i].value = slice_of(NULL, 0);
    }
    qsort(changes, BATCH, sizeof *changes, by_table_and_key);
    for (size_t i = 0; i < BATCH; i++)
        if (n == 0 || by_table_and_key(&changes[n - 1], &changes[i]) != 0)
            changes[n++] = changes[i];
    flush(&lmdb, changes, n);
    flush(&memory, changes, n);
}

/* Seeks in both stores and takes up to `steps` steps; `turns`: in random directions. */
static void compare_walk(struct state_store *const stores[2], enum state_table table,
                         struct slice from, bool backward, size_t steps, bool turns)
{
    struct state_cursor *cursors[2];
    struct slice keys[2], values[2];
    enum err errs[2];
    for (int i = 0; i < 2; i++) {
        cursors[i] = stores[i]->ops->cursor_open(stores[i], table);
        errs[i] = stores[i]->ops->seek(cursors[i], from, backward, &keys[i], &values[i]);
    }
    for (; errs[0] == OK && errs[1] == OK && steps > 0; steps--) {
        ck_assert_msg(slice_equal(keys[0], keys[1]), "a key of %zu bytes instead of one of %zu",
                      keys[0].size, keys[1].size);
        ck_assert(slice_equal(values[0], values[1]));
        backward ^= turns && below(3) == 0;
        for (int i = 0; i < 2; i++)
            errs[i] = stores[i]->ops->move(cursors[i], backward, &keys[i], &values[i]);
    }
    ck_assert_int_eq(errs[0], errs[1]);
    for (int i = 0; i < 2; i++)
        stores[i]->ops->cursor_close(cursors[i]);
}

static void compare_with_memory(struct harness *h)
{
    struct state_store *const stores[2] = { h->state, memory.state };
    unsigned char buf[STATE_KEY_MAX];
    for (int i = 0; i < 2; i++)
        ck_assert_int_eq(stores[i]->ops->read_begin(stores[i]), OK);
    for (int round = 0; round < 200; round++) {
        enum state_table table = random_table();
        struct slice key = random_key(buf), found, expected;
        enum err err = memory.state->ops->get(memory.state, table, key, &expected);
        ck_assert_int_eq(h->state->ops->get(h->state, table, key, &found), err);
        ck_assert(err != OK || slice_equal(found, expected));
        compare_walk(stores, table, key, below(2) == 0, 8, true);
    }
    for (int backward = 0; backward < 2; backward++)
        compare_walk(stores, random_table(), slice_of(NULL, 0), backward, SIZE_MAX, false);
    for (int i = 0; i < 2; i++)
        stores[i]->ops->read_end(stores[i]);
}

static uint64_t used_bytes(struct harness *h)
{
    struct state_stats stats;
    h->state->ops->stats(h->state, &stats);
    return stats.used_bytes;
}

TEST_SETTINGS(.set_up = setup, .tear_down = teardown);

TEST(random_operations_agree_with_the_memory_store)
{
    enum { ROUNDS = 20 };
    for (unsigned round = 0; round < ROUNDS; round++) {
        write_batch(round, 25);
        compare_with_memory(&lmdb);
    }
    harness_reopen(&lmdb);
    uint64_t full = used_bytes(&lmdb);
    for (unsigned round = 0; round < ROUNDS; round++) {
        write_batch(round, 100);
        compare_with_memory(&lmdb); /* a link without children would be an error */
    }
    ck_assert_uint_lt(used_bytes(&lmdb), full / 20);
}

TEST(many_keys_with_a_long_common_prefix_stay_in_order)
{
    enum { KEYS = 100000, PER_FLUSH = 10000, PREFIX = 1000, SIZE = PREFIX + 6 };
    static struct state_change changes[PER_FLUSH];
    static char keys[PER_FLUSH][SIZE + 1];
    for (unsigned first = 0; first < KEYS / PER_FLUSH; first++) { /* the flushes interleave */
        for (unsigned i = 0; i < PER_FLUSH; i++) {
            snprintf(keys[i], sizeof keys[i], "%0*u", SIZE, first + i * (KEYS / PER_FLUSH));
            changes[i] = set_text(STATE_TABLES - 1, keys[i], "");
        }
        flush(&lmdb, changes, PER_FLUSH);
    }
    const struct state_store_ops *ops = lmdb.state->ops;
    ck_assert_int_eq(ops->read_begin(lmdb.state), OK);
    struct state_cursor *cursor = ops->cursor_open(lmdb.state, STATE_TABLES - 1);
    for (int backward = 0; backward < 2; backward++) {
        struct slice key, value;
        unsigned n = 0;
        enum err err = ops->seek(cursor, slice_of(NULL, 0), backward, &key, &value);
        for (; err == OK; err = ops->move(cursor, backward, &key, &value), n++) {
            snprintf(keys[0], sizeof keys[0], "%0*u", SIZE, backward ? KEYS - 1 - n : n);
            if (!slice_equal(key, slice_text(keys[0])))
                ck_abort_msg("key number %u is out of order", n);
        }
        ck_assert_int_eq(err, ERR_NOT_FOUND);
        ck_assert_uint_eq(n, KEYS);
    }
    ops->cursor_close(cursor);
    ops->read_end(lmdb.state);
}

/* ---- snapshots and verification */

static void fill(void)
{
    struct state_change applied[] = { set_text(TABLE_META, "applied_index", "7"),
                                      set_text(TABLE_META, "applied_term", "3") };
    flush(&lmdb, applied, 2);
    for (unsigned round = 0; round < 3; round++)
        write_batch(round, 0);
}

TEST(a_snapshot_carries_long_keys)
{
    struct harness other;
    struct snapshot_info info;
    harness_init(&other, KIND_LMDB);
    fill();
    snapshot_transfer(&lmdb, &other, 1 << 20, &info);
    ck_assert_int_eq(snapshot_verify(&other), OK);
    snapshot_install(&other, &info, 1);
    compare_with_memory(&other);
    harness_fini(&other);
}

static void expect_in_memory(void *arg, enum state_table table, struct slice key,
                             const char *damage)
{
    struct slice value;
    ck_assert_ptr_null(damage);
    if (table != STATE_TABLES - 1)
        return;
    ck_assert_int_eq(memory.state->ops->get(memory.state, table, key, &value), OK);
    ++*(size_t *)arg;
}

static bool visit_item(void *arg, const struct readonly_item *item)
{
    ck_assert_int_eq(item->err, OK);
    expect_in_memory(arg, item->table, item->key, NULL);
    return true;
}

static struct readonly *open_readonly(void)
{
    struct readonly *readonly;
    ck_assert_int_eq(readonly_open(lmdb.dir, READONLY_STATE, &readonly, &lmdb.message), OK);
    return readonly;
}

TEST(the_verifier_and_offline_readers_see_whole_keys)
{
    struct verifier verifier;
    size_t verified = 0, visited = 0;
    fill();
    harness_close(&lmdb);
    struct readonly *readonly = open_readonly();
    ck_assert_int_eq(memory.state->ops->read_begin(memory.state), OK);
    verifier_init(&verifier, NULL);
    verifier.on_row = expect_in_memory;
    verifier.arg = &verified;
    ck_assert_int_eq(readonly_verify(readonly, &verifier), OK);
    ck_assert_int_eq(readonly_begin(readonly), OK);
    ck_assert_int_eq(
        readonly_items(readonly, STATE_TABLES - 1, slice_of(NULL, 0), false, visit_item, &visited),
        OK);
    ck_assert_uint_gt(visited, BATCH / 2);
    ck_assert_uint_eq(visited, verified);
    memory.state->ops->read_end(memory.state);
    readonly_close(readonly);
}

enum damage { LOST, VALUE_FLIPPED, VALUE_TRUNCATED, KEY_CHANGED, DAMAGES };

/* Damages the first link or leaf of `long_keys` with LMDB itself, so all pages stay valid. */
static void damage_row(bool link, enum damage damage)
{
    static unsigned char key[512], value[2 * STATE_KEY_MAX];
    char path[128];
    MDB_env *env;
    MDB_txn *txn;
    MDB_dbi dbi;
    MDB_cursor *cursor;
    MDB_val k, v;
    snprintf(path, sizeof path, "%s/state", lmdb.dir);
    ck_assert(mdb_env_create(&env) == 0 && mdb_env_set_maxdbs(env, 1) == 0);
    ck_assert(mdb_env_open(env, path, 0, 0640) == 0 && mdb_txn_begin(env, NULL, 0, &txn) == 0);
    ck_assert(mdb_dbi_open(txn, "long_keys", 0, &dbi) == 0);
    ck_assert(mdb_cursor_open(txn, dbi, &cursor) == 0);
    do
        ck_assert_int_eq(mdb_cursor_get(cursor, &k, &v, MDB_NEXT), 0);
    while ((k.mv_size > KEY_PREFIX_ID_SIZE + S) != link);
    k.mv_data = memcpy(key, k.mv_data, k.mv_size);
    v.mv_data = memcpy(value, v.mv_data, v.mv_size);
    ck_assert_int_eq(mdb_cursor_del(cursor, 0), 0);
    value[5] ^= damage == VALUE_FLIPPED;
    key[KEY_PREFIX_ID_SIZE] ^= damage == KEY_CHANGED ? 0x40 : 0;
    v.mv_size = damage == VALUE_TRUNCATED ? 10 : v.mv_size;
    ck_assert(damage == LOST || mdb_put(txn, dbi, &k, &v, 0) == 0);
    ck_assert_int_eq(mdb_txn_commit(txn), 0);
    mdb_env_close(env);
}

static bool ignore_item(void *arg, const struct readonly_item *item)
{
    (void)arg;
    (void)item;
    return true;
}

LOOP_TEST(the_verifier_finds_damaged_links_and_leaves, 0, 2 * DAMAGES)
{
    static char key[3 * S];
    struct verifier verifier;
    memset(key, 'k', sizeof key - 1);
    struct state_change change = set_text(STATE_TABLES - 1, key, "value");
    flush(&lmdb, &change, 1);
    harness_close(&lmdb);
    enum damage damage = (enum damage)(_i / 2);
    damage_row(_i % 2, damage);
    struct readonly *readonly = open_readonly();
    verifier_init(&verifier, NULL);
    ck_assert_int_eq(readonly_verify(readonly, &verifier), ERR_CORRUPT);
    ck_assert_int_eq(readonly_begin(readonly), OK);
    enum err err =
        readonly_items(readonly, STATE_TABLES - 1, slice_of(NULL, 0), false, ignore_item, NULL);
    if (damage == LOST || damage == VALUE_TRUNCATED) /* a cursor does not skip the key silently */
        ck_assert_int_eq(err, ERR_CORRUPT);
    readonly_close(readonly);
}
