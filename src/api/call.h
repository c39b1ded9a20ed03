/* call.h - a `struct call` holds one client request from its arrival until its response.
 *
 * A handler reads the HTTP request.  Then it either answers at once (call_reply*, call_fail*), or
 * asks the Raft node for something by submitting `call->op` (an "op" is a request to the node, see
 * op.h).  When the node has completed the op, the handler's `finish` callback runs, and answers or
 * submits the next op.
 *
 * The response frees the call, and a submitted op may complete at once.  So a handler must not
 * touch the call after call_reply*, call_fail* or call_submit*.  A handler may run on another
 * thread than the node, so it sees the node only through the results in `call->op` and
 * `call->node`.
 *
 * For example, PUT /kv/a on a worker thread:
 *
 *     worker     route_request -> call_admit -> call_dispatch -> kv_put -> call_write
 *     main loop  node_submit ... the entry is committed and applied ... op->done
 *     worker     finish = put_done -> call_reply_json -> the call is freed */
#ifndef API_CALL_H
#define API_CALL_H

#include "http_worker.h"
#include "parameters.h"
#include "problem.h"
#include "security/unprotected_calls.h"
#include "task_queue.h"

#include <holdfast/auth.h>
#include <holdfast/blob.h>
#include <holdfast/err.h>
#include <holdfast/http.h>
#include <holdfast/json.h>
#include <holdfast/node.h>
#include <holdfast/op.h>
#include <holdfast/statemachine.h>
#include <holdfast/trace.h>
#include <holdfast/when.h>
#include <holdfast/wire.h>

/* What a client must prove before a route's handler runs.  request_checks.c enforces it. */
enum route_needs {
    /* The route is a health probe, which needs no credential and has no rate limit. */
    NEEDS_PROBE = 1,
    NEEDS_NOTHING, /* The route needs no credential, but rate limits apply. */
    /* The handler also runs for a client without a valid identity, and finds call->is_anonymous
     * set. */
    NEEDS_OPTIONAL,
    /* The route needs a valid identity, unless the node runs with --open-discovery. */
    NEEDS_DISCOVERY,
    NEEDS_IDENTITY, /* Any valid identity may use the route. */
    /* The node checks the client's permissions on the keys that the request reads or writes. */
    NEEDS_KEYS,
    /* Each of the next four requires the administrative permission of the same name, such as
     * AREA_MEMBERS in auth.h. */
    NEEDS_MEMBERS,
    NEEDS_BACKUP,
    NEEDS_AUTH,
    NEEDS_OPERATE,
    NEEDS_ROOT, /* The route requires all four administrative permissions. */
    NEEDS_PEER, /* Only other nodes may use the route, on the raft port. */
};

struct route {
    uint32_t methods; /* The HTTP methods that the route accepts, as bits of enum http_method. */
    const char *path;
    bool prefix;       /* If true, the route matches every path that begins with `path`. */
    const char *label; /* The route's name in logs and metrics, such as "PUT /kv/{key}". */
    enum route_class class;
    uint64_t parameters; /* The query parameters that the route accepts, as PARAM_ bits. */
    void (*handle)(struct call *call);
    enum route_needs needs;
};

struct audit_line;
struct failure;

/* The hooks through which etcd's API adapts the shared request handling, which otherwise speaks
 * REST. */
struct dialect {
    /* Sends an error in the API's own format.  call_fail_with calls this hook instead of sending
     * JSON. */
    void (*fail)(struct call *call, const struct failure *failure);
    /* Frees the API's own state when the call is freed.  May be called on any thread. */
    void (*free)(struct call *call);
    /* Returns the request's token, with or without "Bearer " in front, or NULL if the request has
     * no token. */
    const char *(*credential)(const struct call *call);
    /* Adds what the request refers to, such as its keys, to the request's line in the audit log. */
    void (*describe)(struct call *call, struct audit_line *line);
};

struct call {
    TAILQ_ENTRY(call) link;
    struct worker *worker;
    /* The HTTP request.  NULL once the response has begun.  Also NULL for background work that has
     * no client, such as cleaning up after a lock. */
    struct http_request *http;
    const struct route *route;     /* NULL if no route matches the request. */
    const struct dialect *dialect; /* NULL for a REST request. */
    /* The state of a request to etcd's API (etcd/rpc.h).  NULL for a REST request. */
    struct rpc *rpc;
    uint64_t started_us;
    struct parameters parameters;
    /* The key that a single-key REST request names.  Points into the HTTP request. */
    struct slice key;
    /* The request's Idempotency-Key and Idempotency-Done headers, which point into the HTTP
     * request.  call_write attaches them to the call's first write only, and then sets
     * `idempotency_sent`. */
    struct idempotency idempotency;
    bool idempotency_sent;
    bool is_write; /* True once the call has submitted a command that may change the state. */
    /* True if the write was a retry, and got the stored result of an earlier request with the same
     * idempotency key. */
    bool replayed;
    bool is_txn; /* True for POST /txn, whose errors name the branch of the failed operation. */
    /* For POST /txn, the number of comparisons and of operations in the "then" branch. */
    uint32_t n_if, n_then;

    struct op op;
    /* The command of the call's last write, kept for the audit log after `op` has been reused for
     * something else. */
    struct blob *earlier_command;
    bool from_node; /* True if another node sent the request, to the raft port. */
    /* True from the submission of `op` until its completion has reached the call's thread. */
    bool submitted;
    void (*finish)(struct call *call);
    /* Set if the call ended while the node was still working on `op`.  The call is then freed when
     * the node has finished. */
    atomic_bool abandoned;
    bool hung_up; /* True if the client is known to have closed its connection. */
    /* The node's status at the moment when it last completed `op`. */
    struct node_status node;
    bool has_node_status; /* True once `node` has been filled in. */
    void *ctx;            /* The handler's own state.  call_end passes it to free(). */
    /* If not NULL, call_end calls this hook to free what `ctx` points to.  It may run on any
     * thread. */
    void (*clear_ctx)(void *ctx);
    void *ctx_data; /* A second buffer for the handler's own use.  call_end passes it to free(). */
    /* Ends the call's streaming response when the server stops.  Set it with call_on_stop. */
    void (*stop)(struct call *);
    /* If not NULL, this hook runs instead of `finish` when the node denies the client access.
     * request_checks.c sets it. */
    void (*refused)(struct call *);
    /* If not NULL, this hook lets the handler clean up before a denial of access (401 or 403) is
     * sent. */
    void (*on_denied)(struct call *);
    /* True if the request arrived on the plain port for health probes, which needs no
     * credential. */
    bool is_probe;
    /* True if the node requires an identity and the client has none, but the route is served anyway
     * (NEEDS_OPTIONAL). */
    bool is_anonymous;
    bool is_secure; /* True if the request arrived through TLS. */
    /* For TLS and for authentication, true if the request lacks that protection and is served only
     * because of --optional. */
    bool lacks[PROTECTIONS];
    /* True for a watch whose response is a stream of server-sent events, as a browser's EventSource
     * expects. */
    bool is_event_source;
    /* Identifies the client (its identity, or else its address) in rate limits and in the budgets
     * that clients share.  Valid only if `has_client` is set. */
    uint64_t client_key;
    /* False for a request from another node, a health probe and background work, which
     * count against no client's limits. */
    bool has_client;
    /* How much this call holds of each resource that clients share (client_budgets.h). */
    uint64_t held[API_BUDGETS];
    /* True if the call has been chosen to end, because other clients need the memory or the watch
     * that it holds. */
    bool is_evicted;
    bool is_metered; /* True if the call's bytes count against its client's rate limit. */
    /* The size of the request's URL and body, as counted by the rate limit. */
    size_t metered_bytes;
    /* Under a limit on bytes per second, a write that copies stored values, such as a revert, waits
     * for the client's earlier writes of that kind.  These fields queue it (call.c). */
    struct {
        bool is_metered;
        TAILQ_ENTRY(call) link;
        struct call *next_due;
    } copying;
    /* True if the call's line in the audit log has been written early, so the response must not
     * write another. */
    bool is_audited;
    bool is_over_limit; /* True if a rate limit has refused the request. */
    /* The client's address, saved for the audit log when the response begins and the HTTP request
     * goes away. */
    char address[HTTP_PEER_MAX];
    /* The encrypted token from the cookie of a browser's watch, or NULL.  op.credential points into
     * it. */
    struct blob *sealed_token;
    /* The request's span for distributed tracing on this node.  All zeros if the request is not
     * traced. */
    struct trace_context trace;
    unsigned char trace_parent[8];
    struct task task; /* `task` carries the call to another thread, where `next` then runs. */
    void (*next)(struct call *call);

    /* A handler sets the remaining fields to add headers to the response. */
    uint64_t etag; /* The revision to send as ETag, or 0 for no ETag. */
    /* True if the call has read data.  Unless the read was linearizable, the response
     * then has the header Holdfast-Consistency. */
    bool is_read;
    /* True if the request's Accept header chose between JSON and the raw value.  The two forms
     * then get different ETags. */
    bool is_negotiated;
    /* If true, CORS headers allow the web page at `origin` to send and receive cookies. */
    bool allows_cookie;
    const char *cookie; /* The value of Set-Cookie, or NULL. */
    bool nosniff;
    /* The value of Retry-After in a 429 or 503.  If 0, one second is sent. */
    uint64_t retry_after_s;
    const char *allow;
    const char *content_security_policy;
    /* The request's Origin header if that web page may read the response (CORS), and otherwise
     * NULL. */
    const char *origin;
    char *location; /* The value of Location, or NULL.  call_end frees it. */
};

static inline uint64_t call_now_ms(const struct call *call)
{
    return call->worker->api->config.now_ms(call->worker->api->config.arg);
}

static inline uint64_t call_now_us(const struct call *call)
{
    return call->worker->api->config.now_us(call->worker->api->config.arg);
}

/* ---- Creating calls, and submitting their requests to the node */

/* Creates a call for an HTTP request.  Pass NULL as `request` for background work that has no
 * client. */
struct call *call_new(struct worker *worker, struct http_request *request);
/* Detaches the HTTP request from the call, so that the caller can send the response.  The call then
 * no longer counts as waiting for a response. */
struct http_request *call_take_request(struct call *call);
/* Frees the call.  If the node is still working on call->op, the call is freed when the node has
 * finished, and `finish` does not run. */
void call_end(struct call *call);
/* Clears call->op, the call's reusable request to the node, and gives it this type.  The handler
 * then fills in the arguments.  This frees the previous result in call->op. */
struct op *call_prepare(struct call *call, enum op_type type);
/* Submits call->op to the node, with the timeout and the consistency from the request's query
 * parameters.  `finish` runs on the call's thread when the node has the result, which may be before
 * this function returns. */
void call_submit_op(struct call *call, void (*finish)(struct call *));
/* Like call_submit_op, but ignores the request's consistency and redirect parameters.  A read is
 * always linearizable, and the client is never redirected to the leader. */
void call_submit_linearizable(struct call *call, void (*finish)(struct call *));
/* Submits call->op once more, and keeps its deadline and its `finish` callback. */
void call_submit_again(struct call *call);

/* Prepares call->op with a type that takes no arguments, such as OP_STATUS, and submits it to the
 * node.  Each function below does the same for one type that has arguments. */
void call_submit(struct call *call, enum op_type type, void (*finish)(struct call *));
/* Waits until this node has applied all committed writes, like a linearizable read.  If there is no
 * leader, succeeds with the local state instead, as a member of etcd does. */
void call_read_available(struct call *call, void (*finish)(struct call *));
/* Submits an encoded command as a write, and takes over the caller's reference to `command`.  One
 * call may submit several writes in turn. */
void call_write(struct call *call, struct blob *command, void (*finish)(struct call *));
void call_keepalive(struct call *call, uint64_t lease, void (*finish)(struct call *));
void call_query_ttl(struct call *call, uint64_t lease, void (*finish)(struct call *));
void call_list(struct call *call, const struct list_query *query, uint64_t revision,
               void (*finish)(struct call *));
/* Translates `when` (a revision, a time or an age) into a revision, with a linearizable read.
 * `finish` finds the revision in op.read.seen_revision, or reports the failure with
 * kv_fail_read. */
void call_resolve(struct call *call, struct when when, void (*finish)(struct call *));
void call_watch(struct call *call, struct watch_cursor *cursor, void (*finish)(struct call *));
/* Reads all roles and tokens.  If `own` is set, reads only the client's own token and its roles. */
void call_read_auth(struct call *call, bool own, void (*finish)(struct call *));
/* Like call_submit, but the node also copies its list of members into call->op.cluster.  That list
 * is stored in call->ctx, so the handler cannot use `ctx` for anything else. */
void call_read_members(struct call *call, enum op_type type, void (*finish)(struct call *));
/* Returns the membership change for the handler to fill in, which call_change then submits.  Call
 * both only after call_read_members, which allocates the change. */
struct member_change *call_change_of(struct call *call);
void call_change(struct call *call, void (*finish)(struct call *));
/* Tells the node to release the backup `id`.  Does not wait for the result. */
void call_close_backup(struct worker *worker, uint64_t id);

/* Returns the command of the call's last write, even if reads have followed that write.  Returns
 * NULL if the call has not written. */
struct blob *call_command(const struct call *call);
/* Submits call->op again with a new deadline and the same `finish` callback, to read the next page
 * of a result. */
void call_continue(struct call *call);
/* Caps the request's timeout at one second.  Meant for health probes, and for queries that can
 * still give a useful answer if the leader does not reply. */
void call_limit_timeout(struct call *call);
uint64_t call_wall_ms(const struct call *call);
/* Returns the part of the request's path after the route's prefix: "a/b" for /kv/a/b. */
struct slice call_path_rest(const struct call *call);
/* Removes `suffix` from the end of *rest.  Returns false if *rest does not end with `suffix`. */
bool path_strip_suffix(struct slice *rest, const char *suffix);
/* call_to_main, called on the worker's thread, runs `next` on the node's thread.  call_from_main
 * goes the other way.  If the worker has no thread of its own, both call `next` directly. */
void call_to_main(struct call *call, struct worker *worker, void (*next)(struct call *));
void call_from_main(struct call *call, struct worker *worker, void (*next)(struct call *));
/* Returns the node's status from when it last completed call->op.  If the call has no such
 * status, returns worker_node_status. */
const struct node_status *call_node(struct call *call);
/* Returns the worker's cached copy of the node's status, and asks the node for a new copy.  On a
 * worker thread, the returned copy can be slightly out of date. */
const struct node_status *worker_node_status(struct worker *worker);
/* Returns true if the node authenticates clients, because it runs with --auth or because
 * authentication was enabled through etcd's API. */
bool call_needs_identity(const struct call *call);
/* Returns true if a request without a credential has full access.  That is the case if
 * authentication is off, or if --optional makes --auth optional. */
bool call_may_omit_credential(const struct call *call);
/* Registers `stop` for a call whose response is a stream.  When the server shuts down, `stop` is
 * called once, and must end the stream now or soon.  Before the call ends, unregister the hook by
 * passing NULL. */
void call_on_stop(struct call *call, void (*stop)(struct call *));
/* Calls every `stop` hook that is registered with the worker. */
void call_stop_streams(struct worker *worker);

/* ---- Responses */

/* Sends a complete response, and ends the call.  If the body exceeds the memory limit for responses
 * in flight, sends ERR_OVERLOADED instead. */
void call_reply(struct call *call, int status, const char *content_type, struct slice body);
/* Sends the JSON text in `out` with call_reply, and frees the buffer of `out`. */
void call_reply_json(struct call *call, int status, struct json *out);
/* Closes the outermost object in `out`, and then sends it with call_reply_json. */
void call_reply_object(struct call *call, int status, struct json *out);
/* Begins a 200 response whose body is sent in parts, with the additional headers in `more`.  `size`
 * is the body's size, or HTTP_STREAM_LIVE if that is unknown.  Returns NULL if the client has
 * disconnected.  In both cases the handler must still call call_end. */
struct http_stream *call_reply_stream(struct call *call, const char *content_type,
                                      const struct http_header *more, size_t n_more, uint64_t size,
                                      const struct http_stream_events *events);
/* Returns "https://" or "http://", for a URL that points a client to any node of the cluster.
 * Assumes that all nodes accept the same scheme.  While TLS is optional, the client keeps the
 * scheme of its request: `secure` says whether that request came through TLS. */
const char *api_url_scheme(const struct api *api, bool secure);
/* Formats call->etag as the value of an ETag header in `out`, and returns `out`. */
const char *call_etag(const struct call *call, char out[ETAG_TEXT_MAX]);
/* Records a response of `size` bytes in the metrics, the client's rate limit and the audit log.
 * Only needed for a response that is not sent with call_reply*. */
void call_record_response(struct call *call, int status, uint64_t size);
/* Counts bytes of a streaming response against the client's limit on bytes per second. */
void call_count_sent_bytes(struct call *call, uint64_t bytes);

/* Describes an error response.  Every JSON error has a code, a message, a hint, "retryable" and an
 * outcome.  The fields from `has_revision` on add optional members. */
struct failure {
    const struct problem *problem;
    enum outcome outcome;
    /* If true, the error is reported as not retryable, even if its code usually is. */
    bool is_final;
    /* If true, a write's condition failed, and `revision` is the key's current revision. */
    bool has_revision;
    uint64_t revision;
    /* If true, `operation` is the zero-based index of the failed operation in a batch. */
    bool has_operation;
    uint32_t operation;
    /* If true, a lock is taken, and `holder` is the value that its holder stored. */
    bool has_holder;
    struct slice holder;
    /* The part of a transaction that failed ("if", "then" or "else"), or NULL. */
    const char *branch;
    struct slice key; /* The key of the failed operation in a batch or transaction, or empty. */
    /* After ERR_COMPACTED, the oldest revision that can still be read.  Omitted if 0. */
    uint64_t oldest_revision;
    uint64_t oldest_time_ms; /* The time of `oldest_revision`.  Omitted if 0. */
};

/* Sends the error response, and ends the call.  So does each call_fail* function below. */
void call_fail_with(struct call *call, const struct failure *failure);
/* Sends `problem` as an error that tells the client that nothing was applied. */
void call_fail(struct call *call, const struct problem *problem);
/* Like call_fail, but builds the problem from an error code, a hint and a printf-style message. */
void call_reject(struct call *call, enum err err, const char *hint, const char *format, ...)
    __attribute__((format(printf, 4, 5)));
/* Like call_fail.  If the problem is ERR_BAD_REQUEST and has no hint, `example` (a valid request)
 * becomes its hint. */
void call_fail_example(struct call *call, struct problem *problem, const char *example);
/* Sends an error with an explicit outcome, for a write that was applied or may have been
 * applied. */
void call_fail_outcome(struct call *call, enum outcome outcome, enum err err, const char *hint,
                       const char *message);
void call_fail_err(struct call *call, enum err err, const char *message);
/* Sends the error with which the node has completed call->op.  If the request asked for redirects
 * and another node leads, sends a redirect to the leader instead. */
void call_fail_op(struct call *call);
/* Fills `problem` with the cause and the remedy, after call->op has failed with ERR_NO_SPACE. */
void call_explain_no_space(const struct call *call, struct problem *problem);
/* If call->op has failed, sends its error, which ends the call, and returns true. */
bool call_op_failed(struct call *call);
/* Writes `problem` as a JSON error object, for the end of a stream whose status 200 has already
 * been sent. */
void call_write_problem(struct json *out, const struct problem *problem, uint64_t oldest_revision);
/* Answers a call that is still open at shutdown with ERR_SHUTTING_DOWN, and ends it. */
void call_abandon(struct call *call);

/* Adds Holdfast-Node, Holdfast-Leader and Holdfast-Revision to `headers`. */
void reply_common_headers(const struct worker *worker, bool secure,
                          const struct node_status *status, struct reply_headers *headers);
void reply_write_time(struct json *out, const char *name,
                      /* Writes a time as the JSON member `name`.  Omits the member if `time_ms` is
                       * 0. */
                      uint64_t time_ms);
/* Writes the JSON body of an error that the HTTP server reports before any handler runs, such as a
 * malformed request. */
http_error_body_fn reply_error_body;

/* Returns the route label that metrics show for worker->counts[row]. */
const char *reply_row_name(const struct api *api, size_t row);
/* The HTTP statuses that the metrics count separately.  The last slot counts all other statuses. */
extern const int reply_statuses[STATUS_SLOTS];

/* ---- Checks that run before each handler */

/* Reads the client's credential and applies the rate limits.  Returns false if the request must be
 * refused, with the error (401 or 429) in `problem`.
 *
 * If `origin_ok` is false, the caller has already put its refusal of a web page's request into
 * `problem`.  The function then returns false, and replaces that error only if a rate limit is
 * exceeded too. */
bool call_admit(struct call *call, bool origin_ok, struct problem *problem);
/* Parses a token that has no "Bearer " in front into `credential`.  Returns false, with the reason
 * in `why`, if the token is malformed or is an expired login token. */
bool call_parse_token(const struct call *call, const char *token, struct credential *credential,
                      char *why);
/* Fills `problem` with the identity or permission that the client lacks, after the node has denied
 * call->op. */
void call_explain_denial(const struct call *call, struct problem *problem);
/* Runs the handler of the call's route if the client has the permission that the route needs.
 * Otherwise answers 401 or 403. */
void call_dispatch(struct call *call);
/* Logs a warning with `advice` about a request that was refused only because of a secure default
 * setting.  Many clients retry without showing the error, so the operator may see it only here.
 * Each worker logs each kind at most once a minute. */
void call_log_default_refusal(const struct call *call, enum default_refusal kind,
                              const char *advice);

/* ---- The headers Idempotency-Key and Idempotency-Done */

/* Fills call->idempotency from the headers Idempotency-Key and Idempotency-Done, if the route
 * accepts them.  call->parameters must already be parsed.  Returns false, with the error in
 * `problem`, if a header is malformed. */
bool idempotency_read(struct call *call, struct problem *problem);

/* These two begin and end the request's span for distributed tracing.  Call them only if the
 * configuration has a tracer. */

void spans_begin(struct call *call);
void spans_end(const struct call *call, int status, uint64_t took_us);

/* ---- The entry points of etcd's API */

/* The release of etcd whose behaviour Holdfast matches.  Clients choose which features to use by
 * this version. */
#define ETCD_VERSION "3.7.1"
#define ETCD_CLUSTER_VERSION "3.7.0"
#define ETCD_TOO_LARGE_TEXT "etcdserver: request is too large"

/* Returns true if the request belongs to etcd's API, by gRPC or by the JSON gateway.  Then also
 * sets call->route to the requested method, or to NULL if the method is unknown. */
bool etcd_claim(struct call *call);
/* Returns the name of the method that worker->methods[i] counts, such as "etcdserverpb.KV/Range".
 * Returns NULL if `i` is past the last method. */
const char *etcd_method_name(size_t i);
/* Returns true if this gRPC call must reach its handler as soon as its headers have arrived, before
 * its first message. */
bool etcd_starts_early(const struct h2_stream *stream);

/* ---- Routing */

const struct route *routes_all(size_t *n);
/* Finds the request's route, checks the client and the query parameters, and runs the route's
 * handler.  Answers with an error if there is no such route or a check fails. */
void route_request(struct call *call);

#endif
