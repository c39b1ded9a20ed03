/* permission_checks.c - permission checks.
 *
 * An identity may do what any permission of any of its roles allows.  There are no deny rules, so
 * the order of roles and permissions does not matter. */
#include <holdfast/auth.h>

bool auth_same_digest(const unsigned char a[AUTH_DIGEST_SIZE],
                      const unsigned char b[AUTH_DIGEST_SIZE])
{
    uint64_t x[AUTH_DIGEST_SIZE / 8], y[AUTH_DIGEST_SIZE / 8];
    memcpy(x, a, sizeof x);
    memcpy(y, b, sizeof y);
    volatile uint64_t difference = (x[0] ^ y[0]) | (x[1] ^ y[1]) | (x[2] ^ y[2]) | (x[3] ^ y[3]);
    return difference == 0;
}

static bool covers_key(const struct auth_permission *permission, enum auth_access access,
                       struct slice key)
{
    enum auth_access too_little = access == ACCESS_READ ? ACCESS_WRITE_ONLY : ACCESS_READ;
    if (permission->scope == GRANT_ADMIN || permission->access == too_little)
        return false;
    if (permission->scope == GRANT_RANGE)
        return slice_compare(key, permission->key) >= 0 &&
               (permission->end.size == 0 || slice_compare(key, permission->end) < 0);
    return permission->scope == GRANT_PREFIX ? slice_has_prefix(key, permission->key)
                                             : slice_equal(key, permission->key);
}

bool auth_allows_key(const struct auth_rights *rights, enum auth_access access, struct slice key)
{
    for (uint32_t i = 0; i < rights->n; i++)
        for (uint32_t j = 0; j < rights->roles[i]->n; j++)
            if (covers_key(&rights->roles[i]->permissions[j], access, key))
                return true;
    return false;
}

bool auth_allows_prefix(const struct auth_rights *rights, enum auth_access access,
                        struct slice prefix)
{
    unsigned char end[KEY_SIZE_MAX];
    return auth_allows_range(rights, access, prefix, slice_prefix_end(prefix, end));
}

/* A key as the end of what is covered so far. */
struct reach {
    size_t size; /* 0: all keys */
    unsigned char key[KEY_SIZE_MAX + 1];
};

/* The first key after those that the permission covers. */
static void end_of(const struct auth_permission *permission, struct reach *out)
{
    if (permission->scope == GRANT_PREFIX) {
        out->size = slice_prefix_end(permission->key, out->key).size;
        return;
    }
    if (permission->scope == GRANT_RANGE) {
        out->size = permission->end.size;
        slice_copy(out->key, permission->end);
        return;
    }
    memcpy(out->key, permission->key.data, permission->key.size);
    out->key[permission->key.size] = 0;
    out->size = permission->key.size + 1;
}

/* The furthest end of all permissions that cover the key `from`; false: none does. */
static bool advance(const struct auth_rights *rights, enum auth_access access, struct slice from,
                    struct reach *out)
{
    bool any = false;
    for (uint32_t i = 0; i < rights->n; i++)
        for (uint32_t j = 0; j < rights->roles[i]->n; j++) {
            struct reach end;
            if (!covers_key(&rights->roles[i]->permissions[j], access, from))
                continue;
            end_of(&rights->roles[i]->permissions[j], &end);
            if (!any || end.size == 0 ||
                (out->size > 0 &&
                 slice_compare(slice_of(end.key, end.size), slice_of(out->key, out->size)) > 0))
                *out = end;
            any = true;
            if (end.size == 0)
                return true;
        }
    return any;
}

bool auth_allows_from(const struct auth_rights *rights, enum auth_access access, struct slice key,
                      unsigned char buf[KEY_SIZE_MAX + 1], struct slice *end)
{
    struct reach reach;
    if (!advance(rights, access, key, &reach))
        return false;
    *end = slice_of(memcpy(buf, reach.key, reach.size), reach.size);
    return true;
}

bool auth_allows_range(const struct auth_rights *rights, enum auth_access access,
                       struct slice lower, struct slice upper)
{
    unsigned char buf[KEY_SIZE_MAX + 1];
    struct slice from = lower;
    if (upper.size > 0 && slice_compare(lower, upper) >= 0)
        return auth_allows_key(rights, access,
                               lower); /* an empty range needs access to its start */
    while (auth_allows_from(rights, access, from, buf, &from))
        if (from.size == 0 || (upper.size > 0 && slice_compare(from, upper) >= 0))
            return true;
    return false;
}

bool auth_allows_areas(const struct auth_rights *rights, uint32_t areas)
{
    for (uint32_t i = 0; i < rights->n; i++)
        for (uint32_t j = 0; j < rights->roles[i]->n; j++)
            areas &= ~rights->roles[i]->permissions[j].areas;
    return areas == 0;
}
