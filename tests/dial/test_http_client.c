/* test_http_client.c - the client for requests between nodes, against a socket that replies with
 * given bytes, one at a time. */
#include "tests/support/test.h"

#include <dial/http_client.h>
#include <dial/name_lookup.h>

#include <arpa/inet.h>
#include <event2/bufferevent.h>
#include <event2/event.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

enum { BODY_MAX = 5, HEAD_MAX = 8192 };

static struct event_base *base;
static int listener;
static char address[64], received[256], body[BODY_MAX + 1];
static struct http_client_request request;
static struct http_client_response result;
static unsigned calls;

static void set_up(void)
{
    struct sockaddr_in at = { .sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK) };
    base = event_base_new();
    listener = socket(AF_INET, SOCK_STREAM, 0);
    ck_assert(bind(listener, (struct sockaddr *)&at, sizeof at) == 0 &&
              getsockname(listener, (struct sockaddr *)&at, &(socklen_t){ sizeof at }) == 0);
    snprintf(address, sizeof address, "127.0.0.1:%u", ntohs(at.sin_port));
    request = (struct http_client_request){ .address = address,
                                            .method = "POST",
                                            .path = "/p",
                                            .headers = "A: b\r\n",
                                            .body = slice_text("hi"),
                                            .response_max = BODY_MAX,
                                            .connect_timeout_ms = HANG_MS,
                                            .response_timeout_ms = HANG_MS };
}

static void tear_down(void)
{
    close(listener);
    event_base_free(base);
}

static void on_done(void *arg, const struct http_client_response *response)
{
    (void)arg;
    calls++;
    result = *response;
    if (response->body != NULL)
        snprintf(body, sizeof body, "%.*s", (int)response->body->size, response->body->data);
}

/* The server sends `reply` and closes. */
static void exchange(const char *reply)
{
    calls = 0;
    ck_assert_int_eq(listen(listener, 1), 0);
    http_client_start(base, &request, on_done, NULL);
    while (poll(&(struct pollfd){ .fd = listener, .events = POLLIN }, 1, 0) == 0)
        event_base_loop(base, EVLOOP_NONBLOCK);
    int fd = accept(listener, NULL, NULL);
    ssize_t n;
    while ((n = recv(fd, received, sizeof received - 1, MSG_DONTWAIT)) <= 0)
        event_base_loop(base, EVLOOP_NONBLOCK);
    received[n] = '\0';
    for (; *reply != '\0' && send(fd, reply, 1, MSG_NOSIGNAL) == 1; reply++)
        event_base_loop(base, EVLOOP_NONBLOCK);
    close(fd);
    while (calls == 0)
        event_base_loop(base, EVLOOP_ONCE);
    ck_assert_uint_eq(calls, 1);
}

static void expect_failure(enum http_client_failure failure, const char *why)
{
    calls = 0;
    http_client_start(base, &request, on_done, NULL);
    ck_assert_uint_eq(calls, 0); /* only from the loop */
    while (calls == 0)
        event_base_loop(base, EVLOOP_ONCE);
    ck_assert_str_eq(result.why, why);
    ck_assert_int_eq(result.failure, failure);
}

TEST_SETTINGS(.set_up = set_up, .tear_down = tear_down);

TEST(a_response_is_read_up_to_its_length)
{
    char expected[256];
    exchange("HTTP/1.1 409 Conflict\r\ncontent-length: 5\r\n\r\nhello");
    snprintf(expected, sizeof expected,
             "POST /p HTTP/1.1\r\nHost: %s\r\nA: b\r\nContent-Length: 2\r\n\r\nhi", address);
    ck_assert_str_eq(received, expected);
    ck_assert(result.failure == HTTP_CLIENT_OK && result.status == 409);
    ck_assert_str_eq(body, "hello");
}

TEST(an_http_upgrade_passes_the_connection_to_the_caller)
{
    request.upgrade_size = 3;
    exchange("HTTP/1.1 101 Switching Protocols\r\n\r\nabc");
    ck_assert_int_eq(result.status, 101);
    ck_assert_str_eq(body, "abc");
    ck_assert_int_ge(bufferevent_getfd(result.connection), 0);
    bufferevent_free(result.connection);
}

TEST(invalid_responses_fail)
{
    static const char *const replies[] = {
        "",
        "HTTP/1.1 200 OK\r\n",
        "SSH-2.0\r\n\r\n",
        "HTTP/1.1 -20 OK\r\n\r\n",
        "HTTP/1.1 101 Unrequested\r\n\r\n",
        "HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nhell",
        "HTTP/1.1 200 OK\r\nContent-Length: 6\r\n\r\nhello!",
        "HTTP/1.1 200 OK\r\nContent-Length: -1\r\n\r\n",
    };
    for (size_t i = 0; i < sizeof replies / sizeof replies[0]; i++) {
        exchange(replies[i]);
        ck_assert_msg(result.failure == HTTP_CLIENT_RESPONSE && result.status == 0, "%s",
                      replies[i]);
    }
}

TEST(headers_have_a_limit)
{
    char reply[HEAD_MAX + 2];
    for (int size = HEAD_MAX; size <= HEAD_MAX + 1; size++) {
        snprintf(reply, sizeof reply, "HTTP/1.1 200 OK\r\nA: %0*d\r\n\r\n", size - 24, 0);
        ck_assert_int_eq((int)strlen(reply), size);
        exchange(reply);
        ck_assert_int_eq(result.status, size <= HEAD_MAX ? 200 : 0);
    }
}

TEST(the_failed_operation_is_named)
{
    expect_failure(HTTP_CLIENT_CONNECT, "cannot connect: Connection refused");
    ck_assert_int_eq(listen(listener, 1), 0);
    request.response_timeout_ms = 20;
    expect_failure(HTTP_CLIENT_RESPONSE, "no response: timed out");
    request.address = "no port";
    expect_failure(HTTP_CLIENT_CONNECT, "cannot connect: invalid address");
    request.address = "a..b:1"; /* rejected without asking a name server */
    expect_failure(HTTP_CLIENT_RESOLVE, "cannot resolve the name: Name or service not known");
}

TEST(an_address_that_worked_is_used_without_resolving_the_name)
{
    exchange("HTTP/1.1 200 OK\r\n\r\n");
    request.hint = (struct http_client_hint){ result.remote, true };
    request.address = "a..b:1";
    exchange("HTTP/1.1 204 No Content\r\n\r\n");
    ck_assert_int_eq(result.status, 204);
    request.hint.worked = false;
    expect_failure(HTTP_CLIENT_RESOLVE, "cannot resolve the name: Name or service not known");
}

/* Blocks until the pipe is closed. */
static void read_pipe(void *query)
{
    ck_assert_int_eq(read(*(int *)query, &(char){ 0 }, 1), 0);
}

static void on_looked_up(void *arg, const void *query)
{
    (void)arg, (void)query;
    calls++;
}

TEST(blocked_lookups_are_limited_and_can_be_cancelled)
{
    int fds[2];
    ck_assert_int_eq(pipe(fds), 0);
    calls = 0;
    for (int i = 0; i < LOOKUPS_MAX; i++) {
        struct lookup *lookup = lookup_start(base, read_pipe, fds, sizeof fds, on_looked_up, NULL);
        ck_assert_ptr_nonnull(lookup);
        if (i > 0)
            lookup_cancel(lookup);
    }
    request.address = "localhost:1";
    expect_failure(HTTP_CLIENT_RESOLVE,
                   "cannot resolve the name: too many lookups, threads or open files");
    calls = 0;
    close(fds[1]);
    event_base_dispatch(base);
    ck_assert_uint_eq(calls, 1);
}

TEST(a_cancelled_request_does_not_call_back)
{
    calls = 0;
    http_client_cancel(http_client_start(base, &request, on_done, NULL));
    event_base_dispatch(base);
    ck_assert_uint_eq(calls, 0);
}
