/* survivors.c - has both sides: a survivor reports itself to the nodes of the new cluster, and
 * those store the report for the operator. */
#include <node/identity/survivors.h>

#include <base/limits.h>
#include <node/shared/configs.h>
#include <node/shared/peers.h>
#include <raft/raft.h>
#include <statemachine/statemachine_members.h>
#include <storage/directory_identity.h>

#include <stdio.h>
#include <string.h>

/* The reports that this node has received about survivors.
 *
 * Most nodes never get such a report, so this struct is allocated when the first report arrives. */
struct survivors {
    uint32_t n;
    struct survivor_report {
        struct survivor survivor;
        uint64_t noted_ms;
    } reports[MEMBERS_MAX];
};

/* ---- has another cluster taken over the address of one of this node's voters? */

/* Returns true if this node currently uses `raft_addr` to reach a voter.
 *
 * The address in use may come from an incoming message, and may differ from the one recorded in the
 * log.  That is safe here: the result only decides whether to warn the operator. */
static bool is_current_address_of_voter(const struct node *node, const char *raft_addr)
{
    for (const struct peer *peer = node->peers; peer != node->peers + node->n_peers; peer++)
        if (configs_is_voter(node, peer->id) && strcmp(peer->raft_addr, raft_addr) == 0)
            return true;
    return false;
}

/* Returns true if `occupant`, the node that answers at a voter's address, is not a member of this
 * cluster.
 *
 * A matching cluster id does not prove membership.  That id is computed from the founding members'
 * addresses, so a new cluster on the same addresses has the same id.  So check two more things: a
 * real member runs on the data directory (incarnation) that is recorded for its member id, and has
 * not been removed. */
static bool is_outsider(const struct node *node, const struct occupant *occupant)
{
    raft_incarnation recorded = configs_incarnation(node, occupant->id);
    return occupant->cluster != node->config.identity.cluster ||
           (recorded != 0 && recorded != occupant->incarnation) ||
           statemachine_was_removed(node->sm, occupant->id);
}

/* `occupant` is the node that answers at the address of one of our voters.  Returns true if it
 * belongs to a second cluster that should be reported to the operator. */
static bool belongs_to_new_cluster(const struct node *node, const struct occupant *occupant)
{
    if (!is_outsider(node, occupant))
        return false;
    bool is_restored_or_recovered = occupant->has_lineage;
    /* A cluster that is still forming is reported only if it was restored or recovered.  Such a
     * cluster may be waiting for this node to join, and the report shows the operator that this
     * node's old data must be removed first. */
    if (occupant->bootstrapping)
        return is_restored_or_recovered;
    /* Do not report a node without a leader as a second cluster.  It may be just a single node that
     * was wiped or removed. */
    if (!occupant->has_leader)
        return false;
    bool has_other_id = occupant->cluster != node->config.identity.cluster;
    bool is_handled_as_split = has_other_id && is_restored_or_recovered;
    return !is_handled_as_split;
}

bool node_is_displaced(const struct node *node, const struct occupant *occupant,
                       struct survivor *out)
{
    const struct identity *identity = &node->config.identity;
    if (configs_bootstrapping(node) || !is_current_address_of_voter(node, occupant->raft_addr) ||
        !belongs_to_new_cluster(node, occupant))
        return false;
    *out = (struct survivor){ .last = raft_last_position(node->raft),
                              .witness = node_is_witness(node),
                              .has_leader = node->leader != 0,
                              .new_cluster_has_leader = occupant->has_leader };
    snprintf(out->name, sizeof out->name, "%s", identity->name);
    snprintf(out->raft_addr, sizeof out->raft_addr, "%s", identity->raft_addr);
    snprintf(out->new_cluster_addr, sizeof out->new_cluster_addr, "%s", occupant->raft_addr);
    return true;
}

/* ---- the reports */

static bool is_this_node(const struct node *node, const struct survivor *survivor)
{
    return strcmp(survivor->raft_addr, node->config.identity.raft_addr) == 0;
}

/* Records a report about a survivor.  The survivor may be this node or another.
 *
 * Keeps only the latest report for each survivor, and ignores survivors beyond MEMBERS_MAX. */
void node_note_survivor(struct node *node, const struct survivor *survivor)
{
    if (node->survivors == NULL)
        node->survivors = node_alloc(node, sizeof *node->survivors);
    struct survivors *all = node->survivors;
    uint32_t i = 0;
    while (i < all->n && strcmp(all->reports[i].survivor.raft_addr, survivor->raft_addr) != 0)
        i++;
    if (i == MEMBERS_MAX)
        return;
    if (i == all->n)
        all->n++;
    all->reports[i] = (struct survivor_report){ *survivor, node_now(node) };
}

static bool has_heard_member_at(const struct node *node, const char *raft_addr, uint64_t after_ms)
{
    for (const struct peer *peer = node->peers; peer != node->peers + node->n_peers; peer++)
        if (peer->member && peer->last_contact_ms > after_ms &&
            strcmp(peer->raft_addr, raft_addr) == 0)
            return true;
    return false;
}

static bool is_obsolete(const struct node *node, const struct survivor_report *report)
{
    const struct survivor *survivor = &report->survivor;
    const char *other_cluster_addr =
        is_this_node(node, survivor) ? survivor->new_cluster_addr : survivor->raft_addr;
    if (node_now(node) >= report->noted_ms + REFUSAL_VALID_MS)
        return true;
    /* The report says that a second cluster runs at `other_cluster_addr`.  That is no longer true
     * if we have heard from one of our own members at that address after the report arrived. */
    bool is_member_back = has_heard_member_at(node, other_cluster_addr, report->noted_ms);
    /* While a new cluster still waits for its first election (bootstrapping), its nodes can mistake
     * a node of another cluster for one of their founding members.  So do not trust
     * `is_member_back` during that time. */
    return is_member_back && !configs_bootstrapping(node);
}

void survivors_run(struct node *node)
{
    struct survivors *all = node->survivors;
    if (all == NULL)
        return;
    for (uint32_t i = all->n; i-- > 0;)
        if (is_obsolete(node, &all->reports[i])) {
            all->n--;
            all->reports[i] = all->reports[all->n];
        }
}

const char *survivors_other_side(const struct node *node, bool as_survivor)
{
    for (uint32_t i = 0; node->survivors != NULL && i < node->survivors->n; i++) {
        const struct survivor *survivor = &node->survivors->reports[i].survivor;
        if (survivor->new_cluster_has_leader && is_this_node(node, survivor) == as_survivor)
            return as_survivor ? survivor->new_cluster_addr : survivor->raft_addr;
    }
    return NULL;
}

uint32_t survivors_list(const struct node *node, struct survivor *out)
{
    uint32_t n = node->survivors != NULL ? node->survivors->n : 0;
    for (uint32_t i = 0; i < n; i++)
        out[i] = node->survivors->reports[i].survivor;
    return n;
}
