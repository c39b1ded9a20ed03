/* report.c - shows a violation to people: the shortest beginning of the history that has no
 * order, without the reads that are not needed for that, and where the best order gets stuck. */
#include "tests/linear/history.h"

#include <base/blob.h>

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

static enum linear_verdict verdict_of(const struct component *c, uint64_t horizon, const bool *skip)
{
    struct search_result result;
    search(c, horizon, skip, &result);
    free(result.order);
    return result.verdict;
}

static int by_number(const void *a, const void *b)
{
    const uint64_t *x = a, *y = b;
    return *x < *y ? -1 : *x > *y;
}

/* A longer beginning of a bad history is bad too, so the shortest is found by halving. */
static uint64_t shortest_horizon(const struct component *c)
{
    uint64_t *ends = memory_new_array((size_t)c->n + 1, sizeof *ends);
    uint32_t n = 0;
    for (uint32_t i = 0; i < c->n; i++)
        if (c->ops[i]->outcome != LINEAR_UNKNOWN)
            ends[n++] = c->ops[i]->end;
    qsort(ends, n, sizeof *ends, by_number);
    uint32_t low = 0, high = n - 1; /* ends[high] is bad */
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        if (verdict_of(c, ends[middle], NULL) == LINEAR_BAD)
            high = middle;
        else
            low = middle + 1;
    }
    uint64_t horizon = ends[high];
    free(ends);
    return horizon;
}

static bool changes_something(const struct operation *op)
{
    for (uint32_t i = 0; i < op->n; i++)
        if (!step_reads(&op->steps[i]) && op->outcome != LINEAR_CONDITION)
            return true;
    return false;
}

static void print_step(const struct linear_history *history, const struct step *step, bool reported,
                       FILE *out)
{
    static const char *const kinds[] = { "get", "set",    "delete", "add",
                                         "if",  "append", "pop",    "claim" };
    const char *value = history_value(history, step->value);
    fprintf(out, " %s %s", kinds[step->kind], history->keys.text[step->key]);
    if (step->kind == LINEAR_SET || step->kind == LINEAR_APPEND)
        fprintf(out, "=%s", value);
    if (step->kind == LINEAR_ADD)
        fprintf(out, " %+" PRId64, step->by);
    if (step->bounded != LINEAR_UNBOUNDED)
        fprintf(out, " %s below %" PRId64, step->bounded == LINEAR_COUNT ? "count" : "number",
                step->bound);
    if (step->kind == LINEAR_COMPARE) {
        if (value != NULL)
            fprintf(out, " is %s", value);
        if (step->found_known)
            fprintf(out, step->found ? " exists" : " is absent");
        if (step->version != LINEAR_NOT_KNOWN)
            fprintf(out, " has version %" PRIu64, step->version);
        return;
    }
    if (step->condition == LINEAR_IF_REVISION)
        fprintf(out, " if revision %" PRIu64, step->expected);
    if (step->condition == LINEAR_IF_EXISTS)
        fprintf(out, " if it exists");
    if (!reported)
        return;
    if (step->kind == LINEAR_GET || step->kind == LINEAR_ADD || step->kind == LINEAR_POP ||
        step->kind == LINEAR_CLAIM)
        fprintf(out, " -> %s", value != NULL ? value : "absent");
    if (step->kind == LINEAR_DELETE && step->found_known)
        fprintf(out, " -> %s", step->found ? "was there" : "was absent");
    if (step->kind != LINEAR_DELETE && value != NULL && step->revision != LINEAR_NOT_KNOWN)
        fprintf(out, " revision %" PRIu64, step->revision);
    if (step->kind != LINEAR_DELETE && value != NULL && step->version != LINEAR_NOT_KNOWN)
        fprintf(out, " version %" PRIu64, step->version);
}

static void print_op(const struct linear_history *history, const struct operation *op,
                     uint64_t horizon, FILE *out)
{
    bool reported = op->outcome == LINEAR_OK && op->end <= horizon;
    fprintf(out, "  %8" PRIu64 " ..", op->call);
    if (op->end <= horizon)
        fprintf(out, " %8" PRIu64, op->end);
    else
        fprintf(out, "     open");
    fprintf(out, "  process %" PRIu64 ":", op->process);
    for (uint32_t i = 0; i < op->n; i++) {
        if (op->n_if + op->n_else > 0 && i == op->n_if)
            fputs(" then", out);
        if (op->n_else > 0 && i == op->n - op->n_else)
            fputs(" else", out);
        print_step(history, &op->steps[i], reported, out);
    }
    if (reported && op->otherwise)
        fputs(" -> did `else`", out);
    if (op->outcome == LINEAR_CONDITION)
        fprintf(out, " -> condition failed at step %u", op->failed_step);
    if (op->outcome == LINEAR_CONDITION && op->failed_revision != LINEAR_NOT_KNOWN)
        fprintf(out, ", revision was %" PRIu64, op->failed_revision);
    if (op->outcome == LINEAR_UNKNOWN)
        fprintf(out, " -> unknown");
    fputc('\n', out);
}

static void print_state(const struct linear_history *history, const struct component *c,
                        const struct key_state *state, FILE *out)
{
    for (uint32_t i = 0; i < c->n_keys; i++) {
        const char *value =
            history_value(history, (struct value){ state[i].integer, state[i].value });
        fprintf(out, "  %s is %s", history->keys.text[c->keys[i]],
                value != NULL ? value : "absent");
        if (value != NULL && state[i].revision != LINEAR_NOT_KNOWN)
            fprintf(out, ", revision %" PRIu64, state[i].revision);
        if (value != NULL)
            fprintf(out, ", version %" PRIu64, state[i].version);
        fputc('\n', out);
    }
}

static void print_order(const struct linear_history *history, const struct component *c,
                        uint64_t horizon, const bool *skip, FILE *out)
{
    struct search_result result;
    struct key_state *state = memory_new_array(c->n_keys, sizeof *state);
    struct component reported = *c;
    reported.is_for_report = true;
    search(&reported, horizon, skip, &result);
    fprintf(out, "an order that gets furthest:\n");
    for (uint32_t i = 0; i + 1 < result.n_order; i++) {
        const struct operation *op = c->ops[result.order[i]];
        struct key_state *undo = memory_new_array(op->n, sizeof *undo);
        linear_apply(op, op->outcome == LINEAR_UNKNOWN || op->end > horizon, state, undo);
        free(undo);
        print_op(history, op, horizon, out);
    }
    fprintf(out, "after which\n");
    print_state(history, c, state, out);
    fprintf(out, "and this, which returned next, fits nowhere:\n");
    print_op(history, c->ops[result.order[result.n_order - 1]], horizon, out);
    free(result.order);
    free(state);
}

void report_bad(const struct linear_history *history, const struct component *c, FILE *out)
{
    uint64_t horizon = shortest_horizon(c);
    bool *skip = memory_new_array((size_t)c->n + 1, sizeof *skip);
    /* What changes nothing can be left out without making a good history bad. */
    for (uint32_t i = c->n; i-- > 0;) {
        if (changes_something(c->ops[i]))
            continue;
        skip[i] = true;
        skip[i] = verdict_of(c, horizon, skip) == LINEAR_BAD;
    }
    fprintf(out, "not linearizable:");
    for (uint32_t i = 0; i < c->n_keys; i++)
        fprintf(out, " %s", history->keys.text[c->keys[i]]);
    fprintf(out, "\nno order explains these operations (call .. return):\n");
    for (uint32_t i = 0; i < c->n; i++)
        if (!skip[i] && c->ops[i]->call <= horizon)
            print_op(history, c->ops[i], horizon, out);
    print_order(history, c, horizon, skip, out);
    free(skip);
}
