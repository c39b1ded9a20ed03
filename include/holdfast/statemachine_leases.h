/* statemachine_leases.h - looks up the leases in the replicated state.
 *
 * A lease has a time to live, and the keys that are bound to it are deleted when it ends.  There
 * are two kinds:
 *
 *   - A *granted* lease is created by a client, and is kept in memory (lease/lease_store.c).  Its
 *     keepalives are not logged, so only the leader knows when it expires.  At that time, the
 *     leader proposes a log entry that ends the lease (src/node/requests/leases.c).
 *   - An *own* lease is created by a put with a time to live, for that key alone.  It is kept
 *     only on disk (lease/own_leases.c), and has a replicated deadline on the lease clock.  A
 *     COMMAND_EXPIRE deletes the keys whose deadline has come.
 *
 * The state machine already has an index of the granted leases, so the leader keeps their deadlines
 * there too.  Those deadlines are not replicated, and no command's result depends on them. */
#ifndef HOLDFAST_STATEMACHINE_LEASES_H
#define HOLDFAST_STATEMACHINE_LEASES_H

#include <holdfast/auth.h>
#include <holdfast/command_lease.h>
#include <holdfast/err.h>
#include <holdfast/kv.h>
#include <holdfast/raft.h>
#include <holdfast/slice.h>
#include <holdfast/statemachine_reads.h>

struct statemachine;

/* Most keepalives are not written to the Raft log, so a new leader cannot know exactly how much
 * time a lease has left.  The field `renewal` of struct lease holds what the log does show:
 *
 *   a Raft term    The lease may have had keepalives in that term, but had none in later terms.
 *   LEASE_SILENT   The lease has had no keepalive since its `silent_since_ms`.  A new leader
 *                  subtracts the time since then from the time to live.
 *
 * Clients cannot send keepalives during an election.  So for a lease that a client has created,
 * `silent_since_ms` is on a clock that excludes elections: statemachine_lease_clock minus
 * statemachine_election_ms. */
#define LEASE_SILENT 0

/* Returns how long a lease lasts on a node's clock.  The clocks of a node and a client may differ
 * in speed by up to 1/DRIFT, so the time to live is extended by that fraction.  One more
 * millisecond makes up for the rounding of the clock. */
static inline uint64_t lease_ttl_with_drift_ms(uint64_t ttl_ms)
{
    enum { DRIFT = 1000 };
    return ttl_ms + ttl_ms / DRIFT + 1;
}

struct lease {
    struct lease_info info;
    /* The number of keys that are bound to the lease.  While a log entry is only partly applied,
     * the number already includes the entry's changes so far. */
    uint64_t n_keys;
    uint64_t renewal, silent_since_ms;

    /* ---- fields that are not replicated, which the node sets while it is the leader */

    /* The time at which the leader next checks whether the lease has expired.  The leases are
     * sorted by this field, so change it only with statemachine_set_lease_due. */
    uint64_t due_ms;
    raft_term term;   /* The Raft term in which `due_ms` was set, or 0 if it is not set. */
    raft_term ending; /* The Raft term in which this node proposed to expire the lease, or 0. */
};
/* Returns the lease with this id, or NULL.  Finds only the leases that are kept in memory, not
 * those that a put with a time to live creates.  The pointer is valid until the next entry is
 * applied. */
struct lease *statemachine_lease(const struct statemachine *sm, uint64_t id);
/* Copies the lease with this id to *out.  Returns ERR_NO_LEASE if there is none, or an error of the
 * store.
 *
 * Unlike statemachine_lease, this also finds an own lease, which a put with a time to live creates
 * for its key.  For an own lease, `out->renewal` is always LEASE_SILENT, and `out->silent_since_ms`
 * is a time on the lease clock. */
MUST_CHECK enum err statemachine_read_lease(struct statemachine *sm, uint64_t id,
                                            struct lease *out);
/* Like statemachine_read_lease, for the lease with the smallest id above `id`. */
MUST_CHECK enum err statemachine_read_next_lease(struct statemachine *sm, uint64_t id,
                                                 struct lease *out);
/* Describes how a key that is bound to a lease expires. */
struct key_lease {
    uint64_t ttl_ms; /* The lease's full time to live, or 0 if the key has no lease. */
    bool single;     /* True if the lease was created for this key alone, by a put with a TTL. */
    bool has_ended;  /* True if the lease no longer exists, so that `ttl_ms` is a guess. */
    /* True if statemachine_listed_lease had to look up the key's current version, because the
     * listed lease has ended. */
    bool needed_lookup;
};
/* Describes the lease `id` to which a key is bound.  An `id` of 0 means that the key has no lease.
 * If the lease has ended, which is possible for an old version of a key, `out->ttl_ms` is set to
 * LEASE_TTL_UNKNOWN_MS.  Fails only with an error of the store. */
MUST_CHECK enum err statemachine_key_lease(struct statemachine *sm, uint64_t id,
                                           struct key_lease *out);
/* Like statemachine_key_lease, for a key that was listed at a past revision.  If the lease that the
 * key had then has ended, describes the key's current lease instead, if there is one.
 *
 * An export and a restore need this fallback.  Each put with a time to live ends the key's old
 * lease, so a key that was rewritten after the chosen revision would get the short
 * LEASE_TTL_UNKNOWN_MS. */
MUST_CHECK enum err statemachine_listed_lease(struct statemachine *sm, const struct kv_item *listed,
                                              struct key_lease *out);
/* Returns the number of leases that clients have created explicitly (granted leases).  LEASES_MAX
 * limits that number.  Sets *keys to the number of keys that have a granted lease or a time to live
 * of their own. */
uint64_t statemachine_count_leases(const struct statemachine *sm, uint64_t *keys);
/* Returns the granted lease with the smallest id above `id`, or NULL if there is none. */
struct lease *statemachine_next_lease(const struct statemachine *sm, uint64_t id);
/* Returns the lease clock, a replicated counter of milliseconds that never runs faster than real
 * time.  Each applied entry advances it by the entry's `elapsed_ms`, unless no lease exists. */
uint64_t statemachine_lease_clock(const struct statemachine *sm);
/* Returns how many of the lease clock's milliseconds were spent on changes of leader.  Each change
 * counts from the last log entry of one term to the first entry of the next.  No client can renew a
 * lease during an election, so this time does not count against the leases that clients keep
 * alive. */
uint64_t statemachine_election_ms(const struct statemachine *sm);
/* Returns the shortest time to live among the leases that clients have created and, according to
 * the log, are not renewing (their `renewal` is LEASE_SILENT).  Returns UINT64_MAX if there is no
 * such lease. */
uint64_t statemachine_silent_ttl_ms(const struct statemachine *sm);
/* Returns the earliest deadline among the keys that were put with their own time to live, or
 * UINT64_MAX if there are none.  The deadline is a time on the lease clock
 * (statemachine_lease_clock).
 *
 * The value is cached, and may be too early: the key that was due first may have been deleted or
 * renewed since.  statemachine_find_next_key_expiry brings the cached value up to date. */
uint64_t statemachine_next_key_expiry(const struct statemachine *sm);
MUST_CHECK enum err statemachine_find_next_key_expiry(struct statemachine *sm, uint64_t *work);
/* A position in the list of all own leases, which is sorted by deadline and then by id.  A zeroed
 * cursor stands before the first lease. */
struct due_cursor {
    uint64_t deadline_ms, id; /* The last lease that was read. */
    uint64_t n_leases;        /* How many leases were read so far. */
    bool has_ended;           /* True if the latest call found no further lease that is due. */
};
/* Reads own leases after `cursor` whose stored deadline is at or before `clock_ms`, adds the names
 * of their keys to `keys`, and advances `cursor`.  Stops when `*work` is spent, but reads at least
 * one lease.  A listed key may be gone already, or may have more time since a restore. */
MUST_CHECK enum err statemachine_list_due_keys(struct statemachine *sm, uint64_t clock_ms,
                                               struct due_cursor *cursor, struct kv_page *keys,
                                               uint64_t *work);
/* Returns true if the leases have pending housekeeping, which advances only when another log entry
 * is applied.  Each entry does a limited amount of two jobs:
 *   - It removes single-key leases whose key is gone.
 *   - After a change of term, it starts to measure how long each lease goes without a keepalive
 *     (LEASE_SILENT). */
bool statemachine_leases_need_entry(const struct statemachine *sm);
/* Returns the log index at which `lease` was granted.  The index tells apart leases with the same
 * id: a client may revoke a lease, and have the id granted again at a later index.  A command that
 * expires a lease carries this index, so it cannot end the newer lease by mistake.  The result is
 * never 0, because 0 in that command matches any grant. */
raft_index lease_grant_index(const struct lease *lease);
/* Returns the next lease that the leader must check for expiry, or NULL if there are no leases.
 * Leases whose deadline was set in an earlier term come first.  The others follow in order of
 * `due_ms`. */
struct lease *statemachine_first_due(const struct statemachine *sm);
/* Sets the time at which the leader of `term` next checks `lease` for expiry. */
void statemachine_set_lease_due(struct statemachine *sm, struct lease *lease, raft_term term,
                                uint64_t due_ms);
/* Lists one page of the keys that are bound to lease `id`, starting after the key `after`, or at
 * the first key if `after` is empty.  Call it again until result->complete is set.  The items have
 * only their `key` set.  The list includes the changes of an entry that is only partly applied. */
MUST_CHECK enum err statemachine_lease_keys(struct statemachine *sm, uint64_t id,
                                            struct slice after, struct list_result *result,
                                            uint64_t *work);
/* Returns OK if `token` has `access` to every key of lease `id`, or if `token` is 0.  Otherwise
 * returns ERR_FORBIDDEN or an error of the store.  Subtracts its cost from the time budget `*work`,
 * but finishes even if the budget runs out. */
MUST_CHECK enum err statemachine_authorize_lease(struct statemachine *sm, uint64_t id,
                                                 uint64_t token, enum auth_access access,
                                                 uint64_t *work);

#endif
