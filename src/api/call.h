/* call.h - a `struct call` holds one client request from its arrival until its response.
 *
 * A handler reads the HTTP request.  Then it either answers at once (call_reply* and call_fail* in
 * respond.h), or asks the Raft node for something by submitting `call->op`.  When the node has
 * completed the op, the handler's `finish` callback runs, and answers or submits the next op.
 *
 * The response frees the call, and a submitted op may complete at once.  So a handler must not
 * touch the call after call_reply*, call_fail* or call_submit*.  A handler may run on another
 * thread than the node, so it sees the node only through the results in `call->op` and
 * `call->node_status`.
 *
 * For example, PUT /kv/a on a worker thread:
 *
 *     worker     route_request -> call_admit -> call_dispatch -> kv_put -> call_write
 *     main loop  node_submit ... the entry is committed and applied ... op->done
 *     worker     finish = put_done -> call_reply_json -> the call is freed */
#ifndef API_CALL_H
#define API_CALL_H

#include <api/api.h>
#include <api/http_worker.h>
#include <api/parameters.h>
#include <api/security/unprotected_calls.h>
#include <api/task_queue.h>
#include <base/blob.h>
#include <base/config/when.h>
#include <base/overload.h>
#include <base/slice.h>
#include <http/http.h>
#include <node/node.h>
#include <node/op.h>
#include <statemachine/statemachine_reads.h>
#include <trace/trace.h>
#include <wire/command/command_idempotency.h>
#include <wire/member_change.h>

#include <string.h>

/* What a client must prove before a route's handler runs.  request_checks.c enforces it. */
enum route_needs {
    /* The route is a health probe, which needs no credential and has no rate limit. */
    NEEDS_PROBE = 1,
    NEEDS_NOTHING, /* The route needs no credential, but rate limits apply. */
    /* A valid identity is optional.  If the client has none, the handler runs with
     * call->is_anonymous set. */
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
    bool reads_body; /* If false, a REST request is refused unless json_is_empty(its body). */
};

struct audit_line;
struct failure;

/* The shared code for handling requests follows the conventions of the REST API by default.  The
 * etcd API overrides those conventions with these hooks. */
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
    /* Sets `key` and `end` to the key or the range that the request names, if it names one. */
    void (*name_keys)(const struct call *call, struct slice *key, struct slice *end);
    /* Adds the request's method to its span, and for gRPC the status code. */
    void (*describe_span)(const struct call *call, struct trace_span *span);
};

struct call {
    TAILQ_ENTRY(call) link;
    struct worker *worker;
    /* The HTTP request.  NULL once the response has begun.  Also NULL for background work that has
     * no client, such as cleaning up after a lock. */
    struct http_request *http;
    const struct route *route; /* NULL if no route matches the request. */
    /* The hooks that adapt the request handling to etcd's API, or NULL for a REST request. */
    const struct dialect *dialect;
    /* The state of a request to etcd's API (etcd/rpc.h).  NULL for a REST request. */
    struct rpc *rpc;
    uint64_t started_us;
    struct parameters parameters;
    /* The key that a single-key REST request names.  Points into the HTTP request. */
    struct slice key;
    /* The request's headers Idempotency-Key and Idempotency-Done.  The latter lists earlier
     * idempotency keys that the cluster may forget.  The values point into the HTTP request. */
    struct idempotency idempotency;
    /* True once call_write has attached `idempotency` to a write.  Only the request's first write
     * gets it, because the cluster stores one result per idempotency key. */
    bool idempotency_sent;
    bool is_write; /* True once the call has submitted a command that may change the state. */
    /* True if the write was a retry, and got the stored result of an earlier request with the same
     * idempotency key. */
    bool replayed;
    /* True for POST /txn.  An error response to that request says in which branch the failed
     * operation is. */
    bool is_txn;
    /* For POST /txn, `n_if` is the number of comparisons, and `n_then` is the number of operations
     * in the "then" branch. */
    uint32_t n_if, n_then;

    struct op op;
    /* The encoded command of the call's previous write, kept for the audit log, or NULL.  A call
     * reuses `op` for each of its operations, so call_prepare first saves the command here. */
    struct blob *earlier_command;
    uint64_t made_revision; /* The last revision that the call has made, or 0; for the audit log. */
    bool from_node;         /* True if the request came from another node, through the raft port. */
    /* True from the moment `op` is submitted to the node until the call's thread learns that the
     * node has finished `op`. */
    bool submitted;
    void (*finish)(struct call *call);
    /* Set if the HTTP call ended while the node was still working on `op`.  Freeing the call is
     * then delayed until the node has finished `op`. */
    atomic_bool abandoned;
    bool hung_up; /* True if the client is known to have closed its connection. */
    /* A copy of the node's status, taken when the node last completed this call's `op`. */
    struct node_status node_status;
    bool has_node_status;
    void *ctx; /* The handler's own state.  call_end passes it to free(). */
    /* If not NULL, call_end calls this hook to release whatever the handler's state owns, before it
     * frees `ctx` itself.  The hook may run on any thread. */
    void (*clear_ctx)(void *ctx);
    void *ctx_data; /* A second buffer for the handler's own use.  call_end passes it to free(). */
    /* Ends the call's streaming response when the server stops.  Set it with call_on_stop. */
    void (*stop)(struct call *);
    /* If not NULL, this hook runs instead of `finish` when the node fails the request with
     * ERR_UNAUTHENTICATED or ERR_FORBIDDEN.  request_checks.c sets the hook. */
    void (*on_auth_error)(struct call *);
    /* If not NULL, this hook lets the handler clean up before a denial of access (401 or 403) is
     * sent. */
    void (*on_denied)(struct call *);
    /* True if the request arrived on the plain port for health probes, which needs no
     * credential. */
    bool is_probe;
    /* True if the node requires authentication and the client has no valid identity, but this route
     * also serves anonymous clients (NEEDS_OPTIONAL). */
    bool is_anonymous;
    bool is_secure; /* True if the request arrived through TLS. */
    /* A number that identifies the HTTP/2 connection on which the request arrived, or 0 for
     * HTTP/1. */
    uint32_t connection;
    /* For each protection (TLS, authentication), true if this request came without it and is served
     * only because the server runs with --optional. */
    bool lacks_protection[PROTECTIONS];
    /* True for a watch whose response is a stream of server-sent events, as a browser's EventSource
     * expects. */
    bool is_event_source;
    /* Identifies the client in rate limits and in the budgets that clients share.  It is derived
     * from the client's authenticated identity, or else from its address.  Valid only if
     * `has_client` is set. */
    uint64_t client_key;
    /* False for requests from other nodes, for health probes and for background work.  These do not
     * count against any client's limits. */
    bool has_client;
    /* How much this call has reserved of each resource that all clients share, such as memory and
     * watches (client_budgets.h). */
    uint64_t reserved[API_BUDGETS];
    /* True if the server has decided to end this call, because other clients need the memory or the
     * watch slot that the call holds. */
    bool is_evicted;
    /* True if the call's bytes count against its client's rate limits, whenever it has any. */
    bool is_metered;
    /* The size of the request's URL and body, as counted by the rate limit. */
    size_t metered_bytes;
    /* State for a write that copies values within the store, such as a revert.  The number of bytes
     * copied is known only afterwards, so parallel writes of this kind could all evade the client's
     * rate limit.  They are therefore queued, and run one at a time per client. */
    struct {
        bool must_queue;
        TAILQ_ENTRY(call) link;
        struct call *next_ready; /* The link in the list of writes whose turn has come. */
    } copying;
    /* True if the call was written to the audit log before its response, so that it must not be
     * logged again. */
    bool is_audited;
    /* Whether the call has read a prefix of --audit-reads, and whether its line is written. */
    enum { AUDITED_READ_NONE, AUDITED_READ_DUE, AUDITED_READ_LOGGED } audited_read;
    bool is_over_limit; /* True if a rate limit has refused the request. */
    /* The limit that has refused the request, or a message of its stream.  Empty if none has. */
    struct limit_name limit;
    /* The status with which REST would report the call's failure, if the response does not show it:
     * etcd's API has other statuses, and a stream fails after its 200.  0 once it is counted. */
    int rest_status;
    bool has_wrong_credential;
    /* What the call has cost since it was last entered into its client's account. */
    struct uncharged {
        uint64_t work, bytes_in;
    } uncharged;
    uint64_t streamed_size; /* The size of a response that is sent piece by piece, if known. */
    /* A copy of the client's address, for its account and the logs.  It is made when the response
     * begins, because the HTTP request is not available after that. */
    char address[HTTP_PEER_MAX];
    /* The sealed (encrypted) token from the request's cookie, or NULL.  A browser sends that cookie
     * to authenticate a watch.  op.credential points to this blob, and the node decrypts the token
     * when it checks the op's permissions.  Only a root token is decrypted at once, by
     * admission_identify_sealed. */
    struct blob *sealed_token;
    /* The request's span for distributed tracing on this node.  All zeros if the request is not
     * traced. */
    struct trace_context trace;
    unsigned char trace_parent[8];
    struct task task; /* `task` carries the call to another thread, where `next` then runs. */
    void (*next)(struct call *call);

    /* A handler sets the remaining fields to add headers to the response. */
    uint64_t etag; /* The revision to send as ETag, or 0 for no ETag. */
    /* True if the call has read from the store.  Unless the read was linearizable, the response
     * then names the read's consistency level in the header Holdfast-Consistency. */
    bool is_read;
    /* True if the request's Accept header decides whether the response is JSON or the raw value.
     * The JSON response and the raw response then get different ETags. */
    bool is_negotiated;
    /* If true, the response's CORS headers allow the web page that made the request (`origin`) to
     * send and receive cookies. */
    bool allows_cookie;
    const char *cookie; /* The value of Set-Cookie, or NULL. */
    bool nosniff;
    bool is_gzipped; /* The response's body has the Content-Encoding gzip. */
    /* The value of Retry-After in a 429 or 503.  If 0, one second is sent. */
    uint64_t retry_after_s;
    const char *allow;
    const char *content_security_policy;
    /* The request's Origin header if that web page may read the response (CORS), and otherwise
     * NULL. */
    const char *origin;
    char *location; /* The value of the response's Location header, or NULL.  call_end frees it. */
};

static inline uint64_t call_now_ms(const struct call *call)
{
    return call->worker->api->config.now_ms(call->worker->api->config.arg);
}

static inline uint64_t call_now_us(const struct call *call)
{
    return call->worker->api->config.now_us(call->worker->api->config.arg);
}

/* ---- Limits */

struct client_rates;
/* Returns the server's rate limits.  The server must have an admission module. */
struct client_rates *call_rates(const struct call *call);
/* Applies the rate limits to the call's request, or to a message of its stream.  Returns 0 if it is
 * admitted.  Otherwise returns the milliseconds to wait, and names the limit in call->limit. */
uint64_t call_apply_rates(struct call *call, size_t bytes);

static inline uint64_t call_wall_ms(const struct call *call)
{
    const struct api_config *config = &call->worker->api->config;
    return config->wall_ms(config->arg);
}

/* ---- Creating calls, and submitting their requests to the node */

/* Creates a call for an HTTP request.  Pass NULL as `request` for background work that has no
 * client. */
struct call *call_new(struct worker *worker, struct http_request *request);
/* Detaches the HTTP request from the call and returns it, so that the caller can send the response.
 * The worker then no longer counts the call as unanswered. */
struct http_request *call_take_request(struct call *call);
/* Frees the call.  If the node is still working on call->op, the call is freed when the node has
 * finished, and the op's completion callback does not run. */
void call_end(struct call *call);
/* Resets call->op and sets its type.  The previous result in call->op is freed.  The handler then
 * fills in the arguments. */
struct op *call_prepare(struct call *call, enum op_type type);
/* Submits call->op to the node, with the timeout and the consistency from the request's query
 * parameters.  `finish` runs on the call's thread when the node has the result, which may be before
 * this function returns. */
void call_submit_op(struct call *call, void (*finish)(struct call *));
/* Like call_submit_op, but ignores the request's consistency and redirect parameters.  A read is
 * always linearizable, and the client is never redirected to the leader. */
void call_submit_linearizable(struct call *call, void (*finish)(struct call *));
/* Like call_submit_linearizable, but reads this node's state, however old it is. */
void call_submit_stale(struct call *call, void (*finish)(struct call *));
/* Submits call->op once more, and keeps its deadline and its `finish` callback. */
void call_submit_again(struct call *call);

/* Sets up `call->op` as a request of `type`, and submits it to the node.  Use this function for
 * types that take no arguments, such as OP_STATUS.  The functions below submit the types that take
 * arguments. */
void call_submit(struct call *call, enum op_type type, void (*finish)(struct call *));
/* Waits until this node has applied all committed writes, like a linearizable read.  But if there
 * is no leader, does not fail: the call continues with this node's local state. */
void call_catch_up_if_possible(struct call *call, void (*finish)(struct call *));
/* Waits until this node has applied all that it has ever shown to a client, like a serializable
 * read.  That normally takes no time, and no message to the leader. */
void call_catch_up_locally(struct call *call, void (*finish)(struct call *));
/* Waits until this node has applied `revision`, without asking the leader. */
void call_await_revision(struct call *call, uint64_t revision, void (*finish)(struct call *));
/* Waits like a read with the request's consistency.  Fails with ERR_OUT_OF_RANGE if the cluster has
 * not reached `revision`. */
void call_check_revision(struct call *call, uint64_t revision, void (*finish)(struct call *));
/* Submits an encoded command as a write, and takes over the caller's reference to `command`.  One
 * call may submit several writes in turn. */
void call_write(struct call *call, struct blob *command, void (*finish)(struct call *));
/* Like call_write, for a revert's dry run, which fails if the revert would exceed a quota. */
void call_preview_revert(struct call *call, struct blob *command, void (*finish)(struct call *));
/* Like call_write, for a call that needs to read this node's state afterwards. */
void call_write_before_read(struct call *call, struct blob *command, void (*finish)(struct call *));
/* Prepares a second write of the same client, whose result nobody awaits.  Takes over `command`,
 * and with `takes_idempotency` the request's idempotency key.  Pass the returned call to
 * call_submit_op, with call_end as `finish`.  Writes that are submitted together normally share a
 * batch and keep their order, but either may fail, or be applied without the other. */
struct call *call_new_companion(struct call *call, struct blob *command, bool takes_idempotency);
/* Like call_write, but the node delays the transaction `program` until it is ready: its comparisons
 * are true, or the queues that it pops from are not empty (command_program.h).  The delay lasts at
 * most call->parameters.wait_ms.  Then the transaction runs as an ordinary one.  `program` must not
 * be NULL. */
void call_write_when_ready(struct call *call, struct blob *program, void (*finish)(struct call *));
void call_keepalive(struct call *call, uint64_t lease, void (*finish)(struct call *));
void call_query_ttl(struct call *call, uint64_t lease, void (*finish)(struct call *));
void call_list(struct call *call, const struct list_query *query, uint64_t revision,
               void (*finish)(struct call *));
/* Translates `when` (a revision, a time or an age) into a revision, with a linearizable read.  On
 * success, the callback `finish` finds the revision in op.read.seen_revision.  On failure, it
 * should send the error with kv_fail_read. */
void call_resolve(struct call *call, struct when when, void (*finish)(struct call *));
void call_watch(struct call *call, struct watch_cursor *cursor, void (*finish)(struct call *));
/* Reads all roles and tokens.  If `only_own` is set, reads only the client's own token and its
 * roles. */
void call_read_auth(struct call *call, bool only_own, void (*finish)(struct call *));
/* Like call_submit, but the node also writes the list of members to *call->op.cluster.  This
 * function allocates that memory and stores it in call->ctx, which is freed with the call.  So the
 * handler must not set call->ctx. */
void call_read_members(struct call *call, enum op_type type, void (*finish)(struct call *));
/* call_member_change returns the membership change for the handler to fill in, and
 * call_submit_member_change submits the change.  Both need an earlier call_read_members, which
 * allocates the change. */
struct member_change *call_member_change(struct call *call);
void call_submit_member_change(struct call *call, void (*finish)(struct call *));
/* Asks the node to release the backup `id`.  Does not wait for the result. */
void call_close_backup(struct worker *worker, uint64_t id);

/* Returns the encoded command of the latest write that the call has submitted, even if the call has
 * submitted reads since.  Returns NULL if the call has not written.  The blob is borrowed. */
static inline struct blob *call_command(const struct call *call)
{
    return op_is_write(&call->op) ? call->op.write.command : call->earlier_command;
}
/* Submits call->op again with a new deadline and the same `finish` callback, to read the next page
 * of a result. */
void call_continue(struct call *call);
/* Caps the request's timeout at one second.  Meant for health probes, and for queries that can
 * still give a useful answer if the leader does not reply. */
void call_use_short_timeout(struct call *call);
/* Returns the part of the request's path after the route's prefix: "a/b" for /kv/a/b. */
static inline struct slice call_path_rest(const struct call *call)
{
    struct slice path = http_request_path(call->http);
    size_t skip = strlen(call->route->path);
    return slice_of((const char *)path.data + skip, path.size - skip);
}
/* Removes `suffix` from the end of *rest.  Returns false if *rest does not end with `suffix`. */
bool path_strip_suffix(struct slice *rest, const char *suffix);
/* call_to_main passes `call` from the worker's thread to the main (node's) thread, and runs `next`
 * there.  call_from_main does the reverse.  If the worker itself runs on the main thread, both
 * functions run `next` directly. */
void call_to_main(struct call *call, struct worker *worker, void (*next)(struct call *));
void call_from_main(struct call *call, struct worker *worker, void (*next)(struct call *));
/* Returns the copy of the node's status that came with the result of call->op.  If call->op is in
 * flight or has no result yet, returns worker_node_status() instead. */
const struct node_status *call_node_status(struct call *call);
/* Returns the worker's cached copy of the node's status, and starts a refresh of that copy.
 *
 * On a worker thread, the copy can be slightly out of date.  Its time fields, such as `wall_ms`,
 * can be much older, because the node sends no update if only they have changed (status_push.h). */
const struct node_status *worker_node_status(struct worker *worker);
/* Returns true if the node authenticates clients, because it runs with --auth or because
 * authentication was enabled through etcd's API. */
bool call_auth_is_enabled(const struct call *call);
/* Returns true if a request without a credential has full access.  There are two such cases:
 *   - Authentication is off.
 *   - The node runs with --auth and --optional=auth, and authentication has not been enabled
 *     through etcd's API. */
bool call_may_omit_credential(const struct call *call);
/* Registers `stop` for a call whose response is a stream.  When the server shuts down, `stop` is
 * called, maybe repeatedly, and must end the stream now or soon.  Before the call ends, unregister
 * the hook by passing NULL. */
void call_on_stop(struct call *call, void (*stop)(struct call *));
/* Calls every `stop` hook that is registered with the worker. */
void call_stop_streams(struct worker *worker);

#endif
