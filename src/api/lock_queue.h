/* lock_queue.h - waiting for a lock, for REST's /locks and for etcd's Lock and Election services.
 *
 * Each candidate for the lock `jobs` writes the key jobs/LEASE, named after its lease (lock_key.h).
 * The key's create revision is its position in the queue, and the oldest key holds the lock.  A
 * waiter watches only its predecessor, so a release wakes only one waiter:
 *
 *   key      create revision
 *   jobs/c   7                 holds the lock
 *   jobs/a   9                 watches jobs/c
 *   jobs/b   12                watches jobs/a
 *
 * If `a` gives up or its lease expires, `b` wakes up, reads the queue again, and watches jobs/c.
 * When jobs/c is deleted, `b` holds the lock.
 *
 * Waiters that use etcd's API also wait for any other key under jobs/, such as data or a candidate
 * for the lock jobs/x.  REST waiters ignore those keys.  Both kinds of waiter wait for all
 * candidates for `jobs`, so they exclude each other.
 *
 * A plain put can detach jobs/c from the lease c while client `c` still believes that it holds the
 * lock.  So REST waiters treat jobs/c as a candidate for as long as the lease c exists, even if the
 * key is no longer attached to that lease.
 *
 * All attempts of a retried request share one key, and any attempt may have told the client that it
 * holds the lock.  So an attempt that gives up deletes the key only if the key still has a
 * predecessor, or if no other attempt has written the key. */
#ifndef API_LOCK_QUEUE_H
#define API_LOCK_QUEUE_H

#include "call.h"

#include <holdfast/blob.h>
#include <holdfast/kv.h>
#include <holdfast/op.h>
#include <holdfast/slice.h>

enum lock_wait_result {
    LOCK_ACQUIRED,
    /* The waiter's key is gone, because the wait timed out, the lease ended or a client deleted the
     * key. */
    LOCK_REMOVED,
    /* The client has hung up (call->hung_up), or other clients need its connection. */
    LOCK_CANCELLED,
    LOCK_FAILED, /* A request to the node failed, with the error in call->op.err. */
};

struct lock_waiter {
    /* ---- Fields that the handler sets before it calls lock_queue_enter */
    /* If true, every key under the lock's prefix counts as part of the queue, as etcd's clients
     * expect.  Otherwise only the keys that clients wrote to request this lock count. */
    bool counts_all_keys;
    uint64_t lease;
    /* The time to live of `lease`, if the node must renew the lease during the wait.  0 if the
     * client renews the lease itself. */
    uint64_t ttl_ms;
    /* When the waiter gives up and leaves the queue.  Ignored if `ttl_ms` is 0. */
    uint64_t deadline_ms;
    /* How long the request may still take after `deadline_ms`.  Ignored if `ttl_ms` is 0. */
    uint32_t timeout_ms;
    void (*done)(struct call *call, enum lock_wait_result result);
    /* A buffer in which the handler may collect keys.  It is freed with the waiter. */
    struct kv_page items;

    /* ---- Fields that lock_queue.c sets, and the handler may read */
    /* The lock's name, the prefix of its waiters' keys, and this waiter's key: for example "jobs",
     * "jobs/" and "jobs/a".  All three share one buffer, which has a NUL after `key`. */
    struct slice name, prefix, key;
    /* The create revision of `key`, which a retry does not change.  0 until the waiter is in the
     * queue. */
    uint64_t position;
    uint64_t written_revision; /* The revision at which this call wrote `key`. */
    /* Watches the key just ahead of this waiter in the lock's queue.  The handler may reuse the
     * cursor once `done` has been called. */
    struct watch_cursor watch;

    /* ---- Fields that only lock_queue.c uses */
    char *suffix;
    void (*visit)(struct lock_waiter *waiter, const struct kv_item *item);
    void (*scanned)(struct call *call);
    /* `found_own` is true if the latest listing of the lock's queue contained the waiter's own key.
     * `found_predecessor` is true if it contained a key ahead of the waiter's. */
    bool found_own, found_predecessor;
    bool needs_scan; /* True if the predecessor may have changed since the latest listing. */
    /* True if the key just ahead of this waiter (its predecessor) is no longer bound to its
     * original lease.  The end of that lease would then not delete the key or fire the watch, so
     * the waiter must poll. */
    bool polls;
    /* The predecessor's key followed by a NUL byte, or NULL if no predecessor is known. */
    struct blob *predecessor;
    uint64_t predecessor_position, predecessor_lease;
};

/* Allocates the handler's state as call->ctx, and returns it.  The state is a zeroed struct of
 * `size` bytes whose first member is a struct lock_waiter.  The lock's `name` is copied. */
void *lock_queue_new_waiter(struct call *call, size_t size, struct slice name);
/* Returns the key NAME/LEASE with which the owner of `lease` queues for the lock.  The result
 * shares its buffer with waiter->key, so this call overwrites that key. */
struct slice lock_queue_key(struct lock_waiter *waiter, uint64_t lease);
/* Lists the lock's queue at one revision, and calls `visit` for each key, without its value.  Then
 * calls `finish`, which must check call->op.err. */
void lock_queue_scan(struct call *call, void (*visit)(struct lock_waiter *, const struct kv_item *),
                     void (*finish)(struct call *));
/* Writes the waiter's key with `value`, and waits until no key is ahead of it.  Calls the waiter's
 * `done` exactly once, however the wait ends. */
void lock_queue_enter(struct call *call, struct slice value);
/* Removes the key that belongs to `lease` from the lock's queue.  If that key does not exist, the
 * write's result has its flag `otherwise` set when `finish` runs. */
void lock_queue_remove(struct call *call, uint64_t lease, void (*finish)(struct call *));

/* Removes a waiter from the lock's queue when its call is ending, by deleting its key in the
 * background.  All retries of a request share one key, so the key is kept if another attempt may
 * already hold the lock. */
void lock_queue_abandon(struct call *call);
/* Submits a write that cleans up after a call, such as ending its lease, and does not wait for the
 * result.  The write is accepted even while the node stops.  Takes over the caller's reference to
 * `command`. */
void lock_queue_clean_up(struct call *call, struct blob *command);

#endif
