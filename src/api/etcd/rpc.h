/* rpc.h - a call of etcd's API, whether it came by gRPC or through the JSON gateway.
 *
 * It is an ordinary `struct call`, which passes the same admission checks and submits the same
 * operations.  Its handler finds the decoded message in rpc->request.  It answers once with
 * rpc_reply, rpc_fail or call_fail*, or opens a stream (rpc_stream.h). */
#ifndef API_ETCD_RPC_H
#define API_ETCD_RPC_H

#include "../call.h"
#include "../http_worker.h"
#include "../problem.h"
#include "../task_queue.h"
#include "arena.h"
#include "encoder.h"
#include "errors.h"

#include <holdfast/blob.h>
#include <holdfast/grpc.h>
#include <holdfast/http.h>
#include <holdfast/node.h>

#include <src/api/etcd/etcd.pb-c.h>

enum { RPC_ARENA_SMALL = 10 * 1024 }; /* a decoded request up to this size is not counted */

struct method {
    struct route route;  /* its path is gRPC's */
    const char *gateway; /* its path after /v3 */
    const ProtobufCMessageDescriptor *request;
    void (*handle)(struct call *call);
};

struct rpc {
    const struct method *method;
    struct method_counts *counts; /* its worker's; NULL: no such method */
    struct h2_stream *grpc;       /* NULL: the gateway */
    struct slice json;            /* the gateway: messages that are not read yet */
    bool needs_leader;            /* the client would rather try another node than wait for one */
    void *request;                /* NULL: a stream has started before its first message */
    void *state;                  /* the handler's */
    void (*clear_state)(void *state); /* frees what it owns, on any thread; or NULL */
    bool applied;                     /* the call has changed keys: no error may say otherwise */
    struct event *timer;              /* while rpc_defer is pending */
    void (*deferred)(struct call *call);
    struct arena arena;                                            /* lives as long as the call */
    size_t reserved;                                               /* by rpc_reserve */
    void (*on_failure)(struct call *call, struct rpc_error error); /* replaces rpc_fail; or NULL */
    struct range_read *read;                                       /* range_read.c's */
    uint64_t measured_by_ms;   /* deadline for measuring all sorted ranges; 0: not begun */
    struct rpc_stream *stream; /* rpc_stream.c's */
};

/* From now on, errors of the call are worded for etcd's clients.  `method` may be NULL. */
void rpc_begin(struct call *call, const struct method *method);
/* The route's handler for every method: decodes the request, then calls the method's handler. */
void rpc_handle(struct call *call);
/* The next message of the client.  NULL: none is complete, or else problem->err is not OK. */
void *rpc_decode(struct call *call, struct arena *arena, struct problem *problem);

/* Allocates rpc->state, zeroed. */
void *rpc_state(struct call *call, size_t size);
/* Counts memory for a response that is being gathered.  False: the client is over its share of the
 * limit; it is still counted. */
bool rpc_reserve(struct call *call, size_t bytes);
void rpc_release(struct call *call, size_t bytes);

/* Calls `next` in a later loop iteration, unless the call ends.  Operations may complete within
 * their submission, so a long series of them goes through here.  None may be in flight. */
void rpc_defer(struct call *call, void (*next)(struct call *));

/* True: the last operation failed, and the call has ended with its error.  A write also fails if it
 * has fewer than `n_results`, which only a broken leader can cause. */
bool rpc_failed(struct call *call, uint32_t n_results);

/* For a header that reports no result: the node's revision, or 0 while it is catching up. */
uint64_t rpc_revision(const struct node_status *status);
Etcd__Header rpc_header(struct call *call, uint64_t revision);
Etcd__Header **rpc_header_slot(void *response);
/* Adds a missing header, with the revision that the last operation saw. */
void rpc_reply(struct call *call, void *response);
/* The same for a response of `size` bytes in protobuf.  False: memory is short; nothing is sent. */
bool rpc_reply_encoded(struct call *call, size_t size, encode_fn *encode, const void *arg);
/* A `finish` that responds with the operation's error, or with nothing but a header. */
void rpc_reply_done(struct call *call);
/* For the metrics; once for each call. */
void rpc_count_end(struct call *call, enum grpc_code code);
void rpc_fail(struct call *call, struct rpc_error error);
/* etcd's error for ERR_UNAUTHENTICATED, which depends on what the request has presented. */
struct rpc_error rpc_identity_error(const struct call *call);
/* The error to send to the client.  If the write was `applied`: a timeout, meaning "unknown". */
struct rpc_error rpc_public_error(const struct call *call, struct rpc_error error);

#endif
