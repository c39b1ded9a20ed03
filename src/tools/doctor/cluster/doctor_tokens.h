/* doctor_tokens.h - reports the tokens that are near their end, or are still sent after it. */
#ifndef TOOLS_DOCTOR_CLUSTER_DOCTOR_TOKENS_H
#define TOOLS_DOCTOR_CLUSTER_DOCTOR_TOKENS_H

#include <tools/doctor/cluster/observed_cluster.h>
#include <tools/doctor/doctor_report.h>

void doctor_check_tokens(struct report *report, const struct observed_cluster *cluster);

#endif
