/* cluster_service.c - implements etcd's methods that list and change the members, and MoveLeader.
 * A member's "peer URL" in etcd's API is its raft address with a scheme in front.
 *
 * In Holdfast every new member starts as a Raft learner.  What etcd's clients see depends on how
 * the member was added:
 *   - With `isLearner`, the member is reported as a learner, and waits for MemberPromote.
 *   - Without it, the member becomes a voter automatically once it has caught up.  Until then it
 *     is reported as etcd reports a voter that has not started: without a name or a client URL. */
#include <admission/new_credentials.h>
#include <api/call.h>
#include <api/etcd/arena.h>
#include <api/etcd/errors.h>
#include <api/etcd/etcd.pb-c.h>
#include <api/etcd/message.h>
#include <api/etcd/rpc.h>
#include <api/etcd/services/services.h>
#include <api/http_worker.h>
#include <api/monitoring/node_info.h>
#include <api/respond.h>
#include <auth/auth.h>
#include <base/err.h>
#include <base/limits.h>
#include <base/slice.h>
#include <http/grpc.h>
#include <node/node.h>
#include <node/op.h>
#include <raft/raft.h>
#include <wire/configuration.h>
#include <wire/member_change.h>
#include <wire/node_identity.h>

#include <stdlib.h>
#include <string.h>

#define NO_MEMBER ETCD_ERROR(NOT_FOUND, "member not found")
#define URL_EXISTS ETCD_ERROR(FAILED_PRECONDITION, "Peer URLs already exists")

/* ---- Listing the members */

static char *url_of(struct arena *arena, const char *scheme, const char *address)
{
    char *url = arena_take(arena, strlen(scheme) + strlen(address) + 1);
    stpcpy(stpcpy(url, scheme), address);
    return url;
}

static Etcd__Member *describe(struct call *call, raft_id id, const char *raft_addr, bool learner)
{
    const struct api *api = call->worker->api;
    const struct node_member *known = info_find_member(call->op.cluster, id);
    struct arena *arena = &call->rpc->arena;
    Etcd__Member *member = MESSAGE_NEW(arena, member);
    member->id = id;
    member->islearner = learner;
    MESSAGE_ADD(arena, member, peerurls,
                url_of(arena, api->config.peer_tls != NULL ? "https://" : "http://", raft_addr));
    if (known != NULL && known->http_addr[0] != '\0' && (known->voter || known->stays)) {
        member->name = field_of_text(known->name);
        if (!known->witness)
            MESSAGE_ADD(arena, member, clienturls,
                        url_of(arena, api_url_scheme(api, call->is_secure), known->http_addr));
    }
    return member;
}

static int by_id(const void *one, const void *other)
{
    const Etcd__Member *a = *(Etcd__Member *const *)one, *b = *(Etcd__Member *const *)other;
    return (a->id > b->id) - (a->id < b->id);
}

static void reply_members(struct call *call, Etcd__Member **members, size_t n)
{
    const struct member_change *change = call_member_change(call);
    Etcd__Header header = rpc_header(call, 0);
    Etcd__MembersResponse list = ETCD__MEMBERS_RESPONSE__INIT;
    Etcd__MemberAddResponse added = ETCD__MEMBER_ADD_RESPONSE__INIT;
    qsort(members, n, sizeof *members, by_id);
    list.header = added.header = &header;
    list.members = added.members = members;
    list.n_members = added.n_members = n;
    if (call->op.type == OP_CHANGE && change->type == MEMBER_ADD) {
        added.member = describe(call, change->id, change->raft_addr, change->stay_learner);
        rpc_reply(call, &added);
    } else {
        rpc_reply(call, &list);
    }
}

static void reply_local_members(struct call *call)
{
    const struct node_cluster *cluster = call->op.cluster;
    Etcd__Member *members[MEMBERS_MAX];
    size_t n = 0;
    for (const struct node_member *at = cluster->at; at < cluster->at + cluster->n; at++)
        if (!at->leaving)
            members[n++] = describe(call, at->id, at->raft_addr, at->stays);
    reply_members(call, members, n);
}

static void reply_latest_members(struct call *call)
{
    if (!rpc_failed(call, 0))
        reply_local_members(call);
}

/* Lists the cluster's members.  A request without `linearizable` must succeed even without a
 * quorum.  For such a request, the node tries briefly to get the latest list, and then falls back
 * to its local list.  The node uses the local list at once if it has no leader, or if the client is
 * not authenticated. */
void etcd_member_list(struct call *call)
{
    const Etcd__MemberListRequest *request = call->rpc->request;
    bool latest =
        call_node_status(call)->leader != 0 && call->op.credential.kind != CREDENTIAL_NONE;
    if (request->linearizable) {
        call_read_members(call, OP_BARRIER, reply_latest_members);
        return;
    }
    call_use_short_timeout(call);
    call_read_members(call, latest ? OP_BARRIER : OP_STATUS, reply_local_members);
}

/* ---- Changing the members */

/* If the membership change in call->op has failed, ends the call with etcd's error and returns
 * true. */
static bool change_failed(struct call *call)
{
    const struct op *op = &call->op;
    if (op->err == ERR_NO_MEMBER)
        rpc_fail(call, NO_MEMBER);
    else if (op->err == ERR_MEMBER_EXISTS)
        rpc_fail(call, URL_EXISTS);
    else if (op->err == ERR_QUORUM_AT_RISK && call_member_change(call)->type == MEMBER_PROMOTE)
        rpc_fail(call, ETCD_ERROR(FAILED_PRECONDITION, "can only promote a learner member which is "
                                                       "in sync with leader"));
    else if (op->err == ERR_QUORUM_AT_RISK || op->err == ERR_CHANGE_UNDER_WAY)
        rpc_fail(call, ETCD_ERROR(UNAVAILABLE, "unhealthy cluster"));
    else if ((op->err == ERR_TOO_LARGE || op->err == ERR_BAD_REQUEST) && op->why != NULL)
        rpc_fail(call, (struct rpc_error){ GRPC_FAILED_PRECONDITION, op->why });
    else
        return rpc_failed(call, 0);
    return true;
}

/* Answers a membership change with the new list of members.  The list is taken from the leader's
 * reply, because this node may not have received the new configuration yet. */
static void on_changed(struct call *call)
{
    const struct configuration *now = call->op.change.configuration;
    Etcd__Member *members[MEMBERS_MAX];
    size_t n = 0;
    if (change_failed(call))
        return;
    for (uint32_t i = 0; i < now->members.n; i++)
        if (!now->members.at[i].leaving)
            members[n++] = describe(call, now->members.at[i].id, now->raft_addr[i], now->stays[i]);
    reply_members(call, members, n);
}

/* Returns what follows "http://" or "https://" in the URL, or "" if it has neither scheme. */
static const char *address_in_url(const char *url)
{
    if (slice_has_prefix(slice_text(url), slice_text("http://")))
        return url + strlen("http://");
    if (slice_has_prefix(slice_text(url), slice_text("https://")))
        return url + strlen("https://");
    return "";
}

/* Validates the request's peer URL, and stores its address in the call's membership change.
 * Returns false, and ends the call, if there is not exactly one valid URL or if another member has
 * the address. */
static bool take_address(struct call *call, char **urls, size_t n)
{
    const struct node_cluster *cluster = call->op.cluster;
    struct member_change *change = call_member_change(call);
    const char *address = n > 0 ? address_in_url(urls[0]) : "";
    if (n > 1) {
        rpc_fail(call, (struct rpc_error){ GRPC_INVALID_ARGUMENT,
                                           "a member has one peer URL: its raft address" });
        return false;
    }
    if (strlen(address) > ADDRESS_MAX || !address_valid(slice_text(address))) {
        rpc_fail(call, ETCD_ERROR(INVALID_ARGUMENT, "given member URLs are invalid"));
        return false;
    }
    for (uint32_t i = 0; i < cluster->n; i++) {
        if (cluster->at[i].id != change->id && strcmp(cluster->at[i].raft_addr, address) == 0) {
            rpc_fail(call, URL_EXISTS);
            return false;
        }
    }
    memcpy(change->raft_addr, address, strlen(address) + 1);
    return true;
}

/* Prepares a membership change of the given `type` for the member that the request names, and
 * returns that member.  Returns NULL, and ends the call, if the member does not exist or the list
 * of members could not be read. */
static const struct node_member *take_member(struct call *call, enum member_change_type type)
{
    const Etcd__MemberRequest *request = call->rpc->request;
    if (rpc_failed(call, 0))
        return NULL;
    const struct node_member *member = info_find_member(call->op.cluster, request->id);
    *call_member_change(call) = (struct member_change){ .type = type, .id = request->id };
    if (member == NULL)
        rpc_fail(call, NO_MEMBER);
    return member;
}

static void add(struct call *call)
{
    const Etcd__MemberAddRequest *request = call->rpc->request;
    *call_member_change(call) = (struct member_change){ .type = MEMBER_ADD,
                                                        .id = random_id() | 1,
                                                        .stay_learner = request->islearner };
    if (!rpc_failed(call, 0) && take_address(call, request->peerurls, request->n_peerurls))
        call_submit_member_change(call, on_changed);
}

void etcd_member_add(struct call *call)
{
    call_read_members(call, OP_BARRIER, add);
}

static void remove_member(struct call *call)
{
    if (take_member(call, MEMBER_REMOVE) != NULL)
        call_submit_member_change(call, on_changed);
}

void etcd_member_remove(struct call *call)
{
    call_read_members(call, OP_BARRIER, remove_member);
}

static void promote(struct call *call)
{
    const struct node_member *member = take_member(call, MEMBER_PROMOTE);
    if (member != NULL && member->voter)
        rpc_fail(call, ETCD_ERROR(FAILED_PRECONDITION, "can only promote a learner member"));
    else if (member != NULL)
        call_submit_member_change(call, on_changed);
}

void etcd_member_promote(struct call *call)
{
    call_read_members(call, OP_BARRIER, promote);
}

/* In Holdfast only a member itself can announce a new address.  So MemberUpdate succeeds only if it
 * names the address that the member already has. */
static void update(struct call *call)
{
    static const struct rpc_error restart_instead = {
        GRPC_FAILED_PRECONDITION,
        "a member announces its own address: restart it with the new --raft-addr and with --join; "
        "if it has never started, remove it and add it again"
    };
    const Etcd__MemberRequest *request = call->rpc->request;
    const struct node_member *member = take_member(call, MEMBER_MOVE);
    if (member == NULL || !take_address(call, request->peerurls, request->n_peerurls))
        return;
    if (strcmp(member->raft_addr, call_member_change(call)->raft_addr) == 0)
        reply_local_members(call);
    else
        rpc_fail(call, restart_instead);
}

void etcd_member_update(struct call *call)
{
    call_read_members(call, OP_BARRIER, update);
}

/* ---- Transferring leadership */

static void on_leader_moved(struct call *call)
{
    /* If the transfer was refused with ERR_QUORUM_AT_RISK, do not send the usual gRPC status for
     * that error, UNAVAILABLE.  Clients would retry until their deadline, and the user would never
     * see the reason for the refusal. */
    if (call->op.err == ERR_QUORUM_AT_RISK && call->op.why != NULL)
        rpc_fail(call, (struct rpc_error){ GRPC_FAILED_PRECONDITION, call->op.why });
    else if (!change_failed(call))
        rpc_reply_done(call);
}

static void move_leader(struct call *call)
{
    if (rpc_failed(call, 0))
        return;
    const Etcd__MoveLeaderRequest *request = call->rpc->request;
    const struct node_member *target = info_find_member(call->op.cluster, request->targetid);
    *call_member_change(call) =
        (struct member_change){ .type = MEMBER_TRANSFER_LEADER, .id = request->targetid };
    if (target == NULL || !target->voter || target->witness)
        rpc_fail(call, ETCD_ERROR(FAILED_PRECONDITION, "bad leader transferee"));
    else
        call_submit_member_change(call, on_leader_moved);
}

void etcd_move_leader(struct call *call)
{
    call_read_members(call, OP_BARRIER, move_leader);
}
