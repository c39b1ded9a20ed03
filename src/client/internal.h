/* internal.h - what the files of libholdfast share.  See include/holdfast/client.h for the
 * library's contract. */
#ifndef CLIENT_INTERNAL_H
#define CLIENT_INTERNAL_H

#include <holdfast/client.h>

#include <cjson/cJSON.h>
#include <curl/curl.h>
#include <pthread.h>

/* getentropy is in POSIX.1-2024.  Older systems declare it in different headers, so we declare it
 * ourselves. */
int getentropy(void *buffer, size_t size);

enum {
    DEFAULT_TIMEOUT_MS = 5000,
    DEFAULT_PORT = 8001,
    /* A handle keeps at most this many unused `struct connection`s for later calls. */
    CONNECTIONS_IDLE_MAX = 16,
    /* Each `struct connection` keeps at most this many sockets open, to different nodes. */
    SOCKETS_IDLE_MAX = 5,
    /* A socket that was idle for longer than this is not reused.  The limit is below the nodes' own
     * idle timeout, so that a node does not close a socket just as we send on it. */
    CONNECTION_AGE_MAX_S = 20,
    /* After a node has failed or was not ready, it is tried last for this long. */
    AVOID_MS = 10 * 1000,
    /* After a node has served a request, it counts as ready for this long, and gets requests
     * without a GET /readyz first. */
    READY_MS = 2000,
    /* In the first pass over the nodes, the timeout of GET /readyz lies between these two
     * bounds. */
    CHECK_MIN_MS = 250,
    CHECK_MAX_MS = 1000,
    /* A TLS connection gets at least this long to be set up, if the deadline allows.  Giving up
     * earlier would waste the work that a busy node has put into the handshake. */
    HANDSHAKE_MS = 1500,
    BACKOFF_MIN_MS = 20,
    BACKOFF_MAX_MS = 400,
    REDIRECTS_MAX = 4,
    /* A write is not retried if less than this time is left before the deadline. */
    WRITE_AGAIN_MIN_MS = 50,
    /* The timeout that we ask of a node is at least this much shorter than our own, unless our own
     * is very short. */
    MARGIN_MIN_MS = 50,
    LEARN_MS = 500, /* The longest time that a call spends on refreshing the list of members. */
    LEARN_EVERY_MS = 30 * 1000,
    SILENCE_MAX_S = 60, /* A download or a watch fails if no byte arrives for this long. */
    TOKEN_MAX = 1024,
    OWN_KEY_SIZE = 32, /* The length of the idempotency keys that the library generates. */
    /* At most this many idempotency keys of finished writes wait until a later write tells the
     * cluster to forget them.  Further keys are left to expire in the cluster. */
    DONE_MAX = 256,
    DONE_PER_WRITE = 16,
    PROBE_MS = 500, /* The timeout of the handshake that tests whether a port speaks TLS. */
};

/* ---- buffer.c: a growable buffer, and the encodings that requests are written in.
 *
 * Errors are sticky.  After a failed allocation, `failed` is true and every append does nothing, so
 * a caller checks `failed` only once, after the last append. */

struct buffer {
    char *data; /* NULL until the first append.  After that, a NUL follows the `size` bytes. */
    size_t size, capacity;
    bool failed;
};

void buffer_free(struct buffer *buffer);
void buffer_add(struct buffer *buffer, const void *data, size_t size);
void buffer_text(struct buffer *buffer, const char *text);
void buffer_format(struct buffer *buffer, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
/* Appends `bytes` percent-encoded.  Letters, digits and -._~ stay as they are, and so do slashes if
 * `keep_slash` is true. */
void buffer_percent(struct buffer *buffer, struct holdfast_bytes bytes, bool keep_slash);
/* Appends a comma and a JSON member: `,"name":"text"`.  If `bytes` is not valid UTF-8 or contains a
 * NUL, appends `,"name_b64":"..."` with the bytes in base64 instead. */
void buffer_json_bytes(struct buffer *buffer, const char *name, struct holdfast_bytes bytes);
void buffer_base64(struct buffer *buffer, struct holdfast_bytes bytes);
/* These three functions append a query parameter to the URL path in `target`, after a `?` or an `&`
 * as needed.  param_add appends `text` as it is.  param_bytes appends `name=bytes`,
 * percent-encoded.  param_optional is like param_bytes, but appends nothing if `bytes` is empty. */
void param_add(struct buffer *target, const char *text);
void param_bytes(struct buffer *target, const char *name, struct holdfast_bytes bytes);
void param_optional(struct buffer *target, const char *name, struct holdfast_bytes bytes);
/* Zeroes a secret; unlike memset, the compiler cannot leave it out. */
void wipe_secret(void *secret, size_t size);

/* ---- result_memory.c: a `struct holdfast_result` together with all memory that it points to. */

struct result {
    /* The part that the application sees.  It must be the first member, because the application's
     * pointer to it is cast back to `struct result`. */
    struct holdfast_result public;
    struct chunk *chunks;
    struct buffer body; /* The body of the HTTP response.  `public.json` points into it. */
    bool failed;        /* True if memory ran out while the result was being filled. */
};

struct result *result_new(void); /* Returns a blank result, or NULL if memory ran out. */
/* Allocates `n` zeroed elements of `size` bytes, which are freed with the result.  If memory runs
 * out, sets `result->failed` and returns NULL. */
void *result_alloc(struct result *result, size_t n, size_t size);
/* Copies the bytes into memory that the result owns, and adds a NUL.  Returns "" if memory ran
 * out. */
const char *result_copy(struct result *result, const void *data, size_t size);
/* Copies a string into memory that the result owns.  Returns "" if `text` is NULL or memory ran
 * out. */
const char *result_text(struct result *result, const char *text);
/* Sets the result's `error`, and formats its `message`. */
void result_error(struct result *result, enum holdfast_error error, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* Prepares `result` for another attempt: moves its contents to `before`, and leaves it blank except
 * for the count of attempts.  Call result_prefer_response after the attempt. */
void result_save(struct result *result, struct result *before);
/* Keeps in `result` the more informative of two attempts, and frees the other.  `before` is the
 * earlier attempt, from result_save.  For example, one node's "no leader" says more than a refused
 * connection to the next node. */
void result_prefer_response(struct result *result, struct result *before);
/* Returns the pointer that the application gets.  If `result` is NULL or memory ran out while it
 * was filled, frees it and returns a static HOLDFAST_NO_MEMORY result instead. */
struct holdfast_result *result_finish(struct result *result);
/* Returns a static HOLDFAST_NO_MEMORY result with this outcome.  holdfast_result_free ignores such
 * a result. */
struct holdfast_result *result_no_memory(enum holdfast_outcome outcome);
/* Returns a new result for the application, with this error and the outcome
 * HOLDFAST_NOT_APPLIED. */
struct holdfast_result *result_failure(enum holdfast_error error, const char *message);

/* ---- nodes.c: the nodes that a handle knows, which of them leads, and which to ask next.
 *
 * A caller of a function that takes `struct nodes` holds the handle's lock, unless the function
 * reads only members that never change. */

struct known_node {
    uint64_t id; /* Counts up in the order in which the nodes became known.  0 marks a free slot. */
    char url[HOLDFAST_URL_MAX];
    /* Until this time of monotonic_ms(), the node is tried last, because it has failed. +
     * uint64_t ready_until_ms;| Until this time, the node gets requests without a readiness check
     * first. */
    uint64_t avoid_until_ms;
    uint64_t ready_until_ms;
};

struct nodes {
    /* The first `n_endpoints` slots hold the nodes that were passed to holdfast_open.  The others
     * hold members that the handle has learned from responses. */
    struct known_node slots[HOLDFAST_NODES_MAX];
    uint32_t n_endpoints;
    uint64_t next_id;
    uint64_t preferred;            /* The id of the node that answered most recently. */
    char leader[HOLDFAST_URL_MAX]; /* The leader's base URL, or "" if the leader is not known. */
    bool only_endpoints;
    /* True if requests carry a token that must not cross the network in plain text.  Plain HTTP is
     * then allowed only to this machine. */
    bool protect_token;
};

/* Parses one entry of a list of endpoints, and writes it to `out` as "scheme://host:port".
 * `before` is the result for the previous entry, or "" for the first.  It supplies the scheme, and
 * the host of a bare port such as "8002".  Returns false, with a message in `why`, if the entry is
 * invalid. */
bool url_parse(const char *text, size_t size, const char *before, char out[HOLDFAST_URL_MAX],
               char why[HOLDFAST_MESSAGE_MAX]);
bool url_is_https(const char *url);
/* Fills `nodes` from the list of endpoints.  If `tls` is true, the default scheme is https.  The
 * caller has already set the two flags in `nodes`.  Returns false with a message in `why`. */
bool nodes_init(struct nodes *nodes, const char *endpoints, bool tls,
                char why[HOLDFAST_MESSAGE_MAX]);
/* Returns false, with a message in `why`, if a request to `url` would send the token to another
 * machine in plain text. */
bool nodes_may_send(const struct nodes *nodes, const char *url, char why[HOLDFAST_MESSAGE_MAX]);
/* Checks the URL `text`, which came in a response of the node `from` and is therefore not trusted.
 * If requests may go there, writes it to `out` as "scheme://host:port" and returns true. */
bool nodes_accept(const struct nodes *nodes, const char *from, const char *text,
                  char out[HOLDFAST_URL_MAX]);
/* Adds a member to the known nodes.  `url` must have passed nodes_accept. */
void nodes_learn(struct nodes *nodes, const char *url);
void nodes_set_leader(struct nodes *nodes, const char *url);
/* Records that the node has answered, so that it is preferred from now on.  `ready` is true if the
 * response also shows that the node can serve requests. */
void nodes_on_response(struct nodes *nodes, const char *url, bool ready, uint64_t now_ms);
/* Records that the node failed or was not ready.  It is then tried last for a while, and no longer
 * counts as the leader. */
void nodes_on_failure(struct nodes *nodes, const char *url, uint64_t now_ms);

/* A round is one pass of a call over all known nodes.  This struct lists the nodes that the current
 * round has asked, so that none is asked twice. */
struct round {
    char asked[HOLDFAST_NODES_MAX + 1][HOLDFAST_URL_MAX];
    uint32_t n_asked;
};
void round_add(struct round *round, const char *url);
/* Writes to `out` the URL of the best node that `round` has not asked yet.  Returns false if the
 * round has asked all nodes. */
bool nodes_pick(const struct nodes *nodes, const struct round *round, bool leader_first,
                uint64_t now_ms, char out[HOLDFAST_URL_MAX]);
uint32_t nodes_count(const struct nodes *nodes);
/* Returns true if the node has served a request so recently that it needs no readiness check (GET
 * /readyz) before the next one. */
bool nodes_is_ready(const struct nodes *nodes, const char *url, uint64_t now_ms);

/* ---- exchange.c: sends one HTTP request to one node, and reports exactly how far it got. */

/* The libcurl handles that one call uses at a time.  They keep sockets to several nodes open
 * between calls. */
struct connection {
    CURL *curl;
    CURLM *multi; /* libcurl keeps the open sockets in this multi handle. */
    /* The value of fork_generation() at creation.  If the current value differs, this process is a
     * forked child, and the sockets belong to its parent. */
    unsigned generation;
    /* When the last request on this connection ended, or 0 if there was none yet. */
    uint64_t used_ms;
    struct connection *next;
};

/* Lets the application cancel a request that waits at a node, which today is only the request for a
 * lock.  `wanted` is polled, and returns true once the request should be cancelled. */
struct cancel {
    bool (*wanted)(void *arg);
    void *arg;
    /* A cancelled request may still be queued at a node.  To remove it from the queue, the request
     * is sent once more with this path and query, which does not wait. */
    const char *target;
};

struct request {
    const char *method;
    const char *target; /* The path and the query, already percent-encoded. */
    /* NULL if the request has no body.  A POST is then sent with an empty body. */
    const char *content_type;
    struct holdfast_bytes body;
    /* True if the request changes data.  Once it may have arrived, it must not be sent again
     * without an idempotency key. */
    bool is_write;
    /* True if the path accepts the parameter ?timeout=, by which we pass on our deadline. */
    bool takes_timeout;
    /* True if the caller wants the response as it is.  It need not be JSON, and an error response
     * is returned instead of being retried on another node. */
    bool is_document;
    bool wants_leader;
    bool any_node;  /* True if even a node without a leader can serve the request. */
    bool is_stream; /* True if the request must not be retried once `sink` has received data. */
    /* If not NULL, the body of a 200 response is passed to these callbacks instead of being kept in
     * memory. */
    const struct holdfast_sink *sink;
    /* The idempotency key to send, or NULL.  retry.c sets it for each attempt. */
    const struct write_key *key;
    const struct cancel *cancel; /* NULL if the request cannot be cancelled. */
    /* Called with the last error whenever all nodes have failed and are about to be tried again.
     * May be NULL. */
    void (*retrying)(void *arg, const char *why);
    void *retrying_arg;
};

/* Returns a request that changes data.  It goes to the leader first, because a follower would have
 * to forward it. */
static inline struct request request_write(const char *method, const char *content_type,
                                           struct holdfast_bytes body)
{
    return (struct request){ .method = method,
                             .content_type = content_type,
                             .body = body,
                             .is_write = true,
                             .takes_timeout = true,
                             .wants_leader = true };
}

static inline bool request_is_cancelled(const struct request *request)
{
    return request->cancel != NULL && request->cancel->wanted(request->cancel->arg);
}

enum exchange_end {
    EXCHANGE_COMPLETED,
    EXCHANGE_NOT_SENT, /* No byte of the request was sent, so a retry is safe. */
    EXCHANGE_LOST,     /* The request may have arrived, but no complete response came back. */
    /* The response was abandoned because it exceeded the handle's `answer_max`. */
    EXCHANGE_TOO_BIG,
    EXCHANGE_NO_MEMORY,
};

/* The result of sending one request to one node. */
struct exchange {
    enum exchange_end end;
    bool timed_out;
    bool untrusted; /* True if TLS could not be set up.  `error` and `hint` then explain why. */
    int status;
    struct buffer body;
    /* The response's Holdfast-Leader header, or "" if it had none. */
    char leader[HOLDFAST_URL_MAX];
    /* The "scheme://host:port" part of the response's Location header, or "" if it had none. */
    char location[HOLDFAST_URL_MAX];
    uint64_t revision;
    uint32_t retry_after_ms;
    /* How long it took to resolve the node's host name, or 0 if no lookup succeeded. */
    uint64_t lookup_ms;
    struct holdfast_snapshot snapshot;
    bool sink_begun; /* True if the request's `sink` has received part of the body. */
    bool sink_ended; /* True if a callback of the request's `sink` stopped the transfer. */
    char error[CURL_ERROR_SIZE + HOLDFAST_URL_MAX];
    char hint[HOLDFAST_MESSAGE_MAX];
};

/* Sends `request` once to the base URL `node`, and waits for the response.  `connect_ms` limits the
 * time to connect, and `timeout_ms` the whole exchange.  The caller frees `out->body`. */
void exchange_run(struct holdfast *db, struct connection *connection, const struct request *request,
                  const char *node, uint32_t timeout_ms, uint32_t connect_ms, struct exchange *out);

/* ---- resolve.c: looks up a node's host name on behalf of libcurl.
 *
 * `node` is always a base URL from url_parse, and the returned lists are for CURLOPT_RESOLVE. */

/* Returns true if the host in the URL `node` must be looked up, which means that it is neither an
 * IP address nor "localhost". */
bool resolve_is_needed(const char *node);
/* Looks up the host of the URL `node`, and blocks meanwhile.  After CURLE_OK, *out is a
 * CURLOPT_RESOLVE list with the addresses, or NULL if none of them can be written in such a list.
 * The caller frees the list. */
CURLcode resolve_node(const char *node, struct curl_slist **out, char *error, size_t error_size);
/* Returns a CURLOPT_RESOLVE list that removes the node's addresses from libcurl's cache, or NULL if
 * memory ran out.  The caller frees the list. */
struct curl_slist *resolve_forget(const char *node);

/* ---- handle.c: the state behind the public `struct holdfast`, and its pool of connections. */

struct holdfast {
    /* Protects the members from `nodes` to `n_done`.  It is never held during a request. */
    pthread_mutex_t lock;
    struct nodes nodes;
    struct connection *idle;
    uint32_t n_idle;
    /* When the list of members is next refreshed.  It is 0 until the first call has succeeded, and
     * no refresh happens before that. */
    uint64_t learn_at_ms;
    /* The token for the Authorization header, or "" if there is none. +    char done[DONE_MAX]| The
     * idempotency keys of finished writes.  Later writes send them in the Idempotency-Done header,
     * so that the cluster can forget them. */
    char token[TOKEN_MAX + 1];
    char done[DONE_MAX][OWN_KEY_SIZE + 1];
    uint32_t n_done;

    /* fork.c links all open handles through this pointer, under a lock of its own. */
    struct holdfast *next;

    /* The remaining members do not change after holdfast_open, and need no lock. */
    uint32_t timeout_ms;
    bool keyless; /* True if the application passed HOLDFAST_NO_IDEMPOTENCY_KEYS. */
    size_t answer_max;
    char *user_agent;
    char *cacert, *cert, *key; /* The paths of the TLS files.  Each is NULL if it was not given. */
};

/* Takes an idle connection from the handle's pool, or creates one.  Returns NULL if memory ran
 * out. */
struct connection *connection_take(struct holdfast *db);
/* Puts the connection back into the handle's pool, or frees it if the pool is full. */
void connection_return(struct holdfast *db, struct connection *connection);

/* ---- fork.c: keeps the library usable in the child of a fork(2), and harmless to the parent. */

/* Registers the pthread_atfork handlers.  Call it once per process.  Returns false if memory ran
 * out. */
bool fork_init(void);
void fork_add_handle(struct holdfast *db);
void fork_remove_handle(struct holdfast *db);
/* Between fork_block and fork_allow, a fork(2) by another thread has to wait.  Put them around each
 * use of libcurl that may touch TLS or a socket.  The pairs must not nest.  Between them, the
 * thread must neither wait nor call the application. */
void fork_block(void);
void fork_allow(void);
/* Runs a transfer like curl_easy_perform, but lets other threads fork while it waits for the
 * network.  `cancel` may be NULL. */
CURLcode fork_perform(CURLM *multi, CURL *curl, const struct cancel *cancel);
/* Returns a counter that increases in the child at each fork.  An object stores the value when it
 * is created, and fork_is_inherited later tells whether the object comes from the parent. */
unsigned fork_generation(void);

static inline bool fork_is_inherited(unsigned generation)
{
    return generation != fork_generation();
}

/* ---- curl_handles.c: creates and frees the libcurl handles of a `struct connection`. */

/* Returns a connection that has no open socket yet, or NULL if memory ran out. */
struct connection *curl_handles_new(void);
/* Closes the connection's sockets and frees it.  Does nothing if `connection` is NULL. */
void curl_handles_free(struct connection *connection);

/* ---- tls_errors.c: checks and applies a handle's credentials, and explains why TLS has failed. */

/* Returns true if the token has at most TOKEN_MAX characters, all of them visible ASCII.  The token
 * goes into an HTTP header, where a line break would start another header. */
bool token_is_valid(const char *token);
/* Returns false, with a message in `why`, if one of the handle's TLS files cannot be read, or if
 * only one of the certificate and its key was given. */
bool tls_files_readable(const struct holdfast *db, char why[HOLDFAST_MESSAGE_MAX]);
void tls_set_curl_options(CURL *curl, const struct holdfast *db);
/* Writes to `out->error` and `out->hint` that the node was addressed by http:// but expects TLS. */
void tls_explain_required(const char *node, struct exchange *out);
/* Returns true if the failed exchange, which libcurl ended with `code`, failed because of TLS.  The
 * node has then applied nothing, and `out->error` and `out->hint` explain the failure. */
bool tls_explain_failure(const struct holdfast *db, const char *node, CURLcode code,
                         struct exchange *out);

/* ---- idempotency.c: the idempotency key of one call, which makes it safe to send a write
 * again. */

struct write_key {
    /* The Idempotency-Key header, or "" if the request is sent without one. */
    char key[HOLDFAST_IDEMPOTENCY_KEY_MAX + 1];
    /* The Idempotency-Done header: the keys of earlier, finished writes, which the cluster may now
     * forget. */
    char done[DONE_PER_WRITE * (OWN_KEY_SIZE + 1)];
    /* The handle's token when the call began.  The cluster stores idempotency keys per identity, so
     * all attempts must use this token even if the application replaces it meanwhile. +    uint32_t
     * window_s;| For how long the cluster is asked to remember the key. */
    char token[TOKEN_MAX + 1];
    uint32_t window_s;
    bool own; /* True if the library generated the key, and false if the application supplied it. */
    /* True if an earlier attempt of this call may have been applied, or may still be. */
    bool outcome_unknown;
};

/* Chooses the idempotency key for a call, and stores it in *out, which must be zeroed.  `given` is
 * the application's own key, or NULL.  Returns NULL on success, or a message that says why `given`
 * is refused. */
const char *idempotency_begin(struct holdfast *db, const struct request *request, const char *given,
                              uint32_t timeout_ms, struct write_key *out);
/* What the retry loop does after an attempt: follow its own rules (KEY_UNDECIDED), repeat the write
 * with the same idempotency key (KEY_SEND_AGAIN), or repeat it without a key because the cluster
 * cannot store more keys (KEY_SEND_WITHOUT). */
enum write_key_next { KEY_UNDECIDED, KEY_SEND_AGAIN, KEY_SEND_WITHOUT };
/* Call this after each attempt, with the attempt's result in `r`. */
enum write_key_next idempotency_next_step(struct write_key *key, const struct holdfast_result *r);
/* Call this when the call ends.  It sets `r->outcome` to HOLDFAST_UNKNOWN if an earlier attempt may
 * have been applied and the last response does not settle that.  If the key is no longer needed, a
 * later write will tell the cluster to forget it. */
void idempotency_end(struct holdfast *db, struct write_key *key, struct holdfast_result *r);

/* ---- clock.c: the clock for deadlines, retries and leases. */

/* Returns the milliseconds since an arbitrary moment.  Where the system allows, the clock keeps
 * running while the machine is suspended. */
uint64_t monotonic_ms(void);

/* ---- retry.c: tries a request on one node after another, until it succeeds or must be given
 * up. */

/* Sends the request, with retries, and fills the members that every result has, such as `error`,
 * `outcome`, `message` and `json`.  `error` is HOLDFAST_OK only after a 2xx response that looks
 * like Holdfast's. */
void call_run(struct holdfast *db, const struct request *request, const struct holdfast_call *call,
              struct result *result);
/* Adds the members in `info`, a parsed response of GET /cluster/info, to the nodes that the handle
 * knows. */
void learn_members(struct holdfast *db, struct result *info);

/* ---- response_parser.c: parses the JSON of responses into results. */

/* The "type" of each enum holdfast_op_type in the JSON of a batch. */
extern const char *const op_type_names[];
struct cJSON;
/* Parses a response body.  Returns NULL unless the body is exactly one JSON object.  The caller
 * frees the tree with cJSON_Delete. */
struct cJSON *response_parse(const struct buffer *body);
/* Reads the member "key" or "key_b64" of `json` into *out, whose bytes `result` owns.  Returns
 * false if the key is missing or empty. */
bool response_read_key(struct result *result, const struct cJSON *json, struct holdfast_bytes *out);
/* Returns true if `json` is a node's error for a plain HTTP request to its TLS port.  The node has
 * not processed such a request. */
bool response_requires_tls(const struct cJSON *json);
/* Fills `result` from a node's error response, and sets *retryable if the node allows a retry.
 * Returns false if `json` is not an error in Holdfast's format. */
bool response_read_error(struct result *result, const struct cJSON *json, bool *retryable);
/* Reads the "events" of one line of a watch response into `change`.  `result` owns their memory.
 * Returns false if they are malformed, or if memory ran out. */
bool response_read_events(struct result *result, const struct cJSON *json,
                          struct holdfast_change *change);
/* Tells response_fill which JSON members to expect.  RESPONSE_DOCUMENT leaves the body unparsed. */
enum response_kind {
    RESPONSE_DOCUMENT,
    RESPONSE_GET,
    RESPONSE_PUT,
    RESPONSE_DELETE,
    RESPONSE_LIST,
    RESPONSE_HISTORY,
    RESPONSE_COMPACT,
    RESPONSE_REVERT,
    RESPONSE_BATCH,
    RESPONSE_STATUS,
    RESPONSE_INFO,
};
/* Fills the members of a successful result from its JSON body.  If a required member is missing or
 * malformed, the result's error becomes HOLDFAST_BROKEN_ANSWER. */
void response_fill(struct result *result, enum response_kind kind);

/* ---- requests.c: the helpers with which the public functions run their requests. */

/* Returns a complete copy of the application's `call`, which may be NULL, or shorter because it was
 * compiled against an older header.  Missing members get their defaults. */
struct holdfast_call request_read_call(const struct holdfast_call *call);
/* Runs the request with the path and query in `target`, and parses the response as `kind`.  Frees
 * the buffers `target` and `body`.  `body` is the buffer that `request.body` points into, or
 * NULL. */
struct holdfast_result *request_run(struct holdfast *db, struct request request,
                                    struct buffer *target, struct buffer *body,
                                    const struct holdfast_call *call, enum response_kind kind);

#endif
