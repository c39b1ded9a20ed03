/* server_state.h - the structs of the HTTP server, which the files of this folder share.
 *
 * An HTTP/1 request takes this path:
 *
 *   1. connection.c reads the socket into the bufferevent's input.
 *   2. input_filter.c validates the new bytes, so that evhttp sees only valid input.
 *   3. evhttp parses the request, and server.c passes it to the handler.
 *   4. The handler answers through reply.c, stream.c or tunnel.c.
 *
 * Meanwhile the connection goes through these phases:
 *
 *   IDLE -> HEAD -> BODY -> HANDLING -> WRITING -> IDLE, or CLOSING
 *            |                 |
 *            |                 +-> TUNNEL, if the response has status 101
 *            +-> H2, if the client sends the preface of HTTP/2 */
#ifndef HTTP_SERVER_STATE_H
#define HTTP_SERVER_STATE_H

#include <base/budget.h>
#include <base/limits.h>
#include <base/os/address.h>
#include <base/slice.h>
#include <http/evhttp_internals.h>
#include <http/http.h>
#include <http/listen.h>
#include <http/request/chunked_body.h>
#include <http/request/head_check.h>
#include <http/request/header_list.h>
#include <http/request/query.h>
#include <http/stranger_queue.h>

#include <bsd/sys/queue.h>
#include <event2/buffer.h>
#include <event2/bufferevent.h>
#include <event2/event.h>
#include <event2/http.h>

enum phase {
    /* The connection waits for the first byte of a request, or is in its TLS handshake. */
    PHASE_IDLE,
    PHASE_HEAD, /* The request line and the headers have begun to arrive, but are incomplete. */
    PHASE_BODY,
    /* The request is complete.  The handler has it, or gets it in this loop iteration. */
    PHASE_HANDLING,
    /* The handler has replied.  The socket is not read until the whole response is sent. */
    PHASE_WRITING,
    PHASE_TUNNEL,  /* The connection has switched to another protocol (tunnel.c). */
    PHASE_H2,      /* The connection has switched to HTTP/2 (http2/h2.c). */
    PHASE_CLOSING, /* The server sends its last bytes, and then waits for the client to close. */
};

struct connection {
    TAILQ_ENTRY(connection) entry; /* Links server->connections, which is ordered oldest first. */
    struct http_server *server;
    struct bufferevent *bev;
    struct evhttp_connection *evcon;
    struct evhttp_callbacks evhttp;
    /* Fires when the socket has input.  We read the socket ourselves, because libevent would take
     * only 4 KiB at a time. */
    struct event *readable;
    struct evbuffer_cb_entry *input_callback;
    int fd;
    bool secure;             /* True if the connection uses TLS, even during the handshake. */
    bool is_unheard_member;  /* See `opens_like_member` in struct http_config. */
    unsigned long tls_error; /* OpenSSL's error code if tls_read has failed, otherwise 0. */
    /* The value of tls_generation() when the client's certificate or key was last checked.  If
     * tls_generation() returns another value, the server has reloaded its TLS files, and must check
     * the client again. */
    unsigned tls_generation;
    /* Caches the name in the client's certificate.  It is empty until a handler asks for it. */
    char client_name[IDENTITY_NAME_MAX + 1];

    /* True if the connection is a stranger.  Its socket is then read only when the queue
     * `server->strangers` gives it a turn (stranger_queue.h). */
    bool is_stranger;
    /* True if the last input took long to parse.  The next read then waits in that queue too. */
    bool was_costly;
    struct stranger stranger;
    /* How often this connection has had its turn to be read from the queue `server->strangers`,
     * capped at STRANGER_GRACE_READS. */
    unsigned stranger_reads;
    /* The time at which this connection last joined the queue `server->strangers`. */
    uint64_t queued_ms;
    /* The time from which eviction measures idleness while `is_stranger` is true.  It starts as the
     * time of the accept.  The client is not to blame for time spent in the queue
     * `server->strangers`, so each of the first STRANGER_GRACE_READS reads adds its queueing time
     * to this field. */
    uint64_t stranger_since_ms;

    enum phase phase;
    /* The time at which the phase began, or last made progress.  Timeouts count from here. */
    uint64_t since_ms;
    /* The HTTP/1 request that is being handled or answered, or NULL. */
    struct http_request *request;
    /* The request on which to call evhttp_send_reply_end once all output is written.  Set only for
     * a streamed response without chunked encoding, and otherwise NULL.  (A chunked response makes
     * that call earlier, to send its final chunk.) */
    struct evhttp_request *request_to_end;
    /* The code that takes over the connection (a streamed response, a tunnel or HTTP/2) sets this
     * callback to learn when the connection ends. */
    void (*on_close)(void *arg);
    void *on_close_arg;
    /* The HTTP/2 session.  It exists only in PHASE_H2, and afterwards while the connection
     * closes. */
    struct h2 *h2;
    /* True while request handlers run for this HTTP/2 connection.  The connection must not be
     * evicted and freed during that time. */
    bool is_dispatching;
    /* In PHASE_CLOSING, true once all output is sent and our side of the socket is shut down. */
    bool output_closed;
    /* In PHASE_CLOSING, true if the client has shut down its sending side.  It may still read. */
    bool input_closed;
    /* In PHASE_WRITING, a byte count that is compared from one timer tick to the next.  If it
     * changes, the client is still reading.  Without TLS, it counts the unsent bytes.  With TLS, it
     * counts the bytes written to the socket. */
    uint64_t write_progress;

    unsigned empty_lines; /* In PHASE_IDLE, the empty lines that were skipped. */
    struct head head;     /* What the request line and the headers of the current request say. */
    /* In PHASE_BODY, the bytes that are still missing from a body with a Content-Length. */
    uint64_t body_left;
    /* In PHASE_BODY, tracks how far a chunked body has been validated. */
    struct chunk_scanner chunks;
    /* The bytes of the request that have arrived so far.  Small headers (up to SMALL_BODY_MAX
     * bytes) are left out.  A request that is small by this measure is exempt from the memory
     * limit. */
    uint64_t request_size;
    /* The time at which the body last made real progress, meaning that `request_size` reached
     * another multiple of SMALL_BODY_MAX.  While a body arrives, eviction measures the idle time
     * from here.  So a client cannot appear active by sending a few bytes now and then. */
    uint64_t body_grew_ms;
    size_t buffered; /* The bytes that this connection contributes to server->buffered. */
    /* The client id that config.client_of has derived from the connection's IP address.  The server
     * limits connections and memory per client id (budget.h). */
    uint64_t address_client;
    /* The id of the client whose budgets (budget.h) this connection and its buffered bytes count
     * against.  It starts as `address_client`, and changes to the authenticated identity when a
     * request authenticates. */
    uint64_t client;
    /* True if this connection was chosen for eviction while it was busy.  It closes after its next
     * response. */
    bool closes_after_response;
    /* True if the handler has identified the sender as a cluster member (http_request_trust). */
    bool is_member;
    bool may_pause; /* True if the current streamed response is exempt from the write timeout. */
    /* True while the connection carries a streamed response of unknown length, or HTTP/2
     * streams. */
    bool streaming;
    /* True if evict.c has cancelled this connection's pending request, to make space for a new
     * connection.  The handler still sends a response, and then the connection closes. */
    bool cancelled;
};

struct http_server {
    struct event_base *base;
    struct evhttp *evhttp;
    /* A copy of the caller's configuration.  Its pointers `address` and `port_owner` must not be
     * used after http_server_new. */
    struct http_config config;
    int priority, stranger_priority;
    http_handler_fn *handler;
    http_error_body_fn *error_body;
    void *arg;

    struct evhttp_bound_socket *sockets[ADDRESS_SOCKETS_MAX];
    struct listeners listeners;
    struct accept_callback evhttp_accept;
    /* Passes a new connection's bufferevent from connection_new to evhttp's callback on_accepted
     * (server.c).  Meaningful only while connection_new is handing the socket to evhttp. */
    struct bufferevent *accepted;
    /* Accepted sockets that wait for their first byte, which shows whether they use TLS
     * (first_byte.c). */
    LIST_HEAD(, silent_socket) silent;
    uint32_t n_silent;
    bool stopping;
    bool paused_by_owner; /* True between http_server_pause and http_server_resume. */
    /* True while the server does not accept: because of `paused_by_owner`, the connection limit, or
     * a failed accept. */
    bool paused;
    unsigned accepts_in_burst;
    /* Accepting pauses for one loop iteration after each burst of accepts.  This timer ends the
     * pause. */
    struct event *burst_pause;
    /* The pending call of http_server_after_input, if `call` is not NULL. */
    struct {
        struct event *timer;
        void (*call)(void *arg);
        void *arg;
    } after_input;
    struct stranger_queue strangers;

    TAILQ_HEAD(, connection) connections;
    struct connection **by_fd;
    size_t by_fd_size;
    size_t io_size; /* The size of `read_buffer`, and the most bytes in one read or write. */
    void *read_buffer;
    /* This event is activated when the server stops accepting connections because it has reached a
     * limit.  Its callback closes existing connections so that accepting can resume. */
    struct event *at_limit;
    /* The periodic timer that checks the timeouts of all connections (timeouts.c). */
    struct event *tick;
    /* The monotonic time of the last tick, which is precise enough for timeouts. */
    uint64_t now_ms;
    unsigned ticks;
    char date[40]; /* The value of the Date header, updated at each tick. */
    /* Failed TLS handshakes are logged at a limited rate.  These two fields hold the time of the
     * last such log line, and the number of failures since then. */
    uint64_t handshake_logged_ms;
    uint32_t handshakes_failed;
    /* The bytes that all connections hold in large request bodies and large unsent responses. */
    size_t buffered;
    struct budget connection_budget, default_byte_budget, *byte_budget;
    /* The start of the wait before the server evicts even connections that are in active use.  Set
     * when the server stops accepting new connections, usually at its connection limit.  If that
     * pause lasts long enough, evict_for_connections evicts a batch, and restarts the wait. */
    uint64_t paused_ms;
    /* The highest estimate of all connections' memory use since evict_trim last returned free
     * memory to the operating system. */
    size_t buffered_peak;
    /* evict_trim counts the requests in each period of ten seconds, to notice when the server is
     * quiet.  `period_ms` is when the current period began, and `period_requests` is the value that
     * stats.requests had then. */
    uint64_t period_ms, period_requests;
    struct http_stats stats;
};

struct http_request {
    bool answered;
    /* True if the handler wants to be notified at once when the client disconnects.  By default,
     * the server starts to check for a disconnect only when the handler has had the request for
     * config.evict_after_ms. */
    bool notices_hang_up;
    bool secure;                /* True if the request arrived through TLS. */
    struct http_server *server; /* Use `server` only while `connection` is not NULL. */
    /* The request can outlive its connection.  This field is NULL once the connection has ended. */
    struct connection *connection;
    /* evhttp's request object, or NULL for HTTP/2.  Normally evhttp frees the object.  If the
     * connection ends before the reply is sent, reply_drop frees it instead. */
    struct evhttp_request *ev;
    /* `stream` is the request's HTTP/2 stream, and `body` is its body.  For HTTP/1, `stream` is
     * NULL and `body` is unused. */
    struct h2_stream *stream;
    struct slice body;
    /* For HTTP/2, the headers, borrowed from `stream`.  For HTTP/1 the headers are in `ev`, and
     * only `headers.name_sizes` is set.  That bit mask of the names' lengths lets a lookup rule out
     * an absent header without searching `ev`. */
    struct header_list headers;
    enum http_method method;
    struct slice target, path;
    /* The client's IP address as text.  It is a copy, so that it outlives the connection. */
    char peer[HTTP_PEER_MAX];
    uint64_t address_client;
    void *user;
    struct query query;
    unsigned char space[]; /* Holds the decoded bytes that `path` and `query` point to. */
};

#endif
