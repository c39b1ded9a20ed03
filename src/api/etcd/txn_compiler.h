/* txn_compiler.h - etcd's transactions as flat lists of operations (programs, see wire.h). */
#ifndef API_ETCD_TXN_COMPILER_H
#define API_ETCD_TXN_COMPILER_H

#include "range_read.h"

/* A range at an earlier revision is not part of the program: it is read before that runs. */
struct past_range {
    const Etcd__RangeRequest *request;
    Etcd__RangeResponse *response;
};

struct program {
    struct arena *arena;
    struct kv_op *ops;
    size_t n_ops;
    struct past_range *pasts;
    size_t n_pasts;
};

/* Fills a program that has only its arena.  It borrows from the request. */
struct rpc_error program_compile(struct program *program, const Etcd__RequestOp *request);
/* `result` has one item for each operation, and the past ranges have their responses.  Borrows from
 * both. */
Etcd__ResponseOp *program_response(const struct program *program, const Etcd__RequestOp *request,
                                   const struct command_result *result);

#endif
