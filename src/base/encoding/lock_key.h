/* lock_key.h - builds and parses the keys of distributed locks.
 *
 * As in etcd, each client that holds or waits for the lock NAME creates the key NAME/LEASE, where
 * LEASE is the id of the client's lease in hexadecimal.  To find out whose key it is, parse LEASE
 * from the key's name.  Do not rely on the lease that the key is attached to: a put can attach the
 * key to another lease, or to none. */
#ifndef BASE_ENCODING_LOCK_KEY_H
#define BASE_ENCODING_LOCK_KEY_H

#include <base/slice.h>

enum { LOCK_KEY_SUFFIX_MAX = sizeof "/-0123456789abcdef" - 1 };

/* Writes "/" and the lease id in hexadecimal to `out`, and returns the length of that text. */
size_t lock_key_suffix(uint64_t lease, char out[LOCK_KEY_SUFFIX_MAX + 1]);
/* Returns the lease id at the end of `key`, or 0 if the key does not have the form NAME/LEASE. */
uint64_t lock_key_lease(struct slice key);
/* Returns true if `key` is clearly a lock's key: it has the form NAME/LEASE, and LEASE is at least
 * 2^32, like the lease ids that the server generates.  A key with a small number, such as
 * "users/1", may just as well be ordinary data. */
bool lock_key_is_unambiguous(struct slice key);
/* Returns true if `key`, which begins with the lock's `prefix` and is attached to `lease`, has the
 * form of an entry in that lock's queue.  The lease in its name must also still exist. */
bool lock_key_is_entry(struct slice prefix, struct slice key, uint64_t lease);

/* The id of a lease that REST grants for a lock records how many holders the client allows.  From
 * the top, it has:
 *
 *   3 bits    001.  Every other id that the server generates begins with 01.
 *   8 bits    the limit minus 1
 *   37 bits   random
 *   16 bits   a checksum of the bits above and of the lock's name
 *
 * So the record counts only for its own lock, except with a chance of 2^-16.  etcd's clients may
 * choose their ids.  No id below 2^61 or above 2^62 is read as a record, and a random positive one
 * is with a chance of 2^-18. */
uint64_t lock_lease_id(struct slice name, uint32_t limit, uint64_t random);
/* Returns the limit that the id records for this lock, or 0 if it records none. */
uint32_t lock_lease_limit(struct slice name, uint64_t lease);
/* Returns false if the id records no limit for any lock. */
bool lock_lease_may_have_limit(uint64_t lease);
/* Returns true if `key` is NAME/LEASE, and that lease was granted for the lock NAME.  An ordinary
 * key that ends in a long number is not mistaken for one. */
bool lock_key_has_record(struct slice key);

#endif
