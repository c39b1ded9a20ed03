/* txn_compiler.h - translates etcd's Put, DeleteRange and Txn into a *program*, the flat list of
 * operations (struct kv_op in command_program.h) that the state machine executes atomically. */
#ifndef API_ETCD_TXN_COMPILER_H
#define API_ETCD_TXN_COMPILER_H

#include <api/call.h>
#include <api/etcd/arena.h>
#include <api/etcd/errors.h>
#include <api/etcd/etcd.pb-c.h>
#include <wire/command/command_program.h>

struct program {
    struct arena *arena;
    Etcd__RequestOp request;
    struct kv_op *ops;
    size_t n_ops;
    bool has_serializable; /* True if a Range in the request is marked `serializable`. */
    /* True if the request contains a write or a linearizable Range, so that it must run on the
     * latest state. */
    bool needs_latest;
    bool has_read;     /* True if the request contains a Range, or asks for previous values. */
    bool writes_twice; /* True if the request may change one key twice, which etcd refuses. */
};

/* Translates program->request into operations, which point into the request.  The caller must set
 * only `arena` and `request`.  Returns ETCD_OK, or the error to send for an invalid request. */
struct rpc_error txn_compile(struct program *program);
/* Call after the node has executed `program`.  Sends the response to its request, and ends the
 * call.  The result in `call->op` must have one entry for each operation of `program`.  `program`
 * must stay valid until the call ends. */
void txn_respond(struct call *call, const struct program *program);

#endif
