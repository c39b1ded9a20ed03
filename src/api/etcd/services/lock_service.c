/* lock_service.c - the handlers of etcd's Lock and Election services.  In this file, a "leader" is
 * the client that has won an election of the Election service, and not the Raft leader.
 *
 * Both services work alike.  Each candidate writes the key NAME/LEASE, and the candidate with the
 * oldest key holds the lock or leads.  lock_queue.c does the waiting.
 *
 * etcd's client library can also take a lock by writing such a key itself.  Those clients join the
 * same queue as the clients of these two services. */
#include <admission/new_credentials.h>
#include <api/call.h>
#include <api/etcd/arena.h>
#include <api/etcd/encoder.h>
#include <api/etcd/errors.h>
#include <api/etcd/etcd.pb-c.h>
#include <api/etcd/message.h>
#include <api/etcd/range_read.h>
#include <api/etcd/rpc.h>
#include <api/etcd/rpc_stream.h>
#include <api/etcd/services/services.h>
#include <api/lock_queue.h>
#include <api/respond.h>
#include <base/encoding/lock_key.h>
#include <base/err.h>
#include <base/limits.h>
#include <base/slice.h>
#include <http/grpc.h>
#include <node/op.h>
#include <wire/command/command_lease.h>
#include <wire/command/command_program.h>
#include <wire/command/command_result.h>
#include <wire/kv.h>

#include <string.h>

enum {
    NAME_MAX_SIZE = KEY_SIZE_MAX - LOCK_KEY_SUFFIX_MAX,
    /* If a request for a lock or an election names no lease, the server creates a lease with this
     * time to live. */
    DEFAULT_TTL_MS = 60 * 1000,
};

/* The state of a Leader or Observe call, which reports the current winner of an election. */
struct observer {
    /* The request that finds the winner: it sorts the candidates' keys by create revision, with a
     * limit of 1. */
    Etcd__RangeRequest oldest;
    struct range_read candidates;
    /* read_leader calls this function with its result.  `leader` is NULL if the election has no
     * candidate. */
    void (*done)(struct call *call, Etcd__LeaderResponse *leader);
    struct watch_cursor watch;
    /* The mod_revision of the election winner's key when the last response was sent.  The Observe
     * call sends a new response only when that revision changes. */
    int64_t sent_revision;
    /* True while a request to read or to watch the keys of the election's candidates is in
     * flight. */
    bool busy;
};

static ProtobufCBinaryData name_with(struct call *call, ProtobufCBinaryData name, char last)
{
    char *bytes = arena_copy(&call->rpc->arena, slice_of_field(name));
    bytes[name.len] = last;
    return field_of(slice_of(bytes, name.len + 1));
}

/* Returns false, and ends the call, if the lock's name is too long to form a key. */
static bool check_request(struct call *call)
{
    const Etcd__LockRequest *request = call->rpc->request;
    bool valid = request->name.len <= NAME_MAX_SIZE;
    if (!valid)
        rpc_fail(call, LIMITED_TO(NAME_MAX_SIZE, "a name"));
    return valid;
}

/* ---- Lock and Campaign */

/* Handles any failure of a Lock or Campaign call that is waiting in the lock's queue.  Deletes the
 * key that queues this client for the lock.  Otherwise that key would block later clients until its
 * lease expires. */
static void give_up(struct call *call, struct rpc_error error)
{
    const Etcd__LockRequest *request = call->rpc->request;
    const struct lock_waiter *waiter = call->ctx;
    /* The put may still be applied.  But nobody else knows a lease that this call has granted. */
    if (request->lease == 0 && op_is_write(&call->op) && call->op.outcome == OUTCOME_UNKNOWN)
        lock_queue_clean_up(call, command_encode_end_lease(waiter->turn.lease));
    else
        lock_queue_abandon(call);
    call->rpc->on_failure = NULL;
    rpc_fail(call, error);
}

static void reply_won(struct call *call)
{
    const Etcd__LockRequest *request = call->rpc->request;
    const struct lock_waiter *waiter = call->ctx;
    Etcd__CampaignResponse campaign = ETCD__CAMPAIGN_RESPONSE__INIT;
    Etcd__LockResponse lock = ETCD__LOCK_RESPONSE__INIT;
    Etcd__LeaderKey leader = ETCD__LEADER_KEY__INIT;
    leader.name = request->name;
    leader.key = lock.key = field_of(waiter->turn.key);
    leader.rev = (int64_t)waiter->turn.position;
    leader.lease = (int64_t)waiter->turn.lease;
    campaign.leader = &leader;
    bool is_campaign = strstr(call->route->label, "Campaign") != NULL;
    rpc_reply(call, is_campaign ? (void *)&campaign : &lock);
}

static void on_waited(struct call *call, enum lock_wait_result result)
{
    if (result == LOCK_ACQUIRED)
        reply_won(call);
    else if (result == LOCK_REMOVED)
        rpc_fail(call, (struct rpc_error){ GRPC_UNKNOWN, "mutex: session is expired" });
    else if (result == LOCK_CANCELLED)
        rpc_fail(call, call->hung_up ? ETCD_CANCELLED : error_of(ERR_OVERLOADED, NULL));
    else
        call_fail_op(call);
}

/* Puts the client into the lock's queue of waiters.  If the request named no lease, etcd_lock has
 * first submitted a write that creates one, so this function checks that the write (call->op)
 * succeeded. */
static void enqueue(struct call *call)
{
    const Etcd__LockRequest *request = call->rpc->request;
    call->rpc->on_failure = give_up;
    if (request->lease != 0 || !rpc_failed(call, 0))
        lock_queue_enter(call);
}

void etcd_lock(struct call *call)
{
    const Etcd__LockRequest *request = call->rpc->request;
    if (!check_request(call))
        return;
    struct lock_waiter *waiter =
        lock_queue_new_waiter(call, sizeof *waiter, slice_of_field(request->name), 1);
    waiter->turn.counts_all_keys = true;
    waiter->turn.lease = request->lease != 0 ? (uint64_t)request->lease : random_id();
    waiter->value = slice_of_field(request->value);
    waiter->done = on_waited;
    if (request->lease != 0) {
        enqueue(call);
        return;
    }
    const struct lease_info lease = { .id = waiter->turn.lease, .ttl_ms = DEFAULT_TTL_MS };
    call_write(call, command_encode_lease(&lease), enqueue);
}

/* ---- Unlock, Proclaim and Resign */

static bool check_key(struct call *call, ProtobufCBinaryData key, size_t value_size)
{
    bool valid = key.len > 0 && key.len <= KEY_SIZE_MAX && value_size <= VALUE_SIZE_MAX;
    if (key.len > KEY_SIZE_MAX)
        rpc_fail(call, LIMITED_TO(KEY_SIZE_MAX, "a key"));
    else if (!valid)
        rpc_fail(call, key.len == 0 ? ETCD_EMPTY_KEY : ETCD_TOO_LARGE);
    return valid;
}

void etcd_unlock(struct call *call)
{
    const Etcd__UnlockRequest *request = call->rpc->request;
    const struct kv_op op = { .type = KV_DELETE, .key = slice_of_field(request->key) };
    if (check_key(call, request->key, 0))
        call_write(call, command_encode_program(&op, 1), rpc_reply_done);
}

/* Sets or deletes the key that `request->leader` names, if the client is still the election's
 * leader.  That is the case if the key's create revision still equals `request->leader->rev`, which
 * the client got when it won. */
static void write_as_leader(struct call *call, enum kv_op_type type, void (*finish)(struct call *))
{
    const Etcd__ProclaimRequest *request = call->rpc->request;
    if (request->leader == NULL) {
        rpc_fail(call, (struct rpc_error){ GRPC_UNKNOWN, "\"leader\" field must be provided" });
        return;
    }
    struct slice key = slice_of_field(request->leader->key), value = slice_of_field(request->value);
    const struct kv_op set = { .type = KV_SET,
                               .key = key,
                               .value = value,
                               .keep_lease = true,
                               .condition = CONDITION_EXISTS };
    const struct kv_op ops[] = {
        { .type = KV_GUARD,
          .key = key,
          .aspect = ASPECT_CREATE_REVISION,
          .relation = RELATION_EQ,
          .number = (uint64_t)request->leader->rev,
          .skip = 1 },
        type == KV_SET ? set : (struct kv_op){ .type = KV_DELETE, .key = key },
    };
    if (check_key(call, request->leader->key, value.size))
        call_write(call, command_encode_program(ops, 2), finish);
}

static void on_proclaimed(struct call *call)
{
    if (rpc_failed(call, 1))
        return;
    if (call->op.write.result->results[0].holds)
        rpc_reply_done(call);
    else
        rpc_fail(call, (struct rpc_error){ GRPC_UNKNOWN, "election: not leader" });
}

void etcd_proclaim(struct call *call)
{
    write_as_leader(call, KV_SET, on_proclaimed);
}

void etcd_resign(struct call *call)
{
    write_as_leader(call, KV_DELETE, rpc_reply_done);
}

/* ---- Leader and Observe */

static void clear_observer(void *observer)
{
    range_clear(&((struct observer *)observer)->candidates);
}

/* Creates the call's state.  Returns NULL, and ends the call, if the election's name is too
 * long. */
static struct observer *observer_new(struct call *call)
{
    const Etcd__LockRequest *request = call->rpc->request;
    if (!check_request(call))
        return NULL;
    struct observer *observer = rpc_state(call, sizeof *observer);
    call->rpc->clear_state = clear_observer;
    /* Watch all keys with the prefix "NAME/".  Adding 1 to the prefix's last byte gives the
     * exclusive upper bound. */
    observer->watch.lower = slice_of_field(name_with(call, request->name, '/'));
    observer->watch.upper = slice_of_field(name_with(call, request->name, '/' + 1));
    observer->watch.keys_only = true;
    observer->oldest.sort_target = ETCD__RANGE_REQUEST__TARGET__CREATE;
    observer->oldest.limit = 1;
    return observer;
}

static void on_leader_read(struct call *call)
{
    struct observer *observer = call->rpc->state;
    struct range_read *candidates = &observer->candidates;
    struct slice items = candidates->items;
    struct kv_item item;
    if (kv_items_next(&items, &item)) {
        Etcd__LeaderResponse response = ETCD__LEADER_RESPONSE__INIT;
        Etcd__Header header = rpc_header(call, candidates->view.revision - 1);
        Etcd__KeyValue kv = key_value_of(&item);
        response.header = &header;
        response.kv = &kv;
        observer->done(call, &response);
    } else if (candidates->n > 0) {
        range_fetch(call, candidates, on_leader_read);
    } else {
        observer->done(call, NULL);
    }
}

/* Finds the election's leader, and passes it to `done`. */
static void read_leader(struct call *call, void (*done)(struct call *, Etcd__LeaderResponse *))
{
    struct observer *observer = call->rpc->state;
    observer->done = done;
    observer->candidates = (struct range_read){
        .request = &observer->oldest,
        .keys = { true, observer->watch.lower, observer->watch.upper },
        /* Read at the watch's position in the history.  The position is zero at first, which
         * selects the latest revision. */
        .view = observer->watch.next,
    };
    range_measure(call, &observer->candidates, on_leader_read);
}

static void reply_leader(struct call *call, Etcd__LeaderResponse *leader)
{
    if (leader == NULL)
        rpc_fail(call, (struct rpc_error){ GRPC_UNKNOWN, "election: no leader" });
    else
        rpc_reply(call, leader);
}

void etcd_leader(struct call *call)
{
    if (observer_new(call) != NULL)
        read_leader(call, reply_leader);
}

/* Called when the watch on an election's candidate keys completes.  Takes the revision of the first
 * change, and schedules a read of the election's leader at that revision.  The Observe RPC steps
 * through the changes one revision at a time, so that it reports even a short-lived leader. */
static void on_candidates_changed(struct call *call)
{
    struct observer *observer = call->rpc->state;
    struct kv_change first;
    if (rpc_failed(call, 0))
        return;
    if (!encoded_items_next_change(&call->op.watch.changes, &(size_t){ 0 }, &first)) {
        call_watch(call, &observer->watch, on_candidates_changed);
        return;
    }
    observer->watch.next = kv_view_at(first.item.revision);
    /* Only the revision of the first change was needed, so free the changes now.  Otherwise they
     * would stay in memory until the client can take more output, which may take long. */
    op_clear_result(&call->op);
    observer->busy = false;
    stream_wake(call);
}

static void send_leader(struct call *call, Etcd__LeaderResponse *leader)
{
    struct observer *observer = call->rpc->state;
    if (leader != NULL && leader->kv->mod_revision != observer->sent_revision) {
        observer->sent_revision = leader->kv->mod_revision;
        stream_send(call, leader);
    }
    observer->watch.next = observer->candidates.view;
    range_drop_page(call, &observer->candidates);
    range_clear(&observer->candidates);
    call_watch(call, &observer->watch, on_candidates_changed);
}

static void observe(struct call *call)
{
    struct observer *observer = call->rpc->state;
    if (observer->busy)
        return;
    observer->busy = true;
    read_leader(call, send_leader);
}

void etcd_observe(struct call *call)
{
    static const struct stream_events events = { .ready = observe, .may_pause = true };
    if (observer_new(call) != NULL)
        stream_open(call, &events);
}
