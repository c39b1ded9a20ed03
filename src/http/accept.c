/* accept.c - pauses and resumes accepting: at the connection limit, without descriptors, or on
 * request.  Meanwhile clients wait in the listen backlog. */
#include "accept.h"

#include <holdfast/overload.h>

#include <event2/listener.h>

static void disable(struct http_server *server)
{
    server->paused = true;
    for (unsigned i = 0; i < server->listeners.n; i++)
        evconnlistener_disable(evhttp_bound_socket_get_listener(server->sockets[i]));
}

void accept_pause(struct http_server *server)
{
    if (server->paused || server->stopping)
        return;
    server->stats.connections_refused++;
    server->paused_ms = server->now_ms;
    if (server->config.client_of != NULL)
        overload_record(OVERLOAD_CONNECTIONS);
    disable(server);
}

void accept_resume(struct http_server *server)
{
    if (!server->paused || server->stopping || server->paused_by_owner ||
        server->stats.connections_open >= server->config.connections_max)
        return;
    server->paused = false;
    for (unsigned i = 0; i < server->listeners.n; i++)
        evconnlistener_enable(evhttp_bound_socket_get_listener(server->sockets[i]));
}

void http_server_pause(struct http_server *server)
{
    server->paused_by_owner = true;
    disable(server);
}

void http_server_resume(struct http_server *server)
{
    server->paused_by_owner = false;
    accept_resume(server);
}
