/* peers.c - maintains the table of other nodes, and sends messages to them. The table is a small
 * array, and removing a peer moves the later ones. So do not keep a pointer to a peer across a call
 * that may add or remove one. */
#include <node/shared/peers.h>

#include <base/arithmetic.h>
#include <base/encoding/text.h>
#include <base/log.h>
#include <statemachine/statemachine_members.h>
#include <wire/cluster_version.h>
#include <wire/command/command.h>

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

/* A node that is not a member is dropped from the table after this long without contact. */
enum { FORGET_MS = 60 * 1000 };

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
    struct peer *peer = peers_find(node, id);
    if (peer != NULL || !evict_if_full(node))
        return peer;
    peer = &node->peers[node->n_peers++];
    *peer = (struct peer){ .id = id, .last_ms = node_now(node) };
    peers_set_address(node, peer, raft_addr);
    return peer;
}

/* Updates the peer's address to `raft_addr`, which the peer has advertised.  The address can be
 * trusted, because the transport has authenticated the peer, and accepts only one process for each
 * peer id. */
void peers_note_address(struct node *node, struct peer *peer, const char *raft_addr)
{
    if (strcmp(peer->raft_addr, raft_addr) == 0)
        return;
    log_info("a peer has moved", "peer=%016" PRIx64 " from=%s to=%s", peer->id, peer->raft_addr,
             raft_addr);
    peer->moved = true;
    peers_set_address(node, peer, raft_addr);
}

/* Takes the peers' addresses from the applied state. Followers rarely talk to each other, so a
 * follower may learn only from the log that another member has moved. */
static void adopt_announced_addresses(struct node *node)
{
    struct member_info announced[MEMBERS_MAX];
    uint32_t n = statemachine_members(node->sm, announced);
    for (uint32_t i = 0; i < n; i++) {
        struct peer *peer = peers_find(node, announced[i].id);
        char raft_addr[ADDRESS_MAX + 1];
        if (peer == NULL || peer->moved || announced[i].raft_addr.size > ADDRESS_MAX)
            continue;
        text_copy(raft_addr, sizeof raft_addr, announced[i].raft_addr);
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

/* A fenced node drops Raft messages, so that it cannot help to keep the old cluster running.
 * Status reports still pass: if they show that the old cluster is serving anyway, the fence
 * ends. */
bool peers_is_frame_fenced(const struct node *node, const struct frame *frame)
{
    return node->modes.fenced && frame->type != FRAME_REPORT && frame->type != FRAME_REPORT_REPLY;
}

void peers_send(struct node *node, raft_id to, enum lane lane, const struct frame *frame)
{
    if (peers_is_frame_fenced(node, frame))
        return;
    node->network->ops->send(node->network, to, lane, frame_encode(frame));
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
    peers_send(node, to, LANE_CONTROL, &(struct frame){ .type = FRAME_INFO, .request = 0 });
}

void peers_greet_all(struct node *node)
{
    /* In a cluster that `holdfast recover` has created, greet only members.  Any other peer may be
     * a leftover of the cluster before the recovery, and would only refuse the message and log an
     * error. */
    bool was_recovered = node->config.identity.recovered_at != 0;
    for (uint32_t i = 0; i < node->n_peers; i++)
        if (node->peers[i].member || !was_recovered)
            peers_greet(node, node->peers[i].id);
}

/* Returns true if `peer` has already sent the request with the id `request`.  Otherwise records the
 * id.
 *
 * The high 32 bits of an id are random, and identify one process of the peer, from a start to the
 * next restart.  The low bits are a counter.  Within a process, requests arrive in order, so it is
 * enough to keep the process's last id.  We do so for several processes, because requests of an old
 * process can arrive after those of a new one. */
bool peers_is_duplicate(struct peer *peer, uint64_t request)
{
    enum { PROCESSES = sizeof peer->last_requests / sizeof peer->last_requests[0] };
    for (uint32_t i = 0; i < PROCESSES; i++) {
        bool is_same_run = peer->last_requests[i] >> 32 == request >> 32;
        if (!is_same_run)
            continue;
        if (request <= peer->last_requests[i])
            return true;
        peer->last_requests[i] = request;
        return false;
    }
    peer->last_requests[peer->n_processes % PROCESSES] = request;
    peer->n_processes++;
    return false;
}

bool peers_can_forward(struct node *node)
{
    const struct peer *leader = peers_find(node, node->leader);
    if (leader == NULL || leader->silent)
        return false;
    return leader->refused_term != node->term || node_now(node) >= leader->forward_after_ms;
}

void peers_pause_forwarding(struct node *node, raft_id leader, raft_term term, enum err err)
{
    struct peer *peer = peers_find(node, leader);
    /* A leader that shuts down will accept nothing more, so wait for its successor. */
    uint64_t pause_ms =
        err == ERR_SHUTTING_DOWN ? node->config.election_min_ms : node->config.heartbeat_ms;
    if (peer == NULL || term != node->term)
        return;
    peer->refused_term = term;
    peer->forward_after_ms = max_u64(peer->forward_after_ms, node_now(node) + pause_ms);
}

bool peers_may_log(struct node *node, struct peer *peer)
{
    uint64_t *logged_ms = peer != NULL ? &peer->error_logged_ms : &node->non_member_logged_ms;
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
