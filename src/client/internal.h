/* internal.h - what the files of libholdfast share.  See include/holdfast/client.h for the
 * library's contract. */
#ifndef CLIENT_INTERNAL_H
#define CLIENT_INTERNAL_H

#include <holdfast/client.h>

#include <cjson/cJSON.h>
#include <curl/curl.h>
#include <pthread.h>

int getentropy(void *buffer, size_t size); /* POSIX.1-2024; older systems differ in its header */

enum {
    DEFAULT_TIMEOUT_MS = 5000,
    DEFAULT_PORT = 8001,
    CONNECTIONS_IDLE_MAX = 16, /* pooled idle connections */
    SOCKETS_IDLE_MAX = 5,      /* of each, to different nodes */
    CONNECTION_AGE_MAX_S = 20, /* maximum idle time; shorter than the nodes' */
    AVOID_MS = 10 * 1000,      /* a failed or unready node is tried last for this long */
    READY_MS = 2000,           /* a node that served is not checked again for this long */
    CHECK_MIN_MS = 250,        /* bounds on the readiness check's timeout */
    CHECK_MAX_MS = 1000,
    HANDSHAKE_MS = 1500, /* minimum for TLS: an aborted handshake wastes work */
    BACKOFF_MIN_MS = 20,
    BACKOFF_MAX_MS = 400,
    REDIRECTS_MAX = 4,
    WRITE_AGAIN_MIN_MS = 50, /* with less time left a write is not tried again */
    MARGIN_MIN_MS = 50,      /* between the node's timeout and ours */
    LEARN_MS = 500,          /* timeout for fetching the members */
    LEARN_EVERY_MS = 30 * 1000,
    SILENCE_MAX_S = 60, /* of a slow response */
    TOKEN_MAX = 1024,
    OWN_KEY_SIZE = 32, /* of the idempotency keys that the library makes */
    DONE_MAX = 256,    /* keys that wait to be acknowledged; further ones expire */
    DONE_PER_WRITE = 16,
    PROBE_MS = 500, /* to find out whether a port speaks TLS */
};

/* ---- buffer.c: a growable buffer.  Errors are sticky: after a failed allocation every append does
 * nothing; check `failed` once, at the end. */

struct buffer {
    char *data; /* always followed by a NUL when not NULL */
    size_t size, capacity;
    bool failed;
};

void buffer_free(struct buffer *buffer);
void buffer_add(struct buffer *buffer, const void *data, size_t size);
void buffer_text(struct buffer *buffer, const char *text);
void buffer_format(struct buffer *buffer, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
/* Percent-encodes all but letters, digits and -._~ and, if asked, slashes. */
void buffer_percent(struct buffer *buffer, struct holdfast_bytes bytes, bool keep_slash);
/* A JSON member `,"name":"..."`, or `,"name_b64":"..."` for what JSON text cannot carry. */
void buffer_json_bytes(struct buffer *buffer, const char *name, struct holdfast_bytes bytes);
void buffer_base64(struct buffer *buffer, struct holdfast_bytes bytes);
/* Adds to the query of a target: `?text` or `&text`; `name=bytes`; the same unless it is empty. */
void param_add(struct buffer *target, const char *text);
void param_bytes(struct buffer *target, const char *name, struct holdfast_bytes bytes);
void param_optional(struct buffer *target, const char *name, struct holdfast_bytes bytes);
/* Zeroes a secret; unlike memset, the compiler cannot leave it out. */
void wipe_secret(void *secret, size_t size);

/* ---- result_memory.c: a result and all memory that it points to */

struct result {
    struct holdfast_result public; /* must be first: the caller has a pointer to it */
    struct chunk *chunks;
    struct buffer body; /* the response's, to which `json` points */
    bool failed;        /* memory ran out while filling it */
};

struct result *result_new(void); /* or NULL */
/* Zeroed memory that is freed with the result.  NULL: out of memory; the result is marked
 * failed. */
void *result_alloc(struct result *result, size_t n, size_t size);
/* A copy with a NUL after it; "" if memory ran out. */
const char *result_copy(struct result *result, const void *data, size_t size);
const char *result_text(struct result *result, const char *text); /* NULL: "" */
void result_error(struct result *result, enum holdfast_error error, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* Moves the contents to `before` and resets the result for a retry, except the attempt count. */
void result_save(struct result *result, struct result *before);
/* Afterwards: prefers an earlier node's response to a failure to reach the next node. */
void result_prefer_response(struct result *result, struct result *before);
/* Returns the result for the caller; the constant NO_MEMORY result if it is NULL or has failed. */
struct holdfast_result *result_finish(struct result *result);
/* The same, when a write may have been sent. */
struct holdfast_result *result_no_memory(enum holdfast_outcome outcome);
/* A finished result with this error. */
struct holdfast_result *result_failure(enum holdfast_error error, const char *message);

/* ---- nodes.c: the known nodes and the leader.  Callers hold the handle's lock. */

struct known_node {
    uint64_t id; /* 0: free slot */
    char url[HOLDFAST_URL_MAX];
    uint64_t avoid_until_ms; /* monotonic */
    uint64_t ready_until_ms;
};

struct nodes {
    struct known_node slots[HOLDFAST_NODES_MAX]; /* endpoints first, then learned ones */
    uint32_t n_endpoints;
    uint64_t next_id;
    uint64_t preferred;            /* id of the node that answered last */
    char leader[HOLDFAST_URL_MAX]; /* "" if not known */
    bool only_endpoints;
    bool secret; /* there is a token: plain HTTP only to this machine */
};

/* Reads an entry of an endpoints list into `out`, in canonical form; what it leaves out comes
 * from `before` ("" or an earlier result).  False with a message in `why`. */
bool url_parse(const char *text, size_t size, const char *before, char out[HOLDFAST_URL_MAX],
               char why[HOLDFAST_MESSAGE_MAX]);
bool url_is_https(const char *url);
/* `tls`: the scheme may be left out for https.  The flags in *nodes must already be set. */
bool nodes_init(struct nodes *nodes, const char *endpoints, bool tls,
                char why[HOLDFAST_MESSAGE_MAX]);
/* Whether this client may send requests to the node.  False with a message in `why`. */
bool nodes_may_send(const struct nodes *nodes, const char *url, char why[HOLDFAST_MESSAGE_MAX]);
/* A URL that the node at `from` named: canonical in `out` if it may be asked, else false. */
bool nodes_accept(const struct nodes *nodes, const char *from, const char *text,
                  char out[HOLDFAST_URL_MAX]);
void nodes_learn(struct nodes *nodes, const char *url); /* a member; already accepted */
void nodes_set_leader(struct nodes *nodes, const char *url);
/* `ready`: the response shows that the node can serve. */
void nodes_on_response(struct nodes *nodes, const char *url, bool ready, uint64_t now_ms);
void nodes_on_failure(struct nodes *nodes, const char *url, uint64_t now_ms);

/* The nodes that one round of one call has asked. */
struct round {
    char asked[HOLDFAST_NODES_MAX + 1][HOLDFAST_URL_MAX];
    uint32_t n_asked;
};
void round_add(struct round *round, const char *url);
/* The best node not asked yet; false when all were. */
bool nodes_pick(const struct nodes *nodes, const struct round *round, bool leader_first,
                uint64_t now_ms, char out[HOLDFAST_URL_MAX]);
uint32_t nodes_count(const struct nodes *nodes);
/* False if the node has to be checked before it is sent a request. */
bool nodes_is_ready(const struct nodes *nodes, const char *url, uint64_t now_ms);

/* ---- exchange.c: one HTTP exchange with one node */

struct connection {
    CURL *curl;
    CURLM *multi;        /* holds the open sockets */
    unsigned generation; /* see fork_is_inherited */
    uint64_t used_ms;    /* when its last exchange ended; 0: it is new */
    struct connection *next;
};

/* For a write that waits, and that the caller may cancel. */
struct cancel {
    bool (*wanted)(void *arg);
    void *arg;
    const char *target; /* a copy of the request with this target withdraws it */
};

struct request {
    const char *method;
    const char *target;       /* path and query, encoded */
    const char *content_type; /* NULL: no body; a POST then has an empty one */
    struct holdfast_bytes body;
    bool is_write;      /* must not be sent twice without a key */
    bool takes_timeout; /* the node understands ?timeout= here */
    bool is_document;   /* any response will do, JSON or not, and ends the call */
    bool wants_leader;
    bool any_node;                    /* a node without a leader serves it as well */
    bool is_stream;                   /* no retry once the response has started */
    const struct holdfast_sink *sink; /* takes the body of a 200; NULL: it is kept in memory */
    const struct write_key *key;      /* set by retry.c; or NULL */
    const struct cancel *cancel;      /* or NULL */
    void (*retrying)(void *arg, const char *why); /* before each further round; or NULL */
    void *retrying_arg;
};

/* A write, which the leader serves best. */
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
    EXCHANGE_NOT_SENT, /* nothing of it left this machine */
    EXCHANGE_LOST,     /* it may have arrived; no complete response */
    EXCHANGE_TOO_BIG,  /* the response exceeded the limit and was truncated */
    EXCHANGE_NO_MEMORY,
};

struct exchange {
    enum exchange_end end;
    bool timed_out;
    bool untrusted; /* TLS failed; see `error` and `hint` */
    int status;
    struct buffer body;
    char leader[HOLDFAST_URL_MAX];   /* headers; "" if absent */
    char location[HOLDFAST_URL_MAX]; /* scheme and authority alone */
    uint64_t revision;
    uint32_t retry_after_ms;
    uint64_t lookup_ms; /* that a successful lookup of the node's name took */
    struct holdfast_snapshot snapshot;
    bool sink_begun; /* it received part of the body */
    bool sink_ended; /* it refused more data */
    char error[CURL_ERROR_SIZE + HOLDFAST_URL_MAX];
    char hint[HOLDFAST_MESSAGE_MAX];
};

/* The caller frees out->body. */
void exchange_run(struct holdfast *db, struct connection *connection, const struct request *request,
                  const char *node, uint32_t timeout_ms, uint32_t connect_ms, struct exchange *out);

/* ---- resolve.c; `node` is a URL from url_parse, and the lists are for CURLOPT_RESOLVE */

/* Whether its host is a name. */
bool resolve_is_needed(const char *node);
/* Blocks.  After CURLE_OK, *out has the node's addresses, or is NULL. */
CURLcode resolve_node(const char *node, struct curl_slist **out, char *error, size_t error_size);
/* Removes those addresses again.  NULL: out of memory. */
struct curl_slist *resolve_forget(const char *node);

/* ---- handle.c */

struct holdfast {
    /* Held only briefly, never during an exchange. */
    pthread_mutex_t lock;
    struct nodes nodes;
    struct connection *idle;
    uint32_t n_idle;
    uint64_t learn_at_ms;      /* when to ask for the members next; 0: after the first response */
    char token[TOKEN_MAX + 1]; /* "": none */
    char done[DONE_MAX][OWN_KEY_SIZE + 1];
    uint32_t n_done;

    struct holdfast *next; /* in fork.c's list */

    /* constant */
    uint32_t timeout_ms;
    bool keyless; /* the library makes no idempotency keys */
    size_t answer_max;
    char *user_agent;
    char *cacert, *cert, *key; /* files; NULL: none */
};

struct connection *connection_take(struct holdfast *db); /* NULL: no memory */
void connection_return(struct holdfast *db, struct connection *connection);

/* ---- fork.c */

bool fork_init(void); /* once; false: out of memory */
void fork_add_handle(struct holdfast *db);
void fork_remove_handle(struct holdfast *db);
/* Around each use of libcurl that may reach TLS or a socket.  They do not nest, and the thread must
 * not wait, or call the application, between them. */
void fork_block(void);
void fork_allow(void);
/* curl_easy_perform, except that it allows a fork while it waits.  `cancel` may be NULL. */
CURLcode fork_perform(CURLM *multi, CURL *curl, const struct cancel *cancel);
/* Larger in a child than in its parent.  An object notes it when it is created. */
unsigned fork_generation(void);

static inline bool fork_is_inherited(unsigned generation)
{
    return generation != fork_generation();
}

/* ---- curl_handles.c */

struct connection *curl_handles_new(void);             /* NULL: no memory */
void curl_handles_free(struct connection *connection); /* NULL is allowed */

/* ---- tls_errors.c: certificates, and messages for verification errors */

/* Visible characters only: a token becomes a part of a header. */
bool token_is_valid(const char *token);
/* False with a message in `why` if a file cannot be read. */
bool tls_files_readable(const struct holdfast *db, char why[HOLDFAST_MESSAGE_MAX]);
void tls_set_curl_options(CURL *curl, const struct holdfast *db);
/* `error` and `hint` for a node that expects TLS. */
void tls_explain_required(const char *node, struct exchange *out);
/* After a failed exchange: whether TLS was the reason.  Then nothing was applied, and `error` and
 * `hint` are written. */
bool tls_explain_failure(const struct holdfast *db, const char *node, CURLcode code,
                         struct exchange *out);

/* ---- idempotency.c: the key of one call */

struct write_key {
    char key[HOLDFAST_IDEMPOTENCY_KEY_MAX + 1];     /* "": the request has none */
    char done[DONE_PER_WRITE * (OWN_KEY_SIZE + 1)]; /* Idempotency-Done */
    char token[TOKEN_MAX + 1]; /* keys belong to an identity, so all attempts use the same one */
    uint32_t window_s;
    bool own;             /* made by the library */
    bool outcome_unknown; /* a copy may have been applied, or may still be */
};

/* *out must be zeroed.  Returns NULL, or why `given`, the caller's key or NULL, is refused. */
const char *idempotency_begin(struct holdfast *db, const struct request *request, const char *given,
                              uint32_t timeout_ms, struct write_key *out);
/* After each attempt. */
enum write_key_next { KEY_UNDECIDED, KEY_SEND_AGAIN, KEY_SEND_WITHOUT };
enum write_key_next idempotency_next_step(struct write_key *key, const struct holdfast_result *r);
/* Sets the outcome to reflect all attempts. */
void idempotency_end(struct holdfast *db, struct write_key *key, struct holdfast_result *r);

/* ---- clock.c */

uint64_t monotonic_ms(void);

/* ---- retry.c: runs a request to completion */

/* Does the request and fills in what every response has: error, outcome, message, json ...  Ends
 * with result->error OK only for a 2xx answer that is Holdfast's. */
void call_run(struct holdfast *db, const struct request *request, const struct holdfast_call *call,
              struct result *result);
/* Remembers the members that a response to /cluster/info named. */
void learn_members(struct holdfast *db, struct result *info);

/* ---- response_parser.c: JSON into results */

extern const char *const op_type_names[];
struct cJSON;
/* The body parsed, or NULL. */
struct cJSON *response_parse(const struct buffer *body);
/* The bytes belong to `result`.  False: there is no key. */
bool response_read_key(struct result *result, const struct cJSON *json, struct holdfast_bytes *out);
/* A plain request reached a port that speaks TLS, and was not read any further. */
bool response_requires_tls(const struct cJSON *json);
/* Parses an error response; false if it is not from Holdfast. */
bool response_read_error(struct result *result, const struct cJSON *json, bool *retryable);
/* The events of a line of a watch.  False if they are malformed, or memory ran out. */
bool response_read_events(struct result *result, const struct cJSON *json,
                          struct holdfast_change *change);
/* One for each kind of request; a missing or malformed member is a BROKEN_ANSWER. */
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
void response_fill(struct result *result, enum response_kind kind);

/* ---- requests.c */

/* The caller's `call`, which may be NULL or from an older header, with defaults for the rest. */
struct holdfast_call request_read_call(const struct holdfast_call *call);
/* Runs the request with this target, and frees that.  `body` is NULL, or holds the request's body,
 * and is freed too. */
struct holdfast_result *request_run(struct holdfast *db, struct request request,
                                    struct buffer *target, struct buffer *body,
                                    const struct holdfast_call *call, enum response_kind kind);

#endif
