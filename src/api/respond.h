/* respond.h - sends the response to a client's request: a result, a stream or an error.  A
 * function that sends a complete response also frees the struct call. */
#ifndef API_RESPOND_H
#define API_RESPOND_H

#include <api/http_worker.h>
#include <api/problem.h>
#include <base/encoding/json.h>
#include <base/err.h>
#include <base/slice.h>
#include <http/http.h>
#include <node/node.h>
#include <wire/command/command_result.h>

#include <stddef.h>
#include <stdint.h>

struct call;

/* Sends a complete response, and ends the call.  If the body exceeds the memory limit for responses
 * in flight, sends ERR_OVERLOADED instead. */
void call_reply(struct call *call, int status, const char *content_type, struct slice body);
/* Sends the JSON text in `out` with call_reply, and frees the buffer of `out`. */
void call_reply_json(struct call *call, int status, struct json *out);
/* Closes the outermost object in `out`, and then sends it with call_reply_json. */
void call_reply_object(struct call *call, int status, struct json *out);
/* Ends a poll (?poll=).  The client repeats its request, with `resume` in ?resume=. */
void call_reply_still_waiting(struct call *call, uint64_t resume);
/* Answers 307 with the request's own URL at the leader's address.  The query parameter `redirect`
 * is left out of the new URL. */
void call_redirect_to_leader(struct call *call);
/* Begins a 200 response whose body is sent in parts, with the additional headers in `more`.  `size`
 * is the body's size, or HTTP_STREAM_LIVE if that is unknown.  Returns NULL if the client has
 * disconnected.  Whatever the result, the handler must still call call_end. */
struct http_stream *call_reply_stream(struct call *call, const char *content_type,
                                      const struct http_header *more, size_t n_more, uint64_t size,
                                      const struct http_stream_events *events);
/* Returns the scheme for a node's URL in a response: "https://" if this node requires TLS, and
 * "http://" if it has no TLS.  If TLS is optional, returns the scheme of the client's request,
 * which used TLS if `secure` is true.  Assumes that all nodes accept the same scheme. */
const char *api_url_scheme(const struct api *api, bool secure);
/* Formats call->etag as the value of an ETag header in `out`, and returns `out`. */
const char *call_etag(const struct call *call, char out[ETAG_TEXT_MAX]);
/* Records a response of `size` bytes in the metrics, the client's rate limit and the audit log.
 * Only needed for a response that is not sent with call_reply*. */
void call_record_response(struct call *call, int status, uint64_t size);
/* Counts bytes of a streaming response against the client's limit on bytes per second. */
void call_count_sent_bytes(struct call *call, uint64_t bytes);

/* Sends the error response, and ends the call.  All call_fail* functions below also end the
 * call. */
void call_fail_with(struct call *call, const struct failure *failure);
/* Sends `problem` as an error that states that nothing was applied. */
void call_fail(struct call *call, const struct problem *problem);
/* Like call_fail, but builds the problem from an error code, a hint and a printf-style message. */
void call_reject(struct call *call, enum err err, const char *hint, const char *format, ...)
    __attribute__((format(printf, 4, 5)));
/* Like call_fail.  If the problem is ERR_BAD_REQUEST and has no hint, `example` (a valid request)
 * becomes its hint. */
void call_fail_example(struct call *call, struct problem *problem, const char *example);
/* Sends an error with an explicit outcome, for a write that was applied or may have been
 * applied. */
void call_fail_outcome(struct call *call, enum outcome outcome, enum err err, const char *hint,
                       const char *message);
void call_fail_err(struct call *call, enum err err, const char *message);
/* Writes `problem` as a JSON error object.  Use it to report an error at the end of a streaming
 * response, when the status 200 has already been sent. */
void call_write_problem(struct json *out, const struct problem *problem, uint64_t oldest_revision);
/* Answers a call that is still open at shutdown with ERR_SHUTTING_DOWN, and ends it. */
void call_abandon(struct call *call);

/* Adds Holdfast-Node, Holdfast-Leader and Holdfast-Revision to `headers`. */
void reply_common_headers(const struct worker *worker, bool secure,
                          const struct node_status *status, struct reply_headers *headers);
/* Writes a time as the JSON member `name`.  Omits the member if `time_ms` is 0. */
void reply_write_time(struct json *out, const char *name, uint64_t time_ms);

/* ---- Explaining why call->op has failed (op_errors.c) */

/* Sends the error with which the node has completed call->op.  If the request asked for redirects
 * and another node leads, sends a redirect to the leader instead. */
void call_fail_op(struct call *call);
/* Returns the standard message of `err`.  If the node turns requests away with that error, returns
 * the node's reason instead. */
const char *call_error_text(struct call *call, enum err err);
/* Fills `problem` with call_error_text, or for ERR_OVERLOADED with the limit that the call met. */
void call_explain_error(struct call *call, enum err err, struct problem *problem);
/* Fails a request whose wait was cut short, and names the limit or the hang-up that did it. */
void call_fail_cancelled(struct call *call);
/* Fills `problem` for a token or certificate that this node does not know, but that the rest of the
 * cluster may.  `why` says why the node's state may be outdated. */
void call_explain_unverified(enum err err, const char *why, struct problem *problem);
/* Fills `problem` with the cause and the remedy, after call->op has failed with ERR_NO_SPACE. */
void call_explain_no_space(const struct call *call, struct problem *problem);
/* If call->op has failed, sends its error, which ends the call, and returns true. */
bool call_op_failed(struct call *call);

#endif
