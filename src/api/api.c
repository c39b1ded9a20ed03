/* api.c - starts and stops the client APIs of a node.  It creates the HTTP workers.  It also orders
 * the steps of the shutdown so that no API call is left waiting for a node that has already been
 * freed. */
#include <api/api.h>

#include <api/client_budgets.h>
#include <api/http_worker.h>
#include <api/monitoring/ask_members.h>
#include <api/monitoring/call_accounting.h>
#include <api/monitoring/client_accounts.h>
#include <api/routes.h>
#include <api/security/password_hasher.h>
#include <api/status_push.h>
#include <api/task_queue.h>
#include <base/blob.h>
#include <base/budget.h>
#include <base/limits.h>
#include <base/panic.h>

#include <stdlib.h>

static enum err fail_to_start(const struct api *api, struct error_text *why)
{
    error_text_set(why, "cannot start %u HTTP threads", api->config.http_threads);
    return ERR_IO;
}

/* Creates and starts all workers.  workers[0] runs on the node's event loop, and listens on the
 * client port only if there are no HTTP threads.  Otherwise workers[1] opens that port, and the
 * later workers share it. */
static enum err start_workers(struct api *api, struct error_text *why)
{
    unsigned threads = api->config.http_threads;
    if (threads > 0 && !(task_inbox_init(&api->inbox, api->base) && status_push_start(api)))
        return fail_to_start(api, why);
    for (unsigned i = 0; i <= threads; i++) {
        struct worker *worker = &api->workers[i];
        api->n_workers++;
        if (!worker_init(worker, api, i == 0 ? api->base : NULL))
            return fail_to_start(api, why);
        if (i == 0 && threads > 0)
            continue;
        const struct worker *port_owner = i > 1 ? &api->workers[1] : NULL;
        enum err err = worker_listen(worker, port_owner, why);
        if (err != OK)
            return err;
    }
    if (api->config.probes_listen != NULL) {
        enum err err = worker_listen_probes(&api->workers[0], why);
        if (err != OK)
            return err;
    }
    for (unsigned i = 0; i <= threads; i++)
        if (!worker_start(&api->workers[i]))
            return fail_to_start(api, why);
    return OK;
}

enum err api_new(struct event_base *base, const struct api_config *config, struct node *node,
                 struct api **out, struct error_text *why)
{
    ASSERT(config->http_threads <= HTTP_THREADS_MAX);
    struct api *api = memory_new(sizeof *api);

    api->config = *config;
    if (config->request_size_max == 0)
        api->config.request_size_max = REQUEST_SIZE_DEFAULT;
    api->base = base;
    api->node = node;
    api->identity = *node_identity(node);
    api_reconfigure(api, config);
    api->defaults.redirect = config->redirect;
    api->browsers.own_addr = config->http_addr != NULL ? config->http_addr : "";
    api->browsers.hosts = config->allow_hosts != NULL ? config->allow_hosts : "";
    api->browsers.origins = config->allow_origins != NULL ? config->allow_origins : "";
    api->started_ms = config->now_ms(config->arg);
    api->routes = routes_all(&api->n_routes);
    budgets_init(api);
    accounting_start(api);
    pthread_mutex_init(&api->unprotected.lock, NULL);
    TAILQ_INIT(&api->copying.calls);
    api->workers = memory_new_array(config->http_threads + 1, sizeof *api->workers);
    enum err err = start_workers(api, why);
    if (err == OK)
        *out = api;
    else
        api_free(api);
    return err;
}

void api_reconfigure(struct api *api, const struct api_config *config)
{
    api->defaults.timeout_ms = config->default_timeout_ms;
    api->defaults.timeout_max_ms = config->max_timeout_ms;
    api->defaults.idempotency_window_ms = config->idempotency_window_ms;
    api->watch_progress_ms = config->watch_progress_ms;
    api->slow_ms = config->slow_ms;
}

void api_set_reload_refused(struct api *api, bool is_refused)
{
    api->is_reload_refused = is_refused;
}

void api_stop(struct api *api)
{
    if (api->stopping)
        return;
    api->stopping = true;
    for (unsigned i = 0; i < api->n_workers; i++)
        worker_stop(&api->workers[i]);
}

bool api_idle(struct api *api)
{
    uint64_t calls = 0;
    /* Between two of its pages, a stream has neither a request at the node nor bytes to send. */
    for (unsigned i = 0; i < api->n_workers; i++)
        calls += atomic_load_explicit(&api->workers[i].n_calls, memory_order_relaxed) +
                 atomic_load_explicit(&api->workers[i].n_streams, memory_order_relaxed);
    bool connection_buffers_are_empty = budget_used(&api->buffers) == 0;
    return calls == 0 && connection_buffers_are_empty;
}

void api_detach(struct api *api)
{
    hasher_stop(api);
    status_push_stop(api);
    for (unsigned i = 0; i < api->n_workers; i++)
        worker_join(&api->workers[i]);
    if (api->inbox.event != NULL)
        /* Submit any requests that the worker threads queued before they stopped. */
        task_inbox_run(&api->inbox);
    api->detached = true;
}

void api_free(struct api *api)
{
    if (api == NULL)
        return;
    if (!api->detached)
        api_detach(api);
    ask_members_stop(api);
    for (unsigned i = 0; i < api->n_workers; i++)
        worker_fini(&api->workers[i]);
    task_inbox_fini(&api->inbox);
    pthread_mutex_destroy(&api->unprotected.lock);
    client_accounts_free(api->accounts);
    free(api->workers);
    free(api);
}
