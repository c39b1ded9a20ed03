/* budget.h - shares a limited resource, such as memory or watches, among clients, so that no client
 * can use it up for the others.
 *
 * While the total stays within the limit, any client gets what it asks for.  The total may also
 * exceed the limit by up to a third, called the overdraft.  A client may use the overdraft only if
 * it would hold at most half as much as the largest holder.  The largest holder then has to give up
 * the excess.  With a limit of 100:
 *
 *       A asks for 100   granted
 *       A asks for 1     refused
 *       B asks for 30    granted from the overdraft; A must give up 30
 *       B asks for 30    refused, because 60 is more than half of A's 70
 *
 * Authenticated clients ("identities") and anonymous clients are in separate pools, and the rule
 * above applies within each pool.  The authenticated clients may use the whole limit.  The
 * anonymous clients share what is left, but get at least an eighth of the limit.  See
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
#define CLIENT_IDENTITY (UINT64_C(1) << 63)
/* Returns the limit to pass to budget_init so that the total use stays within `ceiling`.  The total
 * can reach 1.5 times the limit.  With a limit of 24:
 *
 *   authenticated clients   the whole limit, 24, plus an overdraft of a third   32
 *   anonymous clients       an eighth of it, 3, plus an overdraft of a third     4
 *   total                                                                       36
 *
 * There is one exception.  Anonymous clients may have taken more than an eighth before the
 * authenticated clients arrived.  The total can then exceed `ceiling` until the caller evicts
 * anonymous clients. */
#define BUDGET_BELOW(ceiling) ((ceiling) / 3 * 2)

struct budget {
    uint64_t limit;
    pthread_mutex_t mutex; /* Protects the fields below, which only budget.c may access. */
    RB_HEAD(budget_clients, budget_holder) clients;
    struct budget_pool {
        uint64_t used;
        /* True if the pool was too full for a request from a small client, one with at most half as
         * much as the largest client.  The largest client must then give up some of what it holds.
         * The flag is cleared when the pool is within its limit again. */
        bool contested;
        RB_HEAD(budget_amounts, budget_holder) amounts;
    } identities, anonymous;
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

struct budget_victim {
    uint64_t client, held;
    /* How much the caller must free now, from this client or others, to get back to the limit.  0
     * if nothing needs to be freed. */
    uint64_t excess;
};
/* Returns the client that the caller should evict first, and how much of the resource that client
 * holds.  The victim is the largest holder in one of the two groups of clients.  The first rule
 * that applies selects the group:
 *   1. The authenticated clients, if they together exceed the limit and their pool is
 *      `contested`, which means that a small holder has asked for more than was left.
 *   2. The anonymous clients, if they together hold more than an eighth of the limit, or if
 *      the authenticated clients hold nothing.
 *   3. The authenticated clients. */
struct budget_victim budget_victim(struct budget *budget);

#endif
