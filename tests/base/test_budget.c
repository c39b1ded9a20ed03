/* test_budget.c - the rule by which clients share a budget. */
#include "tests/support/test.h"

#include <base/budget.h>

#include <stdlib.h>

#define A (CLIENT_AUTHENTICATED_BIT | 1)
#define B (CLIENT_AUTHENTICATED_BIT | 2)
#define C (CLIENT_AUTHENTICATED_BIT | 3)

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

TEST_SETTINGS(.set_up = set_up, .tear_down = tear_down);

TEST(a_single_client_gets_the_limit_and_no_more)
{
    ck_assert(!take(A, 101));
    ck_assert(take(A, 100));
    ck_assert(!take(A, 1));
    budget_add(budget, A, 20);
    ck_assert(budget_victim(budget).excess == 0); /* no other client needs it */
}

TEST(the_largest_holder_gives_way_to_one_with_at_most_half_as_much)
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

TEST(two_greedy_clients_leave_something_for_a_third)
{
    while (take(A, 1) || take(B, 1))
        continue;
    ck_assert(take(C, 5));
}

TEST(many_clients_stay_below_the_ceiling)
{
    uint64_t total = 0;
    for (uint64_t client = 0; client < 1000; client++)
        while (take(client, 1))
            total++;
    ck_assert_uint_eq(total, 133);
}

TEST(what_the_largest_holder_forces_in_does_not_shut_out_others)
{
    budget_add(budget, A, 500);
    ck_assert(take(B, 10));
}

TEST(anonymous_clients_give_way_to_an_identity_down_to_an_eighth)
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

TEST(both_overdrafts_together_stay_below_the_ceiling)
{
    budget_init(budget, BUDGET_LIMIT_FOR(1200));
    uint64_t used = budget->limit + budget->limit / 8;
    ck_assert(take(A, budget->limit) && take(1, budget->limit / 8));
    for (uint64_t i = 2; i < 1000; i++)
        used += (uint64_t)take(CLIENT_AUTHENTICATED_BIT | i, 1) + take(i, 1);
    ck_assert_uint_le(used, 1200);
}

TEST(anonymous_clients_share_their_part_by_the_same_rule)
{
    ck_assert(take(A, 100) && take(1, 12) && !take(1, 1) && take(2, 3));
    ck_assert(budget_victim(budget).client == 1 && budget_victim(budget).excess == 3);
}
