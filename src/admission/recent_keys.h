/* recent_keys.h - a table of fixed size with a time for each key.  It is a cache: a new key may
 * evict an older one.  Keys are hashes that clients cannot choose.  Thread-safe. */
#ifndef ADMISSION_RECENT_KEYS_H
#define ADMISSION_RECENT_KEYS_H

#include <holdfast/limits.h>

#include <stdatomic.h>
#include <stdint.h>

enum { RECENT_WAYS = 8 };

struct recent_keys { /* zeros: empty */
    struct recent_slot {
        atomic_uint_fast64_t key, time_ms; /* time 0: free */
    } sets[SENDERS_MAX / RECENT_WAYS][RECENT_WAYS];
};

uint64_t recent_keys_get(const struct recent_keys *recent, uint64_t key); /* 0: it is absent */
void recent_keys_set(struct recent_keys *recent, uint64_t key, uint64_t time_ms); /* 0 removes it */

#endif
