/* statemachine_leases.h - looks up the leases in the replicated state.
 *
 * A lease has a time to live, and the keys that are bound to it are deleted when it ends.  The
 * state machine stores the leases and their keys (src/statemachine/lease/lease_store.c), but never
 * expires a lease by itself.  The leader decides by its own clock when a lease has expired, and
 * then proposes a log entry that ends it (src/node/requests/leases.c).
 *
 * The leader keeps each lease's deadline in the state machine, because the state machine already
 * has an index of the leases.  But deadlines are not replicated, and no command's result depends on
 * them. */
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
 *   LEASE_NEW     The lease has had no keepalive since it was granted.
 *   a Raft term   The leader of that term may have answered keepalives, but no later leader has.
 *   LEASE_TIMED   The lease has had no keepalive since the time `silent_since_ms`, on the
 *                 replicated clock statemachine_lease_clock.  A new leader subtracts the time
 *                 since then from the time to live. */
#define LEASE_TIMED 0
#define LEASE_NEW UINT64_MAX

struct lease {
    struct lease_info info;
    /* The number of keys that are bound to the lease.  While a log entry is only partly applied,
     * the number already includes the entry's changes so far. */
    uint64_t n_keys;
    uint64_t renewal, silent_since_ms;

    /* ---- fields that are not replicated, which the node sets while it is the leader */

    /* When the leader next checks the lease for expiry.  Set it only with
     * statemachine_lease_due. */
    uint64_t due_ms;
    raft_term term;   /* The Raft term in which `due_ms` was set, or 0 if it is not set. */
    raft_term ending; /* The Raft term in which this node proposed to expire the lease, or 0. */
};
/* Returns the lease with this id, or NULL.  The pointer is valid until the next entry is
 * applied. */
struct lease *statemachine_lease(const struct statemachine *sm, uint64_t id);
/* Describes how a key that is bound to a lease expires. */
struct key_lease {
    uint64_t ttl_ms; /* The lease's full time to live, or 0 if the key has no lease. */
    bool single;     /* True if the lease was created for this key alone, by a put with a TTL. */
};
/* Describes the lease `id` to which a key is bound.  An `id` of 0 means that the key has no lease.
 * An old version of a key may name a lease that has since ended.  The time to live is then
 * LEASE_TTL_UNKNOWN_MS. */
struct key_lease statemachine_key_lease(const struct statemachine *sm, uint64_t id);
/* Returns the number of leases, and sets *keys to the number of keys that are bound to them. */
uint64_t statemachine_count_leases(const struct statemachine *sm, uint64_t *keys);
/* Returns the lease with the smallest id above `id`, or NULL if there is none. */
struct lease *statemachine_next_lease(const struct statemachine *sm, uint64_t id);
/* Returns the lease clock, a replicated counter of milliseconds.  Each leader advances it by the
 * time that it has spent as leader.  From this clock, a new leader learns how long a lease has
 * certainly gone without a keepalive (src/node/requests/leases.c). */
uint64_t statemachine_lease_clock(const struct statemachine *sm);
/* Returns the shortest time to live among the leases that have had no keepalive in `term`, or
 * UINT64_MAX if there is no such lease.  The leader uses the result to decide how often to log a
 * COMMAND_LEASE_TIME, the command that measures how long those leases go without a keepalive.
 *
 * Returns 0 if the leader should log the command soon, because a lease is waiting for its
 * measurement to begin.  One waiting lease that was renewed in an earlier term is enough for that.
 * Newly granted leases count only once thousands of them are waiting. */
uint64_t statemachine_silent_ttl_ms(const struct statemachine *sm, raft_term term);
/* Returns the log index at which `lease` was last granted, or restarted by a KV_TOUCH.  A command
 * that expires the lease carries this index, and fails if the lease's index has changed in the
 * meantime.  The result is never 0, because 0 would disable that check. */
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
