/* client_budgets.c - sets the limits (budgets) on the resources that clients share, and counts how
 * much of each resource a call holds.  A budget limits the total for all clients, across all HTTP
 * workers.
 *
 * One greedy client must not be able to fill the node's request queues.  So the budgets for reads,
 * writes and watches are smaller than those queues.  The spare space is for clients that hold much
 * less than the greediest one: they may overdraw the budget by a margin (budget.h). */
#include <api/client_budgets.h>

#include <admission/admission.h>
#include <admission/client_rates.h>
#include <base/blob.h>
#include <base/budget.h>
#include <base/limits.h>
#include <base/os/memory_limit.h>
#include <http/http.h>
#include <node/op.h>

#include <event2/event.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <sys/param.h>

void budgets_init(struct api *api)
{
    uint64_t bytes = memory_budget(HTTP_BUFFERED_MAX);
    uint64_t largest_request = REQUEST_BODY_MAX(api->config.request_size_max) + REQUEST_HEADERS_MAX;
    budget_init(&api->buffers, MAX(bytes, largest_request));
    budget_init(&api->budgets[BUDGET_MEMORY], bytes);
    budget_init(&api->budgets[BUDGET_READS], BUDGET_LIMIT_FOR(READS_MAX));
    budget_init(&api->budgets[BUDGET_WATCHES], BUDGET_LIMIT_FOR(WATCHES_MAX));
    budget_init(&api->budgets[BUDGET_WRITES], BUDGET_LIMIT_FOR(memory_budget(PROPOSALS_BYTES_MAX)));
    budget_init(&api->budgets[BUDGET_LOGINS], BUDGET_LIMIT_FOR(LOGINS_MAX));
    if (api->config.admission == NULL)
        return;
    api->buffers.teams = client_rates_teams(admission_rates(api->config.admission));
    for (int i = 0; i < API_BUDGETS; i++)
        api->budgets[i].teams = api->buffers.teams;
}

void call_name_limit(struct call *call, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    vsnprintf(call->limit.text, sizeof call->limit.text, format, args);
    va_end(args);
}

struct limit_name budgets_buffer_limit(const struct api *api)
{
    struct limit_name name;
    snprintf(name.text, sizeof name.text,
             "a fair share of %" PRIu64 " bytes of large requests and responses",
             api->buffers.limit);
    return name;
}

void call_name_buffer_limit(struct call *call)
{
    call->limit = budgets_buffer_limit(call->worker->api);
}

void budgets_record_overload(struct call *call, enum api_budget which)
{
    static const enum overload limits[API_BUDGETS] = {
        [BUDGET_MEMORY] = OVERLOAD_MEMORY,   [BUDGET_READS] = OVERLOAD_READS,
        [BUDGET_WATCHES] = OVERLOAD_WATCHES, [BUDGET_WRITES] = OVERLOAD_WRITES,
        [BUDGET_LOGINS] = OVERLOAD_LOGINS,
    };
    static const char *const units[API_BUDGETS] = {
        [BUDGET_MEMORY] = "bytes for watchers and results",
        [BUDGET_READS] = "waiting reads",
        [BUDGET_WATCHES] = "watches and waiting requests",
        [BUDGET_WRITES] = "bytes of waiting writes",
        [BUDGET_LOGINS] = "waiting logins",
    };
    overload_record(limits[which]);
    call_name_limit(call, "a fair share of %" PRIu64 " %s", call->worker->api->budgets[which].limit,
                    units[which]);
}

bool budgets_need_eviction(struct api *api)
{
    return budget_excess(&api->budgets[BUDGET_MEMORY]) > 0 ||
           budget_excess(&api->budgets[BUDGET_WATCHES]) > 0;
}

void budgets_check(struct worker *worker)
{
    if (budgets_need_eviction(worker->api) && !evtimer_pending(worker->eviction_timer, NULL))
        evtimer_add(worker->eviction_timer,
                    &(struct timeval){ .tv_usec = EVICTION_DELAY_MS * 1000 });
}

/* ---- What each call holds */

void call_set_client(struct call *call)
{
    struct api *api = call->worker->api;
    uint64_t client = admission_client_key(api->config.admission, &call->op.credential,
                                           http_request_address_client(call->http));
    for (int i = 0; i < API_BUDGETS && call->has_client; i++)
        budget_move(&api->budgets[i], call->client_key, client, call->reserved[i]);
    call->client_key = client;
    call->has_client = true;
    http_request_set_client(call->http, client);
}

bool call_reserve(struct call *call, enum api_budget which, uint64_t amount)
{
    struct budget *budget = &call->worker->api->budgets[which];
    bool allowed = budget_allows(budget, call->client_key, amount);
    budget_add(budget, call->client_key, (int64_t)amount);
    call->reserved[which] += amount;
    if (which <= BUDGET_WATCHES)
        budgets_check(call->worker);
    return allowed;
}

void call_release(struct call *call, enum api_budget which, uint64_t amount)
{
    /* Do not touch `call->worker` if there is nothing to release.  At shutdown, call_end can get
     * here with an `amount` of 0 after the worker has been freed. */
    if (amount == 0)
        return;
    call->reserved[which] -= amount;
    budget_add(&call->worker->api->budgets[which], call->client_key, -(int64_t)amount);
}

/* Returns how much of BUDGET_WRITES the call's write takes.  The node limits both the number of
 * waiting writes and their total bytes.  To enforce both limits with one budget, every write counts
 * as at least `min_cost` bytes: the byte limit divided by the maximum number of writes. */
static uint64_t cost_of_write(const struct call *call)
{
    const struct blob *command = call->op.write.command;
    uint64_t min_cost = memory_budget(PROPOSALS_BYTES_MAX) / PROPOSALS_MAX;
    uint64_t max_cost = call->worker->api->budgets[BUDGET_WRITES].limit;
    return MIN(MAX(command != NULL ? command->size : 0, min_cost), max_cost);
}

static bool reserve_or_record_overload(struct call *call, enum api_budget which, uint64_t amount)
{
    if (call_reserve(call, which, amount))
        return true;
    budgets_record_overload(call, which);
    return false;
}

bool call_reserve_op(struct call *call)
{
    const struct op *op = &call->op;
    enum api_budget which;
    if (!call->has_client)
        return true;
    if (op_waits_for_change(op) || op_waits_for_condition(op))
        which = BUDGET_WATCHES;
    else if (op_is_write(op))
        which = BUDGET_WRITES;
    else if (op_is_read(op) || op->type == OP_DEFRAG)
        which = BUDGET_READS;
    else
        return true;
    if (which == BUDGET_WATCHES && call->is_evicted)
        return false;
    if (!reserve_or_record_overload(call, which, which == BUDGET_WRITES ? cost_of_write(call) : 1))
        return false;
    if (!op_waits_for_condition(op))
        return true;
    /* A write can wait for minutes until its condition is true.  Its command stays in memory all
     * that time, so charge the command to the memory budget. */
    return reserve_or_record_overload(call, BUDGET_MEMORY, op->write.command->size);
}

void call_release_op(struct call *call)
{
    if (op_waits_for_condition(&call->op))
        call_release(call, BUDGET_MEMORY, call->reserved[BUDGET_MEMORY]);
    call_release(call, BUDGET_READS, call->reserved[BUDGET_READS]);
    call_release(call, BUDGET_WATCHES, call->reserved[BUDGET_WATCHES]);
    call_release(call, BUDGET_WRITES, call->reserved[BUDGET_WRITES]);
}
