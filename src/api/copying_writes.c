/* copying_writes.c - the queue of writes that copy stored values. */
#include "copying_writes.h"

#include <holdfast/admission.h>

bool copying_is_metered(const struct call *call)
{
    const struct op *op = &call->op;
    struct command command;
    if (!call->is_metered || op->type != OP_WRITE || op->write.command == NULL ||
        !admission_limits_bytes(call->worker->api->config.admission) ||
        command_decode(blob_slice(op->write.command), call->worker->ops, &command) != OK)
        return false;
    for (uint32_t i = 0; i < command.n; i++) {
        const struct kv_op *step = &command.ops[i];
        if (step->keep_value || (step->type == KV_REVERT && !step->dry_run))
            return true;
    }
    return false;
}

static struct call *first_of_client(struct api *api, uint64_t client_key)
{
    struct call *call;
    TAILQ_FOREACH (call, &api->copying.calls, copying.link)
        if (call->client_key == client_key)
            break;
    return call;
}

static void make_due(struct api *api, struct call *call)
{
    call->copying.next_due = api->copying.due;
    api->copying.due = call;
}

void copying_begin(struct call *call)
{
    struct api *api = call->worker->api;
    TAILQ_INSERT_TAIL(&api->copying.calls, call, copying.link);
    if (first_of_client(api, call->client_key) == call)
        make_due(api, call);
}

static uint64_t copied_bytes(const struct command_result *result)
{
    uint64_t bytes = 0;
    if (result == NULL || result->err != OK || result->replayed)
        return 0;
    for (uint32_t i = 0; i < result->n; i++)
        bytes += result->results[i].put_bytes;
    return bytes;
}

void copying_end(struct call *call, uint64_t now_ms)
{
    struct api *api = call->worker->api;
    admission_charge(api->config.admission, call->client_key,
                     copied_bytes(op_write_result(&call->op)), now_ms);
    TAILQ_REMOVE(&api->copying.calls, call, copying.link);
    struct call *next = first_of_client(api, call->client_key);
    if (next != NULL)
        make_due(api, next);
}

struct call *copying_next(struct api *api)
{
    struct call *call = api->copying.due;
    if (call != NULL)
        api->copying.due = call->copying.next_due;
    return call;
}
