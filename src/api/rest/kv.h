/* kv.h - checks of requests and error responses that the REST handlers share. */
#ifndef API_REST_KV_H
#define API_REST_KV_H

#include <stddef.h>

struct call;
struct kv_op;
struct problem;

/* Sends the error of a failed OP_GET, OP_LIST or call_resolve.  If the requested revision is
 * compacted, the message names the oldest available revision.  If it is in the future, the message
 * names the latest revision. */
void kv_fail_read(struct call *call);
/* Returns false, with the error in `problem`, if `size` decoded bytes of keys and values exceed
 * --max-request-size.  `subject` begins the message, as in "the value has".  A request that passes
 * this check always fits into one log entry. */
bool kv_request_fits(const struct call *call, const char *subject, size_t size,
                     struct problem *problem);
/* Returns false, with the error in `problem`, if one of the `n` operations deletes or reverts with
 * an empty prefix, and the request does not say in a header that it means all keys. */
bool kv_check_all_keys(const struct call *call, const struct kv_op *ops, size_t n,
                       struct problem *problem);

#endif
