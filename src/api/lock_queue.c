/* lock_queue.c - a waiter's loop: find the predecessor, watch it, and look again when it changes.
 *
 * The watch begins right after the revision that was read, so no change is missed.  It also times
 * out regularly, to renew the lease and to check the deadline. */
#include "lock_queue.h"

#include <stdlib.h>
#include <sys/param.h>

enum {
    RENEWALS_PER_TTL = 3,
    CLEANUP_MS = 60 * 1000,     /* no client waits for it, so it may wait for a new leader */
    STOPPING_CLEANUP_MS = 1000, /* it delays the shutdown */
};

/* Follows every operation.  True: the wait has ended. */
static bool is_interrupted(struct call *call)
{
    struct lock_waiter *waiter = call->ctx;
    bool is_cancelled = call->op.cancelled || call->hung_up;
    if (!is_cancelled && (call->op.err == OK || call->op.err == ERR_COMPACTED))
        return false;
    call->op.cancelled = false; /* the handler's cleanup must not be cancelled, too */
    waiter->done(call, is_cancelled ? LOCK_CANCELLED : LOCK_FAILED);
    return true;
}

/* ---- watching the predecessor */

static void watch_predecessor(struct call *call);

static void continue_waiting(struct call *call)
{
    struct lock_waiter *waiter = call->ctx;
    if (is_interrupted(call))
        return;
    bool is_late = waiter->deadline_ms != 0 && call_now_ms(call) >= waiter->deadline_ms;
    if (is_late || call->worker->stopping)
        waiter->done(call, LOCK_TIMED_OUT);
    else if (waiter->watch.lower.size == 0)
        lock_queue_wait(call);
    else
        watch_predecessor(call);
}

static void on_watched(struct call *call)
{
    const struct api_config *config = &call->worker->api->config;
    struct lock_waiter *waiter = call->ctx;
    call->started_us = config->now_us(config->arg); /* waiting does not count as a slow request */
    if (call->op.watch.changes.size > 0 || call->op.err == ERR_COMPACTED)
        waiter->watch.lower.size = 0; /* the predecessor may be another key now */
    if (waiter->ttl_ms == 0) {
        continue_waiting(call);
    } else if (!is_interrupted(call)) {
        /* The renewal may outlast an election, but not the lease or the request. */
        uint64_t now_ms = call_now_ms(call);
        uint64_t left_ms = waiter->deadline_ms > now_ms ? waiter->deadline_ms - now_ms : 0;
        call->parameters.timeout_ms = (uint32_t)MIN(waiter->ttl_ms, left_ms + waiter->timeout_ms);
        call_keepalive(call, waiter->lease, continue_waiting);
    }
}

static void watch_predecessor(struct call *call)
{
    struct lock_waiter *waiter = call->ctx;
    uint64_t now_ms = call_now_ms(call);
    if (waiter->ttl_ms != 0)
        call->parameters.timeout_ms =
            (uint32_t)MIN(waiter->ttl_ms / RENEWALS_PER_TTL, WATCH_WAIT_MAX_MS);
    if (waiter->deadline_ms != 0 && waiter->deadline_ms < now_ms + call->parameters.timeout_ms)
        call->parameters.timeout_ms =
            waiter->deadline_ms > now_ms ? (uint32_t)(waiter->deadline_ms - now_ms) : 1;
    call_watch(call, &waiter->watch, on_watched);
}

/* ---- finding the predecessor */

static void examine_key(struct lock_waiter *waiter, const struct kv_item *item)
{
    bool is_holder = slice_equal(item->key, waiter->holder_key);
    uint64_t position = is_holder ? 0 : item->create_revision;
    if (is_holder && item->lease == waiter->lease) {
        waiter->found_held = true;
    } else if (position == waiter->position && slice_equal(item->key, waiter->key)) {
        waiter->found_own = true;
    } else if (position < waiter->position && position >= waiter->predecessor_position) {
        waiter->predecessor_position = position;
        waiter->predecessor = memory_grow(waiter->predecessor, item->key.size + 1, 1);
        *(char *)mempcpy(waiter->predecessor, item->key.data, item->key.size) = '\0';
        waiter->watch.lower = slice_of(waiter->predecessor, item->key.size);
        waiter->watch.upper = slice_of(waiter->predecessor, item->key.size + 1);
    }
}

static void on_listed(struct call *call)
{
    struct lock_waiter *waiter = call->ctx;
    struct kv_item item;
    if (is_interrupted(call))
        return;
    if (call->op.err == ERR_COMPACTED) {
        lock_queue_wait(call);
        return;
    }
    for (size_t at = 0; kv_page_next(&call->op.list.page.items, &at, &item);)
        examine_key(waiter, &item);
    if (call->op.list.page.more) {
        op_next_page(&call->op);
        call_submit_op(call, on_listed);
    } else if (waiter->found_held) {
        waiter->done(call, LOCK_HELD);
    } else if (!waiter->found_own && waiter->holder_key.size == 0) {
        waiter->done(call, LOCK_EVICTED);
    } else if (waiter->watch.lower.size == 0) {
        waiter->done(call, LOCK_FIRST);
    } else {
        waiter->may_hold = false;
        waiter->watch.next = kv_view_at(call->op.read.seen_revision);
        watch_predecessor(call);
    }
}

void lock_queue_list(struct call *call, bool keys_only, void (*finish)(struct call *))
{
    struct lock_waiter *waiter = call->ctx;
    const struct list_query query = {
        .start = waiter->lower, .end = waiter->upper, .limit = PAGE_KEYS_MAX, .keys_only = keys_only
    };
    call_list(call, &query, 0, finish);
}

static void free_predecessor(void *waiter)
{
    free(((struct lock_waiter *)waiter)->predecessor);
}

void lock_queue_wait(struct call *call)
{
    struct lock_waiter *waiter = call->ctx;
    call->clear_ctx = free_predecessor;
    waiter->watch = (struct watch_cursor) { .keys_only = true };
    waiter->found_own = waiter->found_held = false;
    waiter->predecessor_position = 0;
    lock_queue_list(call, true, on_listed);
}

struct blob *lock_queue_encode_dequeue(const struct lock_waiter *waiter)
{
    const struct kv_op op = { .type = KV_DELETE,
                              .key = waiter->key,
                              .condition = CONDITION_REVISION,
                              .revision = waiter->written };
    return command_encode_program(&op, 1);
}

void lock_queue_abandon(struct call *call, struct blob *command)
{
    if (call->worker->api->detached) {
        blob_unref(command);
        return;
    }
    struct call *cleanup = call_new(call->worker, NULL);
    cleanup->op.credential.kind = CREDENTIAL_NODE; /* the client's may have been revoked */
    cleanup->parameters.timeout_ms = call->worker->stopping ? STOPPING_CLEANUP_MS : CLEANUP_MS;
    call_prepare(cleanup, OP_WRITE)->write =
        (struct write_op) { .command = command, .is_cleanup = true };
    call_submit_op(cleanup, call_end);
}
