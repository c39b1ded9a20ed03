/* doctor_diagnose.h - derives findings from what `holdfast doctor` has observed of a cluster.
 * These functions make no requests. */
#ifndef TOOLS_DOCTOR_DOCTOR_DIAGNOSE_H
#define TOOLS_DOCTOR_DOCTOR_DIAGNOSE_H

#include "doctor_report.h"
#include "observed_cluster.h"

/* Runs all checks on `cluster`, and prints the findings without a summary. */
void doctor_diagnose(struct report *report, const struct observed_cluster *cluster);

/* If nodes of two clusters respond, doctor has to choose which cluster to diagnose.  Returns true
 * if `one` is the better choice.  Both arguments must have the same list of nodes. */
bool doctor_is_better_cluster(const struct observed_cluster *one,
                              const struct observed_cluster *other);

/* Returns true if the members that doctor can reach are exactly those that the cluster's own nodes
 * can reach, and no member lags behind.  A false result may mean that a member has just started or
 * stopped. */
bool doctor_views_agree(const struct observed_cluster *cluster);

#endif
