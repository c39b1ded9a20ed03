/* own_leases.h - stores on disk the leases that belong to one key each, sorted by deadline.
 *
 * A put with a time to live gives its key its *own lease*, which no other key shares.  These leases
 * take no memory, so only the disk limits their number.  Each is in one of three states:
 *
 *   in use     The key exists and is bound to the lease.
 *   unused     A transaction has deleted the key or given it another lease.  The lease is kept in
 *              case that transaction fails, and the rollback must give the key its deadline back.
 *   orphaned   The key has expired and was deleted.  The lease was left on disk, and is removed
 *              later.
 *
 * Orphans arise when many keys expire at once.  Deleting the keys first and the leases afterwards
 * rewrites fewer pages than deleting each key together with its lease
 * (src/node/requests/leases/expiry_backlog.h).
 *
 * Some functions document an expected error, such as ERR_NOT_FOUND.  Any other error means that the
 * store has failed.  All times are values of the lease clock (statemachine_lease_clock). */
#ifndef STATEMACHINE_LEASE_OWN_LEASES_H
#define STATEMACHINE_LEASE_OWN_LEASES_H

#include <base/err.h>
#include <base/slice.h>
#include <statemachine/mvcc/mvcc.h>
#include <statemachine/statemachine_leases.h>

struct own_lease {
    uint64_t id, ttl_ms;
    uint64_t started_ms; /* When the key was put with this time to live, or last touched. */
    bool is_unused;
    uint64_t next_unused; /* The id of the next lease on the stack of unused leases, or 0. */
};

struct own_leases {
    struct mvcc *mvcc;
    /* The totals are replicated, and are stored together in one row. */
    struct own_totals {
        /* The number of keys that exist and have a lease of their own. */
        uint64_t n_used;
        /* The id of the top lease on the stack of unused leases, or 0 if the stack is empty. */
        uint64_t first_unused;
        /* When all times to live were last restarted (own_leases_restart_all). */
        uint64_t all_restarted_ms;
        /* The number of orphaned leases. */
        uint64_t n_orphaned;
    } totals;

    /* The remaining fields are local to this node, so no command's result may depend on them. */
    /* A lower bound on the deadlines of all stored leases.  UINT64_MAX means that no lease is
     * stored. */
    uint64_t earliest_ms;
    uint64_t last_written_id; /* The lease whose rows were written last. */
};

MUST_CHECK enum err own_leases_load(struct own_leases *all, struct mvcc *mvcc);
/* Checks that the leases, their deadlines and the totals agree.  Returns ERR_CORRUPT if not. */
MUST_CHECK enum err own_leases_verify(struct own_leases *all);

/* Reads the own lease `id`.  Returns ERR_NOT_FOUND if it is not stored. */
MUST_CHECK enum err own_leases_get(struct own_leases *all, uint64_t id, struct own_lease *out);
/* Reads the lease with the smallest id above `id`.  Returns ERR_NOT_FOUND if there is none. */
MUST_CHECK enum err own_leases_next(struct own_leases *all, uint64_t id, struct own_lease *out);
/* Returns true if no own lease is stored, not even an unused or an orphaned one. */
bool own_leases_is_empty(const struct own_leases *all);
/* Returns the time from which the time to live of `lease` counts. */
uint64_t own_leases_start_ms(const struct own_leases *all, const struct own_lease *lease);

/* Like lease_keys_save.  Call this before writing the lease itself: that write sets
 * `last_written_id`, and the estimate of the pages to rewrite needs the previous value. */
void own_leases_save_binding(struct own_leases *all, uint64_t id, struct slice key, int change);
/* Creates a lease for a key that is being put.  No lease with this id may exist. */
void own_leases_create(struct own_leases *all, uint64_t id, uint64_t ttl_ms, uint64_t now_ms);
/* Removes a lease that is in use, and decrements `totals.n_used`.  The lease's rows are deleted at
 * once, so the removal cannot be rolled back. */
void own_leases_remove(struct own_leases *all, const struct own_lease *lease);
/* Counts one lease as orphaned (`totals.n_orphaned`) instead of in use (`totals.n_used`).  Call it
 * after deleting an expired key whose lease stays on disk, to be removed later.  The caller must
 * not roll back the key's deletion afterwards, because that would not restore the counts. */
void own_leases_count_orphan(struct own_leases *all);
/* Removes a lease that the expired `key` has left behind, together with its binding. */
void own_leases_remove_orphan(struct own_leases *all, const struct own_lease *lease,
                              struct slice key);
/* Makes `lease` expire `ttl_ms` after `start_ms`.  This cannot be rolled back. */
void own_leases_restart(struct own_leases *all, const struct own_lease *lease, uint64_t ttl_ms,
                        uint64_t start_ms);
/* Gives every lease its full time to live again, counted from `now_ms`. */
void own_leases_restart_all(struct own_leases *all, uint64_t now_ms);

/* Call when the key of `lease` is deleted or gets another lease.  Makes the lease unused. */
void own_leases_release(struct own_leases *all, const struct own_lease *lease);
/* Rolls back own_leases_release.  `lease` must be the top of the stack. */
MUST_CHECK enum err own_leases_undo_release(struct own_leases *all, const struct own_lease *lease);
/* Removes at most `max` unused leases.  Call it only when no change can be rolled back any more. */
MUST_CHECK enum err own_leases_remove_unused(struct own_leases *all, uint32_t max, uint64_t *work);

/* Lists the leases whose deadline on disk is at or before `now_ms`, earliest first.  Starts after
 * `cursor`, and advances it.  Stores up to `max` ids in `ids`, and their number in *n.
 *
 * Each lease belongs to one key.  Before the caller deletes that key as expired, it must check:
 *   - that the key still exists and still has this lease;
 *   - that the lease has no time left.  own_leases_restart_all extends leases without updating
 *     their deadlines on disk. */
MUST_CHECK enum err own_leases_list_due(struct own_leases *all, uint64_t now_ms,
                                        struct due_cursor *cursor, uint64_t *ids, uint32_t max,
                                        uint32_t *n, uint64_t *work);
/* Sets `all->earliest_ms` to the earliest deadline on disk. */
MUST_CHECK enum err own_leases_find_earliest(struct own_leases *all, uint64_t *work);

#endif
