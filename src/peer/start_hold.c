/* start_hold.c - decides when a process that has just started may begin to send messages.
 * start_hold.h explains why it waits. */
#include <peer/start_hold.h>

#include <base/os/clock.h>
#include <dial/http_client.h>
#include <peer/outbound_link.h>
#include <peer/peer.h>

enum {
    /* How long a starting node waits for a TCP connection to each peer.  This is enough for one
     * round trip to another continent.  If a member's machine is down, startup is delayed this
     * long. */
    CONNECT_MS = 500,
    /* How long to wait for a connected peer's first response, which takes up to four round trips
     * with TLS.  A start is delayed this long if a member accepts the connection but hangs. */
    FIRST_ANSWER_MS = 4 * CONNECT_MS,
    CHECK_MS = 50,
};

static bool awaits_first_answer(const struct peer_links *peer, uint64_t age_ms)
{
    const struct link *control = &peer->links[LANE_CONTROL];
    bool is_greeting = control->state == LINK_CONNECTING ||
                       (control->state == LINK_CLOSED && control->queue.n > 0);
    bool is_connected = control->greeting != NULL && http_client_is_connected(control->greeting);
    return is_greeting && !peer->address.first_attempt_done &&
           age_ms < (is_connected ? FIRST_ANSWER_MS : CONNECT_MS);
}

static bool must_hold(const struct endpoint *endpoint, const struct peer_table *peers)
{
    uint64_t age_ms = clock_monotonic_ms() - endpoint->started_ms;
    /* If a peer reports a second process with this node's id, hold back messages for at most this
     * long after startup.  The second process may just be this node's dead predecessor.  The peer
     * refuses this node's connections until it notices the death, which can take one response
     * timeout.  Allow a second timeout for this node to connect again. */
    uint64_t duplicate_wait_ms = 2 * (uint64_t)endpoint->config.response_timeout_ms;
    for (uint32_t i = 0; i < peers->n; i++) {
        const struct peer_links *peer = peers->at[i];
        if (awaits_first_answer(peer, age_ms) ||
            (age_ms < duplicate_wait_ms && peer->address.reports_duplicate))
            return true;
    }
    return false;
}

void start_hold_check(struct endpoint *endpoint, const struct peer_table *peers)
{
    if (!endpoint->started || endpoint->own.may_send)
        return;
    endpoint->own.may_send = !must_hold(endpoint, peers);
    if (!endpoint->own.may_send)
        event_add(endpoint->iteration_end, &(struct timeval){ .tv_usec = CHECK_MS * 1000 });
}
