/* errors.c - maps our error codes to etcd's gRPC codes and texts, and those to the HTTP status
 * and JSON of the gateway. */
#include "errors.h"

struct rpc_error error_of(enum err err, const char *message)
{
    switch (err) {
    case OK:
        return ETCD_OK;
    case ERR_UNAUTHENTICATED:
        return ETCD_ERROR(UNAUTHENTICATED, "invalid auth token");
    case ERR_FORBIDDEN:
        return ETCD_ERROR(PERMISSION_DENIED, "permission denied");
    case ERR_CONDITION_FAILED: /* of a put that keeps the value or the lease */
        return ETCD_ERROR(INVALID_ARGUMENT, "key not found");
    case ERR_OUT_OF_RANGE:
        return ETCD_ERROR(OUT_OF_RANGE, "mvcc: required revision is a future revision");
    case ERR_COMPACTED:
        return ETCD_ERROR(OUT_OF_RANGE, "mvcc: required revision has been compacted");
    case ERR_TOO_LARGE:
        return ETCD_TOO_LARGE;
    case ERR_NO_ROLE:
        return ETCD_ERROR(FAILED_PRECONDITION, "role name not found");
    case ERR_NO_TOKEN:
        return ETCD_ERROR(FAILED_PRECONDITION, "user name not found");
    case ERR_TOKEN_EXISTS:
        return ETCD_ERROR(FAILED_PRECONDITION, "user name already exists");
    case ERR_NO_LEASE:
        return ETCD_ERROR(NOT_FOUND, "requested lease not found");
    case ERR_OVERLOADED:
        return ETCD_ERROR(RESOURCE_EXHAUSTED, "too many requests");
    case ERR_NO_LEADER:
        return ETCD_ERROR(UNAVAILABLE, "no leader");
    case ERR_NO_SPACE:
        return ETCD_ERROR(RESOURCE_EXHAUSTED, "mvcc: database space exceeded");
    case ERR_SHUTTING_DOWN:
        return ETCD_ERROR(UNAVAILABLE, "server stopped");
    case ERR_STATE_DIFFERS:
        return ETCD_ERROR(DATA_LOSS, "corrupt cluster");
    case ERR_IMPORTING:
        return ETCD_ERROR(UNAVAILABLE, "holdfast etcd-import is not finished");
    case ERR_WITNESS:
        return (struct rpc_error){ GRPC_UNAVAILABLE, message != NULL ? message : err_text(err) };
    case ERR_TIMEOUT:
        return ETCD_ERROR(UNAVAILABLE, "request timed out");
    default:
        return (struct rpc_error){ err == ERR_NO_ROUTE   ? GRPC_UNIMPLEMENTED
                                   : err >= ERR_INTERNAL ? GRPC_INTERNAL
                                                         : GRPC_INVALID_ARGUMENT,
                                   message != NULL ? message : err_text(err) };
    }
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
