/* lock_queue.h - waiting for a lock, for REST's /locks and for etcd's Lock and Election services.
 *
 * Each candidate has a key (lock_key.h), whose create revision is its position.  The oldest key is
 * the lock.  A waiter watches only its predecessor, so a release wakes one waiter:
 *
 *     key      create revision
 *     jobs/c   7                 holds the lock
 *     jobs/a   9                 watches jobs/c
 *     jobs/b   12                watches jobs/a
 *
 * If `a` gives up or its lease expires, `b` wakes up.  It is not first yet, so it reads the queue
 * again and watches jobs/c.  When jobs/c is deleted, nothing is ahead of `b`: it is its turn.
 *
 * etcd's clients also wait for any other key under jobs/, such as data or a candidate for the lock
 * jobs/x.  REST does not.  Both count all candidates for `jobs`, so they exclude each other.
 *
 * A put can *unbind* jobs/c from the lease c, and its client still believes that it holds the lock.
 * So for REST the key counts as long as that lease exists, whichever lease it is bound to.
 *
 * The copies of a retried request share one key, and any of them may have answered that it holds
 * the lock.  So a copy that gives up deletes the key only while a predecessor exists, or if no
 * other copy has ever written the key. */
#ifndef API_LOCK_QUEUE_H
#define API_LOCK_QUEUE_H

#include "call.h"

#include <holdfast/lock_key.h>

enum lock_wait_result {
    LOCK_ACQUIRED,
    LOCK_REMOVED,   /* the waiter's key is gone: at its deadline, with its lease, or by a delete */
    LOCK_CANCELLED, /* the client has hung up (call->hung_up), or its connection is needed */
    LOCK_FAILED,    /* see call->op.err */
};

struct lock_waiter {
    /* set by the handler */
    bool counts_all_keys; /* as etcd's clients do */
    uint64_t lease;
    uint64_t ttl_ms;      /* of the lease, to renew it while waiting; 0: the client renews it */
    uint64_t deadline_ms; /* with `ttl_ms`: when to leave the queue */
    uint32_t timeout_ms;  /* with `ttl_ms`: how long the request may take beyond that deadline */
    void (*done)(struct call *call, enum lock_wait_result result);
    struct kv_page items; /* for its own use; freed with the waiter */

    /* set by the queue */
    struct slice name, prefix, key; /* "jobs", "jobs/" and "jobs/a"; a NUL follows the key */
    uint64_t position; /* the create revision of `key`, which a retry keeps; 0: not enqueued */
    uint64_t written;  /* the revision at which this call wrote `key` */
    struct watch_cursor watch; /* the handler may use it after `done` */

    /* private */
    char *suffix;
    void (*visit)(struct lock_waiter *waiter, const struct kv_item *item);
    void (*scanned)(struct call *call);
    bool found_own, found_predecessor; /* in the latest scan */
    bool needs_scan;                   /* the predecessor has changed since */
    bool polls;                        /* the predecessor is unbound */
    struct blob *predecessor;          /* its key and a NUL; NULL: none is known */
    uint64_t predecessor_position, predecessor_lease;
};

/* Sets call->ctx to a zeroed struct of `size` bytes that begins with the waiter.  Copies `name`. */
void *lock_queue_new_waiter(struct call *call, size_t size, struct slice name);
/* Builds the key of the candidate with `lease`, overwriting the waiter's key buffer. */
struct slice lock_queue_key(struct lock_waiter *waiter, uint64_t lease);
/* Visits the keys that count, without values, at one revision.  `finish` checks call->op.err. */
void lock_queue_scan(struct call *call, void (*visit)(struct lock_waiter *, const struct kv_item *),
                     void (*finish)(struct call *));
/* Writes the waiter's key, waits for its turn, and calls `done`, once. */
void lock_queue_enter(struct call *call, struct slice value);
/* Deletes a candidate's key.  The result has `otherwise` if the key does not exist. */
void lock_queue_remove(struct call *call, uint64_t lease, void (*finish)(struct call *));

/* Cleanup for a call that is ending.  Runs in the background, even while the node stops. */
/* Deletes the waiter's key, unless another copy may need it. */
void lock_queue_abandon(struct call *call);
/* Takes the reference. */
void lock_queue_clean_up(struct call *call, struct blob *command);

#endif
