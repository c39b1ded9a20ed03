/* lock_key.c - formats and parses the lease id at the end of a lock's key.  The format is that of
 * etcd's clients, which write the id as a signed hexadecimal number without leading zeros. */
#include <base/encoding/lock_key.h>

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

size_t lock_key_suffix(uint64_t lease, char out[LOCK_KEY_SUFFIX_MAX + 1])
{
    bool is_negative = (int64_t)lease < 0;
    return (size_t)sprintf(out, "/%s%" PRIx64, is_negative ? "-" : "",
                           is_negative ? -lease : lease);
}

uint64_t lock_key_lease(struct slice key)
{
    char given[LOCK_KEY_SUFFIX_MAX + 1] = "", canonical[LOCK_KEY_SUFFIX_MAX + 1];
    const char *slash = key.size > 0 ? memrchr(key.data, '/', key.size) : NULL;
    if (slash == NULL)
        return 0;
    size_t size = key.size - (size_t)(slash - (const char *)key.data);
    if (size > LOCK_KEY_SUFFIX_MAX)
        return 0;
    memcpy(given, slash, size);
    uint64_t lease = strtoull(given + 1, NULL, 16);
    /* strtoull accepts many spellings of a number, such as "0x1f" or "01F".  Only the spelling that
     * lock_key_suffix writes makes a lock key. */
    bool is_canonical = lock_key_suffix(lease, canonical) == size && strcmp(given, canonical) == 0;
    return is_canonical ? lease : 0;
}

bool lock_key_is_unambiguous(struct slice key)
{
    return lock_key_lease(key) > UINT32_MAX;
}

bool lock_key_is_entry(struct slice prefix, struct slice key, uint64_t lease)
{
    /* NAME/x/LEASE belongs to another lock, NAME/x. */
    if (memchr((const char *)key.data + prefix.size, '/', key.size - prefix.size) != NULL)
        return false;
    /* An unambiguous key with another lease is an entry that someone has overwritten. */
    return (lease != 0 && lease == lock_key_lease(key)) || lock_key_is_unambiguous(key);
}

/* ---- The limit in a lease's id */

enum { TAG_SHIFT = 61, LIMIT_SHIFT = 53, LIMIT_MASK = 0xff, CHECK_BITS = 16 };

/* Replaces the id's low bits by a multiplicative hash of the others and of the lock's name.
 * Nodes of different releases read each other's ids, so this must never change. */
static uint64_t with_check(struct slice name, uint64_t id)
{
    uint64_t checked = id >> CHECK_BITS, hash = checked;
    for (size_t i = 0; i < name.size; i++) {
        hash ^= hash >> 32 ^ ((const unsigned char *)name.data)[i];
        hash *= UINT64_C(0x9e3779b97f4a7c15);
    }
    return checked << CHECK_BITS | hash >> (64 - CHECK_BITS);
}

uint64_t lock_lease_id(struct slice name, uint32_t limit, uint64_t random)
{
    uint64_t id = UINT64_C(1) << TAG_SHIFT | (uint64_t)(limit - 1) << LIMIT_SHIFT |
                  (random & ((UINT64_C(1) << LIMIT_SHIFT) - 1));
    return with_check(name, id);
}

bool lock_lease_may_have_limit(uint64_t lease)
{
    return lease >> TAG_SHIFT == 1;
}

uint32_t lock_lease_limit(struct slice name, uint64_t lease)
{
    uint32_t limit = (uint32_t)(lease >> LIMIT_SHIFT & LIMIT_MASK) + 1;
    bool is_record = lock_lease_may_have_limit(lease) && lease == with_check(name, lease);
    return is_record ? limit : 0;
}

bool lock_key_has_record(struct slice key)
{
    char suffix[LOCK_KEY_SUFFIX_MAX + 1];
    uint64_t lease = lock_key_lease(key);
    return lease != 0 &&
           lock_lease_limit(slice_of(key.data, key.size - lock_key_suffix(lease, suffix)), lease) !=
               0;
}
