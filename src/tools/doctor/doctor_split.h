/* doctor_split.h - reports a split: the data has continued in two places, because two clusters are
 * running or because a member's data differs from the leader's. */
#ifndef TOOLS_DOCTOR_DOCTOR_SPLIT_H
#define TOOLS_DOCTOR_DOCTOR_SPLIT_H

#include "doctor_report.h"
#include "observed_cluster.h"

/* Checks the node `foreign`, which responds but belongs to another cluster.  If that cluster serves
 * clients too, this reports the split and returns true.  `successor` is a node whose cluster was
 * recovered or restored from the cluster of `foreign`, or NULL. */
bool doctor_check_split(struct report *report, const struct observed_cluster *cluster,
                        const struct observed_node *foreign, const struct observed_node *successor);

/* Reports a second cluster that the nodes have found, even if doctor cannot reach it. */
void doctor_check_split_alarms(struct report *report, const struct observed_cluster *cluster);

/* Reports a cluster that has no leader and has fenced members, which have stopped voting because
 * they found a newer copy of the cluster.  Returns true in that case.  The caller must then not
 * give the usual advice to start a majority, because those members are already running. */
bool doctor_check_fenced_cluster(struct report *report, const struct observed_cluster *cluster);

/* Returns true if the node has found that its data differs from the leader's, while the leader has
 * raised no such alarm and still serves. */
bool doctor_rejects_leader(const struct observed_cluster *cluster,
                           const struct observed_node *node);
/* Prints the finding for a node for which doctor_rejects_leader is true. */
void doctor_report_rejection(struct report *report, const struct observed_node *node);

#endif
