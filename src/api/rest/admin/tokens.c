/* tokens.c - the handlers of /auth/tokens and /auth/whoami.
 *
 * The node that receives POST /auth/tokens generates the token's secret, and shows it only in that
 * one response.  The Raft log and the state get only the token's id and a digest of the secret, so
 * a lost secret cannot be recovered. */
#include <admission/admission.h>
#include <admission/new_credentials.h>
#include <api/call.h>
#include <api/problem.h>
#include <api/respond.h>
#include <api/rest/admin/auth_json.h>
#include <api/rest/admin/handlers.h>
#include <auth/auth.h>
#include <auth/role_edits.h>
#include <base/arithmetic.h>
#include <base/blob.h>
#include <base/config/when.h>
#include <base/encoding/json.h>
#include <base/err.h>
#include <base/limits.h>
#include <base/slice.h>
#include <http/http.h>
#include <node/op.h>
#include <statemachine/statemachine_auth.h>
#include <wire/command/command_auth.h>
#include <wire/command/command_header.h>
#include <wire/command/command_result.h>

#include <cjson/cJSON.h>
#include <string.h>

/* ---- GET /auth/tokens */

static void on_listed(struct call *call)
{
    const struct auth_list *list = call->op.auth.list;
    struct auth_token token;
    struct json out;
    if (call_op_failed(call))
        return;
    json_init_object(&out);
    json_open(&out, "tokens", '[');
    for (uint32_t i = 0; i < list->n_tokens; i++) {
        if (!token_decode(blob_slice(list->tokens[i]), &token))
            continue;
        json_open(&out, NULL, '{');
        token_write_members(&out, &token);
        json_close(&out, '}');
    }
    json_close(&out, ']');
    call_reply_object(call, 200, &out);
}

void tokens_list(struct call *call)
{
    call_read_auth(call, false, on_listed);
}

/* ---- POST /auth/tokens */

static void fail_creation(struct call *call)
{
    if (call->op.err == OK && call->replayed)
        call_fail_outcome(
            call, OUTCOME_APPLIED, ERR_TOKEN_EXISTS,
            "if its secret is lost, delete it and create a new token",
            "an earlier attempt of this request created the token; secrets are not stored");
    else if (call->op.outcome != OUTCOME_UNKNOWN || call->op.write.result != NULL)
        call_fail_op(call);
    else
        call_fail_outcome(
            call, OUTCOME_UNKNOWN, call->op.err,
            "GET /auth/tokens shows whether it was created; if so, delete it and create a "
            "new token",
            "the token was not confirmed in time, and its secret is lost");
}

static void on_created(struct call *call)
{
    char *secret = call->ctx;
    struct auth_token token;
    struct json out;
    if (call->op.err != OK || call->replayed ||
        !token_decode(command_body(blob_slice(call->op.write.command)), &token)) {
        explicit_bzero(secret, TOKEN_TEXT_SIZE);
        fail_creation(call);
        return;
    }
    json_init_object(&out);
    token_write_members(&out, &token);
    if (!token.certificate)
        json_text(&out, "token", secret);
    explicit_bzero(secret, TOKEN_TEXT_SIZE);
    call_reply_object(call, 201, &out);
}

static void on_clock_read(struct call *call);

/* `now_ms` is the cluster's time, or 0 if it has not been read yet. */
static void create_token(struct call *call, uint64_t now_ms)
{
    struct auth_token token;
    struct problem problem;
    struct cJSON *tree;
    uint64_t ttl_ms;
    if (!token_read(http_request_body(call->http), &tree, &token, &ttl_ms, &problem) ||
        !token_check(&token, &problem)) {
        call_fail(call, &problem);
    } else if (ttl_ms > 0 && now_ms == 0) {
        call_prepare(call, OP_BARRIER)->read.at = (struct when){ WHEN_AGE, 0 };
        call_submit_linearizable(call, on_clock_read);
    } else {
        char *secret = memory_new(TOKEN_TEXT_SIZE + 1);
        call->ctx = secret;
        token_make(&token, ttl_ms, secret);
        if (token.certificate)
            memset(token.digest, 0, sizeof token.digest);
        if (ttl_ms > 0)
            token.expires_ms = now_ms + ttl_ms;
        call_write(call, command_encode_token(&token), on_created);
    }
    cJSON_Delete(tree);
}

static void on_clock_read(struct call *call)
{
    if (!call_op_failed(call))
        create_token(call, call->op.read.seen_time_ms);
}

void tokens_post(struct call *call)
{
    create_token(call, 0);
}

/* ---- DELETE /auth/tokens/{token} */

void tokens_delete(struct call *call)
{
    struct slice name = call_path_rest(call);
    if (name.size == 0 || name.size > IDENTITY_NAME_MAX)
        call_fail_err(call, ERR_NO_TOKEN, err_text(ERR_NO_TOKEN));
    else
        call_write(call, command_encode_delete_token(name), auth_deleted);
}

/* ---- GET /auth/whoami */

/* Writes the highest limits of the roles in `list`, or else those of this node's flags. */
static void write_own_limits(struct json *out, const struct call *call,
                             const struct auth_list *list)
{
    const struct admission *admission = call->worker->api->config.admission;
    struct auth_role role;
    for (enum auth_rate rate = 0; rate < AUTH_RATES; rate++) {
        uint64_t limit = 0;
        for (uint32_t i = 0; list != NULL && i < list->n_roles; i++)
            if (role_decode(blob_slice(list->roles[i]), &role))
                limit = max_u64(limit, role.limits[rate]);
        if (limit == 0 && admission != NULL)
            limit = admission_identity_limit(admission, rate);
        if (limit != 0)
            json_u64(out, auth_rate_name(rate), limit);
    }
}

static void reply_whoami(struct call *call, const char *kind, const struct auth_token *token,
                         const struct auth_list *list)
{
    struct auth_role role;
    struct json out;
    json_init_object(&out);
    json_bool(&out, "auth", call->op.credential.kind != CREDENTIAL_UNCHECKED);
    if (token->name.size > 0)
        json_string(&out, "identity", token->name);
    else
        json_null(&out, "identity");
    json_text(&out, "kind", kind);
    token_write_roles(&out, token);
    json_open(&out, "permissions", '[');
    for (uint32_t i = 0; list != NULL && i < list->n_roles; i++)
        if (role_decode(blob_slice(list->roles[i]), &role))
            role_write_permissions(&out, &role);
    if (auth_has_role(token, slice_text(AUTH_ROOT)))
        role_write_permissions(&out, auth_root_role());
    json_close(&out, ']');
    write_own_limits(&out, call, list);
    token_write_expiry(&out, token->expires_ms);
    call_reply_object(call, 200, &out);
}

static void on_own_token_read(struct call *call)
{
    const struct auth_list *list = call->op.auth.list;
    struct auth_token token;
    if (call->op.err != OK)
        call_fail_op(call);
    else if (list->n_tokens == 0 || !token_decode(blob_slice(list->tokens[0]), &token))
        call_fail_err(call, ERR_NO_TOKEN, err_text(ERR_NO_TOKEN));
    else
        reply_whoami(call,
                     call->op.credential.kind == CREDENTIAL_CERTIFICATE ? "certificate" : "token",
                     &token, list);
}

/* A root token has full access, and so does every client while authentication is off.  In both
 * cases there is no stored token to look up, so the response describes a made-up token with the
 * role "root". */
void tokens_whoami(struct call *call)
{
    bool is_root = call->op.credential.kind == CREDENTIAL_ROOT;
    const struct auth_token full = { .name = slice_text(is_root ? AUTH_ROOT : ""),
                                     .n_roles = 1,
                                     .roles = { slice_text(AUTH_ROOT) } };
    if (is_root || call->op.credential.kind == CREDENTIAL_UNCHECKED)
        reply_whoami(call, is_root ? "root" : "anyone", &full, NULL);
    else
        call_read_auth(call, true, on_own_token_read);
}
