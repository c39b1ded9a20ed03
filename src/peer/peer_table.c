/* peer_table.c - adds, finds and removes peers. */
#include <peer/peer_table.h>

#include <base/blob.h>
#include <base/error_text.h>
#include <base/log.h>
#include <base/os/address.h>
#include <base/panic.h>
#include <dial/http_client.h>

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct peer_links *peer_table_find(const struct peer_table *peers, raft_id id)
{
    for (uint32_t i = 0; i < peers->n; i++)
        if (peers->at[i]->address.id == id)
            return peers->at[i];
    return NULL;
}

static struct peer_links *add(struct peer_table *peers, struct endpoint *endpoint, raft_id id)
{
    ASSERT(peers->n < PEER_TABLE_MAX);
    struct peer_links *peer = memory_new(sizeof *peer);
    peer->address.id = id;
    for (int i = 0; i < LANES; i++)
        link_init(&peer->links[i], endpoint, &peer->address, (enum lane)i);
    peers->at[peers->n++] = peer;
    return peer;
}

void peer_table_set(struct peer_table *peers, struct endpoint *endpoint, raft_id id,
                    const char *text)
{
    struct peer_links *peer = peer_table_find(peers, id);
    char host[sizeof peer->address.host];
    struct error_text why;
    uint16_t port;
    ASSERT(id != endpoint->config.self);
    if (strlen(text) > ADDRESS_MAX || !address_parse(text, false, host, &port, &why)) {
        log_error("a peer's address is not usable", "peer=%016" PRIx64, id);
        return;
    }
    if (peer == NULL)
        peer = add(peers, endpoint, id);
    else if (strcmp(peer->address.text, text) == 0)
        return;
    snprintf(peer->address.text, sizeof peer->address.text, "%s", text);
    memcpy(peer->address.host, host, sizeof host);
    peer->address.hint = (struct http_client_hint){ 0 };
    peer->address.failure = (struct link_failure){ 0 };
    for (int i = 0; i < LANES; i++) {
        http_client_cancel(peer->calls[i].greeting);
        peer->calls[i].greeting = NULL;
        peer->address.call_nonces[i] = 0;
        link_reset(&peer->links[i]);
    }
}

void peer_table_forget(struct peer_table *peers, raft_id id)
{
    for (uint32_t i = 0; i < peers->n; i++) {
        struct peer_links *peer = peers->at[i];
        if (peer->address.id != id)
            continue;
        peers->n--;
        peers->at[i] = peers->at[peers->n];
        peer->next_gone = peers->gone;
        peers->gone = peer;
        return;
    }
}

void peer_table_free_gone(struct peer_table *peers)
{
    while (peers->gone != NULL) {
        struct peer_links *peer = peers->gone;
        peers->gone = peer->next_gone;
        for (int lane = 0; lane < LANES; lane++) {
            http_client_cancel(peer->calls[lane].greeting);
            link_fini(&peer->links[lane]);
        }
        free(peer);
    }
}

void peer_table_fini(struct peer_table *peers)
{
    while (peers->n > 0)
        peer_table_forget(peers, peers->at[0]->address.id);
    peer_table_free_gone(peers);
}
