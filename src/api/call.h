/* call.h - one request on its way through the server, and what all handlers share.
 *
 * A handler reads the request, then either answers immediately (call_reply*, call_fail*) or submits
 * `op` to the node; `finish` is called when the op is completed, and answers or submits the next
 * one.  The response ends the call: after call_reply*, call_fail* or call_submit it must not be
 * touched.  Handlers see the node only through what comes back in `op`, `node` and the buffers that
 * they provided.
 *
 * For example, PUT /kv/a on a worker thread:
 *
 *     worker     route_request -> call_admit -> call_dispatch -> kv_put -> call_write
 *     main loop  node_submit ... the entry is committed and applied ... op->done
 *     worker     finish = put_done -> call_reply_json -> the call is freed */
#ifndef API_CALL_H
#define API_CALL_H

#include "http_worker.h"

/* What a client must be allowed to do before a route's handler runs (request_checks.c). */
enum route_needs {
    NEEDS_PROBE = 1, /* health probes: no credential and no rate limit */
    NEEDS_NOTHING,   /* no credential */
    NEEDS_OPTIONAL,  /* without a valid identity the handler runs with call->is_anonymous */
    NEEDS_DISCOVERY, /* an identity; nothing with --open-discovery */
    NEEDS_IDENTITY,  /* any valid one */
    NEEDS_KEYS,      /* the node checks permissions on the operation's keys */
    NEEDS_MEMBERS,   /* these are areas of administrators (auth.h) */
    NEEDS_BACKUP,
    NEEDS_AUTH,
    NEEDS_OPERATE,
    NEEDS_ROOT, /* all areas */
    NEEDS_PEER, /* not for clients at all */
};

struct route {
    uint32_t methods; /* bits of enum http_method */
    const char *path;
    bool prefix;       /* `path` is a prefix */
    const char *label; /* for display: "PUT /kv/{key}" */
    enum route_class class;
    uint64_t parameters; /* PARAM_ bits */
    void (*handle)(struct call *call);
    enum route_needs needs;
};

struct audit_line;
struct failure;

/* For non-REST calls. */
struct dialect {
    void (*fail)(struct call *call, const struct failure *failure); /* replaces call_fail_with */
    void (*free)(struct call *call);                                /* on any thread */
    const char *(*credential)(const struct call *call);             /* perhaps bare; or NULL */
    void (*describe)(struct call *call, struct audit_line *line);   /* what the request names */
};

struct call {
    TAILQ_ENTRY(call) link;
    struct worker *worker;
    struct http_request *http;     /* NULL: already answered, or a background call */
    const struct route *route;     /* NULL: none matches */
    const struct dialect *dialect; /* NULL: REST */
    struct rpc *rpc;               /* etcd's API: see etcd/rpc.h */
    uint64_t started_us;
    struct parameters parameters;
    struct slice key;               /* borrowed from the request */
    struct idempotency idempotency; /* the same; goes with the first write of the call */
    bool idempotency_sent;
    bool is_write;         /* it has submitted a command that may change something */
    bool replayed;         /* that write was a retry */
    bool is_txn;           /* errors name the operation's branch: */
    uint32_t n_if, n_then; /* as given to command_encode_txn */

    struct op op;
    struct blob *earlier_command; /* see call_command */
    bool from_node;               /* it arrived on the raft port */
    bool submitted;               /* the op is not completed yet */
    void (*finish)(struct call *call);
    atomic_bool abandoned;            /* the result is not needed any more */
    bool hung_up;                     /* the client is known to be gone */
    struct node_status node;          /* when the last op was completed */
    bool has_node_status;             /* `node` is valid */
    void *ctx;                        /* the handler's state; freed with the call */
    void (*clear_ctx)(void *ctx);     /* frees what `ctx` owns, on any thread; or NULL */
    void *ctx_data;                   /* the same, for data that can be freed earlier */
    void (*stop)(struct call *);      /* see call_on_stop */
    void (*refused)(struct call *);   /* replaces `finish` if the node denies access; or NULL */
    void (*on_denied)(struct call *); /* the handler's, before that response is sent; or NULL */
    bool is_probe;                    /* arrived on the probe port, which needs no credential */
    bool is_anonymous;                /* the node requires an identity, and the client has none */
    bool is_secure;                   /* it arrived through TLS */
    bool lacks[PROTECTIONS];          /* see unprotected_calls.h */
    bool is_event_source;             /* a watch that is sent as server-sent events */
    uint64_t client_key;              /* for rate limits and budgets, if `has_client` */
    bool has_client;                  /* else it is a peer's, a probe's, or the server's own */
    uint64_t held[API_BUDGETS];       /* see client_budgets.h */
    bool gives_way;                   /* it must end, because other clients need what it holds */
    bool is_metered;
    size_t metered_bytes; /* of the request */
    struct {              /* see "copying writes" in call.c */
        bool is_metered;
        TAILQ_ENTRY(call) link;
        struct call *next_due;
    } copying;
    bool is_audited;             /* its line was written before the response */
    bool is_over_limit;          /* refused by a rate limit */
    char address[HTTP_PEER_MAX]; /* the client's, once answered, if there is an audit log */
    struct blob *sealed_token;   /* from the watch cookie, or NULL; op.credential borrows it */
    struct trace_context trace;  /* its span here; zeros: it has none */
    unsigned char trace_parent[8];
    struct task task; /* to another thread: */
    void (*next)(struct call *call);

    /* headers of this response, in addition to the common ones */
    uint64_t etag;      /* a revision; 0: none */
    bool is_read;       /* Holdfast-Consistency */
    bool is_negotiated; /* the header Accept has chosen the form of the body */
    bool allows_cookie; /* `origin` may send and set it */
    const char *cookie; /* Set-Cookie */
    bool nosniff;
    uint64_t retry_after_s; /* 0: the default */
    const char *allow;
    const char *policy; /* Content-Security-Policy */
    const char *origin; /* of an allowed web page, which may read the response; borrowed from the
                         * request */
    char *location;     /* owned */
};

static inline uint64_t call_now_ms(const struct call *call)
{
    return call->worker->api->config.now_ms(call->worker->api->config.arg);
}

static inline uint64_t call_now_us(const struct call *call)
{
    return call->worker->api->config.now_us(call->worker->api->config.arg);
}

/* ---- call.c: the only way to the node */

/* `request` (NULL: none) is open from now on, until it is taken for its response. */
struct call *call_new(struct worker *worker, struct http_request *request);
struct http_request *call_take_request(struct call *call);
/* Frees it, now or when its op is completed. */
void call_end(struct call *call);
/* Clears call->op and gives it this type; the handler then sets the request.  The previous op's
 * result is valid until now. */
struct op *call_prepare(struct call *call, enum op_type type);
/* Submits call->op, new or once more, with the deadline and the consistency that the request's
 * parameters ask for.  On a worker thread the op and its completion cross threads, batched per
 * loop iteration. */
void call_submit_op(struct call *call, void (*finish)(struct call *));
/* The same, but linearizable and by this node, whatever the parameters ask for. */
void call_submit_linearizable(struct call *call, void (*finish)(struct call *));
/* Resubmits the operation that was just refused, with the same deadline and `finish`. */
void call_submit_again(struct call *call);

/* These prepare and submit; call_submit is for types without arguments. */
void call_submit(struct call *call, enum op_type type, void (*finish)(struct call *));
/* A barrier that a node without a leader passes with its own state, as etcd's members do. */
void call_read_available(struct call *call, void (*finish)(struct call *));
/* Takes the reference.  A call may write several times. */
void call_write(struct call *call, struct blob *command, void (*finish)(struct call *));
void call_keepalive(struct call *call, uint64_t lease, void (*finish)(struct call *));
void call_query_ttl(struct call *call, uint64_t lease, void (*finish)(struct call *));
void call_list(struct call *call, const struct list_query *query, uint64_t revision,
               void (*finish)(struct call *));
/* Linearizable.  The result is in op.read.seen_revision; kv_fail_read reports a failure. */
void call_resolve(struct call *call, struct when when, void (*finish)(struct call *));
void call_watch(struct call *call, struct watch_cursor *cursor, void (*finish)(struct call *));
void call_read_auth(struct call *call, bool own, void (*finish)(struct call *));
/* As call_submit, and call->op.cluster gets the members.  Takes call->ctx, which then also holds
 * the change that call_change submits. */
void call_read_members(struct call *call, enum op_type type, void (*finish)(struct call *));
struct member_change *call_change_of(struct call *call);
void call_change(struct call *call, void (*finish)(struct call *));
/* Closes a backup in a call of its own. */
void call_close_backup(struct worker *worker, uint64_t id);

/* The command of the call's last write, even if other ops have followed it; or NULL. */
struct blob *call_command(const struct call *call);
/* Submits call->op again with the same `finish`, for the next page. */
void call_continue(struct call *call);
/* Caps the timeout at one second, for probes and for queries that can do without the leader. */
void call_limit_timeout(struct call *call);
uint64_t call_wall_ms(const struct call *call);
struct slice call_path_rest(const struct call *call); /* what follows the route's prefix */
/* Takes `suffix` off *rest.  False: it does not end so. */
bool path_strip_suffix(struct slice *rest, const char *suffix);
/* Run `next` on the node's thread when called on `worker`'s, and vice versa. */
void call_to_main(struct call *call, struct worker *worker, void (*next)(struct call *));
void call_from_main(struct call *call, struct worker *worker, void (*next)(struct call *));
/* The node's status: as of the call's last op, or else the worker's cached copy. */
const struct node_status *call_node(struct call *call);
const struct node_status *worker_node_status(struct worker *worker);
/* By --auth, or because the cluster has auth enabled. */
bool call_needs_identity(const struct call *call);
/* Whether a request without a credential has full access: also while --auth is optional. */
bool call_may_omit_credential(const struct call *call);
/* For a call whose response is a stream: `stop` is called once when the server stops, and must end
 * the stream, now or soon.  Cancel this with NULL before the call ends. */
void call_on_stop(struct call *call, void (*stop)(struct call *));
void call_stop_streams(struct worker *worker);

/* ---- respond.c: responses */

void call_reply(struct call *call, int status, const char *content_type, struct slice body);
/* Takes what `out` holds. */
void call_reply_json(struct call *call, int status, struct json *out);
/* The same, after closing the outermost object. */
void call_reply_object(struct call *call, int status, struct json *out);
/* 200 with `more` headers (their strings live until then) and a body in parts (http.h).  The call
 * stays alive.  NULL: the client is gone. */
struct http_stream *call_reply_stream(struct call *call, const char *content_type,
                                      const struct http_header *more, size_t n_more, uint64_t size,
                                      const struct http_stream_events *events);
/* "https://" or "http://".  Assumes that all nodes accept the same scheme.  While TLS is optional,
 * a client keeps the one that it uses; `secure`: its request arrived through TLS. */
const char *api_url_scheme(const struct api *api, bool secure);
/* call->etag as a header's value. */
const char *call_etag(const struct call *call, char out[ETAG_TEXT_MAX]);
/* For metrics, limits and the audit log; call_reply* do it themselves. */
void call_record_response(struct call *call, int status, uint64_t size);
/* Counts bytes that are sent after the headers. */
void call_charge(struct call *call, uint64_t bytes);

/* Members that an error object may have in addition to the common five. */
struct failure {
    const struct problem *problem;
    enum outcome outcome;
    bool is_final;     /* not retryable, although its code usually is */
    bool has_revision; /* condition failed: the key's current one */
    uint64_t revision;
    bool has_operation; /* of a batch, from 0 */
    uint32_t operation;
    bool has_holder; /* of a lock: its value */
    struct slice holder;
    const char *branch;       /* of a transaction: "if", "then" or "else"; or NULL */
    struct slice key;         /* of that operation */
    uint64_t oldest_revision; /* the oldest available; 0: omitted */
    uint64_t oldest_time_ms;  /* of that revision; 0: omitted */
};

void call_fail_with(struct call *call, const struct failure *failure);
void call_fail(struct call *call, const struct problem *problem); /* nothing was applied */
/* call_fail with the arguments of problem_set. */
void call_reject(struct call *call, enum err err, const char *hint, const char *format, ...)
    __attribute__((format(printf, 4, 5)));
/* call_fail, with `example` as the hint of a bad request that has none. */
void call_fail_example(struct call *call, struct problem *problem, const char *example);
/* For a write that was applied, or may have been. */
void call_fail_outcome(struct call *call, enum outcome outcome, enum err err, const char *hint,
                       const char *message);
void call_fail_err(struct call *call, enum err err, const char *message);
/* Responds to a failed op with an error, or with a redirect to the leader if requested. */
void call_fail_op(struct call *call);
void call_explain_no_space(const struct call *call, struct problem *problem);
/* True: the operation has failed, and the call has ended with its error. */
bool call_op_failed(struct call *call);
/* The error object, for a response that has begun already. */
void call_write_problem(struct json *out, const struct problem *problem, uint64_t oldest_revision);
/* At shutdown: fails an open call and releases it. */
void call_abandon(struct call *call);

/* Adds the headers common to all responses. */
void reply_common_headers(const struct worker *worker, bool secure,
                          const struct node_status *status, struct reply_headers *headers);
void reply_write_time(struct json *out, const char *name,
                      uint64_t time_ms); /* nothing if it is 0 */
http_error_body_fn reply_error_body;     /* for an error without a call */

const char *reply_row_name(const struct api *api, size_t row); /* of worker->counts */
/* One slot for each status that this server sends; the last one counts the rest. */
extern const int reply_statuses[STATUS_SLOTS];

/* ---- request_checks.c: runs before each handler */

/* False with 401 or 429 in `problem`.  Without `origin_ok`, `problem` keeps its error
 * unless a rate limit applies. */
bool call_admit(struct call *call, bool origin_ok, struct problem *problem);
/* admission_identify for a token without "Bearer". */
bool call_parse_token(const struct call *call, const char *token, struct credential *credential,
                      char *why);
/* Describes the missing permission, after the node has refused the call's operation. */
void call_explain_denial(const struct call *call, struct problem *problem);
/* Calls the handler of the call's route, if the client may use it. */
void call_dispatch(struct call *call);
/* Many clients retry without showing the response.  At most once a minute for each kind. */
void call_log_default_refusal(const struct call *call, enum default_refusal kind,
                              const char *advice);

/* ---- idempotency.c: the headers Idempotency-Key and Idempotency-Done */

/* Fills call->idempotency if the route takes these headers; the parameters have been read.  False:
 * a header is malformed. */
bool idempotency_read(struct call *call, struct problem *problem);

/* ---- monitoring/trace_spans.c; only with a tracer in the configuration */

void spans_begin(struct call *call);
void spans_end(const struct call *call, int status, uint64_t took_us);

/* ---- etcd/ */

#define ETCD_VERSION "3.7.1" /* whose behaviour is matched; clients choose features by it */
#define ETCD_CLUSTER_VERSION "3.7.0"
#define ETCD_TOO_LARGE_TEXT "etcdserver: request is too large"

/* True: the request is for etcd's API, and call->route is its method, or NULL if there is none. */
bool etcd_claim(struct call *call);
/* "etcdserverpb.KV/Range", in the order of a worker's counters; NULL after the last. */
const char *etcd_method_name(size_t i);
bool etcd_starts_early(const struct h2_stream *stream); /* see http_config */

/* ---- routes.c */

const struct route *routes_all(size_t *n);
/* Calls the handler of the request's route, or answers 400, 404 or 405. */
void route_request(struct call *call);

#endif
