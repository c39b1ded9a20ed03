/* lock_service.c - the Lock and Election services.
 *
 * Both follow the recipe of etcd's client library, so they exclude its users, too: each candidate
 * has the key NAME/LEASE, and the oldest key wins.  A candidate watches only the key before its
 * own. */
#include "range_read.h"
#include "rpc_stream.h"
#include "services.h"

#include <inttypes.h>

enum {
    NAME_MAX_SIZE = LEASED_KEY_SIZE_MAX - sizeof "/-0123456789abcdef" + 1,
    DEFAULT_TTL_MS = 60 * 1000, /* of the lease for a candidate without one */
};

struct queue {
    Etcd__RangeRequest candidates; /* the oldest one, unless changed */
    struct kv_watch watch;
    bool is_election;
    Etcd__LeaderKey own;
    uint64_t written;   /* the revision at which this call wrote that key */
    int64_t announced;  /* Observe: the mod_revision that was sent last */
    bool observing;     /* Observe: an operation is in flight */
    char key[KEY_SIZE_MAX + 1], watched[KEY_SIZE_MAX + 1];
};

static ProtobufCBinaryData name_with(struct call *call, ProtobufCBinaryData name, char last)
{
    char *bytes = arena_copy(&call->rpc->arena, slice_of_field(name));
    bytes[name.len] = last;
    return field_of(slice_of(bytes, name.len + 1));
}

/* NULL: the call has failed. */
static struct queue *open_queue(struct call *call)
{
    const Etcd__LockRequest *request = call->rpc->request;
    if (request->name.len > NAME_MAX_SIZE || request->value.len > LOCK_VALUE_MAX) {
        rpc_fail(call, ETCD_TOO_LARGE);
        return NULL;
    }
    struct queue *queue = rpc_state(call, sizeof *queue);
    queue->candidates.key = name_with(call, request->name, '/');
    queue->candidates.range_end = name_with(call, request->name, '/' + 1);
    queue->candidates.sort_target = ETCD__RANGE_REQUEST__TARGET__CREATE;
    queue->candidates.limit = 1;
    call->op.watch = &queue->watch;
    return queue;
}

/* `finish` runs after a change, or after the usual timeout without one. */
static void wait_for_change(struct call *call, const Etcd__RangeResponse *seen,
                            void (*finish)(struct call *))
{
    call->op.watch->revision = (uint64_t)seen->header->revision + 1;
    call->op.watch->part = 0;
    rpc_drop_results(call);
    call_submit(call, OP_WATCH, finish);
}

/* A program that does `op` if its key still has this revision. */
static struct blob *guarded(struct kv_op op, enum kv_aspect aspect, uint64_t revision)
{
    const struct kv_op ops[] = {
        { .type = KV_GUARD, .key = op.key, .aspect = aspect, .relation = RELATION_EQ,
          .number = revision, .skip = 1 },
        op,
    };
    return command_encode_program(ops, 2);
}

/* ---- waiting for one's turn */

/* A candidate that gives up must not block those behind it for as long as its lease lives. */
static void give_up(struct call *call, struct rpc_error error)
{
    struct queue *queue = call->rpc->state;
    if (!call->front->api->detached) {
        const struct kv_op leave = { .type = KV_DELETE, .key = slice_of_field(queue->own.key) };
        struct call *last = call_new(call->front, NULL);
        last->op.who = call->op.who;
        last->parameters = call->parameters;
        call_write(last, guarded(leave, ASPECT_REVISION, queue->written), call_end);
    }
    call->rpc->on_failure = NULL;
    rpc_fail(call, error);
}

static void reply_won(struct call *call)
{
    struct queue *queue = call->rpc->state;
    Etcd__CampaignResponse campaign = ETCD__CAMPAIGN_RESPONSE__INIT;
    Etcd__LockResponse lock = ETCD__LOCK_RESPONSE__INIT;
    campaign.leader = &queue->own;
    lock.key = queue->own.key;
    rpc_reply(call, queue->is_election ? (void *)&campaign : &lock);
}

static void check_turn(struct call *call, Etcd__RangeResponse *seen);

static void waited(struct call *call)
{
    const struct api_config *config = &call->front->api->config;
    struct queue *queue = call->rpc->state;
    bool changed = queue->watch.n > 0 || call->op.err == ERR_COMPACTED;
    watch_clear(&queue->watch);
    call->started_us = config->now_us(config->arg); /* waiting does not count as a slow request */
    if (call->op.hurried)
        rpc_fail(call, call->hung_up ? ETCD_CANCELLED : error_of(ERR_OVERLOADED, NULL));
    else if (changed)
        range_read(call, &queue->candidates, check_turn);
    else if (!rpc_failed(call, 0))
        call_submit(call, OP_WATCH, waited);
}

/* `seen` has the candidate's own key, and the one before it. */
static void check_turn(struct call *call, Etcd__RangeResponse *seen)
{
    struct queue *queue = call->rpc->state;
    if (call->hung_up) {
        rpc_fail(call, ETCD_CANCELLED);
    } else if (seen->n_kvs == 0 || seen->kvs[0]->create_revision != queue->own.rev) {
        rpc_fail(call, (struct rpc_error){ GRPC_UNKNOWN, "mutex: session is expired" });
    } else if (seen->n_kvs == 1) {
        reply_won(call);
    } else {
        ProtobufCBinaryData before = seen->kvs[1]->key;
        *(char *)mempcpy(queue->watched, before.data, before.len) = '\0';
        queue->watch.lower = slice_of(queue->watched, before.len);
        queue->watch.upper = slice_of(queue->watched, before.len + 1);
        wait_for_change(call, seen, waited);
    }
}

static void enqueued(struct call *call)
{
    struct queue *queue = call->rpc->state;
    if (rpc_failed(call, 1))
        return;
    const struct kv_result own = call->op.result->results[0];
    queue->written = own.revision;
    if (own.created) /* else an earlier call made the key, and may hold the lock with it */
        call->rpc->on_failure = give_up;
    queue->own.rev = queue->candidates.max_create_revision = (int64_t)own.create_revision;
    queue->candidates.sort_order = ETCD__RANGE_REQUEST__ORDER__DESCEND;
    queue->candidates.keys_only = true;
    queue->candidates.limit = 2;
    range_read(call, &queue->candidates, check_turn);
}

/* A retry writes the key again.  It keeps its place, and the first attempt leaves it alone. */
static void enqueue(struct call *call)
{
    const Etcd__LockRequest *request = call->rpc->request;
    struct queue *queue = call->rpc->state;
    uint64_t lease = (uint64_t)queue->own.lease;
    char *end = mempcpy(queue->key, queue->candidates.key.data, queue->candidates.key.len);
    end +=
        queue->own.lease < 0 ? sprintf(end, "-%" PRIx64, -lease) : sprintf(end, "%" PRIx64, lease);
    struct slice key = slice_of(queue->key, (size_t)(end - queue->key));
    const struct kv_op set = { .type = KV_SET, .key = key, .lease = lease,
                               .value = slice_of_field(request->value) };
    /* The read checks the permission that waiting will need. */
    const struct kv_op ops[] = { set, { .type = KV_RANGE, .key = key } };
    queue->own.key = field_of(key);
    call_write(call, command_encode_program(ops, 2), enqueued);
}

static void granted(struct call *call)
{
    if (!rpc_failed(call, 0))
        enqueue(call);
}

static void apply_for(struct call *call, bool is_election)
{
    const Etcd__LockRequest *request = call->rpc->request;
    struct queue *queue = open_queue(call);
    if (queue == NULL)
        return;
    queue->is_election = is_election;
    etcd__leader_key__init(&queue->own);
    queue->own.name = request->name;
    queue->own.lease = request->lease;
    if (request->lease != 0) {
        enqueue(call);
        return;
    }
    const struct lease_info lease = { .id = gate_new_id(), .ttl_ms = DEFAULT_TTL_MS };
    queue->own.lease = (int64_t)lease.id;
    call_write(call, command_encode_lease(&lease), granted);
}

void etcd_lock(struct call *call)
{
    apply_for(call, false);
}

void etcd_campaign(struct call *call)
{
    apply_for(call, true);
}

/* ---- what the winner does */

/* False: the call has failed. */
static bool check_key(struct call *call, ProtobufCBinaryData key, size_t value_size)
{
    bool valid = key.len > 0 && key.len <= KEY_SIZE_MAX && value_size <= VALUE_SIZE_MAX;
    if (!valid)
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

static void write_as_leader(struct call *call, enum kv_op_type type, void (*finish)(struct call *))
{
    const Etcd__ProclaimRequest *request = call->rpc->request;
    if (request->leader == NULL) {
        rpc_fail(call, (struct rpc_error){ GRPC_UNKNOWN, "\"leader\" field must be provided" });
        return;
    }
    const struct kv_op op = { .type = type, .value = slice_of_field(request->value),
                              .key = slice_of_field(request->leader->key),
                              .keep_lease = type == KV_SET };
    if (check_key(call, request->leader->key, op.value.size))
        call_write(call, guarded(op, ASPECT_CREATE_REVISION, (uint64_t)request->leader->rev),
                   finish);
}

static void proclaimed(struct call *call)
{
    if (rpc_failed(call, 1))
        return;
    if (call->op.result->results[0].found)
        rpc_reply_done(call);
    else
        rpc_fail(call, (struct rpc_error){ GRPC_UNKNOWN, "election: not leader" });
}

void etcd_proclaim(struct call *call)
{
    write_as_leader(call, KV_SET, proclaimed);
}

void etcd_resign(struct call *call)
{
    write_as_leader(call, KV_DELETE, rpc_reply_done);
}

/* ---- what others see */

static Etcd__LeaderResponse *leader_of(struct call *call, const Etcd__RangeResponse *seen)
{
    Etcd__LeaderResponse *response = MESSAGE_NEW(&call->rpc->results, leader_response);
    response->header = seen->header;
    response->kv = seen->kvs[0];
    return response;
}

static void reply_leader(struct call *call, Etcd__RangeResponse *seen)
{
    if (seen->n_kvs == 0)
        rpc_fail(call, (struct rpc_error){ GRPC_UNKNOWN, "election: no leader" });
    else
        rpc_reply(call, leader_of(call, seen));
}

void etcd_leader(struct call *call)
{
    struct queue *queue = open_queue(call);
    if (queue != NULL)
        range_read(call, &queue->candidates, reply_leader);
}

/* An observer reads the candidates at each revision that changed them, so it misses no leader. */
static void candidates_changed(struct call *call)
{
    struct queue *queue = call->rpc->state;
    struct changes_head head;
    if (rpc_failed(call, 0))
        return;
    if (queue->watch.n == 0) {
        call_submit(call, OP_WATCH, candidates_changed);
        return;
    }
    changes_read_head(blob_slice(queue->watch.parts[0]), &head);
    watch_clear(&queue->watch);
    queue->candidates.revision = (int64_t)head.at.revision;
    queue->candidates.serializable = true;
    queue->observing = false;
    stream_wake(call);
}

static void announce(struct call *call, Etcd__RangeResponse *seen)
{
    struct queue *queue = call->rpc->state;
    if (queue->candidates.revision > 0)
        seen->header->revision = queue->candidates.revision;
    if (seen->n_kvs > 0 && seen->kvs[0]->mod_revision != queue->announced) {
        queue->announced = seen->kvs[0]->mod_revision;
        stream_send(call, leader_of(call, seen));
    }
    wait_for_change(call, seen, candidates_changed);
}

static void observe(struct call *call)
{
    struct queue *queue = call->rpc->state;
    if (queue->observing)
        return;
    queue->observing = true;
    range_read(call, &queue->candidates, announce);
}

void etcd_observe(struct call *call)
{
    static const struct stream_events events = { observe, NULL };
    struct queue *queue = open_queue(call);
    if (queue == NULL)
        return;
    queue->watch.lower = slice_of_field(queue->candidates.key);
    queue->watch.upper = slice_of_field(queue->candidates.range_end);
    stream_open(call, &events);
}
