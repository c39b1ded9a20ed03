/* lock_key.c - formats and parses the lease id at the end of a lock's key.  The format is that of
 * etcd's clients, which write the id as a signed hexadecimal number without leading zeros. */
#include <holdfast/lock_key.h>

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
    size_t size = slash != NULL ? key.size - (size_t)(slash - (const char *)key.data) : SIZE_MAX;
    if (size > LOCK_KEY_SUFFIX_MAX)
        return 0;
    memcpy(given, slash, size);
    uint64_t lease = strtoull(given + 1, NULL, 16);
    return lease != 0 && lock_key_suffix(lease, canonical) == size && strcmp(given, canonical) == 0
               ? lease
               : 0;
}

bool lock_key_is_unambiguous(struct slice key)
{
    return lock_key_lease(key) > UINT32_MAX;
}
