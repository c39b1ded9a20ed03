/* evict_calls.c - when clients exceed their shared budget, ends calls of the client that uses the
 * most, so that the others get their share.
 *
 * The budgets for memory and for watches are shared by all clients (budget.h).  A client that holds
 * little is served even if that takes the total over the limit.  The client that holds the most
 * must then give up the excess.
 *
 * That client's calls are spread over the worker threads, so each worker ends the same fraction of
 * them, the newest first.  For example, if the excess is a tenth of what the client holds, each
 * worker ends a tenth of the client's calls.  A timer repeats this until the budget is within its
 * limit. */
#include <api/evict_calls.h>

#include <api/call.h>
#include <api/client_budgets.h>
#include <api/etcd/rpc.h>
#include <api/etcd/rpc_stream.h>
#include <api/http_worker.h>
#include <api/problem.h>
#include <base/budget.h>
#include <node/op.h>

static bool is_etcd_stream(const struct call *call)
{
    return call->rpc != NULL && call->stop != NULL;
}

/* Returns true if the call belongs to `client`, and ending it may free some of the budget `which`
 * (memory or watches). */
static bool can_free(const struct call *call, enum api_budget which, uint64_t client)
{
    if (call->client_key != client || call->is_evicted)
        return false;
    /* Each watch of an etcd stream runs in a child call, so call->reserved does not count the
     * stream's watches.  stream_has_watches checks the child calls instead. */
    if (is_etcd_stream(call))
        return which == BUDGET_WATCHES ? stream_has_watches(call) : call->reserved[which] > 0;
    const struct op *op = &call->op;
    return call->reserved[which] > 0 &&
           (op_waits_for_change(op) || op_is_read(op) || op_waits_for_condition(op));
}

/* Makes the call end soon.  The call is not freed yet, so it is safe to use this function while
 * iterating over a list of calls. */
static void end_soon(struct call *call)
{
    struct problem problem;
    call->is_evicted = true;
    if (is_etcd_stream(call))
        stream_wind_down(call, rpc_limit_error(call, &problem));
    else
        atomic_store_explicit(&call->op.cancelled, true, memory_order_relaxed);
}

static void evict_from_list(struct worker *worker, struct call_list *calls, enum api_budget which)
{
    struct budget *budget = &worker->api->budgets[which];
    if (budget_excess(budget) == 0)
        return;
    struct budget_victim victim = budget_victim(budget);
    struct call *call;
    uint64_t n_candidates = 0;
    if (victim.excess == 0)
        return;
    TAILQ_FOREACH (call, calls, link)
        if (can_free(call, which, victim.client))
            n_candidates++;
    /* Round up, so that even a small excess ends at least one call. */
    uint64_t n_to_end = (n_candidates * victim.excess + victim.held - 1) / victim.held;
    TAILQ_FOREACH_REVERSE(call, calls, call_list, link)
    {
        if (n_to_end == 0)
            return;
        if (!can_free(call, which, victim.client))
            continue;
        budgets_record_overload(call, which);
        end_soon(call);
        n_to_end--;
    }
}

void evict_calls(int fd, short what, void *arg)
{
    struct worker *worker = arg;
    (void)fd, (void)what;
    for (enum api_budget which = BUDGET_MEMORY; which <= BUDGET_WATCHES; which++) {
        evict_from_list(worker, &worker->streams, which);
        evict_from_list(worker, &worker->calls, which);
    }
    budgets_check(worker);
}
