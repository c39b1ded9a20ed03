/* txn_compiler.c - compiles etcd's Put, DeleteRange and Txn into a program.  It also builds the
 * response from the program's results.
 *
 * A transaction, nested or not, becomes:
 *
 *     guard ...      one for each comparison; if it fails, skips to `failure`
 *     success ...    the operations of the success branch
 *     skip           jumps over `failure`
 *     failure ...    the operations of the failure branch
 *
 * A write with `prev_kv` becomes a read followed by the write.
 *
 * The state machine itself reads only the current values of single keys, up to INLINE_BYTES_MAX
 * per transaction.  For any other read, it just reports the point in the store's history that the
 * read must see.  range_read.c reads the keys at that point while the response is being sent. */
#include <api/etcd/txn_compiler.h>

#include <api/etcd/etcd.pb-c.h>
#include <api/etcd/message.h>
#include <api/etcd/range_read.h>
#include <api/etcd/response_tree.h>
#include <api/etcd/rpc.h>
#include <base/blob.h>
#include <base/limits.h>
#include <base/slice.h>
#include <http/grpc.h>
#include <wire/command/command_result.h>
#include <wire/kv.h>

#include <stdlib.h>

#define RETURN_ON_ERROR(expression)                                                                \
    do {                                                                                           \
        struct rpc_error error_ = (expression);                                                    \
        if (error_.code != GRPC_OK)                                                                \
            return error_;                                                                         \
    } while (0)

/* ---- Compiling single requests */

static void emit(struct program *program, struct kv_op op)
{
    program->has_read = program->has_read || op.type == KV_GET;
    MESSAGE_ADD(program->arena, program, ops, op);
    program->needs_latest = program->needs_latest || kv_op_writes(&op);
}

static struct kv_op op_on(enum kv_op_type type, struct key_range range)
{
    return (struct kv_op){ .type = type,
                           .scope = range.ranged ? SCOPE_RANGE : SCOPE_KEY,
                           .key = range.lower,
                           .end = range.upper,
                           .deferrable = type == KV_GET };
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
    bool keeps = put->ignore_value || put->ignore_lease;
    if (put->prev_kv)
        emit(program, op_on(KV_GET, (struct key_range){ .lower = key }));
    emit(program, (struct kv_op){ .type = KV_SET,
                                  .key = key,
                                  .value = slice_of_field(put->value),
                                  .lease = (uint64_t)put->lease,
                                  .keep_value = put->ignore_value,
                                  .keep_lease = put->ignore_lease,
                                  .condition = keeps ? CONDITION_EXISTS : CONDITION_NONE });
    return check_put(put);
}

static struct rpc_error compile_delete(struct program *program, const Etcd__DeleteRequest *request)
{
    struct key_range range = key_range_of(program->arena, request->key, request->range_end);
    if (request->prev_kv)
        emit(program, op_on(KV_GET, range));
    emit(program, op_on(KV_DELETE, range));
    return request->key.len == 0 ? ETCD_EMPTY_KEY : ETCD_OK;
}

static struct rpc_error compile_range(struct program *program, const Etcd__RangeRequest *request)
{
    struct kv_op op = op_on(KV_GET, key_range_of(program->arena, request->key, request->range_end));
    op.as_of = request->revision > 0 ? (uint64_t)request->revision : 0;
    emit(program, op);
    program->has_serializable = program->has_serializable || request->serializable;
    program->needs_latest = program->needs_latest || !request->serializable;
    return request->key.len == 0 ? ETCD_EMPTY_KEY : ETCD_OK;
}

static struct rpc_error compile_guard(struct program *program, const Etcd__Compare *c)
{
    /* These arrays are in the order of etcd's enum values: `relations` for c->result, and the other
     * two for c->target. */
    const enum kv_relation relations[] = { RELATION_EQ, RELATION_GT, RELATION_LT, RELATION_NE };
    const enum kv_aspect aspects[] = { ASPECT_VERSION, ASPECT_CREATE_REVISION, ASPECT_REVISION,
                                       ASPECT_VALUE, ASPECT_LEASE };
    const int64_t numbers[] = { c->version, c->create_revision, c->mod_revision, 0, c->lease };
    struct kv_op op = op_on(KV_GUARD, key_range_of(program->arena, c->key, c->range_end));
    op.relation = relations[c->result];
    op.aspect = aspects[c->target];
    op.number = (uint64_t)numbers[c->target];
    if (op.aspect == ASPECT_VALUE)
        op.value = slice_of_field(c->value);
    emit(program, op);
    if (c->key.len == 0)
        return ETCD_EMPTY_KEY;
    return op.value.size > VALUE_SIZE_MAX ? ETCD_TOO_LARGE : ETCD_OK;
}

/* ---- Finding keys that are written twice
 *
 * etcd changes a key at most once in a revision.  So two requests of one branch must not both put a
 * key, and one must not put a key that another deletes.  A nested transaction counts as one
 * request, so its two branches may write the same key: only one of them runs. */

struct write {
    const struct kv_op *op;
    size_t request; /* The index, within the branch, of the request that `op` was compiled from. */
};

/* Orders writes by their first key, for qsort.  For equal keys, deletes come before puts. */
static int by_key(const void *a, const void *b)
{
    const struct kv_op *x = ((const struct write *)a)->op, *y = ((const struct write *)b)->op;
    int order = slice_compare(x->key, y->key);
    if (order != 0 || x->type == y->type)
        return order;
    return x->type == KV_SET ? 1 : -1;
}

static bool covers(const struct write *write, struct slice key)
{
    return write->op->scope == SCOPE_RANGE ? kv_range_contains(write->op->key, write->op->end, key)
                                           : slice_equal(write->op->key, key);
}

/* Returns true if the key range of `write` ends at a higher key than that of `earlier`, or if
 * `earlier` is NULL.  For equal ends, either result is possible.
 *
 * `earlier` must come first in key order: its range begins at or before that of `write`. */
static bool ends_later(const struct write *write, const struct write *earlier)
{
    const struct kv_op *op = write->op;
    if (earlier == NULL || !covers(earlier, op->key))
        return true;
    bool is_nonempty_range = op->scope != SCOPE_KEY && covers(write, op->key);
    if (!is_nonempty_range)
        return false;
    bool is_unbounded = op->end.size == 0;
    return is_unbounded || !covers(earlier, op->end);
}

/* Returns true if a key is put by one request (etcd's RequestOp) of a transaction, and put or
 * deleted by another.  Sorts `writes` by key, using the lower bound for a range of keys. */
static bool writes_twice(struct write *writes, size_t n)
{
    /* Each write covers one key or a range of keys.  Of the writes visited so far, `furthest` is
     * the one that reaches the highest key.  The loop goes in key order, so if any earlier write
     * covers the current key, `furthest` does too. */
    const struct write *furthest = NULL;
    /* Like `furthest`, but ignoring the writes that come from the same RequestOp as `furthest`. */
    const struct write *runner_up = NULL;
    qsort(writes, n, sizeof *writes, by_key);
    for (const struct write *write = writes; write < writes + n; write++) {
        bool is_same_request = furthest != NULL && furthest->request == write->request;
        /* Only writes from different RequestOps can conflict. */
        const struct write *other = is_same_request ? runner_up : furthest;
        if (write->op->type == KV_SET && other != NULL && covers(other, write->op->key))
            return true;
        if (ends_later(write, furthest)) {
            runner_up = other;
            furthest = write;
        } else if (!is_same_request && ends_later(write, runner_up)) {
            runner_up = write;
        }
    }
    return false;
}

/* Returns true if the transaction branch that was just compiled writes a key twice.  The branch's
 * operations begin at index `first` of program->ops.
 *
 * A branch is a list of etcd requests, and one request may compile to several operations.  ends[i]
 * is the index after the last operation of the i-th request. */
static bool branch_writes_twice(const struct program *program, size_t first, const size_t *ends)
{
    struct write *writes = memory_new_array(1 + program->n_ops - first, sizeof *writes);
    size_t n = 0;
    for (size_t i = first, request = 0; i < program->n_ops; i++) {
        if (i == ends[request])
            request++;
        if (kv_op_writes(&program->ops[i]))
            writes[n++] = (struct write){ &program->ops[i], request };
    }
    bool twice = writes_twice(writes, n);
    free(writes);
    return twice;
}

/* ---- Compiling transactions */

#define TOO_MANY_OPS ETCD_ERROR(INVALID_ARGUMENT, "too many operations in txn request")

static struct rpc_error compile(struct program *program, const Etcd__RequestOp *request);

static struct rpc_error compile_branch(struct program *program, Etcd__RequestOp *const *requests,
                                       size_t n)
{
    size_t first = program->n_ops;
    size_t *ends = arena_take(program->arena, n * sizeof *ends);
    for (size_t i = 0; i < n; i++) {
        if (program->n_ops > BATCH_OPS_MAX)
            return TOO_MANY_OPS;
        RETURN_ON_ERROR(compile(program, requests[i]));
        ends[i] = program->n_ops;
    }
    program->writes_twice =
        program->writes_twice || (n > 1 && branch_writes_twice(program, first, ends));
    return ETCD_OK;
}

/* Sets the jump target of the KV_GUARD or KV_SKIP operation at index `from` to the next operation
 * that will be emitted. */
static void skip_to_here(struct program *program, size_t from)
{
    program->ops[from].skip = (uint16_t)(program->n_ops - from - 1);
}

static struct rpc_error compile_txn(struct program *program, const Etcd__TxnRequest *txn)
{
    size_t first_guard = program->n_ops;
    if (first_guard + txn->n_compare > BATCH_OPS_MAX)
        return TOO_MANY_OPS;
    for (size_t i = 0; i < txn->n_compare; i++)
        RETURN_ON_ERROR(compile_guard(program, txn->compare[i]));
    RETURN_ON_ERROR(compile_branch(program, txn->success, txn->n_success));
    size_t skip = program->n_ops;
    emit(program, (struct kv_op){ .type = KV_SKIP });
    for (size_t i = 0; i < txn->n_compare; i++)
        skip_to_here(program, first_guard + i);
    RETURN_ON_ERROR(compile_branch(program, txn->failure, txn->n_failure));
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
    /* The request is empty.  etcd reports that with this misleading text, so Holdfast does too. */
    return ETCD_ERROR(INVALID_ARGUMENT, "key not found");
}

struct rpc_error txn_compile(struct program *program)
{
    RETURN_ON_ERROR(compile(program, &program->request));
    if (program->n_ops > BATCH_OPS_MAX)
        return TOO_MANY_OPS;
    if (program->writes_twice)
        return ETCD_ERROR(INVALID_ARGUMENT, "duplicate key given in txn request");
    return ETCD_OK;
}

/* ---- Building the response.  These functions walk over the request in the same order as the
 * compiler, but enter only the branches that were taken. */

struct cursor {
    struct call *call;
    const struct kv_op *ops;
    const struct kv_result *results;
    size_t next; /* The index of the next operation in `ops`, and of its result in `results`. */
    /* The revision to put in the header of a nested response.  It starts as the revision from
     * before the transaction, and becomes `final_revision` once an operation has changed a key.
     * etcd does the same. */
    uint64_t revision;
    uint64_t final_revision;
};

static bool has_changed_keys(const struct kv_result *result)
{
    return result->type == KV_SET || result->deleted > 0;
}

static const struct kv_result *next_result(struct cursor *at)
{
    const struct kv_result *result = &at->results[at->next];
    at->next++;
    if (has_changed_keys(result))
        at->revision = at->final_revision;
    return result;
}

/* Adds `message` to the response, as the field named `field` of the enclosing message `parent`.  If
 * `parent` is NULL, `message` becomes the outermost message instead. */
static struct response_part *add_message(struct cursor *at, struct response_part *parent,
                                         const char *field, void *message)
{
    if (parent == NULL)
        return response_begin(at->call, message, at->final_revision);
    *rpc_header_slot(message) = MESSAGE_NEW(&at->call->rpc->arena, header);
    return response_add(at->call, parent, field, message);
}

/* Takes the transaction's next result, which is that of a read, and advances the cursor `at`.  Adds
 * the key-value pairs in that result to the response, as the field `field` of `part`.
 *
 * `request` gives the filters, order and limit.  Pass NULL to add all pairs. */
static void add_read(struct cursor *at, struct response_part *part, const char *field,
                     const Etcd__RangeRequest *request)
{
    static const Etcd__RangeRequest all = ETCD__RANGE_REQUEST__INIT;
    struct range_read *range = response_add_range(at->call, part, field);
    range->request = request != NULL ? request : &all;
    const struct kv_op *op = &at->ops[at->next];
    range->keys = (struct key_range){ op->scope == SCOPE_RANGE, op->key, op->end };
    const struct kv_result *result = next_result(at);
    if (result->deferred)
        range->view = result->view;
    else
        range_measure_known(range, result->value);
}

static void respond(struct cursor *at, struct response_part *parent,
                    const Etcd__RequestOp *request);

static void respond_txn(struct cursor *at, struct response_part *parent,
                        const Etcd__TxnRequest *txn)
{
    struct arena *arena = &at->call->rpc->arena;
    Etcd__TxnResponse *response = MESSAGE_NEW(arena, txn_response);
    struct response_part *part = add_message(at, parent, "response_txn", response);
    size_t first_guard = at->next;
    bool holds = true;
    for (size_t i = 0; i < txn->n_compare; i++)
        holds &= next_result(at)->holds;
    response->succeeded = holds;
    if (!holds)
        at->next = first_guard + 1 + at->ops[first_guard].skip;
    Etcd__RequestOp *const *branch = holds ? txn->success : txn->failure;
    size_t n_requests = holds ? txn->n_success : txn->n_failure;
    for (size_t i = 0; i < n_requests; i++) {
        Etcd__ResponseOp *wrapper = MESSAGE_NEW(arena, response_op);
        respond(at, response_add(at->call, part, "responses", wrapper), branch[i]);
    }
    /* The success branch ends with a KV_SKIP over the failure branch.  Follow that jump. */
    if (holds)
        at->next += 1u + at->ops[at->next].skip;
}

static void respond(struct cursor *at, struct response_part *parent, const Etcd__RequestOp *request)
{
    struct arena *arena = &at->call->rpc->arena;
    void *response;
    if (request->request_range != NULL) {
        response = MESSAGE_NEW(arena, range_response);
        add_read(at, add_message(at, parent, "response_range", response), "kvs",
                 request->request_range);
    } else if (request->request_put != NULL) {
        response = MESSAGE_NEW(arena, put_response);
        struct response_part *part = add_message(at, parent, "response_put", response);
        if (request->request_put->prev_kv)
            add_read(at, part, "prev_kv", NULL);
        next_result(at);
    } else if (request->request_delete_range != NULL) {
        Etcd__DeleteResponse *deletion = MESSAGE_NEW(arena, delete_response);
        response = deletion;
        struct response_part *part = add_message(at, parent, "response_delete_range", response);
        if (request->request_delete_range->prev_kv)
            add_read(at, part, "prev_kvs", NULL);
        deletion->deleted = (int64_t)next_result(at)->deleted;
    } else {
        respond_txn(at, parent, request->request_txn);
        return;
    }
    if (parent != NULL)
        (*rpc_header_slot(response))->revision = (int64_t)at->revision;
}

void txn_respond(struct call *call, const struct program *program)
{
    const struct command_result *result = call->op.write.result;
    struct cursor at = { .call = call,
                         .ops = program->ops,
                         .results = result->results,
                         .final_revision = result->revision };
    for (uint32_t i = 0; i < result->n; i++)
        call->rpc->has_changed_keys =
            call->rpc->has_changed_keys || has_changed_keys(&result->results[i]);
    at.revision = call->rpc->has_changed_keys ? result->revision - 1 : result->revision;
    respond(&at, NULL, &program->request);
    response_send(call);
}
