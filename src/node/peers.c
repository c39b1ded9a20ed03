/* peers.c - maintains the table of other nodes and sends frames to them.  Follows address changes,
 * and detects duplicate requests. */
#include "peers.h"

#include <holdfast/blob.h>
#include <holdfast/cluster_version.h>
#include <holdfast/log.h>
#include <holdfast/statemachine.h>

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

enum { FORGET_MS = 60 * 1000 }; /* a non-member is dropped after this long without contact */

struct peer *peers_find(const struct node *node, raft_id id)
{
    for (uint32_t i = 0; i < node->n_peers; i++)
        if (node->peers[i].id == id)
            return &node->peers[i];
    return NULL;
}

void peers_set_address(struct node *node, struct peer *peer, const char *raft_addr)
{
    if (strcmp(peer->raft_addr, raft_addr) == 0)
        return;
    snprintf(peer->raft_addr, sizeof peer->raft_addr, "%s", raft_addr);
    node->network->ops->set_peer(node->network, peer->id, peer->raft_addr);
}

static void remove_peer(struct node *node, struct peer *peer)
{
    node->network->ops->forget_peer(node->network, peer->id);
    uint32_t slot = (uint32_t)(peer - node->peers);
    node->n_peers--;
    memmove(peer, peer + 1, (node->n_peers - slot) * sizeof *peer);
}

static bool evict_if_full(struct node *node)
{
    struct peer *oldest = NULL;
    if (node->n_peers < PEERS_MAX)
        return true;
    for (uint32_t i = 0; i < node->n_peers; i++) {
        struct peer *peer = &node->peers[i];
        if (!peer->member && peer->id != node->current_sender &&
            (oldest == NULL || peer->last_ms < oldest->last_ms))
            oldest = peer;
    }
    if (oldest == NULL)
        return false;
    remove_peer(node, oldest);
    return true;
}

struct peer *peers_add(struct node *node, raft_id id, const char *raft_addr)
{
    if (!evict_if_full(node))
        return NULL;
    struct peer *peer = &node->peers[node->n_peers++];
    *peer = (struct peer){ .id = id, .last_ms = node_now(node) };
    peers_set_address(node, peer, raft_addr);
    return peer;
}

/* The advertised address can be trusted: the transport lets only one process of a peer through. */
void peers_note_address(struct node *node, struct peer *peer, const char *raft_addr)
{
    if (strcmp(peer->raft_addr, raft_addr) == 0)
        return;
    log_info("a peer has moved", "peer=%016" PRIx64 " from=%s to=%s", peer->id, peer->raft_addr,
             raft_addr);
    peer->moved = true;
    peers_set_address(node, peer, raft_addr);
}

/* A follower may not have heard from a node that moved; the log has its new address. */
static void adopt_announced_addresses(struct node *node)
{
    struct member_info announced[MEMBERS_MAX];
    uint32_t n = statemachine_members(node->sm, announced);
    for (uint32_t i = 0; i < n; i++) {
        struct peer *peer = peers_find(node, announced[i].id);
        char raft_addr[ADDRESS_MAX + 1];
        if (peer == NULL || peer->moved || announced[i].raft_addr.size > ADDRESS_MAX)
            continue;
        slice_copy(raft_addr, announced[i].raft_addr);
        raft_addr[announced[i].raft_addr.size] = '\0';
        peers_set_address(node, peer, raft_addr);
    }
}

void peers_expire(struct node *node, uint64_t now_ms)
{
    adopt_announced_addresses(node);
    for (uint32_t i = node->n_peers; i-- > 0;)
        if (!node->peers[i].member && now_ms >= node->peers[i].last_ms + FORGET_MS)
            remove_peer(node, &node->peers[i]);
}

/* Only the reports that can end the fence pass.  A fenced node must count for no majority.  A
 * fenced leader must also fall silent, or its followers would take it for a lasting leader. */
bool peers_fence_stops(const struct node *node, const struct frame *frame)
{
    return node->modes.fenced && frame->type != FRAME_REPORT && frame->type != FRAME_REPORT_REPLY;
}

void peers_send(struct node *node, raft_id to, enum lane lane, bool answer,
                const struct frame *frame)
{
    if (peers_fence_stops(node, frame))
        return;
    node->network->ops->send(node->network, to, lane, answer, frame_encode(frame));
}

struct link_status peers_link_status(const struct node *node, raft_id id)
{
    struct link_status status = { 0 };
    if (node->network->ops->status != NULL)
        node->network->ops->status(node->network, id, &status);
    return status;
}

void peers_greet(struct node *node, raft_id to)
{
    peers_send(node, to, LANE_CONTROL, false, &(struct frame){ .type = FRAME_INFO, .request = 0 });
}

/* A recovered node leaves its old cluster alone: it may be a copy of a running member. */
void peers_greet_all(struct node *node)
{
    for (uint32_t i = 0; i < node->n_peers; i++)
        if (node->peers[i].member || node->config.identity.recovered_at == 0)
            peers_greet(node, node->peers[i].id);
}

/* A request id is a random number per process run (high bits) and a counter.  Requests arrive in
 * order on a lane, so one that is not newer than the last of its run is a duplicate.  Runs have no
 * order: a late request of a dead process may arrive after those of its successor. */
bool peers_is_duplicate(struct peer *peer, uint64_t request)
{
    enum { RUNS = sizeof peer->last_requests / sizeof peer->last_requests[0] };
    for (uint32_t i = 0; i < RUNS; i++) {
        bool is_same_run = peer->last_requests[i] >> 32 == request >> 32;
        if (!is_same_run)
            continue;
        if (request <= peer->last_requests[i])
            return true;
        peer->last_requests[i] = request;
        return false;
    }
    peer->last_requests[peer->n_runs % RUNS] = request;
    peer->n_runs++;
    return false;
}

bool peers_may_log(struct node *node, struct peer *peer)
{
    uint64_t *logged_ms = peer != NULL ? &peer->refusal_logged_ms : &node->non_member_logged_ms;
    if (*logged_ms != 0 && node_now(node) < *logged_ms + REFUSAL_VALID_MS)
        return false;
    *logged_ms = node_now(node);
    return true;
}

uint16_t peers_supported_version(const struct node *node, raft_id id)
{
    const struct peer *peer = peers_find(node, id);
    if (id == node->config.identity.id)
        return cluster_version_supported();
    return peer != NULL ? peer->cluster_version : 0;
}
