/* api.h - the server for the client APIs of one node: REST (holdfast-api(7)) and etcd's API
 * (docs/etcd/index.md).
 *
 * The server turns HTTP requests into requests to the node (op.h), and their results into
 * responses.  It may start HTTP threads of its own.
 *
 * The functions below must be called on the thread of the node's event loop. */
#ifndef API_API_H
#define API_API_H

#include <admission/admission.h>
#include <base/err.h>
#include <base/error_text.h>
#include <node/node.h>
#include <node/op.h>
#include <peer/peer.h>
#include <trace/trace.h>

#include <cjson/cJSON.h>

struct event_base;
struct tls;

/* What a reload of the configuration did.  `changed` lists the options that took effect, and
 * `needs_restart` the options whose new value only a restart applies.  Commas separate the
 * names. */
struct reloaded {
    char changed[1024], needs_restart[1024];
    char files[256]; /* The options whose certificate or key files were read again. */
    /* A message that says which files cannot be used, now or at the next start, and why.  Empty if
     * nothing was refused. */
    char refused[1600];
};
/* Adds "WHAT: why" to reloaded->refused. */
void reloaded_add_refusal(struct reloaded *reloaded, const char *what,
                          const struct error_text *why);
/* Reloads the configuration, on the node's thread.  If it fails, it changes nothing, writes the
 * reason to `why` and returns false. */
typedef bool api_reload_fn(void *arg, struct reloaded *out, struct error_text *why);

struct api_config {
    const char *listen; /* The address of the client port, as host:port. */
    /* If true, /version and etcd's member list are served without authentication. */
    bool open_discovery;
    /* If true, a follower by default redirects clients to the leader (307) instead of forwarding
     * their requests. */
    bool redirect;
    /* The timeout of a request without ?timeout=, and the highest timeout that a request may ask
     * for. */
    uint32_t default_timeout_ms, max_timeout_ms;
    uint32_t idempotency_window_ms;
    /* The interval between progress notifications to an idle watcher of etcd's API. */
    uint32_t watch_progress_ms;
    uint32_t slow_ms; /* Requests that take at least this long are logged.  0 turns that off. */
    uint32_t connections_max;
    /* The limit on the total size of all keys and values in one request, in bytes.  It may be at
     * most REQUEST_SIZE_MAX.  0 means REQUEST_SIZE_DEFAULT. */
    uint32_t request_size_max;
    /* The number of HTTP threads, up to HTTP_THREADS_MAX.  With 0, the node's own event loop serves
     * HTTP. */
    uint32_t http_threads;
    /* Any of the server's threads may call these four clocks.  `now_ms` must be the monotonic clock
     * that the node uses, because the node checks request deadlines against it. */
    uint64_t (*now_ms)(void *arg);
    uint64_t (*now_us)(void *arg); /* A monotonic clock, used only to measure latencies. */
    /* The wall clock, used only to issue and expire login tokens. */
    uint64_t (*wall_ms)(void *arg);
    /* The processor time of the calling thread, used only for statistics. */
    uint64_t (*cpu_us)(void *arg);
    /* Returns the statistics of the links to other nodes, for GET /stats.  May be NULL. */
    void (*network_stats)(void *arg, struct network_stats *out);
    struct tracer *tracer; /* If NULL, requests are not traced. */
    api_reload_fn *reload; /* If NULL, POST /admin/reload fails. */
    void *arg;
    /* Checks credentials and rate limits.  If NULL, the server has no access control. */
    struct admission *admission;
    uint64_t protections; /* The facts about the node's flags (protection_rules.h). */
    /* If true, a request without a credential is served even though the node runs with --auth. */
    bool auth_is_optional;
    const char *storage;      /* The kind of storage that GET /status shows: "lmdb" or "memory". */
    const char *lmdb_version; /* The LMDB version that GET /version shows, or NULL if unknown. */
    const char *http_addr;    /* The host:port at which clients reach this node. */
    /* The TLS settings of the client port.  If NULL, the port serves plain HTTP. */
    struct tls *tls;
    /* The TLS settings of the links to other nodes.  NULL if they have no TLS. */
    struct tls *peer_tls;
    /* The address of a second port, without TLS, that serves only health probes and metrics.  May
     * be NULL. */
    const char *probes_listen;
    /* The values of --allow-host and --allow-origin (holdfast-server(8)).  Each may be NULL. */
    const char *allow_hosts, *allow_origins;
};

struct api;

/* Creates the server, which listens immediately.  Requests reach the node once the event loop
 * `base` runs.  The node and everything that `config` points to must outlive the server.  On
 * failure, writes the details to `why`. */
MUST_CHECK enum err api_new(struct event_base *base, const struct api_config *config,
                            struct node *node, struct api **out, struct error_text *why);
/* Handles an API request that arrived on the raft port.  A joining node sends its requests there,
 * because it knows no other port of the members.  `api` is the struct api from api_new.  It is a
 * void pointer so that the function fits http_handler_fn. */
void api_handle(void *api, struct http_request *request);
/* Records the tracing spans of a write that a follower forwarded to this leader.  Call it from the
 * node's `traced` callback (struct node_host). */
void api_trace_forwarded(struct tracer *tracer, const struct op *op, uint64_t took_us);

/* Applies a changed configuration.  Only `default_timeout_ms`, `max_timeout_ms`,
 * `idempotency_window_ms`, `watch_progress_ms` and `slow_ms` can change while the server runs. */
void api_reconfigure(struct api *api, const struct api_config *config);
/* Raises or ends the alarm reload_refused. */
void api_set_reload_refused(struct api *api, bool is_refused);
/* Begins the shutdown.  From now on, each new request is answered with the error 503
 * "shutting_down", and its connection is closed. */
void api_stop(struct api *api);
/* Returns true if all requests are answered and all responses have been sent. */
bool api_idle(struct api *api);
/* Stops the HTTP threads and ends the streaming responses.  Then submits to the node any requests
 * that those threads left queued; node_free or api_free completes them later.  Call this after the
 * event loop has stopped, and before freeing the node and its stores. */
void api_detach(struct api *api);
/* Frees the API server, and does nothing if `api` is NULL.  Requests that are still open fail with
 * the error "shutting_down"; open writes also report that their outcome is unknown.
 *
 * After api_detach, the caller may call node_free and api_free in either order, but must not run
 * the node in between.  If node_free comes first, it is node_free that completes the open
 * requests. */
void api_free(struct api *api);

/* The two functions below convert a struct survivor (node.h) to and from a JSON object.
 * api_read_survivor returns false if the object is invalid. */
struct cJSON;
struct json;
void api_write_survivor(struct json *out, const struct survivor *survivor);
bool api_read_survivor(const struct cJSON *json, struct survivor *out);

#endif
