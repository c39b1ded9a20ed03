/* lock_key.h - as in etcd, a candidate for a lock has the key NAME/LEASE.
 *
 * Its client binds the key to that lease, but a later put may bind it to another, or to none.  So
 * the owner is the lease in the key's name, not the lease that the key is bound to. */
#ifndef HOLDFAST_LOCK_KEY_H
#define HOLDFAST_LOCK_KEY_H

#include <holdfast/blob.h>

enum { LOCK_KEY_SUFFIX_MAX = sizeof "/-0123456789abcdef" - 1 };

size_t lock_key_suffix(uint64_t lease, char out[LOCK_KEY_SUFFIX_MAX + 1]); /* "/LEASE" */
/* The lease that a key names; 0: it does not have the form NAME/LEASE. */
uint64_t lock_key_lease(struct slice key);
/* Whether the name alone proves that the key is that lease's.  Generated ids are long, but a client
 * may choose the id 1, and users/1 is ordinary data unless it is bound to that lease. */
bool lock_key_is_unambiguous(struct slice key);

#endif
