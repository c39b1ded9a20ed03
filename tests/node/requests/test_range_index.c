/* test_range_index.c - the index of ranges finds just those that hold a key, whatever was put in
 * and taken out. */
#include "tests/support/test.h"

#include <base/blob.h>
#include <node/requests/watches/range_index.h>

#include <stdlib.h>

enum { RANGES = 300, ROUNDS = 2000 };

/* Keys "", "a", "aa", "ab", ...: few enough that bounds meet. */
static struct slice key_of(unsigned n)
{
    static const char *const keys[] = { "",      "a",  "aa", "ab", "ab\xff", "abc", "b",
                                        "b\x01", "ba", "c",  "ca", "cab",    "d",   "e" };
    return slice_text(keys[n % (sizeof keys / sizeof keys[0])]);
}

static bool holds(const struct range_entry *node, struct slice key)
{
    return slice_compare(key, node->lower) >= 0 &&
           (node->upper.size == 0 || slice_compare(key, node->upper) < 0);
}

static void check_key(struct ranges *ranges, struct range_entry *const *in, size_t n,
                      struct slice key)
{
    struct range_entry *found[RANGES], *one;
    size_t n_found = 0, expected = 0;
    while ((one = ranges_find_containing(ranges, key)) != NULL) {
        ck_assert(holds(one, key));
        ranges_remove(ranges, one);
        found[n_found++] = one;
    }
    for (size_t i = 0; i < n; i++)
        expected += holds(in[i], key);
    ck_assert_uint_eq(n_found, expected);
    while (n_found > 0)
        ranges_insert(ranges, found[--n_found]);
}

TEST(a_lookup_returns_the_ranges_that_contain_a_key)
{
    struct ranges ranges = { 0 };
    struct range_entry *in[RANGES];
    size_t n = 0;
    srand(7);
    for (int round = 0; round < ROUNDS; round++) {
        struct slice lower = key_of((unsigned)rand()), upper = key_of((unsigned)rand());
        struct range_entry *node = ranges_find(&ranges, lower, upper);
        if (node != NULL) {
            ranges_remove(&ranges, node);
            for (size_t i = 0; i < n; i++)
                if (in[i] == node)
                    in[i] = in[--n];
            free(node);
        } else if (n < RANGES) {
            node = in[n++] = memory_new(sizeof *node);
            node->lower = lower;
            node->upper = upper;
            ranges_insert(&ranges, node);
        }
        check_key(&ranges, in, n, key_of((unsigned)rand()));
    }
    ck_assert_uint_gt(n, 20);
    while (n > 0) {
        ranges_remove(&ranges, in[--n]);
        free(in[n]);
    }
    ck_assert_ptr_null(ranges.root);
}
