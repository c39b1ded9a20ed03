/* write.c - writes a history as JSON lines, in the form that json.c reads. */
#include "tests/linear/history.h"

#include <inttypes.h>

static void put_text(const char *text, FILE *out)
{
    fputc('"', out);
    for (; *text != '\0'; text++) {
        unsigned char c = (unsigned char)*text;
        if (c == '"' || c == '\\')
            fprintf(out, "\\%c", c);
        else if (c < 0x20)
            fprintf(out, "\\u%04x", c);
        else
            fputc(c, out);
    }
    fputc('"', out);
}

static void put_number(const char *name, uint64_t value, FILE *out)
{
    if (value != LINEAR_NOT_KNOWN)
        fprintf(out, ",\"%s\":%" PRIu64, name, value);
}

static void put_step(const struct linear_history *history, const struct step *step, FILE *out)
{
    static const char *const kinds[] = { "get",     "set",    "delete", "add",
                                         "compare", "append", "pop",    "claim" };
    fprintf(out, "\"op\":\"%s\",\"key\":", kinds[step->kind]);
    put_text(history->keys.text[step->key], out);
    if (step->kind == LINEAR_ADD)
        fprintf(out, ",\"by\":\"%" PRId64 "\"", step->by);
    if (step->bounded != LINEAR_UNBOUNDED)
        fprintf(out, ",\"%s_below\":\"%" PRId64 "\"",
                step->bounded == LINEAR_COUNT ? "count" : "number", step->bound);
    if (step->value.what != ABSENT) {
        fprintf(out, ",\"value\":");
        put_text(history_value(history, step->value), out);
    }
    if (step->condition == LINEAR_IF_REVISION)
        put_number("expected", step->expected, out);
    if (step->condition == LINEAR_IF_EXISTS)
        fprintf(out, ",\"if_exists\":true");
    if (step->found_known)
        fprintf(out, ",\"found\":%s", step->found ? "true" : "false");
    put_number("revision", step->revision, out);
    put_number("version", step->version, out);
}

static void put_steps(const struct linear_history *history, const struct operation *op,
                      const char *name, uint32_t from, uint32_t to, FILE *out)
{
    fprintf(out, "\"%s\":[", name);
    for (uint32_t k = from; k < to; k++) {
        fputs(k > from ? ",{" : "{", out);
        put_step(history, &op->steps[k], out);
        fputc('}', out);
    }
    fputc(']', out);
}

void linear_write(const struct linear_history *history, FILE *out)
{
    static const char *const outcomes[] = { "ok", "failed", "condition", "unknown" };
    for (uint32_t i = 0; i < history->n; i++) {
        const struct operation *op = &history->ops[i];
        fprintf(out, "{\"process\":%" PRIu64 ",", op->process);
        if (op->n_if + op->n_else > 0 || op->n == 0) { /* a batch cannot be empty */
            fprintf(out, "\"op\":\"txn\",\"succeeded\":%s,", op->otherwise ? "false" : "true");
            put_steps(history, op, "if", 0, op->n_if, out);
            fputc(',', out);
            put_steps(history, op, "then", op->n_if, op->n - op->n_else, out);
            fputc(',', out);
            put_steps(history, op, "else", op->n - op->n_else, op->n, out);
        } else if (op->n == 1) {
            put_step(history, &op->steps[0], out);
        } else {
            fprintf(out, "\"op\":\"batch\",");
            put_steps(history, op, "ops", 0, op->n, out);
        }
        fprintf(out, ",\"call\":%" PRIu64, op->call);
        if (op->outcome != LINEAR_UNKNOWN)
            put_number("return", op->end, out);
        fprintf(out, ",\"outcome\":\"%s\"", outcomes[op->outcome]);
        if (op->outcome == LINEAR_CONDITION) {
            put_number("failed_op", op->failed_step, out);
            put_number("failed_revision", op->failed_revision, out);
        }
        fputs("}\n", out);
    }
}
