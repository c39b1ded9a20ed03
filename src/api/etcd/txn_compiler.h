/* txn_compiler.h - etcd's transactions as flat lists of operations (programs, see
 * command_program.h). */
#ifndef API_ETCD_TXN_COMPILER_H
#define API_ETCD_TXN_COMPILER_H

#include "../call.h"
#include "arena.h"
#include "errors.h"

#include <holdfast/command_program.h>

#include <src/api/etcd/etcd.pb-c.h>

struct program {
    struct arena *arena;
    struct kv_op *ops;
    size_t n_ops;
    bool has_serializable; /* one of its ranges is */
    bool needs_latest;     /* has a linearizable range or a write */
    bool writes_twice;     /* to one key, which etcd refuses */
};

/* Fills a program that has only its arena.  It borrows from the request. */
struct rpc_error txn_compile(struct program *program, const Etcd__RequestOp *request);
/* Responds from the result in call->op, which has one item for each operation.  The program and the
 * request live as long as the call. */
void txn_respond(struct call *call, const struct program *program, const Etcd__RequestOp *request);

#endif
