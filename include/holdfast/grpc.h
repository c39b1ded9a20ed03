/* grpc.h - gRPC calls on the port of an HTTP server (see http_config).
 *
 * A call reaches the server's handler as an ordinary request once its first message is complete;
 * that message is its body (but see grpc_starts_early).  It is answered with the functions below
 * instead of http_reply*.  None of them calls back before it returns. */
#ifndef HOLDFAST_GRPC_H
#define HOLDFAST_GRPC_H

#include <holdfast/blob.h>
#include <holdfast/http.h>

enum grpc_code {
    GRPC_OK = 0,
    GRPC_CANCELLED = 1,
    GRPC_UNKNOWN = 2,
    GRPC_INVALID_ARGUMENT = 3,
    GRPC_DEADLINE_EXCEEDED = 4,
    GRPC_NOT_FOUND = 5,
    GRPC_PERMISSION_DENIED = 7,
    GRPC_RESOURCE_EXHAUSTED = 8,
    GRPC_FAILED_PRECONDITION = 9,
    GRPC_OUT_OF_RANGE = 11,
    GRPC_UNIMPLEMENTED = 12,
    GRPC_INTERNAL = 13,
    GRPC_UNAVAILABLE = 14,
    GRPC_DATA_LOSS = 15,
    GRPC_UNAUTHENTICATED = 16,
};

enum { GRPC_MESSAGE_MAX = INT32_MAX }; /* what clients and protobuf accept */

/* NULL: the request is not a gRPC call. */
struct h2_stream *grpc_stream_of(const struct http_request *request);
const char *grpc_header(const struct h2_stream *stream, const char *name); /* or NULL */

/* `ready`: input has arrived or ended, or the client has caught up.  `lost`: the client is gone;
 * grpc_finish must still be called.  Without events, the server's cancel callback reports that.
 * False: it is gone already. */
bool grpc_listen(struct h2_stream *stream, const struct http_stream_events *events);
void h2_stream_allow_pause(struct h2_stream *stream); /* see http_stream_allow_pause */

/* The next message, the first included; valid until the caller returns to the event loop or calls
 * this again.  False: none is complete. */
bool grpc_receive(struct h2_stream *stream, struct slice *message);
bool grpc_input_ended(const struct h2_stream *stream); /* no more will arrive */

/* Queues a message of this size, which the caller writes to the returned buffer right away.  NULL:
 * it does not fit into buffered_max. */
unsigned char *grpc_send(struct h2_stream *stream, size_t size);
/* Whether this much fits into buffered_max now. */
bool grpc_fits(struct h2_stream *stream, size_t size);
/* Queues the next piece of a message of `message_size` bytes, whether it fits or not, and takes the
 * reference.  No other message may be sent until that one is complete, but the call may finish.
 * False: the message would be longer than announced, or than GRPC_MESSAGE_MAX. */
bool grpc_send_piece(struct h2_stream *stream, uint64_t message_size, struct blob *piece);
/* The send queue is full: wait for `ready` before sending more. */
bool grpc_is_behind(const struct h2_stream *stream);

/* Ends the call after the queued messages.  The stream and its request are invalid afterwards. */
void grpc_finish(struct h2_stream *stream, enum grpc_code code, const char *message);

#endif
