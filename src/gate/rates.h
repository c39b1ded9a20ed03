/* rates.h - per-sender rate limits in a table of fixed size. */
#ifndef GATE_RATES_H
#define GATE_RATES_H

#include <stdbool.h>
#include <stdint.h>

struct rates;

/* Allows `limit` units per `window_ms` (0: unlimited), as a burst or spread out; the allowance
 * refills evenly.  `senders` is the table size, a power of two; on overflow the senders with the
 * least usage are evicted. */
struct rates *rates_new(uint64_t limit, uint32_t window_ms, uint32_t senders);
void rates_free(struct rates *rates);
/* Changing the limit resets the usage. */
void rates_set_limit(struct rates *rates, uint64_t limit);
bool rates_are_limited(const struct rates *rates);

uint64_t rates_wait_ms(struct rates *rates, uint64_t sender, uint64_t now_ms); /* 0: admitted */
void rates_use(struct rates *rates, uint64_t sender, uint64_t units, uint64_t now_ms);

#endif
