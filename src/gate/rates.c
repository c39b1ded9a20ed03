/* rates.c - a leaky bucket for each sender.
 *
 * A request is admitted while the bucket is not full, and may overfill it: a large request is
 * always possible, but delays the next.  An empty bucket's slot can be reused.  The table is
 * eight-way set-associative, indexed by a hash that clients cannot choose (gate.c). */
#include "rates.h"

#include <holdfast/blob.h>

#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>

enum { WAYS = 8 };
#define FILL_MAX (UINT64_MAX / 4)

struct bucket {
    uint64_t sender, at_ms;
    uint64_t fill; /* units * window_ms: `limit` of it leak out each millisecond */
};

struct rates {
    pthread_mutex_t mutex; /* for the buckets and the limit */
    atomic_bool limited;
    uint64_t limit, window_ms; /* not 0 once `limited` was set */
    uint32_t sets;
    struct bucket buckets[];
};

struct rates *rates_new(uint64_t limit, uint32_t window_ms, uint32_t senders)
{
    uint32_t sets = senders > WAYS ? senders / WAYS : 1;
    struct rates *rates =
        memory_new(sizeof *rates + (size_t)sets * WAYS * sizeof rates->buckets[0]);
    pthread_mutex_init(&rates->mutex, NULL);
    rates->limit = limit;
    rates->limited = limit > 0;
    rates->window_ms = window_ms;
    rates->sets = sets;
    return rates;
}

void rates_free(struct rates *rates)
{
    if (rates == NULL)
        return;
    pthread_mutex_destroy(&rates->mutex);
    free(rates);
}

void rates_set_limit(struct rates *rates, uint64_t limit)
{
    pthread_mutex_lock(&rates->mutex);
    if (limit > 0 && limit != rates->limit) {
        memset(rates->buckets, 0, (size_t)rates->sets * WAYS * sizeof rates->buckets[0]);
        rates->limit = limit;
    }
    rates->limited = limit > 0;
    pthread_mutex_unlock(&rates->mutex);
}

bool rates_are_limited(const struct rates *rates)
{
    return rates->limited;
}

static void leak(const struct rates *rates, struct bucket *bucket, uint64_t now_ms)
{
    uint64_t ms = now_ms > bucket->at_ms ? now_ms - bucket->at_ms : 0;
    bool dry = ms >= bucket->fill / rates->limit + 1;
    bucket->fill = dry ? 0 : bucket->fill - ms * rates->limit;
    bucket->at_ms = now_ms;
}

/* The sender's bucket.  If it has none: with `make`, reuses the emptiest one; otherwise NULL. */
static struct bucket *find(struct rates *rates, uint64_t sender, uint64_t now_ms, bool make)
{
    struct bucket *set = &rates->buckets[(sender & (rates->sets - 1)) * WAYS], *least = set;
    for (unsigned i = 0; i < WAYS; i++) {
        leak(rates, &set[i], now_ms);
        if (set[i].sender == sender && set[i].fill > 0)
            return &set[i];
        if (set[i].fill < least->fill)
            least = &set[i];
    }
    if (!make)
        return NULL;
    *least = (struct bucket){ .sender = sender, .at_ms = now_ms };
    return least;
}

uint64_t rates_wait_ms(struct rates *rates, uint64_t sender, uint64_t now_ms)
{
    uint64_t wait = 0;
    if (!rates->limited)
        return 0;
    pthread_mutex_lock(&rates->mutex);
    const struct bucket *bucket = find(rates, sender, now_ms, false);
    uint64_t full = rates->limit * rates->window_ms;
    if (bucket != NULL && bucket->fill >= full)
        wait = (bucket->fill - full) / rates->limit + 1;
    pthread_mutex_unlock(&rates->mutex);
    return wait;
}

void rates_use(struct rates *rates, uint64_t sender, uint64_t units, uint64_t now_ms)
{
    if (!rates->limited || units == 0)
        return;
    pthread_mutex_lock(&rates->mutex);
    struct bucket *bucket = find(rates, sender, now_ms, true);
    uint64_t room = FILL_MAX - bucket->fill;
    bucket->fill += units > room / rates->window_ms ? room : units * rates->window_ms;
    pthread_mutex_unlock(&rates->mutex);
}
