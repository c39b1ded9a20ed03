/* rate_limiter.h - per-client rate limits in a table of fixed size.
 *
 * With 10 units per 1000 ms, an idle client may use 10 in a burst.  The 11th is admitted once the
 * bucket has begun to drain, and from then on one every 100 ms. */
#ifndef ADMISSION_RATE_LIMITER_H
#define ADMISSION_RATE_LIMITER_H

#include <stdbool.h>
#include <stdint.h>

struct rate_limiter;

/* Allows `limit` units per `period_ms` (0: unlimited), as a burst or spread out; the allowance
 * refills evenly.  `n_buckets` is the table size, a power of two; on overflow the clients with the
 * least usage are evicted. */
struct rate_limiter *rate_limiter_new(uint64_t limit, uint32_t period_ms, uint32_t n_buckets);
void rate_limiter_free(struct rate_limiter *limiter);
/* Changing the limit resets the usage. */
void rate_limiter_set_limit(struct rate_limiter *limiter, uint64_t limit);
bool rate_limiter_is_enabled(const struct rate_limiter *limiter);

uint64_t rate_limiter_wait_ms(struct rate_limiter *limiter, uint64_t client_key,
                              uint64_t now_ms); /* 0: admitted */
/* The same, as if these units had not been charged. */
uint64_t rate_limiter_wait_without_ms(struct rate_limiter *limiter, uint64_t client_key,
                                      uint64_t units, uint64_t now_ms);
void rate_limiter_charge(struct rate_limiter *limiter, uint64_t client_key, uint64_t units,
                         uint64_t now_ms);

#endif
