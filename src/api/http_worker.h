/* http_worker.h - the state of the API server (struct api) and of its HTTP workers.
 *
 * A worker is one event loop that serves HTTP: either the node's main loop, or a thread of its own
 * (--http-threads).  A worker owns its connections, the requests that arrive on them, and its
 * counters.  The handlers of those requests run on the worker's thread.
 *
 * With --http-threads=2, workers[1] and workers[2] share the client port.  workers[0] runs on the
 * main loop, with the node, and serves only the raft port and the probe port.  Without HTTP
 * threads, workers[0] serves all three ports. */
#ifndef API_HTTP_WORKER_H
#define API_HTTP_WORKER_H

#include <api/api.h>
#include <api/parameters.h>
#include <api/security/cross_origin.h>
#include <api/security/unprotected_calls.h>
#include <api/status_push.h>
#include <api/task_queue.h>
#include <base/budget.h>
#include <base/err.h>
#include <base/error_text.h>
#include <base/histogram.h>
#include <base/limits.h>
#include <http/http.h>
#include <node/node.h>
#include <storage/directory_identity.h>
#include <trace/trace.h>
#include <wire/command/command_program.h>

struct call;
struct route;

/* The kinds of request for which the metrics keep separate latency histograms. */
enum route_class { CLASS_READ, CLASS_WRITE, CLASS_LIST, CLASS_BATCH, CLASS_OTHER, ROUTE_CLASSES };

/* The requests of one class, by their verdicts (call_verdict.h). */
struct class_counts {
    struct histogram latency; /* Includes the requests that have failed. */
    uint64_t failed;
};

enum { ROUTES_MAX = 80, STATUS_SLOTS = 24 };

/* A worker counts its responses in an array of struct route_counts.  Each REST route has one row,
 * and two more rows follow:
 *   n_routes + ROW_NONE   requests that match no route
 *   n_routes + ROW_ETCD   all of etcd's API */
enum { ROW_NONE, ROW_ETCD, OTHER_ROWS };
struct route_counts {
    uint64_t by_status[STATUS_SLOTS];
};

enum { METHODS_MAX = 64, GRPC_CODES = 17 };

/* The metrics of one method of etcd's API.  They include calls through the JSON gateway. */
struct method_counts {
    uint64_t started;
    uint64_t handled[GRPC_CODES]; /* The completed calls, indexed by gRPC status code. */
    struct histogram latency;
};

enum { ETAG_TEXT_MAX = 28 };

/* The headers of one response.  The values in `at` may point into this struct's own char arrays. */
struct reply_headers {
    struct http_header at[24];
    size_t n;
    char leader[ADDRESS_MAX + sizeof "https://"];
    char revision[21], retry_after[21], etag[ETAG_TEXT_MAX], staleness[32],
        trace[TRACE_PARENT_SIZE + 1];
};

/* The resources that all clients share.  Each has a budget that keeps one client from using it up
 * (client_budgets.h).  Connections and their buffers have budgets of their own, in src/http. */
enum api_budget {
    /* The memory, in bytes, that handlers use for watchers, decoded requests and collected
     * results. */
    BUDGET_MEMORY,
    BUDGET_WATCHES,
    /* When one of the next three budgets is exceeded, new requests are refused, but requests in
     * progress are not aborted, as they are for memory and watches.  Reads, writes and logins have
     * deadlines, so they soon end by themselves. */
    BUDGET_READS,
    BUDGET_WRITES,
    BUDGET_LOGINS,
    API_BUDGETS
};

/* The kinds of request that are refused by default for security, but that a command-line flag can
 * allow.  When the node refuses such a request, it logs a warning that names the flag. */
enum default_refusal { REFUSAL_BROWSER, REFUSAL_DISCOVERY, REFUSAL_MONITORING, DEFAULT_REFUSALS };

struct worker {
    struct api *api;
    bool has_thread; /* False if the worker runs on the node's event loop. */
    struct event_base *base;
    /* The server on the client port.  NULL if this worker does not listen there. */
    struct http_server *http;
    struct http_server *probes; /* The server on the plain port for health probes, or NULL. */
    bool stopping;
    TAILQ_HEAD(call_list, call) calls; /* The requests that await their response. */
    /* The requests with a streaming response, which must be ended at shutdown (call_on_stop). */
    struct call_list streams;
    /* This timer runs while all clients together exceed the limit on memory or on watches.  When it
     * fires, it ends requests of the client that uses the most (evict_calls.c). */
    struct event *eviction_timer;
    /* The lengths of `calls` and `streams`.  They are atomic because api_idle reads them on the
     * node's thread. */
    atomic_uint_fast64_t n_calls, n_streams;

    /* The fields from here to `status_push` are used only if the worker has a thread of its own. */
    pthread_t thread;
    bool running;
    struct task_inbox inbox;
    struct task_outbox to_main;
    /* Collects the tasks that the node's thread sends to this worker's `inbox`.  Only the node's
     * thread uses this outbox. */
    struct task_outbox from_main;
    struct task stop, end;
    struct status_push status_push; /* Keeps `cached_status` up to date. */

    /* A cached copy of the node's status, for the headers of responses that are sent without asking
     * the node. */
    struct node_status cached_status;
    bool refreshing;
    struct reply_headers error_headers;
    /* Scratch space for PROGRAM_OPS_MAX key-value operations, to parse or decode a command.  All
     * calls of the worker share it, so do not keep its content across callbacks. */
    struct kv_op *ops;
    struct route_counts counts[ROUTES_MAX + 1];
    struct class_counts classes[ROUTE_CLASSES];
    struct method_counts methods[METHODS_MAX];
    uint64_t errors[ERR_COUNT], rate_limited;
    /* How often this worker has encoded changes for watches.  Reusing an encoding does not count.
     */
    uint64_t watch_encodings;
    unsigned slow_requests; /* The number of slow requests since the last log line about them. */
    uint64_t slow_logged_ms;
    /* The earliest time at which to log the next warning about a refused request, for each kind of
     * request that is refused unless a command-line flag allows it. */
    uint64_t next_refusal_log_ms[DEFAULT_REFUSALS];
};

struct api {
    struct api_config config;
    struct event_base *base;
    /* Only call.c submits requests to the node.  status_push.c reads the node's status, and does
     * so on the node's thread.  Other files call only the node's thread-safe getters. */
    struct node *node;
    struct identity identity; /* A copy of the node's identity, which any thread may read. */
    struct parameter_defaults defaults;
    atomic_uint slow_ms; /* Requests that take at least this long are logged.  0 turns that off. */
    atomic_uint watch_progress_ms;
    atomic_bool is_reload_refused;
    /* Hashes passwords in the background.  NULL until the first password is hashed. */
    struct hasher *hasher;
    bool hasher_stopped;
    struct budget budgets[API_BUDGETS];
    /* The budget for the request and response buffers of all workers' connections. */
    struct budget buffers;
    /* The queue of writes that copy values within the store, such as a revert.  Under a limit on
     * bytes per second, each client's copying writes run one at a time (call.c). */
    struct {
        /* All waiting and running writes, in order of arrival.  A write may run only if no earlier
         * write of the same client is in this list. */
        struct call_list calls;
        /* A linked list of the queued writes that may now run, but have not been submitted to the
         * node yet. */
        struct call *ready;
        bool is_submitting;
    } copying;
    struct client_accounts *accounts;
    struct member_round *member_rounds; /* A list, which belongs to ask_members.c. */
    struct browser_rules browsers;
    struct unprotected_calls unprotected;
    uint64_t started_ms;
    bool stopping;
    /* Set by api_detach.  The node may have been freed, so nothing may be submitted to it any
     * more. */
    bool detached;
    const struct route *routes;
    size_t n_routes;
    /* workers[0] runs on the node's event loop, and each of the others has a thread. */
    struct worker *workers;
    unsigned n_workers;
    struct task_inbox inbox; /* Receives the tasks that worker threads send to the node's thread. */
    /* A periodic timer that sends the node's status to the HTTP threads if it has changed
     * (status_push.h).  NULL if there are no HTTP threads. */
    struct event *status_check;
};

/* Initialises a worker that runs on the event loop `base`.  If `base` is NULL, the worker gets its
 * own loop, for a thread of its own.  The worker does not listen or run yet.  Returns false if the
 * system is out of resources. */
bool worker_init(struct worker *worker, struct api *api, struct event_base *base);
/* Makes the worker listen on the client port.  The first worker passes NULL as `port_owner`, and
 * opens the port.  Later workers pass that first worker, and share its port. */
MUST_CHECK enum err worker_listen(struct worker *worker, const struct worker *port_owner,
                                  struct error_text *why);
/* Makes the worker listen on the port for health probes, which has no TLS. */
MUST_CHECK enum err worker_listen_probes(struct worker *worker, struct error_text *why);
/* Starts the worker's thread, if it has one.  Returns false if the thread cannot be created. */
bool worker_start(struct worker *worker);
/* Makes the worker refuse new requests, and end its idle connections and streams.  Call only on the
 * node's thread. */
void worker_stop(struct worker *worker);
/* Lets the worker's thread answer the requests that the node has completed, and then waits for that
 * thread to exit.  From then on, the thread that called this function owns the worker's remaining
 * requests. */
void worker_join(struct worker *worker);
/* Fails the worker's open requests with ERR_SHUTTING_DOWN, closes its connections and frees its
 * resources. */
void worker_fini(struct worker *worker);

#endif
