/* txn_parser.h - the body of POST /txn, from JSON to comparisons and operations. */
#ifndef API_REST_TXN_PARSER_H
#define API_REST_TXN_PARSER_H

#include "../problem.h"

#include <holdfast/wire.h>

struct cJSON;

/* As command_encode_txn wants them. */
struct txn {
    struct kv_op *ops; /* BATCH_OPS_MAX elements, set by the caller */
    uint32_t n_if, n_then, n_else;
};

/* The bytes are borrowed from the tree, which is to be read once.  What is accepted is within
 * limits.h. */
bool txn_read(const struct cJSON *tree, struct txn *txn, struct problem *problem);

#endif
