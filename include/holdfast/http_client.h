/* http_client.h - one request to another node, on a connection of its own. */
#ifndef HOLDFAST_HTTP_CLIENT_H
#define HOLDFAST_HTTP_CLIENT_H

#include <holdfast/blob.h>

#include <sys/socket.h>

struct bufferevent;
struct event_base;
struct tls;

struct socket_address {
    struct sockaddr_storage storage;
    socklen_t size; /* 0: none */
};

/* The outcome of the last connection to the same host; zero if there was none.  An address that
 * worked is tried first, before the name is resolved.  One that accepted the connection but was of
 * no use is tried last. */
struct http_client_hint {
    struct socket_address remote;
    bool worked;
};

struct http_client_request {
    const char *address; /* host:port; all addresses of the host are tried */
    struct http_client_hint hint;
    struct tls *tls; /* NULL: plain HTTP.  Optional TLS falls back to that if the server has none */
    unsigned key;    /* as for tls_connect */
    bool any_host;   /* the caller checks the certificate, with tls_matches_host */
    /* Otherwise both sides send small packets, which also pass a link with a wrong MTU. */
    bool full_segments;
    const char *method, *path;
    const char *headers; /* lines that end in CRLF, or "" */
    struct slice body;
    size_t response_max; /* bytes of the body */
    size_t upgrade_size; /* bytes of the new protocol to await after status 101, as its body */
    uint32_t connect_timeout_ms;  /* for TCP, to each address; the resolver has its own timeouts */
    uint32_t response_timeout_ms; /* for the TLS handshake, and for each part of the response */
};

enum http_client_failure {
    HTTP_CLIENT_OK,
    HTTP_CLIENT_RESOLVE,
    HTTP_CLIENT_CONNECT,
    HTTP_CLIENT_HANDSHAKE, /* TLS's was not completed */
    HTTP_CLIENT_UNTRUSTED, /* one side rejected the other's certificate or key */
    HTTP_CLIENT_RESPONSE,  /* none, or an invalid one */
};

/* Valid during the callback.  After a failure only the first three members are set. */
struct http_client_response {
    enum http_client_failure failure;
    char why[256];                /* the step that failed, and the reason */
    struct socket_address remote; /* that accepted the connection, if any */
    int status;
    const char *head; /* the status line and the headers, without the last CRLF */
    struct blob *body;
    struct bufferevent *connection; /* with status 101 the callback owns it */
};

typedef void http_client_fn(void *arg, const struct http_client_response *response);

/* Calls `done` once, from the loop; the client is freed then.  Copies what it needs. */
struct http_client *http_client_start(struct event_base *base,
                                      const struct http_client_request *request,
                                      http_client_fn *done, void *arg);
/* Whether the TCP connection is established.  The client must not have called back yet. */
bool http_client_is_connected(const struct http_client *client);
/* Frees a client that has not called back yet.  NULL is fine. */
void http_client_cancel(struct http_client *client);

#endif
