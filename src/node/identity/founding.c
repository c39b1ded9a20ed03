/* founding.c - times how long a founder listens. */
#include <node/identity/founding.h>

#include <base/log.h>
#include <node/identity/refusals.h>
#include <node/shared/configs.h>
#include <node/shared/peers.h>

#include <inttypes.h>

enum { STALL_MS = 250 };

void founding_start(struct node *node)
{
    node->modes.listening = node->config.founder_listens_ms > 0 && !node_is_witness(node) &&
                            configs_bootstrapping(node) &&
                            refusals_is_fresh_cluster_id(node, node->config.identity.cluster);
    if (node->modes.listening)
        log_info("waiting before founding a new cluster: if this node has lost its data, the "
                 "members of its former cluster will call it",
                 "wait_ms=%" PRIu32, node->config.founder_listens_ms);
}

void founding_run(struct node *node)
{
    if (!node->modes.listening)
        return;
    /* The time counts from the first iteration, because no call is accepted before then.  It
     * starts again after a stall, during which calls may have queued up unheard. */
    if (node->listen_until_ms == 0 || node->now_ms > node->listen_until_ms + STALL_MS)
        node->listen_until_ms = node->now_ms + node->config.founder_listens_ms;
    node->modes.listening = node->now_ms < node->listen_until_ms && configs_bootstrapping(node);
}

uint64_t founding_deadline(const struct node *node)
{
    return node->modes.listening ? node->listen_until_ms : UINT64_MAX;
}

/* A new caller gets the time to answer our greeting.  A caller with our cluster's id that is not a
 * founder proves that the cluster exists already, so this node waits for as long as it calls, even
 * if our greeting never arrives.  Any other caller may just have wrong flags. */
void founding_on_message(struct node *node, const struct envelope *envelope)
{
    if (!node->modes.listening || envelope->raft_addr == NULL)
        return;
    struct peer *peer = peers_find(node, envelope->from);
    bool has_our_cluster_id = envelope->cluster == node->config.identity.cluster;
    if (peer != NULL && (peer->member || !has_our_cluster_id))
        return;
    node->listen_until_ms = node_now(node) + node->config.founder_listens_ms;
    if (peer != NULL && peers_may_log(node, peer))
        log_recurring(LOG_LEVEL_WARN,
                      "not founding a cluster while a member of an earlier one calls this address",
                      "raft_addr=%s see=\"holdfast doctor\"", peer->raft_addr);
}

/* The caller may just have wrong flags, but this node cannot ask it.  A needless wait ends when the
 * operator corrects the flags, whereas a second cluster would lose writes. */
void founding_on_turned_away(void *arg, const char *from)
{
    struct node *node = arg;
    if (!node->modes.listening)
        return;
    node->listen_until_ms = node_now(node) + node->config.founder_listens_ms;
    if (peers_may_log(node, NULL))
        log_recurring(LOG_LEVEL_WARN,
                      "not founding a cluster while a node with other security settings calls: "
                      "its cluster may have this address already",
                      "from=%s advice=\"stop this node, move its still empty data directory aside, "
                      "and start it with the caller's --auth, --insecure, and cluster key or peer "
                      "certificates; if the caller's are wrong, correct or stop the caller\"",
                      from);
}
