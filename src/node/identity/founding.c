/* founding.c - times how long a founder listens. */
#include <node/identity/founding.h>

#include <base/log.h>
#include <node/identity/refusals.h>
#include <node/shared/configs.h>
#include <node/shared/peers.h>
#include <node/situation.h>

enum { STALL_MS = 250 };

void founding_start(struct node *node)
{
    node->evidence.awaits_calls = node->config.founder_listens_ms > 0 && !node_is_witness(node) &&
                                  configs_bootstrapping(node) &&
                                  refusals_is_fresh_cluster_id(node, node->config.identity.cluster);
}

void founding_run(struct node *node)
{
    if (!node->evidence.awaits_calls)
        return;
    /* The time counts from the first iteration, because no call is accepted before then.  It
     * starts again after a stall, during which calls may have queued up unheard. */
    if (node->listen_until_ms == 0 || node->now_ms > node->listen_until_ms + STALL_MS)
        node->listen_until_ms = node->now_ms + node->config.founder_listens_ms;
    node->evidence.awaits_calls =
        node->now_ms < node->listen_until_ms && configs_bootstrapping(node);
}

uint64_t founding_deadline(const struct node *node)
{
    return node->evidence.awaits_calls ? node->listen_until_ms : UINT64_MAX;
}

/* A new caller gets the time to answer our greeting.  A caller with our cluster's id that is not a
 * founder proves that the cluster exists already, so this node waits for as long as it calls, even
 * if our greeting never arrives.  Any other caller may just have wrong flags. */
void founding_on_message(struct node *node, const struct envelope *envelope)
{
    if (!node->evidence.awaits_calls || envelope->raft_addr == NULL)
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
    const struct situation_row *row = &SITUATIONS[SITUATION_OTHER_SECURITY];
    if (!node->evidence.awaits_calls)
        return;
    node->listen_until_ms = node_now(node) + node->config.founder_listens_ms;
    if (peers_may_log(node, NULL))
        log_recurring(LOG_LEVEL_WARN, row->sentence, "from=%s advice=\"%s\"", from, row->advice);
}
