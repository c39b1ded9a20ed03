/* lease_keys.h - stores which keys are bound to each lease, of any kind.
 *
 * A binding is an empty row of TABLE_LEASE_KEYS, under the lease's id followed by the key.  A
 * key's row in TABLE_KEYS also names its lease. */
#ifndef STATEMACHINE_LEASE_LEASE_KEYS_H
#define STATEMACHINE_LEASE_LEASE_KEYS_H

#include <base/err.h>
#include <base/limits.h>
#include <base/slice.h>
#include <statemachine/mvcc/mvcc.h>
#include <statemachine/statemachine_reads.h>

/* Adds the row that binds `key` to lease `id` if `change` is 1, or deletes it if `change` is -1. */
void lease_keys_save(struct mvcc *mvcc, uint64_t id, struct slice key, int change);
uint64_t lease_keys_checksum(uint64_t id, struct slice key);
/* Finds the first key of lease `id` that is at or after *key.  Copies it to `buf`, and makes *key
 * point there.  Sets key->size to 0 if the lease has no such key. */
enum err lease_keys_seek(struct mvcc *mvcc, uint64_t id, struct slice *key,
                         unsigned char buf[KEY_SIZE_MAX + 1], uint64_t *work);
/* Fills `result` with one page, of at most `bytes_max` bytes, of the keys that are bound to lease
 * `id`.  The page starts after the key `after`.
 *
 * Returns early if the budget `*work` runs out, and saves its position in result->last.  Call it
 * again with the same arguments until result->complete shows that the page is finished. */
MUST_CHECK enum err lease_keys_list(struct mvcc *mvcc, uint64_t id, struct slice after,
                                    size_t bytes_max, struct list_result *result, uint64_t *work);

#endif
