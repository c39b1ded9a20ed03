/* test_transport.c - peer links over real sockets. */
#include "peer_fixture.h"
#include "tests/support/test.h"

#include <base/error_text.h>
#include <http/server_state.h>
#include <peer/transport.h>

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/socket.h>

TEST_SETTINGS(.set_up = peers_setup, .tear_down = peers_teardown);

TEST(frames_travel_both_ways)
{
    send_text(&nodes[0], &nodes[1], LANE_CONTROL, "a to b");
    send_text(&nodes[1], &nodes[0], LANE_BULK, "b to a");
    WAIT(nodes[1].frames, 1);
    WAIT(nodes[0].frames, 1);
    ck_assert_str_eq(nodes[1].last, "a to b");
    ck_assert_str_eq(nodes[0].last, "b to a");
}

TEST(frames_of_one_event_loop_iteration_are_sent_together)
{
    char text[32];
    for (int i = 0; i < 100; i++) {
        snprintf(text, sizeof text, "frame %d", i);
        send_text(&nodes[0], &nodes[1], LANE_BULK, text);
    }
    WAIT(nodes[1].frames, 100);
    ck_assert_str_eq(nodes[1].first, "frame 0");
    ck_assert_str_eq(nodes[1].last, "frame 99");
    ck_assert_uint_eq(stats_of(&nodes[0]).bodies_out, 1);
    ck_assert_uint_eq(stats_of(&nodes[1]).bodies_in, 1);
    ck_assert_uint_eq(stats_of(&nodes[1]).frames_in, 100);
}

TEST(a_reply_may_be_immediate_or_delayed)
{
    for (int i = 0; i < 20; i++) {
        nodes[1].late = i % 2 == 1;
        send_text(&nodes[0], &nodes[1], LANE_BULK, "?question");
        WAIT(nodes[0].responses, (uint32_t)i + 1);
    }
    ck_assert_str_eq(nodes[0].last, "!question");
    ck_assert_uint_eq(stats_of(&nodes[0]).bodies_out, 20);
}

/* Otherwise thousands of clients could delay heartbeats. */
TEST(peer_connections_have_the_highest_event_priority_at_both_ends)
{
    const struct connection *taken;
    uint32_t n = 0;
    send_text(&nodes[0], &nodes[1], LANE_BULK, "?question");
    WAIT(nodes[0].responses, 1);
    struct peer_links *peer = peer_table_find(&nodes[0].transport->peers, nodes[1].id);
    ck_assert_int_eq(bufferevent_get_priority(peer->links[LANE_BULK].bev), 0);
    TAILQ_FOREACH (taken, &nodes[1].transport->server->connections, entry) {
        ck_assert_int_eq(bufferevent_get_priority(taken->bev), 0);
        n++;
    }
    ck_assert_uint_eq(n, 1);
}

TEST(control_and_bulk_traffic_do_not_block_each_other)
{
    send_text(&nodes[0], &nodes[1], LANE_BULK, "parked");
    WAIT(nodes[1].frames, 1);
    uint64_t start = clock_monotonic_ms();
    send_text(&nodes[0], &nodes[1], LANE_CONTROL, "urgent");
    WAIT(nodes[1].frames, 2);
    ck_assert_uint_lt(clock_monotonic_ms() - start, 200);
}

TEST(replies_are_sent_immediately)
{
    uint64_t start = clock_monotonic_ms();
    for (uint32_t i = 1; i <= 10; i++) {
        send_text(&nodes[0], &nodes[1], LANE_CONTROL, "!unasked");
        WAIT(nodes[1].responses, i);
    }
    ck_assert_uint_lt(clock_monotonic_ms() - start, 200);
    ck_assert_uint_eq(stats_of(&nodes[0]).bodies_out, 10);
}

TEST(a_full_queue_drops_its_oldest_frames_and_reports_it_once)
{
    char text[32];
    uint16_t port = nodes[1].port;
    transport_free(nodes[1].transport);
    nodes[1].transport = NULL;
    send_text(&nodes[0], &nodes[1], LANE_BULK, "lost with its exchange");
    WAIT(nodes[0].unreachable[LANE_BULK], 1);
    for (int i = 0; i < 17000; i++) {
        snprintf(text, sizeof text, "frame %d", i);
        send_text(&nodes[0], &nodes[1], LANE_BULK, text);
    }
    uint32_t before = nodes[0].unreachable[LANE_BULK];
    ck_assert_uint_eq(stats_of(&nodes[0]).frames_dropped, 17000 - 16 * 1024);
    /* The peer is back before the loop runs again, so no further attempt to connect fails. */
    node_open(&nodes[1], port);
    set_peer_address(&nodes[1], &nodes[0], "127.0.0.1", nodes[0].port);
    node_start(&nodes[1]);
    WAIT(nodes[1].frames, 1);
    ck_assert_str_eq(nodes[1].last, "frame 16999");
    ck_assert_uint_eq(nodes[0].unreachable[LANE_BULK], before + 1);
}

TEST(a_queue_is_bounded_by_bytes_too)
{
    struct network *network = transport_network(nodes[0].transport);
    set_peer_address(&nodes[0], &nodes[1], "127.0.0.1", 1); /* a closed port */
    for (int i = 0; i < 60; i++)
        network->ops->send(network, nodes[1].id, LANE_BULK, frame_of("x", 1024 * 1024));
    uint64_t dropped = stats_of(&nodes[0]).frames_dropped;
    ck_assert_msg(dropped >= 24 && dropped <= 25, "%llu", (unsigned long long)dropped);
}

/* Plays the part of nodes[1]. */
static int accept_one(int listener)
{
    int fd = -1;
    for (int i = 0; i < 1000 && fd < 0; i++) {
        struct pollfd ready = { .fd = listener, .events = POLLIN };
        if (poll(&ready, 1, 0) == 1)
            fd = accept(listener, NULL, NULL);
        tool_turn(base, 1);
    }
    ck_assert_int_ge(fd, 0);
    return fd;
}

static void respond_to_request(int fd, const char *head)
{
    char response[512];
    struct envelope envelope = { .cluster = 7, .from = nodes[1].id, .to = nodes[0].id };
    int n = snprintf(response, sizeof response, "%s\r\n\r\n", head);
    envelope_encode(&envelope, (unsigned char *)response + n);
    ck_assert(tool_send(base, fd, response, (size_t)n + ENVELOPE_SIZE));
}

TEST(a_peer_that_does_not_open_a_stream_gets_no_frames)
{
    uint16_t port;
    int listener = tool_listen(&port);
    set_peer_address(&nodes[0], &nodes[1], "127.0.0.1", port);
    send_text(&nodes[0], &nodes[1], LANE_BULK, "kept");
    int fd = accept_one(listener);
    respond_to_request(fd, "HTTP/1.1 200 OK\r\nContent-Length: 64");
    WAIT(nodes[0].unsent, 1);
    close(fd);
    close(listener);
}

TEST(peer_messages_may_be_sent_in_a_plain_http_post)
{
    char got[2048];
    int fd = send_raw_body("/raft/control", "?by post", &nodes[0], &nodes[1]);
    tool_read(base, fd, got, sizeof got, "HOLDFAST", 3000, NULL);
    ck_assert_ptr_nonnull(strstr(got, "HTTP/1.1 200 "));
    ck_assert_str_eq(nodes[1].first, "?by post");
    WAIT(nodes[0].responses, 1); /* on the receiver's own connection */
    close(fd);
}

TEST(a_refused_peer_receives_the_reason)
{
    nodes[1].verdict = VERDICT_REFUSED;
    send_text(&nodes[0], &nodes[1], LANE_CONTROL, "hello");
    WAIT(nodes[0].refused, 1);
    ck_assert_str_eq(nodes[0].refusal.why.text, "this node takes nothing");
    ck_assert_uint_ge(stats_of(&nodes[0]).refused_out, 1);
    ck_assert_uint_ge(stats_of(&nodes[1]).refused_in, 1);
}

TEST(frames_for_a_peer_that_refuses_the_handshake_count_as_unsent)
{
    nodes[1].verdict = VERDICT_REFUSED;
    send_text(&nodes[0], &nodes[1], LANE_BULK, "never read");
    WAIT(nodes[0].refused, 1);
    WAIT(nodes[0].unsent, 1);
    ck_assert_str_eq(nodes[0].last, "never read");
}

TEST(a_peer_that_is_not_ready_is_retried)
{
    nodes[1].verdict = VERDICT_RETRY_LATER;
    send_text(&nodes[0], &nodes[1], LANE_CONTROL, "too early");
    WAIT(nodes[0].unreachable[LANE_CONTROL], 1);
    ck_assert_uint_eq(nodes[0].refused, 0);
    nodes[1].verdict = VERDICT_ACCEPTED;
    send_text(&nodes[0], &nodes[1], LANE_CONTROL, "now");
    WAIT(nodes[1].frames, 1);
}

TEST(a_peer_that_restarts_is_found_again)
{
    for (uint32_t round = 0; round < 5; round++) {
        uint16_t port = nodes[1].port;
        nodes[1].frames = 0;
        send_text(&nodes[0], &nodes[1], LANE_BULK, "before");
        send_text(&nodes[0], &nodes[1], LANE_CONTROL, "before");
        WAIT(nodes[1].frames, 2);
        transport_free(nodes[1].transport);
        uint32_t lost = nodes[0].unreachable[LANE_BULK];
        send_text(&nodes[0], &nodes[1], LANE_BULK, "into the void");
        WAIT(nodes[0].unreachable[LANE_BULK], lost + 1);
        node_open(&nodes[1], port);
        set_peer_address(&nodes[1], &nodes[0], "127.0.0.1", nodes[0].port);
        node_start(&nodes[1]);
        nodes[1].frames = 0;
        send_text(&nodes[0], &nodes[1], LANE_BULK, "after");
        WAIT(nodes[1].frames, 1);
        ck_assert_str_eq(nodes[1].last, "after");
    }
}

TEST(hearing_from_a_peer_ends_the_backoff)
{
    uint16_t port = nodes[1].port;
    transport_free(nodes[1].transport);
    nodes[1].transport = NULL;
    for (uint32_t i = 1; i <= 6; i++) { /* until the backoff is long: 50, 100 ... 1000 ms */
        send_text(&nodes[0], &nodes[1], LANE_CONTROL, "anyone?");
        WAIT(nodes[0].unreachable[LANE_CONTROL], i);
    }
    node_open(&nodes[1], port);
    set_peer_address(&nodes[1], &nodes[0], "127.0.0.1", nodes[0].port);
    node_start(&nodes[1]);
    send_text(&nodes[0], &nodes[1], LANE_CONTROL, "waiting");
    uint64_t start = clock_monotonic_ms();
    send_text(&nodes[1], &nodes[0], LANE_CONTROL, "here I am");
    WAIT(nodes[1].frames, 1);
    ck_assert_uint_lt(clock_monotonic_ms() - start, 500);
}

TEST(dead_peers_do_not_disturb_the_others)
{
    uint16_t silent;
    int fd = tool_listen(&silent); /* accepts in the kernel, never answers */
    set_peer_address(&nodes[0], &nodes[1], "127.0.0.1", 1);
    set_peer_address(&nodes[0], &nodes[2], "127.0.0.1", silent);
    uint64_t start = clock_monotonic_ms();
    for (uint32_t i = 1; i <= 50; i++) {
        send_text(&nodes[0], &nodes[1], LANE_BULK, "dead");
        send_text(&nodes[0], &nodes[2], LANE_BULK, "silent");
        send_text(&nodes[0], &nodes[3], LANE_BULK, "?alive");
        WAIT(nodes[0].responses, i);
    }
    ck_assert_uint_lt(clock_monotonic_ms() - start, 1000);
    ck_assert_uint_ge(nodes[0].unreachable[LANE_BULK], 1);
    close(fd);
}

/* Frames that certainly never left may be sent elsewhere; the fate of the others is unknown. */
TEST(unsent_frames_are_reported_to_the_node)
{
    set_peer_address(&nodes[0], &nodes[1], "127.0.0.1", 1); /* a closed port */
    send_text(&nodes[0], &nodes[1], LANE_BULK, "one");
    send_text(&nodes[0], &nodes[1], LANE_BULK, "two");
    WAIT(nodes[0].unreachable[LANE_BULK], 1);
    ck_assert_uint_eq(nodes[0].unsent, 2);
    ck_assert_str_eq(nodes[0].last, "two");

    uint16_t silent;
    int fd = tool_listen(&silent); /* takes the greeting, never answers */
    set_peer_address(&nodes[0], &nodes[2], "127.0.0.1", silent);
    send_text(&nodes[0], &nodes[2], LANE_BULK, "three");
    WAIT(nodes[0].unreachable[LANE_BULK], 2);
    ck_assert_uint_eq(nodes[0].unsent, 3);
    close(fd);

    send_text(&nodes[0], &nodes[3], LANE_BULK, "?four"); /* arrives and is answered */
    WAIT(nodes[0].responses, 1);
    uint16_t port = nodes[3].port;
    transport_free(nodes[3].transport);
    nodes[3].transport = NULL;
    tool_turn(base, 50); /* the end of the connection is seen */
    send_text(&nodes[0], &nodes[3], LANE_BULK, "five");
    WAIT(nodes[0].unsent, 4);
    ck_assert_str_eq(nodes[0].last, "five");
    node_open(&nodes[3], port);
}

TEST(a_peer_that_never_responds_times_out)
{
    uint16_t silent;
    int fd = tool_listen(&silent);
    set_peer_address(&nodes[0], &nodes[1], "127.0.0.1", silent);
    uint64_t start = clock_monotonic_ms();
    send_text(&nodes[0], &nodes[1], LANE_BULK, "anyone?");
    WAIT(nodes[0].unreachable[LANE_BULK], 1);
    uint64_t passed = clock_monotonic_ms() - start;
    ck_assert_msg(passed >= 1400 && passed < 4000, "%llu ms", (unsigned long long)passed);
    ck_assert_uint_eq(stats_of(&nodes[0]).connection_failures, 1);
    close(fd);
}

TEST(a_peer_that_stops_answering_pings_times_out)
{
    uint16_t port;
    int listener = tool_listen(&port);
    send_text(&nodes[0], &nodes[2], LANE_BULK, "this one is only idle");
    set_peer_address(&nodes[0], &nodes[1], "127.0.0.1", port);
    send_text(&nodes[0], &nodes[1], LANE_BULK, "heard");
    int fd = accept_one(listener);
    uint64_t start = clock_monotonic_ms();
    respond_to_request(fd, "HTTP/1.1 101 Switching Protocols");
    WAIT(nodes[0].unreachable[LANE_BULK], 1);
    ck_assert_uint_ge(clock_monotonic_ms() - start, 1400);
    tool_turn(base, 1000);
    ck_assert_uint_eq(nodes[0].unreachable[LANE_BULK], 1);
    ck_assert_uint_eq(nodes[0].unsent, 0);
    close(fd);
    close(listener);
}

/* The test keeps each socket of nodes[1] open, so nodes[0] does not see the old connection end.
 * Only the number of pings that nodes[0] still allows is checked, because times vary. */
LOOP_TEST(a_peer_that_replaces_an_open_connection_gets_only_one_more_ping, 0, 2)
{
    bool is_cut = _i == 0;
    uint16_t port;
    int listener = tool_listen(&port), fd = -1;
    struct link *ours = &peer_table_find(&nodes[0].transport->peers, nodes[1].id)->links[LANE_BULK];
    struct link *theirs = peer_table_find(&nodes[1].transport->peers, nodes[0].id)->links;
    send_text(&nodes[1], &nodes[0], LANE_CONTROL, "first");
    WAIT(nodes[0].frames, 1);
    if (is_cut)
        set_peer_address(&nodes[0], &nodes[1], "127.0.0.1", port);
    send_text(&nodes[0], &nodes[1], LANE_BULK, "heard");
    if (is_cut)
        respond_to_request(fd = accept_one(listener), "HTTP/1.1 101 Switching Protocols");
    while (ours->state != LINK_OPEN)
        tool_turn(base, 1);
    int kept = dup(bufferevent_getfd(theirs->bev));
    link_reset(theirs);
    send_text(&nodes[1], &nodes[0], LANE_CONTROL, "second");
    WAIT(nodes[0].frames, 2);
    if (is_cut) {
        ck_assert(ours->pings == PINGS_MAX || nodes[0].unreachable[LANE_BULK] == 1);
        WAIT(nodes[0].unreachable[LANE_BULK], 1);
        close(fd);
    } else {
        tool_turn(base, 1000);
        ck_assert_uint_eq(nodes[0].unreachable[LANE_BULK], 0);
    }
    close(kept);
    close(listener);
}

static struct link_status status_of(struct node *node, const struct node *peer)
{
    struct network *network = transport_network(node->transport);
    struct link_status status = { 0 };
    network->ops->status(network, peer->id, &status);
    return status;
}

/* The test relays the connection, and passes on the frame so slowly that no ping gets through. */
TEST(a_body_may_take_longer_than_the_timeout_while_its_bytes_arrive)
{
    struct network *network = transport_network(nodes[0].transport);
    char bytes[1024];
    uint16_t port;
    int listener = tool_listen(&port);
    set_peer_address(&nodes[0], &nodes[1], "127.0.0.1", port);
    network->ops->send(network, nodes[1].id, LANE_BULK, frame_of("slow", 100 * sizeof bytes));
    ck_assert_uint_ge(status_of(&nodes[0], &nodes[1]).backlog_bytes, 100 * sizeof bytes);
    int near = accept_one(listener), far = tool_connect(nodes[1].port);
    bool receiving = false;
    while (nodes[1].frames == 0) {
        ssize_t n = recv(near, bytes, sizeof bytes, MSG_DONTWAIT);
        ck_assert(n <= 0 || tool_send(base, far, bytes, (size_t)n));
        n = recv(far, bytes, sizeof bytes, MSG_DONTWAIT);
        ck_assert(n <= 0 || tool_send(base, near, bytes, (size_t)n));
        tool_turn(base, 25);
        receiving = receiving || status_of(&nodes[1], &nodes[0]).receiving;
        ck_assert_uint_eq(nodes[0].unreachable[LANE_BULK], 0);
    }
    ck_assert(receiving && !status_of(&nodes[0], &nodes[1]).receiving);
    ck_assert_uint_eq(status_of(&nodes[0], &nodes[1]).backlog_bytes, 0);
    close(near);
    close(far);
    close(listener);
}

TEST(another_node_at_the_address_is_not_taken_for_the_peer)
{
    set_peer_address(&nodes[0], &nodes[1], "127.0.0.1", nodes[2].port);
    send_text(&nodes[0], &nodes[1], LANE_BULK, "?who are you");
    WAIT(nodes[0].unreachable[LANE_BULK], 1);
    ck_assert_uint_eq(nodes[0].responses, 0);
    ck_assert_uint_eq(stats_of(&nodes[0]).refused_in, 1);
}

TEST(a_peer_may_change_its_address)
{
    set_peer_address(&nodes[0], &nodes[1], "127.0.0.1", 1);
    send_text(&nodes[0], &nodes[1], LANE_BULK, "nobody there");
    WAIT(nodes[0].unreachable[LANE_BULK], 1);
    set_peer_address(&nodes[0], &nodes[1], "127.0.0.1", nodes[1].port);
    send_text(&nodes[0], &nodes[1], LANE_BULK, "there");
    WAIT(nodes[1].frames, 1);
}

TEST(names_in_the_hosts_file_are_resolved)
{
    set_peer_address(&nodes[0], &nodes[1], "localhost", nodes[1].port);
    send_text(&nodes[0], &nodes[1], LANE_BULK, "?by name");
    WAIT(nodes[0].responses, 1);
}

TEST(an_unresolvable_name_is_an_unreachable_peer)
{
    set_peer_address(&nodes[0], &nodes[1], "no-such-host.invalid", nodes[1].port);
    send_text(&nodes[0], &nodes[1], LANE_BULK, "by name");
    WAIT(nodes[0].unreachable[LANE_BULK], 1);
    send_text(&nodes[0], &nodes[1], LANE_BULK, "again");
    WAIT(nodes[0].unreachable[LANE_BULK], 2);
    set_peer_address(&nodes[0], &nodes[1], "127.0.0.1", nodes[1].port);
    send_text(&nodes[0], &nodes[1], LANE_BULK, "?by address");
    WAIT(nodes[0].responses, 1);
}

TEST(large_frames_arrive_intact_in_messages_within_the_size_limit)
{
    struct network *network = transport_network(nodes[0].transport);
    for (int i = 0; i < 12; i++)
        network->ops->send(network, nodes[1].id, LANE_BULK, frame_of("big", 1024 * 1024));
    send_text(&nodes[0], &nodes[1], LANE_BULK, "last");
    WAIT(nodes[1].frames, 13);
    ck_assert_str_eq(nodes[1].last, "last");
    ck_assert_uint_eq(nodes[1].bytes, 12 * 1024 * 1024 + 4);
    ck_assert_uint_eq(stats_of(&nodes[1]).bodies_in, 13);
}

/* With Nagle's algorithm, a small frame may wait 40 ms for the delayed acknowledgement of the last.
 */
TEST(no_round_trip_waits_for_a_delayed_tcp_ack)
{
    int ends = 0;
    send_text(&nodes[0], &nodes[1], LANE_BULK, "?");
    WAIT(nodes[0].responses, 1);
    for (int fd = 3; fd < 1024; fd++) {
        struct sockaddr_storage peer;
        int is_on;
        if (getpeername(fd, (struct sockaddr *)&peer, &(socklen_t){ sizeof peer }) != 0 ||
            getsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &is_on, &(socklen_t){ sizeof is_on }) != 0)
            continue;
        ck_assert_msg(is_on, "descriptor %d lacks TCP_NODELAY", fd);
        ends++;
    }
    ck_assert_int_ge(ends, 2);
}

static void ask(const char *text, char *out, size_t size)
{
    int fd = tool_connect(nodes[0].port);
    ck_assert(tool_send_text(base, fd, text));
    tool_read(base, fd, out, size, "}}", 3000, NULL);
    close(fd);
}

TEST(clients_on_the_raft_port_get_an_explanation)
{
    char got[2048];
    ask("GET /kv/a HTTP/1.1\r\nHost: a\r\n\r\n", got, sizeof got);
    ck_assert_ptr_nonnull(strstr(got, "HTTP/1.1 404 "));
    ck_assert_ptr_nonnull(strstr(got, "this port is for the nodes"));
    ask("GET /raft/bulk HTTP/1.1\r\nHost: a\r\n\r\n", got, sizeof got);
    ck_assert_ptr_nonnull(strstr(got, "HTTP/1.1 405 "));
    ck_assert_ptr_nonnull(strstr(got, "Allow: POST\r\n"));
    ask("POST /raft/bulk HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\n\r\nx", got, sizeof got);
    ck_assert_ptr_nonnull(strstr(got, "HTTP/1.1 415 "));
    ask("POST /raft/bulk HTTP/1.1\r\nHost: a\r\nContent-Length: 12582913\r\n\r\n", got, sizeof got);
    ck_assert_ptr_nonnull(strstr(got, "HTTP/1.1 413 "));
    int fd = tool_connect(nodes[0].port);
    ck_assert(tool_send_text(base, fd,
                             "POST /raft/bulk HTTP/1.1\r\nHost: a\r\nContent-Length: 4\r\n"
                             "Content-Type: application/octet-stream\r\n\r\njunk"));
    tool_read(base, fd, got, sizeof got, "envelope", 3000, NULL);
    ck_assert_ptr_nonnull(strstr(got, "HTTP/1.1 409 "));
    ck_assert_ptr_nonnull(strstr(got, "too short for an envelope"));
    close(fd);
    ck_assert_uint_eq(nodes[0].frames, 0);
}

/* Replays a captured body. */
static int captured_body(const char *text, struct node *from, struct node *to, char *got,
                         size_t size)
{
    int fd = send_raw_body("/raft/bulk", text, from, to);
    tool_read(base, fd, got, size, "HOLDFAST", 3000, NULL);
    return fd;
}

TEST(replayed_request_gets_no_reply)
{
    char got[2048];
    int fds[10];
    send_text(&nodes[0], &nodes[1], LANE_BULK, "?first");
    WAIT(nodes[0].responses, 1);
    nodes[1].late = true; /* time enough for another to wait for the answer */
    for (uint32_t i = 0; i < 10; i++) {
        send_text(&nodes[0], &nodes[1], LANE_BULK, "?question");
        WAIT(nodes[1].frames, 2 * i + 2);
        fds[i] = captured_body("overheard", &nodes[0], &nodes[1], got, sizeof got);
        ck_assert_ptr_nonnull(strstr(got, "HTTP/1.1 200 "));
        ck_assert_ptr_nonnull(strstr(got, "Content-Length: 64\r\n"));
        WAIT(nodes[0].responses, i + 2);
    }
    for (int i = 0; i < 10; i++)
        close(fds[i]);
    ck_assert_str_eq(nodes[0].last, "!question");
}

TEST(a_peer_connects_although_others_fill_the_connection_limit)
{
    enum { CROWD = 300 };
    static int fds[CROWD];
    for (int i = 0; i < CROWD; i++)
        fds[i] = tool_connect(nodes[1].port);
    send_text(&nodes[0], &nodes[1], LANE_BULK, "?through the crowd");
    WAIT(nodes[0].responses, 1);
    for (int i = 0; i < CROWD; i++)
        close(fds[i]);
}

TEST(a_busy_address_is_reported_at_creation)
{
    struct transport_config config = {
        .cluster = 7, .self = 1, .connect_timeout_ms = 1, .response_timeout_ms = 1
    };
    char address[64];
    struct error_text message = { "" };
    struct transport *transport;
    snprintf(address, sizeof address, "127.0.0.1:%u", nodes[0].port);
    ck_assert_int_eq(transport_new(base, &config, address, &transport, &message), ERR_IO);
    ck_assert_ptr_nonnull(strstr(message.text, "is in use"));
    ck_assert_int_eq(transport_new(base, &config, "nonsense", &transport, &message), ERR_IO);
    ck_assert_ptr_nonnull(strstr(message.text, "host:port"));
}

TEST(before_the_start_nothing_is_delivered_and_nothing_is_lost)
{
    struct node early = { .id = 200 };
    node_open(&early, 0);
    set_peer_address(&nodes[0], &early, "127.0.0.1", early.port);
    set_peer_address(&early, &nodes[0], "127.0.0.1", nodes[0].port);
    send_text(&nodes[0], &early, LANE_BULK, "early bird");
    send_text(&early, &nodes[0], LANE_BULK, "queued");
    tool_turn(base, 100);
    ck_assert_uint_eq(early.frames + nodes[0].frames, 0);
    node_start(&early);
    WAIT(early.frames, 1);
    WAIT(nodes[0].frames, 1);
    transport_free(early.transport);
    event_free(early.timer);
}
