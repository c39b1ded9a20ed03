/* lock_queue.h - waiting for a lock, for REST's /locks and for etcd's Lock and Election services.
 *
 * A client that wants the lock `jobs` is called a waiter.  It writes the key jobs/LEASE, where
 * LEASE is the id of its lease (lock_key.h).  These keys are the entries of a queue, ordered by
 * create revision.  Their limits decide which of them hold the lock (struct lock_tally):
 *
 *   key      create revision   limit
 *   jobs/c   7                 3       holds the lock
 *   jobs/a   9                 2       holds the lock
 *   jobs/b   12                3       waits, because `a` allows only two holders
 *
 * The node says when a waiter's turn has come (lock_turn.h).  This module enters the queue, renews
 * the lease during the wait, and leaves the queue.
 *
 * docs/internals/REQUESTS.md covers unrelated keys under jobs/, overwritten keys, and retries. */
#ifndef API_LOCK_QUEUE_H
#define API_LOCK_QUEUE_H

#include <api/call.h>
#include <base/blob.h>
#include <base/slice.h>
#include <node/lock_turn.h>

/* A client whose request has broken off keeps its place in the queue for this long, if it has an
 * idempotency key to retry with. */
enum { LOCK_RETRY_GRACE_MS = 1000 };

enum lock_wait_result {
    LOCK_ACQUIRED,
    LOCK_GAVE_UP, /* The wait has timed out, and the waiter has left the queue. */
    LOCK_REMOVED, /* The lease of the waiter's key has ended, or a client has deleted the key. */
    /* The client has hung up (`call->hung_up`), or the server has evicted the request, at the limit
     * that `call->limit` names. */
    LOCK_CANCELLED,
    LOCK_STILL_QUEUED, /* The time `poll_end_ms` has come. */
    LOCK_FAILED,       /* A request to the node failed, with the error in call->op.err. */
};

struct lock_waiter {
    /* The handler sets `lease`, and for etcd's API `counts_all_keys`.  `position` is 0 until the
     * waiter is in the queue.  A retry of the request keeps that position. */
    struct lock_turn turn;
    /* For example "jobs".  `turn.prefix` and `turn.key` start at the same address, and the key is
     * followed by a NUL. */
    struct slice name;

    /* ---- Fields that the handler sets before it enters the queue */
    void (*done)(struct call *call, enum lock_wait_result result);
    struct slice value; /* The value of its key, which must last as long as the call. */
    /* The lease's time to live.  0 for etcd's clients, which renew their leases themselves, and
     * wait without a deadline. */
    uint64_t ttl_ms;
    uint64_t deadline_ms; /* The time at which the waiter gives up and leaves the queue. */
    /* If not 0, the wait ends at this time, and the waiter stays in the queue.  The client then
     * renews the lease with its next request, so the node does not. */
    uint64_t poll_end_ms;
    /* True if nobody has seen the lease's id yet.  Entering then fails if the key exists. */
    bool has_new_lease;
    /* True if the lease is that of an earlier attempt.  A waiter that creates the key then writes
     * it a second time, which protects it from lock_queue_abandon_unconfirmed. */
    bool is_retry;

    /* ---- Fields that only lock_queue.c uses */
    char *suffix;
    uint32_t op_timeout_ms;    /* The timeout for each read or write that the waiter submits. */
    uint64_t written_revision; /* The revision at which this call wrote the key. */
    uint64_t renewed_ms;       /* The lease lives for at least `ttl_ms` from this time. */
    bool needs_barrier;
    bool has_renewed_as_holder; /* Keeps slow renewals from repeating for ever. */
};

/* Allocates a waiter as call->ctx, and returns it.  `size` is the size of the caller's own struct,
 * whose first member must be a struct lock_waiter.  The rest of that struct is zeroed.  The lock's
 * `name` is copied.  The waiter allows `limit` holders. */
void *lock_queue_new_waiter(struct call *call, size_t size, struct slice name, uint32_t limit);
/* Returns the key of the entry that has `lease`.  The result shares its buffer with the waiter's
 * own key, so this call overwrites that key. */
struct slice lock_queue_key(struct lock_waiter *waiter, uint64_t lease);
/* Adds the waiter (call->ctx) to the lock's queue, by writing its key.  Then waits for the lock.
 * Calls waiter->done exactly once, however the wait ends. */
void lock_queue_enter(struct call *call);
/* Like lock_queue_enter, if this node has read the waiter's key, with the create revision
 * `position`. */
void lock_queue_resume(struct call *call, uint64_t position);
/* Asks whether a new entry would hold the lock in this node's state, and calls `finish` with the
 * answer in waiter->turn.  The waiter forgets its own position. */
void lock_queue_peek(struct call *call, void (*finish)(struct call *));

/* Call when a request gives up waiting for a lock.  Deletes the key of its waiter (call->ctx) from
 * the lock's queue, in the background.
 *
 * If the client has retried the request, all attempts write the same key.  Another attempt may have
 * reported to the client that it has the lock, which deleting the key would release.  So a key that
 * several attempts have written is deleted only if the client is provably still waiting. */
void lock_queue_abandon(struct call *call);
/* Like lock_queue_abandon, for a waiter with a new lease whose put may still be applied.  After
 * LOCK_RETRY_GRACE_MS, deletes the key if it was written only once.  No attempt can have reported
 * such a key as acquired: this one has failed, and every other has `is_retry`. */
void lock_queue_abandon_unconfirmed(struct call *call);
/* Submits a write that cleans up after a call, for example by ending the lease that was created for
 * a lock, and does not wait for the result.  The write is accepted even during the node's shutdown.
 * Takes over the caller's reference to `command`. */
void lock_queue_clean_up(struct call *call, struct blob *command);

#endif
