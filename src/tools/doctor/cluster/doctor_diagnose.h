/* doctor_diagnose.h - derives findings from what `holdfast doctor` has observed of a cluster.
 * These functions make no requests. */
#ifndef TOOLS_DOCTOR_CLUSTER_DOCTOR_DIAGNOSE_H
#define TOOLS_DOCTOR_CLUSTER_DOCTOR_DIAGNOSE_H

#include <tools/doctor/cluster/observed_cluster.h>
#include <tools/doctor/doctor_report.h>

/* Runs all checks on `cluster`, and prints the findings without a summary. */
void doctor_diagnose(struct report *report, const struct observed_cluster *cluster);

/* Returns true if `holdfast doctor` should diagnose the cluster `one` in preference to the cluster
 * `other`, for example because `one` was restored from `other`.  Doctor must choose when the
 * responding nodes belong to two clusters.
 *
 * Both arguments must list all queried nodes in `nodes`.  The `id` of each argument selects the
 * nodes that belong to it. */
bool doctor_is_better_cluster(const struct observed_cluster *one,
                              const struct observed_cluster *other);

/* Returns true if doctor and the cluster's own nodes agree on which members are reachable, and no
 * member lags behind.  False does not prove a fault: a member may have just started or stopped. */
bool doctor_views_agree(const struct observed_cluster *cluster);

#endif
