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
#include <holdfast/client.h>

#include <stdio.h>
#include <string.h>

static const struct observed_node *find_serving(const struct observed_cluster *all, const char *id)
{
    for (uint32_t i = 0; i < all->n_nodes; i++) {
        const struct observed_node *node = &all->nodes[i];
        if (node->responds && node->leader[0] != '\0' && !node->is_fenced &&
            strcmp(node->cluster, id) == 0)
            return node;
    }
    return NULL;
}

bool doctor_check_split(struct report *report, const struct observed_cluster *cluster,
                        const struct observed_node *foreign, const struct observed_node *successor)
{
    const struct observed_node *ours = find_serving(cluster, cluster->id),
                               *other = find_serving(cluster, foreign->cluster);
    char advice[2 * HOLDFAST_URL_MAX + 400];
    if (other == NULL || (successor == NULL && (ours == NULL || other->keys == 0)))
        return false;
    /* This function is called for each node of the other cluster, but the split should be reported
     * only once.  So report it only when `foreign` is that cluster's first serving node. */
    if (other != foreign)
        return true;
    if (successor != NULL)
        ours = successor;
    snprintf(advice, sizeof advice,
             "send all clients to one of them%s; compare `holdfast export --endpoints=%s` with "
             "`holdfast export --endpoints=%s`, and copy what it lacks; only then let the nodes of "
             "the other join it",
             successor != NULL ? ", normally the old one, whose majority is not lost" : "",
             other->url, ours->url);
    problem(report, "cluster", advice,
            "two clusters are serving, and each may have writes that the other lacks: %s is in %s, "
            "and %s %s %s",
            other->name, other->cluster, ours->name,
            successor != NULL ? "left it by a recovery or restore, for" : "is in", ours->cluster);
    return true;
}

static void report_newer(struct report *report, const struct observed_node *node,
                         const char *endpoint)
{
    char advice[2 * ADDRESS_MAX + HOLDFAST_URL_MAX + 400];
    snprintf(advice, sizeof advice,
             "send all clients to one of them; to keep the old one, stop the node at %s, and run "
             "`holdfast member remove %s --endpoints=%s`; to keep the newer "
             "one, stop all members of the old one, and join them to it",
             node->newer_cluster_at, node->newer_cluster_at, endpoint);
    problem(report, node->name, advice,
            "alarm split: a cluster that was recovered or restored from its own runs at %s, and "
            "may accept other writes",
            node->newer_cluster_at);
}

static void report_other(struct report *report, const struct observed_node *node)
{
    problem(report, node->name,
            "run holdfast doctor with that node's HTTP address among the --endpoints; send all "
            "clients to one cluster, and stop all members of the other",
            "alarm split: the node at %s belongs to another cluster, such as the one before a "
            "recovery or restore, and counts this node as its member; if it has a leader, two "
            "clusters accept writes",
            node->other_cluster_at);
}

/* Prints a single finding that covers all fenced nodes of the cluster `id`.  Returns false if there
 * are none. */
static bool report_fence(struct report *report, const struct observed_cluster *all, const char *id)
{
    char names[HOLDFAST_NODES_MAX * (NODE_NAME_MAX + 2)] = "", advice[2 * ADDRESS_MAX + 600];
    const char *newer_at = NULL;
    for (uint32_t i = 0; i < all->n_nodes; i++) {
        const struct observed_node *node = &all->nodes[i];
        if (node->is_fenced && strcmp(node->cluster, id) == 0) {
            text_append(names, sizeof names, ", ", node->name);
            newer_at = node->newer_cluster_at;
        }
    }
    if (newer_at == NULL)
        return false;
    snprintf(advice, sizeof advice,
             "to keep the newer cluster, stop each fenced node, move its data directory aside, and "
             "start it with --join=%s instead of --peers; to go back to the old cluster, which "
             "lacks the newer one's writes, stop all nodes of the newer one and move their data "
             "directories aside, then stop each fenced node, run holdfast resume with its flags, "
             "and start it again; each fenced node's log has both commands",
             newer_at);
    problem(report, "cluster", advice,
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

/* Reports a split that the node `old` has detected: a second cluster is running, which was
 * recovered or restored from the data of `old`'s cluster. */
static void report_old_side(struct report *report, const struct observed_cluster *all,
                            const struct observed_node *old)
{
    const struct observed_node *serving = find_serving(all, old->cluster);
    if (serving == NULL && report_fence(report, all, old->cluster))
        return;
    const char *old_cluster_url = serving != NULL ? serving->url : old->url;
    report_newer(report, old, old_cluster_url);
}

/* Reports a split: an old cluster is still running next to a newer cluster that was recovered or
 * restored from it.  Nodes of both clusters may raise an alarm about the split.  The alarm of an
 * old node is preferred, because it says more: only the old nodes know that the other cluster is a
 * newer copy. */
void doctor_check_split_alarms(struct report *report, const struct observed_cluster *cluster)
{
    const struct observed_node *old = NULL, *new = NULL;
    bool sees_both = false;
    for (uint32_t i = 0; i < cluster->n_nodes; i++) {
        const struct observed_node *node = &cluster->nodes[i];
        if (old == NULL && node->newer_cluster_at[0] != '\0')
            old = node;
        if (new == NULL && node->other_cluster_at[0] != '\0')
            new = node;
        sees_both |= node->responds && strcmp(node->cluster, cluster->id) != 0;
    }
    if (old != NULL)
        report_old_side(report, cluster, old);
    else if (new != NULL && !sees_both)
        report_other(report, new);
}

bool doctor_node_differs_from_leader(const struct observed_cluster *cluster,
                                     const struct observed_node *node)
{
    for (uint32_t i = 0; i < cluster->n_nodes; i++) {
        const struct observed_node *other = &cluster->nodes[i];
        if (strcmp(other->state, "leader") == 0 && observed_has(&other->alarms, "state_undecided"))
            return false;
    }
    return cluster->from_leader && strcmp(node->cluster, cluster->id) == 0 &&
           observed_has(&node->alarms, "state_undecided");
}

void doctor_report_divergence(struct report *report, const struct observed_node *node)
{
    problem(report, node->name,
            "stop it and copy its data directory now; to keep its data, stop all members and run "
            "holdfast recover on it, and on no other node; to keep the leader's, replace it with "
            "--join and --replace; "
            "either way, the writes that only the other has are lost",
            "alarm state_undecided: its data differs from the leader's: it may "
            "have the only copy of acknowledged writes");
}
