/* dial.h - makes a TCP connection to a host, using whichever of the host's IP addresses connects
 * first. */
#ifndef DIAL_DIAL_H
#define DIAL_DIAL_H

#include <dial/http_client.h>

struct dial;

struct dial_result {
    /* One of HTTP_CLIENT_OK, HTTP_CLIENT_RESOLVE and HTTP_CLIENT_CONNECT. */
    enum http_client_failure failure;
    const char *reason; /* After a failure, the error text for messages. */
    /* On success, the connected, non-blocking socket.  The callback must close it eventually. */
    int fd;
    struct socket_address remote;
};

typedef void dial_fn(void *arg, const struct dial_result *result);

/* Starts connecting to `host`, and returns a handle for dial_cancel.  Calls `done` exactly once,
 * from the event loop, and then frees the handle.  Only the fields `hint`, `connect_timeout_ms` and
 * `full_segments` of `request` are used. */
struct dial *dial_start(struct event_base *base, const char *host, uint16_t port,
                        const struct http_client_request *request, dial_fn *done, void *arg);
/* Stops and frees a dial whose callback has not run yet.  Does nothing if `dial` is NULL. */
void dial_cancel(struct dial *dial);

#endif
