/* lock_queue.h - waiting for a lock, for REST's /locks and for etcd's Lock and Election services.
 *
 * Each waiter has a key in the lock's range, bound to its lease.  The key's create revision is the
 * waiter's position.  A waiter watches only its predecessor, so a release wakes one waiter:
 *
 *     key      create revision
 *     jobs/c   7                 holds the lock
 *     jobs/a   9                 watches jobs/c
 *     jobs/b   12                watches jobs/a
 *
 * If `a` gives up or its lease expires, `b` wakes up.  It is not first yet, so it reads the queue
 * again and watches jobs/c.  When jobs/c is deleted, nothing is ahead of `b`: it is its turn.
 *
 * That is etcd's layout: the oldest key is the lock.  REST has a separate holder key, which is
 * ahead of all waiters, and which the first waiter still has to write.  So each API has its own
 * commands to enqueue and to acquire. */
#ifndef API_LOCK_QUEUE_H
#define API_LOCK_QUEUE_H

#include "call.h"

enum lock_wait_result {
    LOCK_FIRST,     /* no key is ahead */
    LOCK_HELD,      /* the holder key has the waiter's lease: a retry has acquired the lock */
    LOCK_EVICTED,   /* there is no holder key in this layout, and the waiter's key is gone */
    LOCK_TIMED_OUT, /* the deadline has passed, or the node is stopping */
    LOCK_CANCELLED, /* the client has hung up (call->hung_up), or its connection is needed */
    LOCK_FAILED,    /* see call->op.err */
};

/* Must be at the start of call->ctx, initially zeroed.  The slices live as long as the call. */
struct lock_waiter {
    /* set by the handler */
    struct slice lower, upper; /* the lock's keys; `upper` is excluded */
    struct slice holder_key;   /* size 0: the oldest key is the lock */
    struct slice key;          /* the waiter's own */
    uint64_t lease;
    uint64_t ttl_ms;      /* of the lease, to renew it while waiting; 0: the client renews it */
    uint64_t deadline_ms; /* 0: none */
    uint32_t timeout_ms;  /* with `ttl_ms`: how long the request may take beyond that deadline */
    void (*done)(struct call *call, enum lock_wait_result result);
    uint64_t position; /* the create revision of `key`, which a retry keeps; 0: not enqueued */
    uint64_t written;  /* the revision at which this call wrote `key` */
    bool may_hold;     /* an earlier call made `key`, and no key has been seen ahead of it */

    struct watch_cursor watch; /* the handler may use it while it is not waiting */

    /* private: what the pages that were read so far contain */
    bool found_own, found_held;
    uint64_t predecessor_position;
    unsigned char *predecessor; /* freed through call->clear_ctx */
};

/* Waits for the waiter's turn, then calls `done`, once.  The key stays, whatever the result. */
void lock_queue_wait(struct call *call);
/* A command that deletes the waiter's key, unless a retry has written it again. */
struct blob *lock_queue_encode_dequeue(const struct lock_waiter *waiter);
/* For a call that is about to fail: writes `command`, which removes the waiter's key, in the
 * background, even if the node is stopping.  Takes the reference. */
void lock_queue_abandon(struct call *call, struct blob *command);
/* Reads the first page of the lock's keys, with an OP_LIST. */
void lock_queue_list(struct call *call, bool keys_only, void (*finish)(struct call *));

#endif
