/* requests.h - internal helpers that the client library's public functions use to run requests. */
#ifndef CLIENT_REQUESTS_H
#define CLIENT_REQUESTS_H

#include <client/buffer.h>
#include <client/outgoing_request.h>
#include <client/response_parser.h>
#include <holdfast/client.h>

/* Returns a full-size copy of the application's `call`, with defaults for any missing members.
 * `call` may be NULL.  It may also be a shorter struct, if the application was compiled against an
 * older header. */
struct holdfast_call request_call_with_defaults(const struct holdfast_call *call);
/* Runs the request with the path and query in `target`, and parses the response as `kind`.  Frees
 * `target`.  If `target->failed` is set, sends nothing and returns HOLDFAST_NO_MEMORY. */
struct holdfast_result *request_run(struct holdfast *db, struct request request,
                                    struct buffer *target, const struct holdfast_call *call,
                                    enum response_kind kind);

#endif
