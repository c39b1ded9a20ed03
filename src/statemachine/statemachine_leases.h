/* statemachine_leases.h - looks up the leases in the replicated state.
 *
 * A lease has a time to live, and the keys that are bound to it are deleted when it ends.  There
 * are two kinds:
 *
 *   - A *granted* lease is created by a client, and is kept on disk and in memory
 *     (lease/granted_leases.c).  Its keepalives are not logged, so only the leader knows when it
 *     expires.  At that time, the leader proposes a log entry that ends the lease
 *     (src/node/requests/leases/leases.c).
 *   - An *own lease* is created by a put with a time to live, for that key alone.  It is kept
 *     only on disk (lease/own_leases.c).  Its deadline is replicated, and a COMMAND_EXPIRE deletes
 *     the keys whose deadline has come.
 *
 * A *placeholder* stands in for the unknown lease of an imported key.  It is kept like a granted
 * lease.
 *
 * Replicated times are on the *lease clock*.  That is a counter of milliseconds which the log
 * entries advance, so all nodes agree on it. */
#ifndef STATEMACHINE_STATEMACHINE_LEASES_H
#define STATEMACHINE_STATEMACHINE_LEASES_H

#include <auth/auth.h>
#include <base/err.h>
#include <base/slice.h>
#include <raft/raft.h>
#include <statemachine/statemachine_reads.h>
#include <wire/command/command_lease.h>
#include <wire/kv.h>

struct statemachine;

/* A special value for `renewal` in struct lease, which otherwise holds the Raft term of the lease's
 * last keepalive.  LEASE_SILENT means that the lease has had no keepalive since it was created, or
 * since a change of leader reset the field. */
#define LEASE_SILENT 0

/* Returns `ttl_ms` plus a safety margin, so that a node never expires a lease earlier than the
 * client expects. */
static inline uint64_t lease_ttl_with_drift_ms(uint64_t ttl_ms)
{
    /* The node's clock may run up to 0.1% faster than the client's. */
    uint64_t drift_ms = ttl_ms / 1000;
    uint64_t rounding_ms = 1; /* Clock readings are rounded to whole milliseconds. */
    return ttl_ms + drift_ms + rounding_ms;
}

struct lease {
    struct lease_info info;
    /* The number of keys that are bound to the lease.  A large log entry is applied in several
     * steps, and this number can change after each step. */
    uint64_t n_keys;
    /* The Raft term of the lease's last logged keepalive, or LEASE_SILENT if there has been none
     * since `silent_since_ms`.
     *
     * Only a lease's first keepalive in each term is logged, so a new leader cannot know when the
     * last keepalive arrived.  In a new term, the state machine therefore resets this field to
     * LEASE_SILENT, and counts the time to live afresh. */
    uint64_t renewal;
    /* The time from which the lease's time to live is counted.  Valid only while `renewal` is
     * LEASE_SILENT.
     *
     * For the lease of a put with a time to live, this is a reading of statemachine_lease_clock.
     * For a granted lease, it is that reading minus statemachine_election_ms: a clock that stops
     * during elections, when clients cannot send keepalives. */
    uint64_t silent_since_ms;

    /* ---- fields that are not replicated, which the node sets while it is the leader
     *
     * No command's result depends on them. */

    /* The time at which the leader next checks whether the lease has expired.  The leases are
     * sorted by this field, so change it only with statemachine_set_lease_due. */
    uint64_t due_ms;
    raft_term term;   /* The Raft term in which `due_ms` was set, or 0 if it is not set. */
    raft_term ending; /* The Raft term in which this node proposed to expire the lease, or 0. */
};
/* Returns the lease with this id, or NULL.  Finds only granted leases.  The pointer is valid until
 * the next entry is applied. */
struct lease *statemachine_lease(const struct statemachine *sm, uint64_t id);
/* Copies the lease with this id to *out.  Returns ERR_NO_LEASE if there is none, or an error of the
 * store.  Unlike statemachine_lease, this also finds an own lease. */
MUST_CHECK enum err statemachine_read_lease(struct statemachine *sm, uint64_t id,
                                            struct lease *out);
/* Like statemachine_read_lease, for the lease with the smallest id above `id`. */
MUST_CHECK enum err statemachine_read_next_lease(struct statemachine *sm, uint64_t id,
                                                 struct lease *out);
/* Describes how a key that is bound to a lease expires. */
struct key_lease {
    uint64_t ttl_ms;  /* The lease's full time to live, or 0 if the key has no lease. */
    bool is_implicit; /* True for an own lease, and for a placeholder of an import. */
    /* When an own lease runs out, on the cluster's clock.  0 for other leases, or if unknown. */
    uint64_t expires_ms;
    /* True if the lease no longer exists, which is possible for an old version of a key.  The other
     * fields are then zero, because the history does not record leases. */
    bool has_ended;
};
/* Describes the lease `id` to which a key is bound.  An `id` of 0 means that the key has no lease.
 * Fails only with an error of the store. */
MUST_CHECK enum err statemachine_key_lease(struct statemachine *sm, uint64_t id,
                                           struct key_lease *out);
/* Returns ERR_OVERDUE if `id` is an own lease that has run out by `clock_ms`, a time on the
 * lease clock.  Returns OK if `clock_ms` is 0. */
MUST_CHECK enum err statemachine_refuse_overdue(struct statemachine *sm, uint64_t id,
                                                uint64_t clock_ms);
/* Returns the number of granted leases, which LEASES_MAX limits.  Sets *keys to the number of keys
 * that have a lease of either kind. */
uint64_t statemachine_count_leases(const struct statemachine *sm, uint64_t *keys);
/* Returns the granted lease with the smallest id above `id`, or NULL if there is none. */
struct lease *statemachine_next_lease(const struct statemachine *sm, uint64_t id);
/* Returns the lease clock, which never runs faster than real time.  Each applied entry advances it
 * by the entry's `elapsed_ms`, unless no lease exists. */
uint64_t statemachine_lease_clock(const struct statemachine *sm);
/* Returns the time stamp of the last applied entry, which is when the lease clock had its value.
 * Returns 0 if an older release has applied that entry.  No command's result depends on this. */
uint64_t statemachine_applied_time_ms(const struct statemachine *sm);
/* Supplies an estimate for statemachine_applied_time_ms, which is used only if that is unknown. */
void statemachine_estimate_applied_time(struct statemachine *sm, uint64_t time_ms);
/* Returns the total time that has passed on the lease clock during elections.  An election lasts
 * from the last log entry of one term to the first entry of the next.
 *
 * Clients cannot send keepalives during an election, so that time does not count toward the expiry
 * of a granted lease.  It does count for a key with its own time to live. */
uint64_t statemachine_election_ms(const struct statemachine *sm);
/* Returns the shortest `ttl_ms` among the leases whose `renewal` is LEASE_SILENT.  Returns
 * UINT64_MAX if there are none.  Ignores own leases. */
uint64_t statemachine_silent_ttl_ms(const struct statemachine *sm);
/* Returns the earliest deadline among the keys that were put with their own time to live, or
 * UINT64_MAX if there are none.  The deadline is a time on the lease clock.
 *
 * The value is cached, and may be too early: the key that was due first may have been deleted or
 * renewed since.  statemachine_find_next_key_expiry brings the cached value up to date. */
uint64_t statemachine_next_key_expiry(const struct statemachine *sm);
MUST_CHECK enum err statemachine_find_next_key_expiry(struct statemachine *sm, uint64_t *work);
/* The position of statemachine_list_due_keys among the own leases that are due to expire.  The
 * leases are sorted by deadline and then by id.  A zeroed cursor stands before the first lease. */
struct due_cursor {
    /* The next read continues after the lease with this deadline and this id. */
    uint64_t deadline_ms, id;
    uint64_t n_leases; /* How many leases were read so far. */
    /* A search in ranges also walks the ranges themselves.  It has passed `n_ops` operations, and
     * in the next one the key of the change `last_key`. */
    struct kv_position last_key;
    uint32_t n_ops;
    bool has_ended; /* True if the latest call found nothing more to look at. */
};
/* Adds to `keys` the keys that were put with a time to live and seem to have expired by `clock_ms`,
 * a time on statemachine_lease_clock.  Starts after `cursor`, and advances it.  Deducts its cost
 * from the budget `*work` and stops at 0, but always makes progress.
 *
 * The list is only a hint.  A listed key may be deleted already, or may not be due yet:
 * own_leases_restart_all does not update the stored deadlines that this function reads. */
MUST_CHECK enum err statemachine_list_due_keys(struct statemachine *sm, uint64_t clock_ms,
                                               struct due_cursor *cursor,
                                               struct encoded_items *keys, uint64_t *work);
/* Receives an overdue key.  An error ends the search, with the cursor before this key. */
typedef enum err overdue_key_fn(void *arg, struct slice key);
/* Calls `fn` for each existing key whose own time to live has run out by `clock_ms`.  Starts after
 * `cursor`, and advances it.  Call this until it fails or sets cursor->has_ended: it stops when the
 * budget `*work` is spent. */
MUST_CHECK enum err statemachine_visit_overdue(struct statemachine *sm, uint64_t clock_ms,
                                               struct due_cursor *cursor, overdue_key_fn *fn,
                                               void *arg, uint64_t *work);
/* These two search like statemachine_visit_overdue, and return ERR_OVERDUE for a key that `query`
 * covers, or that one of the deferrable ranges of the transaction `command` covers.  They cost
 * about twice as much as the overdue keys or the keys of those ranges, whichever are fewer. */
MUST_CHECK enum err statemachine_refuse_overdue_in_list(struct statemachine *sm, uint64_t clock_ms,
                                                        struct due_cursor *cursor,
                                                        const struct list_query *query,
                                                        uint64_t *work);
MUST_CHECK enum err statemachine_refuse_overdue_in_txn(struct statemachine *sm, uint64_t clock_ms,
                                                       struct due_cursor *cursor,
                                                       struct slice command, uint64_t *work);
/* Returns true if housekeeping is pending, such as removing unused leases.  That work advances only
 * when a log entry is applied, so the leader should then propose an entry even if no client
 * writes. */
bool statemachine_leases_need_entry(const struct statemachine *sm);
/* Returns the log index at which `lease` was granted.  The index tells apart leases with the same
 * id: a client may revoke a lease, and have the id granted again at a later index.  A command that
 * expires a lease carries this index, so it cannot end the newer lease by mistake.  The result is
 * never 0, because 0 in that command matches any grant. */
raft_index lease_grant_index(const struct lease *lease);
/* Returns the next lease that the leader must check for expiry, or NULL if there are no leases.
 *
 * Each leader sets lease->due_ms anew, because the field is not replicated.  Leases whose `due_ms`
 * is unset or from an older term come first.  Within a term, the earliest `due_ms` comes first. */
struct lease *statemachine_first_due(const struct statemachine *sm);
/* Sets the time at which the leader of `term` next checks `lease` for expiry. */
void statemachine_set_lease_due(struct statemachine *sm, struct lease *lease, raft_term term,
                                uint64_t due_ms);
/* Lists one page of the keys that are bound to lease `id`, starting after the key `after`, or at
 * the first key if `after` is empty.  The items have only their `key` set.  Stops when the budget
 * `*work` is spent, so call it again until result->complete is set.
 *
 * The list is not a consistent snapshot: it may show just some of the changes of a log entry that
 * is still being applied. */
MUST_CHECK enum err statemachine_lease_keys(struct statemachine *sm, uint64_t id,
                                            struct slice after, struct list_result *result,
                                            uint64_t *work);
/* Returns OK if the client has the permission `access` for every key of lease `id`.  Otherwise
 * returns ERR_FORBIDDEN or an error of the store.  `token` is the id of the client's token.  If
 * `token` is 0 (a request without a token), returns OK without checking.
 *
 * The cost of the check is subtracted from the time budget `*work`.  The check finishes even if the
 * budget runs out. */
MUST_CHECK enum err statemachine_authorize_lease(struct statemachine *sm, uint64_t id,
                                                 uint64_t token, enum auth_access access,
                                                 uint64_t *work);

#endif
