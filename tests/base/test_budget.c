/* test_budget.c - the rule by which clients share a budget. */
#include <holdfast/budget.h>

#include <check.h>
#include <stdlib.h>

#define A (CLIENT_IDENTITY | 1)
#define B (CLIENT_IDENTITY | 2)
#define C (CLIENT_IDENTITY | 3)

static struct budget shared, *const budget = &shared;

static void set_up(void)
{
    budget_init(budget, 100);
}

static void tear_down(void)
{
    for (struct budget_victim next; (next = budget_victim(budget)).held > 0;)
        budget_add(budget, next.client, -(int64_t)next.held);
}

static bool take(uint64_t client, uint64_t amount)
{
    bool allowed = budget_allows(budget, client, amount);
    budget_add(budget, client, allowed ? (int64_t)amount : 0);
    return allowed;
}

START_TEST(a_single_client_gets_the_limit_and_no_more)
{
    ck_assert(!take(A, 101));
    ck_assert(take(A, 100));
    ck_assert(!take(A, 1));
    budget_add(budget, A, 20);
    ck_assert(budget_victim(budget).excess == 0); /* no other client needs it */
}
END_TEST

START_TEST(the_largest_holder_gives_way_to_one_with_at_most_half_as_much)
{
    ck_assert(take(A, 100));
    ck_assert(!take(B, 51));
    ck_assert(budget_victim(budget).excess == 0);
    ck_assert(take(B, 30));
    struct budget_victim victim = budget_victim(budget);
    ck_assert(victim.client == A && victim.held == 100 && victim.excess == 30);
    budget_add(budget, A, -30);
    ck_assert(budget_victim(budget).excess == 0);
    ck_assert(!take(A, 1));
    ck_assert(!take(B, 6));
    ck_assert(take(B, 5));
}
END_TEST

START_TEST(two_greedy_clients_leave_something_for_a_third)
{
    while (take(A, 1) || take(B, 1))
        continue;
    ck_assert(take(C, 5));
}
END_TEST

START_TEST(many_clients_stay_below_the_ceiling)
{
    uint64_t total = 0;
    for (uint64_t client = 0; client < 1000; client++)
        while (take(client, 1))
            total++;
    ck_assert_uint_eq(total, 133);
}
END_TEST

START_TEST(what_the_largest_holder_forces_in_does_not_shut_out_others)
{
    budget_add(budget, A, 500);
    ck_assert(take(B, 10));
}
END_TEST

START_TEST(anonymous_clients_give_way_to_an_identity_down_to_an_eighth)
{
    for (uint64_t address = 0; address < 100; address++)
        ck_assert(take(address, 1));
    ck_assert(take(A, 100));
    for (int i = 0; i < 100 - 100 / 8; i++) {
        struct budget_victim victim = budget_victim(budget);
        ck_assert(victim.excess > 0 && victim.client != A);
        budget_add(budget, victim.client, -1);
    }
    ck_assert(!take(1000, 1));
    ck_assert_uint_eq(budget_victim(budget).excess, 0);
}
END_TEST

START_TEST(both_overdrafts_together_stay_below_the_ceiling)
{
    budget_init(budget, BUDGET_BELOW(1200));
    uint64_t used = budget->limit + budget->limit / 8;
    ck_assert(take(A, budget->limit) && take(1, budget->limit / 8));
    for (uint64_t i = 2; i < 1000; i++)
        used += (uint64_t)take(CLIENT_IDENTITY | i, 1) + take(i, 1);
    ck_assert_uint_le(used, 1200);
}
END_TEST

START_TEST(anonymous_clients_share_their_part_by_the_same_rule)
{
    ck_assert(take(A, 100) && take(1, 12) && !take(1, 1) && take(2, 3));
    ck_assert(budget_victim(budget).client == 1 && budget_victim(budget).excess == 3);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("budget");
    TCase *tcase = tcase_create("shares");
    suite_add_tcase(suite, tcase);
    tcase_add_checked_fixture(tcase, set_up, tear_down);
    tcase_add_test(tcase, a_single_client_gets_the_limit_and_no_more);
    tcase_add_test(tcase, the_largest_holder_gives_way_to_one_with_at_most_half_as_much);
    tcase_add_test(tcase, two_greedy_clients_leave_something_for_a_third);
    tcase_add_test(tcase, many_clients_stay_below_the_ceiling);
    tcase_add_test(tcase, what_the_largest_holder_forces_in_does_not_shut_out_others);
    tcase_add_test(tcase, anonymous_clients_give_way_to_an_identity_down_to_an_eighth);
    tcase_add_test(tcase, anonymous_clients_share_their_part_by_the_same_rule);
    tcase_add_test(tcase, both_overdrafts_together_stay_below_the_ceiling);
    SRunner *runner = srunner_create(suite);
    srunner_run_all(runner, CK_NORMAL);
    int failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
