/* range_read.h - the response to a RangeRequest: counted, filtered, sorted and limited. */
#ifndef API_ETCD_RANGE_READ_H
#define API_ETCD_RANGE_READ_H

#include "key_range.h"
#include "rpc.h"

/* Reads from the node, page by page at one revision.  The response is in rpc->results.  On an error
 * the call fails, and `done` is not called. */
typedef void range_done_fn(struct call *call, Etcd__RangeResponse *response);
void range_read(struct call *call, const Etcd__RangeRequest *request, range_done_fn *done);

/* Inside a program: the operation that fetches enough, and the response from its result. */
struct kv_op range_op(struct arena *arena, const Etcd__RangeRequest *request);
Etcd__RangeResponse *range_of_result(struct arena *arena, const Etcd__RangeRequest *request,
                                     const struct kv_result *result);

#endif
