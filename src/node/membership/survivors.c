/* survivors.c - detects that a new cluster, which lacks this node's data, has formed at the
 * addresses of the voters in this node's configuration.  This node is then a *survivor* of the
 * earlier cluster.  This file also stores the reports that other survivors send.  survivors.h has
 * an example. */
#include "survivors.h"

#include "../peers.h"
#include "configs.h"

#include <holdfast/blob.h>
#include <holdfast/directory_identity.h>
#include <holdfast/limits.h>
#include <holdfast/log.h>
#include <holdfast/raft.h>
#include <holdfast/statemachine_members.h>

#include <stdio.h>
#include <string.h>

/* Reports about survivors.  A survivor is a member of an earlier cluster that has found a new
 * cluster at the address of one of its voters.  Most nodes never get such a report, so this struct
 * is allocated when the first report arrives. */
struct survivors {
    uint32_t n;
    struct survivor_report {
        struct survivor survivor;
        uint64_t noted_ms;
    } reports[MEMBERS_MAX];
    bool has_logged_alarm;
};

/* ---- has another cluster taken over the address of one of this node's voters? */

/* Returns true if this node currently uses `raft_addr` to reach a voter.  The address may come from
 * the voter's own message instead of from the log.  Such an address is good enough for raising an
 * alarm.  split_guard.c, which can stop this node from serving, trusts only addresses from the
 * log. */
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
 * A matching cluster id is not enough: the id is computed from the founding members' addresses, so
 * a new cluster on the same addresses has the same id.  But within one cluster, a member id is
 * never used with a second data directory (incarnation), and is never used again after the member's
 * removal. */
static bool is_outsider(const struct node *node, const struct occupant *occupant)
{
    raft_incarnation recorded = configs_incarnation(node, occupant->id);
    return occupant->cluster != node->config.identity.cluster ||
           (recorded != 0 && recorded != occupant->incarnation) ||
           statemachine_was_removed(node->sm, occupant->id);
}

/* Returns true if `occupant`, the node that answers at a voter's address, belongs to a second
 * cluster that should be reported.  A single wiped or removed node is not such a cluster: it has no
 * leader, and stops when the members refuse it.  A running cluster created by `holdfast recover` or
 * `holdfast restore` is not reported either, because split_guard.c handles that case. */
static bool belongs_to_rival_cluster(const struct node *node, const struct occupant *occupant)
{
    if (!is_outsider(node, occupant))
        return false;
    if (occupant->bootstrapping)
        /* The other cluster is still forming.  It counts as a rival only if it was restored or
         * recovered, because it may then be waiting for this node. */
        return occupant->has_lineage;
    bool has_other_id = occupant->cluster != node->config.identity.cluster;
    return occupant->has_leader && !(has_other_id && occupant->has_lineage);
}

bool node_is_displaced(const struct node *node, const struct occupant *occupant,
                       struct survivor *out)
{
    const struct identity *identity = &node->config.identity;
    if (configs_bootstrapping(node) || !is_current_address_of_voter(node, occupant->raft_addr) ||
        !belongs_to_rival_cluster(node, occupant))
        return false;
    *out = (struct survivor){ .last = raft_last_position(node->raft),
                              .witness = node_is_witness(node),
                              .has_leader = node->leader != 0,
                              .rival_has_leader = occupant->has_leader };
    snprintf(out->name, sizeof out->name, "%s", identity->name);
    snprintf(out->raft_addr, sizeof out->raft_addr, "%s", identity->raft_addr);
    snprintf(out->rival_addr, sizeof out->rival_addr, "%s", occupant->raft_addr);
    return true;
}

/* ---- the reports */

static bool is_this_node(const struct node *node, const struct survivor *survivor)
{
    return strcmp(survivor->raft_addr, node->config.identity.raft_addr) == 0;
}

static void log_alarm(const struct node *node, const struct survivor *survivor)
{
    if (is_this_node(node, survivor))
        log_error("another cluster serves at a voter's address, without this node's data; keep "
                  "this node's data directory",
                  "raft_addr=%s see=\"holdfast doctor\"", survivor->rival_addr);
    else
        log_error("a member of an earlier cluster counts this node's address as a voter; this "
                  "cluster may lack the earlier one's data",
                  "raft_addr=%s see=\"holdfast doctor\"", survivor->raft_addr);
}

/* Records a report from a survivor, which is a member of an earlier cluster.  That cluster had at
 * most MEMBERS_MAX members, so reports from any further addresses are ignored. */
void node_note_survivor(struct node *node, const struct survivor *survivor)
{
    if (node->survivors == NULL)
        node->survivors = memory_new(sizeof *node->survivors);
    struct survivors *all = node->survivors;
    uint32_t i = 0;
    while (i < all->n && strcmp(all->reports[i].survivor.raft_addr, survivor->raft_addr) != 0)
        i++;
    if (i == MEMBERS_MAX)
        return;
    if (i == all->n)
        all->n++;
    all->reports[i] = (struct survivor_report){ *survivor, node_now(node) };
    if (survivor->rival_has_leader && !all->has_logged_alarm) {
        all->has_logged_alarm = true;
        log_alarm(node, survivor);
    }
}

/* Returns true if a report that a second cluster exists should be dropped.  A report expires unless
 * it is repeated.  It is also dropped once a member of this cluster runs at the other cluster's
 * address, so that `holdfast doctor` does not repeat advice that has been followed.
 *
 * A node that is still bootstrapping only lets reports expire.  It has not recorded the members'
 * data directories yet, so it would mistake the other cluster's node for a member. */
static bool is_obsolete(const struct node *node, const struct survivor_report *report)
{
    const struct survivor *survivor = &report->survivor;
    const char *other = is_this_node(node, survivor) ? survivor->rival_addr : survivor->raft_addr;
    if (node_now(node) >= report->noted_ms + REFUSAL_VALID_MS)
        return true;
    for (const struct peer *peer = node->peers; peer != node->peers + node->n_peers; peer++)
        if (peer->member && peer->last_contact_ms > report->noted_ms &&
            strcmp(peer->raft_addr, other) == 0)
            return !configs_bootstrapping(node);
    return false;
}

/* This function needs no timer of its own, because the periodic status reports wake the event loop
 * every second. */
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
    if (all->has_logged_alarm && !survivors_alarm_is_due(node)) {
        all->has_logged_alarm = false;
        log_info("the second cluster is no longer in contact with this node", "");
    }
}

bool survivors_alarm_is_due(const struct node *node)
{
    for (uint32_t i = 0; node->survivors != NULL && i < node->survivors->n; i++)
        if (node->survivors->reports[i].survivor.rival_has_leader)
            return true;
    return false;
}

uint32_t survivors_list(const struct node *node, struct survivor *out)
{
    uint32_t n = node->survivors != NULL ? node->survivors->n : 0;
    for (uint32_t i = 0; i < n; i++)
        out[i] = node->survivors->reports[i].survivor;
    return n;
}
