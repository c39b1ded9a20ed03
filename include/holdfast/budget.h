/* budget.h - an amount of something that clients share, and that none can use up for the others.
 *
 * Up to the limit, any client gets what it asks for.  Beyond it, small holders get an overdraft of
 * a third, and the largest holders give way.  Anonymous clients share, by the same rule, what the
 * identities leave, but at least an eighth.  docs/internals/FAIRNESS.md has an example.
 *
 * Thread-safe and deterministic.  An empty budget owns no memory. */
#ifndef HOLDFAST_BUDGET_H
#define HOLDFAST_BUDGET_H

#include <bsd/sys/tree.h>
#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>

/* A client is any number.  Without this bit it is anonymous. */
#define CLIENT_IDENTITY (UINT64_C(1) << 63)
/* The limit whose overdrafts, of the identities and of the anonymous eighth, end at `ceiling`.
 * Anonymous clients that came first may hold more, until they have given way. */
#define BUDGET_BELOW(ceiling) ((ceiling) / 3 * 2)

struct budget {
    uint64_t limit;
    pthread_mutex_t mutex; /* for the rest, which is private */
    RB_HEAD(budget_clients, budget_holder) clients;
    struct budget_pool {
        uint64_t used;
        bool contested; /* a small holder has needed the overdraft */
        RB_HEAD(budget_amounts, budget_holder) amounts;
    } identities, anonymous;
};

void budget_init(struct budget *budget, uint64_t limit);
bool budget_allows(struct budget *budget, uint64_t client, uint64_t amount);
/* Counts the amount, whether it was allowed or not; a negative one is given back. */
void budget_add(struct budget *budget, uint64_t client, int64_t amount);
void budget_move(struct budget *budget, uint64_t from, uint64_t to, uint64_t amount);
uint64_t budget_held(struct budget *budget, uint64_t client);

struct budget_victim {
    uint64_t client, held;
    uint64_t excess; /* to be freed now; 0: the budget is not overdrawn */
};
/* The client that is next to give way. */
struct budget_victim budget_victim(struct budget *budget);

#endif
