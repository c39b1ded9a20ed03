/* lease_store.c - runs the operations that accept any kind of lease.  Each looks for the id among
 * the leases in memory, and then among the own leases. */
#include <statemachine/lease/lease_store.h>

#include <base/blob.h>
#include <statemachine/lease/lease_private.h>
#include <statemachine/lease/own_leases.h>
#include <statemachine/mvcc/read_costs.h>
#include <statemachine/mvcc/tables.h>
#include <statemachine/mvcc/work.h>
#include <statemachine/statemachine.h>
#include <statemachine/statemachine_private.h>

/* ---- binding keys in a transaction */

enum err leases_prepare(struct statemachine *sm, const struct kv_op *op, uint64_t current,
                        uint64_t token, uint64_t *work, int64_t *read_left)
{
    const struct lease *stored = granted_leases_find(sm, op->lease);
    struct own_lease own;
    bool is_granted = stored != NULL && !lease_is_placeholder(stored);
    if (op->ttl_ms == 0 && !is_granted)
        return op->lease == current ? OK : ERR_NO_LEASE;
    if (op->ttl_ms == 0)
        return leases_authorize(sm, op->lease, token, ACCESS_WRITE, work, read_left);
    /* This put has a time to live, so it creates a lease for its key.  The id, `op->lease`, was
     * picked at random before the command was proposed.  If the id is already in use, this same
     * command must have been applied before, so refuse the duplicate. */
    if (stored != NULL || leases_find_own(sm, op->lease, &own))
        return ERR_BAD_REQUEST;
    own_leases_create(&sm->leases->own, op->lease, op->ttl_ms, sm->entry_clock_ms);
    mvcc_spend(&sm->mvcc, work, WORK_LOOKUP + 2 * WORK_ROW_MIN);
    return OK;
}

void leases_discard(struct statemachine *sm, uint64_t id)
{
    struct own_lease own;
    if (leases_find_own(sm, id, &own))
        own_leases_remove(&sm->leases->own, &own);
}

void leases_move(struct statemachine *sm, struct slice key, uint64_t from, uint64_t to)
{
    struct own_lease own;
    if (from == to)
        return;
    if (to != 0 && !granted_leases_bind_key(sm, to, key, 1))
        own_leases_save_binding(&sm->leases->own, to, key, 1);
    if (from != 0 && !granted_leases_bind_key(sm, from, key, -1) &&
        leases_find_own(sm, from, &own)) {
        own_leases_save_binding(&sm->leases->own, from, key, -1);
        own_leases_release(&sm->leases->own, &own);
    }
}

void leases_undo_move(void *arg, struct slice key, uint64_t new_lease, uint64_t old_lease)
{
    struct statemachine *sm = arg;
    struct own_lease own;
    if (new_lease == old_lease)
        return;
    if (new_lease != 0 && !granted_leases_bind_key(sm, new_lease, key, -1) &&
        leases_find_own(sm, new_lease, &own)) {
        /* The change being rolled back was a put with a time to live, which created `new_lease`. */
        own_leases_save_binding(&sm->leases->own, new_lease, key, -1);
        own_leases_remove(&sm->leases->own, &own);
    }
    if (old_lease != 0 && !granted_leases_bind_key(sm, old_lease, key, 1) &&
        leases_find_own(sm, old_lease, &own)) {
        own_leases_save_binding(&sm->leases->own, old_lease, key, 1);
        leases_note_error(sm, own_leases_undo_release(&sm->leases->own, &own));
    }
    const struct lease *stored = new_lease != 0 ? granted_leases_find(sm, new_lease) : NULL;
    if (stored != NULL && lease_is_placeholder(stored) && stored->n_keys == 0)
        leases_drop(sm, new_lease);
}

enum err leases_remove_unused(struct statemachine *sm, uint32_t n_ops, uint64_t *work)
{
    /* This limit keeps an entry quick to apply.  It affects what the entry does, so all nodes must
     * use the same number, or their states would diverge. */
    enum { REMOVED_PER_ENTRY = 512 };
    return own_leases_remove_unused(&sm->leases->own, REMOVED_PER_ENTRY + n_ops, work);
}

/* ---- commands */

void leases_grant(struct statemachine *sm, const struct command *command,
                  struct command_result *result)
{
    struct lease_info info = command->lease;
    const struct lease *stored = granted_leases_find(sm, info.id);
    info.owner = command->as;
    info.is_implicit = false;
    info.granted = result->index;
    if (stored == NULL && leases_find_own(sm, info.id, &(struct own_lease){ 0 }))
        result->err = ERR_BAD_REQUEST;
    else if (stored == NULL)
        result->err = granted_leases_create(sm, &info);
    else if (stored->info.owner != info.owner || stored->info.ttl_ms != info.ttl_ms)
        result->err = ERR_BAD_REQUEST;
    if (result->err != OK)
        return;
    result->results[0] =
        (struct kv_result){ .type = KV_SET, .created = stored == NULL, .lease_id = info.id };
    result->n = 1;
}

enum err leases_check_end(struct statemachine *sm, const struct command *command)
{
    struct lease lease;
    enum err err = leases_read(sm, command->lease.id, &lease);
    leases_note_error(sm, err);
    if (err != OK)
        return ERR_NO_LEASE;
    if (command->if_unused && lease.n_keys > 0)
        return ERR_CONDITION_FAILED;
    /* A lease id can be reused: the leader may decide to expire lease 7, and before that command is
     * applied, a client may revoke lease 7 and have it granted again.  The new lease must survive.
     * So the command also names the log index at which its lease was granted.  An index of 0
     * matches any grant. */
    if (command->lease.granted == 0)
        return OK;
    bool was_created_by_put = granted_leases_find(sm, lease.info.id) == NULL;
    bool is_same_grant = !was_created_by_put && command->lease.granted == lease_grant_index(&lease);
    return is_same_grant ? OK : ERR_NO_LEASE;
}

enum err leases_renew(struct statemachine *sm, uint64_t id)
{
    struct lease *stored = granted_leases_find(sm, id);
    if (stored == NULL)
        return key_expiry_renew(sm, id);
    granted_leases_set_renewal(sm, stored, sm->term, 0);
    return OK;
}

void leases_restart_all(struct statemachine *sm)
{
    leases_restart_granted(sm);
    own_leases_restart_all(&sm->leases->own, sm->entry_clock_ms);
}

void leases_applied(struct statemachine *sm, uint64_t *work)
{
    granted_leases_applied(sm, work);
    expiry_clock_advance(sm);
    if (own_leases_is_empty(&sm->leases->own))
        sm->leases->own.earliest_ms = UINT64_MAX;
}

/* ---- reading and loading */

static struct lease describe_own_lease(const struct statemachine *sm, const struct own_lease *own)
{
    return (struct lease){ .info = { .id = own->id, .ttl_ms = own->ttl_ms, .is_implicit = true },
                           .n_keys = !own->is_unused,
                           .renewal = LEASE_SILENT,
                           .silent_since_ms = own_leases_start_ms(&sm->leases->own, own) };
}

enum err leases_read(struct statemachine *sm, uint64_t id, struct lease *out)
{
    const struct lease *stored = granted_leases_find(sm, id);
    struct own_lease own;
    enum err err = stored != NULL ? OK : own_leases_get(&sm->leases->own, id, &own);
    if (err == OK && stored == NULL)
        err = key_expiry_refuse_orphan(sm, &own);
    if (err == OK)
        *out = stored != NULL ? *stored : describe_own_lease(sm, &own);
    return err == ERR_NOT_FOUND ? ERR_NO_LEASE : err;
}

enum err statemachine_read_next_lease(struct statemachine *sm, uint64_t id, struct lease *out)
{
    const struct lease *granted = statemachine_next_lease(sm, id);
    struct own_lease own = { .id = id };
    enum err err;
    do {
        err = own_leases_next(&sm->leases->own, own.id, &own);
        if (err == OK)
            err = key_expiry_refuse_orphan(sm, &own);
    } while (err == ERR_NO_LEASE);
    tables_end_read(&sm->mvcc.tables);
    if (is_store_error(err))
        return err;
    bool is_own_next = err == OK && (granted == NULL || own.id < granted->info.id);
    if (!is_own_next && granted == NULL)
        return ERR_NO_LEASE;
    *out = is_own_next ? describe_own_lease(sm, &own) : *granted;
    return OK;
}

enum err leases_load(struct statemachine *sm)
{
    sm->leases = memory_new(sizeof *sm->leases);
    enum err err = expiry_clock_load(sm);
    if (err == OK)
        err = granted_leases_load(sm);
    return err == OK ? own_leases_load(&sm->leases->own, &sm->mvcc) : err;
}
