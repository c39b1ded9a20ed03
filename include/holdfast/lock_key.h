/* lock_key.h - as in etcd, a candidate for a lock has the key NAME/LEASE, bound to that lease. */
#ifndef HOLDFAST_LOCK_KEY_H
#define HOLDFAST_LOCK_KEY_H

#include <holdfast/blob.h>

enum { LOCK_KEY_SUFFIX_MAX = sizeof "/-0123456789abcdef" - 1 };

size_t lock_key_suffix(uint64_t lease, char out[LOCK_KEY_SUFFIX_MAX + 1]); /* "/LEASE" */
/* Whether a key with this lease is a candidate for a lock.  *name borrows from the key. */
bool lock_key_parse(struct slice key, uint64_t lease, struct slice *name);

#endif
