/* http_client.h - sends one HTTP request to another node, on a new connection. */
#ifndef DIAL_HTTP_CLIENT_H
#define DIAL_HTTP_CLIENT_H

#include <base/blob.h>
#include <base/slice.h>

#include <sys/socket.h>

struct bufferevent;
struct event_base;
struct tls;

struct socket_address {
    struct sockaddr_storage storage;
    socklen_t size; /* A size of 0 means that the struct holds no address. */
};

/* The IP address of the previous connection to the same host, and whether the caller got the answer
 * that it expected there.  If `worked` is true, the address is tried first, before the host name is
 * resolved.  If `worked` is false, the address is tried last.  Leave the struct zeroed if there was
 * no previous connection. */
struct http_client_hint {
    struct socket_address remote;
    bool worked;
};

struct http_client_request {
    const char *address; /* The server, as host:port.  All IP addresses of the host are tried. */
    struct http_client_hint hint;
    /* The TLS settings, or NULL for plain HTTP.  If the settings make TLS optional, the client
     * falls back to plain HTTP when the server has no TLS. */
    struct tls *tls;
    /* If TLS uses shared secrets (--cluster-key-file) instead of certificates, this is the index of
     * the secret to use, modulo the number of secrets. */
    unsigned key;
    /* True to accept a certificate for any host name.  The caller must then check the name with
     * tls_matches_host. */
    bool any_host;
    /* True to use TCP segments of the normal size.  If false, both sides limit their segments to
     * 536 bytes.  Such small segments get through even if a misconfigured MTU makes the network
     * drop large packets. */
    bool full_segments;
    const char *method, *path;
    const char *headers; /* Extra header lines, each ending in CRLF, or "" if there are none. */
    struct slice body;
    size_t response_max; /* A response whose body has more bytes than this counts as a failure. */
    /* After status 101, the client waits for this many bytes of the new protocol and returns them
     * as the body.  With 0, status 101 counts as a failure. */
    size_t upgrade_size;
    /* The time allowed for the TCP connect to each IP address.  The name lookup has the resolver's
     * own timeouts. */
    uint32_t connect_timeout_ms;
    /* The timeout for the TLS handshake.  It also limits each wait for more bytes of the
     * response. */
    uint32_t response_timeout_ms;
};

enum http_client_failure {
    HTTP_CLIENT_OK,
    HTTP_CLIENT_RESOLVE,
    HTTP_CLIENT_CONNECT,
    /* The TLS handshake timed out, or the connection ended during the handshake. */
    HTTP_CLIENT_HANDSHAKE,
    HTTP_CLIENT_UNTRUSTED, /* One side rejected the other side's certificate or key. */
    HTTP_CLIENT_RESPONSE,  /* No response arrived, or the response was invalid. */
};

/* The result of a request, valid only during the callback.  After a failure, only `failure`, `why`
 * and `remote` are set. */
struct http_client_response {
    enum http_client_failure failure;
    char why[256]; /* After a failure, names the step that failed and the reason. */
    /* The IP address that accepted the TCP connection.  Its size is 0 if no address did. */
    struct socket_address remote;
    int status;
    const char *head; /* The status line and the headers as one string, without the final CRLF. */
    struct blob *body;
    /* If the status is 101 (Switching Protocols), the callback takes ownership of this connection.
     * With any other status, the HTTP client closes the connection after the callback returns. */
    struct bufferevent *connection;
};

typedef void http_client_fn(void *arg, const struct http_client_response *response);

/* Starts a request.  Calls `done` exactly once, from the event loop, and then frees the client.
 * The strings and the body of `request` are copied. */
struct http_client *http_client_start(struct event_base *base,
                                      const struct http_client_request *request,
                                      http_client_fn *done, void *arg);
/* Stops and frees a client whose callback has not run yet.  Does nothing if `client` is NULL. */
void http_client_cancel(struct http_client *client);

#endif
