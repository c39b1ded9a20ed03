/* doctor_nodes.h - reports problems that each node shows in its own status.  It covers all nodes
 * that respond, even those of another cluster. */
#ifndef TOOLS_DOCTOR_DOCTOR_NODES_H
#define TOOLS_DOCTOR_DOCTOR_NODES_H

#include "doctor_report.h"
#include "observed_cluster.h"

/* Reports each responding node's alarms, disk space, limits reached, and optional protections. */
void doctor_check_nodes(struct report *report, const struct observed_cluster *cluster);

/* Reports differences between the nodes: a slow disk, clocks that disagree, and mixed versions. */
void doctor_compare_nodes(struct report *report, const struct observed_cluster *cluster);

#endif
