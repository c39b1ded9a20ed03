/* lock_key.c - etcd's clients write the lease as a signed hexadecimal number, without padding. */
#include <holdfast/lock_key.h>

#include <inttypes.h>
#include <stdio.h>

size_t lock_key_suffix(uint64_t lease, char out[LOCK_KEY_SUFFIX_MAX + 1])
{
    bool is_negative = (int64_t)lease < 0;
    return (size_t)sprintf(out, "/%s%" PRIx64, is_negative ? "-" : "",
                           is_negative ? -lease : lease);
}

bool lock_key_parse(struct slice key, uint64_t lease, struct slice *name)
{
    char suffix[LOCK_KEY_SUFFIX_MAX + 1];
    size_t size;
    if (lease == 0 || (size = lock_key_suffix(lease, suffix)) > key.size)
        return false;
    *name = slice_of(key.data, key.size - size);
    return memcmp((const char *)key.data + name->size, suffix, size) == 0;
}
