/* rest_server.c - runs the API server and a one-node cluster in the fuzzer's thread, and checks
 * that every response is well-formed. */
#include "tests/fuzz/rest_server.h"
#include "tests/fuzz/fuzz.h"
#include "tests/fuzz/pipe.h"
#include "tests/node/one_node.h"
#include "tests/support/test.h"

#include <api/api.h>
#include <api/http_worker.h>
#include <api/json_scan.h>
#include <base/budget.h>
#include <base/error_text.h>
#include <base/log.h>
#include <http/http.h>

#include <cjson/cJSON.h>
#include <event2/event.h>
#include <signal.h>
#include <sys/socket.h>
#include <unistd.h>

enum { ANSWERS_MAX = 4 * 1024 * 1024, TURNS_MAX = 20000, QUIET_TURNS = 4, ELECTION_TURNS = 1000 };
enum { WAITING_TURNS = 200, TURNS_PER_TICK = 16, PERIODIC_TIMERS_MAX = 8 };

static struct event_base *base;
struct node *rest_node;
static struct cluster *cluster;
struct api *rest_api;
unsigned char rest_responses[ANSWERS_MAX + 1];
size_t rest_answers_size;

/* ---- the node.  The HTTP server uses the cluster's virtual clock, so an input always has the same
 * effect. */

static uint64_t now_ms(void *arg)
{
    (void)arg;
    return cluster_now(cluster);
}

static uint64_t now_us(void *arg)
{
    return 1000 * now_ms(arg);
}

static void start_node(void)
{
    struct cluster_options options = one_node_options();
    options.start_ms = options.start_wall_ms = 1000;
    options.log_keep = 1; /* so that a few requests reach the compaction of the log */
    cluster = cluster_new(&options);
    rest_node = cluster_node(cluster, 0);
}

static void turn_node(void)
{
    cluster_run(cluster, 1);
}

void rest_server_turn(void)
{
    turn_node();
    event_base_loop(base, EVLOOP_NONBLOCK);
}

/* Unlike for api_idle, a stream that stays open, such as a watch, does not count. */
static bool is_busy(void)
{
    return rest_api->workers[0].n_calls > 0 || budget_used(&rest_api->buffers) > 0;
}

void rest_server_limit_turns(int turns, int max)
{
    FUZZ_MUST(turns < max + HANG_MS);
    if (turns >= max)
        usleep(1000);
}

void rest_server_start(struct admission *admission)
{
    struct api_config config = { .listen = "",
                                 .default_timeout_ms = 500,
                                 .max_timeout_ms = 1000,
                                 .idempotency_window_ms = 60 * 1000,
                                 .connections_max = 8,
                                 .now_ms = now_ms,
                                 .now_us = now_us,
                                 .wall_ms = now_ms,
                                 .cpu_us = now_us,
                                 .admission = admission,
                                 .storage = "memory" };
    struct error_text message;
    struct node_status status;
    if (base == NULL) {
        signal(SIGPIPE, SIG_IGN);
        log_setup(LOG_LEVEL_ERROR, LOG_FORMAT_TEXT, "fuzz");
        base = event_base_new();
        FUZZ_MUST(base != NULL && event_base_priority_init(base, 3) == 0);
    }
    start_node();
    FUZZ_MUST(api_new(base, &config, rest_node, &rest_api, &message) == OK);
    for (int i = 0;; i++) {
        FUZZ_MUST(i < ELECTION_TURNS);
        rest_server_turn();
        node_status(rest_node, &status);
        if (status.role == RAFT_LEADER && status.applied == status.last && status.last >= 2)
            return; /* it leads, and its announcement is applied */
    }
}

void rest_server_stop(void)
{
    api_free(rest_api);
    cluster_free(cluster);
}

/* ---- the client */

/* Returns false if the server has ended the connection. */
static bool turn_and_read(int fd)
{
    rest_server_turn();
    return pipe_read(fd, rest_responses, &rest_answers_size, ANSWERS_MAX);
}

static void await_responses(int fd)
{
    for (int quiet = 0, turns = 0; quiet < QUIET_TURNS; quiet++) {
        size_t before = rest_answers_size;
        rest_server_limit_turns(turns++, TURNS_MAX);
        turn_and_read(fd);
        if (rest_answers_size != before || is_busy())
            quiet = -1;
    }
}

/* These requests may wait for longer than the server's timeout. */
static bool may_wait(const uint8_t *data, size_t size)
{
    static const char *const words[] = { "/v3/lock/lock", "/v3/election/campaign", "wait=" };
    for (size_t i = 0; size > 0 && i < sizeof words / sizeof words[0]; i++)
        if (memmem(data, size, words[i], strlen(words[i])) != NULL)
            return true;
    return false;
}

struct timers {
    struct event *events[PERIODIC_TIMERS_MAX];
    size_t n;
};

static int collect_periodic_timer(const struct event_base *unused, const struct event *event,
                                  void *arg)
{
    struct timers *timers = arg;
    (void)unused;
    if (event_get_events(event) == EV_PERSIST) {
        FUZZ_MUST(timers->n < PERIODIC_TIMERS_MAX);
        timers->events[timers->n++] = (struct event *)event;
    }
    return 0;
}

/* libevent's timers use real time, for which a fuzzer cannot wait. */
static void fire_periodic_timers(void)
{
    struct timers timers = { 0 };
    event_base_foreach_event(base, collect_periodic_timer, &timers);
    for (size_t i = 0; i < timers.n; i++)
        event_active(timers.events[i], EV_TIMEOUT, 0);
}

static void hang_up(int fd)
{
    (void)shutdown(fd, SHUT_WR);
    for (int turns = 1; turn_and_read(fd) || !api_idle(rest_api); turns++) {
        rest_server_limit_turns(turns, TURNS_MAX);
        /* A stream or a request that waits notices the hang-up only at a periodic check. */
        if (turns % TURNS_PER_TICK == 0)
            fire_periodic_timers();
    }
}

void rest_server_serve(const uint8_t *data, size_t size)
{
    int fd = pipe_connect();
    rest_answers_size = 0;
    if (size > 0)
        FUZZ_MUST(write(fd, data, size) == (ssize_t)size);
    if (may_wait(data, size)) {
        for (int i = 0; i < WAITING_TURNS; i++)
            turn_and_read(fd);
    } else {
        await_responses(fd);
    }
    hang_up(fd);
    await_responses(fd);
    close(fd);
}

static void check_header_lines(const char *head)
{
    const char *line = strstr(head, "\r\n");
    while (line != NULL) {
        line += 2;
        const char *end = strstr(line, "\r\n"), *colon = strchr(line, ':');
        size_t size = end != NULL ? (size_t)(end - line) : strlen(line);
        FUZZ_MUST(colon != NULL && colon < line + size && colon[1] == ' ');
        for (size_t i = 0; i < size; i++)
            FUZZ_MUST((unsigned char)line[i] >= ' ' && line[i] != 0x7f);
        line = end;
    }
}

static void check_json(int status, struct slice body)
{
    struct problem problem;
    FUZZ_MUST(json_scan_body(body, &problem));
    cJSON *json = cJSON_ParseWithLength(body.data, body.size);
    FUZZ_MUST(cJSON_IsObject(json));
    const cJSON *error = cJSON_GetObjectItem(json, "error");
    if (cJSON_IsString(error)) { /* of etcd's gateway */
        FUZZ_MUST(cJSON_IsNumber(cJSON_GetObjectItem(json, "code")));
    } else if (status >= 400 && status != 503) { /* a probe that fails is no error */
        FUZZ_MUST(cJSON_IsString(cJSON_GetObjectItem(error, "code")));
        FUZZ_MUST(cJSON_IsString(cJSON_GetObjectItem(error, "message")));
        FUZZ_MUST(cJSON_IsString(cJSON_GetObjectItem(error, "outcome")));
        FUZZ_MUST(cJSON_IsBool(cJSON_GetObjectItem(error, "retryable")));
    }
    cJSON_Delete(json);
}

static bool begins_response(const char *at, const char *stop)
{
    return at == stop || (stop - at > 9 && memcmp(at, "HTTP/1.", 7) == 0);
}

void rest_server_check_responses(void)
{
    char *at = (char *)rest_responses, *stop = at + rest_answers_size;
    *stop = '\0';
    while (at < stop) {
        FUZZ_MUST(begins_response(at, stop));
        char *end = strstr(at, "\r\n\r\n"), *head = at;
        FUZZ_MUST(end != NULL);
        *end = '\0';
        at = end + 4;
        int status = atoi(head + 9);
        FUZZ_MUST(status == 100 || (status >= 200 && status <= 202) || status == 304 ||
                  (status >= 400 && status < 600));
        check_header_lines(head);
        if (status == 200 && strstr(head, "\r\nContent-Length: ") == NULL)
            return; /* a stream: it lasts as long as the connection */
        const char *length = strstr(head, "\r\nContent-Length: ");
        size_t size = length != NULL ? strtoul(length + 18, NULL, 10) : 0;
        if (size == 0 || ((size_t)(stop - at) < size || !begins_response(at + size, stop))) {
            FUZZ_MUST(begins_response(at, stop)); /* to a HEAD */
            continue;
        }
        if (strstr(head, "\r\nContent-Type: application/json") != NULL)
            check_json(status, slice_of(at, size));
        at += size;
    }
}

/* ---- besides the client */

static void on_done(struct op *op)
{
    *(bool *)op->user = true;
}

void rest_server_do(struct op *op)
{
    bool done = false;
    op->deadline_ms = cluster_now(cluster) + ELECTION_TURNS;
    op->done = on_done;
    op->user = &done;
    node_submit(rest_node, op);
    int turns = 0;
    while (!done) {
        FUZZ_MUST(turns++ < ELECTION_TURNS);
        turn_node();
    }
}
