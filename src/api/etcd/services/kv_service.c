/* kv_service.c - etcd's KV service.  Range is a read (range_read.c); Put, DeleteRange and Txn
 * are compiled to one command (txn_compiler.c); Compact is a command of its own. */
#include "../txn_compiler.h"
#include "services.h"

static void reply_range(struct call *call, Etcd__RangeResponse *response)
{
    rpc_reply(call, response);
}

void etcd_range(struct call *call)
{
    const Etcd__RangeRequest *request = call->rpc->request;
    if (request->key.len == 0)
        rpc_fail(call, ETCD_EMPTY_KEY);
    else
        range_read(call, request, reply_range);
}

/* ---- writes that are programs */

struct txn_state {
    Etcd__RequestOp request;
    struct program program;
    size_t pasts_read;
    int64_t past_keys; /* in these */
};

static void reply_program(struct call *call)
{
    struct txn_state *txn_state = call->rpc->state;
    if (rpc_failed(call, (uint32_t)txn_state->program.n_ops))
        return;
    Etcd__Header header = rpc_header(call, call->op.write.result->revision);
    Etcd__ResponseOp *op =
        program_response(&txn_state->program, &txn_state->request, call->op.write.result);
    if (op->response_put != NULL) {
        *op->response_put->header = header;
        rpc_reply(call, op->response_put);
    } else if (op->response_delete_range != NULL) {
        *op->response_delete_range->header = header;
        rpc_reply(call, op->response_delete_range);
    } else {
        *op->response_txn->header = header;
        rpc_reply(call, op->response_txn);
    }
}

static void read_history_then_write(struct call *call, Etcd__RangeResponse *read)
{
    struct txn_state *txn_state = call->rpc->state;
    struct program *program = &txn_state->program;
    if (read != NULL) {
        txn_state->past_keys += read->count;
        program->pasts[txn_state->pasts_read++].response = read;
    }
    if (txn_state->past_keys > BATCH_PREFIX_KEYS_MAX)
        rpc_fail(call, ETCD_TOO_LARGE);
    else if (txn_state->pasts_read < program->n_pasts)
        range_read(call, program->pasts[txn_state->pasts_read].request, read_history_then_write);
    else
        call_write(call, command_encode_program(program->ops, (uint32_t)program->n_ops),
                  reply_program);
}

static void run(struct call *call, Etcd__RequestOp request)
{
    struct txn_state *txn_state = rpc_state(call, sizeof *txn_state);
    txn_state->request = request;
    txn_state->program.arena = &call->rpc->arena;
    struct rpc_error error = program_compile(&txn_state->program, &request);
    if (error.code != GRPC_OK)
        rpc_fail(call, error);
    else
        read_history_then_write(call, NULL);
}

void etcd_txn(struct call *call)
{
    run(call, (Etcd__RequestOp){ .request_txn = call->rpc->request });
}

void etcd_put(struct call *call)
{
    run(call, (Etcd__RequestOp){ .request_put = call->rpc->request });
}

/* ---- a delete of more keys than one entry may delete takes several revisions */

struct delete_state {
    struct kv_op op;
    Etcd__DeleteResponse response;
};

static void on_part_deleted(struct call *call)
{
    struct delete_state *delete_state = call->rpc->state;
    if (call->op.err != OK && delete_state->response.deleted > 0)
        call->op.outcome = OUTCOME_UNKNOWN;
    if (rpc_failed(call, 1))
        return;
    const struct kv_result *result = call->op.write.result->results;
    delete_state->response.deleted += (int64_t)result->deleted;
    if (result->more)
        call_write(call, command_encode_program(&delete_state->op, 1), on_part_deleted);
    else
        rpc_reply(call, &delete_state->response);
}

void etcd_delete(struct call *call)
{
    Etcd__DeleteRequest *request = call->rpc->request;
    struct key_range range = key_range_of(&call->rpc->arena, request->key, request->range_end);
    if (!range.ranged || request->prev_kv || request->key.len == 0) {
        run(call, (Etcd__RequestOp){ .request_delete_range = request });
        return;
    }
    struct delete_state *delete_state = rpc_state(call, sizeof *delete_state);
    etcd__delete_response__init(&delete_state->response);
    delete_state->op = (struct kv_op) { .type = KV_DELETE_RANGE,
                                        .key = range.lower,
                                        .end = range.upper,
                                        .ranged = true,
                                        .number = BATCH_PREFIX_KEYS_MAX };
    call_write(call, command_encode_program(&delete_state->op, 1), on_part_deleted);
}

void etcd_compact(struct call *call)
{
    const Etcd__CompactRequest *request = call->rpc->request;
    if (request->revision < 0)
        rpc_fail(call, error_of(ERR_COMPACTED, NULL));
    else
        call_write(call, command_encode_compact((uint64_t)request->revision), rpc_reply_done);
}
