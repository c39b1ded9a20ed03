/* lock_turn.h - asks the node to wait until it is a client's turn to hold a lock.
 *
 * An OP_LOCK_TURN points to a struct lock_turn.  It needs read access to the lock's prefix.
 * It ends with OK once the client's entry holds the lock or is gone, at its deadline, or when it is
 * cancelled.  It ends with an error if the node or the permission fails.
 *
 * The answer is at least as recent as this node's state at the submission.  That state must have
 * the write of the client's entry, and so has all older entries.  Those only ever leave, so an
 * entry that holds the lock in this state holds it in every later one, until it is removed.
 * That removal may be committed already, so only an answer after a barrier is current. */
#ifndef NODE_LOCK_TURN_H
#define NODE_LOCK_TURN_H

#include <base/encoding/lock_key.h>
#include <base/err.h>
#include <base/slice.h>
#include <node/op.h>

#include <bsd/sys/queue.h>

enum turn_state {
    TURN_UNKNOWN, /* The request has ended before the node had read the queue. */
    TURN_WAITING,
    TURN_HOLDING,
    TURN_REMOVED,
};

struct lock_blocker {
    uint64_t position; /* The create revision of the entry's key. */
    /* The lease in the key's name, and the lease that the key has.  A put can make them differ. */
    uint64_t named_lease, attached_lease;
};

static inline bool lock_blocker_is_detached(const struct lock_blocker *blocker)
{
    return blocker->named_lease != blocker->attached_lease;
}

struct lock_turn {
    /* ---- The submitter sets these fields. */
    struct slice prefix; /* The lock's name and a slash. */
    /* True for etcd's API, where every key under `prefix` is an entry.  Otherwise only the keys
     * NAME/LEASE are, while that lease exists. */
    bool counts_all_keys;
    /* The client's entry: its key, that key's create revision, and its lease.  A `position` of 0
     * asks whether a new entry would hold the lock. */
    struct slice key;
    uint64_t position, lease;
    uint32_t limit; /* How many holders the client allows, from 1 to LOCK_HOLDERS_MAX. */
    bool no_wait; /* If true, the request also ends with TURN_WAITING.  Needed without an entry. */
    struct lock_blocker *blockers; /* Space for `limit` elements. */

    /* ---- The node sets these fields. */
    enum turn_state state;
    bool has_waited; /* Set, and never cleared, when the node finds that the entry must wait. */
    /* The lease in the name of the oldest entry, or 0 if the queue is empty. */
    uint64_t holder_lease;
    /* The entry cannot have held the lock while the first `n_blockers` of `blockers` are all in the
     * queue.  0 if no such entries are known.  TURN_UNKNOWN leaves the earlier result. */
    uint32_t n_blockers;
    /* True if those blockers may have admitted the entry before the upgrade from cluster version 2.
     */
    bool may_hold_by_old_rule;
    enum err err; /* The request's error, if the node has failed to keep the queue in view. */

    /* ---- These fields are private to the node. */
    struct parked parked;
    struct lock_view *view;
    struct lock_entry *entry; /* NULL until the view has reached `revision`. */
    uint64_t revision;
    TAILQ_ENTRY(lock_turn) link;
};

enum { VERSION_OF_RECORDED_LIMITS = 3 };

/* Returns how many holders an entry allows, given the lease in its name.  In cluster version 2,
 * the clients of a lock must agree on one limit, so an entry without a record has the limit
 * `asked`. */
static inline uint32_t lock_turn_limit(struct slice name, uint64_t lease, uint16_t cluster_version,
                                       uint32_t asked)
{
    uint32_t recorded = lock_lease_limit(name, lease);
    if (recorded != 0)
        return recorded;
    return cluster_version >= VERSION_OF_RECORDED_LIMITS ? 1 : asked;
}

/* The rule for who holds a lock: entries may hold it together if they are no more than the smallest
 * of their limits.  So an entry holds the lock if a tally admits it and all entries ahead of it, in
 * any order.  A zeroed tally is empty. */
struct lock_tally {
    uint32_t n, limit;
};

static inline bool lock_tally_admit(struct lock_tally *tally, uint32_t limit)
{
    if (tally->n == 0 || limit < tally->limit)
        tally->limit = limit;
    return ++tally->n <= tally->limit;
}

#endif
