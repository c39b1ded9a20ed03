/* api.h - the client APIs of one node: REST (holdfast-api(7)) and etcd's (docs/ETCD.md).  Loop
 * thread only; its HTTP threads are internal. */
#ifndef HOLDFAST_API_H
#define HOLDFAST_API_H

#include <holdfast/admission.h>
#include <holdfast/http.h>
#include <holdfast/node.h>
#include <holdfast/trace.h>

struct event_base;
struct tls;

/* The result of a reload: comma-separated option names. */
struct reloaded {
    char changed[1024], needs_restart[1024];
    char files[256];    /* options whose certificates or keys were read again */
    char refused[1600]; /* a message that names the unchanged options and the reason; or "" */
};
/* On the node's loop.  False with a message in `why` (API_WHY_MAX bytes): nothing has changed. */
enum { API_WHY_MAX = 768 };
typedef bool api_reload_fn(void *arg, struct reloaded *out, char *why);

struct api_config {
    const char *listen;  /* host:port */
    bool open_discovery; /* /version and etcd's member list need no identity */
    bool redirect;       /* answer 307 instead of forwarding */
    uint32_t default_timeout_ms, max_timeout_ms; /* default per request; ?timeout= overrides it */
    uint32_t idempotency_window_ms;
    uint32_t watch_progress_ms; /* between etcd's notifications of an idle watcher */
    uint32_t slow_ms;           /* requests that take this long are logged; 0: none */
    uint32_t connections_max;
    uint32_t request_size_max; /* up to REQUEST_SIZE_MAX; 0: REQUEST_SIZE_DEFAULT */
    uint32_t http_threads;     /* up to HTTP_THREADS_MAX; 0: the main loop serves HTTP */
    /* The next four are called on any of the server's threads. */
    uint64_t (*now_ms)(void *arg);  /* the node's clock */
    uint64_t (*now_us)(void *arg);  /* monotonic, for latencies only */
    uint64_t (*wall_ms)(void *arg); /* only for login tokens */
    uint64_t (*cpu_us)(void *arg);  /* processor time of the calling thread, for statistics only */
    /* Statistics of the peer network for /stats; or NULL. */
    void (*network_stats)(void *arg, struct network_stats *out);
    struct tracer *tracer; /* NULL: requests are not traced */
    api_reload_fn *reload; /* NULL: reloading is not supported */
    void *arg;
    struct admission *admission; /* borrowed; NULL: no access control */
    bool auth_is_optional;      /* despite admission_config.auth, a request may lack a credential */
    const char *storage;        /* "lmdb" or "memory", as /status shows it */
    const char *data_path;      /* of the data directory; NULL: there is none */
    const char *lmdb_version;   /* as /version shows it; NULL: not known */
    const char *http_addr;      /* host:port of this node, for clients */
    struct tls *tls;            /* of the port for clients; NULL: it is plain */
    const struct tls *peer_tls; /* of the links to other nodes, for /status only */
    const char *probes_listen;  /* a second, plain port that answers only probes; or NULL */
    const char *allow_hosts, *allow_origins; /* holdfast-server(8), --allow-host and --allow-origin;
                                              * or NULL */
};

struct api;

/* Listens immediately; requests go to the node once `base` is run.  Borrows the node and the
 * pointers in `config`.  ERR_IO with details in `message` (HTTP_MESSAGE_MAX). */
MUST_CHECK enum err api_new(struct event_base *base, const struct api_config *config,
                            struct node *node, struct api **out, char *message);
/* Handles a request from the raft port, the only port that a joining node knows.  An
 * http_handler_fn; `api` as from api_new. */
void api_handle(void *api, struct http_request *request);
/* Adds the spans of a write that node_host.traced reports. */
void api_trace_forwarded(struct tracer *tracer, const struct op *op, uint64_t took_us);

/* Updates only the timeouts and slow_ms. */
void api_reconfigure(struct api *api, const struct api_config *config);
uint16_t api_port(const struct api *api); /* the one listened on */
/* New requests are answered 503 shutting_down and their connections closed. */
void api_stop(struct api *api);
bool api_idle(struct api *api); /* all requests are answered, and the answers sent */
/* Stops the HTTP threads and ends the streams.  Call it after the loop has stopped, before freeing
 * the node and its stores.  Delivers the tasks that the threads had queued for the node. */
void api_detach(struct api *api);
/* Open requests fail with shutting_down; writes report an unknown outcome.  After api_detach the
 * node may be freed before this call (its pending ops then answer those requests) or after it; it
 * must not run in between. */
void api_free(struct api *api); /* NULL is fine */

/* A survivor of an earlier cluster as a JSON object.  Reading returns false if it is invalid. */
struct cJSON;
struct json;
void api_write_survivor(struct json *out, const struct survivor *survivor);
bool api_read_survivor(const struct cJSON *json, struct survivor *out);

/* A file of a web page, built into the program. */
struct web_file {
    const char *path, *type;
    const unsigned char *data;
    const size_t *size;
};
/* The console's file at a path such as /ui/console.css, or NULL. */
const struct web_file *api_console_file(struct slice path);

#endif
