/* stand_in.c - a thread that answers probes and feeds the watchdog in place of a node. */
#include "stand_in.h"

#include "supervisor.h"

#include <holdfast/blob.h>
#include <holdfast/clock.h>
#include <holdfast/err.h>
#include <holdfast/http.h>
#include <holdfast/json.h>
#include <holdfast/limits.h>
#include <holdfast/log.h>
#include <holdfast/panic.h>
#include <holdfast/thread.h>

#include <event2/event.h>
#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

enum {
    WATCHDOG_CHECK_MS = 200,
    CONNECTIONS_MAX = 16, /* on each port */
    /* A real probe arrives in one piece, so other clients cannot occupy the connections for long.
     */
    EVICT_AFTER_MS = 100,
    CLIENT_TIMEOUT_MS = 2000,
};

struct stand_in {
    const char *why;
    struct event_base *base;
    struct http_server *client_port, *plain_port; /* NULL: not listening */
    bool has_warned;                              /* that it cannot listen on one of these ports */
    struct event *watchdog_timer, *stop_event;
    int stop_pipe[2]; /* the thread ends when the writing end is closed */
    pthread_t thread;
};

/* The error says `not_applied`, so clients repeat the request on another node. */
static void refuse(struct http_request *request, const char *why)
{
    struct json json;
    json_init_object(&json);
    json_open(&json, "error", '{');
    json_text(&json, "code", err_name(ERR_SHUTTING_DOWN));
    json_text(&json, "message", why);
    json_text(&json, "hint", "use another node; the log of this one has the details");
    json_bool(&json, "retryable", true);
    json_text(&json, "outcome", "not_applied");
    json_close(&json, '}');
    json_close(&json, '}');
    http_reply(request, 503, "application/json", NULL, 0, json_slice(&json));
    json_fini(&json);
}

static void on_request(void *arg, struct http_request *request)
{
    const struct stand_in *stand_in = arg;
    struct slice path = http_request_path(request);
    if (slice_equal(path, slice_text("/livez")) || slice_has_prefix(path, slice_text("/livez/")))
        http_reply(request, 200, "text/plain; charset=utf-8", NULL, 0, slice_text("ok\n"));
    else
        refuse(request, stand_in->why);
}

/* A port that is taken is no reason to stop waiting: the node reports it when it needs the port. */
static struct http_server *listen_on(struct stand_in *stand_in, const char *address,
                                     struct tls *tls, size_t body_max)
{
    const struct http_config config = {
        .address = address,
        .tls = tls,
        .headers_max = REQUEST_HEADERS_MAX,
        .body_max = body_max,
        .connections_max = CONNECTIONS_MAX,
        .evict_after_ms = EVICT_AFTER_MS,
        .buffered_max = 2 * body_max, /* one large request that arrives, and one that is answered */
        .headers_timeout_ms = CLIENT_TIMEOUT_MS,
        .body_timeout_ms = CLIENT_TIMEOUT_MS,
        .idle_timeout_ms = CLIENT_TIMEOUT_MS,
        .write_timeout_ms = CLIENT_TIMEOUT_MS,
    };
    struct http_server *server;
    char message[HTTP_MESSAGE_MAX];
    if (http_server_new(stand_in->base, &config, on_request, NULL, stand_in, &server, message) ==
        OK)
        return server;
    log_warn("cannot answer probes for now", "why=\"%s\"", message);
    stand_in->has_warned = true;
    return NULL;
}

static void feed_watchdog(evutil_socket_t fd, short what, void *arg)
{
    (void)fd, (void)what, (void)arg;
    systemd_watchdog(clock_monotonic_ms());
}

static void on_stop(evutil_socket_t fd, short what, void *base)
{
    (void)fd, (void)what;
    event_base_loopbreak(base);
}

static void *run_stand_in(void *base)
{
    if (event_base_dispatch(base) < 0)
        panic(EXIT_STATUS_IO, "the event loop that answers probes failed");
    return NULL;
}

struct stand_in *stand_in_start(const struct options *options, struct tls *client_tls,
                                const char *why)
{
    struct stand_in *stand_in = memory_new(sizeof *stand_in);
    struct event_base *base = stand_in->base = event_base_new();
    if (base == NULL || pipe2(stand_in->stop_pipe, O_CLOEXEC) != 0)
        panic(EXIT_STATUS_IO, "cannot create the event loop that answers probes");
    stand_in->why = why;
    /* With a lower limit than the node's, a valid write would get a final "too large". */
    size_t body_max = REQUEST_BODY_MAX(options->request_size_max);
    stand_in->client_port = listen_on(stand_in, options->http_listen, client_tls, body_max);
    if (options->http_plain[0] != '\0')
        stand_in->plain_port = listen_on(stand_in, options->http_plain, NULL, body_max);
    stand_in->watchdog_timer = http_event_new(base, 0, -1, EV_PERSIST, feed_watchdog, NULL);
    stand_in->stop_event = http_event_new(base, 0, stand_in->stop_pipe[0], EV_READ, on_stop, base);
    event_add(stand_in->watchdog_timer, &(struct timeval){ .tv_usec = WATCHDOG_CHECK_MS * 1000 });
    event_add(stand_in->stop_event, NULL);
    if (!thread_start(&stand_in->thread, "stand-in", run_stand_in, base))
        panic(EXIT_STATUS_IO, "cannot start the thread that answers probes");
    systemd_status(why);
    return stand_in;
}

void stand_in_stop(struct stand_in *stand_in)
{
    if (stand_in == NULL)
        return;
    close(stand_in->stop_pipe[1]);
    pthread_join(stand_in->thread, NULL);
    if (stand_in->has_warned)
        log_info("the wait during which probes were not answered has ended", "");
    http_server_free(stand_in->client_port);
    http_server_free(stand_in->plain_port);
    event_free(stand_in->watchdog_timer);
    event_free(stand_in->stop_event);
    close(stand_in->stop_pipe[0]);
    event_base_loop(stand_in->base, EVLOOP_NONBLOCK); /* deferred callbacks hold connections */
    event_base_free(stand_in->base);
    free(stand_in);
}
