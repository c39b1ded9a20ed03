/* http_client.c - the HTTP client for all requests between nodes: discovery, joining, and the
 * request that opens a link to a peer.
 *
 * The client resolves the name, connects, performs the TLS handshake, sends one request and reads
 * the response.  If a step fails, the client reports which one.  Each step has its own timeout, so
 * a slow network need not fit all round trips into one limit.
 *
 * If TLS is optional and the other side answers the handshake in plain text, the client sends the
 * request on a second, plain connection.  A wrong key or certificate still fails.
 *
 * We do not use evhttp's client, because it cannot hand over its connection after a protocol
 * upgrade, and has one timeout for all steps.  The other side is always a Holdfast node, so a
 * response body must have a Content-Length. */
#include <dial/http_client.h>

#include <base/error_text.h>
#include <base/os/address.h>
#include <base/os/tcp.h>
#include <base/panic.h>
#include <dial/dial.h>
#include <http/http.h>
#include <tls/tls.h>

#include <errno.h>
#include <event2/buffer.h>
#include <event2/bufferevent.h>
#include <event2/event.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { HEAD_MAX = 8 * 1024, BEV_OPTIONS = BEV_OPT_CLOSE_ON_FREE | BEV_OPT_DEFER_CALLBACKS };

struct http_client {
    struct dial *dial; /* The TCP connection attempt in progress, or NULL once it has ended. */
    char host[256];
    uint16_t port;
    /* A partial copy of the caller's request, with only the fields that dial_start reads. */
    struct http_client_request dial_settings;
    bool may_be_plain;
    struct socket_address remote;
    struct bufferevent *bev;
    /* The formatted request.  The buffer is empty once the request has been sent. */
    struct evbuffer *request;
    struct event *timer;
    size_t response_max, upgrade_size;
    uint32_t response_timeout_ms;
    http_client_fn *done;
    void *arg;
};

void http_client_cancel(struct http_client *client)
{
    if (client == NULL)
        return;
    dial_cancel(client->dial);
    if (client->bev != NULL) {
        tls_close_notify(client->bev);
        bufferevent_free(client->bev);
    }
    evbuffer_free(client->request);
    event_free(client->timer);
    free(client);
}

static void set_timer(struct http_client *client, uint32_t ms)
{
    event_add(client->timer, &(struct timeval){ ms / 1000, ms % 1000 * 1000 });
}

static void fail_step(struct http_client *client, enum http_client_failure step, const char *reason)
{
    static const char *const steps[] = { [HTTP_CLIENT_RESOLVE] = "cannot resolve the name",
                                         [HTTP_CLIENT_CONNECT] = "cannot connect",
                                         [HTTP_CLIENT_HANDSHAKE] = "no TLS handshake",
                                         [HTTP_CLIENT_UNTRUSTED] = "TLS failed",
                                         [HTTP_CLIENT_RESPONSE] = "no response" };
    struct http_client_response response = { .failure = step, .remote = client->remote };
    snprintf(response.why, sizeof response.why, "%s: %s", steps[step], reason);
    client->done(client->arg, &response);
    http_client_cancel(client);
}

static void dial_with(struct http_client *client, struct bufferevent *bev);

static void retry_without_tls(struct http_client *client)
{
    struct event_base *base = bufferevent_get_base(client->bev);
    event_del(client->timer);
    bufferevent_free(client->bev);
    client->dial_settings.hint = (struct http_client_hint){ client->remote, true };
    dial_with(client, bufferevent_socket_new(base, -1, BEV_OPTIONS));
}

/* Handles a failure after the TCP connection was established.  If the server does not speak TLS and
 * plain HTTP is allowed, retries without TLS.  Otherwise reports the failure and frees the
 * client. */
static void fail(struct http_client *client, const char *reason)
{
    char tls_reason[128];
    bool sent = evbuffer_get_length(client->request) == 0;
    if (tls_why_failed(client->bev, tls_reason, sizeof tls_reason) && client->may_be_plain)
        retry_without_tls(client);
    else if (tls_reason[0] != '\0')
        fail_step(client, HTTP_CLIENT_UNTRUSTED, tls_reason);
    else
        fail_step(client, sent ? HTTP_CLIENT_RESPONSE : HTTP_CLIENT_HANDSHAKE, reason);
}

static void succeed(struct http_client *client, int status, const char *head, size_t size)
{
    struct http_client_response response = { .remote = client->remote,
                                             .status = status,
                                             .head = head,
                                             .body = blob_new(size),
                                             .connection = client->bev };
    evbuffer_remove(bufferevent_get_input(client->bev), response.body->data, size);
    if (status == 101)
        client->bev = NULL;
    client->done(client->arg, &response);
    blob_unref(response.body);
    http_client_cancel(client);
}

static void on_read(struct bufferevent *bev, void *arg)
{
    static const char length_header[] = "\r\nContent-Length:";
    struct http_client *client = arg;
    struct evbuffer *in = bufferevent_get_input(bev);
    char head[HEAD_MAX + 1] = "";
    int status = 0;
    set_timer(client, client->response_timeout_ms);
    evbuffer_copyout(in, head, HEAD_MAX);
    char *end = strstr(head, "\r\n\r\n");
    if (end == NULL && evbuffer_get_length(in) < HEAD_MAX)
        return;
    if (end == NULL || sscanf(head, "HTTP/1.%*1d %3d", &status) != 1 || status < 100 ||
        (status == 101 && client->upgrade_size == 0)) {
        fail(client, "the other side is not a Holdfast node");
        return;
    }
    *end = '\0';
    const char *length = strcasestr(head, length_header);
    size_t head_size = (size_t)(end - head) + strlen("\r\n\r\n");
    size_t size = 0;
    if (status == 101)
        size = client->upgrade_size;
    else if (length != NULL)
        size = strtoul(length + strlen(length_header), NULL, 10);
    if (size > client->response_max) {
        fail(client, "the body is too large");
    } else if (evbuffer_get_length(in) >= head_size + size) {
        evbuffer_drain(in, head_size);
        succeed(client, status, head, size);
    }
}

static void send_request(struct http_client *client)
{
    struct bufferevent *bev = client->bev;
    /* libevent resets the priority when a TLS handshake finishes, so set it again. */
    bufferevent_priority_set(bev, 0);
    bufferevent_disable(bev, EV_WRITE);
    bufferevent_enable(bev, EV_READ);
    require_memory(bufferevent_write_buffer(bev, client->request) == 0);
    set_timer(client, client->response_timeout_ms);
    http_write_now(bev);
}

static void on_event(struct bufferevent *bev, short what, void *arg)
{
    int error = errno;
    (void)bev;
    if (what & BEV_EVENT_CONNECTED)
        send_request(arg);
    else
        fail(arg, (what & BEV_EVENT_EOF) || error == 0 ? "connection closed" : strerror(error));
}

static void on_dialed(void *arg, const struct dial_result *result)
{
    struct http_client *client = arg;
    client->dial = NULL;
    if (result->failure != HTTP_CLIENT_OK) {
        fail_step(client, result->failure, result->reason);
        return;
    }
    client->remote = result->remote;
    tcp_setup_client(result->fd);
    /* On a TLS bufferevent, setting the socket starts the handshake. */
    require_memory(bufferevent_setfd(client->bev, result->fd) == 0);
    bufferevent_priority_set(client->bev, 0);
    if (tls_is_secure(client->bev))
        set_timer(client, client->response_timeout_ms);
    else
        send_request(client);
}

/* Fails the request after a timeout, or because its address is invalid.  http_client_start does not
 * report an invalid address directly, but activates this timer with EV_READ.  That way the user's
 * callback runs from the event loop, as it does for any other failure. */
static void on_timer(evutil_socket_t fd, short what, void *arg)
{
    (void)fd;
    if (what == EV_TIMEOUT)
        fail(arg, "timed out");
    else
        fail_step(arg, HTTP_CLIENT_CONNECT, "invalid address");
}

static void dial_with(struct http_client *client, struct bufferevent *bev)
{
    require_memory(bev != NULL);
    client->bev = bev;
    bufferevent_setcb(bev, on_read, NULL, on_event, client);
    client->dial = dial_start(bufferevent_get_base(bev), client->host, client->port,
                              &client->dial_settings, on_dialed, client);
}

struct http_client *http_client_start(struct event_base *base,
                                      const struct http_client_request *request,
                                      http_client_fn *done, void *arg)
{
    struct error_text why;
    struct http_client *client = memory_new(sizeof *client);
    *client = (struct http_client){
        .dial_settings = { .hint = request->hint,
                           .full_segments = request->full_segments,
                           .connect_timeout_ms = request->connect_timeout_ms },
        .may_be_plain = tls_is_optional(request->tls),
        .request = evbuffer_new(),
        .timer = http_event_new(base, 0, -1, 0, on_timer, client),
        .response_max = request->response_max,
        .upgrade_size = request->upgrade_size,
        .response_timeout_ms = request->response_timeout_ms,
        .done = done,
        .arg = arg,
    };
    require_memory(
        client->request != NULL &&
        evbuffer_add_printf(client->request,
                            "%s %s HTTP/1.1\r\nHost: %s\r\n%sContent-Length: %zu\r\n\r\n",
                            request->method, request->path, request->address, request->headers,
                            request->body.size) > 0 &&
        evbuffer_add(client->request, request->body.data, request->body.size) == 0);
    if (!address_parse(request->address, false, client->host, &client->port, &why))
        event_active(client->timer, EV_READ, 0);
    else if (request->tls == NULL)
        dial_with(client, bufferevent_socket_new(base, -1, BEV_OPTIONS));
    else
        dial_with(client, tls_connect(request->tls, base, request->any_host ? NULL : client->host,
                                      request->key, BEV_OPTIONS));
    return client;
}
