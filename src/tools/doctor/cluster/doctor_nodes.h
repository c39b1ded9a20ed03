/* doctor_nodes.h - reports the problems found in each node's own status.  Every node that responds
 * is checked, even if it belongs to a different cluster than the one being diagnosed. */
#ifndef TOOLS_DOCTOR_CLUSTER_DOCTOR_NODES_H
#define TOOLS_DOCTOR_CLUSTER_DOCTOR_NODES_H

#include <tools/doctor/cluster/observed_cluster.h>
#include <tools/doctor/doctor_report.h>

/* Reports on each node that responds: its alarms, its disk space, the limits that it has reached,
 * and whether --optional lets it accept connections without TLS or authentication. */
void doctor_check_nodes(struct report *report, const struct observed_cluster *cluster);

/* Reports differences between the nodes: a slow disk, clocks that disagree, and mixed versions. */
void doctor_compare_nodes(struct report *report, const struct observed_cluster *cluster);

#endif
