/* budget.h - shares a limited resource, such as memory or watches, among clients, so that one
 * client cannot starve the others.
 *
 * While the total stays within the limit, any client gets what it asks for.  Beyond the limit, a
 * client's request is granted only if that client would then hold at most half as much as the
 * largest holder.  Such grants may take the total up to a third above the limit (the overdraft).
 * The largest holder must then release enough to bring the total back to the limit.  With a limit
 * of 100:
 *
 *         A asks for 100   granted
 *         A asks for 1     refused
 *         B asks for 30    granted from the overdraft; A must release 30
 *         B asks for 30    refused, because 60 is more than half of A's 70
 *
 * This rule applies separately to two pools of clients.  Authenticated clients may use the whole
 * limit.  Anonymous clients share what is left, but get at least an eighth of the limit.  See
 * docs/internals/FAIRNESS.md.
 *
 * A budget only counts.  Refusing requests and evicting clients is up to the caller.  All functions
 * are thread-safe and deterministic.  A budget owns no memory while no client holds anything, so it
 * needs no destructor. */
#ifndef HOLDFAST_BUDGET_H
#define HOLDFAST_BUDGET_H

#include <bsd/sys/tree.h>
#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>

/* The caller identifies each client by an arbitrary 64-bit number.  This bit is set in the number
 * of an authenticated client, and clear in that of an anonymous one. */
#define CLIENT_AUTHENTICATED_BIT (UINT64_C(1) << 63)
/* Returns the limit to pass to budget_init so that the total use stays within `ceiling`.  A budget
 * may grant up to 3/2 of its limit (docs/internals/FAIRNESS.md).
 *
 * There is one exception.  Anonymous clients may have taken much of the budget before the
 * authenticated clients arrived.  The total can then exceed `ceiling` until the caller evicts
 * anonymous clients. */
#define BUDGET_LIMIT_FOR(ceiling) ((ceiling) / 3 * 2)

struct budget {
    uint64_t limit;
    pthread_mutex_t mutex; /* Protects the fields below, which only budget.c may access. */
    RB_HEAD(budget_clients, budget_holder) clients;
    struct budget_pool {
        uint64_t used;
        /* True if the largest client must release resources for a small one.  Set when a small
         * client asks for more than is left in the pool.  Cleared when the pool is within its
         * limit again.
         *
         * A client is small if its holdings plus its request are at most half of the largest
         * client's holdings. */
        bool contested;
        RB_HEAD(budget_amounts, budget_holder) amounts;
    } identities, anonymous; /* The pools of authenticated and of anonymous clients. */
};

void budget_init(struct budget *budget, uint64_t limit);
/* Returns true if `client` may take `amount` more.  The amount is not counted until the caller
 * calls budget_add. */
bool budget_allows(struct budget *budget, uint64_t client, uint64_t amount);
/* Adds `amount` to what `client` holds, even if that exceeds the limit.  Pass a negative amount
 * when the client releases something. */
void budget_add(struct budget *budget, uint64_t client, int64_t amount);
void budget_move(struct budget *budget, uint64_t from, uint64_t to, uint64_t amount);
uint64_t budget_held(struct budget *budget, uint64_t client);

/* The client to evict next.  Clients form two pools, the authenticated and the anonymous clients,
 * and each pool has its own limit. */
struct budget_victim {
    uint64_t client, held;
    /* How far the pool of `client` is above its limit, or 0 if no eviction is needed.  The
     * caller must free this much now, which may take many evictions.  The excess can be large
     * because the anonymous pool's limit drops when authenticated clients take more. */
    uint64_t excess;
};
/* Chooses a pool, and returns the client that holds the most in that pool.  It normally chooses
 * the anonymous pool if that pool holds more than an eighth of the budget, and the authenticated
 * pool otherwise.  docs/internals/FAIRNESS.md has the exact rule. */
struct budget_victim budget_victim(struct budget *budget);

#endif
