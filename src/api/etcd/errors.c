/* errors.c - translates Holdfast's error codes to etcd's gRPC codes and texts.  For etcd's JSON
 * gateway, it also gives each error an HTTP status and a JSON body. */
#include <api/etcd/errors.h>

#include <stdio.h>
#include <string.h>

/* Returns the gRPC code for an error that has no equivalent in etcd. */
static enum grpc_code fallback_code(enum err err)
{
    if (err == ERR_NO_ROUTE)
        return GRPC_UNIMPLEMENTED;
    /* Clients take RESOURCE_EXHAUSTED for the cluster's trouble, and the gateway's 429 for a reason
     * to retry. */
    if (err == ERR_QUOTA_EXCEEDED)
        return GRPC_FAILED_PRECONDITION;
    if (err == ERR_WITNESS)
        return GRPC_UNAVAILABLE;
    return err >= ERR_INTERNAL ? GRPC_INTERNAL : GRPC_INVALID_ARGUMENT;
}

struct rpc_error error_of(enum err err, const char *message)
{
    const struct rpc_error known[ERR_COUNT] = {
        [OK] = ETCD_OK,
        [ERR_UNAUTHENTICATED] = ETCD_ERROR(UNAUTHENTICATED, "invalid auth token"),
        [ERR_FORBIDDEN] = ETCD_ERROR(PERMISSION_DENIED, "permission denied"),
        /* Only one kind of etcd request can end in ERR_CONDITION_FAILED: a put with `ignore_value`
         * or `ignore_lease`, which requires that the key exists. */
        [ERR_CONDITION_FAILED] = ETCD_ERROR(INVALID_ARGUMENT, "key not found"),
        [ERR_OUT_OF_RANGE] =
            ETCD_ERROR(OUT_OF_RANGE, "mvcc: required revision is a future revision"),
        [ERR_COMPACTED] = ETCD_ERROR(OUT_OF_RANGE, "mvcc: required revision has been compacted"),
        [ERR_TOO_LARGE] = ETCD_TOO_LARGE,
        [ERR_NO_ROLE] = ETCD_ERROR(FAILED_PRECONDITION, "role name not found"),
        [ERR_NO_TOKEN] = ETCD_ERROR(FAILED_PRECONDITION, "user name not found"),
        [ERR_TOKEN_EXISTS] = ETCD_ERROR(FAILED_PRECONDITION, "user name already exists"),
        [ERR_NO_LEASE] = ETCD_ERROR(NOT_FOUND, "requested lease not found"),
        [ERR_OVERLOADED] = ETCD_ERROR(RESOURCE_EXHAUSTED, "too many requests"),
        [ERR_NO_LEADER] = ETCD_ERROR(UNAVAILABLE, "no leader"),
        [ERR_NO_SPACE] = ETCD_ERROR(RESOURCE_EXHAUSTED, "mvcc: database space exceeded"),
        [ERR_SHUTTING_DOWN] = ETCD_ERROR(UNAVAILABLE, "server stopped"),
        [ERR_STATE_DIFFERS] = ETCD_ERROR(DATA_LOSS, "corrupt cluster"),
        [ERR_IMPORTING] = ETCD_ERROR(UNAVAILABLE, "holdfast etcd-import is not finished"),
        [ERR_NOT_FINALIZED] = { GRPC_FAILED_PRECONDITION, err_text(ERR_NOT_FINALIZED) },
        [ERR_TIMEOUT] = ETCD_ERROR(UNAVAILABLE, "request timed out"),
    };
    if (known[err_public(err)].text != NULL)
        return known[err_public(err)];
    return (struct rpc_error){ fallback_code(err), message != NULL ? message : err_text(err) };
}

struct rpc_error error_limited_to(int bytes, const char *what, char out[LIMITED_TEXT_MAX])
{
    snprintf(out, LIMITED_TEXT_MAX, "%s is limited to %d bytes", what, bytes);
    return (struct rpc_error){ GRPC_INVALID_ARGUMENT, out };
}

char *error_denial_text(struct rpc_error error, char out[DENIAL_TEXT_MAX])
{
    const char *code = "InvalidArgument";
    if (error.code == GRPC_PERMISSION_DENIED)
        code = "PermissionDenied";
    else if (error.code == GRPC_UNAUTHENTICATED)
        code = "Unauthenticated";
    snprintf(out, DENIAL_TEXT_MAX, "rpc error: code = %s desc = %s", code, error.text);
    return out;
}

bool error_is_from_etcd(struct rpc_error error)
{
    return strncmp(error.text, ETCD_PREFIX, strlen(ETCD_PREFIX)) == 0;
}

struct rpc_error error_for_retry(struct rpc_error error)
{
    bool is_transient = error.code == GRPC_UNAVAILABLE || error.code == GRPC_RESOURCE_EXHAUSTED ||
                        error.code == GRPC_DATA_LOSS;
    if (!is_transient)
        return error;
    return (struct rpc_error){ GRPC_UNAVAILABLE,
                               error.text + (error_is_from_etcd(error) ? strlen(ETCD_PREFIX) : 0) };
}

int error_http_status(struct rpc_error error)
{
    static const int statuses[] = {
        [GRPC_OK] = 200,
        [GRPC_INVALID_ARGUMENT] = 400,
        [GRPC_FAILED_PRECONDITION] = 400,
        [GRPC_OUT_OF_RANGE] = 400,
        [GRPC_UNAUTHENTICATED] = 401,
        [GRPC_PERMISSION_DENIED] = 403,
        [GRPC_NOT_FOUND] = 404,
        [GRPC_UNIMPLEMENTED] = 404,
        [GRPC_CANCELLED] = 408,
        [GRPC_RESOURCE_EXHAUSTED] = 429,
        [GRPC_UNAVAILABLE] = 503,
        [GRPC_DEADLINE_EXCEEDED] = 504,
    };
    return statuses[error.code] != 0 ? statuses[error.code] : 500;
}

void error_write_json(struct json *out, struct rpc_error error, bool in_stream)
{
    json_open(out, NULL, '{');
    if (in_stream) {
        json_open(out, "error", '{');
        json_u64(out, "code", error.code);
        json_u64(out, "grpc_code", error.code);
        json_u64(out, "http_code", (uint64_t)error_http_status(error));
        json_text(out, "message", error.text);
        json_close(out, '}');
    } else {
        json_text(out, "error", error.text);
        json_text(out, "message", error.text);
        json_u64(out, "code", error.code);
    }
    json_close(out, '}');
}
