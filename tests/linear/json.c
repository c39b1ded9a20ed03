/* json.c - histories as JSON lines, in and out; the form is described in docs/internals/TESTING.md.
 */
#include "tests/linear/linear.h"

#include <base/blob.h>

#include <cjson/cJSON.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

enum { MESSAGE_SIZE = 256 };

/* ---- reading */

static bool reject_line(char *message, const char *what)
{
    snprintf(message, MESSAGE_SIZE, "%s", what);
    return false;
}

static const char *text_of(const cJSON *object, const char *name)
{
    return cJSON_GetStringValue(cJSON_GetObjectItemCaseSensitive(object, name));
}

/* False if the member is there and is no whole number. */
static bool number_of(const cJSON *object, const char *name, uint64_t otherwise, uint64_t *out)
{
    const cJSON *item = cJSON_GetObjectItemCaseSensitive(object, name);
    *out = otherwise;
    if (item == NULL || cJSON_IsNull(item))
        return true;
    if (!cJSON_IsNumber(item) || item->valuedouble < 0 || item->valuedouble > 9007199254740992.0)
        return false;
    *out = (uint64_t)item->valuedouble;
    return true;
}

static bool read_kind(const cJSON *object, struct linear_step *step, char *message)
{
    const char *op = text_of(object, "op");
    if (op == NULL)
        return reject_line(message, "no \"op\"");
    if (strcmp(op, "get") == 0)
        step->kind = LINEAR_GET;
    else if (strcmp(op, "set") == 0 || strcmp(op, "cas") == 0)
        step->kind = LINEAR_SET;
    else if (strcmp(op, "delete") == 0)
        step->kind = LINEAR_DELETE;
    else if (strcmp(op, "add") == 0)
        step->kind = LINEAR_ADD;
    else if (strcmp(op, "compare") == 0)
        step->kind = LINEAR_COMPARE;
    else if (strcmp(op, "append") == 0)
        step->kind = LINEAR_APPEND;
    else if (strcmp(op, "pop") == 0)
        step->kind = LINEAR_POP;
    else if (strcmp(op, "claim") == 0)
        step->kind = LINEAR_CLAIM;
    else
        return reject_line(message, "\"op\" is none of get, set, delete, cas, add, compare, "
                                    "append, pop, claim, batch, txn");
    if (strcmp(op, "cas") == 0 && cJSON_GetObjectItemCaseSensitive(object, "expected") == NULL)
        return reject_line(message,
                           "a cas needs \"expected\", a revision (0: the key does not exist)");
    return true;
}

static bool read_step(const cJSON *object, struct linear_step *step, char *message)
{
    *step = (struct linear_step){ .revision = LINEAR_NOT_KNOWN };
    if (!read_kind(object, step, message))
        return false;
    step->key = text_of(object, cJSON_HasObjectItem(object, "prefix") ? "prefix" : "key");
    if (step->key == NULL)
        return reject_line(message, "no \"key\"");
    step->value = text_of(object, "value");
    if (step->kind == LINEAR_SET && step->value == NULL)
        return reject_line(message, "a set needs a \"value\"");
    const char *by = text_of(object, "by"); /* 64 bits do not fit into a JSON number */
    if (step->kind == LINEAR_ADD && by == NULL)
        return reject_line(message, "an add needs \"by\", an integer as text");
    step->by = by != NULL ? strtoll(by, NULL, 10) : 0;
    const char *number = text_of(object, "number_below"), *count = text_of(object, "count_below");
    step->bounded = number != NULL  ? LINEAR_NUMBER
                    : count != NULL ? LINEAR_COUNT
                                    : LINEAR_UNBOUNDED;
    step->bound = strtoll(number != NULL ? number : count != NULL ? count : "0", NULL, 10);
    uint64_t expected;
    if (!number_of(object, "expected", LINEAR_NOT_KNOWN, &expected) ||
        !number_of(object, "revision", LINEAR_NOT_KNOWN, &step->revision) ||
        !number_of(object, "version", LINEAR_NOT_KNOWN, &step->version))
        return reject_line(message, "\"expected\", \"revision\" and \"version\" are whole numbers");
    if (expected != LINEAR_NOT_KNOWN) {
        step->condition = LINEAR_IF_REVISION;
        step->expected = expected;
    } else if (cJSON_IsTrue(cJSON_GetObjectItemCaseSensitive(object, "if_exists"))) {
        step->condition = LINEAR_IF_EXISTS;
    }
    const cJSON *found = cJSON_GetObjectItemCaseSensitive(object, "found");
    step->found_known = cJSON_IsBool(found);
    step->found = cJSON_IsTrue(found);
    return true;
}

static bool read_outcome(const cJSON *object, struct linear_op *op, char *message)
{
    static const char *const names[] = { "ok", "failed", "condition", "unknown" };
    const char *outcome = text_of(object, "outcome");
    for (int i = 0; outcome != NULL && i < 4; i++)
        if (strcmp(outcome, names[i]) == 0) {
            op->outcome = (enum linear_outcome)i;
            return true;
        }
    return reject_line(message, "\"outcome\" is none of ok, failed, condition, unknown");
}

static bool read_times(const cJSON *object, struct linear_op *op, char *message)
{
    uint64_t failed_step;
    if (!number_of(object, "process", 0, &op->process) ||
        !number_of(object, "call", LINEAR_NOT_KNOWN, &op->call) ||
        !number_of(object, "return", LINEAR_NOT_KNOWN, &op->end) ||
        !number_of(object, "failed_op", 0, &failed_step) ||
        !number_of(object, "failed_revision", LINEAR_NOT_KNOWN, &op->failed_revision))
        return reject_line(message, "times, process and failed_* are whole numbers");
    op->failed_step = (uint32_t)failed_step;
    if (op->call == LINEAR_NOT_KNOWN)
        return reject_line(message, "no \"call\" time");
    if (op->outcome != LINEAR_UNKNOWN && (op->end == LINEAR_NOT_KNOWN || op->end < op->call))
        return reject_line(message, "\"return\" is missing or before \"call\"");
    if (op->outcome == LINEAR_CONDITION && failed_step >= op->n)
        return reject_line(message, "\"failed_op\" names no operation of the batch");
    return true;
}

/* The steps of an array, behind those that are there. */
static bool read_steps(const cJSON *array, struct linear_op *op, char *message)
{
    const cJSON *item;
    uint32_t n = (uint32_t)cJSON_GetArraySize(array);
    if (n == 0)
        return true;
    op->steps = memory_grow(op->steps, op->n + n, sizeof *op->steps);
    cJSON_ArrayForEach(item, array)
    {
        if (!read_step(item, &op->steps[op->n++], message))
            return false;
    }
    return true;
}

static bool read_txn(const cJSON *object, struct linear_op *op, char *message)
{
    if (!read_steps(cJSON_GetObjectItemCaseSensitive(object, "if"), op, message))
        return false;
    op->n_if = op->n;
    if (!read_steps(cJSON_GetObjectItemCaseSensitive(object, "then"), op, message))
        return false;
    op->n_else = op->n;
    if (!read_steps(cJSON_GetObjectItemCaseSensitive(object, "else"), op, message))
        return false;
    op->n_else = op->n - op->n_else;
    op->otherwise = cJSON_IsFalse(cJSON_GetObjectItemCaseSensitive(object, "succeeded"));
    for (uint32_t i = 0; i < op->n; i++)
        if ((op->steps[i].kind == LINEAR_COMPARE) != (i < op->n_if))
            return reject_line(message, "\"if\" holds comparisons, and only that does");
    return true;
}

static bool read_op(struct linear_history *history, const cJSON *object, char *message)
{
    struct linear_op op = { 0 };
    const char *name = text_of(object, "op");
    const cJSON *batch = cJSON_GetObjectItemCaseSensitive(object, "ops");
    bool good;
    if (name != NULL && strcmp(name, "txn") == 0) {
        good = read_txn(object, &op, message);
    } else if (name != NULL && strcmp(name, "batch") == 0) {
        good = (cJSON_IsArray(batch) && cJSON_GetArraySize(batch) > 0) ||
               reject_line(message, "a batch needs \"ops\", an array");
        good = good && read_steps(batch, &op, message);
    } else {
        op.steps = memory_new(sizeof *op.steps);
        good = read_step(object, &op.steps[op.n++], message);
    }
    good = good && read_outcome(object, &op, message) && read_times(object, &op, message);
    if (good)
        linear_add(history, &op);
    free(op.steps);
    return good;
}

static bool read_line(struct linear_history *history, const char *line, char *message)
{
    cJSON *object = cJSON_Parse(line);
    bool good = cJSON_IsObject(object) ? read_op(history, object, message)
                                       : reject_line(message, "not a JSON object");
    cJSON_Delete(object);
    return good;
}

bool linear_read(struct linear_history *history, FILE *in, char *message)
{
    char *line = NULL;
    size_t capacity = 0;
    uint64_t number = 0;
    bool good = true;
    while (good && getline(&line, &capacity, in) > 0) {
        char why[MESSAGE_SIZE - 40] = "";
        char full[MESSAGE_SIZE] = "";
        number++;
        if (line[strspn(line, " \t\r\n")] == '\0')
            continue;
        good = read_line(history, line, full);
        if (good)
            continue;
        snprintf(why, sizeof why, "%.*s", (int)sizeof why - 1, full);
        snprintf(message, MESSAGE_SIZE, "line %" PRIu64 ": %s", number, why);
    }
    free(line);
    return good;
}
