/* permission_checks.c - decides whether an identity may read or write a key or a range of keys.
 *
 * An identity may do what any permission of any of its roles allows.  There are no deny rules, so
 * the order of roles and permissions does not matter.
 *
 * The permissions are first merged into sorted, disjoint ranges of keys, called spans.  For
 * example, the ranges [a, c), [b, d) and [x, z) become the spans [a, d) and [x, z).  A request for
 * a range is allowed if a single span contains the whole range. */
#include <auth/permission_checks.h>

#include <base/blob.h>
#include <base/panic.h>

#include <stdlib.h>
#include <string.h>

/* ---- sorting the permissions into spans */

static bool grants_keys(const struct auth_permission *permission, enum auth_access access)
{
    enum auth_access too_little = access == ACCESS_READ ? ACCESS_WRITE_ONLY : ACCESS_READ;
    if (permission->scope == GRANT_ADMIN || permission->access == too_little)
        return false;
    return permission->scope != GRANT_RANGE || !auth_covers_no_key(permission);
}

/* Returns the first key after the keys that `permission` covers, or an empty slice if those keys
 * have no end.  The result may be stored in `buf`, which must hold KEY_SIZE_MAX + 1 bytes. */
static struct slice end_of(const struct auth_permission *permission, unsigned char *buf)
{
    if (permission->scope == GRANT_PREFIX)
        return slice_prefix_end(permission->key, buf);
    if (permission->scope == GRANT_RANGE)
        return permission->end;
    *(char *)slice_copy(buf, permission->key) = '\0';
    return slice_of(buf, permission->key.size + 1);
}

/* Returns true if the exclusive upper bound of `span` is at least `upper`.  An empty slice as a
 * bound stands for infinity. */
static bool reaches(const struct auth_span *span, struct slice upper)
{
    unsigned char buf[KEY_SIZE_MAX + 1];
    struct slice end = end_of(span->last, buf);
    return end.size == 0 || (upper.size > 0 && slice_compare(end, upper) >= 0);
}

static int by_first_key(const void *a, const void *b)
{
    const struct auth_span *x = a, *y = b;
    return slice_compare(x->first->key, y->first->key);
}

/* Merges key ranges that overlap or are adjacent, in place.  The ranges must be sorted by their
 * first keys. */
static void join_spans(struct auth_spans *spans)
{
    unsigned char buf[KEY_SIZE_MAX + 1];
    size_t n = spans->n;
    spans->n = 0;
    for (size_t i = 0; i < n; i++) {
        const struct auth_span next = spans->at[i];
        struct auth_span *previous = i > 0 ? &spans->at[spans->n - 1] : NULL;
        struct slice begin = next.first->key;
        bool follows_gap = previous == NULL || (begin.size > 0 && !reaches(previous, begin));
        if (follows_gap)
            spans->at[spans->n++] = next;
        else if (!reaches(previous, end_of(next.last, buf)))
            previous->last = next.last;
    }
}

static struct auth_spans spans_of(const struct auth_role *const *roles, uint32_t n_roles,
                                  enum auth_access access)
{
    struct auth_span all[TOKEN_ROLES_MAX * ROLE_PERMISSIONS_MAX];
    struct auth_spans spans = { all, 0 };
    for (uint32_t i = 0; i < n_roles; i++)
        for (uint32_t j = 0; j < roles[i]->n; j++) {
            const struct auth_permission *permission = &roles[i]->permissions[j];
            if (grants_keys(permission, access))
                all[spans.n++] = (struct auth_span){ permission, permission };
        }
    if (spans.n == 0)
        return (struct auth_spans){ 0 };
    qsort(all, spans.n, sizeof all[0], by_first_key);
    join_spans(&spans);
    spans.at = memory_new_array(spans.n, sizeof all[0]);
    memcpy(spans.at, all, spans.n * sizeof all[0]);
    return spans;
}

void auth_rights_init(struct auth_rights *rights, const struct auth_role *const *roles, uint32_t n)
{
    ASSERT(n <= TOKEN_ROLES_MAX);
    *rights = (struct auth_rights){ .read = spans_of(roles, n, ACCESS_READ),
                                    .write = spans_of(roles, n, ACCESS_WRITE) };
    for (uint32_t i = 0; i < n; i++)
        for (uint32_t j = 0; j < roles[i]->n; j++)
            rights->areas |= roles[i]->permissions[j].areas;
}

void auth_rights_fini(struct auth_rights *rights)
{
    free(rights->read.at);
    free(rights->write.at);
    *rights = (struct auth_rights){ 0 };
}

/* ---- checks */

/* Returns how many of the sorted key ranges in `spans` begin at or before `key`. */
static size_t count_spans_up_to(const struct auth_spans *spans, struct slice key)
{
    size_t n = 0;
    for (size_t beyond = spans->n; n < beyond;) {
        size_t middle = (n + beyond) / 2;
        if (slice_compare(spans->at[middle].first->key, key) <= 0)
            n = middle + 1;
        else
            beyond = middle;
    }
    return n;
}

static bool ends_after(const struct auth_span *span, struct slice key)
{
    unsigned char buf[KEY_SIZE_MAX + 1];
    struct slice end = end_of(span->last, buf);
    return end.size == 0 || slice_compare(key, end) < 0;
}

/* Returns the range of allowed keys that contains `key`, or NULL if `access` to `key` is denied. */
static const struct auth_span *find_span(const struct auth_rights *rights, enum auth_access access,
                                         struct slice key)
{
    const struct auth_spans *spans = access == ACCESS_READ ? &rights->read : &rights->write;
    size_t n = count_spans_up_to(spans, key);
    return n > 0 && ends_after(&spans->at[n - 1], key) ? &spans->at[n - 1] : NULL;
}

bool auth_allows_key(const struct auth_rights *rights, enum auth_access access, struct slice key)
{
    return find_span(rights, access, key) != NULL;
}

bool auth_allows_range(const struct auth_rights *rights, enum auth_access access,
                       struct slice lower, struct slice upper)
{
    const struct auth_span *span = find_span(rights, access, lower);
    return span != NULL && reaches(span, upper);
}

bool auth_allows_prefix(const struct auth_rights *rights, enum auth_access access,
                        struct slice prefix)
{
    unsigned char end[KEY_SIZE_MAX];
    return auth_allows_range(rights, access, prefix, slice_prefix_end(prefix, end));
}

bool auth_allows_from(const struct auth_rights *rights, enum auth_access access, struct slice key,
                      unsigned char buf[KEY_SIZE_MAX + 1], struct slice *end)
{
    const struct auth_span *span = find_span(rights, access, key);
    if (span != NULL)
        *end = end_of(span->last, buf);
    return span != NULL;
}

static const struct auth_span *first_span_from(const struct auth_spans *spans, struct slice lower)
{
    size_t n = count_spans_up_to(spans, lower);
    if (n > 0 && ends_after(&spans->at[n - 1], lower))
        return &spans->at[n - 1];
    return n < spans->n ? &spans->at[n] : NULL;
}

/* Returns the last span in `spans` that begins before `upper`, or NULL if there is none.  An empty
 * `upper` means "no bound". */
static const struct auth_span *last_span_before(const struct auth_spans *spans, struct slice upper)
{
    size_t n = upper.size > 0 ? count_spans_up_to(spans, upper) : spans->n;
    if (n > 0 && upper.size > 0 && slice_equal(spans->at[n - 1].first->key, upper))
        n--;
    return n > 0 ? &spans->at[n - 1] : NULL;
}

bool auth_narrow_to_readable(const struct auth_rights *rights, bool backward,
                             unsigned char buf[KEY_SIZE_MAX + 1], struct slice *lower,
                             struct slice *upper)
{
    const struct auth_span *span =
        backward ? last_span_before(&rights->read, *upper) : first_span_from(&rights->read, *lower);
    struct slice from = *lower, to = *upper;
    if (span == NULL || !slice_narrow(&from, &to, span->first->key, end_of(span->last, buf)))
        return false;
    *lower = from;
    *upper = to;
    return true;
}

bool auth_allows_areas(const struct auth_rights *rights, uint32_t areas)
{
    return (areas & ~rights->areas) == 0;
}
