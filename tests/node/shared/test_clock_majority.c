/* test_clock_majority.c - the decision what time it is. */
#include "tests/support/test.h"

#include <node/shared/clock_majority.h>

enum { HOUR_MS = 3600 * 1000 };

#define AT(ms) { true, ms, ms }
#define SILENT { false, 0, 0 }
#define MAJORITY(roles, ...) majority(roles, (const struct clock_bounds[]){ __VA_ARGS__ })

/* A letter for each member: voter, learner, or voter of only the old or the new configuration. */
static struct clock_bounds majority(const char *roles, const struct clock_bounds *clocks)
{
    struct raft_members members = { 0 };
    for (; *roles != '\0'; roles++, members.n++) {
        members.at[members.n].voter = *roles == 'v' || *roles == 'n';
        members.at[members.n].old_voter = *roles == 'v' || *roles == 'o';
        members.joint |= *roles == 'o' || *roles == 'n';
    }
    return clock_majority(&members, clocks);
}

static bool is_between(struct clock_bounds bounds, int64_t low_ms, int64_t high_ms)
{
    return bounds.is_known && bounds.low_ms == low_ms && bounds.high_ms == high_ms;
}

TEST(the_median_counts_if_a_majority_of_all_voters_agrees)
{
    ck_assert(is_between(MAJORITY("vll", AT(7), AT(HOUR_MS), AT(HOUR_MS)), 7, 7));
    ck_assert(is_between(MAJORITY("vv", AT(0), AT(9)), 0, 9));
    ck_assert(is_between(MAJORITY("vvv", AT(HOUR_MS), AT(0), AT(9)), 9, 9));
    ck_assert(is_between(MAJORITY("vvv", AT(-300), AT(0), AT(9)), 0, 0));
    ck_assert(is_between(MAJORITY("vvv", SILENT, AT(0), AT(9)), 0, 9));
    ck_assert(!MAJORITY("vv", AT(0), AT(HOUR_MS)).is_known);
    ck_assert(!MAJORITY("vvv", AT(-HOUR_MS), AT(0), AT(HOUR_MS)).is_known);
    ck_assert(!MAJORITY("vvvvv", AT(0), AT(0), AT(HOUR_MS), SILENT, SILENT).is_known);
}

TEST(a_joint_configuration_needs_both_majorities)
{
    ck_assert(!MAJORITY("oovnn", AT(HOUR_MS), AT(HOUR_MS), AT(0), AT(0), AT(0)).is_known);
    ck_assert(is_between(MAJORITY("oovnn", AT(HOUR_MS), AT(0), AT(0), AT(0), SILENT), 0, 0));
}

TEST(slow_probes_add_no_error)
{
    struct clock_bounds wide = MAJORITY("vvv", AT(0), { true, -5000, 10 }, SILENT);
    ck_assert_int_eq(clock_majority_pick(wide, 0), 0);
    ck_assert_int_eq(clock_majority_correct(wide, 0, HOUR_MS), 0);
    ck_assert_int_eq(clock_majority_correct(wide, -3000, 0), 0);
    ck_assert_int_eq(clock_majority_correct(wide, 0, 12), 10);
}

TEST(a_guess_is_the_earliest_clock_that_the_log_allows)
{
    const struct clock_bounds clocks[] = { AT(HOUR_MS), AT(-HOUR_MS), AT(5), SILENT };
    ck_assert_int_eq(clock_majority_guess(clocks, 4, HOUR_MS, -9000), 5);
    ck_assert_int_eq(clock_majority_guess(clocks, 4, HOUR_MS, 2 * HOUR_MS), 2 * HOUR_MS);
}
