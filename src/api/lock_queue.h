/* lock_queue.h - waiting for a lock, for REST's /locks and for etcd's Lock and Election services.
 *
 * A client that wants the lock `jobs` is called a waiter.  It writes the key jobs/LEASE, where
 * LEASE is the id of its lease (lock_key.h).  These keys form a queue, ordered by create revision,
 * and the oldest key holds the lock.  Each waiter watches only the key directly ahead of its own,
 * so a release wakes only one waiter:
 *
 *   key      create revision
 *   jobs/c   7                 holds the lock
 *   jobs/a   9                 watches jobs/c
 *   jobs/b   12                watches jobs/a
 *
 * If `a` gives up or its lease expires, `b` wakes up, reads the queue again, and watches jobs/c.
 * When jobs/c is deleted, `b` holds the lock.
 *
 * With a `limit` of N, the lock is a semaphore: the N oldest keys hold it.  The deletion of any key
 * ahead can then admit a waiter, so the waiter watches the whole queue.  But it reads the queue
 * again only when it has seen enough deletions for its turn to have come.
 *
 * docs/internals/REQUESTS.md covers unrelated keys under jobs/, overwritten keys, and retries. */
#ifndef API_LOCK_QUEUE_H
#define API_LOCK_QUEUE_H

#include "call.h"

#include <holdfast/blob.h>
#include <holdfast/kv.h>
#include <holdfast/op.h>
#include <holdfast/slice.h>

enum lock_wait_result {
    LOCK_ACQUIRED,
    /* The waiter is no longer in the queue.  Either the waiter deleted its own key when the wait
     * timed out, or the key's lease ended, or a client deleted the key. */
    LOCK_REMOVED,
    /* The client has hung up (`call->hung_up`), or the server is at its connection limit and has
     * cancelled the request to free its connection for other clients. */
    LOCK_CANCELLED,
    LOCK_FAILED, /* A request to the node failed, with the error in call->op.err. */
};

struct lock_waiter {
    /* ---- Fields that the handler sets before it calls lock_queue_enter */
    /* True for etcd's API, where every key that starts with "NAME/" is in the queue of the lock
     * NAME.  False for REST, where only keys of the form "NAME/<lease id>" are in the queue. */
    bool uses_etcd_api;
    /* How many clients may hold the lock at once: 1 by default, and at most LOCK_HOLDERS_MAX.  The
     * waiter gets the lock once fewer than this many keys are ahead of its own key in the queue.  A
     * limit above 1 requires that `ttl_ms` is set and `uses_etcd_api` is false. */
    uint32_t limit;
    uint64_t lease;
    /* The time to live of `lease`, if the node must renew the lease during the wait.  0 if the
     * client renews the lease itself. */
    uint64_t ttl_ms;
    /* The time at which the waiter gives up and leaves the queue.  This field and
     * `op_timeout_ms` apply only if the node renews the lease (`ttl_ms` is not 0).  A client
     * that renews its own lease waits without a deadline. */
    uint64_t deadline_ms;
    /* The usual timeout of a single request to the node.  Renewals of the lease have a longer
     * timeout, which ends at `deadline_ms` + `op_timeout_ms` at the latest. */
    uint32_t op_timeout_ms;
    void (*done)(struct call *call, enum lock_wait_result result);
    /* A buffer in which the handler may collect keys.  It is freed with the waiter. */
    struct kv_page items;

    /* ---- Fields that lock_queue.c sets, and the handler may read */
    /* The lock's name, the prefix of its waiters' keys, and this waiter's key: for example "jobs",
     * "jobs/" and "jobs/a".  All three share one buffer, which has a NUL after `key`. */
    struct slice name, prefix, key;
    /* The waiter's place in the lock's queue, which is the create revision of `key`.  A retry of
     * the request keeps that place.  0 until the waiter is in the queue. */
    uint64_t position;
    uint64_t written_revision; /* The revision at which this call wrote `key`. */
    /* The watch on the key just ahead of this waiter in the lock's queue.  The request's handler
     * may reuse this field once the waiter's `done` callback has run. */
    struct watch_cursor watch;

    /* ---- Fields that only lock_queue.c uses */
    char *suffix;
    void (*visit)(struct lock_waiter *waiter, const struct kv_item *item);
    void (*scanned)(struct call *call);
    /* `found_own_key` is true if the latest listing of the lock's queue contained the waiter's own
     * key.  `n_ahead` is the number of keys that it contained ahead of the waiter's. */
    bool found_own_key;
    uint64_t n_ahead;
    /* An array of the keys that are ahead of this waiter in a semaphore's queue, or NULL for a
     * plain lock.  The array has room for as many keys as the semaphore may have holders
     * (`limit`).  Further keys are left out, and it does not matter which. */
    struct key_ahead {
        uint64_t position;
        /* The lease id in the key's name: 0x1f for the key "jobs/1f".  It equals
         * `attached_lease`, unless someone has overwritten the key with another lease or with
         * none. */
        uint64_t named_lease;
        uint64_t attached_lease;
    } *ahead;
    /* The exclusive end of the lock's key range: "jobs0" for the prefix "jobs/".  Set only for a
     * semaphore, whose waiters watch that whole range. */
    struct blob *prefix_end;
    /* With a `limit` above 1, how many keys of the queue were deleted since the latest listing. */
    uint64_t n_deleted;
    uint64_t renewed_ms; /* When the waiter entered the queue, or last began to renew its lease. */
    /* True if the key just ahead of the waiter's in the lock's queue may have changed since the
     * queue was last listed. */
    bool needs_scan;
    /* True if a put has detached a key ahead of this waiter from its lease.  A key NAME/LEASE
     * counts as queued only while the lease LEASE exists.  But a detached key is not deleted
     * when that lease ends, so no watch fires, and this waiter must poll the queue. */
    bool has_detached_key_ahead;
    /* The key of the waiter just ahead in the lock's queue, followed by a NUL byte.  NULL if no
     * such waiter is known. */
    struct blob *predecessor;
    uint64_t predecessor_position, predecessor_lease;
};

/* Allocates the handler's state as call->ctx, and returns it.  The state is a zeroed struct of
 * `size` bytes whose first member is a struct lock_waiter.  The lock's `name` is copied. */
void *lock_queue_new_waiter(struct call *call, size_t size, struct slice name);
/* Returns the key that represents a client in the lock's queue: the lock's name, a slash, and the
 * id of the client's `lease`.  The result shares its buffer with waiter->key, so this call
 * overwrites that key. */
struct slice lock_queue_key(struct lock_waiter *waiter, uint64_t lease);
/* Lists the lock's queue at one revision, and calls `visit` for each key, without its value.  Then
 * calls `finish`, which must check call->op.err. */
void lock_queue_scan(struct call *call, void (*visit)(struct lock_waiter *, const struct kv_item *),
                     void (*finish)(struct call *));
/* Adds the waiter (call->ctx) to the lock's queue, by writing its key with `value`.  Then waits for
 * the lock.  Calls waiter->done exactly once, however the wait ends. */
void lock_queue_enter(struct call *call, struct slice value);
/* Removes the key that belongs to `lease` from the lock's queue, and then calls `finish`.  The
 * write is a transaction: "if the key exists, delete it".  If the key did not exist, the write's
 * result has `otherwise` set, which means that the `else` branch ran. */
void lock_queue_remove(struct call *call, uint64_t lease, void (*finish)(struct call *));

/* Call when a request stops waiting for a lock without having got it.  Deletes the request's key
 * from the lock's queue, in the background.
 *
 * The client may have sent the same request again, and that retry uses the same key.  If the retry
 * may hold the lock by now, the key is kept, because deleting it would release the lock. */
void lock_queue_abandon(struct call *call);
/* Submits a write that cleans up after a call, such as ending its lease, and does not wait for the
 * result.  The write is accepted even while the node stops.  Takes over the caller's reference to
 * `command`. */
void lock_queue_clean_up(struct call *call, struct blob *command);

#endif
