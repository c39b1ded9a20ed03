/* greetings.c - greets a node at a new address, or all members in search of the leader. */
#include <node/membership/greetings.h>

#include <node/node.h>
#include <node/shared/configs.h>
#include <node/shared/modes.h>
#include <node/shared/peers.h>
#include <raft/raft.h>

void node_member_moved(struct node *node, raft_id id, const char *raft_addr)
{
    struct peer *peer = peers_find(node, id);
    if (peer == NULL)
        return;
    peers_note_address(node, peer, raft_addr);
    peers_greet(node, id);
}

void node_greet_if_unknown(struct node *node, raft_id id, const char *raft_addr)
{
    if (id == 0 || id == node->config.identity.id)
        return;
    const struct peer *peer = peers_add(node, id, raft_addr);
    if (peer != NULL && !peer->member)
        peers_greet(node, id);
}

uint64_t greetings_deadline(const struct node *node)
{
    if (node->leader != 0 || !modes_can_begin_background_work(node) ||
        configs_is_voter(node, node->config.identity.id))
        return UINT64_MAX;
    return node->timers.greet_ms;
}

void greetings_run(struct node *node)
{
    if (node->now_ms < greetings_deadline(node))
        return;
    node->timers.greet_ms = node->now_ms + REPORT_MS;
    peers_greet_all(node);
}
