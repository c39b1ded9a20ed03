/* doctor_split.h - reports a split, which means that two diverging copies of the data exist.
 * Either two clusters are running, or a member's data differs from the leader's. */
#ifndef TOOLS_DOCTOR_CLUSTER_DOCTOR_SPLIT_H
#define TOOLS_DOCTOR_CLUSTER_DOCTOR_SPLIT_H

#include <tools/doctor/cluster/observed_cluster.h>
#include <tools/doctor/doctor_report.h>

/* Checks for a split: two clusters, A and B, that both serve clients.  If there is one, reports it
 * and returns true.
 *
 * `cluster` is the cluster being diagnosed, and cluster->nodes lists all queried nodes.  `foreign`
 * is a responding node of another cluster, A.
 *
 * `successor` is a node of a cluster that was recovered or restored from A, or NULL.  B is the
 * cluster of `successor`, or `cluster` if `successor` is NULL. */
bool doctor_check_split(struct report *report, const struct observed_cluster *cluster,
                        const struct observed_node *foreign, const struct observed_node *successor);

/* Reports a second cluster that the nodes themselves have detected, even if doctor cannot reach
 * that cluster. */
void doctor_check_split_alarms(struct report *report, const struct observed_cluster *cluster);

/* Reports the situations of one node, except those that concern two clusters. */
void doctor_check_situations(struct report *report, const struct observed_cluster *cluster,
                             const struct observed_node *node);

/* If the cluster has no leader and some of its members are fenced, reports that and returns true.
 *
 * After a result of true, the caller must not give the usual advice to start a majority of the
 * members, because the fenced members are already running. */
bool doctor_check_fenced_cluster(struct report *report, const struct observed_cluster *cluster);

/* Returns true if `node` has the alarm `state_undecided` and the leader does not.  A node raises
 * that alarm, and stops serving, when the members' data differs and it cannot tell which data is
 * right.  A leader without the alarm still serves clients, so doctor regards `node` as the one that
 * has diverged. */
bool doctor_node_differs_from_leader(const struct observed_cluster *cluster,
                                     const struct observed_node *node);
void doctor_report_divergence(struct report *report, const struct observed_node *node);

#endif
