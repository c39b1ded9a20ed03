/* test_raft_terms.c - the term index, compared with a plain array, and the quorum functions. */
#include "tests/support/test.h"

#include <raft/quorum.h>
#include <raft/raft_terms.h>

#include <stdlib.h>
#include <string.h>

static struct raft_terms terms;

TEST(the_index_to_term_map_returns_the_term_of_each_entry)
{
    const struct raft_term_range ranges[] = { { 11, 3 }, { 14, 4 }, { 15, 7 } };
    ck_assert(!terms_init(&terms, 10, 2, 20, ranges, 3));
    ck_assert_uint_eq(terms_at(&terms, 9), 0);
    ck_assert_uint_eq(terms_at(&terms, 10), 2); /* the base's term is known, for prev_term */
    ck_assert_uint_eq(terms_at(&terms, 11), 3);
    ck_assert_uint_eq(terms_at(&terms, 13), 3);
    ck_assert_uint_eq(terms_at(&terms, 14), 4);
    ck_assert_uint_eq(terms_at(&terms, 15), 7);
    ck_assert_uint_eq(terms_at(&terms, 20), 7);
    ck_assert_uint_eq(terms_at(&terms, 21), 0);
    ck_assert_uint_eq(terms_last(&terms), 7);
}

TEST(the_index_to_term_map_may_be_empty)
{
    terms_init(&terms, 0, 0, 0, NULL, 0);
    ck_assert_uint_eq(terms_last(&terms), 0);
    ck_assert_uint_eq(terms_at(&terms, 0), 0);
    ck_assert_uint_eq(terms_find(&terms, 5, 5), 0);
    terms_init(&terms, 8, 6, 8, NULL, 0);
    ck_assert_uint_eq(terms_last(&terms), 6);
    ck_assert_uint_eq(terms_at(&terms, 8), 6);
    ck_assert_uint_eq(terms_find(&terms, 5, 5), 8); /* nothing there is older than its base */
    terms_append(&terms, 6, 2);
    ck_assert_uint_eq(terms_at(&terms, 10), 6);
    terms_truncate(&terms, 9);
    ck_assert_uint_eq(terms.last, 8);
    ck_assert_uint_eq(terms_last(&terms), 6);
}

TEST(the_index_to_term_map_is_compacted_within_and_between_terms)
{
    for (raft_index base = 0; base <= 6; base++) {
        static const raft_term term_at[] = { 0, 1, 1, 4, 4, 5, 5 };
        terms_init(&terms, 0, 0, 0, NULL, 0);
        terms_append(&terms, 1, 2);
        terms_append(&terms, 4, 2);
        terms_append(&terms, 5, 2);
        terms_compact(&terms, base);
        ck_assert_uint_eq(terms.last, 6);
        for (raft_index i = 0; i <= 7; i++)
            ck_assert_uint_eq(terms_at(&terms, i), i < base || i > 6 ? 0 : term_at[i]);
        ck_assert_uint_eq(terms_last(&terms), 5);
        terms_append(&terms, 5, 1);
        ck_assert_uint_eq(terms_at(&terms, 7), 5);
        terms_truncate(&terms, base + 1);
        ck_assert_uint_eq(terms_last(&terms), term_at[base]);
        terms_reset(&terms, 9, 8);
        ck_assert_uint_eq(terms.last, 9);
        ck_assert_uint_eq(terms_last(&terms), 8);
    }
    const struct raft_term_range ranges[] = { { 11, 2 }, { 13, 4 } }; /* base within a term */
    terms_init(&terms, 10, 2, 14, ranges, 2);
    ck_assert_uint_eq(terms_at(&terms, 12), 2);
}

TEST(the_index_to_term_map_searches_by_whole_terms)
{
    terms_init(&terms, 0, 0, 0, NULL, 0);
    terms_append(&terms, 1, 3); /* 1..3 */
    terms_append(&terms, 4, 2); /* 4..5 */
    terms_append(&terms, 5, 2); /* 6..7 */
    terms_append(&terms, 6, 3); /* 8..10 */
    ck_assert_uint_eq(terms_find(&terms, 10, 6), 10);
    ck_assert_uint_eq(terms_find(&terms, 99, 9), 10);
    ck_assert_uint_eq(terms_find(&terms, 9, 5), 7);
    ck_assert_uint_eq(terms_find(&terms, 6, 5), 6);
    ck_assert_uint_eq(terms_find(&terms, 10, 3), 3);
    ck_assert_uint_eq(terms_find(&terms, 10, 0), 0);
}

/* Random appends, truncations and compactions; the array is the truth. */
TEST(the_index_to_term_map_agrees_with_an_array)
{
    enum { LOG = 400 };
    raft_term log[LOG + 1];
    srand(11);
    for (uint32_t round = 0; round < 200; round++) {
        raft_index last = 0, base = 0;
        raft_term term = 1;
        memset(log, 0, sizeof log);
        terms_init(&terms, 0, 0, 0, NULL, 0);
        for (uint32_t step = 0; step < 60; step++) {
            if (rand() % 3 == 0 && last > base) {
                raft_index most = last - base < 9 ? last - base : 9;
                last -= (raft_index)rand() % (most + 1);
                terms_truncate(&terms, last + 1);
            }
            term += (raft_term)rand() % 3;
            uint64_t count = 1 + (uint64_t)rand() % 5;
            for (uint64_t i = 0; i < count; i++)
                log[++last] = term;
            terms_append(&terms, term, count);
            if (rand() % 8 == 0) {
                base += (raft_index)rand() % (last - base + 1);
                terms_compact(&terms, base);
                ck_assert_uint_eq(terms.base, base);
            }
            raft_index at = (raft_index)rand() % (last + 1);
            raft_term most = (raft_term)rand() % (term + 2);
            ck_assert_uint_eq(terms_at(&terms, at), at < base ? 0 : log[at]);
            ck_assert_uint_eq(terms_last(&terms), log[last]);
            while (at > base && log[at] > most)
                at--;
            ck_assert_uint_eq(terms_find(&terms, at, most), at > base ? at : base);
        }
        for (raft_index i = 1; i <= last; i++)
            ck_assert_uint_eq(terms_at(&terms, i), i < base ? 0 : log[i]);
        ck_assert_uint_eq(terms_at(&terms, last + 1), 0);
    }
}

TEST(a_full_index_to_term_map_drops_its_oldest_terms)
{
    terms_init(&terms, 0, 0, 0, NULL, 0);
    for (raft_term term = 1; term <= RAFT_TERM_RANGES_MAX; term++)
        ck_assert(!terms_append(&terms, term, 2));
    ck_assert_uint_eq(terms.base, 0);
    ck_assert(!terms_append(&terms, RAFT_TERM_RANGES_MAX, 1));
    for (raft_term term = RAFT_TERM_RANGES_MAX + 1; term <= 3 * RAFT_TERM_RANGES_MAX; term++)
        ck_assert(terms_append(&terms, term, 1));
    ck_assert_uint_eq(terms_last(&terms), 3 * RAFT_TERM_RANGES_MAX);
    ck_assert_uint_eq(terms.last, 2 * RAFT_TERM_RANGES_MAX + 1 + 2 * RAFT_TERM_RANGES_MAX);
    ck_assert_uint_eq(terms.base, terms.last - RAFT_TERM_RANGES_MAX);
    for (raft_index i = 0; i <= RAFT_TERM_RANGES_MAX; i++)
        ck_assert_uint_eq(terms_at(&terms, terms.last - i), 3 * RAFT_TERM_RANGES_MAX - i);
    ck_assert_uint_eq(terms_at(&terms, terms.base - 1), 0);
    ck_assert_uint_eq(terms_find(&terms, terms.last, 5), terms.base);
}

TEST(the_index_to_term_map_keeps_the_newest_terms_on_overflow)
{
    static struct raft_term_range ranges[RAFT_TERM_RANGES_MAX + 10];
    for (uint32_t i = 0; i < RAFT_TERM_RANGES_MAX + 10; i++)
        ranges[i] = (struct raft_term_range){ 1 + 3 * (raft_index)i, i + 1 };
    ck_assert(terms_init(&terms, 0, 0, 3 * (RAFT_TERM_RANGES_MAX + 10), ranges,
                         RAFT_TERM_RANGES_MAX + 10));
    ck_assert_uint_eq(terms.base, 30);
    ck_assert_uint_eq(terms_at(&terms, 30), 10);
    ck_assert_uint_eq(terms_at(&terms, 31), 11);
    ck_assert_uint_eq(terms_last(&terms), RAFT_TERM_RANGES_MAX + 10);
}

TEST(quorum_is_the_highest_value_reached_by_a_majority)
{
    const struct {
        uint32_t n;
        uint64_t values[7];
        uint64_t reached;
    } cases[] = {
        { 1, { 5 }, 5 },
        { 2, { 5, 9 }, 5 },
        { 3, { 5, 9, 7 }, 7 },
        { 3, { 0, 0, 7 }, 0 },
        { 4, { 1, 2, 3, 4 }, 2 },
        { 5, { 12, 9, 1, 9, 4 }, 9 },
        { 5, { 3, 3, 3, 0, 0 }, 3 },
        { 6, { 6, 5, 4, 3, 2, 1 }, 3 },
        { 7, { 0, 0, 0, UINT64_MAX, 8, 8, 8 }, 8 },
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++)
        ck_assert_uint_eq(quorum_reached(cases[i].values, cases[i].n), cases[i].reached);
    ck_assert_uint_eq(quorum_size(1), 1);
    ck_assert_uint_eq(quorum_size(2), 2);
    ck_assert_uint_eq(quorum_size(3), 2);
    ck_assert_uint_eq(quorum_size(4), 3);
    ck_assert_uint_eq(quorum_size(5), 3);
}

/* Any two majorities share a member, so values above the answer can belong to no majority. */
TEST(the_quorum_index_matches_a_naive_count)
{
    srand(3);
    for (uint32_t round = 0; round < 20000; round++) {
        uint64_t values[QUORUM_VALUES_MAX];
        uint32_t n = 1 + (uint32_t)rand() % QUORUM_VALUES_MAX, at_least = 0, above = 0;
        for (uint32_t i = 0; i < n; i++)
            values[i] = (uint64_t)rand() % 10;
        uint64_t reached = quorum_reached(values, n);
        for (uint32_t i = 0; i < n; i++) {
            at_least += values[i] >= reached;
            above += values[i] > reached;
        }
        ck_assert_uint_gt(2 * at_least, n);
        ck_assert_uint_le(2 * above, n);
    }
}
