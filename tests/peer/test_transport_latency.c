/* test_transport_latency.c - peer links with high latency: bodies are pipelined and stay in
 * order. */
#include "delay_proxy.h"
#include "peer_fixture.h"
#include "tests/support/test.h"

enum { DELAY_MS = 10, FRAMES = 8, EVERY_MS = 10 };

static struct delay *delay;

static void setup(void)
{
    peers_setup();
    delay = delay_new(base, nodes[1].port, DELAY_MS);
}

static void teardown(void)
{
    delay_free(delay); /* before the event base: that ends what the delay has let go */
    peers_teardown();
}

/* One after the other; how many bodies they left in. */
static uint64_t send_in_sequence(void)
{
    char text[32];
    uint64_t before = stats_of(&nodes[0]).bodies_out;
    nodes[1].frames = 0;
    memset(nodes[1].trail, 0, sizeof nodes[1].trail);
    for (int i = 0; i < FRAMES; i++) {
        snprintf(text, sizeof text, "frame %d", i);
        send_text(&nodes[0], &nodes[1], LANE_BULK, text);
        tool_turn(base, EVERY_MS);
    }
    WAIT(nodes[1].frames, FRAMES);
    ck_assert_str_eq(nodes[1].trail, "01234567");
    return stats_of(&nodes[0]).bodies_out - before;
}

static void connect_peers(void)
{
    set_peer_address(&nodes[0], &nodes[1], "127.0.0.1", delay_port(delay));
    nodes[1].frames = 0;
    send_text(&nodes[0], &nodes[1], LANE_BULK, "hello");
    WAIT(nodes[1].frames, 1);
}

TEST_SETTINGS(.set_up = setup, .tear_down = teardown);

TEST(peer_messages_are_pipelined_on_a_slow_link)
{
    connect_peers();
    ck_assert_uint_eq(send_in_sequence(), FRAMES);
}

TEST(a_high_latency_peer_is_reconnected_after_a_restart)
{
    connect_peers();
    send_in_sequence();
    delay_free(delay);
    WAIT(nodes[0].unreachable[LANE_BULK], 1);
    delay = delay_new(base, nodes[1].port, DELAY_MS);
    connect_peers();
    send_in_sequence();
}
