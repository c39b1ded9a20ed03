/* fuzz_json.c - the JSON bodies of PUT, of a batch and of a transaction.
 *
 * What is accepted is within limits, and says the same when it is written down anew.  The first
 * byte of an input chooses. */
#include "tests/fuzz/fuzz.h"

#include <api/rest/batch_parser.h>
#include <api/rest/json_reader.h>
#include <base/limits.h>
#include <client/buffer.h>
#include <wire/command/command.h>

#include <unistr.h>

static void check_problem(const struct problem *problem)
{
    size_t size = strlen(problem->message);
    FUZZ_MUST(problem->err != OK && size > 0 && size < PROBLEM_TEXT_MAX);
    FUZZ_MUST(strlen(problem->hint) < PROBLEM_TEXT_MAX);
    FUZZ_MUST(u8_check((const uint8_t *)problem->message, size) == NULL);
}

/* ---- PUT */

static void fuzz_value(struct slice body)
{
    struct problem problem = { .err = OK };
    struct cJSON *tree;
    struct slice value;
    if (json_read_value(body, false, &tree, &value, &problem)) {
        FUZZ_MUST(value.size <= body.size);
        FUZZ_MUST(json_looks_like_object(body));
        struct buffer text = { NULL, 0, 0, false };
        struct cJSON *again_tree;
        struct slice again;
        buffer_json_bytes(&text, "value", holdfast_bytes(value.data, value.size));
        text.data[0] = '{'; /* instead of the comma */
        buffer_text(&text, "}");
        FUZZ_MUST(
            json_read_value(slice_of(text.data, text.size), false, &again_tree, &again, &problem));
        FUZZ_MUST(slice_equal(again, value));
        cJSON_Delete(again_tree);
        buffer_free(&text);
    } else {
        check_problem(&problem);
    }
    cJSON_Delete(tree);
}

/* ---- batch */

static void write_op(struct buffer *text, const struct kv_op *op)
{
    buffer_format(text, "%s{\"type\":\"%s\"", text->data[text->size - 1] == '[' ? "" : ",",
                  batch_type_name(op));
    buffer_json_bytes(text, batch_key_member(op), holdfast_bytes(op->key.data, op->key.size));
    if (kv_op_is_list(op) && op->delimiter.size > 0) {
        buffer_json_bytes(text, "delimiter",
                          holdfast_bytes(op->delimiter.data, op->delimiter.size));
    } else if (op->to.size > 0) {
        buffer_json_bytes(text, "to", holdfast_bytes(op->to.data, op->to.size));
        buffer_text(text, ",\"ttl\":\"1s\"");
    }
    if (op->type == KV_TOUCH)
        buffer_text(text, ",\"ttl\":\"1s\"");
    if (op->has_min)
        buffer_format(text, ",\"min\":\"%lld\"", (long long)op->min);
    if (op->has_max)
        buffer_format(text, ",\"max\":\"%lld\"", (long long)op->max);
    if (op->type == KV_SET || op->type == KV_APPEND || op->value.size > 0)
        buffer_json_bytes(text, kv_op_is_list(op) ? "match" : "value",
                          holdfast_bytes(op->value.data, op->value.size));
    if (op->type == KV_ADD)
        buffer_format(text, ",\"by\":\"%lld\"", (long long)op->number);
    if (op->type == KV_GET && op->scope == SCOPE_PREFIX)
        buffer_format(text, ",\"limit\":%llu", (unsigned long long)op->number);
    if (op->condition == CONDITION_EXISTS)
        buffer_text(text, ",\"if_match\":\"*\"");
    else if (op->condition == CONDITION_REVISION && op->revision == 0)
        buffer_text(text, ",\"if_none_match\":\"*\"");
    else if (op->condition == CONDITION_REVISION)
        buffer_format(text, ",\"if_match\":\"%llu\"", (unsigned long long)op->revision);
    buffer_text(text, "}");
}

static void check_same(const struct kv_op *a, const struct kv_op *b, uint32_t n)
{
    for (uint32_t i = 0; i < n; i++) {
        FUZZ_MUST(a[i].type == b[i].type && a[i].scope == b[i].scope &&
                  a[i].condition == b[i].condition);
        FUZZ_MUST(a[i].revision == b[i].revision && a[i].number == b[i].number);
        FUZZ_MUST(a[i].min == b[i].min && a[i].max == b[i].max && slice_equal(a[i].to, b[i].to));
        FUZZ_MUST(a[i].aspect == b[i].aspect && a[i].relation == b[i].relation);
        FUZZ_MUST(slice_equal(a[i].key, b[i].key) && slice_equal(a[i].value, b[i].value));
    }
}

/* The command that goes into the log holds these very operations. */
static void check_command(const struct kv_op *ops, uint32_t n)
{
    static struct kv_op decoded[PROGRAM_OPS_MAX];
    struct command command;
    struct blob *blob = command_encode_program(ops, n);
    FUZZ_MUST(blob != NULL);
    FUZZ_MUST(command_decode(blob_slice(blob), decoded, &command) == OK && command.n == n);
    check_same(ops, decoded, n);
    blob_unref(blob);
}

static void check_reencoded(const struct kv_op *ops, uint32_t n)
{
    static struct kv_op again[BATCH_OPS_MAX];
    struct problem problem;
    struct buffer text = { NULL, 0, 0, false };
    uint32_t n_again;
    buffer_text(&text, "{\"operations\":[");
    for (uint32_t i = 0; i < n; i++)
        write_op(&text, &ops[i]);
    buffer_text(&text, "]}");
    struct cJSON *tree = json_parse(slice_of(text.data, text.size), &problem);
    FUZZ_MUST(tree != NULL && batch_read(tree, again, &n_again, &problem) && n_again == n);
    check_same(ops, again, n);
    cJSON_Delete(tree);
    buffer_free(&text);
}

static void check_fast_path(struct slice body, const struct kv_op *ops, uint32_t n)
{
    static struct kv_op plain[BATCH_OPS_MAX];
    uint32_t n_plain;
    if (!batch_read_fast(body, plain, &n_plain))
        return;
    FUZZ_MUST(n_plain == n);
    check_same(ops, plain, n);
}

static void fuzz_batch(struct slice body)
{
    static struct kv_op ops[BATCH_OPS_MAX];
    struct problem problem = { .err = OK };
    uint32_t n;
    struct cJSON *tree = json_parse(body, &problem);
    if (tree != NULL && batch_read(tree, ops, &n, &problem)) {
        FUZZ_MUST(n >= 1 && n <= BATCH_OPS_MAX);
        for (uint32_t i = 0; i < n; i++) {
            FUZZ_MUST(ops[i].key.size <= KEY_SIZE_MAX && ops[i].value.size <= VALUE_SIZE_MAX);
            FUZZ_MUST(ops[i].key.size > 0 || ops[i].scope == SCOPE_PREFIX);
        }
        check_command(ops, n);
        check_reencoded(ops, n);
        check_fast_path(body, ops, n);
    } else {
        check_problem(&problem);
        FUZZ_MUST(!batch_read_fast(body, ops, &n));
    }
    cJSON_Delete(tree);
}

/* ---- transactions */

static void fuzz_txn(struct slice body)
{
    static struct kv_op ops[BATCH_OPS_MAX], decoded[PROGRAM_OPS_MAX];
    struct txn txn = { .ops = ops };
    struct problem problem = { .err = OK };
    struct command command;
    struct cJSON *tree = json_parse(body, &problem);
    if (tree != NULL && txn_read(tree, &txn, &problem)) {
        uint32_t middle = txn.n_if + txn.n_then;
        struct blob *blob = command_encode_txn(ops, txn.n_if, txn.n_then, txn.n_else);
        FUZZ_MUST(blob != NULL && command_decode(blob_slice(blob), decoded, &command) == OK);
        FUZZ_MUST(command.n == middle + 1 + txn.n_else);
        check_same(ops, decoded, middle);
        check_same(ops + middle, decoded + middle + 1, txn.n_else);
        blob_unref(blob);
    } else {
        check_problem(&problem);
    }
    cJSON_Delete(tree);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size == 0)
        return 0;
    struct slice body = slice_of(data + 1, size - 1);
    if (data[0] == 't')
        fuzz_txn(body);
    else if (data[0] % 2 == 0)
        fuzz_value(body);
    else
        fuzz_batch(body);
    return 0;
}
