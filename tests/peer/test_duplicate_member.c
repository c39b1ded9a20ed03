/* test_duplicate_member.c - two processes with one member's id and data directory, over real
 * sockets.
 *
 * A member accepts only one of them at a time, and exactly one of them is ordered to stop. */
#include "peer_fixture.h"
#include "tests/support/test.h"

#include <peer/transport.h>

#include <netinet/in.h>
#include <sys/socket.h>

enum { COPIED_ID = 200 };

static struct node *const member = &nodes[0], *const other_member = &nodes[1];
static struct node original, copy;
static char address[32]; /* where the members look for the copied node */
static uint16_t address_port;
static int reserved;

static const struct standing STANDING = { .key = "the secret key", .term = 3, .commit = 90 };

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
    set_peer_address(other_member, &original, "127.0.0.1", address_port);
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
    tool_turn(base, 3); /* so that it is the younger process, by a clock of milliseconds */
    *node = (struct node){ .id = COPIED_ID, .standing = STANDING };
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

/* Each member's `trail` shows whose frames it has accepted: O for the original, C for the copy. */
static void exchange(void)
{
    struct node *const members[] = { member, other_member };
    for (size_t i = 0; i < 2; i++) {
        char *trail = members[i]->trail;
        size_t n = 0;
        for (size_t k = 0; trail[k] != '\0'; k++) /* keeps one letter of each run */
            if (n == 0 || trail[n - 1] != trail[k])
                trail[n++] = trail[k];
        memset(trail + n, 0, TRAIL_MAX - n);
        keep_sending(&original, members[i], "O");
        keep_sending(&copy, members[i], "C");
        keep_sending(members[i], &original, "heartbeat");
    }
    usleep(1000); /* With constant traffic the loop never waits, so no time would pass. */
}

static bool is_served(void *node)
{
    exchange();
    return ((struct node *)node)->frames > 0 &&
           strchr(member->trail, node == &copy ? 'C' : 'O') != NULL;
}

static bool is_decided(void *arg)
{
    (void)arg;
    exchange();
    return original.outranked + copy.outranked > 0;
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

LOOP_TEST(a_copy_stops_and_exchanges_no_frame_with_any_member, 0, N_PLACES)
{
    start_original(PLACES[_i].original);
    start(&copy, PLACES[_i].copy);
    dial(&copy, member);
    dial(&copy, other_member); /* which has never heard from the original */
    ck_assert(tool_wait(base, is_decided, NULL, WAIT_MS));
    exchange();
    ck_assert_uint_eq(original.outranked + original.refused, 0);
    ck_assert_str_eq(member->trail, "O");
    ck_assert_str_eq(other_member->trail, "");
}

/* The test plays a distant member, which has accepted the connection and has not answered yet. */
TEST(the_hold_waits_longer_for_a_member_that_has_accepted_the_connection)
{
    enum { WAIT_FOR_CONNECTION_MS = 500 };
    ck_assert_int_eq(listen(reserved, 1), 0);
    start(&copy, ELSEWHERE);
    struct endpoint *endpoint = &copy.transport->endpoint;
    endpoint->config.response_timeout_ms = WAIT_MS;
    set_peer_address(&copy, member, "127.0.0.1", address_port);
    dial(&copy, other_member);
    exchange_for(WAIT_FOR_CONNECTION_MS + 100);
    bool is_test_late = clock_monotonic_ms() >= endpoint->started_ms + 4 * WAIT_FOR_CONNECTION_MS;
    ck_assert(other_member->frames == 0 || is_test_late);
    WAIT(other_member->frames, 1); /* a member that hangs does not prevent the start */
}

TEST(a_copy_that_cannot_dial_stops_too)
{
    start_original(BEHIND_NAT);
    start(&copy, AT_THE_ADDRESS);
    set_peer_address(&copy, member, "127.0.0.1", 1);
    ck_assert(tool_wait(base, is_decided, NULL, WAIT_MS));
    ck_assert_uint_eq(original.outranked, 0);
}

/* The original was cut off, and the copy has taken its place in the cluster. */
LOOP_TEST(the_process_that_has_seen_more_of_the_log_stays, 0, N_PLACES)
{
    start_original(PLACES[_i].original);
    start(&copy, PLACES[_i].copy);
    copy.standing.commit++;
    dial(&copy, member);
    ck_assert(tool_wait(base, is_decided, NULL, WAIT_MS));
    exchange();
    ck_assert_uint_eq(copy.outranked, 0);
    ck_assert_str_eq(member->trail, "O");
    stop(&original);
    if (PLACES[_i].copy == ELSEWHERE) /* as a node does when it sees the new address */
        set_peer_address(member, &copy, "127.0.0.1", copy.port);
    ck_assert(tool_wait(base, is_served, &copy, WAIT_MS));
}

LOOP_TEST(a_process_that_is_still_held_never_displaces_one_that_has_acted, 0, N_PLACES)
{
    start_original(PLACES[_i].original);
    original.standing.has_had_leader = true;
    start(&copy, PLACES[_i].copy);
    copy.standing.has_had_leader = true;
    copy.standing.term++;
    copy.transport->endpoint.own.started_ms = 1; /* its clock is behind */
    dial(&copy, member);
    ck_assert(tool_wait(base, is_decided, NULL, WAIT_MS));
    ck_assert_uint_eq(original.outranked, 0);
}

static bool has_reached_other_member(void *arg)
{
    (void)arg;
    exchange();
    return other_member->frames > 0;
}

LOOP_TEST(members_that_have_chosen_differently_stop_only_one_process, 0, 2)
{
    start_original(BEHIND_NAT);
    start(&copy, BEHIND_NAT);
    dial(&copy, other_member);
    ck_assert(tool_wait(base, has_reached_other_member, NULL, WAIT_MS));
    dial(&original, other_member);
    if (_i == 1)
        dial(&copy, member);
    ck_assert(tool_wait(base, is_decided, NULL, WAIT_MS));
    exchange_for(500);
    ck_assert_uint_eq(original.outranked, 0);
}

TEST(a_process_with_another_key_is_refused_and_stops_nothing)
{
    start_original(BEHIND_NAT);
    start(&copy, BEHIND_NAT);
    copy.standing.key[0]++;
    copy.standing.term++;
    dial(&copy, member);
    exchange_for(1000);
    WAIT(copy.refused, 2);
    ck_assert_int_eq(copy.refusal.kind, REFUSED_DUPLICATE);
    ck_assert_uint_eq(original.outranked + copy.outranked, 0);
    ck_assert_str_eq(member->trail, "O");
}

/* The test plays a proxy that keeps delivering what the dead process has sent: pings, and its
 * attestation against an earlier rival. */
TEST(a_restart_is_admitted_although_the_old_stream_still_delivers)
{
    unsigned char late[2 * LENGTH_PREFIX_SIZE + ATTESTATION_SIZE] = { [LENGTH_PREFIX_SIZE] =
                                                                          ATTESTATION_SIZE };
    unsigned char envelope[ENVELOPE_SIZE];
    char response[1024];
    attestation_encode(&(struct attestation){ .process = 1, .rival = 2 },
                       late + 2 * LENGTH_PREFIX_SIZE);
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

    start(&original, AT_THE_ADDRESS);
    dial(&original, member);
    for (uint64_t end_ms = clock_monotonic_ms() + WAIT_MS; !is_served(&original);) {
        ck_assert_msg(clock_monotonic_ms() < end_ms, "the restarted node is never admitted");
        (void)!send(old, late, sizeof late, MSG_NOSIGNAL); /* the member closes it in the end */
        tool_turn(base, 50);
    }
    ck_assert_uint_eq(original.refused + original.outranked, 0);
    close(old);
}

/* ---- attestations */

TEST(only_a_fresh_attestation_by_another_holder_of_the_key_is_proof)
{
    enum { OWN = 5 };
    const struct attestation fields = {
        .process = 7, .started_ms = 1, .term = 2, .commit = 3, .rival = OWN
    };
    struct attestation valid = fields, reflected = fields;
    attestation_sign(&valid, STANDING.key);
    ck_assert(attestation_proves_copy(&valid, STANDING.key, OWN));
    ck_assert_msg(!attestation_proves_copy(&valid, STANDING.key, OWN + 1),
                  "meant for an earlier run");
    ck_assert(!attestation_proves_copy(&valid, (unsigned char[DIRECTORY_KEY_SIZE]){ 0 }, OWN));
    reflected.process = OWN;
    attestation_sign(&reflected, STANDING.key);
    ck_assert_msg(!attestation_proves_copy(&reflected, STANDING.key, OWN),
                  "its own attestation, sent back");
    for (size_t bit = 0; bit < 8 * ATTESTATION_SIZE; bit++) {
        unsigned char bytes[ATTESTATION_SIZE];
        attestation_encode(&valid, bytes);
        bytes[bit / 8] ^= (unsigned char)(1 << bit % 8);
        struct attestation forged = attestation_decode(bytes);
        ck_assert_msg(!attestation_proves_copy(&forged, STANDING.key, forged.rival), "bit %zu",
                      bit);
    }
}

TEST(of_two_attestations_exactly_one_ranks_higher)
{
    const struct attestation descending[] = {
        { .has_been_active = 1, .term = 1, .commit = 1, .started_ms = 9, .process = 9 },
        { .term = 2, .commit = 1, .started_ms = 9, .process = 9 },
        { .term = 1, .commit = 3, .started_ms = 9, .process = 9 },
        { .term = 1, .commit = 2, .started_ms = 1, .process = 9 },
        { .term = 1, .commit = 2, .started_ms = 2, .process = 1 },
        { .term = 1, .commit = 2, .started_ms = 2, .process = 2 },
    };
    enum { N = sizeof descending / sizeof descending[0] };
    for (size_t i = 0; i < N; i++)
        for (size_t k = 0; k < N; k++)
            ck_assert_int_eq(attestation_outranks(&descending[i], &descending[k]), i < k);
}
