/* doctor_witness.h - checks a cluster that has a witness. */
#ifndef TOOLS_DOCTOR_CLUSTER_DOCTOR_WITNESS_H
#define TOOLS_DOCTOR_CLUSTER_DOCTOR_WITNESS_H

#include <tools/doctor/cluster/observed_cluster.h>
#include <tools/doctor/doctor_report.h>

bool doctor_is_witness(const struct observed_member *member);

/* Returns true if the cluster has only two voters: one node with data, and a witness. */
bool doctor_is_node_plus_witness(const struct observed_cluster *cluster);

/* If the cluster has no leader, reports each node whose log is so far behind that the witness
 * refuses to vote for it.  Returns true if any node was reported. */
bool doctor_check_witness_refusals(struct report *report, const struct observed_cluster *cluster);

/* Checks a cluster that has a witness.  Among other things, it warns in these cases:
 *   - The witness is standing in for a node that is down, so new writes have fewer copies.
 *   - The number of voters with data is odd, so the witness is useless.  For example, three
 *     such voters survive one failure, with or without a witness. */
void doctor_check_witness(struct report *report, const struct observed_cluster *cluster);

#endif
