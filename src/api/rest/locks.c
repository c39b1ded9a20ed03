/* locks.c - /locks: a lock is a key that is bound to a lease.
 *
 * Lock "jobs" is the key `locks/jobs`, and each waiter has a key `locks/jobs<NUL><lease>`.  One
 * transaction acquires the lock if it is free and no waiter is ahead, and otherwise enqueues the
 * request.  The request then waits for its turn (lock_queue.h), and runs the transaction again.
 * The node renews the lease meanwhile; if the node dies, the lease ends and the queue moves on.
 *
 * An idempotency key goes with the grant of the lease.  So all copies of a request share the lease
 * and the place in the queue.  They may run at the same time: each checks whether another has taken
 * the lock, and none ends the lease while the lock is bound to it.  A copy that does not wait
 * withdraws the request. */
#include "../handlers.h"
#include "../lock_queue.h"
#include "json_reader.h"

#include <holdfast/admission.h>

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#define KEY_PREFIX "locks/"

enum {
    LOCK_TTL_MS = 15 * 1000,
    PREFIX_SIZE = sizeof KEY_PREFIX - 1,
    LEASE_DIGITS = 16,
    RECONNECT_MS = 1000, /* for a client with an idempotency key, before it loses its place */
};

struct lock_request {
    struct lock_waiter waiter;
    struct slice name, value;
    struct slice waiters_prefix;
    uint64_t token;
    bool is_last_attempt; /* leave the queue if it fails */
    char key[];           /* the waiter's and a NUL, then the end of the lock's range */
};

/* NULL: the call has failed. */
static struct lock_request *lock_request_new(struct call *call)
{
    struct slice name = call_path_rest(call);
    size_t size = name.size;
    if (size == 0 || size > LOCK_NAME_MAX || memchr(name.data, '\0', size) != NULL) {
        call_reject(call, ERR_BAD_REQUEST, "",
                    "a lock name must have 1 to %d bytes and must not contain NUL", LOCK_NAME_MAX);
        return NULL;
    }
    /* The holder key and the waiters' prefix are both prefixes of the waiter's key. */
    size_t key_size = PREFIX_SIZE + size + 1 + LEASE_DIGITS + 1;
    struct lock_request *lock = call->ctx = memory_new(sizeof *lock + 2 * key_size);
    memcpy(mempcpy(lock->key, KEY_PREFIX, PREFIX_SIZE), name.data, size);
    lock->name = slice_of(lock->key + PREFIX_SIZE, size);
    lock->waiters_prefix = slice_of(lock->key, PREFIX_SIZE + size + 1);
    lock->waiter.key = slice_of(lock->key, lock->waiters_prefix.size + LEASE_DIGITS);
    lock->waiter.lower = lock->waiter.holder_key = slice_of(lock->key, PREFIX_SIZE + size);
    lock->waiter.upper =
        slice_prefix_end(lock->waiters_prefix, (unsigned char *)lock->key + key_size);
    return lock;
}

static void set_lease(struct lock_request *lock, uint64_t lease)
{
    lock->waiter.lease = lease;
    snprintf(lock->key + lock->waiters_prefix.size, LEASE_DIGITS + 1, "%016" PRIx64, lease);
}

static void read_holder(struct call *call, void (*finish)(struct call *))
{
    const struct lock_request *lock = call->ctx;
    call_get(call, lock->waiter.holder_key, 0, finish);
}

static void renew_lease(struct call *call, void (*finish)(struct call *))
{
    const struct lock_request *lock = call->ctx;
    call_keepalive(call, lock->waiter.lease, finish);
}

/* ---- POST /locks/{lock}: responses */

/* After read_holder. */
static void reply_locked(struct call *call)
{
    struct problem problem;
    struct failure failure = { .problem = &problem,
                               .outcome = OUTCOME_NOT_APPLIED,
                               .has_holder = call->op.err == OK,
                               .holder = call->op.get.item.value };
    problem_set(&problem, ERR_LOCK_HELD, "wait for it with ?wait=30s, or watch its key",
                call->replayed && !failure.has_holder
                    ? "the lease of this retried request has ended; use a new Idempotency-Key"
                    : "another client holds the lock, or is ahead in the queue");
    call_fail_with(call, &failure);
}

/* Like call_op_failed.  A request whose lease has ended has lost its place, or the lock.  After any
 * other failure, only a retry with an idempotency key could use the lease. */
static bool request_failed(struct call *call)
{
    const struct lock_waiter *waiter = call->ctx;
    bool can_retry = idempotency_is_given(&call->idempotency);
    if (call->op.err != OK && call->op.err != ERR_NO_LEASE && !can_retry)
        lock_queue_abandon(call, command_encode_end_lease(waiter->lease));
    if (call->op.err != ERR_NO_LEASE)
        return call_op_failed(call);
    read_holder(call, reply_locked);
    return true;
}

static void reply_acquired(struct call *call)
{
    const struct lock_request *lock = call->ctx;
    struct json out;
    if (request_failed(call))
        return;
    json_init_object(&out);
    json_bytes(&out, "lock", lock->name);
    json_u64(&out, "token", lock->token);
    json_id(&out, "lease", lock->waiter.lease);
    json_u64(&out, "ttl_ms", lock->waiter.ttl_ms);
    call_reply_object(call, 200, &out);
}

/* After read_holder.  True: that failed, or another copy of the request has acquired the lock; the
 * call is being answered. */
static bool is_settled(struct call *call)
{
    struct lock_request *lock = call->ctx;
    if (call->op.err == ERR_KEY_NOT_FOUND)
        return false;
    if (call_op_failed(call))
        return true;
    if (call->op.get.item.lease != lock->waiter.lease)
        return false;
    lock->token = call->op.get.item.create_revision;
    renew_lease(call, reply_acquired);
    return true;
}

static void reply_locked_unless_settled(struct call *call)
{
    if (!is_settled(call))
        reply_locked(call);
}

static void on_given_up(struct call *call)
{
    read_holder(call, reply_locked_unless_settled);
}

/* ---- POST /locks/{lock}: cancellation */

static void reply_cancelled(struct call *call)
{
    call_fail_err(call, ERR_OVERLOADED, "this connection is needed for other clients");
}

static void await_retry(struct call *call);

/* The lease is left to expire, since a later copy of the request may hold the lock with it. */
static void dequeue_unless_retried(struct call *call)
{
    struct lock_waiter *waiter = call->ctx;
    if (call->op.cancelled) { /* the connection was closed only now */
        await_retry(call);
        return;
    }
    lock_queue_abandon(call, lock_queue_encode_dequeue(waiter));
    reply_cancelled(call);
}

/* A client with an idempotency key may come back: its retry writes the waiter's key again. */
static void await_retry(struct call *call)
{
    struct lock_waiter *waiter = call->ctx;
    waiter->watch = (struct watch_cursor) { .lower = waiter->key, .keys_only = true };
    waiter->watch.next = kv_view_at(call_node(call)->revision);
    waiter->watch.upper = slice_of(waiter->key.data, waiter->key.size + 1);
    call->op.cancelled = false;
    call->parameters.timeout_ms = RECONNECT_MS;
    call_watch(call, &waiter->watch, dequeue_unless_retried);
}

/* ---- POST /locks/{lock}: acquiring */

/* The program of an attempt: two guards, two operations, a skip, and at most one more. */
enum { ATTEMPT_GUARDS = 2, ATTEMPT_THEN = 2, ATTEMPT_ELSE_AT = ATTEMPT_GUARDS + ATTEMPT_THEN + 1 };

static void on_attempted(struct call *call)
{
    struct lock_request *lock = call->ctx;
    const struct command_result *result = call->op.write.result;
    if (request_failed(call))
        return;
    bool has_waited = lock->waiter.position != 0;
    if (!result->otherwise) {
        lock->token = result->results[ATTEMPT_GUARDS].create_revision;
        if (has_waited)
            renew_lease(call, reply_acquired);
        else
            reply_acquired(call);
    } else if (lock->is_last_attempt) {
        call_write(call, command_encode_end_unused_lease(lock->waiter.lease), on_given_up);
    } else {
        if (!has_waited) {
            lock->waiter.position = result->results[ATTEMPT_ELSE_AT].create_revision;
            lock->waiter.written = result->results[ATTEMPT_ELSE_AT].revision;
        }
        lock_queue_wait(call);
    }
}

/* Acquires the lock if it is free and no waiter is ahead.  Otherwise the last attempt dequeues the
 * request, and the first one enqueues it. */
static void attempt(struct call *call)
{
    const struct lock_request *lock = call->ctx;
    const struct lock_waiter *waiter = &lock->waiter;
    const struct kv_op dequeue = { .type = KV_DELETE, .key = waiter->key };
    const struct kv_op enqueue = {
        .type = KV_SET, .key = waiter->key, .value = lock->value, .lease = waiter->lease
    };
    const struct kv_op ops[] = {
        /* if */
        { .type = KV_GUARD,
          .key = waiter->holder_key,
          .aspect = ASPECT_EXISTS,
          .relation = RELATION_EQ },
        { .type = KV_GUARD,
          .scope = SCOPE_PREFIX,
          .holds_if_empty = true,
          .key = lock->waiters_prefix,
          .aspect = ASPECT_CREATE_REVISION,
          .relation = RELATION_GTE,
          .number = waiter->position != 0 ? waiter->position : INT64_MAX },
        /* then */
        { .type = KV_SET, .key = waiter->holder_key, .value = lock->value, .lease = waiter->lease },
        dequeue,
        /* else */
        lock->is_last_attempt ? dequeue : enqueue,
    };
    bool has_else = lock->is_last_attempt || waiter->position == 0;
    call_write(call, command_encode_txn(ops, ATTEMPT_GUARDS, ATTEMPT_THEN, has_else), on_attempted);
}

static void attempt_unless_settled(struct call *call)
{
    if (!is_settled(call))
        attempt(call);
}

static void cancel(struct call *call)
{
    const struct lock_waiter *waiter = call->ctx;
    lock_queue_abandon(call, command_encode_end_lease(waiter->lease));
    read_holder(call, reply_locked);
}

static void on_waited(struct call *call, enum lock_wait_result result)
{
    struct lock_request *lock = call->ctx;
    lock->is_last_attempt = result == LOCK_TIMED_OUT;
    if (result == LOCK_FIRST || result == LOCK_TIMED_OUT)
        attempt(call);
    else if (result == LOCK_HELD)
        read_holder(call, attempt_unless_settled);
    else if (result == LOCK_FAILED)
        request_failed(call);
    else if (call->idempotency.key.size == 0) /* cancelled, and no retry can follow */
        cancel(call);
    else if (call->hung_up)
        await_retry(call);
    else
        reply_cancelled(call);
}

static void on_retry_renewed(struct call *call)
{
    if (!request_failed(call))
        read_holder(call, attempt_unless_settled);
}

static void on_lease_granted(struct call *call)
{
    if (call_op_failed(call))
        return;
    if (call->replayed) {
        set_lease(call->ctx, call->op.write.result->results[0].revision);
        renew_lease(call, on_retry_renewed);
    } else {
        attempt(call);
    }
}

static void grant_lease(struct call *call)
{
    struct lock_request *lock = call->ctx;
    const struct lease_info lease = { .id = random_id(), .ttl_ms = lock->waiter.ttl_ms };
    set_lease(lock, lease.id);
    call_write(call, command_encode_lease(&lease), on_lease_granted);
}

/* A request that does not wait costs no log entry while the lock is held. */
static void grant_lease_if_free(struct call *call)
{
    if (call->op.err == ERR_KEY_NOT_FOUND)
        grant_lease(call);
    else if (!call_op_failed(call))
        reply_locked(call);
}

/* The client cannot withdraw its request any more.  A 403 names the one permission that covers all
 * steps, instead of the one that this step lacked. */
static void on_denied(struct call *call)
{
    const struct lock_waiter *waiter = call->ctx;
    char needed[AUTH_WHY_MAX + 1];
    auth_describe_prefix(ACCESS_WRITE, waiter->holder_key, needed);
    if (call->op.err == ERR_FORBIDDEN)
        op_set_why(&call->op, needed);
    if (waiter->lease == 0)
        return;
    if (!idempotency_is_given(&call->idempotency))
        lock_queue_abandon(call, command_encode_end_lease(waiter->lease));
    else if (waiter->position != 0) /* another copy may hold the lock with the lease */
        lock_queue_abandon(call, lock_queue_encode_dequeue(waiter));
    else
        lock_queue_abandon(call, command_encode_end_unused_lease(waiter->lease));
}

void lock_take(struct call *call)
{
    const struct parameters *parameters = &call->parameters;
    struct slice value = slice_of("", 0), body = http_request_body(call->http);
    struct problem problem;
    struct cJSON *tree = NULL;
    struct lock_request *lock = lock_request_new(call);
    if (lock == NULL)
        return;
    if ((body.size > 0 && !json_read_value(body, &tree, &value, &problem)) ||
        !kv_request_fits(call, "the value has", value.size, &problem)) {
        call_fail(call, &problem);
    } else if (value.size > LOCK_VALUE_MAX) {
        call_reject(call, ERR_TOO_LARGE, "store it in a key of its own",
                    "the value has %zu bytes; at most %d are allowed for a lock", value.size,
                    LOCK_VALUE_MAX);
    } else {
        call->ctx_data = memory_new(value.size + 1);
        slice_copy(call->ctx_data, value);
        lock->value = slice_of(call->ctx_data, value.size);
        lock->waiter.ttl_ms = parameters->ttl_ms != 0 ? parameters->ttl_ms : LOCK_TTL_MS;
        lock->waiter.deadline_ms = call_now_ms(call) + parameters->wait_ms;
        lock->waiter.timeout_ms = parameters->timeout_ms;
        lock->waiter.done = on_waited;
        call->on_denied = on_denied;
        lock->is_last_attempt = parameters->wait_ms == 0;
        if (lock->is_last_attempt && !idempotency_is_given(&call->idempotency))
            read_holder(call, grant_lease_if_free);
        else
            grant_lease(call);
    }
    json_free(tree);
}

/* ---- GET /locks/{lock} */

static int by_position(const void *a, const void *b)
{
    const struct kv_item *left = a, *right = b;
    return (left->create_revision > right->create_revision) -
           (left->create_revision < right->create_revision);
}

static void write_waiters(struct json *out, const struct kv_page *page, size_t at)
{
    struct kv_item *waiters = memory_new(PAGE_KEYS_MAX * sizeof *waiters);
    size_t n = 0;
    while (n < PAGE_KEYS_MAX && kv_page_next(page, &at, &waiters[n]))
        n++;
    qsort(waiters, n, sizeof *waiters, by_position);
    json_open(out, "waiters", '[');
    for (size_t i = 0; i < n; i++) {
        json_open(out, NULL, '{');
        json_bytes(out, "value", waiters[i].value);
        json_u64(out, "since_revision", waiters[i].create_revision);
        json_close(out, '}');
    }
    json_close(out, ']');
    free(waiters);
}

static void reply_state(struct call *call)
{
    const struct lock_request *lock = call->ctx;
    const struct kv_page *page = &call->op.list.page.items;
    struct kv_item first;
    struct json out;
    size_t at = 0;
    if (call_op_failed(call))
        return;
    bool held = kv_page_next(page, &at, &first) && slice_equal(first.key, lock->waiter.holder_key);
    json_init_object(&out);
    json_bytes(&out, "lock", lock->name);
    json_bool(&out, "held", held);
    if (held) {
        json_bytes(&out, "value", first.value);
        json_u64(&out, "token", first.create_revision);
    }
    write_waiters(&out, page, held ? at : 0);
    call_reply_object(call, 200, &out);
}

void lock_get(struct call *call)
{
    if (lock_request_new(call) != NULL)
        lock_queue_list(call, false, reply_state);
}

/* ---- DELETE /locks/{lock}?lease= */

static void reply_released(struct call *call)
{
    const struct lock_request *lock = call->ctx;
    struct json out;
    if (call_op_failed(call))
        return;
    json_init_object(&out);
    json_bytes(&out, "lock", lock->name);
    json_u64(&out, "revision", call->op.write.result->revision);
    call_reply_object(call, 200, &out);
}

static void release_if_held(struct call *call)
{
    if (call->op.err != OK && call->op.err != ERR_KEY_NOT_FOUND) {
        call_fail_op(call);
    } else if (call->op.err == OK && call->op.get.item.lease == call->parameters.lease) {
        call_write(call, command_encode_end_lease(call->parameters.lease), reply_released);
    } else if (idempotency_is_given(&call->idempotency)) {
        /* An earlier copy may have released it.  Ending a lease that was never granted changes
         * nothing, and returns the stored response if there is one. */
        call_write(call, command_encode_end_lease(random_id()), reply_released);
    } else {
        call_fail_err(call, ERR_NO_LEASE, "this lease does not hold the lock; it may have expired");
    }
}

void lock_release(struct call *call)
{
    if (lock_request_new(call) == NULL)
        return;
    if (call->parameters.lease == 0)
        call_fail_err(call, ERR_BAD_REQUEST,
                      "parameter \"lease\" is missing: the lease that POST /locks/{lock} returned");
    else
        read_holder(call, release_if_held);
}
