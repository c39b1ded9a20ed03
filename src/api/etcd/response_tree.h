/* response_tree.h - the response to Range, Put, DeleteRange and Txn, of any size.
 *
 * It is a tree of small messages, some of which get the items of a range.  For a Txn with a Put and
 * a Range:
 *
 *     TxnResponse
 *         ResponseOp
 *             PutResponse      prev_kv: a range
 *         ResponseOp
 *             RangeResponse    kvs: a range
 *
 * All ranges are measured first.  If their items are in memory by then, the call is answered at
 * once.  Otherwise it becomes a stream, and each page is fetched when the client has read the
 * previous one. */
#ifndef API_ETCD_RESPONSE_TREE_H
#define API_ETCD_RESPONSE_TREE_H

#include "../call.h"
#include "range_read.h"

struct response_part;

/* Makes the outermost part, and replaces rpc->state.  The header of `message` is set when it is
 * sent: to this revision, or with 0 to the one that its range has read. */
struct response_part *response_begin(struct call *call, void *message, uint64_t revision);
/* Parts are added in the order in which they are sent.  All children of a part are in one field,
 * named as in etcd.proto.  Messages are borrowed. */
struct response_part *response_add(struct call *call, struct response_part *parent,
                                   const char *field, void *message);
/* Fills a field of KeyValues, and the `count` and `more` of a RangeResponse.  The caller sets up
 * the returned range (range_read.h); it may borrow items from the result of call->op. */
struct range_read *response_add_range(struct call *call, struct response_part *part,
                                      const char *field);
/* Ends the call, now or later. */
void response_send(struct call *call);

#endif
