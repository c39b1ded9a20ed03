/* test_duplicate_member.c - two processes with one member's id and data directory, over real
 * sockets.
 *
 * A member talks to only one of them at a time. */
#include "peer_fixture.h"
#include "tests/support/test.h"

#include <peer/transport.h>

#include <netinet/in.h>
#include <sys/socket.h>

enum { COPIED_ID = 200 };

static struct node *const member = &nodes[0];
static struct node original, copy;
static char address[32]; /* where the member looks for the copied node */
static uint16_t address_port;
static int reserved;

/* Nothing listens at the port, and the kernel gives it to no other socket.  A node can bind it. */
static void reserve_address(void)
{
    struct sockaddr_in in = { .sin_family = AF_INET, .sin_addr = { htonl(INADDR_LOOPBACK) } };
    reserved = socket(AF_INET, SOCK_STREAM, 0);
    ck_assert_int_eq(setsockopt(reserved, SOL_SOCKET, SO_REUSEADDR, &(int){ 1 }, sizeof(int)), 0);
    ck_assert_int_eq(bind(reserved, (struct sockaddr *)&in, sizeof in), 0);
    ck_assert_int_eq(getsockname(reserved, (struct sockaddr *)&in, &(socklen_t){ sizeof in }), 0);
    address_port = ntohs(in.sin_port);
    snprintf(address, sizeof address, "127.0.0.1:%u", address_port);
}

static void stop(struct node *node)
{
    transport_free(node->transport);
    if (node->timer != NULL)
        event_free(node->timer);
    node->transport = NULL;
    node->timer = NULL;
}

static void setup(void)
{
    peers_setup();
    reserve_address();
    original = copy = (struct node){ .id = COPIED_ID };
    set_peer_address(member, &original, "127.0.0.1", address_port);
}

static void teardown(void)
{
    stop(&original);
    stop(&copy);
    close(reserved);
    peers_teardown();
}

enum place { AT_THE_ADDRESS, BEHIND_NAT, ELSEWHERE };

static void start(struct node *node, enum place place)
{
    *node = (struct node){ .id = COPIED_ID };
    node->advertised = place == ELSEWHERE ? NULL : address;
    node_open(node, place == AT_THE_ADDRESS ? address_port : 0);
    node_start(node);
}

static void dial(struct node *node, struct node *to)
{
    set_peer_address(node, to, "127.0.0.1", to->port);
}

/* Like a node, it sends again after a loss. */
static void keep_sending(struct node *from, struct node *to, const char *text)
{
    struct peer_links *peer =
        from->transport != NULL ? peer_table_find(&from->transport->peers, to->id) : NULL;
    if (peer != NULL && peer->links[LANE_CONTROL].queue.n == 0)
        send_text(from, to, LANE_CONTROL, text);
}

/* The member's `trail` shows whose frames it has accepted: O for the original, C for the copy. */
static void exchange(void)
{
    char *trail = member->trail;
    size_t n = 0;
    for (size_t k = 0; trail[k] != '\0'; k++) /* keeps one letter of each run */
        if (n == 0 || trail[n - 1] != trail[k])
            trail[n++] = trail[k];
    memset(trail + n, 0, TRAIL_MAX - n);
    keep_sending(&original, member, "O");
    keep_sending(&copy, member, "C");
    keep_sending(member, &original, "heartbeat");
    usleep(1000); /* With constant traffic the loop never waits, so no time would pass. */
}

static bool is_served(void *node)
{
    exchange();
    return ((struct node *)node)->frames > 0 &&
           strchr(member->trail, node == &copy ? 'C' : 'O') != NULL;
}

static void exchange_for(uint64_t ms)
{
    for (uint64_t end_ms = clock_monotonic_ms() + ms; clock_monotonic_ms() < end_ms;) {
        exchange();
        tool_turn(base, 10);
    }
    exchange();
}

static void start_original(enum place place)
{
    start(&original, place);
    dial(&original, member);
    ck_assert(tool_wait(base, is_served, &original, WAIT_MS));
}

static const struct {
    enum place original, copy;
} PLACES[] = { { AT_THE_ADDRESS, BEHIND_NAT },
               { AT_THE_ADDRESS, ELSEWHERE },
               { BEHIND_NAT, BEHIND_NAT },
               { BEHIND_NAT, AT_THE_ADDRESS },
               { BEHIND_NAT, ELSEWHERE } };
enum { N_PLACES = sizeof PLACES / sizeof PLACES[0] };

TEST_SETTINGS(.set_up = setup, .tear_down = teardown);

static bool is_refused(void *node)
{
    exchange();
    return ((struct node *)node)->refused > 0;
}

LOOP_TEST(a_copy_is_refused_until_the_original_has_stopped, 0, N_PLACES)
{
    start_original(PLACES[_i].original);
    start(&copy, PLACES[_i].copy);
    dial(&copy, member);
    ck_assert(tool_wait(base, is_refused, &copy, WAIT_MS));
    exchange_for(copy.transport->endpoint.config.response_timeout_ms + 500);
    ck_assert_int_eq(copy.refusal.kind, REFUSED_DUPLICATE);
    ck_assert_uint_eq(original.refused + copy.frames, 0);
    ck_assert_str_eq(member->trail, "O");
    stop(&original);
    if (PLACES[_i].copy == ELSEWHERE) /* as a node does when it sees the new address */
        set_peer_address(member, &copy, "127.0.0.1", copy.port);
    ck_assert(tool_wait(base, is_served, &copy, WAIT_MS));
}

/* The test plays a machine that has crashed, and so has not closed its connection. */
TEST(a_restart_is_admitted_once_the_old_connection_is_silent)
{
    static const unsigned char ping[LENGTH_PREFIX_SIZE];
    unsigned char envelope[ENVELOPE_SIZE];
    char response[1024];
    bool is_closed = false;
    envelope_encode(&(struct envelope){ .cluster = 7, .from = COPIED_ID, .to = member->id },
                    envelope);
    int old = tool_connect(member->port);
    ck_assert(tool_send_text(base, old,
                             "POST /raft/control HTTP/1.1\r\nHost: a\r\nContent-Length: 64\r\n"
                             "Connection: Upgrade\r\nUpgrade: holdfast\r\n"
                             "Content-Type: application/octet-stream\r\n" PROCESS_HEADER
                             ": 0000000000000001\r\n\r\n"));
    ck_assert(tool_send(base, old, envelope, sizeof envelope));
    tool_read(base, old, response, sizeof response, "\r\n\r\n", WAIT_MS, NULL);
    ck_assert_ptr_nonnull(strstr(response, "HTTP/1.1 101"));

    start_original(AT_THE_ADDRESS);
    ck_assert(tool_send(base, old, ping, sizeof ping));
    tool_read(base, old, response, sizeof response, NULL, WAIT_MS, &is_closed);
    ck_assert_msg(is_closed, "the old process still counts if it was only suspended");
    close(old);
}
