/* txn_compiler.c - compiles etcd's Put, DeleteRange and Txn into a flat list of operations (a
 * program), and builds the response from its results.  A transaction, nested or not, becomes
 *
 *     guard ...        one for each comparison; skips to `failure` unless it holds
 *     success ...
 *     skip             over `failure`
 *     failure ...
 *
 * and `prev_kv` becomes a range before the write. */
#include "txn_compiler.h"

#define RETURN_ON_ERROR(expression)                                                                \
    do {                                                                                           \
        struct rpc_error error_ = (expression);                                                    \
        if (error_.code != GRPC_OK)                                                                \
            return error_;                                                                         \
    } while (0)

/* ---- compiling */

static void emit(struct program *program, struct kv_op op)
{
    MESSAGE_ADD(program->arena, program, ops, op);
}

static struct kv_op op_on(enum kv_op_type type, struct key_range range)
{
    return (struct kv_op){ .type = type, .key = range.lower, .end = range.upper,
                           .ranged = range.ranged, .number = UINT64_MAX };
}

static struct rpc_error check_put(const Etcd__PutRequest *put)
{
    if (put->key.len == 0)
        return ETCD_EMPTY_KEY;
    if (put->ignore_value && put->value.len > 0)
        return ETCD_ERROR(INVALID_ARGUMENT, "value is provided");
    if (put->ignore_lease && put->lease != 0)
        return ETCD_ERROR(INVALID_ARGUMENT, "lease is provided");
    if (put->key.len > KEY_SIZE_MAX)
        return (struct rpc_error){ GRPC_INVALID_ARGUMENT, "a key is limited to 8192 bytes" };
    return put->value.len > VALUE_SIZE_MAX ? ETCD_TOO_LARGE : ETCD_OK;
}

static struct rpc_error compile_put(struct program *program, const Etcd__PutRequest *put)
{
    struct slice key = slice_of_field(put->key);
    if (put->prev_kv)
        emit(program, op_on(KV_RANGE, (struct key_range){ .lower = key }));
    emit(program, (struct kv_op){ .type = KV_SET, .key = key, .value = slice_of_field(put->value),
                                  .lease = (uint64_t)put->lease, .keep_value = put->ignore_value,
                                  .keep_lease = put->ignore_lease });
    return check_put(put);
}

static struct rpc_error compile_delete(struct program *program, const Etcd__DeleteRequest *request)
{
    struct key_range range = key_range_of(program->arena, request->key, request->range_end);
    if (request->prev_kv)
        emit(program, op_on(KV_RANGE, range));
    emit(program, op_on(range.ranged ? KV_DELETE_RANGE : KV_DELETE, range));
    return request->key.len == 0 ? ETCD_EMPTY_KEY : ETCD_OK;
}

static struct rpc_error compile_range(struct program *program, const Etcd__RangeRequest *request)
{
    if (request->revision > 0)
        MESSAGE_ADD(program->arena, program, pasts, ((struct past_range){ request, NULL }));
    else
        emit(program, range_op(program->arena, request));
    return request->key.len == 0 ? ETCD_EMPTY_KEY : ETCD_OK;
}

static struct rpc_error compile_guard(struct program *program, const Etcd__Compare *c)
{
    /* All three in the order of the enums of Compare. */
    const enum kv_relation relations[] = { RELATION_EQ, RELATION_GT, RELATION_LT, RELATION_NE };
    const enum kv_aspect aspects[] = { ASPECT_VERSION, ASPECT_CREATE_REVISION, ASPECT_REVISION,
                                       ASPECT_VALUE, ASPECT_LEASE };
    const int64_t numbers[] = { c->version, c->create_revision, c->mod_revision, 0, c->lease };
    struct kv_op op = op_on(KV_GUARD, key_range_of(program->arena, c->key, c->range_end));
    op.relation = relations[c->result];
    op.aspect = aspects[c->target];
    op.number = (uint64_t)numbers[c->target];
    op.value = slice_of_field(c->value);
    emit(program, op);
    if (c->key.len == 0)
        return ETCD_EMPTY_KEY;
    return op.value.size > VALUE_SIZE_MAX ? ETCD_TOO_LARGE : ETCD_OK;
}

static struct rpc_error compile(struct program *program, const Etcd__RequestOp *request);

static void skip_to_here(struct program *program, size_t from)
{
    program->ops[from].skip = (uint16_t)(program->n_ops - from - 1);
}

static struct rpc_error compile_txn(struct program *program, const Etcd__TxnRequest *txn)
{
    size_t first_guard = program->n_ops;
    for (size_t i = 0; i < txn->n_compare; i++)
        RETURN_ON_ERROR(compile_guard(program, txn->compare[i]));
    for (size_t i = 0; i < txn->n_success; i++)
        RETURN_ON_ERROR(compile(program, txn->success[i]));
    size_t skip = program->n_ops;
    emit(program, (struct kv_op){ .type = KV_SKIP });
    for (size_t i = 0; i < txn->n_compare; i++)
        skip_to_here(program, first_guard + i);
    for (size_t i = 0; i < txn->n_failure; i++)
        RETURN_ON_ERROR(compile(program, txn->failure[i]));
    skip_to_here(program, skip);
    return ETCD_OK;
}

static struct rpc_error compile(struct program *program, const Etcd__RequestOp *request)
{
    if (request->request_range != NULL)
        return compile_range(program, request->request_range);
    if (request->request_put != NULL)
        return compile_put(program, request->request_put);
    if (request->request_delete_range != NULL)
        return compile_delete(program, request->request_delete_range);
    if (request->request_txn != NULL)
        return compile_txn(program, request->request_txn);
    return ETCD_ERROR(INVALID_ARGUMENT, "key not found"); /* as in etcd */
}

static bool overwrites(const struct kv_op *write, const struct kv_op *set)
{
    const struct key_range range = { write->ranged, write->key, write->end };
    return set->type == KV_SET && kv_op_writes(write) && key_range_contains(&range, set->key);
}

/* In etcd a key changes at most once in a revision.  Writes in opposite branches never meet. */
static bool writes_twice(const struct program *program)
{
    const struct kv_op *ops = program->ops;
    for (size_t i = 0; i < program->n_ops; i++) {
        size_t reach = i + 1; /* guards after i can lead up to here */
        for (size_t j = i + 1; kv_op_writes(&ops[i]) && j < program->n_ops; j++) {
            if (overwrites(&ops[i], &ops[j]) || overwrites(&ops[j], &ops[i]))
                return true;
            if (ops[j].type == KV_GUARD && j + ops[j].skip + 1 > reach)
                reach = j + ops[j].skip + 1;
            if (ops[j].type == KV_SKIP && reach <= j)
                j += ops[j].skip;
        }
    }
    return false;
}

struct rpc_error program_compile(struct program *program, const Etcd__RequestOp *request)
{
    RETURN_ON_ERROR(compile(program, request));
    if (program->n_ops > BATCH_OPS_MAX || program->n_pasts > PROGRAM_RANGES_MAX)
        return ETCD_ERROR(INVALID_ARGUMENT, "too many operations in txn request");
    if (writes_twice(program))
        return ETCD_ERROR(INVALID_ARGUMENT, "duplicate key given in txn request");
    return ETCD_OK;
}

/* ---- responding: the same walk over the request, skipped branches included */

struct cursor {
    struct arena *arena;
    const struct kv_result *result;
    const struct past_range *past;
    uint64_t revision; /* as the next operation sees it */
    uint64_t final_revision;
};

static bool changes(const struct kv_result *result)
{
    return result->type == KV_SET || result->deleted > 0;
}

static const struct kv_result *next_result(struct cursor *at)
{
    if (changes(at->result))
        at->revision = at->final_revision;
    return at->result++;
}

static Etcd__Header *inner_header(const struct cursor *at)
{
    Etcd__Header *header = MESSAGE_NEW(at->arena, header);
    header->revision = (int64_t)at->revision;
    return header;
}

static Etcd__RangeResponse previous(struct cursor *at, bool wanted)
{
    static const Etcd__RangeRequest all = ETCD__RANGE_REQUEST__INIT;
    if (!wanted)
        return (Etcd__RangeResponse)ETCD__RANGE_RESPONSE__INIT;
    return *range_of_result(at->arena, &all, next_result(at));
}

static Etcd__RangeResponse *respond_range(struct cursor *at, const Etcd__RangeRequest *request)
{
    Etcd__RangeResponse *response = request->revision > 0
                                        ? (at->past++)->response
                                        : range_of_result(at->arena, request, next_result(at));
    response->header = inner_header(at);
    return response;
}

static Etcd__PutResponse *respond_put(struct cursor *at, const Etcd__PutRequest *request)
{
    Etcd__PutResponse *response = MESSAGE_NEW(at->arena, put_response);
    Etcd__RangeResponse before = previous(at, request->prev_kv);
    response->prev_kv = before.n_kvs > 0 ? before.kvs[0] : NULL;
    next_result(at);
    response->header = inner_header(at);
    return response;
}

static Etcd__DeleteResponse *respond_delete(struct cursor *at, const Etcd__DeleteRequest *request)
{
    Etcd__DeleteResponse *response = MESSAGE_NEW(at->arena, delete_response);
    Etcd__RangeResponse before = previous(at, request->prev_kv);
    response->n_prev_kvs = before.n_kvs;
    response->prev_kvs = before.kvs;
    response->deleted = (int64_t)next_result(at)->deleted;
    response->header = inner_header(at);
    return response;
}

static Etcd__ResponseOp *respond(struct cursor *at, const Etcd__RequestOp *request);

static Etcd__ResponseOp **respond_all(struct cursor *at, Etcd__RequestOp **requests, size_t n)
{
    Etcd__ResponseOp **responses = arena_take(at->arena, n * sizeof *responses);
    for (size_t i = 0; i < n; i++)
        responses[i] = respond(at, requests[i]);
    return responses;
}

static Etcd__TxnResponse *respond_txn(struct cursor *at, const Etcd__TxnRequest *txn)
{
    Etcd__TxnResponse *response = MESSAGE_NEW(at->arena, txn_response);
    response->header = MESSAGE_NEW(at->arena, header);
    response->succeeded = true;
    for (size_t i = 0; i < txn->n_compare; i++)
        response->succeeded &= next_result(at)->found;
    Etcd__ResponseOp **success = respond_all(at, txn->success, txn->n_success);
    next_result(at);
    Etcd__ResponseOp **failure = respond_all(at, txn->failure, txn->n_failure);
    response->responses = response->succeeded ? success : failure;
    response->n_responses = response->succeeded ? txn->n_success : txn->n_failure;
    return response;
}

static Etcd__ResponseOp *respond(struct cursor *at, const Etcd__RequestOp *request)
{
    Etcd__ResponseOp *response = MESSAGE_NEW(at->arena, response_op);
    if (request->request_range != NULL)
        response->response_range = respond_range(at, request->request_range);
    else if (request->request_put != NULL)
        response->response_put = respond_put(at, request->request_put);
    else if (request->request_delete_range != NULL)
        response->response_delete_range = respond_delete(at, request->request_delete_range);
    else
        response->response_txn = respond_txn(at, request->request_txn);
    return response;
}

Etcd__ResponseOp *program_response(const struct program *program, const Etcd__RequestOp *request,
                                   const struct command_result *result)
{
    struct cursor at = { program->arena, result->results, program->pasts, result->revision,
                         result->revision };
    for (uint32_t i = 0; i < result->n; i++)
        if (changes(&result->results[i]))
            at.revision = result->revision - 1;
    return respond(&at, request);
}
