/* test_turns.c - the limits of the lines in which nodes wait for their turns. */
#include "tests/support/test.h"

#include <base/limits.h>
#include <node/requests/waiting/turns.h>

TEST(one_line_too_many_drops_the_one_that_was_joined_longest_ago)
{
    struct turns *turns = turns_new();
    for (uint64_t condition = 0; condition < TURNS_LINES_MAX; condition++)
        turns_join(turns, condition, 1);
    for (uint64_t condition = 0; condition < TURNS_LINES_MAX; condition++)
        ck_assert_uint_eq(turns_first(turns, condition), 1);
    turns_join(turns, 0, 2);
    turns_join(turns, TURNS_LINES_MAX, 1);
    for (uint64_t condition = 0; condition <= TURNS_LINES_MAX; condition++)
        ck_assert_uint_eq(turns_first(turns, condition), condition == 1 ? 0 : 1);
    turns_free(turns);
}

TEST(a_line_holds_each_node_once_and_no_more_nodes_than_a_cluster_has)
{
    struct turns *turns = turns_new();
    for (raft_id id = 1; id <= MEMBERS_MAX + 1; id++) {
        turns_join(turns, 7, id);
        turns_join(turns, 7, 1);
    }
    for (raft_id id = 1; id <= MEMBERS_MAX; id++) {
        ck_assert_uint_eq(turns_first(turns, 7), id);
        turns_advance(turns, 7);
    }
    ck_assert_uint_eq(turns_first(turns, 7), 0);
    turns_free(turns);
}
