/* doctor_survivors.h - reports a new cluster that runs at the addresses of an earlier one, for
 * example after most members have lost their disks.  The earlier cluster's remaining members are
 * called survivors. */
#ifndef TOOLS_DOCTOR_DOCTOR_SURVIVORS_H
#define TOOLS_DOCTOR_DOCTOR_SURVIVORS_H

#include "doctor_report.h"
#include "observed_cluster.h"

/* Prints a finding if a new cluster has formed while members of an earlier cluster (survivors) are
 * still running, with advice on how to keep the survivors' data.  Returns true if that finding
 * explains why the nodes reject each other's messages.  The caller must then skip the checks of
 * individual members, which would mix up the two clusters. */
bool doctor_check_survivors(struct report *report, const struct observed_cluster *cluster);

#endif
