/* witness_port.c - decides which client requests a witness serves.
 *
 * A witness has no keys, roles or tokens, so it serves only the routes that describe itself and the
 * members.  In particular it forwards no membership changes, because it cannot know whether the
 * client may make them.  A token that the witness cannot verify may still be valid.  So such a
 * token gets an error that says to ask another node, instead of a 401. */
#include <api/witness_port.h>

#include <api/call.h>
#include <api/monitoring/handlers.h>
#include <api/problem.h>
#include <api/respond.h>
#include <api/rest/admin/handlers.h>
#include <auth/auth.h>
#include <base/encoding/text.h>
#include <base/err.h>
#include <base/limits.h>
#include <node/node.h>
#include <node/op.h>

#include <stdio.h>

static bool needs_no_data(const struct route *route)
{
    static void (*const served[])(struct call *) = {
        health_get,   health_livez, health_readyz, health_check, health_leader,   info_status,
        info_version, stats_get,    metrics_get,   cluster_info, cluster_members, reload_post,
    };
    for (size_t i = 0; i < sizeof served / sizeof served[0]; i++)
        if (route->handle == served[i])
            return true;
    return false;
}

/* A witness answers ERR_WITNESS and lists the URLs of the members that the client can ask instead.
 * The client gets the full list if authentication is off (CREDENTIAL_UNCHECKED), or if it has a
 * root token.  Any other client gets only the leader's URL, which the headers of every response
 * reveal anyway. */
static void reply_ask_another_node(struct call *call)
{
    const struct node_cluster *cluster = call->op.cluster;
    enum credential_kind kind = call->op.credential.kind;
    bool is_trusted = kind == CREDENTIAL_UNCHECKED || kind == CREDENTIAL_ROOT;
    char urls[PROBLEM_TEXT_MAX] = "", url[ADDRESS_MAX + sizeof "https://"];
    for (const struct node_member *at = cluster->at; at < cluster->at + cluster->n; at++) {
        if (at->witness || at->http_addr[0] == '\0' ||
            !(is_trusted || at->id == call->node_status.leader))
            continue;
        snprintf(url, sizeof url, "%s%s", api_url_scheme(call->worker->api, call->is_secure),
                 at->http_addr);
        text_append(urls, sizeof urls, ",", url);
    }
    call_reject(
        call, ERR_WITNESS,
        needs_no_data(call->route)
            ? "a witness knows only the tokens in its --root-token-file; --http-plain serves its "
              "metrics without a token"
            : "leave the witness out of endpoints and load balancers",
        "%s; ask %s", err_text(ERR_WITNESS), urls[0] != '\0' ? urls : "another node");
}

bool witness_port_refuses(struct call *call)
{
    if (!call->worker->api->identity.witness || call->from_node)
        return false;
    enum credential_kind kind = call->op.credential.kind;
    if (call->route->handle == reload_post && kind == CREDENTIAL_UNCHECKED) {
        call_reject(call, ERR_BAD_REQUEST,
                    "send it SIGHUP, or start it with --auth and use a root token",
                    "a witness cannot know whether the cluster requires authentication");
        return true;
    }
    bool is_unverified = kind == CREDENTIAL_TOKEN || kind == CREDENTIAL_CERTIFICATE;
    if (is_unverified && call->route->needs == NEEDS_OPTIONAL)
        call->is_anonymous = true;
    if (needs_no_data(call->route) && (!is_unverified || call->is_anonymous))
        return false;
    call->op.need.identity = false;
    call_read_members(call, OP_STATUS, reply_ask_another_node);
    return true;
}
