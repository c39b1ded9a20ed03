/* batch.c - the handlers of POST /batch and POST /txn.  All operations of a request become one
 * command in the Raft log, which is applied entirely or not at all.
 *
 * With ?wait=, the node delays the command until it can succeed: until its comparisons hold, or
 * until the queues that it pops from have items (src/node/requests/waiting/waiters.h). */
#include <api/call.h>
#include <api/problem.h>
#include <api/respond.h>
#include <api/rest/batch_parser.h>
#include <api/rest/handlers.h>
#include <api/rest/json_reader.h>
#include <api/rest/kv.h>
#include <api/rest/kv_response.h>
#include <base/arithmetic.h>
#include <base/blob.h>
#include <base/encoding/json.h>
#include <base/err.h>
#include <base/limits.h>
#include <base/slice.h>
#include <http/http.h>
#include <wire/command/command.h>
#include <wire/command/command_program.h>
#include <wire/command/command_result.h>
#include <wire/kv.h>

#include <cjson/cJSON.h>

/* ---- The response */

/* Writes the result of a list operation.  With a delimiter, the result also has common prefixes
 * such as "a/b/", which are the items with revision 0.  These go into "prefixes", and the real keys
 * into "kvs". */
static void write_listed(struct json *out, const struct kv_op *op, const struct kv_result *result)
{
    struct slice items = result->value;
    struct kv_item item;
    uint64_t n = 0;

    json_open(out, "kvs", '[');
    for (; kv_items_next(&items, &item); n++)
        if (item.revision != 0)
            kv_write_item(out, &item, true, NULL, NULL);
    json_close(out, ']');
    if (op->delimiter.size > 0)
        kv_write_keys(out, "prefixes", "prefixes_b64", result->value, true);
    json_u64(out, "count", n);
    json_bool(out, "more", result->more);
}

/* Writes the result of a get, or of an append to or a pop from a queue. */
static void write_item(struct json *out, const struct kv_op *op, const struct kv_result *result)
{
    struct slice items = result->value;
    struct kv_item item;

    /* A pop with `op->to` leaves the item in the queue, and reserves it by creating a "claim" key
     * under that prefix.  The result lists the claim key before the item. */
    if (op->type == KV_POP && op->to.size > 0 && kv_items_next(&items, &item)) {
        json_bytes(out, "claim", item.key);
        json_u64(out, "claim_revision", item.revision);
    }
    bool found = kv_items_next(&items, &item);
    json_bool(out, op->type == KV_APPEND ? "created" : "found", found);
    if (!found)
        return;
    if (op->type != KV_GET)
        json_bytes(out, "key", item.key);
    if (op->type != KV_APPEND)
        json_bytes(out, "value", item.value);
    json_u64(out, "revision", item.revision);
    json_u64(out, "create_revision", item.create_revision);
    json_u64(out, "version", item.version);
    if (item.lease != 0)
        json_id(out, "lease", item.lease);
}

static void write_result(struct json *out, const struct kv_op *op, const struct kv_result *result,
                         uint64_t revision)
{
    json_open(out, NULL, '{');
    json_text(out, "type", batch_type_name(op));
    json_bytes(out, batch_key_member(op), op->key);
    json_bool(out, "ok", true);
    switch (op->type) {
    case KV_ADD:
        /* The sum is sent as a string, because most JSON parsers would round a number above
         * 2^53. */
        json_string(out, "value", result->value);
        /* fall through */
    case KV_SET:
    case KV_TOUCH:
        json_u64(out, "revision", result->revision);
        json_u64(out, "version", result->version);
        json_bool(out, "created", result->created);
        break;
    case KV_GET:
        if (op->scope == SCOPE_KEY)
            write_item(out, op, result);
        else
            write_listed(out, op, result);
        break;
    case KV_APPEND:
    case KV_POP:
        write_item(out, op, result);
        break;
    case KV_DELETE:
        json_u64(out, "deleted", result->deleted);
        json_u64(out, "revision", revision);
        break;
    case KV_GUARD:
    case KV_SKIP:
    case KV_REVERT:
    case KV_IMPORT:
        break;
    }
    if (result->left_ms > 0)
        json_u64(out, "ttl_ms", result->left_ms);
    json_close(out, '}');
}

static void batch_reply(struct call *call)
{
    const struct command_result *result = call->op.write.result;
    struct command command;
    struct json out;

    if (call->op.err == ERR_NOT_READY) {
        uint64_t waited_ms = min_u64(call->parameters.resume, INT64_MAX);
        call_reply_still_waiting(call, waited_ms + call->parameters.poll_ms);
        return;
    }
    if (call_op_failed(call))
        return;
    /* The response repeats each operation's type and key.  Decode them from the command, because
     * the request's JSON tree has been freed. */
    enum err err = command_decode(blob_slice(call->op.write.command), call->worker->ops, &command);
    if (err != OK || command.n != result->n) {
        call_fail_outcome(call, OUTCOME_APPLIED, ERR_INTERNAL, "",
                          "the operations were applied, but their results are damaged");
        return;
    }
    json_init_object(&out);
    if (call->is_txn)
        json_bool(&out, "succeeded", !result->otherwise);
    json_u64(&out, "revision", result->revision);
    json_open(&out, "results", '[');
    for (uint32_t i = 0; i < command.n; i++)
        if (result->results[i].type != KV_GUARD && result->results[i].type != KV_SKIP)
            write_result(&out, &command.ops[i], &result->results[i], result->revision);
    json_close(&out, ']');
    call_reply_object(call, 200, &out);
}

/* ---- The requests */

static bool check_operations(const struct call *call, uint32_t n, struct problem *problem)
{
    size_t size = 0;
    if (call->parameters.wait_ms != 0 && n > WAITING_OPS_MAX)
        return problem_set(problem, ERR_TOO_LARGE, "split the request, or leave out ?wait=",
                           "a request that waits may have at most %d comparisons and operations",
                           WAITING_OPS_MAX);
    for (const struct kv_op *op = call->worker->ops; op < call->worker->ops + n; op++)
        size += op->key.size + op->to.size + op->value.size;
    return kv_request_fits(call, "the keys and values have", size, problem) &&
           kv_check_all_keys(call, call->worker->ops, n, problem);
}

static bool has_pop(const struct kv_op *ops, uint32_t n)
{
    for (uint32_t i = 0; i < n; i++)
        if (ops[i].type == KV_POP)
            return true;
    return false;
}

/* Submits `command`, an encoded batch or transaction.  `has_condition` is true if the command has a
 * comparison or a pop.  Only such a command can wait (?wait=) for its comparisons to become true,
 * or for a key to pop. */
static void submit_command(struct call *call, struct blob *command, bool has_condition)
{
    if (call->parameters.wait_ms != 0 && has_condition && command != NULL)
        call_write_when_ready(call, command, batch_reply);
    else
        call_write(call, command, batch_reply);
}

void batch_post(struct call *call)
{
    static const char example[] =
        "curl http://localhost:8001/batch -d '{\"operations\":[{\"type\":\"set\","
        "\"key\":\"a\",\"value\":\"1\"},{\"type\":\"get\",\"key\":\"a\"}]}'";
    struct problem problem;
    uint32_t n;

    struct kv_op *ops = call->worker->ops;
    struct cJSON *tree = NULL;
    bool is_parsed = batch_read_fast(http_request_body(call->http), ops, &n);
    if (!is_parsed) {
        tree = json_parse(http_request_body(call->http), &problem);
        is_parsed = tree != NULL && batch_read(tree, ops, &n, &problem);
    }
    if (is_parsed && check_operations(call, n, &problem))
        submit_command(call, command_encode_program(ops, n), has_pop(ops, n));
    else
        call_fail_example(call, &problem, example);
    cJSON_Delete(tree);
}

void txn_post(struct call *call)
{
    static const char example[] =
        "curl http://localhost:8001/txn -d "
        "'{\"if\":[{\"key\":\"lock\",\"exists\":false}],\"then\":[{\"type\":\"set\",\"key\":"
        "\"lock\",\"value\":\"me\"}],\"else\":[{\"type\":\"get\",\"key\":\"lock\"}]}'";
    struct txn txn = { .ops = call->worker->ops };
    struct problem problem;
    struct cJSON *tree = json_parse(http_request_body(call->http), &problem);
    if (tree != NULL && txn_read(tree, &txn, &problem) &&
        check_operations(call, txn.n_if + txn.n_then + txn.n_else, &problem)) {
        call->is_txn = true;
        call->n_if = txn.n_if;
        call->n_then = txn.n_then;
        submit_command(call, command_encode_txn(txn.ops, txn.n_if, txn.n_then, txn.n_else),
                       txn.n_if > 0);
    } else {
        call_fail_example(call, &problem, example);
    }
    cJSON_Delete(tree);
}
