/* recent_keys.h - a cache of fixed size that maps 64-bit keys to times.  Adding a key may evict an
 * older one.  The keys must be hashes that clients cannot choose, or a client could evict specific
 * entries.  All functions are thread-safe. */
#ifndef ADMISSION_RECENT_KEYS_H
#define ADMISSION_RECENT_KEYS_H

#include <base/limits.h>

#include <stdatomic.h>
#include <stdint.h>

enum { RECENT_WAYS = 8 };

struct recent_keys { /* A zeroed struct is an empty cache. */
    struct recent_slot {
        atomic_uint_fast64_t key, time_ms; /* A slot is free if its `time_ms` is 0. */
    } sets[SENDERS_MAX / RECENT_WAYS][RECENT_WAYS];
};

/* Returns the time that is stored for `key`, or 0 if the key is not in the cache. */
uint64_t recent_keys_get(const struct recent_keys *recent, uint64_t key);
/* Stores `time_ms` for `key`.  A time of 0 removes the key. */
void recent_keys_set(struct recent_keys *recent, uint64_t key, uint64_t time_ms);

#endif
