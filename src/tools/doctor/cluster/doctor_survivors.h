/* doctor_survivors.h - reports a new cluster that runs at the addresses of an earlier one, for
 * example after most members have lost their disks. */
#ifndef TOOLS_DOCTOR_CLUSTER_DOCTOR_SURVIVORS_H
#define TOOLS_DOCTOR_CLUSTER_DOCTOR_SURVIVORS_H

#include <tools/doctor/cluster/observed_cluster.h>
#include <tools/doctor/doctor_report.h>

/* Prints a finding if such a new cluster has started while survivors still run with their data.
 * Returns true if the finding fully explains the situation.  The caller must then skip its checks
 * of each member, which would mix up the two clusters. */
bool doctor_check_survivors(struct report *report, const struct observed_cluster *cluster);

#endif
