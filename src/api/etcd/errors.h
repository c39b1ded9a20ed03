/* errors.h - etcd's errors.  Its clients recognise them by their exact text. */
#ifndef API_ETCD_ERRORS_H
#define API_ETCD_ERRORS_H

#include "etcd_api.h"

#include <holdfast/err.h>
#include <holdfast/grpc.h>
#include <holdfast/json.h>

struct rpc_error {
    enum grpc_code code;
    const char *text;
};

#define ETCD_ERROR(code, text) ((struct rpc_error){ GRPC_##code, "etcdserver: " text })
#define ETCD_OK ((struct rpc_error){ GRPC_OK, "" })
#define ETCD_CANCELLED ((struct rpc_error){ GRPC_CANCELLED, "context canceled" })
#define ETCD_EMPTY_KEY ETCD_ERROR(INVALID_ARGUMENT, "key is not provided")
#define ETCD_NO_USER ETCD_ERROR(INVALID_ARGUMENT, "user name is empty")
#define ETCD_VIEW_CHANGED                                                                          \
    ((struct rpc_error){ GRPC_UNAVAILABLE, "the data became unreadable while it was sent: retry" })
#define ETCD_TOO_LARGE ((struct rpc_error){ GRPC_INVALID_ARGUMENT, ETCD_TOO_LARGE_TEXT })

/* Translates an error to etcd's.  Without an equivalent, the text is `message` (may be NULL). */
struct rpc_error error_of(enum err err, const char *message);
int error_http_status(struct rpc_error error);
/* An error in the gateway's format: a whole response, or the last line of a stream.  Includes the
 * members of both etcd 3.4 and later releases. */
void error_write_json(struct json *out, struct rpc_error error, bool in_stream);

#endif
