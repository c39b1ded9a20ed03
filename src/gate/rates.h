/* rates.h - how much of something each sender may use in a time, in a table of fixed size. */
#ifndef GATE_RATES_H
#define GATE_RATES_H

#include <stdbool.h>
#include <stdint.h>

struct rates;

/* `limit` units in `window_ms`, all at once if none were used before; used ones come back evenly.  `senders`: how many
 * are told apart, a power of two; when there are more, those that have used least are forgotten.  limit 0: none. */
struct rates *rates_new(uint64_t limit, uint32_t window_ms, uint32_t senders);
void rates_free(struct rates *rates);
/* A different limit forgets what was used. */
void rates_set_limit(struct rates *rates, uint64_t limit);
bool rates_are_limited(const struct rates *rates);

uint64_t rates_wait_ms(struct rates *rates, uint64_t sender, uint64_t now_ms); /* 0: it may go on */
void rates_use(struct rates *rates, uint64_t sender, uint64_t units, uint64_t now_ms);

#endif
