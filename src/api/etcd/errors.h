/* errors.h - the errors of etcd's API, each a gRPC code with a text.  etcd's clients recognise an
 * error by its exact text, so the texts that begin with "etcdserver: " must not be reworded. */
#ifndef API_ETCD_ERRORS_H
#define API_ETCD_ERRORS_H

#include <api/etcd/etcd_api.h>
#include <base/encoding/json.h>
#include <base/err.h>
#include <http/grpc.h>

struct rpc_error {
    enum grpc_code code;
    const char *text;
};

#define ETCD_PREFIX "etcdserver: "
#define ETCD_ERROR(code, text) ((struct rpc_error){ GRPC_##code, ETCD_PREFIX text })
#define ETCD_OK ((struct rpc_error){ GRPC_OK, "" })
#define ETCD_CANCELLED ((struct rpc_error){ GRPC_CANCELLED, "context canceled" })
#define ETCD_EMPTY_KEY ETCD_ERROR(INVALID_ARGUMENT, "key is not provided")
#define ETCD_NO_USER ETCD_ERROR(INVALID_ARGUMENT, "user name is empty")
/* A large response is read twice, first for its size and then to send it.  This error ends the call
 * if the second read finds different data, for example because of a compaction. */
#define ETCD_VIEW_CHANGED                                                                          \
    ((struct rpc_error){ GRPC_UNAVAILABLE, "the data became unreadable while it was sent: "        \
                                           "retry" })
/* etcd's Go client repeats a write at another node only after this text (isSafeRetryMutableRPC). */
#define ETCD_WRITE_ELSEWHERE                                                                       \
    ((struct rpc_error){ GRPC_UNAVAILABLE, "there is no connection available" })
#define ETCD_TOO_LARGE ((struct rpc_error){ GRPC_INVALID_ARGUMENT, ETCD_TOO_LARGE_TEXT })

/* The error for a size that only Holdfast limits, such as that of "a key".  Its text is valid until
 * the end of the enclosing block. */
enum { LIMITED_TEXT_MAX = 96 };
struct rpc_error error_limited_to(int bytes, const char *what, char out[LIMITED_TEXT_MAX]);
#define LIMITED_TO(bytes, what) error_limited_to(bytes, what, (char[LIMITED_TEXT_MAX]){ 0 })

/* Translates a Holdfast error to etcd's.  If etcd has no equivalent, the result has `message` as
 * its text, or the standard text of `err` if `message` is NULL. */
struct rpc_error error_of(enum err err, const char *message);
/* Returns a transient error in the form after which etcd's Go client tries again, and keeps its
 * watches: the code UNAVAILABLE, with a text that the client does not recognize.  Returns any other
 * error as it is. */
struct rpc_error error_for_retry(struct rpc_error error);
/* Formats an error in `out` as Go's gRPC library prints it, and returns `out`.  etcd uses that text
 * as a watcher's `cancel_reason`, and clients compare it exactly. */
enum { DENIAL_TEXT_MAX = 128 };
char *error_denial_text(struct rpc_error error, char out[DENIAL_TEXT_MAX]);
/* Returns true if the error is one of etcd's own, which its clients recognize. */
bool error_is_from_etcd(struct rpc_error error);
int error_http_status(struct rpc_error error);
/* Writes an error in the JSON format of etcd's HTTP gateway.  With `in_stream`, the error is the
 * last line of a streamed response; otherwise it is the whole response.  etcd 3.4 uses other JSON
 * member names than later releases do, so both sets of names are written. */
void error_write_json(struct json *out, struct rpc_error error, bool in_stream);

#endif
