/* test_warm_rows.c - which rows the store assumes to be in memory without asking the kernel. */
#include "tests/support/test.h"

#include <storage/lmdb/state/warm_rows.h>

static struct warm_rows rows;

TEST(a_row_counts_as_warm_for_a_limited_time)
{
    const struct slice key = slice_text("a");
    ck_assert(!warm_rows_has(&rows, TABLE_KEYS, key, 0));
    warm_rows_add(&rows, TABLE_KEYS, key, 5);
    ck_assert(warm_rows_has(&rows, TABLE_KEYS, key, 5 + WARM_ROW_MS - 1));
    ck_assert(!warm_rows_has(&rows, TABLE_KEYS, key, 5 + WARM_ROW_MS));
    ck_assert(!warm_rows_has(&rows, TABLE_DELETED, key, 5));
}

TEST(a_row_that_was_not_added_is_not_warm_in_a_full_table)
{
    for (uint32_t i = 0; i < 4 * WARM_ROWS_MAX; i += 2)
        warm_rows_add(&rows, TABLE_REVISIONS, slice_of(&i, sizeof i), 0);
    for (uint32_t i = 1; i < 4 * WARM_ROWS_MAX; i += 2)
        ck_assert(!warm_rows_has(&rows, TABLE_REVISIONS, slice_of(&i, sizeof i), 0));
}
