/* maintenance_service.c - most of etcd's Maintenance service, and gRPC's health service.  These
 * methods concern only the node that receives the call: its status, alarms, files, hashes and
 * health. */
#include <api/call.h>
#include <api/etcd/arena.h>
#include <api/etcd/errors.h>
#include <api/etcd/etcd.pb-c.h>
#include <api/etcd/etcd_api.h>
#include <api/etcd/message.h>
#include <api/etcd/rpc.h>
#include <api/etcd/rpc_stream.h>
#include <api/etcd/services/services.h>
#include <base/err.h>
#include <base/limits.h>
#include <base/slice.h>
#include <http/grpc.h>
#include <node/node.h>
#include <node/obstacle.h>
#include <node/op.h>
#include <statemachine/statemachine_reads.h>
#include <storage/state_store.h>
#include <wire/checksum.h>
#include <wire/kv.h>

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

/* ---- Status and alarms */

static bool is_raised(const struct node_status *node, Etcd__AlarmType type)
{
    const char *name = etcd__alarm_type__descriptor.values[type].name;
    for (uint32_t i = 0; i < node->obstacles.n; i++) {
        const char *alarm = node->obstacles.at[i]->etcd_alarm;
        if (alarm != NULL && strcmp(alarm, name) == 0)
            return true;
    }
    return type == ETCD__ALARM_TYPE__NOSPACE && node->no_space;
}

static void reply_status(struct call *call)
{
    const struct node_status *node = &call->node_status;
    struct arena *arena = &call->rpc->arena;
    Etcd__StatusResponse *response = MESSAGE_NEW(arena, status_response);
    char text[64];
    if (rpc_failed(call, 0))
        return;
    response->version = field_of_text(ETCD_VERSION);
    response->storageversion = field_of_text(ETCD_CLUSTER_VERSION);
    response->downgradeinfo = MESSAGE_NEW(arena, downgrade_info);
    response->dbsizequota = (int64_t)node->quota;
    const struct state_stats *state = &call->op.stats->state;
    response->dbsize = (int64_t)MAX(state->space.file_bytes, state->used_bytes);
    response->dbsizeinuse = (int64_t)state->used_bytes;
    response->leader = node->leader;
    response->raftindex = node->commit;
    response->raftterm = node->term;
    response->raftappliedindex = node->applied;
    response->islearner = node->learner;
    if (node->leader == 0)
        MESSAGE_ADD(arena, response, errors, field_of_text(error_of(ERR_NO_LEADER, NULL).text));
    for (unsigned type = ETCD__ALARM_TYPE__NOSPACE; type <= ETCD__ALARM_TYPE__CORRUPT; type++) {
        snprintf(text, sizeof text, "memberID:%" PRIu64 " alarm:%s ", node->id,
                 etcd__alarm_type__descriptor.values[type].name);
        if (is_raised(node, type))
            MESSAGE_ADD(arena, response, errors, arena_copy(arena, slice_text(text)));
    }
    rpc_reply(call, response);
}

void etcd_status(struct call *call)
{
    call->op.stats = rpc_state(call, sizeof *call->op.stats);
    call_submit(call, OP_STATUS, reply_status);
}

/* Holdfast's alarms are not stored: an alarm is raised exactly while its cause exists.  So a
 * client's request to disarm a raised alarm fails with one of these errors. */
static const struct rpc_error cannot_disarm[] = {
    [ETCD__ALARM_TYPE__NOSPACE] = { GRPC_FAILED_PRECONDITION,
                                    "the alarm NOSPACE ends by itself once there is space: delete "
                                    "keys, or see `holdfast doctor`" },
    [ETCD__ALARM_TYPE__CORRUPT] = { GRPC_FAILED_PRECONDITION,
                                    "the alarm CORRUPT ends by itself once this node is repaired: "
                                    "see `holdfast doctor`" },
};

static void reply_alarms(struct call *call)
{
    const Etcd__AlarmRequest *request = call->rpc->request;
    struct arena *arena = &call->rpc->arena;
    Etcd__AlarmResponse *response = MESSAGE_NEW(arena, alarm_response);
    if (rpc_failed(call, 0))
        return;
    for (unsigned type = ETCD__ALARM_TYPE__NOSPACE; type <= ETCD__ALARM_TYPE__CORRUPT; type++) {
        if (!is_raised(&call->node_status, type) ||
            (request->alarm != ETCD__ALARM_TYPE__NONE && request->alarm != type))
            continue;
        if (request->action == ETCD__ALARM_REQUEST__ACTION__DEACTIVATE) {
            rpc_fail(call, cannot_disarm[type]);
            return;
        }
        Etcd__Alarm *alarm = MESSAGE_NEW(arena, alarm);
        alarm->memberid = call->node_status.id;
        alarm->alarm = type;
        MESSAGE_ADD(arena, response, alarms, alarm);
    }
    rpc_reply(call, response);
}

void etcd_alarm(struct call *call)
{
    const Etcd__AlarmRequest *request = call->rpc->request;
    bool is_this_member =
        request->memberid == 0 || request->memberid == call->worker->api->identity.id;
    if (request->action == ETCD__ALARM_REQUEST__ACTION__ACTIVATE)
        rpc_fail(call, (struct rpc_error){ GRPC_UNIMPLEMENTED, "clients cannot raise alarms" });
    else if (request->action == ETCD__ALARM_REQUEST__ACTION__DEACTIVATE && !is_this_member)
        rpc_fail(call, (struct rpc_error){ GRPC_FAILED_PRECONDITION,
                                           "this is another member's alarm; it ends by itself "
                                           "once its cause is gone: see `holdfast doctor`" });
    else
        call_submit(call, OP_STATUS, reply_alarms);
}

void etcd_downgrade(struct call *call)
{
    rpc_fail(call,
             (struct rpc_error){ GRPC_FAILED_PRECONDITION,
                                 "this is Holdfast, which cannot be downgraded to a release "
                                 "of etcd: docs/etcd/migrate.md says how to move the data back" });
}

/* ---- Defragmentation */

static void reply_defragmented(struct call *call)
{
    const struct op *op = &call->op;
    if (op->err == ERR_NO_SPACE && op->why != NULL)
        rpc_fail(call, (struct rpc_error){ GRPC_RESOURCE_EXHAUSTED, op->why });
    else
        rpc_reply_done(call);
}

static void begin_defragmenting(struct call *call)
{
    if (!rpc_failed(call, 0))
        call_submit(call, OP_DEFRAG, reply_defragmented);
}

void etcd_defragment(struct call *call)
{
    call_catch_up_if_possible(call, begin_defragmenting);
}

/* ---- Hashes.  Members with the same data return the same hash, but not the hash that etcd would
 * compute. */

static void reply_digest(struct call *call)
{
    Etcd__HashResponse response = ETCD__HASH_RESPONSE__INIT;
    response.hash = (uint32_t)call->node_status.digest;
    if (!rpc_failed(call, 0))
        rpc_reply(call, &response);
}

void etcd_hash(struct call *call)
{
    call_submit(call, OP_STATUS, reply_digest);
}

struct hashing {
    uint64_t hash;
    uint64_t latest;   /* The node's revision when the call began, for the response's header. */
    uint64_t revision; /* The revision at which the keys are read and hashed. */
};

static void hash_page(struct call *call)
{
    struct hashing *hashing = call->rpc->state;
    struct kv_item item;
    if (rpc_failed(call, 0))
        return;
    for (size_t at = 0; encoded_items_next(&call->op.list.page.items, &at, &item);)
        hashing->hash = checksum(checksum(hashing->hash + item.revision, item.key), item.value);
    if (call->op.list.page.more) {
        op_next_page(&call->op);
        rpc_defer(call, call_continue);
        return;
    }
    Etcd__Header header = rpc_header(call, hashing->latest);
    Etcd__HashResponse response = ETCD__HASH_RESPONSE__INIT;
    response.header = &header;
    response.hash = (uint32_t)hashing->hash;
    response.hash_revision = (int64_t)hashing->revision;
    response.compact_revision =
        call->node_status.compacted > 0 ? (int64_t)call->node_status.compacted : -1;
    rpc_reply(call, &response);
}

static void begin_hashing(struct call *call)
{
    const Etcd__HashRequest *request = call->rpc->request;
    struct hashing *hashing = rpc_state(call, sizeof *hashing);
    if (rpc_failed(call, 0))
        return;
    hashing->hash = 1;
    hashing->latest = call->node_status.revision;
    hashing->revision = request->revision > 0 ? (uint64_t)request->revision : hashing->latest;
    /* The data at a fixed revision never changes, so the reads need no check with the leader. */
    call->parameters.consistency = CONSISTENCY_STALE;
    call_list(call, &(struct list_query){ .limit = PAGE_KEYS_MAX }, hashing->revision, hash_page);
}

void etcd_hash_keys(struct call *call)
{
    const Etcd__HashRequest *request = call->rpc->request;
    call->parameters.consistency = CONSISTENCY_AVAILABLE;
    call_check_revision(call, request->revision > 0 ? (uint64_t)request->revision : 0,
                        begin_hashing);
}

/* ---- gRPC's health service.  The service name "" means the whole server, which is SERVING if
 * /readyz would succeed.  "readiness" means the same, and "liveness" is always SERVING.  Kubernetes
 * suggests these two names for its probes. */

enum { HEALTH_CHECK_MS = 1000 }; /* How often the health service's Watch looks for a change. */

static Etcd__HealthResponse__Status health_of_service(const char *service,
                                                      const struct node_status *node)
{
    if (strcmp(service, "liveness") == 0)
        return ETCD__HEALTH_RESPONSE__STATUS__SERVING;
    if (service[0] != '\0' && strcmp(service, "readiness") != 0)
        return ETCD__HEALTH_RESPONSE__STATUS__SERVICE_UNKNOWN;
    return obstacles_allow_serving(&node->obstacles) ? ETCD__HEALTH_RESPONSE__STATUS__SERVING
                                                     : ETCD__HEALTH_RESPONSE__STATUS__NOT_SERVING;
}

/* Sends the health status to the client, unless it equals the status that was sent last.  Serves
 * two methods of gRPC's health service: Check ends after the first message, while Watch keeps
 * polling the status. */
static void send_health(struct call *call)
{
    const Etcd__HealthRequest *request = call->rpc->request;
    Etcd__HealthResponse response = ETCD__HEALTH_RESPONSE__INIT;
    Etcd__HealthResponse__Status *sent = call->rpc->state;
    bool is_first = *sent == ETCD__HEALTH_RESPONSE__STATUS__UNKNOWN;
    response.status = health_of_service(
        request->service, is_first ? &call->node_status : worker_node_status(call->worker));
    if (response.status != *sent)
        stream_send(call, &response);
    *sent = response.status;
    if (call->rpc->method->handle == etcd_health)
        stream_finish(call);
    else
        stream_wake_after(call, HEALTH_CHECK_MS);
}

static void open_health_stream(struct call *call)
{
    static const struct stream_events events = { .ready = send_health };
    rpc_state(call, sizeof(Etcd__HealthResponse__Status));
    stream_open(call, &events);
}

void etcd_health_watch(struct call *call)
{
    call_submit(call, OP_STATUS, open_health_stream);
}

/* Handles the Check method of gRPC's health service.  rpc_reply would add etcd's response header,
 * but a health response has no such field.  So Check reuses the Watch method's stream, and
 * send_health ends that stream after one message.  The client sees an ordinary reply. */
void etcd_health(struct call *call)
{
    const Etcd__HealthRequest *request = call->rpc->request;
    if (health_of_service(request->service, &call->node_status) ==
        ETCD__HEALTH_RESPONSE__STATUS__SERVICE_UNKNOWN)
        rpc_fail(call, (struct rpc_error){ GRPC_NOT_FOUND, "unknown service" });
    else
        etcd_health_watch(call);
}
