/* ask.c - see ask.h. */
#include "ask.h"

#include <holdfast/address.h>
#include <holdfast/panic.h>
#include <holdfast/tls.h>

#include <event2/buffer.h>
#include <event2/bufferevent.h>
#include <event2/event.h>
#include <event2/http.h>
#include <stdio.h>

enum { ANSWER_MAX = 1024 * 1024 };

struct evhttp_connection *ask_connect(struct event_base *base, struct tls *tls, const char *host,
                                      uint16_t port, bool checked, unsigned key)
{
    struct bufferevent *bev =
        tls != NULL ? tls_connect(tls, base, checked ? host : NULL, key, BEV_OPT_DEFER_CALLBACKS)
                    : NULL;
    struct evhttp_connection *connection =
        evhttp_connection_base_bufferevent_new(base, NULL, bev, host, port);
    require_memory(connection != NULL);
    return connection;
}

bool ask_is_to(struct evhttp_connection *connection, const char *raft_addr)
{
    char host[256], ignored[ADDRESS_WHY_MAX];
    uint16_t port;
    return address_parse(raft_addr, false, host, &port, ignored) &&
           tls_names_host(evhttp_connection_get_bufferevent(connection), host);
}

struct waiting {
    struct ask_answer *out;
    bool done;
};

static void on_answer(struct evhttp_request *request, void *arg)
{
    struct waiting *waiting = arg;
    struct ask_answer *out = waiting->out;
    waiting->done = true;
    if (request == NULL || evhttp_request_get_response_code(request) == 0)
        return;
    struct evbuffer *body = evhttp_request_get_input_buffer(request);
    out->status = evhttp_request_get_response_code(request);
    out->size = evbuffer_get_length(body);
    out->text = memory_new(out->size + 1);
    evbuffer_remove(body, out->text, out->size);
}

void ask_post(struct tls *tls, unsigned key, const char *raft_addr, const char *path,
              struct slice json, uint32_t timeout_ms, struct ask_answer *out)
{
    char host[256], why[ADDRESS_WHY_MAX];
    uint16_t port;
    *out = (struct ask_answer) { .status = 0 };
    if (!address_parse(raft_addr, false, host, &port, why)) {
        snprintf(out->why, sizeof out->why, "%.200s", why);
        return;
    }
    struct waiting waiting = { .out = out };
    struct event_base *base = event_base_new();
    struct evhttp_request *request = evhttp_request_new(on_answer, &waiting);
    require_memory(base != NULL && request != NULL);
    struct evhttp_connection *connection = ask_connect(base, tls, host, port, true, key);
    struct timeval time = { timeout_ms / 1000, timeout_ms % 1000 * 1000 };
    evhttp_connection_set_timeout_tv(connection, &time);
    evhttp_connection_set_max_body_size(connection, ANSWER_MAX);
    struct evkeyvalq *headers = evhttp_request_get_output_headers(request);
    evhttp_add_header(headers, "Host", raft_addr);
    evhttp_add_header(headers, "User-Agent", "holdfast-join/" PACKAGE_VERSION);
    evhttp_add_header(headers, "Content-Type", "application/json");
    evhttp_add_header(headers, "Connection", "close");
    evbuffer_add(evhttp_request_get_output_buffer(request), json.data, json.size);
    struct timeval limit = { timeout_ms / 1000 + 1, 0 };
    if (evhttp_make_request(connection, request, EVHTTP_REQ_POST, path) == 0) {
        event_base_loopexit(base, &limit);
        while (!waiting.done && event_base_loop(base, EVLOOP_ONCE) == 0 &&
               !event_base_got_exit(base))
            ;
    }
    if (out->status == 0) {
        tls_why_failed(evhttp_connection_get_bufferevent(connection), why, sizeof why);
        snprintf(out->why, sizeof out->why, "%.200s", why[0] != '\0' ? why : "no response");
    }
    evhttp_connection_free(connection);
    event_base_free(base);
}
