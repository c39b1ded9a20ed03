/* kv_service.c - etcd's KV service.  Range is a read (range_read.c); Put, DeleteRange and Txn
 * are compiled to one command (txn_compiler.c); Compact is a command of its own. */
#include "../response_tree.h"
#include "../txn_compiler.h"
#include "services.h"

void etcd_range(struct call *call)
{
    const Etcd__RangeRequest *request = call->rpc->request;
    struct arena *arena = &call->rpc->arena;
    if (request->key.len == 0) {
        rpc_fail(call, ETCD_EMPTY_KEY);
        return;
    }
    struct response_part *part = response_begin(call, MESSAGE_NEW(arena, range_response), 0);
    struct range_read *range = response_add_range(call, part, "kvs");
    range->request = request;
    range->keys = key_range_of(arena, request->key, request->range_end);
    if (request->serializable)
        range_allow_stale(call);
    response_send(call);
}

/* ---- programs; the node runs a read-only one outside the log */

struct txn_state {
    Etcd__RequestOp request;
    struct program program;
};

static void on_program_result(struct call *call)
{
    const struct txn_state *txn_state = call->rpc->state;
    if (!rpc_failed(call, (uint32_t)txn_state->program.n_ops))
        txn_respond(call, &txn_state->program, &txn_state->request);
}

static void run(struct call *call, Etcd__RequestOp request)
{
    struct txn_state *txn_state = rpc_state(call, sizeof *txn_state);
    struct program *program = &txn_state->program;
    txn_state->request = request;
    program->arena = &call->rpc->arena;
    struct rpc_error error = txn_compile(program, &request);
    if (error.code != GRPC_OK) {
        rpc_fail(call, error);
        return;
    }
    if (program->has_serializable && !program->needs_latest)
        range_allow_stale(call);
    call_write(call, command_encode_program(program->ops, (uint32_t)program->n_ops),
               on_program_result);
}

void etcd_txn(struct call *call)
{
    run(call, (Etcd__RequestOp){ .request_txn = call->rpc->request });
}

void etcd_put(struct call *call)
{
    run(call, (Etcd__RequestOp){ .request_put = call->rpc->request });
}

void etcd_delete(struct call *call)
{
    run(call, (Etcd__RequestOp){ .request_delete_range = call->rpc->request });
}

/* A compaction makes no revision that a later serializable read could wait for
 * (range_allow_stale), so the response waits until this node has applied it.  With `physical`
 * it also waits for this node's sweep, which may take longer than the default timeout. */
static void on_compacted(struct call *call)
{
    const Etcd__CompactRequest *request = call->rpc->request;
    if (rpc_failed(call, 0))
        return;
    call->parameters.consistency = CONSISTENCY_LINEARIZABLE;
    struct op *op = call_prepare(call, OP_BARRIER);
    if (request->physical) {
        op->read.min_swept = (uint64_t)request->revision;
        call->parameters.timeout_ms = call->worker->api->defaults.timeout_max_ms;
    }
    call_submit_op(call, rpc_reply_done);
}

void etcd_compact(struct call *call)
{
    const Etcd__CompactRequest *request = call->rpc->request;
    if (request->revision < 0)
        rpc_fail(call, error_of(ERR_COMPACTED, NULL));
    else
        call_write(call, command_encode_compact((uint64_t)request->revision), on_compacted);
}
