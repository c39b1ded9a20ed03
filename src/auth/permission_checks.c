/* permission_checks.c - permission checks.
 *
 * An identity may do what any permission of any of its roles allows.  There are no deny rules, so
 * the order of roles and permissions does not matter. */
#include <holdfast/auth.h>

#include <stdlib.h>

bool auth_same_digest(const unsigned char a[AUTH_DIGEST_SIZE],
                      const unsigned char b[AUTH_DIGEST_SIZE])
{
    uint64_t x[AUTH_DIGEST_SIZE / 8], y[AUTH_DIGEST_SIZE / 8];
    memcpy(x, a, sizeof x);
    memcpy(y, b, sizeof y);
    volatile uint64_t difference = (x[0] ^ y[0]) | (x[1] ^ y[1]) | (x[2] ^ y[2]) | (x[3] ^ y[3]);
    return difference == 0;
}

static bool is_within(struct slice lower, struct slice upper, struct slice key)
{
    return slice_compare(key, lower) >= 0 && (upper.size == 0 || slice_compare(key, upper) < 0);
}

static bool covers_key(const struct auth_permission *permission, enum auth_access access,
                       struct slice key)
{
    enum auth_access too_little = access == ACCESS_READ ? ACCESS_WRITE_ONLY : ACCESS_READ;
    if (permission->scope == GRANT_ADMIN || permission->access == too_little)
        return false;
    if (permission->scope == GRANT_RANGE)
        return is_within(permission->key, permission->end, key);
    return permission->scope == GRANT_PREFIX ? slice_has_prefix(key, permission->key)
                                             : slice_equal(key, permission->key);
}

static const struct auth_permission *find_covering(const struct auth_rights *rights,
                                                   enum auth_access access, struct slice key)
{
    for (uint32_t i = 0; i < rights->n; i++)
        for (uint32_t j = 0; j < rights->roles[i]->n; j++)
            if (covers_key(&rights->roles[i]->permissions[j], access, key))
                return &rights->roles[i]->permissions[j];
    return NULL;
}

bool auth_allows_key(const struct auth_rights *rights, enum auth_access access, struct slice key)
{
    return find_covering(rights, access, key) != NULL;
}

bool auth_allows_prefix(const struct auth_rights *rights, enum auth_access access,
                        struct slice prefix)
{
    unsigned char end[KEY_SIZE_MAX];
    return auth_allows_range(rights, access, prefix, slice_prefix_end(prefix, end));
}

/* The first key after those that the permission covers; size 0: there is none. */
static struct slice end_of(const struct auth_permission *permission, unsigned char *buf)
{
    if (permission->scope == GRANT_PREFIX)
        return slice_prefix_end(permission->key, buf);
    if (permission->scope == GRANT_RANGE)
        return permission->end;
    *(char *)slice_copy(buf, permission->key) = '\0';
    return slice_of(buf, permission->key.size + 1);
}

bool auth_allows_from(const struct auth_rights *rights, enum auth_access access, struct slice key,
                      unsigned char buf[KEY_SIZE_MAX + 1], struct slice *end)
{
    const struct auth_permission *permission = find_covering(rights, access, key);
    if (permission != NULL)
        *end = end_of(permission, buf);
    return permission != NULL;
}

bool auth_narrow_to_readable(const struct auth_rights *rights, bool backward,
                             unsigned char buf[KEY_SIZE_MAX + 1], struct slice *lower,
                             struct slice *upper)
{
    const struct auth_permission *best = NULL;
    unsigned char ends[2][KEY_SIZE_MAX + 1], *spare = ends[0]; /* the other may hold `best_to` */
    struct slice best_to = { 0 };
    for (uint32_t i = 0; i < rights->n; i++)
        for (uint32_t j = 0; j < rights->roles[i]->n; j++) {
            const struct auth_permission *p = &rights->roles[i]->permissions[j];
            struct slice from = *lower, to = *upper;
            if (!covers_key(p, ACCESS_READ, p->key) ||
                !slice_narrow(&from, &to, p->key, end_of(p, spare)))
                continue;
            if (best != NULL && (backward ? to.size > 0 && is_within(slice_of(NULL, 0), best_to, to)
                                          : slice_compare(p->key, best->key) >= 0))
                continue;
            best = p;
            best_to = to;
            spare = ends[spare == ends[0]];
        }
    return best != NULL && slice_narrow(lower, upper, best->key, end_of(best, buf));
}

static int by_first_key(const void *a, const void *b)
{
    const struct auth_permission *const *x = a, *const *y = b;
    return slice_compare((*x)->key, (*y)->key);
}

static bool reaches(const struct auth_permission *permission, struct slice upper)
{
    unsigned char buf[KEY_SIZE_MAX + 1];
    struct slice end = end_of(permission, buf);
    return end.size == 0 || (upper.size > 0 && slice_compare(end, upper) >= 0);
}

/* Adjacent permissions add up.  Takes only those that matter for the given range. */
static void build_index(struct auth_index *index, const struct auth_rights *rights,
                        enum auth_access access, struct slice lower, struct slice upper)
{
    unsigned char buf[KEY_SIZE_MAX + 1];
    size_t n = 0;
    for (uint32_t i = 0; i < rights->n; i++)
        for (uint32_t j = 0; j < rights->roles[i]->n; j++) {
            const struct auth_permission *p = index->first[n] = &rights->roles[i]->permissions[j];
            n += covers_key(p, access, is_within(lower, upper, p->key) ? p->key : lower);
        }
    qsort(index->first, n, sizeof index->first[0], by_first_key);
    index->n = 0;
    for (size_t i = 0; i < n; i++) {
        const struct auth_permission *p = index->first[i];
        if (i == 0 || (p->key.size > 0 && !reaches(index->last[index->n - 1], p->key))) {
            index->first[index->n] = p;
            index->last[index->n++] = p;
        } else if (!reaches(index->last[index->n - 1], end_of(p, buf))) {
            index->last[index->n - 1] = p;
        }
    }
}

void auth_index_init(struct auth_index *index, const struct auth_rights *rights,
                     enum auth_access access)
{
    build_index(index, rights, access, slice_of(NULL, 0), slice_of(NULL, 0));
}

bool auth_index_allows(const struct auth_index *index, struct slice lower, struct slice upper)
{
    unsigned char buf[KEY_SIZE_MAX + 1];
    size_t n = 0; /* the ranges that begin at or before `lower` */
    for (size_t beyond = index->n; n < beyond;) {
        size_t middle = (n + beyond) / 2;
        if (slice_compare(index->first[middle]->key, lower) <= 0)
            n = middle + 1;
        else
            beyond = middle;
    }
    return n > 0 && is_within(lower, end_of(index->last[n - 1], buf), lower) &&
           reaches(index->last[n - 1], upper);
}

bool auth_allows_range(const struct auth_rights *rights, enum auth_access access,
                       struct slice lower, struct slice upper)
{
    struct auth_index index;
    build_index(&index, rights, access, lower, upper);
    return auth_index_allows(&index, lower, upper);
}

bool auth_allows_areas(const struct auth_rights *rights, uint32_t areas)
{
    for (uint32_t i = 0; i < rights->n; i++)
        for (uint32_t j = 0; j < rights->roles[i]->n; j++)
            areas &= ~rights->roles[i]->permissions[j].areas;
    return areas == 0;
}
