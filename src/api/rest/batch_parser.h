/* batch_parser.h - parses the JSON bodies of POST /batch and POST /txn into key-value
 * operations. */
#ifndef API_REST_BATCH_PARSER_H
#define API_REST_BATCH_PARSER_H

#include <api/problem.h>
#include <base/slice.h>
#include <wire/command/command_program.h>

#include <cjson/cJSON.h>

struct cJSON;

/* Parses the body of POST /batch into `ops`, and sets *n to the number of operations.  `ops` must
 * have space for BATCH_OPS_MAX.  Enforces the size limits in limits.h.
 *
 * The keys and values in `ops` point into `tree`.  Call this function only once per tree, because
 * it decodes base64 in place. */
bool batch_read(const struct cJSON *tree, struct kv_op *ops, uint32_t *n, struct problem *problem);

/* A faster batch_read that needs no cJSON tree.  It accepts only the operations "set", "get" and
 * "delete", in a body that has no JSON escapes, conditions or base64.  Returns false for any other
 * body, valid or not, and the caller then uses batch_read.  Keys and values point into `body`. */
bool batch_read_fast(struct slice body, struct kv_op *ops, uint32_t *n);

/* Parses one operation of a batch or, if `of_txn` is set, of a transaction.  Conditions such as
 * "if_revision" are allowed only in a batch.  `where` begins each error message, as in "operation
 * 3: ". */
bool batch_read_operation(const struct cJSON *element, const char *where, bool of_txn,
                          struct kv_op *op, struct problem *problem);

/* A parsed transaction.  `ops` has the comparisons first, then the "then" branch, and then the
 * "else" branch, as command_encode_txn expects. */
struct txn {
    struct kv_op
        *ops; /* The caller provides this array, with space for BATCH_OPS_MAX operations. */
    uint32_t n_if, n_then, n_else;
};

/* Parses the body of POST /txn into `txn`.  Keys and values are checked against limits.h, and point
 * into `tree`. */
bool txn_read(const struct cJSON *tree, struct txn *txn, struct problem *problem);

/* These two functions describe a parsed operation for a response.  batch_type_name returns the
 * operation's type as the API spells it, such as "set".  batch_key_member returns the name of the
 * JSON member that holds the operation's key: "key" or "prefix". */
const char *batch_type_name(const struct kv_op *op);
const char *batch_key_member(const struct kv_op *op);

#endif
