/* call_back.c - asks peers to call back, and calls them back.  The node that asks repeats its
 * request after each failed dial, so a failed call is not retried here. */
#include "call_back.h"

#include "inbound.h"

#include <holdfast/clock.h>

/* While two processes share an identity, its address keeps changing, and neither is asked. */
static void ask_peer(struct endpoint *endpoint, struct peer_links *peer)
{
    uint64_t moved_ms = peer->address.moved_ms, ticket;
    if (moved_ms != 0 && clock_monotonic_ms() < moved_ms + endpoint->config.response_timeout_ms)
        return;
    for (int lane = 0; lane < LANES; lane++)
        if ((ticket = link_ticket(&peer->links[lane])) != 0)
            inbound_ask_for_call(endpoint, peer, (enum lane)lane, ticket);
}

/* The node checks the sender of each body that arrives on the connection. */
static void on_response(void *arg, const struct http_client_response *response)
{
    struct peer_call *call = arg;
    call->greeting = NULL;
    if (response->status == 101)
        inbound_adopt(call, response->connection, link_process_of(response));
    else if (link_next_key(call->link, response, &call->key))
        call->greeting = link_greet(call->link, call->key, call->ticket, on_response, call);
}

static void call_peer(struct peer_table *peers, struct peer_links *peer, enum lane lane)
{
    struct peer_call *call = &peer->calls[lane];
    uint64_t ticket = peer->address.call_tickets[lane];
    if (ticket == 0 || call->greeting != NULL)
        return;
    peer->address.call_tickets[lane] = 0;
    *call = (struct peer_call){ .link = &peer->links[lane], .peers = peers, .ticket = ticket };
    call->tls_version = endpoint_tls_version(call->link->endpoint);
    call->greeting = link_greet(call->link, 0, ticket, on_response, call);
}

void call_back_run(struct endpoint *endpoint, struct peer_table *peers)
{
    for (uint32_t i = 0; i < peers->n; i++) {
        struct peer_links *peer = peers->at[i];
        if (peer->address.needs_call)
            ask_peer(endpoint, peer);
        peer->address.needs_call = false;
        for (int lane = 0; lane < LANES; lane++)
            call_peer(peers, peer, (enum lane)lane);
    }
}
