/* batch_command.c - `holdfast batch`: several operations in one atomic request. */
#include "operations.h"

#include <stdlib.h>

struct batch {
    struct holdfast_op ops[BATCH_OPS_MAX];
    struct holdfast_op_extras extras[BATCH_OPS_MAX];
    size_t n;
    bool percent;
};

/* A line holds one operation; the arguments may hold any number. */
static bool add(void *arg, int n, char **words, bool is_line)
{
    struct batch *batch = arg;
    size_t before = batch->n;
    for (int i = 0, taken; i < n; i += taken) {
        if (batch->n == BATCH_OPS_MAX) {
            usage_error("a batch has at most %d operations", BATCH_OPS_MAX);
            return false;
        }
        taken = operation_read(n - i, words + i, "in a batch", batch->percent,
                               &batch->ops[batch->n], &batch->extras[batch->n]);
        if (taken > 0 && is_line && taken < n)
            usage_error("one operation per line: unexpected \"%.100s\"", words[taken]);
        if (taken == 0 || (is_line && taken < n)) {
            batch->n = before;
            return false;
        }
        batch->n++;
    }
    return true;
}

static int send_ops(struct session *session, const struct client_flags *flags, void *arg)
{
    const struct batch *batch = arg;
    if (batch->n == 0)
        return usage_error("the batch is empty; write it like: holdfast batch set a 1 get b");
    return client_show(session, flags,
                       holdfast_batch(session->db, batch->ops, batch->n, &session->call),
                       operations_print);
}

static int send_json(struct session *session, const struct client_flags *flags,
                     struct holdfast_bytes json)
{
    return client_show(session, flags, holdfast_batch_json(session->db, json, &session->call),
                       operations_print);
}

int client_batch(struct session *session, const struct client_flags *flags, int argc, char **argv)
{
    struct batch *batch = calloc(1, sizeof *batch);
    if (batch == NULL)
        return usage_error("out of memory");
    batch->percent = flags->percent;
    struct operations operations = { .name = "batch",
                                     .syntax = "one operation per line: set KEY VALUE, get KEY, "
                                               "delete KEY, add KEY NUMBER",
                                     .add = add,
                                     .send = send_ops,
                                     .send_json = send_json,
                                     .arg = batch };
    int status = operations_run(session, flags, &operations, argc, argv);
    free(batch);
    return status;
}
