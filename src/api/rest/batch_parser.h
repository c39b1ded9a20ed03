/* batch_parser.h - operations in the bodies of POST /batch and POST /txn, from JSON. */
#ifndef API_REST_BATCH_PARSER_H
#define API_REST_BATCH_PARSER_H

#include "../problem.h"

#include <holdfast/wire.h>

struct cJSON;

/* Reads into `ops`, an array of BATCH_OPS_MAX elements; their bytes are borrowed from the tree,
 * which is to be read once.  What is accepted is within limits.h. */
bool batch_read(const struct cJSON *tree, struct kv_op *ops, uint32_t *n, struct problem *problem);

/* The fast path, without a tree: sets, gets and deletes without escapes, conditions or base64.
 * False only means that it does not apply.  Bytes are borrowed from the body. */
bool batch_read_fast(struct slice body, struct kv_op *ops, uint32_t *n);

/* Parses one operation of a batch or a transaction.  `where` begins the error message ("operation
 * 3: ").  Only batches allow conditions. */
bool batch_read_operation(const struct cJSON *element, const char *where, bool of_txn,
                          struct kv_op *op, struct problem *problem);

/* As command_encode_txn wants them. */
struct txn {
    struct kv_op *ops; /* BATCH_OPS_MAX elements, set by the caller */
    uint32_t n_if, n_then, n_else;
};

/* As batch_read, for POST /txn (txn_parser.c). */
bool txn_read(const struct cJSON *tree, struct txn *txn, struct problem *problem);

/* The name of an operation's type, and the member that holds its key. */
const char *batch_type_name(const struct kv_op *op);
const char *batch_key_member(const struct kv_op *op);

#endif
