/* rate_limiter.c - limits the request rate of each client with a leaky bucket.
 *
 * Each request adds to its client's bucket, and the bucket drains at the allowed rate.  A request
 * is admitted as long as the bucket is not full, even if the request overfills it.  So a request of
 * any size can be admitted, but a large request delays the client's next request.
 *
 * The buckets are kept in a hash table, which is organised like an eight-way set-associative cache.
 * Once a bucket has drained, another client can take its slot.  The table is indexed by a hash of
 * the client's identity or address, and clients cannot choose that hash (admission.c). */
#include <admission/rate_limiter.h>

#include <base/arithmetic.h>
#include <base/blob.h>

#include <pthread.h>
#include <stdlib.h>
#include <string.h>

enum { WAYS = 8 };
#define FILL_MAX (UINT64_MAX / 4)

struct bucket {
    uint64_t client_key, at_ms;
    /* The bucket's level at the time `at_ms`.  It is scaled by `period_ms` to avoid fractions.
     * With a limit of 10 requests per 1000 ms, for example, a request adds 1000, and each
     * millisecond drains 10. */
    uint64_t fill;
};

struct rate_limiter {
    pthread_mutex_t mutex; /* Protects `buckets` and `limit`. */
    atomic_bool limited;
    /* Each client may use `limit` units, such as requests or bytes, in `period_ms`.
     *
     * Switching the limiter off does not set `limit` to 0, because another thread may have just
     * seen the limiter as on, and may be about to divide by `limit`. */
    uint64_t limit, period_ms;
    uint32_t sets;
    struct bucket buckets[];
};

struct rate_limiter *rate_limiter_new(uint64_t limit, uint32_t period_ms, uint32_t n_buckets)
{
    uint32_t sets = n_buckets > WAYS ? n_buckets / WAYS : 1;
    struct rate_limiter *limiter =
        memory_new(sizeof *limiter + (size_t)sets * WAYS * sizeof limiter->buckets[0]);
    pthread_mutex_init(&limiter->mutex, NULL);
    limiter->limit = limit;
    limiter->limited = limit > 0;
    limiter->period_ms = period_ms;
    limiter->sets = sets;
    return limiter;
}

void rate_limiter_free(struct rate_limiter *limiter)
{
    pthread_mutex_destroy(&limiter->mutex);
    free(limiter);
}

void rate_limiter_set_limit(struct rate_limiter *limiter, uint64_t limit)
{
    pthread_mutex_lock(&limiter->mutex);
    if (limit > 0 && limit != limiter->limit) {
        memset(limiter->buckets, 0, (size_t)limiter->sets * WAYS * sizeof limiter->buckets[0]);
        limiter->limit = limit;
    }
    limiter->limited = limit > 0;
    pthread_mutex_unlock(&limiter->mutex);
}

bool rate_limiter_is_enabled(const struct rate_limiter *limiter)
{
    return limiter->limited;
}

static void leak(const struct rate_limiter *limiter, struct bucket *bucket, uint64_t now_ms)
{
    uint64_t ms = saturating_sub(now_ms, bucket->at_ms);
    bool dry = ms >= bucket->fill / limiter->limit + 1;
    bucket->fill = dry ? 0 : bucket->fill - ms * limiter->limit;
    bucket->at_ms = now_ms;
}

/* Returns the client's leaky bucket, drained up to `now_ms`.  If the client has no bucket, returns
 * NULL, or gives the client an empty bucket if `make` is true.  The table has a fixed size, so the
 * new bucket replaces the emptiest of the WAYS buckets that `client_key` maps to. */
static struct bucket *find(struct rate_limiter *limiter, uint64_t client_key, uint64_t now_ms,
                           bool make)
{
    struct bucket *set = &limiter->buckets[(client_key & (limiter->sets - 1)) * WAYS];
    struct bucket *emptiest = set;
    for (unsigned i = 0; i < WAYS; i++) {
        leak(limiter, &set[i], now_ms);
        if (set[i].client_key == client_key && set[i].fill > 0)
            return &set[i];
        if (set[i].fill < emptiest->fill)
            emptiest = &set[i];
    }
    if (!make)
        return NULL;
    *emptiest = (struct bucket){ .client_key = client_key, .at_ms = now_ms };
    return emptiest;
}

uint64_t rate_limiter_wait_ms(struct rate_limiter *limiter, uint64_t client_key, uint64_t now_ms)
{
    return rate_limiter_recheck_wait_ms(limiter, client_key, 0, now_ms);
}

uint64_t rate_limiter_recheck_wait_ms(struct rate_limiter *limiter, uint64_t client_key,
                                      uint64_t units, uint64_t now_ms)
{
    uint64_t wait_ms = 0;
    if (!limiter->limited)
        return 0;
    pthread_mutex_lock(&limiter->mutex);
    const struct bucket *bucket = find(limiter, client_key, now_ms, false);
    uint64_t full = (limiter->limit + units) * limiter->period_ms;
    if (bucket != NULL && bucket->fill >= full)
        wait_ms = (bucket->fill - full) / limiter->limit + 1;
    pthread_mutex_unlock(&limiter->mutex);
    return wait_ms;
}

void rate_limiter_charge(struct rate_limiter *limiter, uint64_t client_key, uint64_t units,
                         uint64_t now_ms)
{
    if (!limiter->limited || units == 0)
        return;
    pthread_mutex_lock(&limiter->mutex);
    struct bucket *bucket = find(limiter, client_key, now_ms, true);
    uint64_t capacity = FILL_MAX - bucket->fill;
    bucket->fill += units > capacity / limiter->period_ms ? capacity : units * limiter->period_ms;
    pthread_mutex_unlock(&limiter->mutex);
}
