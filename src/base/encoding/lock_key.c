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
