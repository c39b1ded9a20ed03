/* test_strangers.c - connections that have not shown what they are get little of the loop's time,
 * but enough for a member to get in. */
#include "tests/support/net_tool.h"
#include "tests/support/test.h"

#include <base/error_text.h>
#include <base/log.h>
#include <base/os/clock.h>
#include <http/http.h>
#include <http/stranger_queue.h>

#include <arpa/inet.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

enum { WAIT_MS = 20000, EVICT_AFTER_MS = 40, FEW_CONNECTIONS = 8, STEP_BYTES = 4096 };
enum { CHUNK_BYTES = 6, CHUNKS_BYTES = 4096 * CHUNK_BYTES };

#define GET(path) "GET " path " HTTP/1.1\r\nHost: a\r\n\r\n"
#define CHUNKED_HEAD "POST /a HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n"

static struct event_base *base;
static struct http_server *server;
static char trace[64]; /* a letter for each step or client that was served */

static void setup(void)
{
    log_setup(LOG_LEVEL_ERROR, LOG_FORMAT_TEXT, "test");
    base = tool_base_new();
    server = NULL;
    trace[0] = '\0';
}

static void teardown(void)
{
    http_server_free(server);
    event_base_free(base);
}

static void run_one_iteration(void)
{
    event_base_loop(base, EVLOOP_ONCE);
}

/* ---- the queue alone */

/* Takes longer than the longest turn. */
static void slow_step(void *letter)
{
    strcat(trace, letter);
    usleep(6000);
}

static void add_stranger(struct stranger_queue *queue, struct stranger *stranger, const char *ip,
                         const char *letter)
{
    struct sockaddr_in v4 = { .sin_family = AF_INET };
    struct sockaddr_in6 v6 = { .sin6_family = AF_INET6 };
    bool is_v4 = inet_pton(AF_INET, ip, &v4.sin_addr) == 1;
    ck_assert(is_v4 || inet_pton(AF_INET6, ip, &v6.sin6_addr) == 1);
    stranger_init(stranger, is_v4 ? (void *)&v4 : (void *)&v6, (void *)letter);
    stranger_queue_add(queue, stranger);
}

static void on_client_ready(evutil_socket_t fd, short what, void *arg)
{
    (void)fd, (void)what, (void)arg;
    strcat(trace, "c");
}

TEST_SETTINGS(.set_up = setup, .tear_down = teardown);

TEST(a_busy_client_is_served_before_each_turn_but_cannot_starve_strangers)
{
    struct stranger_queue queue;
    struct stranger strangers[3];
    int pair[2];
    ck_assert_int_eq(socketpair(AF_UNIX, SOCK_STREAM, 0, pair), 0);
    struct event *always_ready = http_event_new(base, PRIORITY_LOWEST, pair[0],
                                                EV_WRITE | EV_PERSIST, on_client_ready, NULL);
    event_add(always_ready, NULL);
    stranger_queue_init(&queue, base, slow_step);
    for (int i = 0; i < 3; i++)
        add_stranger(&queue, &strangers[i], "10.0.0.1", "s");
    for (int i = 0; i < 4; i++)
        run_one_iteration();
    ck_assert_str_eq(trace, "cscscsc");
    stranger_queue_fini(&queue);
    event_free(always_ready);
    close(pair[0]);
    close(pair[1]);
}

LOOP_TEST(addresses_take_turns, 0, 2)
{
    /* Three strangers from one IPv4 address or IPv6 network, and then one from another. */
    static const char *const addresses[][4] = {
        { "10.0.0.1", "10.0.0.1", "10.0.0.1", "10.0.0.2" },
        { "2001:db8::1", "2001:db8::2", "2001:db8::3", "2001:db8:0:1::1" },
    };
    struct stranger_queue queue;
    struct stranger strangers[4];
    stranger_queue_init(&queue, base, slow_step);
    for (int i = 0; i < 4; i++)
        add_stranger(&queue, &strangers[i], addresses[_i][i], i < 3 ? "f" : "m");
    while (queue.n_waiting > 0)
        run_one_iteration();
    ck_assert_msg(strcmp(trace, "mfff") == 0 || strcmp(trace, "fmff") == 0, "%s", trace);
    stranger_queue_fini(&queue);
}

/* ---- a port for members */

static void on_request(void *arg, struct http_request *request)
{
    (void)arg;
    if (slice_equal(http_request_path(request), slice_text("/greet")))
        http_request_trust(request);
    if (slice_equal(http_request_path(request), slice_text("/slow")))
        usleep(EVICT_AFTER_MS * 1000);
    http_reply(request, 200, "text/plain", NULL, 0, slice_text("done"));
}

static void open_server(uint32_t connections_max)
{
    struct http_config config = { .address = "127.0.0.1:0",
                                  .headers_max = 8192,
                                  .body_max = 1 << 30,
                                  .connections_max = connections_max,
                                  .evict_after_ms = EVICT_AFTER_MS,
                                  .buffered_max = 1 << 30,
                                  .headers_timeout_ms = 10 * WAIT_MS,
                                  .body_timeout_ms = 10 * WAIT_MS,
                                  .idle_timeout_ms = 10 * WAIT_MS,
                                  .write_timeout_ms = 2 * EVICT_AFTER_MS, /* for frequent ticks */
                                  .members_only = true };
    struct error_text message;
    ck_assert_msg(http_server_new(base, &config, on_request, NULL, NULL, &server, &message) == OK,
                  "%s", message.text);
}

static struct http_stats stats(void)
{
    struct http_stats stats;
    http_server_stats(server, &stats);
    return stats;
}

static int connect_and_send(const char *text)
{
    int fd = tool_connect(http_server_port(server));
    ck_assert(tool_send_text(base, fd, text));
    return fd;
}

static void expect_response(int fd)
{
    char got[512];
    tool_read(base, fd, got, sizeof got, "done", WAIT_MS, NULL);
    ck_assert_msg(strstr(got, "done") != NULL, "no response, but '%s'", got);
}

/* Sends a body in chunks of one byte.  Returns the most that the server reads in one iteration. */
static uint64_t largest_read(int fd)
{
    static char chunks[CHUNKS_BYTES];
    uint64_t largest = 0, end = stats().bytes_in + strlen(CHUNKED_HEAD) + sizeof chunks;
    for (size_t at = 0; at < sizeof chunks; at += CHUNK_BYTES)
        memcpy(chunks + at, "1\r\nx\r\n", CHUNK_BYTES);
    ck_assert(tool_send_text(base, fd, CHUNKED_HEAD) && tool_send(base, fd, chunks, sizeof chunks));
    while (stats().bytes_in < end) {
        uint64_t before = stats().bytes_in;
        run_one_iteration();
        if (stats().bytes_in - before > largest)
            largest = stats().bytes_in - before;
    }
    return largest;
}

TEST(a_stranger_is_read_in_small_steps_and_a_member_is_not)
{
    open_server(FEW_CONNECTIONS);
    int stranger = connect_and_send(""), member = connect_and_send(GET("/greet"));
    expect_response(member);
    ck_assert_uint_eq(largest_read(stranger), STEP_BYTES);
    ck_assert_uint_gt(largest_read(member), STEP_BYTES);
    close(stranger);
    close(member);
}

TEST(a_stranger_gets_one_response)
{
    char got[1024];
    bool closed;
    open_server(FEW_CONNECTIONS);
    int fd = connect_and_send(GET("/a") GET("/a") GET("/greet"));
    tool_read(base, fd, got, sizeof got, NULL, WAIT_MS, &closed);
    ck_assert_msg(closed && strstr(got, "Connection: close") != NULL, "%s", got);
    ck_assert_uint_eq(stats().requests, 1);
    close(fd);
}

TEST(accepting_pauses_after_64_connections)
{
    int fds[150];
    open_server(1000);
    for (int i = 0; i < 150; i++)
        fds[i] = connect_and_send("");
    uint64_t largest = 0;
    while (stats().connections_total < 150) {
        uint64_t before = stats().connections_total;
        run_one_iteration();
        if (stats().connections_total - before > largest)
            largest = stats().connections_total - before;
    }
    ck_assert_uint_eq(largest, 64);
    for (int i = 0; i < 150; i++)
        close(fds[i]);
}

/* The strangers keep sending, so they are never idle in the usual sense. */
TEST(a_flood_neither_closes_a_members_link_nor_keeps_another_member_out)
{
    enum { FLOOD = 2 * FEW_CONNECTIONS };
    int flood[FLOOD];
    char byte;
    open_server(FEW_CONNECTIONS);
    int connected = connect_and_send(GET("/greet"));
    expect_response(connected);
    tool_turn(base, 2 * EVICT_AFTER_MS); /* its link is idle, and older than every stranger */
    for (int i = 0; i < FLOOD; i++)
        flood[i] = connect_and_send("POST /a HTTP/1.1\r\nHost: a\r\n"
                                    "Content-Length: 1000000000\r\n\r\n");
    int newcomer = connect_and_send(GET("/greet"));
    uint64_t deadline_ms = clock_monotonic_ms() + WAIT_MS;
    while (recv(newcomer, &byte, 1, MSG_PEEK) < 0 && clock_monotonic_ms() < deadline_ms) {
        static const char bytes[20000];
        for (int i = 0; i < FLOOD; i++)
            (void)!send(flood[i], bytes, sizeof bytes, MSG_NOSIGNAL);
        tool_turn(base, 2);
    }
    expect_response(newcomer);
    ck_assert(tool_send_text(base, connected, GET("/a")));
    expect_response(connected);
    for (int i = 0; i < FLOOD; i++)
        close(flood[i]);
    close(newcomer);
    close(connected);
}

TEST(a_member_is_not_evicted_while_it_waits_behind_slow_strangers)
{
    enum { MEMBER = FEW_CONNECTIONS - 1, ALL = 3 * FEW_CONNECTIONS };
    int fds[ALL];
    open_server(FEW_CONNECTIONS);
    for (int i = 0; i < ALL; i++)
        fds[i] = connect_and_send(i < MEMBER ? GET("/slow") : i == MEMBER ? GET("/greet") : "");
    expect_response(fds[MEMBER]);
    for (int i = 0; i < ALL; i++)
        close(fds[i]);
}
