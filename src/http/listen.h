/* listen.h - from "host:port" to sockets. */
#ifndef HTTP_LISTEN_H
#define HTTP_LISTEN_H

#include <holdfast/err.h>

#include <stdint.h>

enum { ADDRESS_SOCKETS_MAX = 8 };

struct listeners {
    int fds[ADDRESS_SOCKETS_MAX]; /* bound and listening, non-blocking, close-on-exec */
    unsigned n;
    uint16_t port; /* the last one bound: the kernel's choice if 0 was asked for */
};

/* Listens on each host:port of a list with commas, and on every address that a host has
 * ("localhost" is 127.0.0.1 and ::1).  The errors are those of http_server_new. */
MUST_CHECK enum err address_listen(const char *list, struct listeners *out, char *message);
/* Listens on the same addresses as existing sockets of this process; the kernel distributes the
 * connections.  Other processes remain locked out. */
MUST_CHECK enum err address_listen_shared(const struct listeners *others, struct listeners *out,
                                          char *message);

#endif
