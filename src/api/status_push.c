/* status_push.c - sends the node's status to the HTTP threads when it changes (status_push.h). */
#include <api/status_push.h>

#include <api/client_budgets.h>
#include <api/http_worker.h>

#include <event2/event.h>
#include <string.h>

enum { CHECK_INTERVAL_MS = 50 };

/* Copies `status`, and clears the fields that change all the time even on an idle node. */
static void without_clocks(const struct node_status *status, struct node_status *out)
{
    memcpy(out, status, sizeof *out);
    out->wall_ms = out->clock_ms = 0;
    out->leader_silence_ms = out->backup_lag_ms = out->fewer_copies_ms = 0;
    out->majority_round_trip_us = 0;
    out->clock_ahead_ms = 0;
}

/* A difference in the structs' padding would only cause a needless wake-up. */
static bool has_changed(const struct node_status *before, const struct node_status *now)
{
    struct node_status a, b;
    without_clocks(before, &a);
    without_clocks(now, &b);
    return memcmp(&a, &b, sizeof a) != 0;
}

/* Runs on the HTTP thread. */
static void on_pushed(struct task *task)
{
    struct worker *worker =
        (struct worker *)(void *)((char *)task - offsetof(struct worker, status_push.task));
    worker->cached_status = worker->status_push.status;
    atomic_store(&worker->status_push.is_in_flight, false);
    budgets_check(worker);
}

static void on_check(int fd, short what, void *arg)
{
    struct api *api = arg;
    struct node_status status;
    (void)fd, (void)what;
    node_status(api->node, &status);
    /* All workers share the budgets for memory and for watches.  A request on one worker can exceed
     * a budget, and another worker may then have to end some of its calls to get below the limit.
     * So while a budget is exceeded, push even an unchanged status: the push wakes each worker,
     * which then checks the budgets. */
    bool must_evict = budgets_need_eviction(api);
    for (unsigned i = 1; i < api->n_workers; i++) {
        struct status_push *push = &api->workers[i].status_push;
        bool is_due = must_evict || push->is_superseded || has_changed(&push->status, &status);
        if (!is_due || atomic_load(&push->is_in_flight))
            continue;
        memcpy(&push->status, &status, sizeof status);
        push->is_superseded = false;
        atomic_store(&push->is_in_flight, true);
        push->task.run = on_pushed;
        task_outbox_put(&api->workers[i].from_main, &push->task);
    }
}

bool status_push_start(struct api *api)
{
    const struct timeval interval = { 0, CHECK_INTERVAL_MS * 1000 };
    api->status_check = event_new(api->base, -1, EV_PERSIST, on_check, api);
    return api->status_check != NULL && event_add(api->status_check, &interval) == 0;
}

void status_push_stop(struct api *api)
{
    if (api->status_check != NULL)
        event_free(api->status_check);
    api->status_check = NULL;
}
