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

#include <api/call.h>
#include <base/blob.h>
#include <base/slice.h>
#include <node/op.h>
#include <wire/kv.h>

enum lock_wait_result {
    LOCK_ACQUIRED,
    LOCK_GAVE_UP, /* The wait has timed out, and the waiter has deleted its own key. */
    LOCK_REMOVED, /* The lease of the waiter's key has ended, or a client has deleted the key. */
    /* The client has hung up (`call->hung_up`), or the server is at its connection limit and has
     * cancelled the request to free its connection for other clients. */
    LOCK_CANCELLED,
    LOCK_STILL_QUEUED, /* The time `poll_end_ms` has come. */
    LOCK_FAILED,       /* A request to the node failed, with the error in call->op.err. */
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
    /* The time at which the waiter gives up and leaves the queue.  A client that renews its own
     * lease (`ttl_ms` is 0) waits without a deadline: this field is ignored. */
    uint64_t deadline_ms;
    /* If not 0, the wait ends at this time, and the waiter stays in the queue.  The client then
     * renews the lease with its next request, so the node does not.  Needs `ttl_ms`. */
    uint64_t poll_end_ms;
    void (*done)(struct call *call, enum lock_wait_result result);
    /* A buffer in which the handler may collect keys.  It is freed with the waiter. */
    struct encoded_items items;

    /* ---- Fields that lock_queue.c sets, and the handler may read */
    /* The lock's name, the prefix of its waiters' keys, and this waiter's key: for example "jobs",
     * "jobs/" and "jobs/a".  All three start at the same address.  `key` is followed by a NUL. */
    struct slice name, prefix, key;
    /* The waiter's place in the lock's queue, which is the create revision of `key`.  A retry of
     * the request keeps that place.  0 until the waiter is in the queue. */
    uint64_t position;
    uint64_t written_revision; /* The revision at which this call wrote `key`. */
    /* The watch on the key just ahead of this waiter in the lock's queue.  Once the `done` callback
     * has run, the request's handler may use this cursor for a watch of its own. */
    struct watch_cursor watch;

    /* ---- Fields that only lock_queue.c uses */
    char *suffix;
    /* The timeout for each read or write that the waiter submits.  A renewal of the lease must be
     * able to outlast an election, so it may run this long past `deadline_ms`.  A renewal's timeout
     * is at most `ttl_ms`. */
    uint32_t op_timeout_ms;
    void (*visit)(struct lock_waiter *waiter, const struct kv_item *item);
    void (*scanned)(struct call *call);
    /* `found_own_key` is true if the latest listing of the lock's queue contained the waiter's own
     * key.  `n_ahead` is the number of keys that it contained ahead of the waiter's. */
    bool found_own_key;
    uint64_t n_ahead;
    /* The first `limit` keys found ahead of this waiter in a semaphore's queue, or NULL for a plain
     * lock.  While `limit` keys are ahead, the waiter is not a holder. */
    struct key_ahead {
        uint64_t position;
        /* The lease id in the key's name: 0x1f for the key "jobs/1f".  It equals `attached_lease`,
         * unless a later put has attached the key to another lease or to none. */
        uint64_t named_lease;
        uint64_t attached_lease;
    } *ahead;
    /* The exclusive end of the lock's key range: "jobs0" for the prefix "jobs/".  Set only for a
     * semaphore, whose waiters watch that whole range. */
    struct blob *prefix_end;
    /* With a `limit` above 1, how many keys of the queue were deleted since the latest listing. */
    uint64_t n_deleted;
    uint64_t renewed_ms; /* When the waiter entered the queue, or last began to renew its lease. */
    uint64_t own_key_check_ms; /* When the waiter next checks that its own key still exists. */
    /* True if the key just ahead of the waiter's in the lock's queue may have changed since the
     * queue was last listed. */
    bool needs_scan;
    /* True if a key ahead of this waiter is not attached to the lease in its name, as when a client
     * overwrites "jobs/1f" without lease 0x1f.  The key keeps its place until that lease ends, but
     * is not deleted then.  A watch would see no change, so the waiter must poll the queue. */
    bool has_detached_key_ahead;
    /* The key of the waiter just ahead in the lock's queue, followed by a NUL byte.  NULL if no
     * such waiter is known. */
    struct blob *predecessor;
    uint64_t predecessor_position, predecessor_lease;
};

/* Allocates a waiter as call->ctx, and returns it.  `size` is the size of the caller's own struct,
 * whose first member must be a struct lock_waiter.  The rest of that struct is zeroed.  The lock's
 * `name` is copied. */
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
/* Like lock_queue_enter, for a waiter whose key exists and has the create revision `position`. */
void lock_queue_resume(struct call *call, uint64_t position);
/* Removes the key that belongs to `lease` from the lock's queue, and then calls `finish`.  If the
 * key did not exist, the flag `call->op.write.result->otherwise` is true when `finish` runs. */
void lock_queue_remove(struct call *call, uint64_t lease, void (*finish)(struct call *));

/* Call when a request gives up waiting for a lock.  Deletes the key of its waiter (call->ctx) from
 * the lock's queue, in the background.
 *
 * If the client has retried the request, all attempts write the same key.  Another attempt may have
 * reported to the client that it has the lock, which deleting the key would release.  So a key that
 * several attempts have written is deleted only if the client is provably still waiting. */
void lock_queue_abandon(struct call *call);
/* Submits a write that cleans up after a call, for example by ending the lease that was created for
 * a lock, and does not wait for the result.  The write is accepted even during the node's shutdown.
 * Takes over the caller's reference to `command`. */
void lock_queue_clean_up(struct call *call, struct blob *command);

#endif
