/* http_worker.h - the API server and its HTTP workers.
 *
 * A worker is one HTTP event loop: the node's main loop, or a thread of its own (--http-threads).
 * It owns its connections, its calls and its counters, and all handlers run on its thread.
 *
 * With --http-threads=2, workers[1] and workers[2] share the client port.  workers[0] runs on the
 * main loop, with the node, and serves only the raft port and the probe port.  Without threads it
 * serves all three. */
#ifndef API_HTTP_WORKER_H
#define API_HTTP_WORKER_H

#include "parameters.h"
#include "security/cross_origin.h"
#include "security/unprotected_calls.h"
#include "task_queue.h"

#include <holdfast/api.h>
#include <holdfast/budget.h>

struct call;
struct route;

enum route_class { CLASS_READ, CLASS_WRITE, CLASS_LIST, CLASS_BATCH, CLASS_OTHER, ROUTE_CLASSES };

enum { ROUTES_MAX = 64, STATUS_SLOTS = 24 };

/* Responses by route and status.  Two rows more: for requests that match no route, and for etcd's
 * API. */
enum { ROW_NONE, ROW_ETCD, OTHER_ROWS };
struct route_counts {
    uint64_t by_status[STATUS_SLOTS];
};

/* Calls of one of etcd's methods, by gRPC or through the gateway. */
enum { METHODS_MAX = 64, GRPC_CODES = 17 };
struct method_counts {
    uint64_t started, handled[GRPC_CODES];
    struct histogram latency;
};

enum { ETAG_TEXT_MAX = 28 };

/* The headers of one response, and the buffers for their values. */
struct reply_headers {
    struct http_header at[24];
    size_t n;
    char leader[ADDRESS_MAX + sizeof "https://"];
    char revision[21], retry_after[21], etag[ETAG_TEXT_MAX], staleness[32],
        trace[TRACE_PARENT_SIZE + 1];
};

/* What clients share (client_budgets.h).  Connections and their buffers belong to src/http. */
enum api_budget {
    BUDGET_MEMORY, /* bytes that handlers hold: watchers, decoded requests, gathered results */
    BUDGET_WATCHES,
    BUDGET_READS, /* from here on held only until a deadline, so no call has to give way */
    BUDGET_WRITES,
    BUDGET_LOGINS,
    API_BUDGETS
};

/* Requests that a secure default refuses, and a flag allows. */
enum default_refusal { REFUSAL_BROWSER, REFUSAL_DISCOVERY, REFUSAL_MONITORING, DEFAULT_REFUSALS };

struct worker {
    struct api *api;
    bool has_thread; /* it has a thread of its own */
    struct event_base *base;
    struct http_server *http;   /* NULL: no listener, only requests from api_handle */
    struct http_server *probes; /* the plain port for probes; or NULL */
    bool stopping;
    TAILQ_HEAD(call_list, call) calls; /* not answered yet */
    struct call_list streams;          /* to be ended when the server stops (call_on_stop) */
    struct event *give_way;            /* a timer, while a budget is overdrawn */
    uint64_t written;                  /* the latest revision that a write in that API returned */
    atomic_uint_fast64_t n_calls;      /* of `calls`; the main loop reads it, too */

    /* only with a thread */
    pthread_t thread;
    bool running;
    struct task_inbox inbox;
    struct task_outbox to_main;
    struct task_outbox from_main; /* the loop's end: to `inbox` */
    struct task stop, end;
    struct event *refresh; /* a timer, for `node` */

    struct node_status node; /* for responses that no operation precedes */
    bool refreshing;
    struct reply_headers error_headers;
    struct kv_op *ops; /* PROGRAM_OPS_MAX elements, scratch within one function */
    struct route_counts counts[ROUTES_MAX + 1];
    struct histogram latency[ROUTE_CLASSES];
    struct method_counts methods[METHODS_MAX];
    uint64_t errors[ERR_COUNT], rate_limited;
    unsigned slow_requests; /* since the last one that was logged */
    uint64_t slow_logged_ms;
    uint64_t refusal_due_ms[DEFAULT_REFUSALS]; /* when the next may be logged */
};

struct api {
    struct api_config config;
    struct event_base *base;
    struct node *node;        /* call.c alone uses it */
    struct identity identity; /* the node's */
    struct parameter_defaults defaults;
    atomic_uint slow_ms; /* log requests that take this long; 0: none */
    atomic_uint watch_progress_ms;
    struct hasher *hasher; /* NULL until a password is hashed */
    bool hasher_stopped;
    struct budget budgets[API_BUDGETS];
    struct budget buffers;      /* of the connections of all workers */
    struct {                    /* see "copying writes" in call.c */
        struct call_list calls; /* only the first call of each client is ready or submitted */
        struct call *due;
        bool is_submitting;
    } copying;
    struct browser_rules browsers;
    struct unprotected_calls unprotected;
    uint64_t started_ms;
    bool stopping;
    bool detached; /* from the node: no operation may begin any more */
    const struct route *routes;
    size_t n_routes;
    struct worker *workers; /* [0] on the node's loop, which also serves the raft port */
    unsigned n_workers;
    struct task_inbox inbox; /* what workers send to the node's loop */
};

/* On `base`, or with a thread of its own if that is NULL; does not listen or run yet.  False: out
 * of system resources. */
bool worker_init(struct worker *worker, struct api *api, struct event_base *base);
/* Listens: at the server's address, or where `port_owner` does (NULL: none). */
MUST_CHECK enum err worker_listen(struct worker *worker, const struct worker *port_owner,
                                  char *message);
/* Also listens for probes, without TLS. */
MUST_CHECK enum err worker_listen_probes(struct worker *worker, char *message);
bool worker_start(struct worker *worker); /* a worker's thread.  False: it could not be created */
/* No new requests; ends idle connections and streams.  From the node's loop. */
void worker_stop(struct worker *worker);
/* Stops a worker's thread once it has answered all completed ops; from then on its calls belong to
 * the caller's thread. */
void worker_join(struct worker *worker);
/* Answers open requests and closes the connections. */
void worker_fini(struct worker *worker);

#endif
