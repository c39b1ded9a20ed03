/* doctor_split.h - reports a split, which means that two diverging copies of the data exist.
 * Either two clusters are running, or a member's data differs from the leader's. */
#ifndef TOOLS_DOCTOR_DOCTOR_SPLIT_H
#define TOOLS_DOCTOR_DOCTOR_SPLIT_H

#include "doctor_report.h"
#include "observed_cluster.h"

/* `foreign` is a node that responds, but belongs to a different cluster than the one that doctor is
 * examining.  If the cluster of `foreign` serves clients too, this function reports the split and
 * returns true.
 *
 * If some cluster was recovered or restored from the cluster of `foreign`, `successor` is a node of
 * that newer cluster.  Otherwise it is NULL. */
bool doctor_check_split(struct report *report, const struct observed_cluster *cluster,
                        const struct observed_node *foreign, const struct observed_node *successor);

/* Reports a second cluster that the nodes themselves have detected, even if doctor cannot reach
 * that cluster. */
void doctor_check_split_alarms(struct report *report, const struct observed_cluster *cluster);

/* Checks whether the cluster has no leader and has fenced members.  A fenced member has stopped
 * voting because it found a newer copy of the cluster.  If so, reports this and returns true.  The
 * caller must then not give the usual advice to start a majority, because the fenced members are
 * already running. */
bool doctor_check_fenced_cluster(struct report *report, const struct observed_cluster *cluster);

/* Returns true if the node has found that its data differs from the leader's (the alarm
 * `state_undecided`), but the leader has not raised that alarm and still serves clients. */
bool doctor_node_differs_from_leader(const struct observed_cluster *cluster,
                                     const struct observed_node *node);
/* Reports that the node's data differs from the leader's.  Call this only if
 * doctor_node_differs_from_leader is true for the node. */
void doctor_report_rejection(struct report *report, const struct observed_node *node);

#endif
