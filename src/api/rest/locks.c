/* locks.c - /locks: a lock is a key that is bound to a lease.
 *
 * Lock "jobs" is the key `locks/jobs`.  Each waiter has a key that sorts after it,
 * `locks/jobs<NUL><lease>`, with its own lease; waiters are served in creation order.  A
 * transaction takes the lock if it is free and no waiter is ahead.  Each waiter watches only the
 * one ahead of it, so a release wakes one of them.  The node renews a lease while its client waits;
 * if the node dies, the lease ends and the next in line has its turn.
 *
 * An idempotency key goes with the grant of the lease.  So all copies of a request share the lease
 * and the place in the queue.  They may run at the same time: each checks whether another has taken
 * the lock, and none ends the lease while the lock is bound to it.  A copy that does not wait
 * withdraws the request. */
#include "../handlers.h"
#include "json_in.h"

#include <holdfast/gate.h>
#include <holdfast/text.h>

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

enum {
    LOCK_TTL_MS = 15 * 1000,
    LEASE_TEXT = 16,
    RENEWALS = 3,        /* in each time to live */
    RECONNECT_MS = 1000, /* for a client with an idempotency key, before it loses its place */
};

struct locking {
    uint64_t lease, ttl_ms;
    uint64_t until_ms;      /* to wait */
    uint64_t place;         /* the revision at which this client queued up; 0: it did not */
    uint64_t written;       /* the revision at which this copy wrote the waiter's key */
    bool waited, leaves;
    struct slice held, queue, own; /* keys: the lock, the waiters' prefix, this waiter */
    struct slice value;
    struct kv_watch watch;
    unsigned char ahead[KEY_SIZE_MAX + 1]; /* the watched key */
    uint64_t ahead_place;
    unsigned char bounds[KEY_SIZE_MAX], after[KEY_SIZE_MAX]; /* of the page */
    struct kv_page page;
    char text[]; /* of the keys and the value */
};

/* ---- names */

static bool read_name(struct call *call, struct slice *name)
{
    struct slice path = http_request_path(call->http);
    size_t skip = strlen(call->route->path);
    struct problem problem;
    *name = slice_of((const char *)path.data + skip, path.size - skip);
    if (name->size > 0 && name->size <= LOCK_NAME_MAX &&
        memchr(name->data, '\0', name->size) == NULL)
        return true;
    problem_set(&problem, ERR_BAD_REQUEST, "",
                "a lock name must have 1 to %d bytes and must not contain NUL", LOCK_NAME_MAX);
    call_fail(call, &problem);
    return false;
}

static void set_lease(struct locking *locking, uint64_t lease)
{
    locking->lease = lease;
    snprintf(locking->text + locking->queue.size, LEASE_TEXT + 1, "%016" PRIx64, lease);
}

static struct locking *locking_new(struct call *call, struct slice name, struct slice value)
{
    size_t held = 6 + name.size, own = held + 1 + LEASE_TEXT;
    struct locking *locking = call->room = memory_new(sizeof *locking + own + 1 + value.size);
    char *at = locking->text;
    memcpy(at, "locks/", 6);
    memcpy(at + 6, name.data, name.size);
    slice_copy(at + own + 1, value);
    locking->held = slice_of(at, held);
    locking->queue = slice_of(at, held + 1); /* with the NUL */
    locking->own = slice_of(at, own);
    locking->value = slice_of(at + own + 1, value.size);
    set_lease(locking, gate_new_id());
    return locking;
}

/* The lock's name, for answers. */
static struct slice name_of(const struct locking *locking)
{
    return slice_of((const char *)locking->held.data + 6, locking->held.size - 6);
}

/* ---- taking it */

/* Waiting does not count as a slow request. */
static void restart_timing(struct call *call)
{
    const struct api_config *config = &call->front->api->config;
    call->started_us = config->now_us(config->arg);
}

static void left(struct call *call);

/* A request whose lease has ended has lost its place, or the lock. */
static void fail(struct call *call)
{
    if (call->op.err == ERR_NO_LEASE)
        left(call);
    else
        call_fail_op(call);
}

static void reply_taken(struct call *call)
{
    struct locking *locking = call->room;
    struct json out;
    if (call->op.err != OK) {
        fail(call);
        return;
    }
    restart_timing(call);
    json_init_object(&out);
    json_bytes(&out, "lock", name_of(locking));
    json_u64(&out, "token", locking->place);
    json_id(&out, "lease", locking->lease);
    json_u64(&out, "ttl_ms", locking->ttl_ms);
    call_reply_object(call, 200, &out);
}

static void refuse(struct call *call)
{
    restart_timing(call);
    struct problem problem;
    struct failure failure = { .problem = &problem,
                               .outcome = OUTCOME_NOT_APPLIED,
                               .has_holder = call->op.err == OK,
                               .holder = call->op.item.value };
    problem_set(&problem, ERR_HELD, "wait for it with ?wait=30s, or watch its key",
                call->replayed && !failure.has_holder
                    ? "the lease of this retried request has ended; use a new Idempotency-Key"
                    : "another client holds the lock, or is ahead in the queue");
    call_fail_with(call, &failure);
}

static void read_holder(struct call *call, void (*finish)(struct call *))
{
    const struct locking *locking = call->room;
    call->op.key = locking->held;
    call_submit(call, OP_GET, finish);
}

/* The lease is gone, and with it this client's place. */
static void left(struct call *call)
{
    read_holder(call, refuse);
}

/* After read_holder.  True: that failed, or another copy of the request has taken the lock; the
 * call is being answered. */
static bool is_settled(struct call *call)
{
    struct locking *locking = call->room;
    if (call->op.err != OK && call->op.err != ERR_KEY_NOT_FOUND) {
        call_fail_op(call);
        return true;
    }
    if (call->op.err != OK || call->op.item.lease != locking->lease)
        return false;
    locking->place = call->op.item.create_revision;
    call_write(call, command_encode_keep_lease(locking->lease, false), reply_taken);
    return true;
}

static void refuse_unless_settled(struct call *call)
{
    if (!is_settled(call))
        refuse(call);
}

static void given_up(struct call *call)
{
    read_holder(call, refuse_unless_settled);
}

static void look_ahead(struct call *call);

static void tried(struct call *call)
{
    struct locking *locking = call->room;
    const struct command_result *result = call->op.result;
    if (call->op.err != OK) {
        fail(call);
        return;
    }
    if (!result->otherwise) {
        locking->place = result->results[0].create_revision; /* from now on the token */
        if (locking->waited)
            call_write(call, command_encode_keep_lease(locking->lease, false), reply_taken);
        else
            reply_taken(call);
        return;
    }
    if (locking->leaves) {
        call_write(call, command_encode_end_unused_lease(locking->lease), given_up);
        return;
    }
    if (locking->place == 0) {
        locking->place = result->results[0].create_revision;
        locking->written = result->results[0].revision;
    }
    locking->waited = true;
    look_ahead(call);
}

/* Takes the lock if it is free and no waiter is ahead; otherwise queues up once, or leaves. */
static void try(struct call *call)
{
    struct locking *locking = call->room;
    bool queues = locking->place == 0 && !locking->leaves;
    struct kv_op ops[] = {
        { .type = KV_COMPARE,
          .key = locking->held,
          .aspect = ASPECT_EXISTS,
          .relation = RELATION_EQ },
        { .type = KV_COMPARE_PREFIX,
          .key = locking->queue,
          .aspect = ASPECT_CREATE_REVISION,
          .relation = RELATION_GTE,
          .number = locking->place != 0 ? locking->place : UINT64_MAX },
        { .type = KV_SET, .key = locking->held, .value = locking->value, .lease = locking->lease },
        { .type = KV_DELETE, .key = locking->own },
        { .type = KV_SET, .key = locking->own, .value = locking->value, .lease = locking->lease },
    };
    if (locking->leaves)
        ops[4] = ops[3];
    uint32_t n = queues || locking->leaves ? 5 : 4;
    call_write(call, command_new_txn(ops, 2, 2, n - 4), tried);
}

/* ---- waiting */

static void wait(struct call *call);

static void leave(struct call *call)
{
    struct locking *locking = call->room;
    locking->leaves = true;
    try(call);
}

/* Watches the key, whose range is [key, key + NUL). */
static void set_ahead(struct locking *locking, struct slice key)
{
    *(char *)mempcpy(locking->ahead, key.data, key.size) = '\0';
    locking->watch.lower = slice_of(locking->ahead, key.size);
    locking->watch.upper = slice_of(locking->ahead, key.size + 1);
}

static void disconnected(struct call *call)
{
    call_fail_err(call, ERR_OVERLOADED, "this connection is needed for other clients");
}

static bool stops_waiting(struct call *call);

/* If a later copy of the request has written the waiter's key again, the key stays.  The lease is
 * left to expire, since such a copy may hold the lock with it. */
static void drop_waiter(struct call *call)
{
    struct locking *locking = call->room;
    if (call->op.hurried && stops_waiting(call)) /* the connection was closed only now */
        return;
    const struct kv_op drop = { .type = KV_DELETE,
                                .key = locking->own,
                                .condition = CONDITION_REVISION,
                                .revision = locking->written };
    struct blob *batch = blob_new(command_batch_size(&drop, 1));
    command_encode_batch(&drop, 1, batch->data);
    call->parameters.timeout_ms = (uint32_t)locking->ttl_ms;
    call_write(call, batch, disconnected);
}

/* After each step of waiting.  True: the client is gone, or its connection is needed, and the call
 * is being ended.  With an idempotency key the client may come back. */
static bool stops_waiting(struct call *call)
{
    struct locking *locking = call->room;
    if (!call->op.hurried && !call->hung_up)
        return false;
    call->op.hurried = false;
    watch_clear(&locking->watch);
    if (call->once.key.size == 0) {
        call_write(call, command_encode_end_lease(locking->lease), given_up);
    } else if (call->hung_up) {
        locking->watch = (struct kv_watch) { .revision = locking->written + 1 };
        set_ahead(locking, locking->own);
        call->op.watch = &locking->watch;
        call->parameters.timeout_ms = RECONNECT_MS;
        call_submit(call, OP_WATCH, drop_waiter);
    } else {
        disconnected(call);
    }
    return true;
}

static void renewed(struct call *call)
{
    struct locking *locking = call->room;
    if (stops_waiting(call))
        return;
    bool changed = locking->watch.n > 0 || locking->watch.revision == 0;
    watch_clear(&locking->watch);
    if (call->op.err != OK)
        fail(call);
    else if (call_now_ms(call) >= locking->until_ms || call->front->stopping)
        leave(call);
    else if (changed)
        look_ahead(call);
    else
        wait(call);
}

static void woken(struct call *call)
{
    struct locking *locking = call->room;
    if (stops_waiting(call))
        return;
    if (call->op.err == ERR_COMPACTED)
        locking->watch.revision = 0;
    else if (call_op_failed(call))
        return;
    call->parameters.timeout_ms = (uint32_t)locking->ttl_ms;
    call_write(call, command_encode_keep_lease(locking->lease, false), renewed);
}

static void wait(struct call *call)
{
    struct locking *locking = call->room;
    uint64_t now = call_now_ms(call), left = locking->until_ms > now ? locking->until_ms - now : 1;
    uint64_t renew = locking->ttl_ms / RENEWALS;
    call->op.watch = &locking->watch;
    call->parameters.timeout_ms = (uint32_t)(left < renew ? left : renew);
    call_submit(call, OP_WATCH, woken);
}

static void wait_unless_settled(struct call *call)
{
    if (!stops_waiting(call) && !is_settled(call))
        wait(call);
}

static void begin_waiting(struct call *call)
{
    if (call->once.key.size > 0)
        read_holder(call, wait_unless_settled);
    else
        wait(call);
}

/* Finds the waiter that queued up last before this one, or else the holder.  The watch begins at
 * the first page's revision, so it also sees what changes while the others are read. */
static void looked(struct call *call)
{
    struct locking *locking = call->room;
    struct kv_page *page = &locking->page;
    struct kv_item item;
    if (stops_waiting(call) || call_op_failed(call))
        return;
    if (locking->watch.revision == 0)
        locking->watch.revision = call->op.seen_revision + 1;
    for (size_t at = 0; kv_page_next(page, &at, &item);) {
        uint64_t place = slice_equal(item.key, locking->held) ? 0 : item.create_revision;
        if (place < locking->place && place >= locking->ahead_place) {
            locking->ahead_place = place;
            set_ahead(locking, item.key);
        }
    }
    kv_page_free(page);
    if (page->result.more) {
        memcpy(locking->after, page->result.last, page->result.last_size);
        page->query.after = slice_of(locking->after, page->result.last_size);
        call_submit(call, OP_LIST, looked);
    } else if (locking->watch.lower.size == 0) {
        try(call);
    } else {
        begin_waiting(call);
    }
}

static void list(struct call *call, bool keys_only, void (*finish)(struct call *))
{
    struct locking *locking = call->room;
    kv_page_free(&locking->page);
    /* The lock itself, then all that wait for it: no other key lies between. */
    locking->page.query =
        (struct list_query) { .start = locking->held,
                              .end = slice_prefix_end(locking->queue, locking->bounds),
                              .limit = PAGE_KEYS_MAX,
                              .keys_only = keys_only };
    call->op.page = &locking->page;
    call_submit(call, OP_LIST, finish);
}

static void look_ahead(struct call *call)
{
    struct locking *locking = call->room;
    locking->watch = (struct kv_watch){ 0 };
    locking->ahead_place = 0;
    list(call, true, looked);
}

/* ---- POST /locks/{lock} */

static void try_unless_settled(struct call *call)
{
    if (!is_settled(call))
        try(call);
}

static void resumed(struct call *call)
{
    if (call->op.err == OK)
        read_holder(call, try_unless_settled);
    else
        fail(call);
}

static void granted(struct call *call)
{
    struct locking *locking = call->room;
    if (call->op.err != OK) {
        call_fail_op(call);
    } else if (call->replayed) {
        set_lease(locking, call->op.result->results[0].revision);
        call_write(call, command_encode_keep_lease(locking->lease, false), resumed);
    } else {
        try(call);
    }
}

static void begin(struct call *call)
{
    const struct locking *locking = call->room;
    call_write(call,
               command_encode_lease(
                   &(struct lease_info) { .id = locking->lease, .ttl_ms = locking->ttl_ms }),
               granted);
}

/* A request that does not wait costs no log entry while the lock is held. */
static void seen(struct call *call)
{
    if (call->op.err == ERR_KEY_NOT_FOUND)
        begin(call);
    else if (call->op.err != OK)
        call_fail_op(call);
    else
        refuse(call);
}

void lock_take(struct call *call)
{
    const struct parameters *parameters = &call->parameters;
    struct slice name, value = slice_of("", 0), body = http_request_body(call->http);
    struct problem problem;
    struct cJSON *tree = NULL;
    if (!read_name(call, &name))
        return;
    if (body.size > 0 && !json_read_value(body, &tree, &value, &problem)) {
        call_fail(call, &problem);
    } else if (value.size > LOCK_VALUE_MAX) {
        problem_set(&problem, ERR_TOO_LARGE, "store it in a key of its own",
                    "the value has %zu bytes; at most %d are allowed for a lock", value.size,
                    LOCK_VALUE_MAX);
        call_fail(call, &problem);
    } else {
        struct locking *locking = locking_new(call, name, value);
        locking->ttl_ms = parameters->ttl_ms != 0 ? parameters->ttl_ms : LOCK_TTL_MS;
        locking->until_ms = call_now_ms(call) + parameters->wait_ms;
        locking->leaves = parameters->wait_ms == 0;
        if (locking->leaves && !once_is_given(&call->once))
            read_holder(call, seen);
        else
            begin(call);
    }
    json_free(tree);
}

/* ---- GET /locks/{lock} */

static int by_place(const void *a, const void *b)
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
    qsort(waiters, n, sizeof *waiters, by_place);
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

static void listed(struct call *call)
{
    struct locking *locking = call->room;
    struct kv_item first;
    struct json out;
    size_t at = 0;
    if (call_op_failed(call))
        return;
    bool held = kv_page_next(&locking->page, &at, &first) && slice_equal(first.key, locking->held);
    json_init_object(&out);
    json_bytes(&out, "lock", name_of(locking));
    json_bool(&out, "held", held);
    if (held) {
        json_bytes(&out, "value", first.value);
        json_u64(&out, "token", first.create_revision);
    }
    write_waiters(&out, &locking->page, held ? at : 0);
    call_reply_object(call, 200, &out);
}

void lock_get(struct call *call)
{
    struct slice name;
    if (!read_name(call, &name))
        return;
    locking_new(call, name, slice_of("", 0));
    list(call, false, listed);
}

/* ---- DELETE /locks/{lock}?lease= */

static void released(struct call *call)
{
    struct locking *locking = call->room;
    struct json out;
    if (call_op_failed(call))
        return;
    json_init_object(&out);
    json_bytes(&out, "lock", name_of(locking));
    json_u64(&out, "revision", call->op.result->revision);
    call_reply_object(call, 200, &out);
}

static void found(struct call *call)
{
    if (call->op.err != OK && call->op.err != ERR_KEY_NOT_FOUND) {
        call_fail_op(call);
    } else if (call->op.err == OK && call->op.item.lease == call->parameters.lease) {
        call_write(call, command_encode_end_lease(call->parameters.lease), released);
    } else if (once_is_given(&call->once)) {
        /* An earlier copy may have released it.  Ending a lease that was never granted changes
         * nothing, and returns the stored answer if there is one. */
        call_write(call, command_encode_end_lease(gate_new_id()), released);
    } else {
        call_fail_err(call, ERR_NO_LEASE, "this lease does not hold the lock; it may have expired");
    }
}

void lock_release(struct call *call)
{
    struct slice name;
    if (!read_name(call, &name))
        return;
    if (call->parameters.lease == 0) {
        call_fail_err(call, ERR_BAD_REQUEST,
                      "parameter \"lease\" is missing: the lease that POST /locks/{lock} returned");
        return;
    }
    call->op.key = locking_new(call, name, slice_of("", 0))->held;
    call_submit(call, OP_GET, found);
}
