/* lease_permissions.c - checks that a token has access to every key of a lease.
 *
 * The check does not visit every key.  For example, if it finds the key "app/1", and the token may
 * access all of "app/", it jumps to the lease's first key beyond "app/".  The cost thus depends on
 * the number of the token's permissions, not on the number of keys. */
#include <auth/auth.h>
#include <auth/permission_checks.h>
#include <base/err.h>
#include <base/limits.h>
#include <base/slice.h>
#include <statemachine/auth/auth_store.h>
#include <statemachine/lease/lease_keys.h>
#include <statemachine/lease/lease_store.h>
#include <statemachine/mvcc/read_costs.h>
#include <statemachine/mvcc/work.h>
#include <statemachine/statemachine_private.h>

enum err leases_authorize(struct statemachine *sm, uint64_t id, uint64_t token,
                          enum auth_access access, uint64_t *work, int64_t *read_left)
{
    unsigned char buf[KEY_SIZE_MAX + 1];
    struct slice key = slice_text("");
    struct auth_rights rights;
    if (token == 0)
        return OK;
    auth_store_rights(sm, token, &rights);
    do {
        uint64_t amount = WORK_LOOKUP + WORK_PERMISSION + key_extra_work(key);
        work_spend(work, amount);
        *read_left -= (int64_t)amount;
        if (*read_left < 0)
            return ERR_TOO_LARGE;
        enum err err = lease_keys_seek(&sm->mvcc, id, &key, buf, work);
        if (err != OK || key.size == 0)
            return err;
        if (!auth_allows_from(&rights, access, key, buf, &key))
            return ERR_FORBIDDEN;
    } while (key.size > 0);
    return OK;
}
