/* lock_queue.c - implements how a client waits for a lock.  lock_queue.h explains the design.
 *
 * A waiter lists the lock's keys to find its predecessor, the key directly ahead of its own.  It
 * watches the predecessor, and lists the keys again when the predecessor changes.
 *
 * The watch starts right after the store revision at which the keys were listed, so no change is
 * missed.  It times out regularly, so that the waiter can renew its lease, check its deadline, and
 * check that its own key still exists. */
#include <api/lock_queue.h>

#include <auth/auth.h>
#include <base/arithmetic.h>
#include <base/encoding/lock_key.h>
#include <base/err.h>
#include <base/limits.h>
#include <statemachine/statemachine_reads.h>
#include <wire/command/command_program.h>
#include <wire/command/command_result.h>

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

enum {
    RENEWALS_PER_TTL = 3,
    /* If the predecessor's key was detached from its lease, the end of the lease does not delete
     * the key, so the watch does not fire.  In that case the waiter polls: it lists the queue at
     * this interval. */
    DETACHED_POLL_MS = 1000,
    /* How often a waiter checks that its own key still exists. */
    OWN_KEY_CHECK_MS = 2000,
    /* The timeout of a write that removes an abandoned key or lease.  No client waits for that
     * write, so the timeout can be long enough to outlast an election. */
    CLEANUP_TIMEOUT_MS = 60 * 1000,
    /* The timeout of the same cleanup write while the node shuts down.  It is much shorter than
     * CLEANUP_TIMEOUT_MS, because the shutdown has to wait for the write. */
    STOPPING_CLEANUP_TIMEOUT_MS = 1000,
};

static void find_predecessor(struct call *call);
static void continue_waiting(struct call *call);

static void clear_waiter(void *ctx)
{
    struct lock_waiter *waiter = ctx;
    blob_unref(waiter->predecessor);
    free(waiter->ahead);
    blob_unref(waiter->prefix_end);
    encoded_items_clear(&waiter->items);
}

void *lock_queue_new_waiter(struct call *call, size_t size, struct slice name)
{
    size_t key_buffer_size = name.size + LOCK_KEY_SUFFIX_MAX + 1;
    struct lock_waiter *waiter = memory_new(size + key_buffer_size);
    call->ctx = waiter;
    waiter->limit = 1;
    waiter->op_timeout_ms = call->parameters.timeout_ms;
    char *key = (char *)waiter + size;
    slice_copy(key, name);
    waiter->suffix = strcpy(key + name.size, "/");
    waiter->name = slice_of(key, name.size);
    waiter->prefix = slice_of(key, name.size + 1);
    call->clear_ctx = clear_waiter;
    return waiter;
}

struct slice lock_queue_key(struct lock_waiter *waiter, uint64_t lease)
{
    return slice_of(waiter->name.data, waiter->name.size + lock_key_suffix(lease, waiter->suffix));
}

/* Checks whether the wait for the lock must end.  Call this whenever the node has completed
 * `call->op`.  If that operation failed or the client's request was cancelled, calls `waiter->done`
 * and returns true.  ERR_COMPACTED does not count as a failure, because the waiter can simply read
 * the lock's queue again. */
static bool finish_if_interrupted(struct call *call)
{
    struct lock_waiter *waiter = call->ctx;
    bool is_cancelled = call->op.cancelled || call->hung_up;
    if (!is_cancelled && (call->op.err == OK || call->op.err == ERR_COMPACTED))
        return false;
    /* Reset the flag.  The callback waiter->done reuses `op` for its cleanup writes, and the node
     * would otherwise cancel those writes too. */
    call->op.cancelled = false;
    waiter->done(call, is_cancelled ? LOCK_CANCELLED : LOCK_FAILED);
    return true;
}

/* ---- Reading the queue */

/* Returns true if `item` is an entry in the queue of the waiter's lock.  An entry's key has the
 * form NAME/LEASE: the lock's name and a lease id.  The lease must also still exist.  The list
 * option `locks_only` checks that, so `item` must come from such a listing. */
static bool is_queue_entry(const struct lock_waiter *waiter, const struct kv_item *item)
{
    size_t skip = waiter->prefix.size;
    /* NAME/x/LEASE belongs to another lock, NAME/x. */
    bool is_nested =
        memchr((const char *)item->key.data + skip, '/', item->key.size - skip) != NULL;
    if (is_nested)
        return false;
    uint64_t lease_in_name = lock_key_lease(item->key);
    if (item->lease == lease_in_name)
        return true;
    /* The key is named NAME/LEASE, but is not attached to that lease.  If LEASE is at least 2^32,
     * like the ids that the server generates, the key is clearly a queue entry that someone has
     * overwritten.  A key with a smaller number, such as "users/1", counts as ordinary data. */
    return lock_key_is_unambiguous(item->key);
}

static void on_listed(struct call *call)
{
    struct lock_waiter *waiter = call->ctx;
    const struct list_result *page = &call->op.list.page;
    struct kv_item item;
    for (size_t at = 0; call->op.err == OK && encoded_items_next(&page->items, &at, &item);)
        if (waiter->uses_etcd_api || is_queue_entry(waiter, &item))
            waiter->visit(waiter, &item);
    if (call->op.err == OK && page->more) {
        op_next_page(&call->op);
        call_submit_op(call, on_listed);
    } else {
        waiter->scanned(call);
    }
}

void lock_queue_scan(struct call *call, void (*visit)(struct lock_waiter *, const struct kv_item *),
                     void (*finish)(struct call *))
{
    struct lock_waiter *waiter = call->ctx;
    struct list_query all = { .prefix = waiter->prefix, .limit = PAGE_KEYS_MAX, .keys_only = true };
    all.locks_only = !waiter->uses_etcd_api;
    waiter->visit = visit;
    waiter->scanned = finish;
    call_list(call, &all, 0, on_listed);
}

/* ---- Leaving the queue */

static void on_left(struct call *call)
{
    struct lock_waiter *waiter = call->ctx;
    if (finish_if_interrupted(call))
        return;
    if (call->op.write.result->otherwise)
        find_predecessor(call);
    else
        waiter->done(call, LOCK_GAVE_UP);
}

static struct kv_op guard(struct slice key, enum kv_aspect aspect, enum kv_relation relation,
                          uint64_t number)
{
    return (struct kv_op){ KV_GUARD, .key = key, .aspect = aspect, .relation = relation,
                           .number = number };
}

/* Encodes a transaction that applies `op` only if the waiter has not got the semaphore yet.
 *
 * The semaphore admits `limit` holders, and `waiter->ahead` lists `limit` keys that are ahead of
 * the waiter in the queue.  So the waiter is still waiting if all of those keys are still
 * queued. */
static struct blob *encode_if_all_ahead(const struct lock_waiter *waiter, struct kv_op op)
{
    size_t key_size_max = waiter->name.size + LOCK_KEY_SUFFIX_MAX + 1;
    char *keys = memory_new_array(waiter->limit, key_size_max);
    struct kv_op *ops = memory_new_array(2 * waiter->limit + 1, sizeof *ops);
    uint32_t n = 0;
    for (uint32_t i = 0; i < waiter->limit; i++) {
        const struct key_ahead *ahead = &waiter->ahead[i];
        char *text = keys + i * key_size_max;
        size_t suffix_size = lock_key_suffix(ahead->named_lease, slice_copy(text, waiter->name));
        struct slice key = slice_of(text, waiter->name.size + suffix_size);
        /* The key must not have been deleted, so its create revision must be the same. */
        ops[n++] = guard(key, ASPECT_CREATE_REVISION, RELATION_EQ, ahead->position);
        /* A key whose lease was changed can leave the queue without being deleted. */
        ops[n++] = guard(key, ASPECT_LEASE, RELATION_EQ, ahead->attached_lease);
    }
    ops[n] = op;
    struct blob *command = command_encode_txn(ops, n, 1, 0);
    free(ops);
    free(keys);
    return command;
}

/* Encodes a transaction that applies `op` only if the waiter has not got the lock yet. */
static struct blob *encode_if_waiting(const struct lock_waiter *waiter, struct kv_op op)
{
    if (waiter->limit > 1)
        return encode_if_all_ahead(waiter, op);
    /* The waiter cannot have the lock while its predecessor's key is still in the queue. */
    struct slice key = slice_of(waiter->predecessor->data, waiter->predecessor->size - 1);
    const struct kv_op ops[] = {
        guard(key, ASPECT_CREATE_REVISION, RELATION_EQ, waiter->predecessor_position),
        guard(key, ASPECT_LEASE, RELATION_EQ, waiter->predecessor_lease), op
    };
    return command_encode_txn(ops, 2, 1, 0);
}

void lock_queue_remove(struct call *call, uint64_t lease, void (*finish)(struct call *))
{
    struct slice key = lock_queue_key(call->ctx, lease);
    const struct kv_op ops[] = { guard(key, ASPECT_EXISTS, RELATION_EQ, 1),
                                 { KV_DELETE, .key = key } };
    call_write(call, command_encode_txn(ops, 1, 1, 0), finish);
}

void lock_queue_clean_up(struct call *call, struct blob *command)
{
    if (call->worker->api->detached) {
        blob_unref(command);
        return;
    }
    struct call *cleanup = call_new(call->worker, NULL);
    /* Clean up with the node's own authority, because the client's credential may have been
     * revoked. */
    cleanup->op.credential.kind = CREDENTIAL_NODE;
    cleanup->parameters.timeout_ms =
        call->worker->stopping ? STOPPING_CLEANUP_TIMEOUT_MS : CLEANUP_TIMEOUT_MS;
    call_prepare(cleanup, OP_WRITE)->write =
        (struct write_op){ .command = command, .is_cleanup = true };
    call_submit_op(cleanup, call_end);
}

static bool knows_keys_ahead(const struct lock_waiter *waiter)
{
    return waiter->limit > 1 ? waiter->n_ahead >= waiter->limit : waiter->predecessor != NULL;
}

static struct blob *encode_if_any_older_key(const struct lock_waiter *waiter, struct kv_op op)
{
    struct kv_op no_key_is_older =
        guard(waiter->prefix, ASPECT_CREATE_REVISION, RELATION_GTE, waiter->position);
    no_key_is_older.scope = SCOPE_PREFIX;
    /* The "then" branch is empty, and `op` is the "else" branch. */
    const struct kv_op ops[] = { no_key_is_older, op };
    return command_encode_txn(ops, 1, 0, 1);
}

void lock_queue_abandon(struct call *call)
{
    const struct lock_waiter *waiter = call->ctx;
    if (waiter->position == 0)
        return;
    /* The condition keeps the key if a later retry has written it again. */
    struct kv_op dequeue = { KV_DELETE, .key = waiter->key, .condition = CONDITION_REVISION,
                             .revision = waiter->written_revision };
    bool has_created_key = waiter->written_revision == waiter->position;
    if (has_created_key) {
        lock_queue_clean_up(call, command_encode_program(&dequeue, 1));
        return;
    }
    /* This request is giving up its wait.  But it is a retry, because its key already existed, and
     * an earlier attempt may have got the lock.  Deleting the key would then release the lock
     * without the client's knowledge.  So delete the key only if enough keys are ahead of it to
     * prove that the client is still waiting. */
    if (waiter->uses_etcd_api) {
        lock_queue_clean_up(call, encode_if_any_older_key(waiter, dequeue));
        return;
    }
    /* The client may hold the lock, so leave its key in place until its lease expires. */
    if (!knows_keys_ahead(waiter))
        return;
    /* A key ahead of ours is no longer attached to the lease in its name.  When that lease ends,
     * the key stops counting as queued, but still exists.  encode_if_waiting would see the key and
     * delete ours, although our client may hold the lock by then.  So keep our key. */
    if (waiter->has_detached_key_ahead)
        return;
    lock_queue_clean_up(call, encode_if_waiting(waiter, dequeue));
}

/* ---- Waiting for the predecessor */

/* Returns true if the waiter's turn might have come, so that it must list the lock's queue again.
 * `changes` are the changes that the waiter's watch has just reported. */
static bool may_be_next(struct lock_waiter *waiter, const struct encoded_items *changes)
{
    struct kv_change change;
    if (waiter->limit == 1)
        return changes->size > 0;
    for (size_t at = 0; encoded_items_next_change(changes, &at, &change);) {
        /* An overwrite may detach a key from its lease, which can change whether the key counts as
         * a queue entry (is_queue_entry).  So list the queue again. */
        bool is_overwrite = !change.deleted && change.item.version > 1;
        if (is_overwrite)
            return true;
        waiter->n_deleted += change.deleted;
    }
    return waiter->n_ahead < waiter->limit + waiter->n_deleted;
}

static uint64_t time_to_renewal_ms(const struct lock_waiter *waiter, uint64_t now_ms)
{
    return saturating_sub(waiter->renewed_ms + waiter->ttl_ms / RENEWALS_PER_TTL, now_ms);
}

static void on_watched(struct call *call)
{
    struct lock_waiter *waiter = call->ctx;
    /* Time spent waiting for the lock must not make the request count as slow in the log.  So reset
     * the request's start time. */
    call->started_us = call_now_us(call);
    if (may_be_next(waiter, &call->op.watch.changes) || call->op.err == ERR_COMPACTED ||
        waiter->has_detached_key_ahead)
        waiter->needs_scan = true;
    /* Do not renew the lease early.  Each change to a semaphore's queue wakes all of its waiters,
     * so renewing at every wake-up would cause a flood of renewals. */
    uint64_t now_ms = call_now_ms(call);
    bool is_early = !waiter->needs_scan && now_ms < waiter->deadline_ms &&
                    time_to_renewal_ms(waiter, now_ms) > 0;
    if (waiter->ttl_ms == 0 || is_early || waiter->poll_end_ms != 0) {
        call->parameters.timeout_ms = waiter->op_timeout_ms;
        continue_waiting(call);
    } else if (!finish_if_interrupted(call)) {
        uint64_t left_ms = saturating_sub(waiter->deadline_ms, now_ms);
        /* Let the renewal take as long as the client is still willing to wait for the lock, so that
         * it can outlast an election.  Add `op_timeout_ms`, so that a renewal at the very end of
         * that time can finish too.  The lease's TTL caps the timeout. */
        uint64_t timeout_ms = left_ms + waiter->op_timeout_ms;
        call->parameters.timeout_ms = (uint32_t)MIN(waiter->ttl_ms, timeout_ms);
        waiter->renewed_ms = now_ms;
        call_keepalive(call, waiter->lease, continue_waiting);
    }
}

/* Returns how long the waiter may watch before it has something else to do. */
static uint64_t watch_timeout_ms(const struct lock_waiter *waiter, uint64_t now_ms)
{
    uint64_t timeout_ms = waiter->own_key_check_ms - now_ms;
    if (waiter->ttl_ms == 0)
        return timeout_ms;
    timeout_ms = MIN(timeout_ms, waiter->deadline_ms - now_ms);
    if (waiter->has_detached_key_ahead)
        timeout_ms = MIN(timeout_ms, DETACHED_POLL_MS);
    if (waiter->poll_end_ms != 0)
        return MIN(timeout_ms, waiter->poll_end_ms - now_ms);
    return MIN(timeout_ms, time_to_renewal_ms(waiter, now_ms));
}

/* Returns true if `item`, which has the name of the waiter's key, is still the waiter's entry. */
static bool is_own_entry(const struct lock_waiter *waiter, const struct kv_item *item)
{
    return item->create_revision == waiter->position &&
           (item->lease == waiter->lease || !waiter->uses_etcd_api);
}

static void on_own_key_checked(struct call *call)
{
    struct lock_waiter *waiter = call->ctx;
    const struct op *op = &call->op;
    bool is_removed =
        op->err == ERR_KEY_NOT_FOUND || (op->err == OK && !is_own_entry(waiter, &op->get.item));
    /* A failed check does not end the wait.  If the problem lasts, the watch reports it. */
    op_clear_result(&call->op);
    call->op.err = OK;
    if (!is_removed)
        continue_waiting(call);
    else if (!finish_if_interrupted(call))
        waiter->done(call, LOCK_REMOVED);
}

/* The end of the waiter's lease deletes its key, which the watch on the predecessor does not show.
 * A stale read is enough to notice that, because this node has already listed the key.  So the
 * check costs no message, and the same however long the queue is. */
static void check_own_key(struct call *call)
{
    struct lock_waiter *waiter = call->ctx;
    waiter->own_key_check_ms = call_now_ms(call) + OWN_KEY_CHECK_MS;
    call_prepare(call, OP_GET)->get.key = waiter->key;
    call_submit_stale(call, on_own_key_checked);
}

static void continue_waiting(struct call *call)
{
    struct lock_waiter *waiter = call->ctx;
    uint64_t now_ms = call_now_ms(call);
    if (call->worker->stopping && call->op.err == OK) {
        op_clear_result(&call->op);
        call->op.err = ERR_SHUTTING_DOWN;
        call->op.outcome = OUTCOME_NOT_APPLIED;
    }
    if (finish_if_interrupted(call))
        return;
    if (waiter->needs_scan) {
        find_predecessor(call);
    } else if (waiter->ttl_ms != 0 && now_ms >= waiter->deadline_ms) {
        const struct kv_op dequeue = { KV_DELETE, .key = waiter->key };
        call_write(call, encode_if_waiting(waiter, dequeue), on_left);
    } else if (waiter->poll_end_ms != 0 && now_ms >= waiter->poll_end_ms) {
        waiter->done(call, LOCK_STILL_QUEUED);
    } else if (now_ms >= waiter->own_key_check_ms) {
        check_own_key(call);
    } else {
        call->parameters.timeout_ms = (uint32_t)watch_timeout_ms(waiter, now_ms);
        call_watch(call, &waiter->watch, on_watched);
    }
}

static bool is_detached(const struct lock_waiter *waiter, const struct kv_item *item)
{
    return !waiter->uses_etcd_api && item->lease != lock_key_lease(item->key);
}

static void set_predecessor(struct lock_waiter *waiter, const struct kv_item *item)
{
    blob_unref(waiter->predecessor);
    waiter->predecessor = blob_new(item->key.size + 1);
    memcpy(waiter->predecessor->data, item->key.data, item->key.size);
    waiter->predecessor->data[item->key.size] = '\0';
    waiter->predecessor_position = item->create_revision;
    waiter->predecessor_lease = item->lease;
    waiter->has_detached_key_ahead = is_detached(waiter, item);
    waiter->watch.lower = slice_of(waiter->predecessor->data, item->key.size);
    waiter->watch.upper = blob_slice(waiter->predecessor);
}

/* Notes that the key `item` is ahead of the waiter's key in the queue.  Used only for a semaphore,
 * where the deletion of any key ahead may admit the waiter, so this also sets waiter->watch to
 * cover the whole queue. */
static void add_key_ahead(struct lock_waiter *waiter, const struct kv_item *item)
{
    if (waiter->ahead == NULL) {
        waiter->ahead = memory_new_array(waiter->limit, sizeof *waiter->ahead);
        waiter->prefix_end = blob_copy(waiter->prefix);
        waiter->prefix_end->data[waiter->name.size] = '/' + 1;
    }
    if (waiter->n_ahead < waiter->limit)
        waiter->ahead[waiter->n_ahead] =
            (struct key_ahead){ item->create_revision, lock_key_lease(item->key), item->lease };
    waiter->has_detached_key_ahead =
        (waiter->n_ahead > 0 && waiter->has_detached_key_ahead) || is_detached(waiter, item);
    waiter->watch.lower = waiter->prefix;
    waiter->watch.upper = blob_slice(waiter->prefix_end);
}

static void examine_key(struct lock_waiter *waiter, const struct kv_item *item)
{
    uint64_t position = item->create_revision;
    if (slice_equal(item->key, waiter->key))
        waiter->found_own_key = is_own_entry(waiter, item);
    if (position >= waiter->position)
        return;
    if (waiter->limit > 1)
        add_key_ahead(waiter, item);
    else if (waiter->n_ahead == 0 || position > waiter->predecessor_position)
        set_predecessor(waiter, item);
    waiter->n_ahead++;
}

static void on_scanned(struct call *call)
{
    struct lock_waiter *waiter = call->ctx;
    if (finish_if_interrupted(call))
        return;
    if (call->op.err == ERR_COMPACTED) {
        find_predecessor(call);
    } else if (!waiter->found_own_key || waiter->n_ahead < waiter->limit) {
        waiter->done(call, waiter->found_own_key ? LOCK_ACQUIRED : LOCK_REMOVED);
    } else {
        waiter->watch.next = kv_view_at(call->op.read.seen_revision);
        waiter->own_key_check_ms = call_now_ms(call) + OWN_KEY_CHECK_MS;
        continue_waiting(call);
    }
}

static void find_predecessor(struct call *call)
{
    struct lock_waiter *waiter = call->ctx;
    waiter->found_own_key = waiter->needs_scan = false;
    waiter->n_ahead = waiter->n_deleted = 0;
    /* Without a leader, a REST waiter ends when it fails to renew its lease.  A client of etcd's
     * API renews the lease itself, perhaps at another node, so it must be told. */
    waiter->watch =
        (struct watch_cursor){ .keys_only = true, .needs_leader = waiter->uses_etcd_api };
    lock_queue_scan(call, examine_key, on_scanned);
}

/* ---- Entering the queue */

static void on_entered(struct call *call)
{
    struct lock_waiter *waiter = call->ctx;
    const struct command_result *result = call->op.write.result;
    if (call->op.err == OK && result->n > 0 && result->results[result->n - 1].type == KV_SET) {
        waiter->position = result->results[result->n - 1].create_revision;
        waiter->written_revision = result->results[result->n - 1].revision;
    }
    if (!finish_if_interrupted(call))
        find_predecessor(call);
}

void lock_queue_resume(struct call *call, uint64_t position)
{
    struct lock_waiter *waiter = call->ctx;
    waiter->key = lock_queue_key(waiter, waiter->lease);
    waiter->position = position;
    waiter->renewed_ms = call_now_ms(call);
    find_predecessor(call);
}

void lock_queue_enter(struct call *call, struct slice value)
{
    struct lock_waiter *waiter = call->ctx;
    struct slice key = lock_queue_key(waiter, waiter->lease);
    waiter->key = key;
    waiter->renewed_ms = call_now_ms(call);
    struct kv_op put = { KV_SET, .key = key, .lease = waiter->lease, .value = value };
    struct kv_op if_exists = guard(key, ASPECT_EXISTS, RELATION_EQ, 1);
    struct kv_op if_our_lease = guard(key, ASPECT_LEASE, RELATION_EQ, waiter->lease);
    if_exists.skip = 1;    /* If the key is absent, skip the lease check and go to the put. */
    if_our_lease.skip = 1; /* If the existing key has another lease or none, skip the put. */
    const struct kv_op ops[] = { if_exists, if_our_lease, put };
    if (waiter->uses_etcd_api) {
        /* The key's name contains a lease id that the client chose, so the name may already be in
         * use for other data.  The guards keep us from overwriting that data.  If they skip the
         * put, the wait ends with LOCK_REMOVED. */
        call_write_before_read(call, command_encode_program(ops, 3), on_entered);
    } else {
        /* The key's name contains a lease id that the node generated for this request, so only an
         * earlier attempt of this request can have written the key.  No guards are needed. */
        call_write_before_read(call, command_encode_program(&put, 1), on_entered);
    }
}
