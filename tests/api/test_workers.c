/* test_workers.c - what the API's workers do between requests: they receive the node's status, and
 * end calls if a budget is exceeded. */
#include "tests/node/one_node.h"
#include "tests/support/test.h"

#include <admission/admission.h>
#include <api/call.h>
#include <api/evict_calls.h>
#include <api/http_worker.h>
#include <base/budget.h>
#include <base/config/values.h>
#include <base/error_text.h>

#include <event2/event.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

static struct cluster *cluster;
static struct rest rest;

/* Calls count against the budgets only if the server has an `admission`. */
static void use_budgets_without_threads(struct api_config *config)
{
    struct error_text why;
    ck_assert(admission_open(&(struct admission_config){ 0 }, &config->admission, &why));
    config->http_threads = 0;
}

static void start(void (*change)(struct api_config *config))
{
    cluster = one_node_new(NULL);
    struct rest_backend backend = one_node_backend(cluster);
    rest_init(&rest, &backend, change);
    rest_expect(rest_put(&rest, "/kv/k", "{\"value\":\"\"}"), 200);
}

static void tear_down(void)
{
    api_detach(rest.server);
    cluster_free(cluster);
    rest_fini(&rest);
    admission_close(rest.config.admission);
}

TEST_SETTINGS(.tear_down = tear_down);

static bool is_new_stream_open(void *previous)
{
    const struct call *call = TAILQ_LAST(&rest.server->workers[0].streams, call_list);
    return call != previous && call->reserved[BUDGET_MEMORY] > 0;
}

static bool holds_a_watch(void *unused)
{
    (void)unused;
    return budget_victim(&rest.server->budgets[BUDGET_WATCHES]).held > 0;
}

/* Opens an etcd Watch stream on a new connection, and returns the stream's call. */
static struct call *open_stream(const char *body)
{
    struct call_list *streams = &rest.server->workers[0].streams;
    struct call *previous = TAILQ_LAST(streams, call_list);
    rest_begin(&rest, "POST", "/v3/watch", NULL, slice_text(body));
    rest_until(&rest, is_new_stream_open, previous);
    return TAILQ_LAST(streams, call_list);
}

TEST(too_many_watches_do_not_end_a_stream_that_has_none)
{
    char *refused;
    start(use_budgets_without_threads);
    struct call *watching = open_stream("{\"create_request\":{\"key\":\"aw==\"}}");
    rest_until(&rest, holds_a_watch, NULL);
    int first_connection = rest.fd;
    rest.fd = -1;
    /* The node refuses this watch for its revision, but the long key makes the stream hold memory.
     */
    ck_assert_int_gt(
        asprintf(&refused, "{\"create_request\":{\"key\":\"%016000d\",\"start_revision\":-1}}", 0),
        0);
    struct call *without_watches = open_stream(refused);
    free(refused);

    /* The streams' client takes the whole budget, and then another client asks for one watch. */
    struct budget *budget = &rest.server->budgets[BUDGET_WATCHES];
    budget_add(budget, watching->client_key, (int64_t)budget->limit);
    ck_assert(budget_allows(budget, watching->client_key ^ 2, 1));
    evict_calls(-1, 0, &rest.server->workers[0]);
    ck_assert(!without_watches->is_evicted);
    ck_assert(watching->is_evicted);
    budget_add(budget, watching->client_key, -(int64_t)budget->limit);
    close(first_connection);
}
