/* doctor_diagnose.h - derives findings from what `holdfast doctor` has observed of a cluster.
 * These functions make no requests. */
#ifndef TOOLS_DOCTOR_DOCTOR_DIAGNOSE_H
#define TOOLS_DOCTOR_DOCTOR_DIAGNOSE_H

#include "doctor_report.h"
#include "observed_cluster.h"

/* Runs all checks on `cluster`, and prints the findings without a summary. */
void doctor_diagnose(struct report *report, const struct observed_cluster *cluster);

/* If the responding nodes belong to two clusters, `holdfast doctor` must choose which to diagnose.
 * Returns true if `one` is a better choice than `other`.
 *
 * The choice also depends on the nodes outside a cluster.  So in both arguments, `nodes` must list
 * every node that doctor has queried, whichever cluster that node belongs to. */
bool doctor_is_better_cluster(const struct observed_cluster *one,
                              const struct observed_cluster *other);

/* Returns true if doctor and the cluster's own nodes agree on which members are reachable, and no
 * member lags behind.  False does not prove a fault: a member may have just started or stopped. */
bool doctor_views_agree(const struct observed_cluster *cluster);

#endif
