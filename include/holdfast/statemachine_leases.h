/* statemachine_leases.h - looks up the leases in the replicated state.
 *
 * A lease has a time to live, and the keys that are bound to it are deleted when it ends.  There
 * are two kinds:
 *
 *   - A *granted* lease is created by a client, and is kept in memory (lease/lease_store.c).  Its
 *     keepalives are not logged, so only the leader knows when it expires.  The leader then
 * proposes a log entry that ends it (src/node/requests/leases.c).
 *   - An *own* lease is created by a put with a time to live, for that key alone.  It is only on
 * disk (lease/own_leases.c), and has a replicated deadline on the lease clock.  A COMMAND_EXPIRE
 *     deletes the keys whose deadline has come.
 *
 * The leader keeps the deadlines of granted leases in the state machine, because the state machine
 * already has an index of them.  But those deadlines are not replicated, and no command's result
 * depends on them. */
#ifndef HOLDFAST_STATEMACHINE_LEASES_H
#define HOLDFAST_STATEMACHINE_LEASES_H

#include <holdfast/auth.h>
#include <holdfast/command_lease.h>
#include <holdfast/err.h>
#include <holdfast/raft.h>
#include <holdfast/slice.h>
#include <holdfast/statemachine_reads.h>

struct statemachine;

/* Keepalives are not written to the Raft log, so a new leader cannot know exactly how much time a
 * lease has left.  A lease's field `renewal` records what the log does say about the lease's
 * keepalives.  It holds one of these values:
 *
 *   a Raft term   The leader of that term may have answered keepalives, but no later leader has.
 *   LEASE_TIMED   The lease has had no keepalive since the time `silent_since_ms`.  For a granted
 * lease, that time is statemachine_lease_clock minus statemachine_election_ms.  A new leader
 * subtracts the time since then from the time to live. */
#define LEASE_TIMED 0

/* Returns how long a lease lasts on a node's clock.  The clocks of a node and a client may differ
 * in speed by up to 1/DRIFT, so the time to live is extended by that fraction.  One more
 * millisecond makes up for the rounding of the clock. */
static inline uint64_t lease_full_ms(uint64_t ttl_ms)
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
     * sorted by this field, so change it only with statemachine_lease_due. */
    uint64_t due_ms;
    raft_term term;   /* The Raft term in which `due_ms` was set, or 0 if it is not set. */
    raft_term ending; /* The Raft term in which this node proposed to expire the lease, or 0. */
};
/* Returns the granted lease with this id, or NULL.  The pointer is valid until the next entry is
 * applied. */
struct lease *statemachine_lease(const struct statemachine *sm, uint64_t id);
/* Copies the granted or own lease with this id to *out.  Returns ERR_NO_LEASE if there is none, or
 * an error of the store.  An own lease is always LEASE_TIMED, with a `silent_since_ms` on the lease
 * clock. */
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
};
/* Describes the lease `id` to which a key is bound.  An `id` of 0 means that the key has no lease.
 * An old version of a key may name a lease that has since ended.  The time to live is then
 * LEASE_TTL_UNKNOWN_MS.  Fails only with an error of the store. */
MUST_CHECK enum err statemachine_key_lease(struct statemachine *sm, uint64_t id,
                                           struct key_lease *out);
/* Returns the number of granted leases, which LEASES_MAX limits.  Sets *keys to the number of keys
 * that have a lease of either kind. */
uint64_t statemachine_count_leases(const struct statemachine *sm, uint64_t *keys);
/* Returns the granted lease with the smallest id above `id`, or NULL if there is none. */
struct lease *statemachine_next_lease(const struct statemachine *sm, uint64_t id);
/* Returns the lease clock, a replicated counter of milliseconds that never runs faster than real
 * time.  Each applied entry advances it by the entry's `elapsed_ms`, unless no lease exists. */
uint64_t statemachine_lease_clock(const struct statemachine *sm);
/* Returns how much of the lease clock the first entries of terms have added.  Those periods include
 * the elections, during which no client could renew its lease.  So they do not count against
 * granted leases. */
uint64_t statemachine_election_ms(const struct statemachine *sm);
/* Returns the shortest time to live among the granted leases that are LEASE_TIMED, or UINT64_MAX if
 * there is no such lease. */
uint64_t statemachine_silent_ttl_ms(const struct statemachine *sm);
/* Returns a value of the lease clock before which no key's own time to live runs out, or UINT64_MAX
 * if no key has one.  The result may be too low, because it does not rise when keys are deleted or
 * touched.  statemachine_find_next_key_expiry makes it exact. */
uint64_t statemachine_next_key_expiry(const struct statemachine *sm);
MUST_CHECK enum err statemachine_find_next_key_expiry(struct statemachine *sm, uint64_t *work);
/* Each applied entry does a limited amount of bookkeeping for leases: it removes own leases that
 * have lost their key, and makes the leases of earlier terms LEASE_TIMED.  Returns true if some of
 * that work is left for further entries. */
bool statemachine_leases_need_entry(const struct statemachine *sm);
/* Returns the log index at which `lease` was granted.  A command that expires the lease carries
 * this index, and fails if the lease's index has changed in the meantime.  The result is never 0,
 * because 0 would disable that check. */
raft_index lease_grant_index(const struct lease *lease);
/* Returns the next lease that the leader must check for expiry, or NULL if there are no leases.
 * Leases whose deadline was set in an earlier term come first.  The others follow in order of
 * `due_ms`. */
struct lease *statemachine_first_due(const struct statemachine *sm);
/* Sets the time at which the leader of `term` next checks `lease` for expiry. */
void statemachine_lease_due(struct statemachine *sm, struct lease *lease, raft_term term,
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
