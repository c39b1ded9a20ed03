/* lock_key.h - builds and parses the keys of distributed locks.
 *
 * As in etcd, each client that holds or waits for the lock NAME creates the key NAME/LEASE, where
 * LEASE is the id of its lease in hexadecimal.  The client also attaches the key to that lease.
 * But a later put can attach the key to another lease, or to none.  So the lease in the key's name
 * identifies the owner, not the lease that the key is attached to. */
#ifndef HOLDFAST_LOCK_KEY_H
#define HOLDFAST_LOCK_KEY_H

#include <holdfast/slice.h>

enum { LOCK_KEY_SUFFIX_MAX = sizeof "/-0123456789abcdef" - 1 };

/* Writes "/" and the lease id in hexadecimal to `out`, and returns the length of that text. */
size_t lock_key_suffix(uint64_t lease, char out[LOCK_KEY_SUFFIX_MAX + 1]);
/* Returns the lease id at the end of `key`, or 0 if the key does not have the form NAME/LEASE. */
uint64_t lock_key_lease(struct slice key);
/* Returns true if `key` ends in a lease id so long (more than 32 bits) that the key must be a lock
 * key.  The ids that the server generates are that long.  But a client may choose the id 1, and a
 * key such as "users/1" is ordinary data unless it is attached to lease 1. */
bool lock_key_is_unambiguous(struct slice key);

#endif
