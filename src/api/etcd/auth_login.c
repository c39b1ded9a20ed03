/* auth_login.c - Authenticate: from a name and a password to a token.
 *
 * A login writes nothing: the token is derived from the password (gate.h).  A password that is
 * itself a token of that name, or a root token, is returned as it is. */
#include "../hasher.h"
#include "services.h"

#include <holdfast/values.h>

#include <stdio.h>

#define FAILED ETCD_ERROR(INVALID_ARGUMENT, "authentication failed, invalid user ID or password")

struct login {
    struct credential claimed;     /* by the password, if it has the form of a token */
    struct auth_token user; /* zeros: there is none */
    char name[IDENTITY_NAME_MAX + 1]; /* "" if it is invalid */
    uint64_t guesser;
    char derived[TOKEN_TEXT_SIZE + 1];
    char *token;
};

static void confirmed(struct call *call)
{
    const struct login *login = call->rpc->state;
    Etcd__LoginResponse response = ETCD__LOGIN_RESPONSE__INIT;
    response.token = login->token;
    if (call->op.err == OK) {
        rpc_reply(call, &response);
        return;
    }
    call->op.credential.kind = CREDENTIAL_NONE;
    rpc_fail(call, call->op.err == ERR_UNAUTHENTICATED ? FAILED : error_of(call->op.err, NULL));
}

/* The node verifies the token like any other: it may have expired or been replaced meanwhile. */
static void confirm(struct call *call, char *token)
{
    struct login *login = call->rpc->state;
    char why[WHY_MAX];
    login->token = token;
    admission_read_token(call, token, &call->op.credential, why);
    call->op.need.identity = true;
    call_submit(call, OP_STATUS, confirmed);
}

static bool may_guess(struct call *call)
{
    const struct api_config *config = &call->front->api->config;
    const struct login *login = call->rpc->state;
    return gate_may_guess(config->gate, login->guesser, config->now_ms(config->arg));
}

/* On the hasher's thread, one at a time, so that parallel guesses cannot pass the limit.  An
 * unknown name takes as long as a known one. */
static enum err check(struct call *call)
{
    const struct api_config *config = &call->front->api->config;
    const Etcd__NameRequest *request = call->rpc->request;
    struct login *login = call->rpc->state;
    if (!may_guess(call))
        return ERR_OVERLOADED;
    enum err err = password_check(&login->user, slice_text(request->password), login->derived);
    if (err == ERR_UNAUTHENTICATED)
        gate_count_guess(config->gate, login->guesser, config->now_ms(config->arg));
    return err;
}

static void checked(struct call *call)
{
    struct login *login = call->rpc->state;
    if (call->op.err == OK)
        confirm(call, login->derived);
    else
        confirmed(call);
}

static bool is_root(const struct call *call)
{
    const struct login *login = call->rpc->state;
    return login->claimed.kind == CREDENTIAL_ROOT && auth_name_is_root(slice_text(login->name));
}

static void looked_up(struct call *call)
{
    const Etcd__NameRequest *request = call->rpc->request;
    const struct auth_list *list = call->op.auth.list;
    struct login *login = call->rpc->state;
    call->front->api->logins--;
    call->op.credential.kind = call_needs_identity(call) ? CREDENTIAL_NONE : CREDENTIAL_UNCHECKED;
    if (rpc_failed(call, 0))
        return;
    bool is_token = list->n_tokens > 0 && token_decode(blob_slice(list->tokens[0]), &login->user) &&
                    login->claimed.kind == CREDENTIAL_TOKEN &&
                    auth_same_digest(login->claimed.digest, login->user.digest);
    if (call->op.credential.kind == CREDENTIAL_UNCHECKED)
        rpc_fail(call, ETCD_ERROR(FAILED_PRECONDITION, "authentication is not enabled"));
    else if (is_token || is_root(call))
        confirm(call, request->password);
    else if (!may_guess(call))
        rpc_fail(call, error_of(ERR_OVERLOADED, NULL));
    else
        hasher_submit(call, check, checked);
}

static void look_up(struct call *call)
{
    const struct login *login = call->rpc->state;
    if (++call->front->api->logins > LOGINS_MAX) {
        call->front->api->logins--;
        rpc_fail(call, error_of(ERR_OVERLOADED, NULL));
        return;
    }
    call->op.credential.kind = CREDENTIAL_NODE;
    call_prepare(call, OP_AUTH_LIST)->auth =
        (struct auth_list_op) { .own = true, .user = slice_text(login->name) };
    call_submit_check(call, looked_up);
}

void etcd_login(struct call *call)
{
    struct gate *gate = call->front->api->config.gate;
    const Etcd__NameRequest *request = call->rpc->request;
    struct login *login = rpc_state(call, sizeof *login);
    char address[HTTP_PEER_MAX], why[WHY_MAX];
    if (gate == NULL ||
        protobuf_c_message_get_packed_size(&request->base) > 2 * PASSWORD_SIZE_MAX) {
        rpc_fail(call, FAILED);
        return;
    }
    if (auth_name_storable(slice_text(request->name)))
        snprintf(login->name, sizeof login->name, "%s", request->name);
    http_request_peer(call->http, address);
    login->guesser = gate_guesser(gate, address, slice_text(login->name));
    bool is_token = admission_read_token(call, request->password, &login->claimed, why);
    if (is_root(call) && call_needs_identity(call)) /* also without a quorum */
        confirm(call, request->password);
    else if (!is_token && !may_guess(call))
        rpc_fail(call, error_of(ERR_OVERLOADED, NULL));
    else
        look_up(call);
}
