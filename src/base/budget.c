/* budget.c - counts what each client holds, in two red-black trees: by client and by amount. */
#include <holdfast/blob.h>
#include <holdfast/budget.h>
#include <holdfast/panic.h>

#include <bsd/sys/tree.h>
#include <pthread.h>
#include <stdlib.h>

struct holder {
    RB_ENTRY(holder) by_client, by_amount;
    uint64_t client, held;
};

struct budget {
    uint64_t limit, ceiling;
    pthread_mutex_t mutex; /* for the rest */
    uint64_t used;
    bool overdrawn;
    RB_HEAD(clients, holder) clients;
    RB_HEAD(amounts, holder) amounts;
};

static int compare_clients(const struct holder *a, const struct holder *b)
{
    return (a->client > b->client) - (a->client < b->client);
}

static int compare_amounts(const struct holder *a, const struct holder *b)
{
    return a->held == b->held ? compare_clients(a, b) : a->held > b->held ? 1 : -1;
}

RB_GENERATE_INTERNAL(clients, holder, by_client, compare_clients, static __attribute__((unused)))
RB_GENERATE_INTERNAL(amounts, holder, by_amount, compare_amounts, static __attribute__((unused)))

static struct holder *find(struct budget *budget, uint64_t client)
{
    return RB_FIND(clients, &budget->clients, &(struct holder){ .client = client });
}

static uint64_t held_by(const struct holder *holder)
{
    return holder != NULL ? holder->held : 0;
}

struct budget *budget_new(uint64_t limit, uint64_t ceiling)
{
    struct budget *budget = memory_new(sizeof *budget);
    budget->limit = limit;
    budget->ceiling = ceiling;
    pthread_mutex_init(&budget->mutex, NULL);
    return budget;
}

void budget_free(struct budget *budget)
{
    if (budget == NULL)
        return;
    while (!RB_EMPTY(&budget->clients))
        free(RB_REMOVE(clients, &budget->clients, RB_ROOT(&budget->clients)));
    pthread_mutex_destroy(&budget->mutex);
    free(budget);
}

uint64_t budget_limit(const struct budget *budget)
{
    return budget->limit;
}

static bool may_overdraw(struct budget *budget, uint64_t client, uint64_t amount)
{
    uint64_t held = held_by(find(budget, client));
    uint64_t most = held_by(RB_MAX(amounts, &budget->amounts));
    if (held + amount > most / 2)
        return false;
    budget->overdrawn = true;
    /* What the largest holder has above the limit does not count against the others.  And each
     * leaves a part of the overdraft to those that hold less. */
    uint64_t used = budget->used - (most > budget->limit ? most - budget->limit : 0);
    return used + amount + held / 4 <= budget->ceiling;
}

bool budget_allows(struct budget *budget, uint64_t client, uint64_t amount)
{
    pthread_mutex_lock(&budget->mutex);
    bool allowed = budget->used + amount <= budget->limit || may_overdraw(budget, client, amount);
    pthread_mutex_unlock(&budget->mutex);
    return allowed;
}

static void change(struct budget *budget, uint64_t client, uint64_t more, uint64_t less)
{
    if (more == less)
        return;
    pthread_mutex_lock(&budget->mutex);
    struct holder *holder = find(budget, client);
    ASSERT(held_by(holder) >= less);
    if (holder == NULL) {
        holder = memory_new(sizeof *holder);
        holder->client = client;
        RB_INSERT(clients, &budget->clients, holder);
    } else {
        RB_REMOVE(amounts, &budget->amounts, holder);
    }
    holder->held += more - less;
    budget->used += more - less;
    budget->overdrawn = budget->overdrawn && budget->used > budget->limit;
    if (holder->held > 0)
        RB_INSERT(amounts, &budget->amounts, holder);
    else
        free(RB_REMOVE(clients, &budget->clients, holder));
    pthread_mutex_unlock(&budget->mutex);
}

void budget_add(struct budget *budget, uint64_t client, uint64_t amount)
{
    change(budget, client, amount, 0);
}

void budget_remove(struct budget *budget, uint64_t client, uint64_t amount)
{
    change(budget, client, 0, amount);
}

uint64_t budget_held(struct budget *budget, uint64_t client)
{
    pthread_mutex_lock(&budget->mutex);
    uint64_t held = held_by(find(budget, client));
    pthread_mutex_unlock(&budget->mutex);
    return held;
}

uint64_t budget_most_held(struct budget *budget)
{
    pthread_mutex_lock(&budget->mutex);
    uint64_t most = held_by(RB_MAX(amounts, &budget->amounts));
    pthread_mutex_unlock(&budget->mutex);
    return most;
}

bool budget_is_overdrawn(struct budget *budget, struct budget_excess *out)
{
    pthread_mutex_lock(&budget->mutex);
    bool overdrawn = budget->overdrawn && budget->used > budget->limit;
    if (overdrawn) {
        const struct holder *largest = RB_MAX(amounts, &budget->amounts);
        *out = (struct budget_excess) { largest->client, largest->held,
                                        budget->used - budget->limit };
    }
    pthread_mutex_unlock(&budget->mutex);
    return overdrawn;
}
