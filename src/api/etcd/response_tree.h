/* response_tree.h - builds and sends the response to Range, Put, DeleteRange and Txn, however large
 * it is.
 *
 * The response is a tree of small protobuf messages, called *parts*.  A part may have a range of
 * keys attached, which is read from the store only when it is needed.  For example, a Txn with a
 * Put and a Range gives:
 *
 *   TxnResponse
 *       ResponseOp
 *           PutResponse      with a range of keys for its field prev_kv
 *       ResponseOp
 *           RangeResponse    with a range of keys for its field kvs
 *
 * gRPC needs the total size in advance, so each range is first read to measure its size.  If the
 * ranges are small, their keys are kept from that read, and the response is sent at once.
 * Otherwise the keys are read again page by page, each page after the client has received the
 * previous one. */
#ifndef API_ETCD_RESPONSE_TREE_H
#define API_ETCD_RESPONSE_TREE_H

#include <api/call.h>
#include <api/etcd/range_read.h>

struct response_part;

/* Starts a response with `message` at its root.  Returns the root's response_part.  The tree is
 * stored in `call->rpc->state`, replacing what was there.
 *
 * `revision` goes into the response's header.  The handler of Range does not know the revision yet,
 * so it passes 0 and attaches its keys to the root with response_add_range.  The header then gets
 * the revision at which those keys are read. */
struct response_part *response_begin(struct call *call, void *message, uint64_t revision);
/* Adds `message` as a child of `parent`, in the parent's field that etcd.proto calls `field`.  All
 * children of one parent must use the same field.  Add the messages depth first, in the order in
 * which they are to be sent.  `message` is not copied. */
struct response_part *response_add(struct call *call, struct response_part *parent,
                                   const char *field, void *message);
/* Attaches a range of keys to the message `part`.  The keys are sent in the repeated KeyValue field
 * named `field`, such as "kvs".  If `part` is a RangeResponse, its fields `count` and `more` are
 * filled in too.
 *
 * Returns a zeroed struct range_read, which the caller fills in as range_read.h describes.  The
 * struct may point to keys and values in the result of call->op: response_send copies them before
 * it reuses call->op. */
struct range_read *response_add_range(struct call *call, struct response_part *part,
                                      const char *field);
/* Computes the size of the response, sends the response, and ends the call.  A large response is
 * sent in later iterations of the event loop.  But a small one may be sent at once, which frees
 * `call`.  So do not use `call` afterwards. */
void response_send(struct call *call);

#endif
