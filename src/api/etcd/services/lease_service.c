/* lease_service.c - the handlers of etcd's Lease service.  They use the same leases as the REST
 * API, and convert the units: etcd has TTLs in seconds and signed ids, while the node has
 * milliseconds and unsigned ids. */
#include <admission/new_credentials.h>
#include <api/call.h>
#include <api/etcd/arena.h>
#include <api/etcd/errors.h>
#include <api/etcd/etcd.pb-c.h>
#include <api/etcd/message.h>
#include <api/etcd/rpc.h>
#include <api/etcd/rpc_stream.h>
#include <api/etcd/services/services.h>
#include <api/respond.h>
#include <base/err.h>
#include <base/limits.h>
#include <base/slice.h>
#include <node/op.h>
#include <statemachine/statemachine_reads.h>
#include <wire/command/command_lease.h>
#include <wire/kv.h>

enum {
    /* A shorter TTL is raised to this minimum.  etcd has the same minimum when it runs with its
     * default election timeout. */
    TTL_MIN_S = 2,
    RENEWALS_MAX = 1024, /* The most keepalives that one stream may have in flight to the leader. */
};

static Etcd__LeaseResponse *new_response(struct call *call, int64_t id)
{
    Etcd__LeaseResponse *response = MESSAGE_NEW(&call->rpc->arena, lease_response);
    response->id = id;
    call->rpc->state = response;
    return response;
}

/* ---- LeaseGrant and LeaseRevoke */

static void on_granted(struct call *call)
{
    /* If the lease id is already in use, etcd always fails the grant, so we must too.  Our state
     * machine reports a used id in one of two ways:
     *   - ERR_BAD_REQUEST, if the existing lease has another TTL or owner;
     *   - otherwise success, with `created` false. */
    bool conflicts = call->op.err == ERR_BAD_REQUEST;
    if (!conflicts && rpc_failed(call, 1))
        return;
    if (conflicts || !call->op.write.result->results[0].created)
        rpc_fail(call, ETCD_ERROR(FAILED_PRECONDITION, "lease already exists"));
    else
        rpc_reply(call, call->rpc->state);
}

void etcd_lease_grant(struct call *call)
{
    const Etcd__GrantRequest *request = call->rpc->request;
    if (request->ttl > (int64_t)(LEASE_TTL_MAX_MS / 1000)) {
        rpc_fail(call, ETCD_ERROR(OUT_OF_RANGE, "too large lease TTL"));
        return;
    }
    Etcd__LeaseResponse *response =
        new_response(call, request->id != 0 ? request->id : (int64_t)random_id());
    response->ttl = request->ttl > TTL_MIN_S ? request->ttl : TTL_MIN_S;
    const struct lease_info lease = { .id = (uint64_t)response->id,
                                      .ttl_ms = 1000 * (uint64_t)response->ttl };
    call_write(call, command_encode_lease(&lease), on_granted);
}

void etcd_lease_revoke(struct call *call)
{
    const Etcd__Lease *lease = call->rpc->request;
    if (lease->id == 0)
        rpc_fail(call, error_of(ERR_NO_LEASE, NULL));
    else
        call_write(call, command_encode_end_lease((uint64_t)lease->id), rpc_reply_done);
}

/* ---- LeaseKeepAlive.  A client renews all its leases on one stream.  Each renewal runs in a child
 * call, and rpc->state counts them.  The responses go out in the order of the requests. */

struct renewal {
    struct call *stream;
    int64_t id;
    bool is_done;
};

/* Sends the response to one keepalive.  A `ttl_ms` of 0 means that the lease no longer exists. */
static void send_renewal(struct call *call, int64_t id, uint64_t ttl_ms)
{
    Etcd__Header header = rpc_header(call, rpc_revision(call_node_status(call)));
    Etcd__LeaseResponse response = ETCD__LEASE_RESPONSE__INIT;
    response.header = &header;
    response.id = id;
    response.ttl = (int64_t)(ttl_ms / 1000);
    stream_send(call, &response);
}

static void respond_to_renewal(struct call *call, struct call *child)
{
    const struct renewal *renewal = child->ctx;
    const struct op *op = &child->op;
    unsigned *in_flight = call->rpc->state;
    call->node_status = *call_node_status(child);
    call->has_node_status = true;
    call->op.credential.is_confirmed |= op->credential.is_confirmed;
    if (op->err == OK)
        send_renewal(call, renewal->id, op->keepalive.ttl_ms);
    else if (op->err == ERR_NO_LEASE)
        send_renewal(call, renewal->id, 0);
    else
        rpc_fail(call, rpc_error_of(call, op->err, call_error_text(child, op->err)));
    /* Have receive_keepalives run again, if it must resume reading or finish the stream. */
    bool has_stopped_reading = *in_flight == RENEWALS_MAX;
    if (has_stopped_reading || stream_input_ended(call))
        stream_wake(call);
    *in_flight -= 1;
    stream_end_child(call, child);
}

static void on_renewed(struct call *child)
{
    struct renewal *renewal = child->ctx;
    struct call *call = renewal->stream;
    renewal->is_done = true;
    while ((child = stream_oldest_child(call)) != NULL && ((struct renewal *)child->ctx)->is_done)
        respond_to_renewal(call, child);
}

static void receive_keepalives(struct call *call)
{
    unsigned *in_flight = call->rpc->state;
    while (*in_flight < RENEWALS_MAX) {
        const Etcd__Lease *lease = stream_receive(call);
        if (lease == NULL)
            break;
        struct call *child = stream_child(call, sizeof(struct renewal));
        *(struct renewal *)child->ctx = (struct renewal){ call, .id = lease->id };
        *in_flight += 1;
        if (lease->id != 0) {
            call_keepalive(child, (uint64_t)lease->id, on_renewed);
        } else {
            child->op.err = ERR_NO_LEASE;
            on_renewed(child);
        }
    }
    if (*in_flight == 0 && stream_input_ended(call))
        stream_finish(call);
}

void etcd_lease_keepalive(struct call *call)
{
    static const struct stream_events events = { .ready = receive_keepalives, .may_pause = true };
    rpc_state(call, sizeof(unsigned));
    stream_open(call, &events);
}

/* ---- LeaseTimeToLive, which gets the remaining time from the leader, and optionally lists the
 * lease's keys */

/* Adds a page of the lease's keys to the response.
 *
 * The whole response is built in memory, because gRPC needs its size before sending it.  A separate
 * pass to measure the size would not work: the keys could change between the passes. */
static void on_keys_listed(struct call *call)
{
    const struct list_result *page = &call->op.lease.keys;
    Etcd__LeaseResponse *response = call->rpc->state;
    struct arena *arena = &call->rpc->arena;
    size_t before = arena->size;
    struct kv_item item;
    if (rpc_failed(call, 0))
        return;
    for (size_t at = 0; encoded_items_next(&page->items, &at, &item);)
        MESSAGE_ADD(arena, response, keys,
                    field_of(slice_of(arena_copy(arena, item.key), item.key.size)));
    if (!page->more) {
        rpc_reply(call, response);
    } else if (!rpc_reserve(call, arena->size - before)) {
        rpc_fail(call, error_of(ERR_OVERLOADED, NULL));
    } else {
        op_next_page(&call->op);
        rpc_defer(call, call_continue);
    }
}

static void on_ttl_read(struct call *call)
{
    const Etcd__Lease *lease = call->rpc->request;
    Etcd__LeaseResponse *response = call->rpc->state;
    if (call->op.err == ERR_NO_LEASE) {
        rpc_reply(call, response);
        return;
    }
    if (rpc_failed(call, 1))
        return;
    response->ttl = (int64_t)(call->op.keepalive.remaining_ms / 1000);
    response->grantedttl = (int64_t)(call->op.keepalive.ttl_ms / 1000);
    if (!lease->keys) {
        rpc_reply(call, response);
        return;
    }
    call_prepare(call, OP_LEASE_GET)->lease.id = (uint64_t)lease->id;
    call_submit_op(call, on_keys_listed);
}

void etcd_lease_ttl(struct call *call)
{
    const Etcd__Lease *lease = call->rpc->request;
    Etcd__LeaseResponse *response = new_response(call, lease->id);
    response->ttl = -1;
    if (lease->id == 0)
        rpc_reply(call, response);
    else
        call_query_ttl(call, (uint64_t)lease->id, on_ttl_read);
}

/* ---- LeaseLeases, which lists the leases */

static void on_listed(struct call *call)
{
    const struct lease_list_op *page = &call->op.leases;
    Etcd__LeasesResponse *response = call->rpc->state;
    struct arena *arena = &call->rpc->arena;
    if (rpc_failed(call, 0))
        return;
    for (uint32_t i = 0; i < page->n; i++) {
        Etcd__Lease *lease = MESSAGE_NEW(arena, lease);
        lease->id = (int64_t)page->at[i].info.id;
        MESSAGE_ADD(arena, response, leases, lease);
    }
    if (!rpc_reserve(call, page->n * sizeof(Etcd__Lease)))
        rpc_fail(call, error_of(ERR_OVERLOADED, NULL));
    else if (page->more)
        call_submit_op(call, on_listed);
    else
        rpc_reply(call, response);
}

void etcd_lease_list(struct call *call)
{
    call->rpc->state = MESSAGE_NEW(&call->rpc->arena, leases_response);
    if (!rpc_reserve(call, PAGE_KEYS_MAX * sizeof(struct lease_entry))) {
        rpc_fail(call, error_of(ERR_OVERLOADED, NULL));
        return;
    }
    call->parameters.consistency = CONSISTENCY_AVAILABLE;
    call_prepare(call, OP_LEASE_LIST)->leases.limit = PAGE_KEYS_MAX;
    call_submit_op(call, on_listed);
}
