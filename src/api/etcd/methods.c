/* methods.c - the table of the methods of etcd's API, and the lookup of a request's method.
 *
 * Each row is also an ordinary route (struct route), so a method passes the same checks of
 * credentials and rate limits as a REST request.  To add a method, add its messages to etcd.proto,
 * its handler to a file in services/, and a row here. */
#include <api/call.h>
#include <api/etcd/etcd_api.h>
#include <api/etcd/rpc.h>
#include <api/etcd/services/services.h> /* Declares the handlers that the macro METHOD refers to. */
#include <api/http_worker.h>
#include <api/rest/handlers.h>
#include <base/slice.h>
#include <http/grpc.h>
#include <http/http.h>

#include <string.h>

#define METHOD(name, gateway_path, type, handler, class_word, needs_word)                          \
    { { .methods = HTTP_POST,                                                                      \
        .path = "/" name,                                                                          \
        .label = name,                                                                             \
        .class = CLASS_##class_word,                                                               \
        .handle = rpc_handle,                                                                      \
        .needs = NEEDS_##needs_word },                                                             \
      gateway_path,                                                                                \
      &etcd__##type##__descriptor,                                                                 \
      etcd_##handler }

#define KV "etcdserverpb.KV/"
#define MEMBER "etcdserverpb.Cluster/Member"
#define MAINTENANCE "etcdserverpb.Maintenance/"
#define AUTH "etcdserverpb.Auth/"
#define LEASE "etcdserverpb.Lease/Lease"
#define ELECTION "v3electionpb.Election/"

/* The columns are the gRPC method, its path in the JSON gateway ("" if it has none), the request's
 * message type, the handler, the class for latency metrics, and the required authorization (enum
 * route_needs).
 *
 * With KEYS in the last column, the handler starts before the client has been checked.  The
 * client's identity and permissions are checked when the handler submits its first read or write,
 * and only for the keys named there.  So use KEYS only if that first read or write names every key
 * that the method touches. */
static const struct method methods[] = {
    METHOD(KV "Range", "/kv/range", range_request, range, READ, KEYS),
    METHOD(KV "RangeStream", "", range_request, range_stream, READ, KEYS),
    METHOD(KV "Put", "/kv/put", put_request, put, WRITE, KEYS),
    METHOD(KV "Txn", "/kv/txn", txn_request, txn, BATCH, KEYS),
    METHOD(KV "DeleteRange", "/kv/deleterange", delete_request, delete, WRITE, KEYS),
    METHOD(KV "Compact", "/kv/compaction", compact_request, compact, WRITE, OPERATE),
    METHOD("etcdserverpb.Watch/Watch", "/watch", watch_request, watch, READ, OPTIONAL),

    METHOD(LEASE "Grant", "/lease/grant", grant_request, lease_grant, WRITE, KEYS),
    METHOD(LEASE "Revoke", "/lease/revoke", lease, lease_revoke, WRITE, KEYS),
    METHOD(LEASE "KeepAlive", "/lease/keepalive", lease, lease_keepalive, WRITE, IDENTITY),
    METHOD(LEASE "TimeToLive", "/lease/timetolive", lease, lease_ttl, READ, IDENTITY),
    METHOD(LEASE "Leases", "/lease/leases", empty, lease_list, OTHER, KEYS),

    METHOD(MEMBER "List", "/cluster/member/list", member_list_request, member_list, OTHER,
           DISCOVERY),
    METHOD(MEMBER "Add", "/cluster/member/add", member_add_request, member_add, OTHER, MEMBERS),
    METHOD(MEMBER "Remove", "/cluster/member/remove", member_request, member_remove, OTHER,
           MEMBERS),
    METHOD(MEMBER "Update", "/cluster/member/update", member_request, member_update, OTHER,
           MEMBERS),
    METHOD(MEMBER "Promote", "/cluster/member/promote", member_request, member_promote, OTHER,
           MEMBERS),

    METHOD(MAINTENANCE "MoveLeader", "/maintenance/transfer-leadership", move_leader_request,
           move_leader, OTHER, MEMBERS),
    METHOD(MAINTENANCE "Status", "/maintenance/status", empty, status, OTHER, IDENTITY),
    METHOD(MAINTENANCE "Alarm", "/maintenance/alarm", alarm_request, alarm, OTHER, IDENTITY),
    METHOD(MAINTENANCE "Defragment", "/maintenance/defragment", empty, defragment, OTHER, OPERATE),
    METHOD(MAINTENANCE "Hash", "/maintenance/hash", empty, hash, OTHER, BACKUP),
    METHOD(MAINTENANCE "HashKV", "/maintenance/hashkv", hash_request, hash_keys, OTHER, OPERATE),
    METHOD(MAINTENANCE "Snapshot", "/maintenance/snapshot", empty, snapshot, OTHER, BACKUP),
    METHOD(MAINTENANCE "Downgrade", "/maintenance/downgrade", empty, downgrade, OTHER, IDENTITY),
    METHOD("grpc.health.v1.Health/Check", "", health_request, health, OTHER, PROBE),
    METHOD("grpc.health.v1.Health/Watch", "", health_request, health_watch, OTHER, PROBE),

    METHOD(AUTH "Authenticate", "/auth/authenticate", name_request, login, WRITE, NOTHING),
    METHOD(AUTH "AuthEnable", "/auth/enable", empty, auth_enable, WRITE, AUTH),
    METHOD(AUTH "AuthDisable", "/auth/disable", empty, auth_disable, WRITE, AUTH),
    METHOD(AUTH "AuthStatus", "/auth/status", empty, auth_status, READ, NOTHING),
    METHOD(AUTH "UserAdd", "/auth/user/add", name_request, user_add, WRITE, AUTH),
    METHOD(AUTH "UserDelete", "/auth/user/delete", name_request, user_delete, WRITE, AUTH),
    METHOD(AUTH "UserChangePassword", "/auth/user/changepw", password_request, password, WRITE,
           AUTH),
    METHOD(AUTH "UserGrantRole", "/auth/user/grant", grant_role_request, user_grant, WRITE, AUTH),
    METHOD(AUTH "UserRevokeRole", "/auth/user/revoke", revoke_role_request, user_revoke, WRITE,
           AUTH),
    METHOD(AUTH "RoleAdd", "/auth/role/add", name_request, role_add, WRITE, AUTH),
    METHOD(AUTH "RoleDelete", "/auth/role/delete", role_request, role_delete, WRITE, AUTH),
    METHOD(AUTH "RoleGrantPermission", "/auth/role/grant", permit_request, role_grant, WRITE, AUTH),
    METHOD(AUTH "RoleRevokePermission", "/auth/role/revoke", role_request, role_revoke, WRITE,
           AUTH),
    METHOD(AUTH "UserGet", "/auth/user/get", name_request, user_get, READ, IDENTITY),
    METHOD(AUTH "UserList", "/auth/user/list", empty, user_list, READ, AUTH),
    METHOD(AUTH "RoleGet", "/auth/role/get", role_request, role_get, READ, IDENTITY),
    METHOD(AUTH "RoleList", "/auth/role/list", empty, role_list, READ, AUTH),

    METHOD("v3lockpb.Lock/Lock", "/lock/lock", lock_request, lock, WRITE, KEYS),
    METHOD("v3lockpb.Lock/Unlock", "/lock/unlock", unlock_request, unlock, WRITE, KEYS),
    METHOD(ELECTION "Campaign", "/election/campaign", lock_request, lock, WRITE, KEYS),
    METHOD(ELECTION "Proclaim", "/election/proclaim", proclaim_request, proclaim, WRITE, KEYS),
    METHOD(ELECTION "Resign", "/election/resign", proclaim_request, resign, WRITE, KEYS),
    METHOD(ELECTION "Leader", "/election/leader", lock_request, leader, READ, KEYS),
    METHOD(ELECTION "Observe", "/election/observe", lock_request, observe, READ, IDENTITY),
};

static_assert(sizeof methods / sizeof methods[0] <= METHODS_MAX, "each method has counters");

const char *etcd_method_name(size_t i)
{
    return i < sizeof methods / sizeof methods[0] ? methods[i].route.label : NULL;
}

/* If *path begins with `prefix`, removes the prefix except for its last `kept` bytes, and returns
 * true.  For example, the prefix "/v3/" with `kept` 1 turns "/v3/watch" into "/watch". */
static bool strip(struct slice *path, const char *prefix, size_t kept)
{
    size_t size = strlen(prefix) - kept;
    if (!slice_has_prefix(*path, slice_text(prefix)))
        return false;
    *path = slice_of((const char *)path->data + size, path->size - size);
    return true;
}

bool etcd_is_stream(const struct call *call)
{
    const struct method *method = call->rpc != NULL ? call->rpc->method : NULL;
    return method != NULL &&
           (method->handle == etcd_watch || method->handle == etcd_lease_keepalive ||
            method->handle == etcd_observe);
}

/* The Maintenance methods count as repeated.  Most are meant for one node, whose reason for failing
 * the client needs to see. */
static enum repetition repetition_of(const struct method *method)
{
    bool changes_members =
        method->route.needs == NEEDS_MEMBERS && method->handle != etcd_move_leader;
    bool writes = method->route.class == CLASS_WRITE || method->route.class == CLASS_BATCH;
    if (method->handle == etcd_range_stream)
        return REPEATED_NEVER;
    if (method->handle == etcd_auth_status || method->handle == etcd_leader || changes_members)
        return REPEATED_IF_UNSENT;
    return writes && method->handle != etcd_lease_keepalive ? REPEATED_IF_UNSENT : REPEATED_ALWAYS;
}

void etcd_match_route(struct call *call)
{
    struct slice path = http_request_path(call->http);
    bool is_grpc = grpc_stream_of(call->http) != NULL;
    const struct method *found = NULL;
    if (!is_grpc) {
        if (!strip(&path, "/v3/", 1) && !strip(&path, "/v3beta/", 1) &&
            !strip(&path, "/v3alpha/", 1))
            return;
        /* etcd also serves its lease methods under the older path /kv/lease/. */
        strip(&path, "/kv/lease/", strlen("/lease/"));
    }
    for (size_t i = 0; i < sizeof methods / sizeof methods[0] && found == NULL; i++)
        if (http_request_method(call->http) == HTTP_POST &&
            slice_equal(path, slice_text(is_grpc ? methods[i].route.path : methods[i].gateway)))
            found = &methods[i];
    rpc_begin(call, found);
    if (found != NULL) {
        call->rpc->counts = &call->worker->methods[found - methods];
        call->rpc->counts->started++;
        call->rpc->client_retries = etcd_is_stream(call) || found->handle == etcd_login;
        call->rpc->repetition = repetition_of(found);
    }
    call->route = found != NULL ? &found->route : NULL;
}
