/* client_budgets.c - the budgets of all HTTP workers, and what each call holds of them.
 *
 * The node refuses operations when its queues are full, whichever client they are for.  The budgets
 * for operations end below those limits, so the node still has space for the smaller holders. */
#include "client_budgets.h"

#include <holdfast/memory_limit.h>
#include <holdfast/overload.h>

#include <event2/event.h>
#include <sys/param.h>

static struct budget *budget_below(uint64_t node_limit)
{
    return budget_new(node_limit / 4 * 3, node_limit);
}

void budgets_init(struct api *api)
{
    uint64_t bytes = memory_budget(HTTP_BUFFERED_MAX);
    api->budgets[BUDGET_MEMORY] = budget_new(bytes, bytes / 2 * 3);
    api->budgets[BUDGET_READS] = budget_below(READS_MAX);
    api->budgets[BUDGET_WATCHES] = budget_below(WATCHES_MAX);
    api->budgets[BUDGET_WRITES] = budget_below(memory_budget(PROPOSALS_BYTES_MAX));
    api->budgets[BUDGET_LOGINS] = budget_below(LOGINS_MAX);
    api->budgets[BUDGET_ANONYMOUS] = budget_below(ANONYMOUS_STREAMS_MAX);
}

void budgets_fini(struct api *api)
{
    for (int i = 0; i < API_BUDGETS; i++)
        budget_free(api->budgets[i]);
}

void budgets_record(enum api_budget which)
{
    static const enum overload limits[API_BUDGETS] = {
        [BUDGET_MEMORY] = OVERLOAD_MEMORY,   [BUDGET_READS] = OVERLOAD_READS,
        [BUDGET_WATCHES] = OVERLOAD_WATCHES, [BUDGET_WRITES] = OVERLOAD_WRITES,
        [BUDGET_LOGINS] = OVERLOAD_LOGINS,
    };
    overload_record(limits[which]);
}

static void check(struct worker *worker, enum api_budget which)
{
    struct budget_excess excess;
    if (budget_is_overdrawn(worker->api->budgets[which], &excess) &&
        !evtimer_pending(worker->give_way, NULL))
        evtimer_add(worker->give_way, &(struct timeval){ .tv_usec = GIVE_WAY_MS * 1000 });
}

/* The other budgets are held only until a deadline. */
void budgets_check(struct worker *worker)
{
    check(worker, BUDGET_MEMORY);
    check(worker, BUDGET_WATCHES);
}

/* ---- calls */

bool call_hold(struct call *call, enum api_budget which, uint64_t amount)
{
    struct budget *budget = call->worker->api->budgets[which];
    bool allowed = budget_allows(budget, call->client_key, amount);
    budget_add(budget, call->client_key, amount);
    call->held[which] += amount;
    if (which == BUDGET_MEMORY || which == BUDGET_WATCHES)
        check(call->worker, which);
    return allowed;
}

void call_release(struct call *call, enum api_budget which, uint64_t amount)
{
    if (amount == 0) /* the server may be gone */
        return;
    call->held[which] -= amount;
    budget_remove(call->worker->api->budgets[which], call->client_key, amount);
}

/* One amount for both of the node's limits, on the number of writes and on their bytes. */
static uint64_t cost_of_write(const struct call *call)
{
    const struct blob *command = call->op.write.command;
    uint64_t least = memory_budget(PROPOSALS_BYTES_MAX) / PROPOSALS_MAX;
    uint64_t most = budget_limit(call->worker->api->budgets[BUDGET_WRITES]);
    return MIN(MAX(command != NULL ? command->size : 0, least), most);
}

bool call_hold_op(struct call *call)
{
    const struct op *op = &call->op;
    enum api_budget which = op->type == OP_WATCH ? BUDGET_WATCHES
                            : op_is_write(op)    ? BUDGET_WRITES
                                                 : BUDGET_READS;
    if (!call->has_client || (which == BUDGET_READS && !op_is_read(op)))
        return true;
    if (which == BUDGET_WATCHES && call->gives_way)
        return false;
    if (call_hold(call, which, which == BUDGET_WRITES ? cost_of_write(call) : 1))
        return true;
    budgets_record(which);
    return false;
}

void call_release_op(struct call *call)
{
    call_release(call, BUDGET_READS, call->held[BUDGET_READS]);
    call_release(call, BUDGET_WATCHES, call->held[BUDGET_WATCHES]);
    call_release(call, BUDGET_WRITES, call->held[BUDGET_WRITES]);
}

void call_release_all(struct call *call)
{
    for (enum api_budget which = 0; which < API_BUDGETS; which++)
        call_release(call, which, call->held[which]);
}
