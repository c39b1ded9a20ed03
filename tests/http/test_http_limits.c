/* test_http_limits.c - what a client may take of the HTTP server: bytes, time, connections. */
#include "http_fixture.h"
#include "tests/support/secure_socket.h"
#include "tests/support/test.h"

#include <base/log.h>
#include <base/os/clock.h>
#include <http/connection.h>
#include <http/http2/h2.h>
#include <http/server_state.h>

#include <errno.h>
#include <event2/event.h>
#include <linux/sockios.h>
#include <malloc.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

TEST_SETTINGS(.set_up = fixture_setup, .tear_down = fixture_teardown);

TEST(an_oversized_request_is_refused_with_the_limit)
{
    static char text[BODY_MAX + 2048];
    memset(text, 'a', sizeof text);
    memcpy(text, "GET /", 5);
    check_refused(text, 97 * 1024, 414);
    ck_assert_ptr_nonnull(strstr(got, "98304"));
    memset(text, 'a', sizeof text);
    memcpy(text, GET("/a"), strlen(GET("/a")) - 2);
    check_refused(text, strlen("GET /a HTTP/1.1\r\n") + HEADERS_MAX + 1, 431);
    ck_assert_ptr_nonnull(strstr(got, "4096"));
    check_refused_text("PUT /a HTTP/1.1\r\n" HOST "Content-Length: 1572865\r\n\r\n", 413);
    ck_assert_ptr_nonnull(strstr(got, "1572864"));
    /* A client that sends without waiting still gets to read why. */
    int n = snprintf(text, sizeof text, "PUT /a HTTP/1.1\r\n" HOST "Content-Length: %d\r\n\r\n",
                     BODY_MAX + 1);
    memset(text + n, 'a', BODY_MAX + 1);
    check_refused(text, (size_t)n + BODY_MAX + 1, 413);
    n = snprintf(text, sizeof text,
                 "PUT /a HTTP/1.1\r\n" HOST "Transfer-Encoding: chunked\r\n\r\n100000\r\n");
    memset(text + n, 'a', 1024 * 1024);
    memcpy(text + n + 1024 * 1024, "\r\n80001\r\n", 9);
    check_refused(text, (size_t)n + 1024 * 1024 + 9, 413);
    check_alive();
}

TEST(a_refused_body_is_drained_before_closing)
{
    /* More than all buffers between hold: without it the client's writing fails, and many
     * clients then never read the response. */
    static char block[1024 * 1024];
    int fd = tool_connect(port);
    ck_assert(
        tool_send_text(base, fd, "PUT /a HTTP/1.1\r\n" HOST "Content-Length: 16777216\r\n\r\n"));
    for (int i = 0; i < 16; i++)
        ck_assert_msg(tool_send(base, fd, block, sizeof block), "cut after %d MiB", i);
    tool_read(base, fd, got, sizeof got, NULL, WAIT_MS, NULL);
    check_status("heard out", 413);
    close(fd);
    wait_open(0);
}

static bool has_unsent(void *connection)
{
    return connection_unsent(connection) > 0;
}

/* Opens an HTTP/2 connection whose client requests a megabyte and reads nothing.  Returns the
 * server's side of the connection, and stores the client's socket in *fd. */
static struct connection *stall_http2_client(int *fd)
{
    static const char request[] =
        "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
        "\0\0\6\4\0\0\0\0\0\0\4\100\0\0\0"           /* SETTINGS: 1 GiB for each stream */
        "\0\0\4\10\0\0\0\0\0\100\0\0\0"              /* WINDOW_UPDATE: 1 GiB */
        "\0\0\14\1\5\0\0\0\1\202\206\4\5/hold\1\1a"; /* HEADERS: GET /hold */
    static const char body[1024 * 1024];
    struct connection *connection, *newest = NULL;
    uint32_t earlier = n_held;
    *fd = tool_connect(port);
    /* With less than one segment of the loopback device, TCP would crawl once the client reads. */
    ck_assert_int_eq(setsockopt(*fd, SOL_SOCKET, SO_RCVBUF, &(int){ 48 * 1024 }, sizeof(int)), 0);
    ck_assert(tool_send(base, *fd, request, sizeof request - 1));
    wait_held(earlier + 1);
    TAILQ_FOREACH (connection, &server->connections, entry)
        if (!has_unsent(connection))
            newest = connection;
    reply(held[earlier], 200, slice_of(body, sizeof body));
    ck_assert(tool_wait(base, has_unsent, newest, WAIT_MS));
    return newest;
}

TEST(an_http2_client_that_stops_reading_leaves_little_in_the_output)
{
    int fd;
    if (secure_wanted())
        return;
    fixture_restart(HELD);
    server->config.grpc_too_large = "too large";
    ck_assert_uint_le(connection_unsent(stall_http2_client(&fd)), (32 + 17) * 1024);
    close(fd);
    wait_open(0);
    ck_assert_uint_eq(stats().bytes_buffered, 0);
}

/* Pushes until the other side takes no more; returns how much the server has read. */
static uint64_t push(int fd, char filling, uint64_t limit)
{
    static char block[64 * 1024];
    uint64_t before = stats().bytes_in;
    memset(block, filling, sizeof block);
    for (uint64_t sent = 0; sent < limit;) {
        ssize_t n = secure_send(fd, block, sizeof block);
        if (n > 0) {
            sent += (uint64_t)n;
            continue;
        }
        if (errno != EAGAIN)
            break;
        uint64_t had = stats().bytes_in;
        tool_turn(base, 30);
        if (stats().bytes_in == had)
            break;
    }
    return stats().bytes_in - before;
}

TEST(an_unterminated_chunk_size_line_is_refused)
{
    int fd = tool_connect(port);
    ck_assert(
        tool_send_text(base, fd, "PUT /a HTTP/1.1\r\n" HOST "Transfer-Encoding: chunked\r\n\r\n"));
    tool_turn(base, 10);
    ck_assert(exchange(fd, "000000000000000000000000", 24, NULL));
    check_status("endless size", 400);
    close(fd);
    /* Endless digits in the first write, too. */
    fd = tool_connect(port);
    ck_assert(
        tool_send_text(base, fd, "PUT /a HTTP/1.1\r\n" HOST "Transfer-Encoding: chunked\r\n\r\n"));
    (void)push(fd, '0', 1024 * 1024);
    tool_read(base, fd, got, sizeof got, NULL, WAIT_MS, NULL);
    check_status("endless size", 400);
    close(fd);
}

TEST(pipelined_input_is_bounded_while_a_request_is_handled)
{
    int fd = tool_connect(port);
    ck_assert(tool_send_text(base, fd, GET("/hold")));
    wait_held(1);
    uint64_t taken = push(fd, 'G', BIG);
    ck_assert_msg(taken < 64 * 1024, "the server took %llu bytes", (unsigned long long)taken);
    reply(held[0], 200, slice_text("done"));
    tool_read(base, fd, got, sizeof got, "done", WAIT_MS, NULL);
    check_status("held", 200);
    close(fd);
}

TEST(pipelined_input_is_bounded_while_a_response_is_sent)
{
    int fd = tool_connect(port);
    ck_assert(tool_send_text(base, fd, GET("/big")));
    tool_read(base, fd, got, 16, NULL, WAIT_MS, NULL);
    uint64_t taken = push(fd, 'G', BIG);
    ck_assert_msg(taken < 64 * 1024, "the server took %llu bytes", (unsigned long long)taken);
    close(fd);
}

TEST(a_flood_of_pipelined_requests_is_served_without_piling_up)
{
    enum { MANY = 10000 };
    const size_t one = strlen(GET("/f")), size = MANY * one;
    char *flood = malloc(size + 1);
    int fd = tool_connect(port);
    uint64_t start = clock_monotonic_ms(), most = 0;
    for (size_t i = 0; i < MANY; i++)
        memcpy(flood + i * one, GET("/f"), one + 1);
    for (size_t at = 0; n_handled < MANY && clock_monotonic_ms() - start < 30000;) {
        ssize_t n = at < size ? secure_send(fd, flood + at, size - at) : 0;
        at += n > 0 ? (size_t)n : 0;
        event_base_loop(base, EVLOOP_NONBLOCK);
        while (secure_recv(fd, got, sizeof got) > 0)
            ;
        uint64_t ahead = stats().bytes_in - n_handled * one;
        most = ahead > most ? ahead : most;
    }
    ck_assert_uint_eq(n_handled, MANY);
    size_t record = secure_wanted() ? 16 * 1024 : 0; /* is read whole */
    ck_assert_msg(most <= 3 * HEADERS_MAX + record, "%llu bytes were read ahead",
                  (unsigned long long)most);
    free(flood);
    close(fd);
}

/* ---- deadlines */

/* Drips one byte at a time: never inactive for long.  Returns when it was over, in ms. */
static uint64_t drip(int fd, char byte)
{
    uint64_t start = clock_monotonic_ms();
    bool closed = false;
    size_t n = 0;
    while (!closed && clock_monotonic_ms() - start < 3000) {
        (void)secure_send(fd, &byte, 1);
        n += tool_read(base, fd, got + n, sizeof got - n, NULL, 20, &closed);
        if (n > 0 && !closed)
            tool_read(base, fd, got + n, sizeof got - n, NULL, WAIT_MS, &closed);
    }
    return clock_monotonic_ms() - start;
}

/* A deadline counts from the last tick, so it has a certain lower bound only from this time. */
static uint64_t restart_ms(void)
{
    fixture_teardown();
    uint64_t now_ms = clock_monotonic_ms();
    fixture_setup();
    return now_ms;
}

TEST(slow_headers_time_out)
{
    uint64_t begun_ms = restart_ms();
    int fd = tool_connect(port);
    ck_assert(tool_send_text(base, fd, "GET /a HTTP/1.1\r\n"));
    uint64_t ms = drip(fd, 'a');
    check_status("slow headers", 408);
    ck_assert_uint_ge(clock_monotonic_ms() - begun_ms, HEADERS_MS);
    ck_assert_uint_lt(ms, HEADERS_MS * 3);
    ck_assert_uint_eq(stats().timeouts, 1);
    close(fd);
}

TEST(an_event_source_gets_no_status_that_would_end_it)
{
    bool closed;
    int fd = tool_connect(port);
    ck_assert(tool_send_text(base, fd, "GET /a HTTP/1.1\r\nAccept: text/event-stream\r\n"));
    tool_read(base, fd, got, sizeof got, NULL, WAIT_MS, &closed);
    ck_assert(closed);
    ck_assert_str_eq(got, "");
    close(fd);
}

TEST(slow_bodies_time_out)
{
    uint64_t begun_ms = restart_ms();
    int fd = tool_connect(port);
    ck_assert(tool_send_text(base, fd, "PUT /a HTTP/1.1\r\n" HOST "Content-Length: 1000\r\n\r\n"));
    uint64_t ms = drip(fd, 'a');
    check_status("slow body", 408);
    ck_assert_uint_ge(clock_monotonic_ms() - begun_ms, BODY_MS);
    ck_assert_uint_lt(ms, BODY_MS * 3);
    close(fd);
    fd = tool_connect(port);
    ck_assert(tool_send_text(
        base, fd, "PUT /a HTTP/1.1\r\n" HOST "Transfer-Encoding: chunked\r\n\r\n1000\r\n"));
    drip(fd, 'a');
    check_status("slow chunk", 408);
    close(fd);
}

TEST(idle_connections_are_closed_and_pending_requests_are_not)
{
    bool closed;
    int idle = tool_connect(port), fd = tool_connect(port);
    ck_assert(tool_send_text(base, fd, GET("/hold")));
    uint64_t start = clock_monotonic_ms();
    ck_assert_uint_eq(tool_read(base, idle, got, sizeof got, NULL, WAIT_MS, &closed), 0);
    ck_assert(closed);
    ck_assert_uint_ge(clock_monotonic_ms() - start + 100, IDLE_MS);
    tool_turn(base, IDLE_MS);
    reply(held[0], 200, slice_text("patience"));
    tool_read(base, fd, got, sizeof got, "patience", WAIT_MS, NULL);
    check_status("held", 200);
    close(idle);
    close(fd);
}

TEST(a_client_that_does_not_read_is_disconnected)
{
    int fd = tool_connect(port);
    ck_assert(tool_send_text(base, fd, GET("/big")));
    wait_open(1);
    uint64_t start = clock_monotonic_ms();
    wait_open(0);
    uint64_t ms = clock_monotonic_ms() - start;
    ck_assert_msg(ms >= WRITE_MS, "after %llu ms", (unsigned long long)ms);
    ck_assert_uint_eq(stats().timeouts, 1);
    close(fd);
}

/* What the kernel keeps for us counts nowhere else. */
TEST(the_socket_buffer_stays_small_for_a_client_that_does_not_read)
{
    enum { MOST = 128 * 1024 };
    fixture_restart(HELD);
    int fd = tool_connect(port), small = 4096, waiting = 0;
    ck_assert_int_eq(setsockopt(fd, SOL_SOCKET, SO_RCVBUF, &small, sizeof small), 0);
    ck_assert(tool_send_text(base, fd, GET("/big")));
    tool_turn(base, 300);
    ck_assert_uint_ge(stats().bytes_buffered, BIG / 2);
    for (int i = 0; i < 100 && waiting == 0; i++) {
        tool_turn(base, 50);
        ck_assert_int_eq(ioctl(TAILQ_FIRST(&server->connections)->fd, SIOCOUTQ, &waiting), 0);
    }
    ck_assert_msg(waiting > 0 && waiting <= MOST, "%d bytes wait in the kernel", waiting);
    close(fd);
}

TEST(a_slow_reader_gets_the_whole_response)
{
    int fd = tool_connect(port);
    uint64_t start = clock_monotonic_ms();
    size_t n = 0;
    ck_assert(tool_send_text(base, fd, GET("/big")));
    while (clock_monotonic_ms() - start < WRITE_MS * 3) {
        n += tool_read(base, fd, got, sizeof got, NULL, 1, NULL);
        tool_turn(base, 50);
    }
    while (n < BIG && clock_monotonic_ms() - start < WAIT_MS * 2)
        n += tool_read(base, fd, got, sizeof got, NULL, 1, NULL);
    ck_assert_uint_ge(n, BIG);
    close(fd);
}

/* ---- numbers of connections */

TEST(accepting_pauses_at_the_connection_limit_and_resumes_below_it)
{
    enum { ALL = CONNECTIONS + 4 };
    int fds[ALL];
    if (secure_wanted())
        return; /* no request can be sent before the server accepts */
    for (int i = 0; i < ALL; i++) {
        fds[i] = tool_connect(port);
        ck_assert(tool_send_text(base, fds[i], GET("/hold")));
    }
    wait_held(CONNECTIONS);
    tool_turn(base, 50);
    ck_assert_uint_eq(stats().connections_open, CONNECTIONS);
    ck_assert_uint_eq(n_held, CONNECTIONS);
    for (int i = 0; i < CONNECTIONS; i++) {
        reply(held[i], 200, slice_text("held"));
        close(fds[i]);
    }
    wait_held(ALL);
    for (int i = CONNECTIONS; i < ALL; i++) {
        reply(held[i], 200, slice_text("held"));
        tool_read(base, fds[i], got, sizeof got, "held", WAIT_MS, NULL);
        check_status("late", 200);
        close(fds[i]);
    }
    ck_assert_uint_ge(stats().connections_refused, 1);
}

static uint32_t n_cancelled[2];

static bool on_cancel(void *arg, struct http_request *request, enum http_cancel_reason why)
{
    (void)arg, (void)request;
    n_cancelled[why]++;
    return true;
}

TEST(a_request_whose_client_has_hung_up_holds_no_connection)
{
    fixture_restart(HELD);
    server->config.cancel = on_cancel;
    memset(n_cancelled, 0, sizeof n_cancelled);
    int gone = tool_connect(port), waits = tool_connect(port);
    ck_assert(tool_send_text(base, gone, GET("/hold") GET("/next")));
    wait_held(1);
    ck_assert(tool_send_text(base, waits, GET("/hold")));
    wait_held(2);
    close(gone);
    wait_open(1);
    ck_assert_uint_eq(n_cancelled[HTTP_HUNG_UP], 1);
    ck_assert_uint_eq(n_cancelled[HTTP_CONNECTION_NEEDED], 0);
    reply(held[0], 200, slice_text("nobody reads this"));
    reply(held[1], 200, slice_text("held"));
    tool_read(base, waits, got, sizeof got, "held", WAIT_MS, NULL);
    check_status("the one that waits", 200);
    close(waits);
}

TEST(at_the_connection_limit_the_oldest_requests_are_cancelled)
{
    int fds[CONNECTIONS + 1];
    fixture_restart(HELD);
    server->config.cancel = on_cancel;
    memset(n_cancelled, 0, sizeof n_cancelled);
    for (int i = 0; i < CONNECTIONS; i++) {
        fds[i] = tool_connect(port);
        ck_assert(tool_send_text(base, fds[i], GET("/hold")));
    }
    wait_held(CONNECTIONS);
    fds[CONNECTIONS] = tool_connect(port);
    for (int i = 0; i < 200 && n_cancelled[HTTP_CONNECTION_NEEDED] == 0; i++)
        tool_turn(base, 10);
    ck_assert_uint_ge(n_cancelled[HTTP_CONNECTION_NEEDED], 1);
    for (int i = 0; i < CONNECTIONS; i++) /* the cancelled requests close their connections */
        reply(held[i], 200, slice_text("held"));
    exchange(fds[CONNECTIONS], GET("/new"), strlen(GET("/new")), "/new");
    check_status("one more", 200);
    for (int i = 0; i <= CONNECTIONS; i++)
        close(fds[i]);
}

TEST(at_the_connection_limit_the_longest_idle_are_evicted)
{
    int fds[CONNECTIONS - 1], fd;
    if (secure_wanted())
        return; /* connections without a handshake end early */
    fixture_restart(HELD);
    for (int i = 0; i < CONNECTIONS - 1; i++)
        fds[i] = tool_connect(port);
    ck_assert(tool_send_text(base, fds[0], GET("/hold")));
    wait_held(1);
    tool_turn(base, STILL_MS + 100); /* the others may be evicted now; none is over its time */
    ck_assert_uint_eq(stats().connections_open, CONNECTIONS - 1);
    exchange(fds[1], GET("/moves"), strlen(GET("/moves")), "/moves");
    fd = tool_connect(port);
    exchange(fd, GET("/new"), strlen(GET("/new")), "/new");
    check_status("one more", 200);
    ck_assert_uint_ge(stats().connections_evicted, 1);
    ck_assert_uint_lt(stats().connections_open, CONNECTIONS);
    exchange(fds[1], GET("/moved"), strlen(GET("/moved")), "/moved");
    check_status("the one that moved", 200);
    reply(held[0], 200, slice_text("held"));
    tool_read(base, fds[0], got, sizeof got, "held", WAIT_MS, NULL);
    check_status("the one that is served", 200);
    for (int i = 0; i < CONNECTIONS - 1; i++)
        close(fds[i]);
    close(fd);
    wait_open(0);
}

/* ---- bytes of all connections together */

static int send_part_of_body(int size)
{
    char head[128];
    int fd = tool_connect(port);
    int n = snprintf(head, sizeof head, "PUT /a HTTP/1.1\r\n" HOST "Content-Length: %d\r\n\r\n",
                     size + 1);
    char *body = calloc(1, (size_t)size);
    ck_assert(tool_send(base, fd, head, (size_t)n));
    (void)tool_send(base, fd, body, (size_t)size);
    tool_turn(base, 50);
    free(body);
    return fd;
}

TEST(large_bodies_are_refused_at_the_memory_limit)
{
    bool closed;
    int small, fds[3];
    fixture_restart(2 * 1024 * 1024);
    fds[0] = send_part_of_body(1024 * 1024);
    fds[1] = send_part_of_body(900 * 1024);
    ck_assert_uint_ge(stats().bytes_buffered, 1900 * 1024);
    fds[2] = send_part_of_body(1024 * 1024);
    tool_read(base, fds[2], got, sizeof got, NULL, WAIT_MS, &closed);
    check_status("one too many", 429);
    ck_assert_ptr_nonnull(strstr(got, "\r\nRetry-After: 1\r\n"));
    ck_assert_ptr_nonnull(strstr(got, "2097152"));
    ck_assert_uint_le(stats().bytes_buffered, 2 * 1024 * 1024);
    ck_assert_uint_eq(stats().connections_evicted, 0);
    /* Small ones are not concerned. */
    small = tool_connect(port);
    exchange(small, POST("/a", "3", "abc"), strlen(POST("/a", "3", "abc")), "abc");
    check_status("small", 200);
    /* A connection that has been idle long enough is evicted. */
    tool_turn(base, STILL_MS + 50);
    int fd = send_part_of_body(1024 * 1024);
    ck_assert_uint_ge(stats().connections_evicted, 1);
    ck_assert_uint_le(stats().bytes_buffered, 2 * 1024 * 1024);
    for (int i = 0; i < 3; i++)
        close(fds[i]);
    close(fd);
    close(small);
    wait_open(0);
    ck_assert_uint_eq(stats().bytes_buffered, 0);
}

static size_t heap_bytes(void)
{
    struct mallinfo2 info = mallinfo2();
    return info.uordblks + info.hblkhd;
}

TEST(tiny_chunks_do_not_keep_a_buffer_each)
{
    enum { CHUNKS = 200 };
    fixture_restart(HELD);
    int fd = tool_connect(port);
    setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){ 1 }, sizeof(int));
    ck_assert(
        tool_send_text(base, fd, "PUT /a HTTP/1.1\r\n" HOST "Transfer-Encoding: chunked\r\n\r\n"));
    size_t heap = heap_bytes();
    for (int i = 0; i < CHUNKS; i++) {
        uint64_t before = stats().bytes_in;
        ck_assert(tool_send_text(base, fd, i == 0 ? "1\r\nX" : "\r\n1\r\nX"));
        while (stats().bytes_in == before)
            tool_turn(base, 1);
    }
    ck_assert_uint_lt(heap_bytes(), heap + CHUNKS * 512);
    exchange(fd, "\r\n0\r\n\r\n", 7, "XXXXXXXXXXXXXXXXXXXX");
    check_status("tiny chunks", 200);
    close(fd);
}

TEST(a_pipelined_byte_does_not_keep_the_buffer_of_the_last_body)
{
    enum { SIZE = 500000 };
    static const char head[] = POST("/hold", "500000", "");
    static char body_and_a_byte[SIZE + 1] = { [SIZE] = 'G' };
    size_t heap[2]; /* without and with the byte */
    fixture_restart(HELD);
    int fd = tool_connect(port);
    for (uint32_t ahead = 0; ahead < 2; ahead++) {
        ck_assert(tool_send_text(base, fd, head) &&
                  tool_send(base, fd, body_and_a_byte, SIZE + ahead));
        wait_held(ahead + 1);
        reply(held[ahead], 200, slice_text("done"));
        tool_read(base, fd, got, sizeof got, "done", WAIT_MS, NULL);
        heap[ahead] = heap_bytes();
    }
    ck_assert_uint_lt(heap[1], heap[0] + 32 * 1024);
    close(fd);
    wait_open(0);
}

static void on_stream(void *calls)
{
    ++*(int *)calls;
}

TEST(the_body_of_a_request_counts_for_as_long_as_its_stream_lasts)
{
    enum { SIZE = 100000 };
    static const char head[] = POST("/hold", "100000", ""), bytes[SIZE];
    int calls = 0;
    fixture_restart(HELD);
    int fd = tool_connect(port);
    ck_assert(tool_send_text(base, fd, head) && tool_send(base, fd, bytes, SIZE));
    wait_held(1);
    struct http_stream *stream =
        http_reply_stream(held[0], "text/plain", NULL, 0, HTTP_STREAM_LIVE,
                          &(struct http_stream_events){ on_stream, on_stream, &calls });
    while (http_stream_send(stream, blob_copy(slice_of(bytes, SIZE))))
        continue;
    while (calls == 0)
        tool_read(base, fd, got, sizeof got, NULL, 10, NULL);
    ck_assert_uint_eq(stats().bytes_buffered, SIZE);
    close(fd);
    wait_open(0);
}

TEST(an_unread_response_counts_against_the_memory_limit)
{
    char path[4096];
    fixture_restart(HELD);
    int fd = tool_connect(port), other = tool_connect(port);
    ck_assert(tool_send_text(base, other, GET("/hold")));
    wait_held(1);
    ck_assert(http_reply_fits(held[0], HELD));
    ck_assert(tool_send_text(base, fd, GET("/big")));
    tool_read(base, fd, path, 16, NULL, WAIT_MS, NULL);
    ck_assert_uint_ge(stats().bytes_buffered, BIG / 2);
    ck_assert(!http_reply_fits(held[0], HELD));
    ck_assert(http_reply_fits(held[0], 16 * 1024));
    /* It is evicted when memory is needed and it has been idle for long. */
    for (int i = 0; i < 100 && stats().connections_evicted == 0; i++) {
        tool_turn(base, 10);
        (void)http_reply_fits(held[0], HELD);
    }
    ck_assert_uint_eq(stats().bytes_buffered, 0);
    reply(held[0], 200, slice_text("done"));
    tool_read(base, other, got, sizeof got, "done", WAIT_MS, NULL);
    check_status("held", 200);
    close(fd);
    close(other);
}

TEST(trusted_connections_are_exempt_from_the_memory_limit)
{
    fixture_restart(64 * 1024);
    int fd = tool_connect(port);
    exchange(fd, GET("/trust"), strlen(GET("/trust")), "/trust");
    char *body = malloc(BODY_MAX);
    memset(body, 'x', BODY_MAX);
    char head[128];
    int n = snprintf(head, sizeof head, "PUT /a HTTP/1.1\r\n" HOST "Content-Length: %d\r\n\r\n",
                     BODY_MAX);
    ck_assert(tool_send(base, fd, head, (size_t)n));
    ck_assert(tool_send(base, fd, body, BODY_MAX));
    tool_read(base, fd, got, sizeof got, "\r\n\r\n", WAIT_MS, NULL);
    check_status("trusted", 200);
    free(body);
    close(fd);
}

/* Descriptors run out: accepting pauses instead of spinning, and serves again afterwards. */
static int without_descriptors(void)
{
    int fds[CONNECTIONS], spare = dup(0);
    for (int i = 0; i < 3; i++)
        fds[i] = tool_connect(port);
    struct rlimit limit = { (rlim_t)spare + 1, (rlim_t)spare + 1 };
    close(spare);
    /* Below `spare` nothing is free: the next accept gets EMFILE once that one is used. */
    if (setrlimit(RLIMIT_NOFILE, &limit) != 0)
        return 1;
    int filler = dup(0);
    struct rusage before, after;
    getrusage(RUSAGE_SELF, &before);
    tool_turn(base, 400);
    getrusage(RUSAGE_SELF, &after);
    long cpu_ms = (after.ru_utime.tv_sec + after.ru_stime.tv_sec - before.ru_utime.tv_sec -
                   before.ru_stime.tv_sec) *
                      1000 +
                  (after.ru_utime.tv_usec + after.ru_stime.tv_usec - before.ru_utime.tv_usec -
                   before.ru_stime.tv_usec) /
                      1000;
    if (stats().connections_open != 0 || stats().connections_refused == 0)
        return 2;
    if (cpu_ms > 200)
        return 3;
    close(filler);
    close(fds[1]);
    ck_assert(tool_send_text(base, fds[0], GET("/after")));
    tool_read(base, fds[0], got, sizeof got, "/after", WAIT_MS, NULL);
    return strstr(got, "200 OK") != NULL ? 0 : 4;
}

TEST(running_out_of_descriptors_pauses_accepting)
{
    pid_t child = fork();
    ck_assert_int_ge(child, 0);
    if (child == 0) {
        event_reinit(base);
        log_set_level(LOG_LEVEL_ERROR);
        _exit(without_descriptors());
    }
    int status;
    ck_assert_int_eq(waitpid(child, &status, 0), child);
    ck_assert_msg(WIFEXITED(status) && WEXITSTATUS(status) == 0, "the child ended with %x",
                  (unsigned)status);
}
