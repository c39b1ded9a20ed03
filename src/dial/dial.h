/* dial.h - makes a TCP connection to a host, at whichever of its addresses accepts one. */
#ifndef DIAL_DIAL_H
#define DIAL_DIAL_H

#include <holdfast/http_client.h>

struct dial;

struct dial_result {
    enum http_client_failure failure; /* HTTP_CLIENT_OK, _RESOLVE or _CONNECT */
    const char *reason;               /* of a failure */
    int fd;                           /* connected and non-blocking; the callback owns it */
    struct socket_address remote;
};

typedef void dial_fn(void *arg, const struct dial_result *result);

/* Calls `done` once, from the loop; the dial is freed then.  `request` has the hint, the timeout
 * and the size of segments. */
struct dial *dial_start(struct event_base *base, const char *host, uint16_t port,
                        const struct http_client_request *request, dial_fn *done, void *arg);
/* Frees a dial that has not called back yet.  NULL is fine. */
void dial_cancel(struct dial *dial);

#endif
