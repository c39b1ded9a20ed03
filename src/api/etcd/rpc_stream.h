/* rpc_stream.h - calls that exchange many messages.
 *
 * A stream's handler is called back only from the event loop, never from inside these functions.
 * It closes the stream with rpc_fail, also for ETCD_OK; the call stays valid until `closed`. */
#ifndef API_ETCD_RPC_STREAM_H
#define API_ETCD_RPC_STREAM_H

#include "../call.h"
#include "encoder.h"

#include <src/api/etcd/etcd.pb-c.h>

struct stream_events {
    /* The handler may receive and send.  Called after opening, after client activity, after
     * stream_wake, and perhaps at other times.  Not while the client is behind. */
    void (*ready)(struct call *call);
    void (*closed)(struct call *call); /* or NULL.  Then the call and its children end */
    bool may_pause;                    /* a client that does not read has no timeout */
    bool is_unary;                     /* the client sees a unary call with one large response */
};

/* The call may end right away; `closed` is called then, too. */
void stream_open(struct call *call, const struct stream_events *events);
void stream_wake(struct call *call);
/* For a handler that polls: `ready` is called again after this time, unless a call is
 * scheduled already. */
void stream_wake_after(struct call *call, unsigned ms);

/* The next message, beginning with rpc->request; valid until the next call.  NULL: none for now. */
void *stream_receive(struct call *call);
bool stream_input_ended(const struct call *call); /* and all of it was received */
void stream_send(struct call *call, const void *message);
bool stream_is_behind(const struct call *call); /* send no more than necessary until `ready` */

/* Whether there is memory to send about this much.  If not, the stream is behind until there is, or
 * fails when the request's timeout has passed. */
bool stream_fits(struct call *call, size_t size);
/* After stream_fits: sends the next piece of a message that has `message_size` bytes in protobuf.
 * No other message may be sent until it is complete. */
void stream_write(struct call *call, uint64_t message_size, encode_fn *encode, const void *arg);
/* encode_open and encode_close for a message of a stream that is not unary. */
void stream_encode_open(struct encoder *encoder, const ProtobufCMessage *message);
void stream_encode_close(struct encoder *encoder);

/* A call without a request, for operations that run concurrently, with the stream's identity.  Its
 * `ctx` has this size. */
struct call *stream_child(struct call *call, size_t ctx_size);
void stream_end_child(struct call *call, struct call *child); /* cancels its operation */

#endif
