/* lock_queue.c - enters a lock's queue, waits there, and leaves it.
 *
 * After the write of its key, a waiter goes round one loop.  wait_for_turn asks the node, and
 * on_turn decides what is next: to finish, to renew the lease, to leave, or to ask again. */
#include <api/lock_queue.h>

#include <api/http_worker.h>
#include <auth/auth.h>
#include <base/arithmetic.h>
#include <base/encoding/lock_key.h>
#include <base/err.h>
#include <node/op.h>
#include <wire/command/command_program.h>
#include <wire/command/command_result.h>

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

enum {
    RENEWALS_PER_TTL = 3,
    WAIT_MAX_MS = 60 * 1000, /* The longest that one request to the node waits. */
    /* The timeout of a write that removes an abandoned key or lease.  No client waits for that
     * write, so the timeout can be long enough to outlast an election. */
    CLEANUP_TIMEOUT_MS = 60 * 1000,
    /* The timeout of the same cleanup write while the node shuts down.  It is much shorter than
     * CLEANUP_TIMEOUT_MS, because the shutdown has to wait for the write. */
    STOPPING_CLEANUP_TIMEOUT_MS = 1000,
};

static void wait_for_turn(struct call *call);
static void submit_turn(struct call *call, void (*finish)(struct call *));

void *lock_queue_new_waiter(struct call *call, size_t size, struct slice name, uint32_t limit)
{
    size_t blockers_size = limit * sizeof(struct lock_blocker);
    struct lock_waiter *waiter =
        memory_new(size + blockers_size + name.size + LOCK_KEY_SUFFIX_MAX + 1);
    char *key = (char *)waiter + size + blockers_size;
    call->ctx = waiter;
    slice_copy(key, name);
    waiter->suffix = strcpy(key + name.size, "/");
    waiter->name = slice_of(key, name.size);
    waiter->turn.prefix = slice_of(key, name.size + 1);
    waiter->turn.limit = limit;
    waiter->turn.blockers = (void *)((char *)waiter + size);
    waiter->op_timeout_ms = call->parameters.timeout_ms;
    waiter->renewed_ms = call_now_ms(call);
    return waiter;
}

struct slice lock_queue_key(struct lock_waiter *waiter, uint64_t lease)
{
    return slice_of(waiter->name.data, waiter->name.size + lock_key_suffix(lease, waiter->suffix));
}

/* Call whenever the node has completed `call->op`.  If that operation failed or the client's
 * request was cancelled, calls `waiter->done` and returns true. */
static bool finish_if_interrupted(struct call *call)
{
    struct lock_waiter *waiter = call->ctx;
    bool is_cancelled = call->op.cancelled || call->hung_up;
    call->parameters.timeout_ms = waiter->op_timeout_ms;
    if (!is_cancelled && call->op.err == OK)
        return false;
    /* The callback waiter->done reuses `op`, and the node must not cancel those requests too. */
    call->op.cancelled = false;
    waiter->done(call, is_cancelled ? LOCK_CANCELLED : LOCK_FAILED);
    return true;
}

/* Continues once this node has applied the waiter's latest write.  The leader's reply to a
 * forwarded write may arrive before that. */
static void wait_after_write(struct call *call)
{
    if (!finish_if_interrupted(call))
        call_await_revision(call, call->op.write.result->revision, wait_for_turn);
}

/* ---- Leaving the queue */

static struct kv_op guard(struct slice key, enum kv_aspect aspect, enum kv_relation relation,
                          uint64_t number)
{
    return (struct kv_op){ KV_GUARD, .key = key, .aspect = aspect, .relation = relation,
                           .number = number };
}

/* Encodes a transaction that applies the `n_then` operations only if the keys of all of the
 * waiter's blockers are still there. */
static struct blob *encode_if_blocked(const struct lock_waiter *waiter, const struct kv_op *then,
                                      uint32_t n_then)
{
    const struct lock_turn *turn = &waiter->turn;
    size_t key_size_max = waiter->name.size + LOCK_KEY_SUFFIX_MAX + 1;
    char *keys = memory_new_array(turn->n_blockers, key_size_max);
    struct kv_op *ops = memory_new_array(2 * turn->n_blockers + n_then, sizeof *ops);
    uint32_t n = 0;
    for (uint32_t i = 0; i < turn->n_blockers; i++) {
        const struct lock_blocker *blocker = &turn->blockers[i];
        char *text = keys + i * key_size_max;
        size_t suffix_size = lock_key_suffix(blocker->named_lease, slice_copy(text, waiter->name));
        struct slice key = slice_of(text, waiter->name.size + suffix_size);
        ops[n++] = guard(key, ASPECT_CREATE_REVISION, RELATION_EQ, blocker->position);
        /* A key whose lease was changed can leave the queue without being deleted. */
        ops[n++] = guard(key, ASPECT_LEASE, RELATION_EQ, blocker->attached_lease);
    }
    memcpy(ops + n, then, n_then * sizeof *ops);
    struct blob *command = command_encode_txn(ops, n, n_then, 0);
    free(ops);
    free(keys);
    return command;
}

static struct blob *encode_if_any_older_key(const struct lock_waiter *waiter, struct kv_op op)
{
    struct kv_op no_key_is_older =
        guard(waiter->turn.prefix, ASPECT_CREATE_REVISION, RELATION_GTE, waiter->turn.position);
    no_key_is_older.scope = SCOPE_PREFIX;
    /* The "then" branch is empty, and `op` is the "else" branch. */
    const struct kv_op ops[] = { no_key_is_older, op };
    return command_encode_txn(ops, 1, 0, 1);
}

static bool is_ending(const struct call *call)
{
    return call->worker->stopping || call->worker->api->detached;
}

static struct call *new_cleanup(struct worker *worker)
{
    struct call *cleanup = call_new(worker, NULL);
    /* Clean up with the node's own authority, because the client's credential may have been
     * revoked. */
    cleanup->op.credential.kind = CREDENTIAL_NODE;
    return cleanup;
}

/* Returns a cleanup whose context is a copy of the call's waiter, which does not wait. */
static struct call *new_cleanup_of_waiter(struct call *call)
{
    const struct lock_waiter *waiter = call->ctx;
    const struct lock_turn *turn = &waiter->turn;
    struct call *cleanup = new_cleanup(call->worker);
    struct lock_waiter *copy =
        lock_queue_new_waiter(cleanup, sizeof *copy, waiter->name, turn->limit);
    copy->written_revision = waiter->written_revision;
    copy->turn.key = lock_queue_key(copy, turn->lease);
    copy->turn.lease = turn->lease;
    copy->turn.position = turn->position;
    copy->turn.no_wait = true;
    copy->turn.may_hold_by_old_rule = turn->may_hold_by_old_rule;
    copy->turn.n_blockers = turn->n_blockers;
    memcpy(copy->turn.blockers, turn->blockers, turn->n_blockers * sizeof *turn->blockers);
    return cleanup;
}

static void submit_cleanup(struct call *cleanup, struct blob *command,
                           void (*finish)(struct call *))
{
    if (cleanup->worker->api->detached) {
        blob_unref(command);
        call_end(cleanup);
        return;
    }
    cleanup->parameters.timeout_ms =
        cleanup->worker->stopping ? STOPPING_CLEANUP_TIMEOUT_MS : CLEANUP_TIMEOUT_MS;
    call_prepare(cleanup, OP_WRITE)->write =
        (struct write_op){ .command = command, .is_cleanup = true };
    call_submit_op(cleanup, finish);
}

void lock_queue_clean_up(struct call *call, struct blob *command)
{
    submit_cleanup(new_cleanup(call->worker), command, call_end);
}

/* Runs after the pause, and after each delete.  The put can commit after an outage of any length,
 * so the delete is repeated whenever it has used up its time. */
static void delete_if_written_once(struct call *cleanup)
{
    const struct op *op = &cleanup->op;
    if (op->type == OP_WRITE &&
        (op->err == OK || call_now_ms(cleanup) < op->deadline_ms || cleanup->worker->stopping)) {
        call_end(cleanup);
        return;
    }
    struct slice key = ((const struct lock_waiter *)cleanup->ctx)->turn.key;
    const struct kv_op ops[] = { guard(key, ASPECT_VERSION, RELATION_EQ, 1),
                                 { KV_DELETE, .key = key } };
    cleanup->op.cancelled = false;
    submit_cleanup(cleanup, command_encode_txn(ops, 1, 1, 0), delete_if_written_once);
}

/* The delete follows the put in the log, if the put gets there at all: both leave this node in that
 * order, and the put is not sent again once it has failed. */
void lock_queue_abandon_unconfirmed(struct call *call)
{
    struct call *cleanup = new_cleanup_of_waiter(call);
    cleanup->parameters.timeout_ms = LOCK_RETRY_GRACE_MS;
    call_prepare(cleanup, OP_PAUSE);
    if (is_ending(call))
        delete_if_written_once(cleanup);
    else
        call_submit_op(cleanup, delete_if_written_once);
}

/* An overwritten key leaves the queue when the lease in its name ends, and the key does not show
 * that.  No guard tests a lease, but a put fails without its lease.  So the waiter's key visits
 * each such lease before it is deleted. */
static struct blob *encode_dequeue(const struct lock_waiter *waiter)
{
    const struct lock_turn *turn = &waiter->turn;
    struct kv_op *ops = memory_new_array(turn->n_blockers + 1, sizeof *ops);
    uint32_t n = 0;
    for (const struct lock_blocker *b = turn->blockers; b < turn->blockers + turn->n_blockers; b++)
        if (lock_blocker_is_detached(b))
            ops[n++] = (struct kv_op){ KV_SET, .key = turn->key, .lease = b->named_lease };
    ops[n++] = (struct kv_op){ KV_DELETE, .key = turn->key };
    ops[0].condition = CONDITION_REVISION;
    ops[0].revision = waiter->written_revision;
    struct blob *command = encode_if_blocked(waiter, ops, n);
    free(ops);
    return command;
}

static void find_blockers(struct call *cleanup, uint64_t revision);

static void on_dequeued(struct call *cleanup)
{
    ((struct lock_waiter *)cleanup->ctx)->turn.n_blockers = 0;
    if (cleanup->op.err == OK && cleanup->op.write.result->otherwise)
        find_blockers(cleanup, cleanup->op.write.result->revision);
    else
        call_end(cleanup);
}

/* Without blockers the client may hold the lock, so its key stays until its lease expires. */
static void dequeue_if_blocked(struct call *cleanup)
{
    const struct lock_waiter *waiter = cleanup->ctx;
    const struct lock_turn *turn = &waiter->turn;
    if (turn->state != TURN_REMOVED && turn->n_blockers > 0 && !turn->may_hold_by_old_rule)
        submit_cleanup(cleanup, encode_dequeue(waiter), on_dequeued);
    else
        call_end(cleanup);
}

static void ask_for_blockers(struct call *cleanup)
{
    if (cleanup->op.err != OK || is_ending(cleanup))
        dequeue_if_blocked(cleanup);
    else
        submit_turn(cleanup, dequeue_if_blocked);
}

/* The blockers that the waiter knows may have left, while others still block it.  They serve only
 * if the node cannot look at `revision` or later. */
static void find_blockers(struct call *cleanup, uint64_t revision)
{
    cleanup->parameters.timeout_ms = CLEANUP_TIMEOUT_MS;
    if (is_ending(cleanup))
        dequeue_if_blocked(cleanup);
    else
        call_await_revision(cleanup, revision, ask_for_blockers);
}

void lock_queue_abandon(struct call *call)
{
    const struct lock_waiter *waiter = call->ctx;
    const struct lock_turn *turn = &waiter->turn;
    if (turn->position == 0)
        return;
    /* The condition keeps the key if a later retry has written it again. */
    const struct kv_op dequeue = { KV_DELETE, .key = turn->key, .condition = CONDITION_REVISION,
                                   .revision = waiter->written_revision };
    bool has_created_key = waiter->written_revision == turn->position;
    if (has_created_key)
        lock_queue_clean_up(call, command_encode_program(&dequeue, 1));
    else if (turn->counts_all_keys)
        lock_queue_clean_up(call, encode_if_any_older_key(waiter, dequeue));
    else
        find_blockers(new_cleanup_of_waiter(call), waiter->written_revision);
}

static void on_left(struct call *call)
{
    struct lock_waiter *waiter = call->ctx;
    bool is_rewritten = call->op.err == ERR_CONDITION_FAILED;
    if (is_rewritten) {
        call->op.err = OK;
        waiter->written_revision = call->op.write.result->failed_revision;
        find_blockers(new_cleanup_of_waiter(call), waiter->written_revision);
    }
    if (!is_rewritten && (call->op.err != OK || call->op.write.result->otherwise))
        wait_after_write(call);
    else if (!finish_if_interrupted(call))
        waiter->done(call, LOCK_GAVE_UP);
}

/* Gives up at the deadline.  If the blockers' keys do not prove that no other attempt has got the
 * lock, deletes only a key that was written once.  The proof for any other key may need the leases
 * of other clients, and so the node's own authority. */
static void leave(struct call *call)
{
    struct lock_waiter *waiter = call->ctx;
    const struct lock_turn *turn = &waiter->turn;
    struct kv_op dequeue = { KV_DELETE, .key = turn->key };
    bool is_doubtful = turn->may_hold_by_old_rule;
    for (uint32_t i = 0; i < turn->n_blockers; i++)
        is_doubtful = is_doubtful || lock_blocker_is_detached(&turn->blockers[i]);
    if (is_doubtful) {
        dequeue.condition = CONDITION_REVISION;
        dequeue.revision = turn->position;
    }
    call_write(call, encode_if_blocked(waiter, &dequeue, 1), on_left);
}

/* ---- Waiting */

/* Returns the time at which the node must renew the waiter's lease.  A polling client renews the
 * lease itself, but must not be given the lock with a lease that may have ended. */
static uint64_t renewal_ms(const struct lock_waiter *waiter)
{
    if (waiter->ttl_ms == 0)
        return UINT64_MAX;
    return waiter->renewed_ms + waiter->ttl_ms / (waiter->poll_end_ms != 0 ? 1 : RENEWALS_PER_TTL);
}

/* A renewal or a barrier may take as long as a REST client is willing to wait, so that it can
 * outlast an election. */
static void extend_timeout(struct call *call)
{
    const struct lock_waiter *waiter = call->ctx;
    uint64_t left_ms = saturating_sub(waiter->deadline_ms, call_now_ms(call));
    if (waiter->ttl_ms != 0)
        call->parameters.timeout_ms =
            (uint32_t)MIN(waiter->ttl_ms, left_ms + waiter->op_timeout_ms);
}

static void renew(struct call *call)
{
    struct lock_waiter *waiter = call->ctx;
    waiter->renewed_ms = call_now_ms(call);
    /* The leader's answer shows neither that the key exists, nor that this node is up to date. */
    waiter->needs_barrier = true;
    extend_timeout(call);
    call_keepalive(call, waiter->turn.lease, wait_for_turn);
}

/* This node's state shows that the waiter holds the lock.  But a node that catches up passes
 * through old states, and the waiter may have lost its key or its lease since.  So a waiter that
 * has waited looks again, in the latest state. */
static void confirm_turn(struct call *call)
{
    struct lock_waiter *waiter = call->ctx;
    if (call_now_ms(call) >= renewal_ms(waiter) && !waiter->has_renewed_as_holder) {
        waiter->has_renewed_as_holder = true;
        renew(call);
    } else if (waiter->turn.has_waited || waiter->needs_barrier) {
        waiter->turn.has_waited = waiter->needs_barrier = false;
        extend_timeout(call);
        call_prepare(call, OP_BARRIER);
        call_submit_linearizable(call, wait_for_turn);
    } else {
        waiter->done(call, LOCK_ACQUIRED);
    }
}

static void on_turn(struct call *call)
{
    struct lock_waiter *waiter = call->ctx;
    const struct lock_turn *turn = &waiter->turn;
    uint64_t now_ms = call_now_ms(call);
    bool is_in_time = now_ms < waiter->deadline_ms;
    /* Time spent waiting for the lock must not make the request count as slow in the log. */
    if (turn->has_waited)
        call->started_us = call_now_us(call);
    if (call->op.err == OK && turn->state == TURN_UNKNOWN && turn->no_wait)
        call->op.err = ERR_TIMEOUT;
    if (finish_if_interrupted(call))
        return;
    if (turn->state == TURN_HOLDING) {
        confirm_turn(call);
    } else if (turn->state == TURN_REMOVED) {
        waiter->done(call, LOCK_REMOVED);
    } else if (turn->no_wait) {
        leave(call);
    } else if (is_in_time && waiter->poll_end_ms != 0 && now_ms >= waiter->poll_end_ms) {
        waiter->done(call, LOCK_STILL_QUEUED);
    } else if (is_in_time && now_ms >= renewal_ms(waiter)) {
        renew(call);
    } else {
        wait_for_turn(call);
    }
}

static void submit_turn(struct call *call, void (*finish)(struct call *))
{
    call_prepare(call, OP_LOCK_TURN)->turn = &((struct lock_waiter *)call->ctx)->turn;
    call_submit_op(call, finish);
}

static void wait_for_turn(struct call *call)
{
    struct lock_waiter *waiter = call->ctx;
    if (call->worker->stopping && call->op.err == OK && waiter->turn.has_waited) {
        op_clear_result(&call->op);
        call->op.err = ERR_SHUTTING_DOWN;
        call->op.outcome = OUTCOME_NOT_APPLIED;
    }
    if (finish_if_interrupted(call))
        return;
    uint64_t now_ms = call_now_ms(call), until_ms = MIN(now_ms + WAIT_MAX_MS, renewal_ms(waiter));
    if (waiter->ttl_ms != 0)
        until_ms = MIN(until_ms, waiter->deadline_ms);
    if (waiter->poll_end_ms != 0)
        until_ms = MIN(until_ms, waiter->poll_end_ms);
    waiter->turn.no_wait = waiter->ttl_ms != 0 && now_ms >= waiter->deadline_ms;
    if (!waiter->turn.no_wait)
        call->parameters.timeout_ms = (uint32_t)saturating_sub(until_ms, now_ms);
    submit_turn(call, on_turn);
}

void lock_queue_peek(struct call *call, void (*finish)(struct call *))
{
    struct lock_waiter *waiter = call->ctx;
    waiter->turn.position = 0;
    waiter->turn.no_wait = true;
    submit_turn(call, finish);
}

/* ---- Entering the queue */

static void on_entered(struct call *call)
{
    struct lock_waiter *waiter = call->ctx;
    const struct command_result *result = call->op.write.result;
    if (call->op.err == OK && result->n > 0 && result->results[result->n - 1].type == KV_SET) {
        waiter->turn.position = result->results[result->n - 1].create_revision;
        waiter->written_revision = result->results[result->n - 1].revision;
    }
    if (call->op.err == OK && waiter->turn.position == 0)
        waiter->done(call, LOCK_REMOVED);
    else if (call->op.err == OK && waiter->is_retry &&
             waiter->written_revision == waiter->turn.position)
        lock_queue_enter(call);
    else
        wait_after_write(call);
}

void lock_queue_resume(struct call *call, uint64_t position)
{
    struct lock_waiter *waiter = call->ctx;
    waiter->turn.key = lock_queue_key(waiter, waiter->turn.lease);
    waiter->turn.position = position;
    wait_for_turn(call);
}

void lock_queue_enter(struct call *call)
{
    struct lock_waiter *waiter = call->ctx;
    uint64_t lease = waiter->turn.lease;
    struct slice key = waiter->turn.key = lock_queue_key(waiter, lease);
    struct kv_op put = { KV_SET, .key = key, .lease = lease, .value = waiter->value };
    if (waiter->has_new_lease)
        put.condition = CONDITION_REVISION;
    /* etcd's client has chosen the lease, so the key's name may be in use for other data.  The
     * guards keep us from overwriting that data. */
    struct kv_op if_exists = guard(key, ASPECT_EXISTS, RELATION_EQ, 1);
    struct kv_op if_our_lease = guard(key, ASPECT_LEASE, RELATION_EQ, lease);
    if_exists.skip = 1;    /* If the key is absent, skip the lease check and go to the put. */
    if_our_lease.skip = 1; /* If the existing key has another lease or none, skip the put. */
    const struct kv_op guarded[] = { if_exists, if_our_lease, put };
    call_write_before_read(call,
                           waiter->turn.counts_all_keys ? command_encode_program(guarded, 3)
                                                        : command_encode_program(&put, 1),
                           on_entered);
}
