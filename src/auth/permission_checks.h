/* permission_checks.h - decides what an identity may do.  auth_rights_init combines the
 * permissions of the identity's roles, and the other functions check keys, ranges of keys and
 * administrative areas against the result. */
#ifndef AUTH_PERMISSION_CHECKS_H
#define AUTH_PERMISSION_CHECKS_H

#include <auth/auth.h>
#include <base/limits.h>
#include <base/slice.h>

/* A contiguous range of allowed keys, merged from one or more permissions.  It begins where the
 * permission `first` begins, and ends where the permission `last` ends. */
struct auth_span {
    const struct auth_permission *first, *last;
};

/* The combined permissions of all roles of one authenticated client.  A zeroed struct allows
 * nothing.
 *
 * A client can have up to 1,024 permissions.  They are sorted and merged into key ranges in
 * advance, so that checking a key is a binary search. */
struct auth_rights {
    uint32_t areas;
    struct auth_spans {
        /* The `n` allowed key ranges, in ascending order.  No two of them overlap or are
         * adjacent. */
        struct auth_span *at;
        size_t n;
    } read, write;
};
/* Computes the rights that the `n` roles give together.  `rights` points into the roles, so they
 * must stay valid and unchanged until auth_rights_fini. */
void auth_rights_init(struct auth_rights *rights, const struct auth_role *const *roles, uint32_t n);
void auth_rights_fini(struct auth_rights *rights);

bool auth_allows_key(const struct auth_rights *rights, enum auth_access access, struct slice key);
/* Returns true if `access` is allowed on every possible key that begins with `prefix`. */
bool auth_allows_prefix(const struct auth_rights *rights, enum auth_access access,
                        struct slice prefix);
/* Returns true if `access` is allowed on every possible key in [lower, upper).  An empty `upper`
 * means that the range has no end.  Several permissions may cover the range together. */
bool auth_allows_range(const struct auth_rights *rights, enum auth_access access,
                       struct slice lower, struct slice upper);
/* Returns true if `access` is allowed on `key`.  In that case, also sets `*end` so that access is
 * allowed on all keys in [key, *end).  An empty `*end` means that this range has no upper bound.
 * `*end` points into the roles of `rights` or into `buf`.  `key` may itself be stored in `buf`. */
bool auth_allows_from(const struct auth_rights *rights, enum auth_access access, struct slice key,
                      unsigned char buf[KEY_SIZE_MAX + 1], struct slice *end);
/* Narrows the key range [*lower, *upper) to its first contiguous part that is readable, or to its
 * last such part if `backward` is true.  The new bounds may point into the roles of `rights` or
 * into `buf`.  Returns false, and leaves the bounds unchanged, if no key in the range is
 * readable. */
bool auth_narrow_to_readable(const struct auth_rights *rights, bool backward,
                             unsigned char buf[KEY_SIZE_MAX + 1], struct slice *lower,
                             struct slice *upper);

/* Returns true if `rights` includes every administrative area in the mask `areas`. */
bool auth_allows_areas(const struct auth_rights *rights, uint32_t areas);

#endif
