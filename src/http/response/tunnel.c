/* tunnel.c - handles connections that switch from HTTP to another protocol with status 101.  Nodes
 * use such connections to talk to each other.
 *
 * After the 101 response, our callbacks replace evhttp's on the bufferevent.  evhttp's request
 * stays open until the connection ends, so evhttp never reads from the connection again. */
#include <base/blob.h>
#include <base/panic.h>
#include <base/slice.h>
#include <http/connection.h>
#include <http/http.h>
#include <http/response/reply.h>
#include <http/response/response.h>
#include <http/server_state.h>

#include <stdlib.h>

struct http_tunnel {
    struct http_request *request;
    struct http_tunnel_events events;
};

static void on_read(struct bufferevent *bev, void *arg)
{
    struct connection *connection = arg;
    struct http_tunnel *tunnel = connection->on_close_arg;
    if (!tunnel->events.input(tunnel->events.arg, bufferevent_get_input(bev)))
        connection_abort(connection);
}

static void on_written(struct bufferevent *bev, void *arg)
{
    struct connection *connection = arg;
    struct http_tunnel *tunnel = connection->on_close_arg;
    /* With TLS, libevent defers write callbacks.  So more output may have been added between the
     * moment when this callback was triggered and now. */
    if (connection_unsent(connection) > 0)
        return;
    bufferevent_disable(bev, EV_WRITE);
    if (tunnel->events.on_written != NULL)
        tunnel->events.on_written(bev, tunnel->events.arg);
}

static void on_close(void *arg)
{
    struct http_tunnel *tunnel = arg;
    tunnel->events.on_close(tunnel->events.arg);
    reply_drop(tunnel->request);
    free(tunnel);
}

struct http_tunnel *http_reply_tunnel(struct http_request *request,
                                      const struct http_header *headers, size_t n_headers,
                                      struct slice first, const struct http_tunnel_events *events)
{
    struct connection *connection = reply_take_connection(request);
    if (connection == NULL)
        return NULL;
    struct response response;
    response_init(&response, 101, NULL, 0, headers, n_headers);
    struct http_tunnel *tunnel = memory_new(sizeof *tunnel);
    *tunnel = (struct http_tunnel){ request, *events };
    connection->on_close = on_close;
    connection->on_close_arg = tunnel;
    reply_start(request, &response, NULL);
    connection_set_phase(connection, PHASE_TUNNEL);
    connection_take_over(connection, on_read, on_written);
    connection_resume_reading(connection);
    require_memory(bufferevent_write(connection->bev, first.data, first.size) == 0);
    http_write_now(connection->bev);
    return tunnel;
}

struct bufferevent *http_tunnel_connection(struct http_tunnel *tunnel)
{
    return tunnel->request->connection->bev;
}

void http_tunnel_close(struct http_tunnel *tunnel)
{
    connection_abort(tunnel->request->connection);
}
