/* listen.c - resolves addresses and listens on them.
 *
 * Resolving may block (a name that only DNS knows): it happens at start-up, never while
 * serving. */
#include "listen.h"

#include <holdfast/address.h>
#include <holdfast/http.h>
#include <holdfast/panic.h>

#include <errno.h>
#include <netdb.h>
#include <netinet/in.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

enum { BACKLOG = 1024, PORT_TRIES = 16 };

/* `host` NULL: the wildcard address of each family. */
static struct addrinfo *resolve(const char *host, char *message)
{
    struct addrinfo hints = { .ai_family = AF_UNSPEC,
                              .ai_socktype = SOCK_STREAM,
                              .ai_flags = AI_PASSIVE };
    struct addrinfo *found = NULL;
    int error = getaddrinfo(host, "0", &hints, &found);
    if (error == 0)
        return found;
    snprintf(
        message, HTTP_MESSAGE_MAX, "the host '%s' cannot be resolved: %s",
        host != NULL ? host : "::", error == EAI_SYSTEM ? strerror(errno) : gai_strerror(error));
    return NULL;
}

static void set_port(struct sockaddr_storage *address, uint16_t port)
{
    if (address->ss_family == AF_INET)
        ((struct sockaddr_in *)(void *)address)->sin_port = htons(port);
    else
        ((struct sockaddr_in6 *)(void *)address)->sin6_port = htons(port);
}

static uint16_t bound_port(int fd)
{
    struct sockaddr_storage address;
    socklen_t size = sizeof address;
    if (getsockname(fd, (struct sockaddr *)&address, &size) != 0)
        panic(EXIT_STATUS_IO, "getsockname failed: %s", strerror(errno));
    return ntohs(address.ss_family == AF_INET
                     ? ((struct sockaddr_in *)(void *)&address)->sin_port
                     : ((struct sockaddr_in6 *)(void *)&address)->sin6_port);
}

/* The socket, or -1 with errno. */
static int listen_on(const struct sockaddr_storage *address, socklen_t size, bool shared)
{
    int on = 1;
    int fd = socket(address->ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0)
        return -1;
    /* If there is a separate IPv4 socket, the IPv6 socket must not claim the port for both. */
    if (setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) != 0 ||
        (shared && setsockopt(fd, SOL_SOCKET, SO_REUSEPORT, &on, sizeof on) != 0) ||
        (address->ss_family == AF_INET6 &&
         setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &on, sizeof on) != 0) ||
        bind(fd, (const struct sockaddr *)address, size) != 0 || listen(fd, BACKLOG) != 0) {
        int error = errno;
        close(fd);
        errno = error;
        return -1;
    }
    return fd;
}

static void close_all(struct listeners *listeners)
{
    for (unsigned i = 0; i < listeners->n; i++)
        close(listeners->fds[i]);
    listeners->n = 0;
}

/* 0 or an errno.  An address that this machine does not have (often ::1) is skipped as long as
 * another one works. */
static int listen_on_all(const struct addrinfo *infos, uint16_t port, struct listeners *out)
{
    int error = EADDRNOTAVAIL;
    out->n = 0;
    out->port = port;
    for (const struct addrinfo *i = infos; i != NULL && out->n < ADDRESS_SOCKETS_MAX;
         i = i->ai_next) {
        if (i->ai_family != AF_INET && i->ai_family != AF_INET6)
            continue;
        struct sockaddr_storage address = { 0 };
        memcpy(&address, i->ai_addr, i->ai_addrlen);
        set_port(&address, out->port);
        int fd = listen_on(&address, i->ai_addrlen, false);
        if (fd >= 0) {
            out->fds[out->n++] = fd;
            out->port = bound_port(fd);
            continue;
        }
        error = errno;
        if (error != EADDRNOTAVAIL && error != EAFNOSUPPORT) {
            close_all(out);
            return error;
        }
    }
    return out->n > 0 ? 0 : error;
}

static enum err listen_on_host(const char *address, struct listeners *out, char *message)
{
    char host[256];
    uint16_t port;
    if (!address_parse(address, true, host, &port, message))
        return ERR_IO;
    /* [::] gets a socket for each family.  That also works where IPv6 is disabled, and IPv4 clients
     * keep their own addresses in logs and limits. */
    bool both_families = address[0] == '[' && address_is_any(address);
    struct addrinfo *infos = resolve(both_families ? NULL : host, message);
    if (infos == NULL)
        return ERR_IO;
    int error = listen_on_all(infos, port, out);
    /* The kernel's choice for the first address may be taken on the second: ask again. */
    for (int i = 0; i < PORT_TRIES && port == 0 && error == EADDRINUSE; i++)
        error = listen_on_all(infos, port, out);
    freeaddrinfo(infos);
    if (error == 0)
        return OK;
    if (error == EADDRINUSE)
        snprintf(message, HTTP_MESSAGE_MAX,
                 "the address %s is in use by another process; stop that, or choose another port",
                 address);
    else
        snprintf(message, HTTP_MESSAGE_MAX, "cannot listen on %s: %s", address, strerror(error));
    return error == EADDRNOTAVAIL ? ERR_NOT_FOUND : ERR_IO;
}

enum err address_listen(const char *list, struct listeners *out, char *message)
{
    char address[ADDRESS_ENTRY_MAX];
    out->n = 0;
    while (address_next(&list, address)) {
        struct listeners more;
        enum err err = listen_on_host(address, &more, message);
        if (err != OK && out->n > 0) {
            close_all(out);
            if (listen_on_host(address, out, message) == OK)
                snprintf(message, HTTP_MESSAGE_MAX,
                         "%.200s overlaps an earlier address of the list; remove one of them",
                         address);
        }
        if (err == OK && out->n + more.n > ADDRESS_SOCKETS_MAX) {
            snprintf(message, HTTP_MESSAGE_MAX,
                     "cannot listen on more than %d IP addresses; [::]:%u stands for all",
                     ADDRESS_SOCKETS_MAX, more.port);
            close_all(&more);
            err = ERR_IO;
        }
        if (err != OK) {
            close_all(out);
            return err;
        }
        memcpy(out->fds + out->n, more.fds, more.n * sizeof more.fds[0]);
        out->n += more.n;
        out->port = more.port;
    }
    return OK;
}

/* The first socket was bound exclusively and made shareable only afterwards, so a second process
 * started by mistake still finds the address in use. */
enum err address_listen_shared(const struct listeners *others, struct listeners *out, char *message)
{
    out->n = 0;
    out->port = others->port;
    for (unsigned i = 0; i < others->n; i++) {
        struct sockaddr_storage address = { 0 };
        socklen_t size = sizeof address;
        int on = 1, fd = -1;
        if (getsockname(others->fds[i], (struct sockaddr *)&address, &size) == 0 &&
            setsockopt(others->fds[i], SOL_SOCKET, SO_REUSEPORT, &on, sizeof on) == 0)
            fd = listen_on(&address, size, true);
        if (fd < 0) {
            snprintf(message, HTTP_MESSAGE_MAX, "cannot add a listener on port %u: %s",
                     others->port, strerror(errno));
            close_all(out);
            return ERR_IO;
        }
        out->fds[out->n++] = fd;
    }
    return OK;
}
