/* refusals.c - a peer may reject this node's messages, and claim that this node was removed or
 * replaced.  This file decides whether to believe that claim.  refusals.h has the rules. */
#include <node/identity/refusals.h>

#include <base/limits.h>
#include <base/slice.h>
#include <node/node.h>
#include <node/shared/configs.h>
#include <node/shared/modes.h>
#include <node/shared/peers.h>
#include <statemachine/statemachine.h>
#include <statemachine/statemachine_auth.h>
#include <storage/directory_identity.h>
#include <wire/checksum.h>
#include <wire/node_identity.h>

#include <inttypes.h>

bool refusals_is_lone_founder(const struct node *node)
{
    const struct identity *own = &node->config.identity;
    return configs_current(node)->members.n == 1 && own->cluster == cluster_id_of(&own->id, 1);
}

bool refusals_is_fresh_cluster_id(const struct node *node, uint64_t cluster)
{
    raft_id ids[MEMBERS_MAX];
    for (uint32_t i = 0; i < node->config.n_members; i++)
        ids[i] = node->config.members[i].id;
    return node->config.n_members > 0 && cluster == cluster_id_of(ids, node->config.n_members);
}

/* Returns true if this node certainly has no client data, so that stopping it makes no data
 * unavailable.  There are two such cases:
 *
 *   - The cluster is still forming, and did not start from a backup.  (A backup would have given
 *     it a different cluster id.)
 *   - This node has founded a cluster alone, no key was ever written, and there is no role or
 *     token.
 *
 * The second case is judged from the applied state.  So after a restart, it counts only once the
 * node has applied the writes in its log again. */
static bool has_no_data(const struct node *node)
{
    if (configs_bootstrapping(node))
        return refusals_is_fresh_cluster_id(node, node->config.identity.cluster);
    return refusals_is_lone_founder(node) && !node_is_catching_up(node) &&
           statemachine_revision(node->sm) == 1 && !statemachine_has_identities(node->sm);
}

static bool refuses(const struct node *node, const struct peer *peer)
{
    return peer != NULL && peer->refused_ms != 0 &&
           node_now(node) < peer->refused_ms + REFUSAL_VALID_MS;
}

/* Returns true if `peer` has a say in whether this node counts as removed or replaced. */
static bool counts_as_voter(const struct node *node, const struct peer *peer)
{
    /* A node that has lost its state does not know which members are voters, so all count. */
    if (node->modes.stateless)
        return peer->member;
    /* In a joint configuration, `voter` describes the new configuration.  Ignore the old voters:
     * the membership change may have finished without this node's knowledge, and then the new
     * voters alone make up the cluster. */
    return configs_has_new_voter(configs_current(node), peer->id);
}

/* Returns true if a majority of the voters that this node knows has recently rejected it. */
static bool is_refused_by_known_majority(const struct node *node)
{
    raft_id self = node->config.identity.id;
    bool is_voter = node->modes.stateless || configs_has_new_voter(configs_current(node), self);
    uint32_t voters = is_voter ? 1 : 0;
    uint32_t refusing = 0;
    for (const struct peer *peer = node->peers; peer != node->peers + node->n_peers; peer++) {
        if (!counts_as_voter(node, peer))
            continue;
        voters++;
        /* The lack of a record proves nothing unless the present majority lacks it. */
        if (refuses(node, peer) && peer->refused_cause != REMOVAL_FORGOTTEN)
            refusing++;
    }
    return refusing > voters / 2;
}

/* A node finds peers by itself in two lists: its configuration, and its contacts from DNS or the
 * flags.  One process may be in both under different addresses, so each list is counted alone. */
enum found_in { IN_CONFIGURATION, IN_CONTACTS };

/* If `peer` is a voter that reports this node's removal, returns the checksum of its address in
 * `list`.  Otherwise, or if it is not in that list, returns 0. */
static uint64_t confirms_at(const struct node *node, const struct peer *peer, enum found_in list)
{
    if (!refuses(node, peer) || peer->refused_voters == 0)
        return 0;
    if (list == IN_CONTACTS)
        return peer->contact_checksum;
    return peer->member ? checksum(0, slice_text(peer->raft_addr)) : 0;
}

static bool is_removed_by_present_majority(const struct node *node, enum found_in list)
{
    uint32_t voters = 0, confirming = 0;
    for (const struct peer *peer = node->peers; peer != node->peers + node->n_peers; peer++) {
        uint64_t address = confirms_at(node, peer, list);
        /* One process can be two peers: it also answers for the earlier member at its address. */
        const struct peer *first = node->peers;
        while (first != peer && confirms_at(node, first, list) != address)
            first++;
        if (address == 0 || first != peer)
            continue;
        confirming++;
        if (peer->refused_voters > voters)
            voters = peer->refused_voters;
    }
    return confirming >= 2 && confirming > voters / 2;
}

void node_member_answered(struct node *node, raft_id id, const char *contact)
{
    struct peer *peer = peers_find(node, id);
    if (peer != NULL)
        peer->contact_checksum = checksum(0, slice_text(contact));
}

/* Returns false while this node has a leader that accepts it, because the leader has the newest
 * configuration. */
static bool is_refused_by_majority(const struct node *node)
{
    bool has_accepting_leader = node->leader != 0 && !refuses(node, peers_find(node, node->leader));
    return !has_accepting_leader && (is_refused_by_known_majority(node) ||
                                     is_removed_by_present_majority(node, IN_CONFIGURATION) ||
                                     is_removed_by_present_majority(node, IN_CONTACTS));
}

enum removal refusals_removal(const struct node *node)
{
    enum removal cause = REMOVAL_FORGOTTEN;
    for (const struct peer *peer = node->peers; peer != node->peers + node->n_peers; peer++)
        if (refuses(node, peer) && peer->refused_cause < cause)
            cause = peer->refused_cause;
    return cause;
}

void refusals_of_removal(const struct node *node, enum removal cause, struct refusal *refusal)
{
    refusal_set(refusal, REFUSED_REMOVED,
                "this node was removed from the cluster %016" PRIx64 " (%s)",
                node->config.identity.cluster, removal_name(cause));
    refusal->cause = cause;
    if (configs_is_voter(node, node->config.identity.id))
        refusal->voters = configs_voters(configs_current(node));
}

/* Records that `peer` is connected to another process of this member.  Returns true if that has
 * lasted too long for a process that has died without closing its connections. */
static bool has_living_duplicate(const struct node *node, struct peer *peer)
{
    enum { DUPLICATE_GRACE_MS = 15 * 1000 };
    if (peer->duplicate_ms == 0 || node_now(node) >= peer->duplicate_ms + REFUSAL_VALID_MS)
        peer->duplicate_since_ms = node_now(node);
    peer->duplicate_ms = node_now(node);
    return peer->duplicate_ms >= peer->duplicate_since_ms + DUPLICATE_GRACE_MS;
}

enum refusal_outcome refusals_evaluate(struct node *node, raft_id by, const struct refusal *refusal)
{
    struct peer *peer = peers_find(node, by);
    if (peer == NULL)
        return REFUSAL_IGNORED;
    bool is_founder = refusals_is_lone_founder(node);
    bool is_empty = has_no_data(node);
    bool says_removed = refusal->kind == REFUSED_REMOVED;
    /* A node that loses its disk restarts with no data (`is_empty`).  If its command line names no
     * other members, it also creates a new one-node cluster (`is_founder`). */
    bool may_have_lost_disk = is_founder || is_empty;
    /* REFUSED_STILL_LISTED is expected after `holdfast recover` or `restore`.  But a lost disk has
     * the same effect. */
    bool says_replaced = refusal->kind == REFUSED_REPLACED ||
                         (refusal->kind == REFUSED_STILL_LISTED && may_have_lost_disk) ||
                         (refusal->kind == REFUSED_DUPLICATE && has_living_duplicate(node, peer));
    if (!says_removed && !says_replaced)
        return REFUSAL_IGNORED;
    peer->refused_ms = node_now(node);
    peer->refused_cause = says_removed ? refusal->cause : REMOVAL_REPLACED;
    peer->refused_voters = says_removed ? refusal->voters : 0;
    if (is_empty || is_refused_by_majority(node))
        return says_removed ? REFUSAL_PROVES_REMOVAL : REFUSAL_PROVES_REPLACEMENT;
    if (!is_founder)
        return REFUSAL_IGNORED;
    node->evidence.is_listed_elsewhere = true;
    node_wake(node);
    return REFUSAL_DISPUTES;
}

static bool is_duplicated(const struct node *node)
{
    for (const struct peer *peer = node->peers; peer != node->peers + node->n_peers; peer++)
        if (peer->duplicate_ms != 0 && node->now_ms < peer->duplicate_ms + REFUSAL_VALID_MS &&
            counts_as_voter(node, peer))
            return true;
    return false;
}

void refusals_run(struct node *node)
{
    bool is_refused = false;
    node->evidence.is_refused_as_duplicate = is_duplicated(node);
    if (!node->evidence.is_listed_elsewhere)
        return;
    for (struct peer *peer = node->peers; peer != node->peers + node->n_peers; peer++) {
        if (!refuses(node, peer))
            continue;
        is_refused = true;
        /* Send an empty message, to see whether the peer still refuses this node. */
        if (node->now_ms >= peer->refusal_rechecked_ms + REPORT_MS) {
            peer->refusal_rechecked_ms = node->now_ms;
            peers_greet(node, peer->id);
        }
    }
    node->evidence.is_listed_elsewhere = is_refused;
}
