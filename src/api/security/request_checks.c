/* request_checks.c - the checks before every handler: credentials, rate limits and route
 * permissions.
 *
 * The route table says what each route needs.  src/admission reads the credential; the node
 * verifies it against the replicated roles and tokens: within the handler's own operation for key
 * routes, otherwise in a preceding operation.  On the raft port the transport has authenticated the
 * sender as a member of the cluster, or as a node that holds its key and may join; nothing in a
 * client's request can claim that. */
#include "request_checks.h"

#include "../call.h"
#include "../client_budgets.h"
#include "../respond.h"
#include "audit_line.h"
#include "unprotected_calls.h"
#include "watch_cookie.h"

#include <holdfast/admission.h>
#include <holdfast/blob.h>
#include <holdfast/command_result.h>
#include <holdfast/err.h>
#include <holdfast/http.h>
#include <holdfast/log.h>
#include <holdfast/op.h>
#include <holdfast/overload.h>
#include <holdfast/values.h>

#include <inttypes.h>
#include <string.h>

static uint32_t areas_of(enum route_needs needs)
{
    static const uint32_t areas[] = { [NEEDS_MEMBERS] = AREA_MEMBERS,
                                      [NEEDS_BACKUP] = AREA_BACKUP,
                                      [NEEDS_AUTH] = AREA_AUTH,
                                      [NEEDS_OPERATE] = AREA_OPERATE,
                                      [NEEDS_ROOT] = AREA_ALL };
    return needs < sizeof areas / sizeof areas[0] ? areas[needs] : 0;
}

/* ---- refusals */

static bool fail_with_retry_after(struct call *call, uint64_t wait_ms, const char *what,
                                  struct problem *problem)
{
    call->is_over_limit = true;
    call->retry_after_s = (wait_ms + 999) / 1000;
    return problem_set(problem, ERR_OVERLOADED, "wait for the time given in Retry-After",
                       "%s; try again in %" PRIu64 " s", what, call->retry_after_s);
}

/* Refuses an invalid credential.  An address with many failures gets a 429 instead, except in
 * etcd's API, whose clients only log in again when they hear that their token is invalid. */
static bool refuse_credential(struct call *call, const char *why, struct problem *problem)
{
    struct admission *admission = call->worker->api->config.admission;
    char address[HTTP_PEER_MAX];
    uint64_t now_ms = call_now_ms(call);
    http_request_peer(call->http, address);
    uint64_t wait_ms = admission_lockout_ms(admission, address, now_ms);
    if (wait_ms > 0 && call->dialect == NULL)
        return fail_with_retry_after(call, wait_ms, "too many wrong tokens from this address",
                                     problem);
    if (wait_ms == 0)
        admission_count_failure(admission, address, now_ms);
    return problem_set(problem, ERR_UNAUTHENTICATED,
                       "the token may have expired or been deleted; ask an administrator for a "
                       "new one",
                       "%s", why);
}

static bool lacks_credential(const struct call *call)
{
    return call->op.credential.kind == CREDENTIAL_UNCHECKED ||
           call->op.credential.kind == CREDENTIAL_NONE;
}

void call_log_default_refusal(const struct call *call, enum default_refusal kind,
                              const char *advice)
{
    enum { LOG_AGAIN_MS = 60 * 1000 };
    uint64_t *due_ms = &call->worker->refusal_due_ms[kind];
    char address[HTTP_PEER_MAX] = "";
    if (call_now_ms(call) < *due_ms)
        return;
    *due_ms = call_now_ms(call) + LOG_AGAIN_MS;
    if (call->http != NULL)
        http_request_peer(call->http, address);
    log_recurring(LOG_LEVEL_WARN, "refused a request because of a secure default",
                  "route=\"%s\" from=%s advice=\"%s\"",
                  call->route != NULL ? call->route->label : "none", address, advice);
}

static bool refuse_anonymous(const struct call *call, struct problem *problem)
{
    const struct route *route = call->route;
    const char *advice =
        "curl -H 'Authorization: Bearer TOKEN' ..., or holdfast --token-file=FILE ...";
    /* etcd serves these two without an identity, so its clients and monitoring expect that. */
    if (route != NULL && route->needs == NEEDS_DISCOVERY) {
        advice = "send a token, or start the node with --open-discovery";
        call_log_default_refusal(call, REFUSAL_DISCOVERY, advice);
    } else if (route != NULL && strcmp(route->path, "/metrics") == 0) {
        advice = "send a token, or use a port without one: --http-plain=HOST:PORT";
        call_log_default_refusal(call, REFUSAL_MONITORING, advice);
    } else if (call->is_event_source) {
        advice = "send a token; for a browser's EventSource, send it to POST /watch/cookie first";
    }
    return problem_set(problem, ERR_UNAUTHENTICATED, advice,
                       "this node requires a token or a client certificate");
}

static const char unknown_identity[] = "this token or client certificate does not match any "
                                       "identity in the cluster";

void call_explain_denial(const struct call *call, struct problem *problem)
{
    const struct op *op = &call->op;
    if (op->err == ERR_FORBIDDEN)
        problem_set(problem, op->err,
                    "GET /auth/whoami shows what this identity may do; PUT /auth/roles/{role} "
                    "changes it",
                    "%s may not do this: it needs %s", problem_quote(slice_text(op->identity)).text,
                    op->why);
    else if (lacks_credential(call))
        refuse_anonymous(call, problem);
    else
        problem_set(problem, op->err, "", "%s", unknown_identity);
}

/* ---- before the request is parsed */

static bool parse_credential(const struct call *call, const char *header, const char *certificate,
                             struct credential *out, char *why)
{
    struct admission *admission = call->worker->api->config.admission;
    if (!admission_identify(admission, header, certificate, call_now_ms(call), out, why))
        return false;
    if (out->login.key == 0 || !admission_login_expired(admission, out, call_wall_ms(call)))
        return true;
    *out = (struct credential){ .kind = CREDENTIAL_NONE };
    return reject(why, "this login token was not used for --auth-token-ttl; log in again");
}

bool call_parse_token(const struct call *call, const char *token, struct credential *credential,
                      char *why)
{
    char header[512] = "Bearer "; /* anything truncated is too long for a token anyway */
    strncat(header, token, sizeof header - sizeof "Bearer ");
    return parse_credential(call, header, NULL, credential, why);
}

static bool read_credential(struct call *call, char *why)
{
    const char *given = call->dialect != NULL ? call->dialect->credential(call)
                                              : http_request_header(call->http, "Authorization");
    if (call->dialect != NULL && given != NULL && strchr(given, ' ') == NULL)
        return call_parse_token(call, given, &call->op.credential, why);
    if (given == NULL && call->is_event_source && call->sealed_token == NULL)
        call->sealed_token = watch_cookie_read(call->http);
    if (call->sealed_token != NULL)
        return admission_identify_sealed(call->worker->api->config.admission, call->sealed_token,
                                         call_now_ms(call), &call->op.credential) ||
               reject(why, "this node does not accept the token in the watch cookie");
    return parse_credential(call, given, http_request_certificate(call->http), &call->op.credential,
                            why);
}

/* Auth was enabled before this node knew it, so the credential was ignored. */
static bool retry_with_credential(struct call *call)
{
    struct op *op = &call->op;
    char why[WHY_MAX];
    bool repeatable = op_is_read(op) || (op_is_write(op) && op->outcome == OUTCOME_NOT_APPLIED);
    if (op->credential.kind != CREDENTIAL_UNCHECKED || !repeatable || call->worker->stopping ||
        !read_credential(call, why) || op->credential.kind == CREDENTIAL_NONE)
        return false;
    op->need.areas = areas_of(call->route->needs);
    call_submit_again(call);
    return true;
}

static void on_authorized(struct call *call)
{
    if (!call_op_failed(call))
        call->route->handle(call);
}

static bool admit_anonymous(struct call *call)
{
    if (call->route == NULL || call->route->needs != NEEDS_OPTIONAL || call->is_anonymous)
        return false;
    /* The response shows whether a token is valid, so a wrong one is refused like anywhere else.
     * etcd's Watch does that itself. */
    if (call->dialect == NULL && http_request_header(call->http, "Authorization") != NULL)
        return false;
    call->is_anonymous = true;
    call->is_over_limit = false; /* a lockout does not affect public routes */
    call->retry_after_s = 0;
    return true;
}

/* Whether this address has sent many wrong tokens.  Its tokens are then checked locally first. */
static bool is_locked_out(struct call *call)
{
    struct admission *admission = call->worker->api->config.admission;
    char address[HTTP_PEER_MAX];
    if (!admission_has_failures(admission, call_now_ms(call)))
        return false;
    http_request_peer(call->http, address);
    return admission_lockout_ms(admission, address, call_now_ms(call)) > 0;
}

/* Clients do not retry a cancelled watcher, so a node that lags must not refuse a new user. */
static bool retry_with_latest_state(struct call *call)
{
    if (call->rpc == NULL || call->route->needs != NEEDS_OPTIONAL || call->op.type != OP_STATUS ||
        is_locked_out(call))
        return false;
    call_read_available(call, call->finish);
    return true;
}

/* The node has denied the call's operation. */
static void refused(struct call *call)
{
    struct problem problem;
    if (call->http == NULL) { /* a stream: its handler reports the error */
        audit_stream_refusal(call);
        call->finish(call);
        return;
    }
    if (retry_with_credential(call) || retry_with_latest_state(call))
        return;
    if (call->on_denied != NULL)
        call->on_denied(call);
    if (call->op.err == ERR_FORBIDDEN || lacks_credential(call))
        call_explain_denial(call, &problem);
    else
        refuse_credential(call, unknown_identity, &problem);
    bool is_decoded = call->rpc != NULL && call->finish != on_authorized; /* it cannot restart */
    if (!is_decoded && admit_anonymous(call))
        call->route->handle(call);
    else
        call_fail(call, &problem);
}

static bool is_public_route(const struct call *call)
{
    return call->route->needs == NEEDS_NOTHING ||
           (call->route->needs == NEEDS_DISCOVERY && call->worker->api->config.open_discovery);
}

static bool identify(struct call *call, struct problem *problem)
{
    char why[WHY_MAX];
    if (call->route != NULL && is_public_route(call)) {
        call->op.credential.kind =
            call_needs_identity(call) ? CREDENTIAL_NONE : CREDENTIAL_UNCHECKED;
        return true;
    }
    call->refused = refused;
    call->op.need.identity = true; /* auth may be enabled while the call lasts */
    if (!call_needs_identity(call))
        return true;
    if (!read_credential(call, why))
        return refuse_credential(call, why, problem);
    if (call->op.credential.kind != CREDENTIAL_NONE)
        return true;
    if (!call_may_omit_credential(call))
        return refuse_anonymous(call, problem);
    call->op.credential.kind = CREDENTIAL_UNCHECKED;
    /* /health will still be answered, but etcd's Watch will not. */
    if (call->route != NULL && (call->route->needs != NEEDS_OPTIONAL || call->dialect != NULL))
        unprotected_calls_begin(call, PROTECTION_AUTH);
    return true;
}

static bool is_within_limits(struct call *call, struct problem *problem)
{
    struct admission *admission = call->worker->api->config.admission;
    if (!admission_has_limits(admission))
        return true;
    call->is_metered = true;
    size_t bytes = http_request_target(call->http).size + http_request_body(call->http).size;
    call->metered_bytes = bytes;
    uint64_t wait_ms = admission_admit(admission, call->client_key, bytes, call_now_ms(call));
    call->worker->rate_limited += wait_ms > 0;
    return wait_ms == 0 ||
           fail_with_retry_after(call, wait_ms,
                                 "rate limit exceeded (--request-rate, --request-bytes, "
                                 "--identity-rate or --identity-bytes)",
                                 problem);
}

bool call_admit(struct call *call, bool origin_ok, struct problem *problem)
{
    if (call->worker->api->config.tls != NULL && !call->is_secure && !call->is_probe)
        unprotected_calls_begin(call, PROTECTION_TLS);
    if (call->worker->api->config.admission == NULL || call->is_probe ||
        (call->route != NULL && call->route->needs == NEEDS_PROBE))
        return origin_ok;
    /* Rate limits take precedence, even without a valid credential: such requests count by
     * address. */
    struct problem limit, other;
    bool identified = identify(call, origin_ok ? problem : &other) || admit_anonymous(call);
    call_set_client(call);
    if (is_within_limits(call, &limit))
        return origin_ok && identified;
    overload_record(OVERLOAD_RATE);
    *problem = limit;
    return false;
}

/* ---- before the handler */

void call_dispatch(struct call *call)
{
    enum credential_kind kind = call->op.credential.kind;
    enum route_needs needs = call->route->needs;
    if (kind == CREDENTIAL_UNCHECKED || kind == CREDENTIAL_ROOT || kind == CREDENTIAL_NODE ||
        call->is_anonymous || is_public_route(call) ||
        (needs == NEEDS_KEYS && !is_locked_out(call))) {
        call->route->handle(call);
        return;
    }
    call->op.need.areas = areas_of(needs);
    if (needs == NEEDS_BACKUP || needs == NEEDS_OPERATE) { /* needed most without a quorum */
        call_read_available(call, on_authorized);
        return;
    }
    call_prepare(call, call->op.need.areas != 0 ? OP_BARRIER : OP_STATUS);
    call_submit_linearizable(call, on_authorized);
}
