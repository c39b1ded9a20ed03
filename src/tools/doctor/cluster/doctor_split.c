/* doctor_split.c - reports a split: two clusters that both accept writes, for example after
 * `holdfast recover` was run although the old majority was still alive.  Neither terms nor
 * revisions say which cluster has the writes that matter, so the operator has to choose.
 *
 * This file also reports fenced nodes.  `holdfast recover` and `holdfast restore` make a new
 * cluster from an old cluster's data.  A node of the old cluster becomes fenced if it has reached a
 * node of the new one, and the old cluster has no stable leader. */
#include <tools/doctor/cluster/doctor_split.h>

#include <base/encoding/text.h>
#include <base/limits.h>
#include <base/log.h>
#include <holdfast/client.h>
#include <node/situation.h>
#include <tools/advice.h>
#include <wire/node_identity.h>

#include <stdio.h>
#include <string.h>

/* Returns a node in `situation`, or NULL. */
static const struct observed_node *find_in(const struct observed_cluster *all,
                                           enum situation situation)
{
    for (const struct observed_node *node = all->nodes; node < all->nodes + all->n_nodes; node++)
        if (situations_have(node->situations, situation))
            return node;
    return NULL;
}

static const struct observed_node *find_serving(const struct observed_cluster *all, const char *id)
{
    for (uint32_t i = 0; i < all->n_nodes; i++) {
        const struct observed_node *node = &all->nodes[i];
        if (node->responds && node->leader[0] != '\0' &&
            !situations_have(node->situations, SITUATION_FENCED) && strcmp(node->cluster, id) == 0)
            return node;
    }
    return NULL;
}

bool doctor_check_split(struct report *report, const struct observed_cluster *cluster,
                        const struct observed_node *foreign, const struct observed_node *successor)
{
    const struct observed_node *ours = find_serving(cluster, cluster->id),
                               *other = find_serving(cluster, foreign->cluster);
    if (other == NULL || (successor == NULL && (ours == NULL || other->keys == 0)))
        return false;
    /* This function is called for each node of the other cluster, but the split should be reported
     * only once.  So report it only when `foreign` is that cluster's first serving node. */
    if (other != foreign)
        return true;
    enum situation situation = SITUATION_TWO_CLUSTERS;
    if (successor != NULL) {
        ours = successor;
        situation = successor->lineage.purpose == PURPOSE_TAKE_OVER ? SITUATION_TWO_AFTER_TAKE_OVER
                                                                    : SITUATION_TWO_AFTER_RECOVERY;
    }
    problem(report, "cluster", ADVICE(situation, .url = ours->url, .other_url = other->url),
            "two clusters are serving, and each may have writes that the other lacks: %s is in %s, "
            "and %s %s %s",
            other->name, other->cluster, ours->name,
            successor != NULL ? "left it by a recovery or restore, for" : "is in", ours->cluster);
    return true;
}

/* Prints a single finding that covers all fenced nodes of the cluster `id`.  Returns false if there
 * are none. */
static bool report_fence(struct report *report, const struct observed_cluster *all, const char *id)
{
    char names[HOLDFAST_NODES_MAX * (NODE_NAME_MAX + 2)] = "";
    const char *newer_at = NULL;
    for (uint32_t i = 0; i < all->n_nodes; i++) {
        const struct observed_node *node = &all->nodes[i];
        if (situations_have(node->situations, SITUATION_FENCED) && strcmp(node->cluster, id) == 0) {
            text_append(names, sizeof names, ", ", node->name);
            newer_at = node->other_cluster_at;
        }
    }
    if (newer_at == NULL)
        return false;
    problem(report, "cluster", ADVICE(SITUATION_FENCED, .address = newer_at),
            "alarm split: the old cluster has no leader, and its members that have found a "
            "recovered or restored one at %s are fenced, so they neither vote nor serve: %s",
            newer_at, names);
    return true;
}

bool doctor_check_fenced_cluster(struct report *report, const struct observed_cluster *cluster)
{
    return !cluster->from_leader && find_serving(cluster, cluster->id) == NULL &&
           report_fence(report, cluster, cluster->id);
}

static void report_split(struct report *report, const struct observed_node *node,
                         enum situation situation, const char *url)
{
    problem(report, node->name, ADVICE(situation, .address = node->other_cluster_at, .url = url),
            "alarm split, with the node at %s: %s", node->other_cluster_at,
            SITUATIONS[situation].sentence);
}

/* Nodes of both clusters may raise the alarm.  That of an old node is preferred, because only the
 * old nodes know that the other cluster is a newer copy. */
void doctor_check_split_alarms(struct report *report, const struct observed_cluster *cluster)
{
    const struct observed_node *taken_over = find_in(cluster, SITUATION_TAKEN_OVER);
    const struct observed_node *old = taken_over;
    if (old == NULL)
        old = find_in(cluster, SITUATION_SUPERSEDED);
    if (old == NULL)
        old = find_in(cluster, SITUATION_FENCED);
    if (old != NULL) {
        const struct observed_node *serving = find_serving(cluster, old->cluster);
        if (serving != NULL || !report_fence(report, cluster, old->cluster))
            report_split(report, old, taken_over ? SITUATION_TAKEN_OVER : SITUATION_SUPERSEDED,
                         serving != NULL ? serving->url : old->url);
        return;
    }
    const struct observed_node *new = find_in(cluster, SITUATION_SUCCESSOR);
    bool sees_both = false;
    for (uint32_t i = 0; i < cluster->n_nodes; i++)
        sees_both |=
            cluster->nodes[i].responds && strcmp(cluster->nodes[i].cluster, cluster->id) != 0;
    if (new != NULL && !sees_both)
        report_split(report, new, SITUATION_SUCCESSOR, NULL);
}

void doctor_check_situations(struct report *report, const struct observed_cluster *cluster,
                             const struct observed_node *node)
{
    for (enum situation s = 0; s < NAMED_SITUATIONS; s++) {
        const struct situation_row *row = &SITUATIONS[s];
        if (!situations_have(node->situations, s) || situations_raise(1U << s, "split") ||
            (s == SITUATION_STATE_UNDECIDED && doctor_node_differs_from_leader(cluster, node)))
            continue;
        if (row->alarm != NULL)
            problem(report, node_label(node), ADVICE(s), "alarm %s: %s", row->alarm, row->sentence);
        else
            report_finding(report, row->level == LOG_LEVEL_ERROR ? FINDING_PROBLEM : FINDING_NOTE,
                           node_label(node), ADVICE(s), "%s", row->sentence);
    }
}

bool doctor_node_differs_from_leader(const struct observed_cluster *cluster,
                                     const struct observed_node *node)
{
    for (uint32_t i = 0; i < cluster->n_nodes; i++) {
        const struct observed_node *other = &cluster->nodes[i];
        if (strcmp(other->state, "leader") == 0 &&
            situations_have(other->situations, SITUATION_STATE_UNDECIDED))
            return false;
    }
    return cluster->from_leader && strcmp(node->cluster, cluster->id) == 0 &&
           situations_have(node->situations, SITUATION_STATE_UNDECIDED);
}

void doctor_report_divergence(struct report *report, const struct observed_node *node)
{
    problem(report, node->name, ADVICE(SITUATION_DIFFERS_FROM_LEADER),
            "alarm state_undecided: its data differs from the leader's: it may "
            "have the only copy of acknowledged writes");
}
