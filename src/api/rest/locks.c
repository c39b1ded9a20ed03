/* locks.c - the handlers of /locks, which take, show and release a lock.
 *
 * POST /locks/{lock} grants a new lease, and adds an entry to the lock's queue (lock_queue.h).  The
 * entry is a key with that lease.  Its create revision orders the queue, and is also the lock's
 * fencing token.  This node renews the lease while the client waits.  If the node dies, the lease
 * expires and the queue moves on.
 *
 * With ?poll=, the client proves that it is alive instead: the node renews the lease only when a
 * request arrives.  A later poll names the lease in ?resume=, and needs no log entry.  Any client
 * can name any lease there, so the node never ends that lease with its own authority.
 *
 * With ?limit=N, the N oldest entries hold the lock, which makes it a semaphore.  N is not stored,
 * so a client must also pass ?limit=N to GET /locks/{lock}.
 *
 * Requests with the same Idempotency-Key share one lease and one entry, so that a retry keeps the
 * client's place in the queue.  After an error, the node usually revokes the request's lease, which
 * deletes the entry.  But it spares a shared lease that has an entry, because a retry may need
 * both.
 *
 * To give up its place, a client repeats its request with the same Idempotency-Key, but without
 * ?wait=.  The client then gets the lock if its turn has come, and otherwise its entry is
 * removed. */
#include <admission/new_credentials.h>
#include <api/api.h>
#include <api/call.h>
#include <api/lock_queue.h>
#include <api/parameters.h>
#include <api/problem.h>
#include <api/respond.h>
#include <api/rest/handlers.h>
#include <api/rest/json_reader.h>
#include <api/rest/kv.h>
#include <auth/auth.h>
#include <auth/missing_permission.h>
#include <base/blob.h>
#include <base/encoding/json.h>
#include <base/encoding/lock_key.h>
#include <base/err.h>
#include <base/limits.h>
#include <base/slice.h>
#include <http/http.h>
#include <node/op.h>
#include <wire/command/command_idempotency.h>
#include <wire/command/command_lease.h>
#include <wire/command/command_result.h>
#include <wire/kv.h>

#include <cjson/cJSON.h>
#include <string.h>

enum {
    LOCK_TTL_MS = 15 * 1000,
    /* A client that disconnects keeps its place in the queue for this long, if it has an
     * idempotency key to retry with. */
    RECONNECT_GRACE_MS = 1000,
};

struct lock_request {
    struct lock_waiter waiter;
    struct slice value;
    bool has_lost_place; /* The client's key or lease has ended while the client waited. */
    size_t n_read, n_oldest, oldest_max;
    /* The `n_oldest` oldest entries of the lock's queue, oldest first.  The first `waiter.limit`
     * entries hold the lock, and the others wait. */
    struct candidate {
        uint64_t position; /* The create revision of the entry's key. */
        uint64_t lease;
    } oldest[];
};

/* Allocates the handler's state for the lock in the request's path, with space for `oldest_max`
 * candidates.  If the lock's name is invalid, sends the error response and returns NULL. */
static struct lock_request *lock_request_new(struct call *call, size_t oldest_max)
{
    struct slice name = call_path_rest(call);
    size_t size = name.size;
    if (size == 0 || size > LOCK_NAME_MAX || memchr(name.data, '\0', size) != NULL) {
        call_reject(call, ERR_BAD_REQUEST, "",
                    "a lock name must have 1 to %d bytes and must not contain NUL", LOCK_NAME_MAX);
        return NULL;
    }
    struct lock_request *lock =
        lock_queue_new_waiter(call, sizeof *lock + oldest_max * sizeof *lock->oldest, name);
    lock->oldest_max = oldest_max;
    return lock;
}

/* Called for each key in the lock's queue.  If the key is among the `oldest_max` oldest seen so
 * far, inserts it into the sorted array lock->oldest. */
static void keep_oldest(struct lock_waiter *waiter, const struct kv_item *item)
{
    struct lock_request *lock = (struct lock_request *)waiter;
    if (lock->n_oldest < lock->oldest_max)
        lock->n_oldest++;
    else if (item->create_revision > lock->oldest[lock->n_oldest - 1].position)
        return;
    size_t i = lock->n_oldest - 1;
    for (; i > 0 && lock->oldest[i - 1].position > item->create_revision; i--)
        lock->oldest[i] = lock->oldest[i - 1];
    lock->oldest[i] = (struct candidate){ item->create_revision, lock_key_lease(item->key) };
}

/* Reads the queue entry of the client whose lease is `lease`, and then calls `finish`.  It reads at
 * `revision`, or at the latest revision if `revision` is 0. */
static void read_candidate(struct call *call, uint64_t lease, uint64_t revision,
                           void (*finish)(struct call *))
{
    call_prepare(call, OP_GET)->get.key = lock_queue_key(call->ctx, lease);
    if (revision != 0)
        op_read_at(&call->op, kv_view_at(revision));
    call_submit_op(call, finish);
}

/* ---- POST /locks/{lock}: refusing the lock */

static bool is_resumed(const struct call *call)
{
    return call->parameters.resume != 0;
}

static void reply_locked(struct call *call)
{
    const struct lock_request *lock = call->ctx;
    struct problem problem;
    struct failure failure = { .problem = &problem, .outcome = OUTCOME_NOT_APPLIED };
    failure.has_holder = call->op.type == OP_GET && call->op.err == OK;
    if (failure.has_holder)
        failure.holder = call->op.get.item.value;
    /* A retry also finds its lease gone if the first attempt was refused. */
    bool has_lost_place = lock->has_lost_place && !(call->replayed && failure.has_holder);
    problem_set(&problem, ERR_LOCK_HELD,
                has_lost_place || call->parameters.wait_ms != 0 || is_resumed(call)
                    ? "begin again, without any ?resume= or Idempotency-Key of this request"
                    : "wait for it with ?wait=30s",
                has_lost_place ? "this request has lost its place in the queue, because its lease "
                                 "has ended or its key was deleted"
                               : "another client holds the lock, or is ahead in the queue");
    call_fail_with(call, &failure);
}

static void read_holder(struct call *call)
{
    const struct lock_request *lock = call->ctx;
    if (call->op.err == OK && lock->n_oldest > 0)
        read_candidate(call, lock->oldest[0].lease, call->op.read.seen_revision, reply_locked);
    else
        reply_locked(call);
}

/* Fails the request with ERR_LOCK_HELD.  First reads the lock's queue and the value that the holder
 * has stored, so that the error can name the holder. */
static void refuse(struct call *call)
{
    /* The client has already left the lock's queue.  So clear `on_denied`, which would try to
     * remove the client again if the read of the queue below is denied. */
    call->on_denied = NULL;
    ((struct lock_request *)call->ctx)->n_oldest = 0;
    lock_queue_scan(call, keep_oldest, read_holder);
}

/* Ends the lease that was created for this lock request, in the background, and returns true.  But
 * all requests with the same idempotency key share one lease, and so do all polls.  For those, does
 * nothing and returns false. */
static bool end_unshared_lease(struct call *call)
{
    const struct lock_waiter *waiter = call->ctx;
    if (call->idempotency.key.size > 0 || is_resumed(call))
        return false;
    lock_queue_clean_up(call, command_encode_end_lease(waiter->lease));
    return true;
}

static void fail(struct call *call)
{
    struct lock_request *lock = call->ctx;
    lock->has_lost_place = call->op.err == ERR_NO_LEASE || call->op.err == ERR_KEY_NOT_FOUND;
    if (lock->has_lost_place) {
        refuse(call);
    } else {
        end_unshared_lease(call);
        call_fail_op(call);
    }
}

/* ---- POST /locks/{lock}: losing the connection during the wait */

#define CANCELLED "this connection is needed for other clients"

static void await_retry(struct call *call);

/* Runs at the end of the time for which a disconnected client keeps its place in the queue.
 * Removes the client's key unless the client has retried.  It does not revoke the client's lease,
 * because the client may still retry later with the same lease. */
static void dequeue_unless_retried(struct call *call)
{
    if (call->op.cancelled) {
        /* The wait for the retry was cut short, for example because this node is short of resources
         * (evict_calls.c).  The client may still retry, so keep its key and wait again. */
        await_retry(call);
        return;
    }
    lock_queue_abandon(call);
    call_fail_err(call, ERR_OVERLOADED, CANCELLED);
}

/* A client has disconnected while it waited for a lock.  It may reconnect and repeat its request,
 * so keep its place in the lock's queue for up to RECONNECT_GRACE_MS.  That place is the key
 * `waiter->key`.  The repeated request writes this key again, so a watch on the key shows whether
 * the client is back. */
static void await_retry(struct call *call)
{
    struct lock_waiter *waiter = call->ctx;
    waiter->watch = (struct watch_cursor){ .lower = waiter->key, .keys_only = true };
    waiter->watch.next = kv_view_at(call_node_status(call)->revision);
    waiter->watch.upper = slice_of(waiter->key.data, waiter->key.size + 1);
    call->op.cancelled = false;
    call->parameters.timeout_ms = RECONNECT_GRACE_MS;
    call_watch(call, &waiter->watch, dequeue_unless_retried);
}

/* ---- POST /locks/{lock}: acquiring the lock */

static void reply_acquired(struct call *call)
{
    const struct lock_waiter *waiter = call->ctx;
    struct json out;
    json_init_object(&out);
    json_bytes(&out, "lock", waiter->name);
    json_bytes(&out, "key", waiter->key);
    json_u64(&out, "token", waiter->position);
    json_id(&out, "lease", waiter->lease);
    json_u64(&out, "ttl_ms", waiter->ttl_ms);
    call_reply_object(call, 200, &out);
}

static void on_waited(struct call *call, enum lock_wait_result result)
{
    struct lock_request *lock = call->ctx;
    const struct lock_waiter *waiter = &lock->waiter;
    lock->has_lost_place = result == LOCK_REMOVED;
    if (result == LOCK_ACQUIRED)
        reply_acquired(call);
    else if (result == LOCK_GAVE_UP || result == LOCK_REMOVED)
        call_write(call, command_encode_end_unused_lease(waiter->lease), refuse);
    else if (result == LOCK_STILL_QUEUED)
        call_reply_still_waiting(call, waiter->lease);
    else if (result == LOCK_FAILED)
        fail(call);
    else if (end_unshared_lease(call))
        refuse(call);
    else if (call->hung_up && !is_resumed(call))
        await_retry(call);
    else
        call_fail_err(call, ERR_OVERLOADED, CANCELLED);
}

static void enqueue(struct call *call)
{
    const struct lock_request *lock = call->ctx;
    if (call->op.err == OK)
        lock_queue_enter(call, lock->value);
    else
        fail(call);
}

static void on_lease_granted(struct call *call)
{
    struct lock_waiter *waiter = call->ctx;
    if (call_op_failed(call))
        return;
    waiter->lease = call->op.write.result->results[0].lease_id;
    if (call->replayed)
        call_keepalive(call, waiter->lease, enqueue);
    else
        enqueue(call);
}

static void grant_lease(struct call *call)
{
    const struct lock_waiter *waiter = call->ctx;
    const struct lease_info lease = { .id = random_id(), .ttl_ms = waiter->ttl_ms };
    call_write(call, command_encode_lease(&lease), on_lease_granted);
}

static void on_own_key_read(struct call *call)
{
    if (call->op.err == OK)
        lock_queue_resume(call, call->op.get.item.create_revision);
    else
        fail(call);
}

static void on_resumed_lease_renewed(struct call *call)
{
    struct lock_waiter *waiter = call->ctx;
    if (call->op.err != OK) {
        fail(call);
        return;
    }
    waiter->ttl_ms = call->op.keepalive.ttl_ms;
    read_candidate(call, waiter->lease, 0, on_own_key_read);
}

static void resume(struct call *call)
{
    struct lock_waiter *waiter = call->ctx;
    /* The idempotency key belongs to the write that has granted the lease. */
    call->idempotency = (struct idempotency){ 0 };
    waiter->lease = call->parameters.resume;
    call_keepalive(call, waiter->lease, on_resumed_lease_renewed);
}

/* Runs after the lock's holders and waiters have been listed.  If the lock is free, creates a lease
 * as the first step of taking the lock.  Not used for a request with ?wait=, which queues anyway,
 * or with an Idempotency-Key, whose earlier attempt may be the holder. */
static void grant_lease_if_free(struct call *call)
{
    const struct lock_request *lock = call->ctx;
    /* The lock admits `limit` holders.  If the queue already has that many entries, other clients
     * hold the lock, and read_holder fails the request with an error that names the holder.
     * Nothing is written to the Raft log. */
    if (lock->n_oldest >= lock->waiter.limit)
        read_holder(call);
    else if (!call_op_failed(call))
        grant_lease(call);
}

/* Called if access is denied at any step of taking the lock.  The attempt may already have created
 * a key or a lease.  The client may not be permitted to remove them, so the server does. */
static void on_denied(struct call *call)
{
    const struct lock_waiter *waiter = call->ctx;
    char needed[MISSING_PERMISSION_MAX + 1];
    /* Whichever step was denied, the 403's message says that write access to the lock's prefix is
     * needed.  That one permission is enough for all steps. */
    auth_describe_prefix(ACCESS_WRITE, waiter->prefix, needed);
    if (call->op.err == ERR_FORBIDDEN)
        op_set_why(&call->op, needed);
    if (waiter->lease == 0 || is_resumed(call) || end_unshared_lease(call))
        return;
    if (waiter->position != 0)
        lock_queue_abandon(call);
    else
        lock_queue_clean_up(call, command_encode_end_unused_lease(waiter->lease));
}

void lock_take(struct call *call)
{
    const struct parameters *parameters = &call->parameters;
    struct slice value = slice_of("", 0), body = http_request_body(call->http);
    struct problem problem;
    struct cJSON *tree = NULL;
    struct lock_request *lock = lock_request_new(call, parameters->holders);
    if (lock == NULL)
        return;
    uint64_t ttl_ms = parameters->ttl_ms != 0 ? parameters->ttl_ms : LOCK_TTL_MS;
    if ((!json_is_empty(body) && !json_read_value(body, true, &tree, &value, &problem)) ||
        !kv_request_fits(call, "the value has", value.size, &problem)) {
        call_fail(call, &problem);
    } else if (parameters->poll_ms >= ttl_ms) {
        call_reject(call, ERR_BAD_REQUEST, "a third of the ttl is a good choice",
                    "parameter \"poll\" must be shorter than the lock's ttl");
    } else {
        call->ctx_data = memory_new(value.size + 1);
        slice_copy(call->ctx_data, value);
        lock->value = slice_of(call->ctx_data, value.size);
        lock->waiter.limit = parameters->holders;
        lock->waiter.ttl_ms = ttl_ms;
        lock->waiter.deadline_ms = call_now_ms(call) + parameters->wait_ms;
        if (parameters->poll_ms != 0)
            lock->waiter.poll_end_ms = call_now_ms(call) + parameters->poll_ms;
        lock->waiter.done = on_waited;
        call->on_denied = on_denied;
        if (is_resumed(call))
            resume(call);
        else if (parameters->wait_ms == 0 && !idempotency_is_given(&call->idempotency))
            lock_queue_scan(call, keep_oldest, grant_lease_if_free);
        else
            grant_lease(call);
    }
    cJSON_Delete(tree);
}

/* ---- GET /locks/{lock} */

/* Describes one holder of the lock in JSON.  `item` is the holder's key in the lock's queue. */
static void write_holder(struct json *out, const struct kv_item *item)
{
    json_bytes(out, "value", item->value);
    json_bytes(out, "key", item->key);
    json_u64(out, "token", item->create_revision);
    json_id(out, "lease", lock_key_lease(item->key));
}

static void reply_state(struct call *call)
{
    const struct lock_request *lock = call->ctx;
    struct kv_item item;
    struct json out;
    size_t at = 0;
    json_init_object(&out);
    json_bytes(&out, "lock", lock->waiter.name);
    json_bool(&out, "held", lock->n_oldest > 0);
    if (encoded_items_next(&lock->waiter.items, &at, &item))
        write_holder(&out, &item);
    if (call->parameters.holders > 1) {
        json_open(&out, "other_holders", '[');
        for (uint32_t n = 1;
             n < call->parameters.holders && encoded_items_next(&lock->waiter.items, &at, &item);
             n++) {
            json_open(&out, NULL, '{');
            write_holder(&out, &item);
            json_close(&out, '}');
        }
        json_close(&out, ']');
    }
    json_open(&out, "waiters", '[');
    while (encoded_items_next(&lock->waiter.items, &at, &item)) {
        json_open(&out, NULL, '{');
        json_bytes(&out, "value", item.value);
        json_u64(&out, "since_revision", item.create_revision);
        json_close(&out, '}');
    }
    json_close(&out, ']');
    call_reply_object(call, 200, &out);
}

/* Reads the value of each queue entry in `lock->oldest`, and then sends the response.  The values
 * are read one at a time, with this function as the callback of each read.  A single list request
 * with values would be simpler, but would also read the values of other keys that happen to start
 * with the lock's prefix. */
static void read_values(struct call *call)
{
    struct lock_request *lock = call->ctx;
    if (call_op_failed(call))
        return;
    if (call->op.type == OP_GET) {
        call->op.get.item.key = call->op.get.key;
        encoded_items_add(&lock->waiter.items, &call->op.get.item);
    }
    if (lock->n_read == lock->n_oldest || lock->waiter.items.size >= PAGE_BYTES_MAX) {
        reply_state(call);
        return;
    }
    uint64_t lease = lock->oldest[lock->n_read].lease;
    lock->n_read++;
    read_candidate(call, lease, call->op.read.seen_revision, read_values);
}

void lock_get(struct call *call)
{
    if (lock_request_new(call, PAGE_KEYS_MAX) != NULL)
        lock_queue_scan(call, keep_oldest, read_values);
}

/* ---- DELETE /locks/{lock}?lease= */

static void fail_not_held(struct call *call)
{
    call_fail_err(call, ERR_NO_LEASE, "this lease does not hold the lock; it may have expired");
}

static void reply_released(struct call *call)
{
    const struct lock_waiter *waiter = call->ctx;
    struct json out;
    if (call_op_failed(call))
        return;
    if (call->op.write.result->otherwise) {
        fail_not_held(call);
        return;
    }
    /* The lock is released, so end its lease, unless keys are still attached to the lease.  For
     * example, an etcd session may hold other locks with the same lease. */
    if (!call->replayed)
        lock_queue_clean_up(call, command_encode_end_unused_lease(call->parameters.lease));
    json_init_object(&out);
    json_bytes(&out, "lock", waiter->name);
    json_u64(&out, "revision", call->op.write.result->revision);
    call_reply_object(call, 200, &out);
}

/* Releases a lock by deleting the client's key from the lock's queue.  This is the callback of a
 * read of that key, whose result is in call->op.
 *
 * If the key is missing, but the request carries an Idempotency-Key, an earlier attempt may have
 * released the lock already.  The delete is then submitted anyway, so that the client gets the
 * stored response of that attempt. */
static void release_if_held(struct call *call)
{
    if (call->op.err != OK && call->op.err != ERR_KEY_NOT_FOUND)
        call_fail_op(call);
    else if (call->op.err == OK || idempotency_is_given(&call->idempotency))
        lock_queue_remove(call, call->parameters.lease, reply_released);
    else
        fail_not_held(call);
}

void lock_release(struct call *call)
{
    if (lock_request_new(call, 0) == NULL)
        return;
    if (call->parameters.lease == 0)
        call_fail_err(call, ERR_BAD_REQUEST,
                      "parameter \"lease\" is missing: the lease that POST /locks/{lock} returned");
    else
        read_candidate(call, call->parameters.lease, 0, release_if_held);
}
