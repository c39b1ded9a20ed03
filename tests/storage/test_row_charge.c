/* test_row_charge.c - holds state_row_charge and STATE_ROW_REWRITE_PAGES against real files, with
 * pages of 4 and 16 KiB.  HOLDFAST_EVERY_SIZE=1 tries many more sizes. */
#include "state_file.h"
#include "tests/support/test.h"

#include <storage/lmdb/state/long_keys.h>
#include <storage/lmdb_internals/page_format.h>
#include <storage/row_charge.h>
#include <storage/value_checksum.h>

#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>

enum {
    POSITION = 12,
    /* What the store adds to a value in TABLE_REVISIONS: in a leaf, and in a record of parts. */
    IN_LEAF = NODE_HEADER_SIZE + 2 + POSITION + VALUE_CHECKSUM_SIZE,
    IN_RECORD = LEAF_HEADER_SIZE + POSITION + VALUE_CHECKSUM_SIZE,
    SHARED_PAGES = 8, /* the top and the end of the trees, and LMDB's own records */
    TRIAL_PAGES = 200,
};

static struct harness h;
static size_t page, usable;

static void open_store(int variant)
{
    page = variant == 0 ? 4096 : 16384;
    usable = page - PAGE_HEADER_SIZE;
    state_file_init(&h, (uint32_t)page);
}

static void teardown(void)
{
    harness_fini(&h);
}

struct rows {
    enum state_table table;
    size_t key_size, value_size;
    size_t other_size; /* of two in three values; 0: the same */
};

enum action { PUT, DELETE };

/* One flush of the rows first, first + stride, ... below `end`.  Their keys share no fragment.
 * Returns their charge. */
static uint64_t change(struct rows rows, enum action action, size_t first, size_t end,
                       size_t stride)
{
    static unsigned char value[1 << 20];
    size_t n = howmany(end - first, stride);
    struct state_change *changes = memory_new_array(n, sizeof *changes);
    unsigned char *keys = memory_new_array(n, rows.key_size);
    uint64_t charge = 0;
    for (size_t i = 0; i < n; i++) {
        size_t size = rows.other_size > 0 && i % 3 > 0 ? rows.other_size : rows.value_size;
        big_endian_put(keys + i * rows.key_size, first + i * stride, 4);
        changes[i].table = rows.table;
        changes[i].key = slice_of(keys + i * rows.key_size, rows.key_size);
        if (action == PUT) {
            changes[i].value = slice_of(value, size);
            charge += state_row_charge(rows.table, rows.key_size, size);
        }
    }
    flush(&h, changes, n);
    free(changes);
    free(keys);
    return charge;
}

static size_t rows_for(struct rows rows, size_t pages)
{
    return howmany(pages * page, state_row_charge(rows.table, rows.key_size, rows.value_size));
}

static void expect_at_most(struct rows rows, const char *what, uint64_t bytes, uint64_t limit)
{
    ck_assert_msg(bytes <= limit + SHARED_PAGES * page,
                  "table %d, keys of %zu, values of %zu, pages of %zu: %s: %" PRIu64 " > %" PRIu64,
                  (int)rows.table, rows.key_size, rows.value_size, page, what, bytes, limit);
}

/* Fills the table in interleaved flushes, and empties it. */
static void try_rows(struct rows rows, size_t flushes)
{
    size_t n = MAX(flushes, rows_for(rows, TRIAL_PAGES));
    uint64_t empty = state_file_used_bytes(&h), charge = 0;
    for (size_t i = flushes; i-- > 0;) {
        charge += change(rows, PUT, i, n, flushes);
        expect_at_most(rows, "above the charge", state_file_used_bytes(&h), empty + charge);
    }
    uint64_t used = state_file_used_bytes(&h) - empty;
    expect_at_most(rows, "the charge is too loose", charge, 4 * used);
    if (rows.table == TABLE_REVISIONS && rows.value_size > STATE_WHOLE_ROW_MAX &&
        rows.other_size == 0) {
        expect_at_most(rows, "wasted space", used, n * rows.value_size * 5 / 4);
        expect_at_most(rows, "the charge is too loose", charge, used * 4 / 3);
    }
    change(rows, DELETE, 0, n, 1);
    expect_at_most(rows, "left after deleting", state_file_used_bytes(&h), empty);
}

static void append_around(size_t largest_that_fits)
{
    for (size_t more = 0; more < 2; more++)
        try_rows((struct rows){ TABLE_REVISIONS, POSITION, largest_that_fits + more, 0 }, 1);
}

TEST_SETTINGS(.tear_down = teardown);

LOOP_TEST(appended_rows_stay_within_their_charge, 0, 2)
{
    open_store(_i);
    for (size_t in_page = 2; in_page < 100; in_page += 1 + in_page / 3)
        append_around((usable / in_page & ~1ul) - IN_LEAF);
    append_around(STATE_WHOLE_ROW_MAX - POSITION - VALUE_CHECKSUM_SIZE);
    for (size_t pages = 0; pages < 2; pages++) {
        for (size_t parts = 1; parts < 8; parts++) /* small ones */
            append_around(pages * usable + parts * (usable / 8 - 22) - IN_RECORD);
        append_around(pages * usable + usable / 8 * 7 - 1 - IN_RECORD);
        append_around(pages * usable + usable - IN_RECORD);
    }
    append_around(60 * usable - IN_RECORD);
    for (size_t other = 1; other < 2000; other *= 4)
        try_rows((struct rows){ TABLE_REVISIONS, POSITION, 2000, other }, 1);
    for (size_t size = 0; getenv("HOLDFAST_EVERY_SIZE") && size < 2 * page; size += page / 150)
        append_around(size);
}

TEST(rows_that_are_flushed_singly_stay_within_their_charge)
{
    open_store(0);
    struct rows rows = { TABLE_REVISIONS, POSITION, 2418, 0 };
    uint64_t limit = state_file_used_bytes(&h);
    for (size_t i = 0; i < 200; i++)
        limit += change(rows, PUT, i, i + 1, 1);
    expect_at_most(rows, "above the charge", state_file_used_bytes(&h), limit);
}

static const size_t key_sizes[] = { 16,   200,  448,  449,  896,  897,
                                    1344, 1640, 1792, 2050, 4096, STATE_KEY_MAX };

LOOP_TEST(inserted_rows_stay_within_their_charge, 0, 2)
{
    open_store(_i);
    for (size_t i = 0; i < sizeof key_sizes / sizeof *key_sizes; i++) {
        try_rows((struct rows){ TABLE_DELETED, key_sizes[i], POSITION, 0 }, 1);
        try_rows((struct rows){ TABLE_KEYS, key_sizes[i], 48, 0 }, 4);
    }
    for (size_t in_page = 1; in_page < 9; in_page++) {
        struct rows rows = { TABLE_IDEMPOTENCY, POSITION, usable / in_page - IN_LEAF + 1, 0 };
        try_rows(rows, 1);
        try_rows(rows, 4);
    }
}

LOOP_TEST(descending_rows_stay_within_their_charge, 0, 3)
{
    open_store(0);
    struct rows rows = { TABLE_AUTH, KEY_FRAGMENT_SIZE, (size_t)_i * 280, 0 };
    uint64_t limit = state_file_used_bytes(&h);
    for (size_t i = 100; i-- > 0;)
        limit += change(rows, PUT, i, i + 1, 1);
    expect_at_most(rows, "above the charge", state_file_used_bytes(&h), limit);
}

/* While a reader pins all pages, the file grows by every page that a flush takes. */
LOOP_TEST(a_flush_takes_its_charge_and_a_few_pages_for_each_fragment, 0, 12)
{
    enum { CHANGED = 20 };
    static const struct rows kinds[] = {
        { TABLE_KEYS, 60, 48, 0 },           { TABLE_DELETED, KEY_FRAGMENT_SIZE, POSITION, 0 },
        { TABLE_LEASE_KEYS, 2050, 0, 0 },    { TABLE_REVISIONS, POSITION, 3500, 0 },
        { TABLE_IDEMPOTENCY, 200, 3500, 0 }, { TABLE_AUTH, 60, 100000, 0 },
    };
    struct rows rows = kinds[_i / 2];
    open_store(_i % 2);
    MDB_txn *pin = state_file_pin(&h);
    size_t stride = 2 * rows_for(rows, (1 << 20) / page), end = CHANGED * stride;
    size_t pages = CHANGED * key_fragments(slice_of(NULL, rows.key_size)) * STATE_ROW_REWRITE_PAGES;
    change(rows, PUT, 0, end, 2);
    for (size_t i = 0; i < 16; i++) { /* replaces and inserts until pages split, then deletes */
        uint64_t before = state_file_bytes(&h);
        uint64_t charge = change(rows, i < 8 ? PUT : DELETE, i % 8, end, stride);
        expect_at_most(rows, "rewritten", state_file_bytes(&h) - before, charge + pages * page);
    }
    state_file_unpin(pin);
}

LOOP_TEST(scattered_free_pages_hold_rows_of_any_size, 0, 8)
{
    enum { PAGES = 600 };
    static const struct rows kinds[] = {
        { TABLE_REVISIONS, POSITION, 100000, 0 },
        { TABLE_IDEMPOTENCY, 40, 100000, 0 },
        { TABLE_META, 13, 17000, 0 },
        { TABLE_DELETED, KEY_SIZE_MAX, POSITION, 0 },
    };
    open_store(_i % 2);
    struct rows rows = kinds[_i / 2], filler = { TABLE_REVISIONS, POSITION, usable - IN_RECORD, 0 };
    change(filler, PUT, 0, PAGES, 1);
    change(filler, DELETE, 0, PAGES, 2);
    state_file_settle(&h);
    uint64_t before = state_file_bytes(&h), free_bytes = before - state_file_used_bytes(&h);
    ck_assert_uint_ge(free_bytes, PAGES / 2 * page);
    change(rows, PUT, PAGES, PAGES + rows_for(rows, free_bytes / page - SHARED_PAGES) - 1, 1);
    expect_at_most(rows, "the file grew", state_file_bytes(&h), before);
}
