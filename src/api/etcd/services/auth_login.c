/* auth_login.c - etcd's Authenticate method, which exchanges a user name and a password for a login
 * token.
 *
 * A login looks up the user (find_user), derives a token by hashing the password on a separate
 * thread (check_password), and has the node verify that token (verify_token).
 *
 * Nothing is written to the Raft log.  Because the token is derived from the password
 * (admission.h), every node can verify it against the stored user.
 *
 * In place of a password, a client may also send an existing Holdfast token of that user, or a root
 * token.  The login then returns that token unchanged. */
#include <admission/admission.h>
#include <admission/new_credentials.h>
#include <api/call.h>
#include <api/client_budgets.h>
#include <api/etcd/errors.h>
#include <api/etcd/etcd.pb-c.h>
#include <api/etcd/rpc.h>
#include <api/etcd/services/services.h>
#include <api/http_worker.h>
#include <api/security/password_hasher.h>
#include <api/security/request_checks.h>
#include <auth/auth.h>
#include <base/blob.h>
#include <base/err.h>
#include <base/error_text.h>
#include <base/limits.h>
#include <base/slice.h>
#include <http/http.h>
#include <node/op.h>
#include <statemachine/statemachine_auth.h>
#include <wire/command/command_auth.h>

#include <stdio.h>

/* The size limit for a login request.  It is enough for the longest valid name and password, so a
 * larger request could not succeed anyway. */
enum { LOGIN_REQUEST_MAX = 2 * PASSWORD_SIZE_MAX };

struct login {
    /* A client may give a Holdfast token in place of its password.  In that case, this is the
     * parsed token. */
    struct credential presented;
    /* The stored user with the requested name, or all zeros if there is no such user. */
    struct auth_token user;
    char name[IDENTITY_NAME_MAX + 1]; /* The requested user name, or "" if the name is invalid. */
    /* These two hashes are used to rate-limit wrong passwords.  `login_key` covers the client's
     * address and the user name.  `guess_key` also covers the password that was tried. */
    uint64_t login_key, guess_key;
    char derived[LOGIN_TOKEN_SIZE + 1];
    char *token;
};

static void deny_login(struct call *call)
{
    call->rest_status = err_http_status(ERR_UNAUTHENTICATED);
    rpc_fail(call,
             ETCD_ERROR(INVALID_ARGUMENT, "authentication failed, invalid user ID or password"));
}

static void on_token_verified(struct call *call)
{
    const struct login *login = call->rpc->state;
    Etcd__LoginResponse response = ETCD__LOGIN_RESPONSE__INIT;
    response.token = login->token;
    if (call->op.err == OK) {
        rpc_reply(call, &response);
        return;
    }
    call->op.credential.kind = CREDENTIAL_NONE;
    if (call->op.err == ERR_UNAUTHENTICATED)
        deny_login(call);
    else
        rpc_fail(call, error_of(call->op.err, NULL));
}

/* Asks the node to verify the new login token before the client gets it.  While the password was
 * being hashed, the user's account may have expired, or its password may have changed. */
static void verify_token(struct call *call, char *token)
{
    struct login *login = call->rpc->state;
    struct error_text why;
    login->token = token;
    call_parse_token(call, token, &call->op.credential, &why);
    call->op.need.identity = true;
    call_submit(call, OP_STATUS, on_token_verified);
}

static bool may_log_in(struct call *call)
{
    const struct login *login = call->rpc->state;
    return admission_may_log_in(call->worker->api->config.admission, login->login_key,
                                call_now_ms(call));
}

static void refuse_guess(struct call *call)
{
    call->op.credential.kind = CREDENTIAL_NONE;
    call_name_limit(call, "%d wrong passwords a minute", AUTH_FAILURES_MAX);
    rpc_fail(call, error_of(ERR_OVERLOADED, NULL));
}

static bool has_failed_before(const struct call *call)
{
    const struct login *login = call->rpc->state;
    return admission_guess_has_failed(call->worker->api->config.admission, login->guess_key);
}

/* Runs on the thread that hashes passwords, which handles one login at a time.
 *
 * The limit on wrong passwords was checked before this login was queued.  But guesses that are sent
 * in parallel all pass that check before the first one fails, so check the limit again.  The
 * password is hashed even for an unknown user, so that the timing does not reveal which users
 * exist. */
static enum err check_password(struct call *call)
{
    const Etcd__NameRequest *request = call->rpc->request;
    struct login *login = call->rpc->state;
    if (has_failed_before(call))
        return ERR_UNAUTHENTICATED;
    if (!may_log_in(call))
        return ERR_OVERLOADED;
    enum err err = password_check(&login->user, slice_text(request->password), call_wall_ms(call),
                                  login->derived);
    if (err == ERR_UNAUTHENTICATED)
        admission_count_bad_login(call->worker->api->config.admission, login->login_key,
                                  login->guess_key, call_now_ms(call));
    return err;
}

static void on_password_checked(struct call *call)
{
    struct login *login = call->rpc->state;
    if (call->op.err == OK)
        verify_token(call, login->derived);
    else if (call->op.err == ERR_OVERLOADED && !call->op.cancelled)
        refuse_guess(call);
    else
        on_token_verified(call);
}

static bool is_root(const struct call *call)
{
    const struct login *login = call->rpc->state;
    return login->presented.kind == CREDENTIAL_ROOT && auth_name_is_root(slice_text(login->name));
}

static void on_user_found(struct call *call)
{
    const Etcd__NameRequest *request = call->rpc->request;
    const struct auth_list *list = call->op.auth.list;
    struct login *login = call->rpc->state;
    call->op.credential.kind = call_auth_is_enabled(call) ? CREDENTIAL_NONE : CREDENTIAL_UNCHECKED;
    if (rpc_failed(call, 0))
        return;
    bool is_token = list->n_tokens > 0 && token_decode(blob_slice(list->tokens[0]), &login->user) &&
                    login->presented.kind == CREDENTIAL_TOKEN &&
                    auth_same_digest(login->presented.digest, login->user.digest);
    login->guess_key =
        admission_guess_key(call->worker->api->config.admission, login->login_key,
                            slice_text(request->name), &login->user, slice_text(request->password));
    if (call->op.credential.kind == CREDENTIAL_UNCHECKED)
        rpc_fail(call, ETCD_ERROR(FAILED_PRECONDITION, "authentication is not enabled"));
    else if (is_token || is_root(call))
        verify_token(call, request->password);
    else if (has_failed_before(call))
        deny_login(call);
    else if (!may_log_in(call))
        refuse_guess(call);
    else
        hasher_submit(call, check_password, on_password_checked);
}

static void find_user(struct call *call)
{
    const struct login *login = call->rpc->state;
    if (!call_reserve(call, BUDGET_LOGINS, 1)) {
        budgets_record_overload(call, BUDGET_LOGINS);
        rpc_fail(call, error_of(ERR_OVERLOADED, NULL));
        return;
    }
    call->op.credential.kind = CREDENTIAL_NODE;
    call_prepare(call, OP_AUTH_LIST)->auth =
        (struct auth_list_op){ .own = true, .user = slice_text(login->name) };
    call_submit_linearizable(call, on_user_found);
}

void etcd_login(struct call *call)
{
    struct admission *admission = call->worker->api->config.admission;
    const Etcd__NameRequest *request = call->rpc->request;
    struct login *login = rpc_state(call, sizeof *login);
    char address[HTTP_PEER_MAX];
    struct error_text why;
    if (admission == NULL ||
        protobuf_c_message_get_packed_size(&request->base) > LOGIN_REQUEST_MAX) {
        deny_login(call);
        return;
    }
    if (auth_name_storable(slice_text(request->name)))
        snprintf(login->name, sizeof login->name, "%s", request->name);
    http_request_peer(call->http, address);
    login->login_key = admission_login_key(admission, address, slice_text(login->name));
    bool is_token = call_parse_token(call, request->password, &login->presented, &why);
    /* A root token is verified locally, so an operator can log in with it even without a quorum. */
    if (is_root(call) && call_auth_is_enabled(call))
        verify_token(call, request->password);
    else if (!is_token && !may_log_in(call))
        refuse_guess(call);
    else
        find_user(call);
}
