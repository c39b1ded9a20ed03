/* lease_private.h - what the files of this folder share.
 *
 * Besides the granted and the own leases (statemachine_leases.h), there is a third kind.  A
 * *placeholder* stands in for an unknown lease that an imported key names, and is removed once it
 * has no keys left.  "Leases, roles and tokens" in docs/internals/MVCC.md lists the files. */
#ifndef STATEMACHINE_LEASE_LEASE_PRIVATE_H
#define STATEMACHINE_LEASE_LEASE_PRIVATE_H

#include <base/budget.h>
#include <base/err.h>
#include <base/limits.h>
#include <base/slice.h>
#include <statemachine/lease/own_leases.h>
#include <statemachine/mvcc/versions.h>
#include <statemachine/statemachine_leases.h>
#include <statemachine/statemachine_private.h>
#include <wire/command/command_lease.h>

#include <bsd/sys/tree.h>

struct leases {
    /* The granted leases and the placeholders.  Only granted_leases.c changes these fields. */
    RB_HEAD(leases_by_id, stored_lease) by_id;
    RB_HEAD(leases_by_due, stored_lease) by_due;
    /* Ordered by the Raft term of the last keepalive.  After an election, every node uses this
     * index to find the leases whose last keepalive was in an earlier term. */
    RB_HEAD(leases_by_renewal, stored_lease) by_renewal;
    RB_HEAD(unused_leases, stored_lease) unused; /* The placeholders that have no keys. */
    uint64_t n, n_keys;
    struct budget budget;

    struct own_leases own;
    uint64_t clock_ms, election_ms;
    /* The next call of leases_convert_placeholders resumes after this lease id. */
    uint64_t conversion_cursor;
};

/* `lease` must be in memory.  Own leases never are, so an implicit lease is a placeholder. */
static inline bool lease_is_placeholder(const struct lease *lease)
{
    return lease->info.is_implicit;
}

static inline void leases_note_error(struct statemachine *sm, enum err err)
{
    if (sm->lease_error == OK && is_store_error(err))
        sm->lease_error = err;
}

/* Reads the own lease `id` (struct own_lease).  Returns false if there is no such lease.  A
 * failed read also returns false, and is recorded in `sm->lease_error`. */
static inline bool leases_find_own(struct statemachine *sm, uint64_t id, struct own_lease *out)
{
    enum err err = own_leases_get(&sm->leases->own, id, out);
    leases_note_error(sm, err);
    return err == OK;
}

/* Returns the granted lease or the placeholder with this id, or NULL. */
struct lease *granted_leases_find(const struct statemachine *sm, uint64_t id);
/* Creates the lease that the current log entry grants.  Returns ERR_TOO_LARGE if there are too many
 * leases, in total or for the client `info->owner` (budget.h). */
enum err granted_leases_create(struct statemachine *sm, const struct lease_info *info);
/* Creates the lease with the id info->id.  If that lease exists, overwrites all of its fields, but
 * keeps its keys bound to it. */
void granted_leases_replace(struct statemachine *sm, const struct lease_info *info);
/* Binds `key` to the lease `id` if `change` is 1, or unbinds it if `change` is -1.  Works only for
 * a lease that is kept in memory.  For any other `id`, does nothing and returns false. */
bool granted_leases_bind_key(struct statemachine *sm, uint64_t id, struct slice key, int change);
void granted_leases_set_renewal(struct statemachine *sm, struct lease *lease, uint64_t renewal,
                                uint64_t silent_since_ms);
/* Does a limited part of the housekeeping that follows each entry. */
void granted_leases_applied(struct statemachine *sm, uint64_t *work);
MUST_CHECK enum err granted_leases_load(struct statemachine *sm);

/* Advances the stored clock by which leases expire.  Each log entry carries the time since the
 * previous entry, and `sm->entry_clock_ms` is the stored clock plus that time.
 *
 * Call this only when the entry is fully applied.  Otherwise a crash could make the node apply the
 * entry again, and add the elapsed time twice. */
void expiry_clock_advance(struct statemachine *sm);
MUST_CHECK enum err expiry_clock_load(struct statemachine *sm);

/* The result of looking up which key an own lease belongs to. */
struct bound_key {
    struct slice name; /* Points into `buf`. */
    /* True if the key no longer exists, or now has a different lease. */
    bool is_gone;
    struct version version; /* The key's latest version, unless `is_gone` is set. */
    unsigned char buf[KEY_SIZE_MAX + 1];
};
/* Finds the key of the lease `id`, which must be an own lease (struct own_lease).  Returns
 * ERR_CORRUPT if TABLE_LEASE_KEYS has no row for the lease. */
enum err key_expiry_find_key(struct statemachine *sm, uint64_t id, struct bound_key *out,
                             uint64_t *work);
/* Returns ERR_NO_LEASE if `lease`, an own lease, is an orphan.  Otherwise returns OK or an error of
 * the store. */
enum err key_expiry_refuse_orphan(struct statemachine *sm, const struct own_lease *lease);
/* Frees the lease id `id` for reuse by an import.  The id may still belong to an orphan.  If so,
 * removes the orphan.
 *
 * The caller must know that no existing key has the lease `id`.  The stored row of an orphan looks
 * like that of a lease in use, so this function could remove either. */
void key_expiry_free_id(struct statemachine *sm, uint64_t id);
/* Restarts the own lease `id`.  Returns ERR_NO_LEASE if its key is gone or overdue. */
enum err key_expiry_renew(struct statemachine *sm, uint64_t id);

#endif
