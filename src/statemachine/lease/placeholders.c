/* placeholders.c - gives imported keys their leases.  A placeholder stands in for a lease until the
 * import knows its time to live. */
#include <base/err.h>
#include <base/limits.h>
#include <base/slice.h>
#include <statemachine/lease/lease_private.h>
#include <statemachine/lease/lease_store.h>
#include <statemachine/lease/own_leases.h>
#include <statemachine/mvcc/work.h>
#include <statemachine/statemachine_leases.h>
#include <statemachine/statemachine_private.h>
#include <wire/command/command_lease.h>

/* Creates or overwrites the lease `id` as a placeholder (lease_is_placeholder). */
static void set_placeholder(struct statemachine *sm, uint64_t id)
{
    const struct lease_info info = { .id = id,
                                     .ttl_ms = LEASE_TTL_UNKNOWN_MS,
                                     .is_implicit = true };
    granted_leases_replace(sm, &info);
}

void leases_move_imported(struct statemachine *sm, struct slice key, uint64_t from, uint64_t to)
{
    if (to != 0 && granted_leases_find(sm, to) == NULL) {
        key_expiry_free_id(sm, to);
        set_placeholder(sm, to);
    }
    leases_move(sm, key, from, to);
}

void leases_set_imported(struct statemachine *sm, const struct lease_info *info)
{
    const struct lease_info granted = { .id = info->id,
                                        .ttl_ms = info->ttl_ms,
                                        .granted = sm->applied + 1 };
    key_expiry_free_id(sm, info->id);
    granted_leases_replace(sm, &granted);
}

void leases_reset_imported(struct statemachine *sm)
{
    const struct lease *lease;
    for (uint64_t id = 0; (lease = statemachine_next_lease(sm, id)) != NULL;) {
        id = lease->info.id;
        if (!lease_is_placeholder(lease))
            set_placeholder(sm, id);
    }
}

enum err leases_convert_placeholders(struct statemachine *sm, uint64_t *work, bool *done)
{
    const struct lease *lease = statemachine_next_lease(sm, sm->leases->conversion_cursor);
    for (; lease != NULL && *work > 0;
         lease = statemachine_next_lease(sm, sm->leases->conversion_cursor)) {
        struct lease_info info = lease->info;
        sm->leases->conversion_cursor = info.id;
        work_spend(work, WORK_RECORD);
        if (lease_is_placeholder(lease) && lease->n_keys == 1) {
            leases_drop(sm, info.id);
            own_leases_create(&sm->leases->own, info.id, info.ttl_ms, sm->leases->clock_ms);
        }
    }
    *done = lease == NULL;
    return sm->lease_error;
}
