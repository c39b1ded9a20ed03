/* connection_tls.c - the TLS side of a server connection: reports failed handshakes, and
 * rechecks the client's certificate after a reload or when it expires. */
#include "connection_tls.h"

#include <holdfast/log.h>

#include <sys/socket.h>

enum { LOG_AGAIN_MS = 10 * 1000, TICKS_PER_CHECK = 4 /* when a certificate expires */ };

/* A client that uses http:// by mistake gets a readable error instead of TLS bytes.  The request is
 * not parsed. */
static void reply_to_plain_http(int fd)
{
    static const char response[] =
        "HTTP/1.1 400 Bad Request\r\nContent-Type: application/json\r\nContent-Length: 112\r\n"
        "Connection: close\r\n\r\n"
        "{\"error\":{\"code\":\"tls_required\",\"message\":\"this port speaks https\","
        "\"hint\":\"write https:// instead of http://\"}}\n";
    char unread[4096];
    /* Closing with unread input would reset the connection, and the client might lose the
     * response. */
    for (int i = 0; i < 8 && recv(fd, unread, sizeof unread, MSG_DONTWAIT) > 0; i++)
        ;
    (void)!send(fd, response, sizeof response - 1, MSG_DONTWAIT | MSG_NOSIGNAL);
}

static void log_failure(struct connection *connection, const char *why)
{
    struct http_server *server = connection->server;
    char *host;
    ev_uint16_t port;
    server->handshakes_failed++;
    if (server->handshake_logged_ms != 0 &&
        server->now_ms - server->handshake_logged_ms < LOG_AGAIN_MS)
        return;
    evhttp_connection_get_peer(connection->evcon, &host, &port);
    log_warn("refused a connection without valid TLS", "from=%s why=\"%s\" since_last=%u", host,
             why, server->handshakes_failed);
    server->handshake_logged_ms = server->now_ms;
    server->handshakes_failed = 0;
}

void connection_tls_close(struct connection *connection)
{
    char why[128];
    if (tls_is_open(connection->bev)) {
        tls_close_notify(connection->bev);
        return;
    }
    if (tls_why_failed(connection->bev, why, sizeof why))
        reply_to_plain_http(connection->fd);
    if (why[0] != '\0')
        log_failure(connection, why);
}

bool connection_tls_is_valid(struct connection *connection)
{
    struct tls *tls = connection->server->config.tls;
    unsigned version = tls_version(tls);
    /* A node whose certificate expires keeps its connections; otherwise the cluster would stop at
     * that moment. */
    if (!connection->trusted &&
        (connection->server->ticks + (unsigned)connection->fd) % TICKS_PER_CHECK == 0 &&
        tls_has_expired(connection->bev))
        return false;
    if (connection->tls_version == version)
        return true;
    connection->tls_version = version;
    return tls_is_accepted(tls, connection->bev);
}
