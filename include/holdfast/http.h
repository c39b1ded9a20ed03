/* http.h - a strict HTTP server on top of evhttp.
 *
 * It checks requests and enforces limits and deadlines.  A handler gets only complete, unambiguous
 * requests within the limits, and answers each exactly once, immediately or later.
 *
 * A server, its connections and its requests belong to the thread that runs its event base. Another
 * thread may read a pending request (method, path, target, query, headers, body) while the owner
 * does not touch it.  Create and free servers while no other thread runs one. */
#ifndef HOLDFAST_HTTP_H
#define HOLDFAST_HTTP_H

#include <holdfast/blob.h>
#include <holdfast/err.h>

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct bufferevent;
struct event_base;
struct evbuffer;
struct h2_stream;
struct http_request;
struct http_server;
struct tls;

enum http_method {
    HTTP_GET = 1 << 0,
    HTTP_HEAD = 1 << 1,
    HTTP_PUT = 1 << 2,
    HTTP_POST = 1 << 3,
    HTTP_DELETE = 1 << 4,
    HTTP_OTHER = 1 << 5, /* OPTIONS, TRACE, CONNECT, PATCH: answer 405 */
};

enum { HTTP_HEADERS_MAX = 32 }; /* that a handler may give to one response */
struct http_header {
    const char *name, *value; /* copied by http_reply; no CR, LF or NUL in them (ASSERT) */
};

/* Called from the event loop for a request that has been pending for evict_after_ms or longer.  If
 * the client has disconnected, true closes the connection.  If its connection is needed for others,
 * true promises a response soon, of whatever kind. */
enum http_cancel_reason { HTTP_HUNG_UP, HTTP_CONNECTION_NEEDED };
typedef bool http_cancel_fn(void *arg, struct http_request *request, enum http_cancel_reason why);

struct http_config {
    const char *address; /* host:port; host may be a name, an IPv4 address or [IPv6] */
    /* If not NULL, listens on that server's port instead of `address`; the kernel distributes the
     * connections. */
    const struct http_server *port_owner;
    size_t headers_max, body_max; /* bytes; the request line has a limit of its own */
    uint32_t connections_max;   /* at this limit idle connections are closed, or accepting pauses */
    uint32_t evict_after_ms;    /* a connection idle for this long may be closed at a limit */
    size_t buffered_max;        /* total bytes of large bodies and unsent large responses */
    struct budget *byte_budget; /* of that size, if servers share it; or NULL */
    uint32_t headers_timeout_ms; /* from the first byte of a request to the end of its headers */
    uint32_t body_timeout_ms;    /* from there to the end of its body */
    uint32_t idle_timeout_ms;    /* between the requests of a connection */
    uint32_t write_timeout_ms;   /* a client that reads nothing for this long is disconnected */
    int priority;                /* libevent priority of its connections */
    /* The raft port: a connection is a stranger until http_request_trust.  A stranger has the
     * lowest priority and a budget of time, and is closed after its first response.  On other
     * ports a connection is a stranger only during its TLS handshake. */
    bool members_only;
    bool large_io;              /* peer connections: 1 MiB reads and writes */
    const char *grpc_too_large; /* if not NULL, gRPC is served too (grpc.h), and this is the error
                                   text for a message above grpc_message_max */
    size_t grpc_message_max;
    /* Whether a call with these headers reaches the handler before its first message; or NULL. */
    bool (*grpc_starts_early)(const struct h2_stream *stream);
    /* If not NULL, the server is for clients: connections and buffered bytes are shared fairly
     * between them (budget.h), and limits that are reached are recorded (overload.h).  Returns the
     * client that a new connection belongs to; `arg` is the handler's. */
    uint64_t (*client_of)(void *arg, const char *address);
    http_cancel_fn *cancel; /* or NULL */
    /* Adds headers to the errors that the server itself reports: fills at most `max` elements and
     * returns their number.  The strings are valid until the next call.  Or NULL. */
    size_t (*error_headers)(void *arg, bool secure, struct http_header *out, size_t max);
    struct tls *tls; /* NULL: plain.  The handshake has headers_timeout_ms */
};

/* Writes a connection's output to its socket immediately, instead of in the next loop iteration.
 * EV_WRITE must be disabled; it is enabled if something is left.  No other function writes to a
 * socket directly. */
void http_write_now(struct bufferevent *bev);
/* Appends a blob and takes its reference.  A large blob is not copied. */
void http_add_blob(struct evbuffer *out, struct blob *blob);

typedef void http_handler_fn(void *arg, struct http_request *request);
/* Writes the JSON body, at most `size` bytes, of an error that the server itself reports (400, 408,
 * 411, 413, 414, 431 ...).  Returns its size. */
typedef size_t http_error_body_fn(void *arg, int status, const char *code, const char *message,
                                  char *out, size_t size);

enum { HTTP_MESSAGE_MAX = 512 };

/* Listens immediately.  ERR_NOT_FOUND: the address does not resolve, or this machine does not
 * have it; ERR_LOCKED: it is in use; else ERR_IO.  Details go to `message` (HTTP_MESSAGE_MAX). */
MUST_CHECK enum err http_server_new(struct event_base *base, const struct http_config *config,
                                    http_handler_fn *handler, http_error_body_fn *error_body,
                                    void *arg, struct http_server **out, char *message);
/* Returns what http_server_new would for this address, but does not listen: a client that connected
 * in the meantime would be reset. */
MUST_CHECK enum err http_check_address(const char *address, char *message);
/* The actual port if the configured one was 0. */
uint16_t http_server_port(const struct http_server *server);
/* Pauses accepting; clients wait in the listen backlog. */
void http_server_pause(struct http_server *server);
void http_server_resume(struct http_server *server);
/* Stops accepting; open connections are closed after their current response. */
void http_server_stop(struct http_server *server);
void http_server_free(struct http_server *server); /* closes all connections */

struct http_stats {
    uint64_t connections_open, connections_total;
    uint64_t connections_refused; /* how often accepting paused */
    uint64_t connections_evicted; /* closed at a limit, for others */
    uint64_t bytes_buffered;      /* of buffered_max */
    uint64_t requests, rejected_requests, timeouts, bytes_in, bytes_out;
};
void http_server_stats(const struct http_server *server, struct http_stats *out);

/* ---- one request; its slices and strings are valid until the reply */

enum http_method http_request_method(const struct http_request *request);
/* Percent-decoded bytes of the path, without query; begins with '/'.  May hold any byte. */
struct slice http_request_path(const struct http_request *request);
/* The path and query as received, for redirects. */
struct slice http_request_target(const struct http_request *request);
struct slice http_request_body(struct http_request *request);
/* A header's value or NULL.  Names are case-insensitive. */
const char *http_request_header(const struct http_request *request, const char *name);
/* The value of the first cookie with this name; false: there is none. */
bool http_request_cookie(const struct http_request *request, const char *name, struct slice *value);
/* The Host header, or else HTTP/2's :authority; or NULL. */
const char *http_request_host(const struct http_request *request);
bool http_request_is_secure(const struct http_request *request); /* it arrived through TLS */
/* The common name in the client's verified certificate, or NULL: it has none. */
const char *http_request_certificate(const struct http_request *request);
/* Whether the client's certificate names this host.  True for connections without certificates:
 * plain ones, and those made with a cluster key. */
bool http_request_matches_host(const struct http_request *request, const char *host);
/* The client's IP address as text, "" if the connection has ended. */
enum { HTTP_PEER_MAX = 64 };
void http_request_peer(const struct http_request *request, char out[HTTP_PEER_MAX]);
/* A decoded query parameter; false if absent.  `?flag` without '=' gives size 0.  Requests
 * with a repeated parameter are refused, unless it is `exclude`. */
bool http_request_query(const struct http_request *request, const char *name, struct slice *value);
bool http_request_query_has(const struct http_request *request, const char *name,
                            const char *value);
/* The name of a query parameter that is not in `known` (NULL-terminated), or NULL. */
const char *http_request_unknown_query(const struct http_request *request,
                                       const char *const *known);

/* Answers and frees a request.  `body` is copied; a HEAD request gets only the headers. */
void http_reply(struct http_request *request, int status, const char *content_type,
                const struct http_header *headers, size_t n_headers, struct slice body);

/* A response with status 200 whose body is sent in parts, so that only a little of it is in memory.
 * The sender calls http_stream_send until that returns false, and continues after `ready`. */
struct http_stream;
struct http_stream_events {
    void (*ready)(void *arg);    /* a lagging client has caught up */
    void (*on_close)(void *arg); /* the connection has ended, and the stream is invalid */
    void *arg;
};
enum {
    HTTP_STREAM_LIVE = 0, /* as a size: unknown.  Chunked; for HTTP/1.0, ended by closing */
    HTTP_STREAM_PART = 256 * 1024, /* the best part size if the size is known; two are in memory */
};
/* Sends the head.  NULL: the connection has ended; `on_close` is not called.  Not for HEAD. */
struct http_stream *http_reply_stream(struct http_request *request, const char *content_type,
                                      const struct http_header *headers, size_t n_headers,
                                      uint64_t size, const struct http_stream_events *events);
/* Whether this much may be sent now; if not, try again a little later.  See http_reply_fits. */
bool http_stream_fits(struct http_stream *stream, size_t size);
/* Sends a non-empty blob and takes its reference.  False: the client is lagging. */
bool http_stream_send(struct http_stream *stream, struct blob *bytes);
/* Ends the response and frees the stream.  If less than the announced size was sent, closes the
 * connection, so that the client notices. */
void http_stream_end(struct http_stream *stream);
/* The client may stop reading for any time, until its connection or its memory is needed. */
void http_stream_allow_pause(struct http_stream *stream);
void http_stream_abort(struct http_stream *stream); /* the same, but it always closes */

/* Takes a connection over from HTTP: answers 101, followed by `first`.  From then on the handler
 * gets all input. */
struct http_tunnel;
struct http_tunnel_events {
    /* Removes what it can use from `input`, and must limit what it leaves there.  False closes the
     * connection. */
    bool (*input)(void *arg, struct evbuffer *input);
    /* The connection has ended, and the tunnel is invalid. */
    void (*on_close)(void *arg);
    void *arg;
    void (*on_written)(struct bufferevent *bev, void *arg); /* the output is empty; may be NULL */
};
/* NULL: the connection has ended already; `on_close` is not called. */
struct http_tunnel *http_reply_tunnel(struct http_request *request,
                                      const struct http_header *headers, size_t n_headers,
                                      struct slice first, const struct http_tunnel_events *events);
/* For writing, with http_write_now.  Valid as long as the tunnel. */
struct bufferevent *http_tunnel_connection(struct http_tunnel *tunnel);
/* Closes the connection; `on_close` is called. */
void http_tunnel_close(struct http_tunnel *tunnel);

/* Whether a response body of this size fits into buffered_max; idle connections that hold large
 * bodies are closed if necessary.  False: the connection will be closed after its response.
 * http_reply does not check this itself. */
bool http_reply_fits(struct http_request *request, size_t size);
/* What config.client_of returned for the request's address. */
uint64_t http_request_address_client(const struct http_request *request);
/* From now on the request's connection counts against this identity (budget.h), if it is one. */
void http_request_set_client(struct http_request *request, uint64_t client);
/* Marks the connection as a cluster member's: it is no longer a stranger, limits of memory do not
 * apply, and it is the last to be closed for others. */
void http_request_trust(struct http_request *request);

/* A pointer for the handler's own use while the request is pending. */
void http_request_set_user(struct http_request *request, void *user);
void *http_request_user(const struct http_request *request);

/* event_new that cannot fail.  0 is the highest priority; an event with PRIORITY_LOWEST runs after
 * the socket events of the same poll. */
enum { PRIORITY_LOWEST = -1 };
struct event *http_event_new(struct event_base *base, int priority, int fd, short what,
                             void (*callback)(int, short, void *), void *arg);

/* Sends libevent's own messages to the log, instead of standard error.  http_server_new does too.
 */
void http_capture_libevent_log(void);

#endif
