/* key_expiry.c - counts down the time to live of the keys that have their own lease, and deletes
 * the keys whose time has run out. */
#include <base/arithmetic.h>
#include <base/err.h>
#include <base/limits.h>
#include <base/slice.h>
#include <statemachine/lease/lease_keys.h>
#include <statemachine/lease/lease_private.h>
#include <statemachine/lease/lease_store.h>
#include <statemachine/lease/own_leases.h>
#include <statemachine/mvcc/mvcc.h>
#include <statemachine/mvcc/read_costs.h>
#include <statemachine/mvcc/updates.h>
#include <statemachine/mvcc/versions.h>
#include <statemachine/mvcc/work.h>
#include <statemachine/statemachine.h>
#include <statemachine/statemachine_leases.h>
#include <statemachine/statemachine_private.h>
#include <wire/command/command.h>
#include <wire/command/command_program.h>
#include <wire/command/command_result.h>
#include <wire/kv.h>

/* ---- orphans: own leases that are still stored although their key has expired */

enum err key_expiry_find_key(struct statemachine *sm, uint64_t id, struct bound_key *out,
                             uint64_t *work)
{
    out->name = slice_of(out->buf, 0);
    enum err err = lease_keys_seek(&sm->mvcc, id, &out->name, out->buf, work);
    if (err != OK || out->name.size == 0)
        return err != OK ? err : ERR_CORRUPT;
    err = mvcc_find(&sm->mvcc, mvcc_end(&sm->mvcc), out->name, &out->version, work);
    if (err != OK && err != ERR_KEY_NOT_FOUND)
        return err;
    out->is_gone = err == ERR_KEY_NOT_FOUND || out->version.row.lease != id;
    return out->is_gone && sm->leases->own.totals.n_orphaned == 0 ? ERR_CORRUPT : OK;
}

enum err key_expiry_refuse_orphan(struct statemachine *sm, const struct own_lease *lease)
{
    struct bound_key key;
    bool may_be_orphan = sm->leases->own.totals.n_orphaned != 0 && !lease->is_unused;
    if (!may_be_orphan)
        return OK;
    enum err err = key_expiry_find_key(sm, lease->id, &key, &(uint64_t){ UINT64_MAX });
    return err == OK && key.is_gone ? ERR_NO_LEASE : err;
}

void key_expiry_free_id(struct statemachine *sm, uint64_t id)
{
    unsigned char buf[KEY_SIZE_MAX + 1];
    struct slice key = slice_text("");
    struct own_lease own;
    if (sm->leases->own.totals.n_orphaned == 0 || !leases_find_own(sm, id, &own) || own.is_unused)
        return;
    enum err err = lease_keys_seek(&sm->mvcc, id, &key, buf, &(uint64_t){ 0 });
    leases_note_error(sm, err);
    if (err == OK)
        own_leases_remove_orphan(&sm->leases->own, &own, key);
}

/* ---- the time that is left */

static bool has_run_out(const struct statemachine *sm, const struct own_lease *lease,
                        uint64_t clock_ms)
{
    uint64_t start_ms = own_leases_start_ms(&sm->leases->own, lease);
    return start_ms + lease_ttl_with_drift_ms(lease->ttl_ms) <= clock_ms;
}

/* Returns the remaining time to live of the one key that `lease` was created for.  Returns 1 ms,
 * not 0, for a key that is overdue but not yet deleted, because to clients 0 means "never
 * expires". */
static uint64_t time_left_ms(const struct own_leases *all, const struct own_lease *lease,
                             uint64_t now_ms)
{
    uint64_t passed_ms = saturating_sub(now_ms, own_leases_start_ms(all, lease));
    return max_u64(saturating_sub(lease->ttl_ms, passed_ms), 1);
}

enum err leases_report_time_left(struct statemachine *sm, uint64_t id, uint64_t now_ms,
                                 struct kv_result *result, uint64_t *work)
{
    struct own_lease own;
    if (id == 0 || granted_leases_find(sm, id) != NULL)
        return OK;
    enum err err = own_leases_get(&sm->leases->own, id, &own);
    mvcc_spend(&sm->mvcc, work, WORK_LOOKUP);
    if (err != OK)
        return err == ERR_NOT_FOUND ? OK : err;
    result->own_lease = id;
    result->left_ms = time_left_ms(&sm->leases->own, &own, now_ms);
    return OK;
}

enum err leases_refuse_overdue(struct statemachine *sm, uint64_t id, uint64_t clock_ms,
                               uint64_t *work)
{
    struct own_lease lease;
    if (id == 0 || clock_ms == 0 || granted_leases_find(sm, id) != NULL)
        return OK;
    enum err err = own_leases_get(&sm->leases->own, id, &lease);
    mvcc_spend(&sm->mvcc, work, WORK_LOOKUP);
    bool is_overdue = err == ERR_NOT_FOUND || (err == OK && has_run_out(sm, &lease, clock_ms));
    return is_overdue ? ERR_OVERDUE : err;
}

enum err leases_touch(struct statemachine *sm, const struct command *command,
                      struct command_result *result)
{
    struct own_leases *all = &sm->leases->own;
    struct own_lease own;
    bool has_touched = false;
    for (uint32_t i = 0; i < command->n; i++) {
        const struct kv_result *touch = &result->results[i];
        /* This lookup does not wait for the disk, because the KV_TOUCH has just read the lease. */
        if (touch->type != KV_TOUCH || !leases_find_own(sm, touch->own_lease, &own))
            continue;
        own_leases_restart(all, &own, command->ops[i].ttl_ms, sm->entry_clock_ms);
        has_touched = true;
    }
    for (uint32_t i = 0; has_touched && i < command->n; i++)
        if (result->results[i].own_lease != 0 &&
            leases_find_own(sm, result->results[i].own_lease, &own))
            result->results[i].left_ms = time_left_ms(all, &own, sm->entry_clock_ms);
    return sm->lease_error;
}

enum err key_expiry_renew(struct statemachine *sm, uint64_t id)
{
    struct own_lease own;
    enum err err = leases_find_own(sm, id, &own) && !own.is_unused
                       ? key_expiry_refuse_orphan(sm, &own)
                       : ERR_NO_LEASE;
    leases_note_error(sm, err);
    if (err != OK || has_run_out(sm, &own, sm->entry_clock_ms))
        return ERR_NO_LEASE;
    own_leases_restart(&sm->leases->own, &own, own.ttl_ms, sm->entry_clock_ms);
    return OK;
}

/* ---- deleting expired keys */

/* Deletes the lease `id` and its one key, if the key's time to live has run out.  Adds the size of
 * the key to *bytes. */
static enum err expire_lease(struct statemachine *sm, uint64_t id, size_t *bytes, uint64_t *work)
{
    struct own_leases *all = &sm->leases->own;
    struct own_lease lease;
    struct bound_key key;
    enum err err = own_leases_get(all, id, &lease);
    mvcc_spend(&sm->mvcc, work, WORK_LOOKUP + 3 * WORK_ROW_MIN);
    if (err != OK)
        return err == ERR_NOT_FOUND ? ERR_CORRUPT : err;
    if (lease.is_unused)
        return OK; /* The lease has no key any more, and leases_remove_unused will delete it. */
    err = key_expiry_find_key(sm, id, &key, work);
    if (err != OK)
        return err;
    if (key.is_gone) {
        own_leases_remove_orphan(all, &lease, key.name);
    } else if (has_run_out(sm, &lease, sm->entry_clock_ms)) {
        mvcc_delete(&sm->mvcc, key.name, &key.version.row, DELETE_EXPIRED, work);
        own_leases_save_binding(all, id, key.name, -1);
        own_leases_remove(all, &lease);
    } else {
        /* The deadline on disk is out of date.  leases_restart_all has given every lease its
         * full time to live again, but stored only one common start time (`all_restarted_ms`).
         * Store this lease's new deadline now. */
        own_leases_restart(all, &lease, lease.ttl_ms, own_leases_start_ms(all, &lease));
    }
    work_spend(work, WORK_LOOKUP + key_extra_work(key.name));
    *bytes += key.name.size;
    return OK;
}

enum err leases_expire_overdue(struct statemachine *sm, uint64_t id, uint64_t *work)
{
    return expire_lease(sm, id, &(size_t){ 0 }, work);
}

static enum err expire_earliest(struct statemachine *sm, uint64_t *work)
{
    struct own_leases *all = &sm->leases->own;
    uint64_t ids[EXPIRE_KEYS_MAX];
    uint32_t n = 0;
    size_t bytes = 0;
    enum err err = own_leases_list_due(all, sm->entry_clock_ms, &(struct due_cursor){ 0 }, ids,
                                       EXPIRE_KEYS_MAX, &n, work);
    for (uint32_t i = 0; err == OK && i < n && !command_expire_is_full(i, bytes); i++)
        err = expire_lease(sm, ids[i], &bytes, work);
    return err == OK ? own_leases_find_earliest(all, work) : err;
}

/* Deletes `key` if it was put with a time to live that has run out.  Its own lease stays on disk,
 * counted as an orphan, until expire_earliest removes it. */
static enum err expire_if_due(struct statemachine *sm, struct slice key, uint64_t *work)
{
    struct version version;
    struct own_lease lease;
    enum err err = mvcc_find(&sm->mvcc, mvcc_end(&sm->mvcc), key, &version, work);
    if (err != OK)
        return err == ERR_KEY_NOT_FOUND ? OK : err;
    bool is_due = version.row.lease != 0 && leases_find_own(sm, version.row.lease, &lease) &&
                  has_run_out(sm, &lease, sm->entry_clock_ms);
    mvcc_spend(&sm->mvcc, work, WORK_LOOKUP);
    if (is_due) {
        mvcc_delete(&sm->mvcc, key, &version.row, DELETE_EXPIRED, work);
        own_leases_count_orphan(&sm->leases->own);
    }
    return OK;
}

/* A client may extend a key's time to live after the leader has proposed this command.  That key
 * must survive, even if the command names it.  So each key's deadline is checked again here. */
enum err leases_expire_keys(struct statemachine *sm, const struct command *command, uint64_t *work,
                            struct command_result *result)
{
    struct slice named_keys = command->named_keys, key;
    enum err err = named_keys.size == 0 ? expire_earliest(sm, work) : OK;
    while (err == OK && command_next_named_key(&named_keys, &key))
        err = expire_if_due(sm, key, work);
    result->results[0] =
        (struct kv_result){ .type = KV_DELETE, .deleted = sm->mvcc.unfinished_changes };
    result->n = 1;
    return err;
}

/* ---- finding the keys that are due */

uint64_t statemachine_next_key_expiry(const struct statemachine *sm)
{
    return sm->leases->own.earliest_ms;
}

enum err statemachine_find_next_key_expiry(struct statemachine *sm, uint64_t *work)
{
    return end_read(sm, own_leases_find_earliest(&sm->leases->own, work));
}

enum err statemachine_list_due_keys(struct statemachine *sm, uint64_t clock_ms,
                                    struct due_cursor *cursor, struct encoded_items *keys,
                                    uint64_t *work)
{
    enum { LEASES_PER_BATCH = 32 };
    unsigned char buf[KEY_SIZE_MAX + 1];
    enum err err;
    do {
        uint64_t ids[LEASES_PER_BATCH];
        uint32_t n;
        err = own_leases_list_due(&sm->leases->own, clock_ms, cursor, ids, LEASES_PER_BATCH, &n,
                                  work);
        for (uint32_t i = 0; err == OK && i < n; i++) {
            struct kv_item item = { .key = slice_of(buf, 0) };
            err = lease_keys_seek(&sm->mvcc, ids[i], &item.key, buf, work);
            if (err == OK && item.key.size > 0)
                encoded_items_add(keys, &item);
            mvcc_spend(&sm->mvcc, work, WORK_LOOKUP + key_extra_work(item.key));
        }
    } while (err == OK && !cursor->has_ended && *work > 0);
    return end_read(sm, err);
}

static enum err visit_if_overdue(struct statemachine *sm, uint64_t id, uint64_t clock_ms,
                                 overdue_key_fn *fn, void *arg, uint64_t *work)
{
    struct own_lease lease;
    struct bound_key key;
    enum err err = own_leases_get(&sm->leases->own, id, &lease);
    mvcc_spend(&sm->mvcc, work, 2 * WORK_LOOKUP);
    if (err != OK || lease.is_unused || !has_run_out(sm, &lease, clock_ms))
        return err == ERR_NOT_FOUND ? ERR_CORRUPT : err;
    err = key_expiry_find_key(sm, id, &key, work);
    return err == OK && !key.is_gone ? fn(arg, key.name) : err;
}

enum err statemachine_visit_overdue(struct statemachine *sm, uint64_t clock_ms,
                                    struct due_cursor *cursor, overdue_key_fn *fn, void *arg,
                                    uint64_t *work)
{
    enum err err;
    do {
        struct due_cursor next = *cursor;
        uint64_t id;
        uint32_t n;
        err = own_leases_list_due(&sm->leases->own, clock_ms, &next, &id, 1, &n, work);
        if (err == OK && n > 0)
            err = visit_if_overdue(sm, id, clock_ms, fn, arg, work);
        if (err == OK)
            *cursor = next;
    } while (err == OK && !cursor->has_ended && *work > 0);
    return end_read(sm, err);
}
