/* first_byte.c - serves TLS and plain HTTP on one port.
 *
 * evhttp needs a socket's bufferevent, plain or TLS, as soon as it gets the socket.  So where TLS
 * is optional, an accepted socket waits here until its first byte shows the protocol.  A TLS client
 * sends its hello immediately.  A socket that stays silent for `headers_timeout_ms` is therefore
 * treated as plain, and the usual timeouts and limits apply to it from then on. */
#include <http/first_byte.h>

#include <base/blob.h>
#include <http/connection.h>
#include <http/http.h>
#include <http/request/input_filter.h>
#include <tls/tls.h>

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

struct silent_socket {
    LIST_ENTRY(silent_socket) entry;
    struct http_server *server;
    struct event *readable;
    struct sockaddr_storage address;
    int address_size;
};

static void hand_over(struct http_server *server, int fd, struct sockaddr *address, int size,
                      bool secure)
{
    input_filter_attach(connection_new(server, fd, address, size, secure));
}

static void forget(struct silent_socket *silent)
{
    LIST_REMOVE(silent, entry);
    silent->server->n_silent--;
    event_free(silent->readable);
    free(silent);
}

static void choose_protocol(evutil_socket_t fd, short what, void *arg)
{
    struct silent_socket silent = *(struct silent_socket *)arg;
    (void)what;
    forget(arg);
    hand_over(silent.server, fd, (struct sockaddr *)&silent.address, silent.address_size,
              connection_begins_with_tls(fd));
}

static void create_connections_for_silent_sockets(struct http_server *server)
{
    while (!LIST_EMPTY(&server->silent)) {
        struct silent_socket *silent = LIST_FIRST(&server->silent);
        choose_protocol(event_get_fd(silent->readable), 0, silent);
    }
}

void first_byte_on_accept(struct evconnlistener *listener, evutil_socket_t fd,
                          struct sockaddr *address, int size, void *arg)
{
    struct http_server *server = arg;
    uint32_t ms = server->config.headers_timeout_ms;
    (void)listener;
    accept_count(server);
    if (!tls_is_optional(server->config.tls)) {
        hand_over(server, fd, address, size, server->config.tls != NULL);
        return;
    }
    /* At the connection limit, the server must be able to evict sockets that have sent nothing yet.
     * Eviction only sees sockets that have a struct connection, so create that struct for each
     * silent socket now. */
    if (server->stats.connections_open + server->n_silent >= server->config.connections_max)
        create_connections_for_silent_sockets(server);
    struct silent_socket *silent = memory_new(sizeof *silent);
    silent->server = server;
    memcpy(&silent->address, address, (size_t)size);
    silent->address_size = size;
    silent->readable = http_event_new(server->base, server->stranger_priority, fd, EV_READ,
                                      choose_protocol, silent);
    event_add(silent->readable, &(struct timeval){ ms / 1000, ms % 1000 * 1000 });
    LIST_INSERT_HEAD(&server->silent, silent, entry);
    server->n_silent++;
}

void first_byte_close_all(struct http_server *server)
{
    while (!LIST_EMPTY(&server->silent)) {
        struct silent_socket *silent = LIST_FIRST(&server->silent);
        int fd = event_get_fd(silent->readable);
        forget(silent);
        close(fd);
    }
}
