/* http.h - a strict HTTP server on top of evhttp.
 *
 * The server checks requests and enforces limits and deadlines.  Its handler gets only complete,
 * unambiguous requests within the limits.  The handler must answer each request exactly once,
 * immediately or later.
 *
 * A server, its connections and its requests belong to the thread that runs its event base.
 * Another thread may read an unanswered request (method, path, target, query, headers, body) while
 * the owning thread does not touch the request.  Create and free servers only while no other thread
 * runs a server. */
#ifndef HTTP_HTTP_H
#define HTTP_HTTP_H

#include <base/blob.h>
#include <base/err.h>
#include <base/error_text.h>
#include <base/overload.h>
#include <base/slice.h>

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
    HTTP_OTHER = 1 << 5, /* Any other method, such as OPTIONS, TRACE, CONNECT or PATCH. */
};

enum { HTTP_HEADERS_MAX = 32 }; /* A handler may give at most this many headers to one response. */
struct http_header {
    /* The reply functions copy both strings.  Neither may contain CR or LF. */
    const char *name, *value;
};

/* The server calls an http_cancel_fn, from the event loop, when it wants to abandon a request that
 * the handler has not answered yet.  The handler must still reply to the request, whatever the
 * callback returns.
 *
 * HTTP_HUNG_UP means that the client has disconnected.  Return true to let the server close the
 * connection.
 *
 * HTTP_CONNECTION_NEEDED means that the server is at its connection limit.  Return true to promise
 * a response soon, even an error.  Return false to let the request keep waiting.
 *
 * For HTTP/1, the server makes neither call until the request has waited for `evict_after_ms`.  To
 * get HTTP_HUNG_UP without that delay, call http_request_notice_hang_up. */
enum http_cancel_reason { HTTP_HUNG_UP, HTTP_CONNECTION_NEEDED };
typedef bool http_cancel_fn(void *arg, struct http_request *request, enum http_cancel_reason why);

struct http_config {
    /* Where to listen: one host:port, or several separated by commas.  A host may be a name, an
     * IPv4 address, or an IPv6 address in brackets. */
    const char *address;
    /* If `port_owner` is not NULL, the new server ignores `address` and listens on the same port as
     * that server.  The kernel distributes new connections among the servers. */
    const struct http_server *port_owner;
    /* The size limits of a request's headers and body, in bytes.  The request line has a separate,
     * fixed limit. */
    size_t headers_max, body_max;
    /* At this number of connections, the server stops accepting and closes idle connections. */
    uint32_t connections_max;
    /* When the server reaches a limit, it may close connections that have been idle for this
     * long. */
    uint32_t evict_after_ms;
    /* The limit on the total bytes of large request bodies and large unsent responses. */
    size_t buffered_max;
    /* Several servers can share the limit `buffered_max` by passing the same budget here.  With
     * NULL, the server has a budget of its own.  Its teams also apply to the connections. */
    struct budget *byte_budget;
    /* The time allowed from the first byte of a request to the end of its headers. */
    uint32_t headers_timeout_ms;
    /* The time allowed from the end of a request's headers to the end of its body. */
    uint32_t body_timeout_ms;
    uint32_t idle_timeout_ms; /* The time allowed between two requests of a connection. */
    /* A client that reads nothing of its response for this long is disconnected. */
    uint32_t write_timeout_ms;
    int priority; /* The libevent priority at which the server's connections are served. */
    /* Set this for the raft port, which is meant only for cluster members.  Each connection then
     * counts as a *stranger* until the handler calls http_request_trust.  On other ports, a
     * connection is a stranger only during its TLS handshake.
     *
     * The server reads from strangers at the lowest priority, gives them only a small share of the
     * event loop's time, and closes each one after its first response.  It refuses the requests of
     * web pages, except for a GET or HEAD without an Origin header. */
    bool members_only;
    /* Optional, with `members_only`.  If `opens_like_member` is true of a connection's first bytes,
     * but no request from it reaches the handler, `on_unheard_member` gets its IP address.  That
     * happens if the two sides' TLS settings differ. */
    bool (*opens_like_member)(struct slice first_bytes);
    void (*on_unheard_member)(void *arg, const char *address);
    /* Set this for connections between nodes, to read and write up to 1 MiB at a time instead of 64
     * KiB. */
    bool large_io;
    /* The error text for a gRPC message that exceeds `grpc_message_max`.  The field is also a
     * switch: if it is NULL, gRPC (grpc.h) and HTTP/2 are turned off. */
    const char *grpc_too_large;
    size_t grpc_message_max;
    /* Normally a gRPC call reaches the handler when its first message is complete.  If this
     * optional function returns true for a call, the handler gets the call as soon as its headers
     * have arrived. */
    bool (*grpc_starts_early)(const struct h2_stream *stream);
    /* Maps the IP address of a new connection to a number that identifies the client (budget.h).
     * The callback gets the same `arg` as the request handler.  Leave it NULL on the raft port,
     * which serves no clients.
     *
     * With this callback, the server shares connections and buffer memory fairly between clients,
     * and records each time that one of its limits is reached (overload.h). */
    uint64_t (*client_of)(void *arg, const char *address);
    /* Optional.  Reports that the server closes a connection of `client` because of `limit`.  It is
     * not called where `cancel` has ended the connection's request. */
    void (*on_evicted)(void *arg, uint64_t client, enum overload limit);
    /* See http_cancel_fn.  If the callback is NULL, the server always waits for the handler's
     * response. */
    http_cancel_fn *cancel;
    /* An optional callback that supplies extra headers for the error responses that the server
     * sends by itself, without calling the handler.  It fills at most `max` elements of `out` and
     * returns their number.  The strings must stay valid until its next call. */
    size_t (*error_headers)(void *arg, bool secure, struct http_header *out, size_t max);
    /* The TLS settings, or NULL for plain HTTP.  A TLS handshake must finish within
     * `headers_timeout_ms`. */
    struct tls *tls;
};

/* Writes a connection's output to its socket immediately, instead of in the next loop iteration.
 * Call it with EV_WRITE disabled.  If some output remains, it enables EV_WRITE so that libevent
 * sends the rest. */
void http_write_now(struct bufferevent *bev);
/* Appends a blob to `out`, and takes over the caller's reference.  A large blob is not copied. */
void http_add_blob(struct evbuffer *out, struct blob *blob);

typedef void http_handler_fn(void *arg, struct http_request *request);
/* Formats the JSON body of an error that the server reports without the handler, such as 400, 408
 * or 413.  It writes at most `size` bytes to `out`, and returns their number. */
typedef size_t http_error_body_fn(void *arg, int status, const char *code, const char *message,
                                  char *out, size_t size);

/* Creates a server, which listens immediately.  Returns ERR_NOT_FOUND if the address does not
 * resolve or does not belong to this machine, ERR_LOCKED if the address is in use, and ERR_IO for
 * other failures.  On failure, `why` describes the problem. */
MUST_CHECK enum err http_server_new(struct event_base *base, const struct http_config *config,
                                    http_handler_fn *handler, http_error_body_fn *error_body,
                                    void *arg, struct http_server **out, struct error_text *why);
/* Tests whether http_server_new could bind this address, and returns the same errors.  The test
 * never listens, because a client that connected to the short-lived socket would be reset. */
MUST_CHECK enum err http_check_address(const char *address, struct error_text *why);
/* Returns the port that the server listens on.  If the configured port was 0, the kernel chose
 * it. */
uint16_t http_server_port(const struct http_server *server);
/* Stops accepting until http_server_resume.  Meanwhile new clients wait in the listen backlog. */
void http_server_pause(struct http_server *server);
void http_server_resume(struct http_server *server);
/* Stops accepting for good.  Idle connections close now, and the others after their current
 * response. */
void http_server_stop(struct http_server *server);
/* Calls `call` once the event loop has polled the sockets again and has served those that were
 * ready, or else from http_server_free.  Only one such call may be pending. */
void http_server_after_input(struct http_server *server, void (*call)(void *arg), void *arg);
/* Closes all connections immediately and frees the server, which may be NULL. */
void http_server_free(struct http_server *server);

struct http_stats {
    uint64_t connections_open, connections_total;
    /* Despite its name, this counts how often the server has stopped accepting connections for a
     * while, for example at its connection limit.  It does not count the clients that had to
     * wait. */
    uint64_t connections_refused;
    /* Counts the connections that the server closed for the sake of other clients when it reached
     * its limit on connections or memory. */
    uint64_t connections_evicted;
    uint64_t bytes_buffered; /* The bytes that currently count against the limit `buffered_max`. */
    uint64_t requests, rejected_requests, timeouts, bytes_in, bytes_out;
};
void http_server_stats(const struct http_server *server, struct http_stats *out);
/* Returns the budget that counts the open connections of each client.  Any thread may read it. */
struct budget *http_server_connections(struct http_server *server);

/* ---- Reading a request.  The returned slices and strings are valid until the reply. */

/* Returns a name such as "GET", or NULL for HTTP_OTHER. */
const char *http_method_name(enum http_method method);
enum http_method http_request_method(const struct http_request *request);
/* Returns the percent-decoded path, without the query.  The path begins with '/', and may contain
 * any byte, including NUL. */
struct slice http_request_path(const struct http_request *request);
/* Returns the path and the query exactly as the client sent them, for use in redirects. */
struct slice http_request_target(const struct http_request *request);
struct slice http_request_body(struct http_request *request);
/* Returns the value of the first header with this name, ignoring case, or NULL if there is none. */
const char *http_request_header(const struct http_request *request, const char *name);
/* Returns true if the request's Accept header lists the media type `type`. */
bool http_request_accepts(const struct http_request *request, const char *type);
/* Sets `value` to the first cookie with this name.  Returns false if there is no such cookie. */
bool http_request_cookie(const struct http_request *request, const char *name, struct slice *value);
/* Returns the Host header, or else the :authority of HTTP/2.  Returns NULL if both are missing. */
const char *http_request_host(const struct http_request *request);
/* Returns true if the request arrived through TLS. */
bool http_request_is_secure(const struct http_request *request);
/* Returns a small number that is the same for all requests on one HTTP/2 connection, and differs
 * between open connections.  Returns 0 for HTTP/1, or if the connection has ended. */
uint32_t http_request_shared_connection(const struct http_request *request);
/* Returns the name in the client's verified certificate (tls_client_name).  Returns NULL if there
 * is none, or if the connection has ended. */
const char *http_request_certificate(const struct http_request *request);
/* Returns true if the client's certificate is valid for `host`.  Connections without TLS, and TLS
 * connections that use the cluster's pre-shared key, have no certificate and always pass.  Returns
 * false if the connection has ended. */
bool http_request_matches_host(const struct http_request *request, const char *host);
/* http_request_peer copies the client's IP address, as text, into a buffer of this size.  It works
 * even after the connection has ended. */
enum { HTTP_PEER_MAX = 64 };
void http_request_peer(const struct http_request *request, char out[HTTP_PEER_MAX]);
/* Sets `value` to the decoded value of the query parameter `name`, or returns false if the
 * parameter is absent.  A parameter without '=', as in `?flag`, has an empty value.  Only the
 * parameter `exclude` may be repeated in a request; the server refuses other repeats.  Use
 * http_request_query_has to test whether `exclude` has a given value. */
bool http_request_query(const struct http_request *request, const char *name, struct slice *value);
bool http_request_query_has(const struct http_request *request, const char *name,
                            const char *value);
/* Returns the name of a query parameter that is not in the NULL-terminated list `known`.  Returns
 * NULL if all parameters are known. */
const char *http_request_unknown_query(const struct http_request *request,
                                       const char *const *known);

/* Answers a request and frees it.  `body` is copied.  A HEAD request gets only the headers. */
void http_reply(struct http_request *request, int status, const char *content_type,
                const struct http_header *headers, size_t n_headers, struct slice body);

/* A stream is a response with status 200 whose body is sent in parts, so that only a little of the
 * body is in memory.  http_stream_send returns false when the client has fallen behind.  The sender
 * then pauses until the `ready` callback runs. */
struct http_stream;
struct http_stream_events {
    /* Called when a slow client has caught up, so that the sender may continue. */
    void (*ready)(void *arg);
    /* Called when the connection has ended.  The stream must not be used afterwards. */
    void (*on_close)(void *arg);
    void *arg;
};
enum {
    /* Pass this as the size of a stream whose length is unknown.  The body is then sent in chunks.
     * HTTP/1.0 has no chunks, so there the body ends when the connection closes. */
    HTTP_STREAM_LIVE = 0,
    /* The best size for the parts of a stream of known length.  About two parts are in memory at a
     * time. */
    HTTP_STREAM_PART = 256 * 1024,
};
/* Answers a request with a stream of `size` bytes, and sends the status line and headers.  Returns
 * NULL, without calling `on_close`, if the connection has already ended.  The request must not be a
 * HEAD. */
struct http_stream *http_reply_stream(struct http_request *request, const char *content_type,
                                      const struct http_header *headers, size_t n_headers,
                                      uint64_t size, const struct http_stream_events *events);
/* Returns true if `size` more bytes fit into the server's memory limit, `buffered_max`.  If they do
 * not fit, try again a little later. */
bool http_stream_fits(struct http_stream *stream, size_t size);
/* Sends a non-empty blob and takes over the caller's reference.  Returns false if too much output
 * is now waiting for the client; the sender must then wait for the `ready` callback. */
bool http_stream_send(struct http_stream *stream, struct blob *bytes);
/* Ends the response and frees the stream.  If fewer bytes were sent than announced, the connection
 * is closed (or the HTTP/2 stream is reset), so that the client notices. */
void http_stream_end(struct http_stream *stream);
/* Turns off the write timeout for this stream, so that the client may stop reading for any time.
 * The server may still close the connection when it reaches its limit on connections or memory. */
void http_stream_allow_pause(struct http_stream *stream);
/* Frees the stream and closes its connection (or resets its HTTP/2 stream), so that the client sees
 * an incomplete response. */
void http_stream_abort(struct http_stream *stream);

/* A tunnel is a connection that has switched from HTTP to another protocol with status 101.  The
 * handler gets all further input as raw bytes. */
struct http_tunnel;
struct http_tunnel_events {
    /* Called when bytes arrive.  The callback removes the bytes that it can use from `input`.  It
     * is responsible for keeping the unused rest from growing without limit.  It returns false to
     * close the connection. */
    bool (*input)(void *arg, struct evbuffer *input);
    /* Called when the connection has ended.  The tunnel must not be used afterwards. */
    void (*on_close)(void *arg);
    void *arg;
    /* This optional callback runs when all queued output has been written to the socket. */
    void (*on_written)(struct bufferevent *bev, void *arg);
};
/* Answers a request with status 101, and turns its connection into a tunnel.  `first` holds the
 * first bytes to send through the tunnel.  Returns NULL, without calling `events->on_close`, if the
 * connection has already ended. */
struct http_tunnel *http_reply_tunnel(struct http_request *request,
                                      const struct http_header *headers, size_t n_headers,
                                      struct slice first, const struct http_tunnel_events *events);
/* Returns the tunnel's bufferevent, which is valid as long as the tunnel.  To send, append to its
 * output and call http_write_now. */
struct bufferevent *http_tunnel_connection(struct http_tunnel *tunnel);
/* Closes the tunnel's connection, and calls the `on_close` callback before it returns. */
void http_tunnel_close(struct http_tunnel *tunnel);

/* Returns true if a response body of `size` bytes fits into the memory limit `buffered_max`.  To
 * free memory, this function may close idle connections that hold large buffers.  If it returns
 * false, the caller should send an error instead, after which the server closes the connection.
 * Call this before sending a large response, because http_reply does not check the limit. */
bool http_reply_fits(struct http_request *request, size_t size);
/* Returns the client id of the request's IP address, as computed by the server's `client_of`
 * callback.  The per-client limits (budget.h) use this id until the client has authenticated. */
uint64_t http_request_address_client(const struct http_request *request);
/* Makes the request's connection count against the authenticated `client` from now on, instead of
 * against its IP address.  This affects the per-client limits on connections and buffer memory
 * (budget.h).  Does nothing if `client` is anonymous. */
void http_request_set_client(struct http_request *request, uint64_t client);
/* Makes the server report HTTP_HUNG_UP (see http_cancel_fn) as soon as the client closes or
 * half-closes the connection.
 *
 * Use this for a write that may wait a long time before it runs.  For example, a request that waits
 * for a job in a queue must not take the job after its client has gone. */
void http_request_notice_hang_up(struct http_request *request);
/* Returns true if the client has closed or half-closed the connection.  It costs a system call. */
bool http_request_has_hung_up(const struct http_request *request);
/* Marks the request's connection as belonging to a cluster member.  From now on the connection is
 * read at normal priority instead of the lowest, and is exempt from the memory limit.  When the
 * server reaches its connection limit, it closes idle untrusted connections before this one. */
void http_request_trust(struct http_request *request);

/* Stores a pointer for the handler's own use until the request is answered. */
void http_request_set_user(struct http_request *request, void *user);
void *http_request_user(const struct http_request *request);

/* A special value that http_event_new replaces by the event base's lowest priority.  Such an event
 * runs after the socket events of the same loop iteration. */
enum { PRIORITY_LOWEST = -1 };
/* Works like event_new, but also sets the event's priority, of which 0 is the highest.  Ends the
 * process if memory runs out. */
struct event *http_event_new(struct event_base *base, int priority, int fd, short what,
                             void (*callback)(int, short, void *), void *arg);

/* Sends libevent's own messages to our log instead of standard error.  A program that calls
 * http_server_new need not call this function itself. */
void http_capture_libevent_log(void);

#endif
