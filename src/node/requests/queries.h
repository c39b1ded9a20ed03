/* queries.h - reads the state. */
#ifndef NODE_REQUESTS_QUERIES_H
#define NODE_REQUESTS_QUERIES_H

#include "../node_private.h"

#include <holdfast/err.h>
#include <holdfast/op.h>

/* Performs an authorized op's read.  `work` NULL: only if it is small.  False: not done yet; call
 * again later, with a slice of work. */
bool query_state(struct node *node, struct op *op, uint64_t *work, enum err *err);
size_t query_bytes(const struct op *op); /* of the result of one that is not done yet */

#endif
