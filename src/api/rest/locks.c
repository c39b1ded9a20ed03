/* locks.c - the handlers of POST and DELETE /locks/{lock}, which take and release a lock.
 *
 * POST grants a new lease, and adds an entry to the lock's queue (lock_queue.h).  The entry's
 * create revision is the fencing token, and the lease's id records the client's ?limit=.  This node
 * renews the lease while the client waits.  If the node dies, the lease expires and the queue moves
 * on.
 *
 * With ?poll=, the client proves that it is alive instead: the node renews the lease only when a
 * request arrives.  A later poll names the lease in ?resume=, and needs no log entry.  Any client
 * can name any lease there, so the node never ends that lease with its own authority.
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
#include <api/rest/lock_name.h>
#include <auth/auth.h>
#include <auth/missing_permission.h>
#include <base/blob.h>
#include <base/encoding/json.h>
#include <base/encoding/lock_key.h>
#include <base/err.h>
#include <base/slice.h>
#include <http/http.h>
#include <node/lock_turn.h>
#include <node/op.h>
#include <wire/command/command_idempotency.h>
#include <wire/command/command_lease.h>
#include <wire/command/command_program.h>
#include <wire/command/command_result.h>
#include <wire/kv.h>

#include <cjson/cJSON.h>
#include <string.h>

enum { LOCK_TTL_MS = 15 * 1000 };

struct lock_request {
    struct lock_waiter waiter;
    /* True until a request without ?wait= and without an Idempotency-Key has found the lock free.
     * So a loop of refused tries writes nothing to the log. */
    bool is_only_looking;
    bool has_lost_place; /* The client's key or lease has ended while the client waited. */
    uint64_t granted[2]; /* The ids that this request has proposed for its lease. */
    struct watch_cursor retry_watch;
};

static void enter_with_new_lease(struct call *call);

static bool is_resumed(const struct call *call)
{
    return call->parameters.resume != 0;
}

/* ---- POST: refusing the lock */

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
    struct lock_request *lock = call->ctx;
    const struct lock_turn *turn = &lock->waiter.turn;
    bool is_known = call->op.err == OK && turn->state != TURN_UNKNOWN;
    if (lock->is_only_looking && call_op_failed(call))
        return;
    if (lock->is_only_looking && turn->state != TURN_WAITING) {
        enter_with_new_lease(call);
    } else if (is_known && turn->holder_lease != 0) {
        call_prepare(call, OP_GET)->get.key = lock_queue_key(&lock->waiter, turn->holder_lease);
        call_submit_stale(call, reply_locked);
    } else {
        reply_locked(call);
    }
}

static void find_holder(struct call *call)
{
    if (call->op.err == OK)
        lock_queue_peek(call, read_holder);
    else
        read_holder(call);
}

/* Fails the request with ERR_LOCK_HELD, and names the holder in the latest state.  A request that
 * is only looking takes the lock instead, if that state shows it as free. */
static void refuse(struct call *call)
{
    /* A client that has left the queue must not be removed again if a read is denied. */
    if (!((struct lock_request *)call->ctx)->is_only_looking)
        call->on_denied = NULL;
    call_submit(call, OP_BARRIER, find_holder);
}

/* ---- POST: failures */

/* Ends the lease that was created for this lock request, in the background, and returns true.  But
 * all requests with the same idempotency key share one lease, and so do all polls.  For those, does
 * nothing and returns false. */
static bool end_unshared_lease(struct call *call)
{
    const struct lock_waiter *waiter = call->ctx;
    if (call->idempotency.key.size > 0 || is_resumed(call))
        return false;
    lock_queue_clean_up(call, command_encode_end_lease(waiter->turn.lease));
    return true;
}

/* Returns true if there is nothing to clean up, because the node has turned away the first write
 * of the request.  The grant has most likely shared that fate, and otherwise the lease expires.
 * But a hang-up cancels only the put. */
static bool was_turned_away(const struct call *call)
{
    const struct lock_waiter *waiter = call->ctx;
    return waiter->turn.lease == 0 ||
           (waiter->turn.position == 0 && call->op.outcome == OUTCOME_NOT_APPLIED &&
            op_write_result(&call->op) == NULL && call->op.err != ERR_NO_SPACE && !call->hung_up);
}

static void fail(struct call *call)
{
    struct lock_request *lock = call->ctx;
    lock->has_lost_place = call->op.err == ERR_NO_LEASE || call->op.err == ERR_KEY_NOT_FOUND;
    if (lock->has_lost_place) {
        refuse(call);
        return;
    }
    if (!was_turned_away(call))
        end_unshared_lease(call);
    call_fail_op(call);
}

/* Called if access is denied at any step of taking the lock.  The attempt may already have created
 * a key or a lease.  The client may not be permitted to remove them, so the server does. */
static void on_denied(struct call *call)
{
    const struct lock_waiter *waiter = call->ctx;
    char needed[MISSING_PERMISSION_MAX + 1];
    /* Whichever step was denied, the 403's message says that write access to the lock's prefix is
     * needed.  That one permission is enough for all steps. */
    auth_describe_prefix(ACCESS_WRITE, waiter->turn.prefix, needed);
    if (call->op.err == ERR_FORBIDDEN)
        op_set_why(&call->op, needed);
    if (was_turned_away(call) || is_resumed(call) || end_unshared_lease(call))
        return;
    if (waiter->turn.position != 0)
        lock_queue_abandon(call);
    else
        lock_queue_clean_up(call, command_encode_end_unused_lease(waiter->turn.lease));
}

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
    call_fail_cancelled(call);
}

/* A client has disconnected while it waited.  It may repeat its request, so keep its place for
 * LOCK_RETRY_GRACE_MS.  The repeated request writes the key again, which a watch shows. */
static void await_retry(struct call *call)
{
    struct lock_request *lock = call->ctx;
    struct slice key = lock->waiter.turn.key;
    lock->retry_watch = (struct watch_cursor){ .lower = key,
                                               .upper = slice_of(key.data, key.size + 1),
                                               .next = kv_view_at(call_node_status(call)->revision),
                                               .keys_only = true };
    call->op.cancelled = false;
    call->parameters.timeout_ms = LOCK_RETRY_GRACE_MS;
    call_watch(call, &lock->retry_watch, dequeue_unless_retried);
}

/* ---- POST: entering the queue
 *
 * The grant of the lease and the put of the key are two log entries that travel together, and the
 * request waits only for the put.  The grant carries the Idempotency-Key.  If the put finds no
 * lease, it has changed nothing.  Then the grant was a retry, or has failed or been overtaken, and
 * the request takes the two steps one after the other. */

static struct blob *encode_new_lease(struct lock_request *lock, size_t attempt)
{
    struct lock_turn *turn = &lock->waiter.turn;
    turn->lease = lock->granted[attempt] =
        lock_lease_id(lock->waiter.name, turn->limit, random_id());
    return command_encode_lease(
        &(struct lease_info){ .id = turn->lease, .ttl_ms = lock->waiter.ttl_ms });
}

static void enter_with_new_lease(struct call *call)
{
    struct lock_request *lock = call->ctx;
    lock->is_only_looking = false;
    lock->waiter.has_new_lease = true;
    struct call *grant = call_new_companion(call, encode_new_lease(lock, 0), true);
    grant->op.write.precedes_read = true;
    call_submit_op(grant, call_end);
    lock_queue_enter(call);
}

static void enter_with_granted_lease(struct call *call)
{
    if (call->op.err == OK)
        lock_queue_enter(call);
    else
        fail(call);
}

static void on_lease_granted(struct call *call)
{
    struct lock_request *lock = call->ctx;
    if (call_op_failed(call))
        return;
    const struct kv_result *grant = &call->op.write.result->results[0];
    lock->waiter.turn.lease = grant->lease_id;
    call->replayed = grant->lease_id != lock->granted[0] && grant->lease_id != lock->granted[1];
    lock->waiter.is_retry = call->replayed;
    lock->has_lost_place = !grant->created; /* By chance, another client has the same id. */
    if (lock->has_lost_place)
        refuse(call);
    else if (call->replayed)
        call_keepalive(call, grant->lease_id, enter_with_granted_lease);
    else
        enter_with_granted_lease(call);
}

/* Returns true if the first put may have failed only because its lease was not the request's.  A
 * retry needs no space for its key, and may have written that key first. */
static bool must_grant_first(const struct call *call)
{
    const struct lock_waiter *waiter = call->ctx;
    enum err err = call->op.err;
    return waiter->has_new_lease && waiter->turn.position == 0 &&
           (err == ERR_NO_LEASE || err == ERR_CONDITION_FAILED ||
            ((err == ERR_NO_SPACE || err == ERR_CLUSTER_QUOTA || err == ERR_QUOTA_EXCEEDED) &&
             call->idempotency.key.size > 0));
}

static void grant_first(struct call *call)
{
    struct lock_request *lock = call->ctx;
    if (call->idempotency.key.size == 0)
        lock_queue_clean_up(call, command_encode_end_unused_lease(lock->granted[0]));
    lock->waiter.has_new_lease = call->idempotency_sent = false;
    /* The id is new, so that a first grant that comes late cannot revive an ended lease. */
    call_write(call, encode_new_lease(lock, 1), on_lease_granted);
}

/* Returns true if the first put may still be applied, under a lease that a retry may need. */
static bool leaves_unconfirmed_put(const struct call *call)
{
    const struct lock_waiter *waiter = call->ctx;
    return waiter->has_new_lease && waiter->turn.position == 0 && call->idempotency.key.size > 0 &&
           call->op.outcome != OUTCOME_NOT_APPLIED && op_write_result(&call->op) == NULL;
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
    call_prepare(call, OP_GET)->get.key = lock_queue_key(waiter, waiter->turn.lease);
    call_submit_op(call, on_own_key_read);
}

static void resume(struct call *call)
{
    struct lock_waiter *waiter = call->ctx;
    /* The idempotency key belongs to the write that has granted the lease. */
    call->idempotency = (struct idempotency){ 0 };
    waiter->turn.lease = call->parameters.resume;
    call_keepalive(call, waiter->turn.lease, on_resumed_lease_renewed);
}

/* The lock that seems free in this node's state is taken without asking the leader first. */
static void on_looked(struct call *call)
{
    const struct lock_waiter *waiter = call->ctx;
    if (call->op.err == OK && waiter->turn.state == TURN_WAITING)
        refuse(call);
    else
        read_holder(call);
}

static void reply_acquired(struct call *call)
{
    const struct lock_waiter *waiter = call->ctx;
    struct json out;
    json_init_object(&out);
    json_bytes(&out, "lock", waiter->name);
    json_bytes(&out, "key", waiter->turn.key);
    json_u64(&out, "token", waiter->turn.position);
    json_id(&out, "lease", waiter->turn.lease);
    json_u64(&out, "ttl_ms", waiter->ttl_ms);
    call_reply_object(call, 200, &out);
}

static void on_waited(struct call *call, enum lock_wait_result result)
{
    struct lock_request *lock = call->ctx;
    const struct lock_waiter *waiter = &lock->waiter;
    lock->has_lost_place = result == LOCK_REMOVED;
    /* A client that has left before there was a leader has no place to keep. */
    if (result == LOCK_CANCELLED && call->op.err == ERR_NO_LEADER && waiter->turn.position == 0)
        result = LOCK_FAILED;
    if (leaves_unconfirmed_put(call))
        lock_queue_abandon_unconfirmed(call);
    if (result == LOCK_ACQUIRED)
        reply_acquired(call);
    else if (result == LOCK_GAVE_UP || result == LOCK_REMOVED)
        call_write(call, command_encode_end_unused_lease(waiter->turn.lease), refuse);
    else if (result == LOCK_STILL_QUEUED)
        call_reply_still_waiting(call, waiter->turn.lease);
    else if (result == LOCK_FAILED && must_grant_first(call))
        grant_first(call);
    else if (result == LOCK_FAILED)
        fail(call);
    else if (!end_unshared_lease(call) && call->hung_up && !is_resumed(call))
        await_retry(call);
    else
        call_fail_cancelled(call);
}

void lock_take(struct call *call)
{
    const struct parameters *parameters = &call->parameters;
    struct slice value = slice_of("", 0), body = http_request_body(call->http);
    struct problem problem;
    struct cJSON *tree = NULL;
    if (!lock_name_check(call))
        return;
    uint32_t recorded = lock_lease_limit(call_path_rest(call), parameters->resume);
    struct lock_request *lock = lock_queue_new_waiter(
        call, sizeof *lock, call_path_rest(call), recorded != 0 ? recorded : parameters->holders);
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
        lock->waiter.value = slice_of(call->ctx_data, value.size);
        lock->waiter.ttl_ms = ttl_ms;
        lock->waiter.deadline_ms = call_now_ms(call) + parameters->wait_ms;
        if (parameters->poll_ms != 0)
            lock->waiter.poll_end_ms = call_now_ms(call) + parameters->poll_ms;
        lock->waiter.done = on_waited;
        call->on_denied = on_denied;
        lock->is_only_looking = !is_resumed(call) && parameters->wait_ms == 0 &&
                                !idempotency_is_given(&call->idempotency);
        if (is_resumed(call))
            resume(call);
        else if (lock->is_only_looking)
            lock_queue_peek(call, on_looked);
        else
            enter_with_new_lease(call);
    }
    cJSON_Delete(tree);
}

/* ---- DELETE /locks/{lock}?lease= */

static void reply_released(struct call *call)
{
    struct json out;
    if (call_op_failed(call))
        return;
    if (call->op.write.result->otherwise) {
        call_fail_err(call, ERR_NO_LEASE, "this lease does not hold the lock; it may have expired");
        return;
    }
    if (!call->replayed && lock_lease_limit(call_path_rest(call), call->parameters.lease) == 0)
        lock_queue_clean_up(call, command_encode_end_unused_lease(call->parameters.lease));
    json_init_object(&out);
    json_bytes(&out, "lock", call_path_rest(call));
    json_u64(&out, "revision", call->op.write.result->revision);
    call_reply_object(call, 200, &out);
}

/* Deletes the client's key, and ends its lease unless other keys are attached to it.  A lease that
 * POST has granted for this lock is useless without its key, so it ends in the same batch.  Any
 * other lease, such as an etcd session between two locks, ends only if it did hold the lock. */
void lock_release(struct call *call)
{
    uint64_t lease = call->parameters.lease;
    if (!lock_name_check(call))
        return;
    if (lease == 0) {
        call_fail_err(call, ERR_BAD_REQUEST,
                      "parameter \"lease\" is missing: the lease that POST /locks/{lock} returned");
        return;
    }
    struct lock_waiter *waiter =
        lock_queue_new_waiter(call, sizeof *waiter, call_path_rest(call), 1);
    struct slice key = lock_queue_key(waiter, lease);
    const struct kv_op ops[] = {
        { KV_GUARD, .key = key, .aspect = ASPECT_EXISTS, .relation = RELATION_EQ, .number = 1 },
        { KV_DELETE, .key = key },
    };
    struct call *end = NULL;
    if (lock_lease_limit(waiter->name, lease) != 0)
        end = call_new_companion(call, command_encode_end_unused_lease(lease), false);
    call_write(call, command_encode_txn(ops, 1, 1, 0), reply_released);
    if (end != NULL)
        call_submit_op(end, call_end);
}
