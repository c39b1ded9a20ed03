/* kv_service.c - Range, Put, DeleteRange, Txn and Compact. */
#include "program.h"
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

struct running {
    Etcd__RequestOp request;
    struct program program;
    size_t pasts_read;
    int64_t past_keys; /* in these */
};

static void reply_program(struct call *call)
{
    struct running *running = call->rpc->state;
    if (rpc_failed(call, (uint32_t)running->program.n_ops))
        return;
    Etcd__Header header = rpc_header(call, call->op.write.result->revision);
    Etcd__ResponseOp *op =
        program_response(&running->program, &running->request, call->op.write.result);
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

static void read_past_then_write(struct call *call, Etcd__RangeResponse *read)
{
    struct running *running = call->rpc->state;
    struct program *program = &running->program;
    if (read != NULL) {
        running->past_keys += read->count;
        program->pasts[running->pasts_read++].response = read;
    }
    if (running->past_keys > BATCH_PREFIX_KEYS_MAX)
        rpc_fail(call, ETCD_TOO_LARGE);
    else if (running->pasts_read < program->n_pasts)
        range_read(call, program->pasts[running->pasts_read].request, read_past_then_write);
    else
        call_write(call, command_encode_program(program->ops, (uint32_t)program->n_ops),
                  reply_program);
}

static void run(struct call *call, Etcd__RequestOp request)
{
    struct running *running = rpc_state(call, sizeof *running);
    running->request = request;
    running->program.arena = &call->rpc->arena;
    struct rpc_error error = program_compile(&running->program, &request);
    if (error.code != GRPC_OK)
        rpc_fail(call, error);
    else
        read_past_then_write(call, NULL);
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

struct deleting {
    struct kv_op op;
    Etcd__DeleteResponse response;
};

static void deleted_part(struct call *call)
{
    struct deleting *deleting = call->rpc->state;
    if (call->op.err != OK && deleting->response.deleted > 0)
        call->op.outcome = OUTCOME_UNKNOWN;
    if (rpc_failed(call, 1))
        return;
    const struct kv_result *result = call->op.write.result->results;
    deleting->response.deleted += (int64_t)result->deleted;
    if (result->more)
        call_write(call, command_encode_program(&deleting->op, 1), deleted_part);
    else
        rpc_reply(call, &deleting->response);
}

void etcd_delete(struct call *call)
{
    Etcd__DeleteRequest *request = call->rpc->request;
    struct key_range range = key_range_of(&call->rpc->arena, request->key, request->range_end);
    if (!range.ranged || request->prev_kv || request->key.len == 0) {
        run(call, (Etcd__RequestOp){ .request_delete_range = request });
        return;
    }
    struct deleting *deleting = rpc_state(call, sizeof *deleting);
    etcd__delete_response__init(&deleting->response);
    deleting->op = (struct kv_op){ .type = KV_DELETE_RANGE, .key = range.lower, .end = range.upper,
                                   .ranged = true, .number = BATCH_PREFIX_KEYS_MAX };
    call_write(call, command_encode_program(&deleting->op, 1), deleted_part);
}

void etcd_compact(struct call *call)
{
    const Etcd__CompactRequest *request = call->rpc->request;
    if (request->revision < 0)
        rpc_fail(call, error_of(ERR_COMPACTED, NULL));
    else
        call_write(call, command_encode_compact((uint64_t)request->revision), rpc_reply_done);
}
