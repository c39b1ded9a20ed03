/* stand_in.c - a thread that answers health probes and feeds systemd's watchdog while the process
 * has no running Raft node.  The thread has its own event loop and HTTP servers, so it keeps
 * answering while the main thread blocks. */
#include <server/stand_in.h>

#include <base/blob.h>
#include <base/encoding/json.h>
#include <base/err.h>
#include <base/error_text.h>
#include <base/limits.h>
#include <base/log.h>
#include <base/os/clock.h>
#include <base/os/thread.h>
#include <base/panic.h>
#include <base/slice.h>
#include <http/http.h>
#include <server/supervisor.h>

#include <event2/event.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum {
    WATCHDOG_CHECK_MS = 200,
    /* The maximum number of connections.  It applies separately to --http-listen and
     * --http-plain. */
    CONNECTIONS_MAX = 16,
    /* At the connection limit, the server may close connections that have been idle this long, so
     * that idle clients cannot lock out health probes.  A real probe sends its request at once. */
    EVICT_AFTER_MS = 100,
    CLIENT_TIMEOUT_MS = 2000,
};

/* Anyone who can connect sees these texts. */
static const struct {
    const char *name, *message;
} phases[PHASES] = {
    [PHASE_JOINING] = { "joining", "this node has not joined a cluster yet" },
    [PHASE_CHECKING] = { "checking", "this node is checking its data directory" },
    [PHASE_HANDED_OVER] = { "handed_over", "this node is being recovered or restored" },
    [PHASE_REMOVED] = { "removed", "this node was removed from the cluster" },
};

enum stand_in_phase stand_in_phase_of(const char *name)
{
    for (enum stand_in_phase phase = PHASE_NONE + 1; name != NULL && phase < PHASES; phase++)
        if (strcmp(name, phases[phase].name) == 0)
            return phase;
    return PHASE_NONE;
}

struct stand_in {
    enum stand_in_phase phase;
    struct event_base *base;
    /* The servers on --http-listen and --http-plain.  Each is NULL if it is not configured or could
     * not listen. */
    struct http_server *client_port, *plain_port;
    bool has_warned; /* True if we have logged that a port could not be opened. */
    struct event *watchdog_timer, *stop_event;
    /* stand_in_stop closes the writing end of this pipe to make the thread exit. */
    int stop_pipe[2];
    pthread_t thread;
};

/* Answers a request with 503.  The error's outcome is "not_applied", so clients know that they can
 * safely retry on another node. */
static void refuse(struct http_request *request, enum stand_in_phase phase)
{
    struct json json;
    json_init_object(&json);
    json_open(&json, "error", '{');
    json_text(&json, "code", err_name(ERR_SHUTTING_DOWN));
    json_text(&json, "message", phases[phase].message);
    json_text(&json, "phase", phases[phase].name);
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
        refuse(request, stand_in->phase);
}

/* Starts an HTTP server on `address`.  If that fails, logs a warning and returns NULL.  The failure
 * is not fatal, because this server only answers probes until the node runs.  The node reports the
 * error later, when it opens the port itself. */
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
        /* This is enough for one large request that is arriving and one that is being answered. */
        .buffered_max = 2 * body_max,
        .headers_timeout_ms = CLIENT_TIMEOUT_MS,
        .body_timeout_ms = CLIENT_TIMEOUT_MS,
        .idle_timeout_ms = CLIENT_TIMEOUT_MS,
        .write_timeout_ms = CLIENT_TIMEOUT_MS,
    };
    struct http_server *server;
    struct error_text why;
    if (http_server_new(stand_in->base, &config, on_request, NULL, stand_in, &server, &why) == OK)
        return server;
    log_warn("cannot answer probes for now", "why=\"%s\"", why.text);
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
                                enum stand_in_phase phase)
{
    struct stand_in *stand_in = memory_new(sizeof *stand_in);
    struct event_base *base = event_base_new();
    stand_in->base = base;
    if (base == NULL || pipe2(stand_in->stop_pipe, O_CLOEXEC) != 0)
        panic(EXIT_STATUS_IO, "cannot create the event loop that answers probes");
    stand_in->phase = phase;
    /* This server refuses all writes with 503, but it must still accept
     * bodies as large as the node would.  With a lower limit, a valid write would be rejected as
     * too large, and the client would not retry it on another node. */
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
    systemd_status(phases[phase].message);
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
    /* Run libevent's deferred callbacks, which still hold references to the closed connections. */
    event_base_loop(stand_in->base, EVLOOP_NONBLOCK);
    event_base_free(stand_in->base);
    free(stand_in);
}
