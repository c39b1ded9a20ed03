/* doctor_witness.h - checks a cluster that has a witness, a voter that stores no data. */
#ifndef TOOLS_DOCTOR_DOCTOR_WITNESS_H
#define TOOLS_DOCTOR_DOCTOR_WITNESS_H

#include "doctor_report.h"
#include "observed_cluster.h"

bool doctor_is_witness(const struct observed_member *member);

/* Returns true if the voters are just one node with data and a witness. */
bool doctor_lacks_second_node(const struct observed_cluster *cluster);

/* If the cluster has no leader, reports each node that the witness refuses to vote for because the
 * node lacks writes.  Returns true if there is such a node. */
bool doctor_check_refusals(struct report *report, const struct observed_cluster *cluster);

/* For a cluster with a witness (a voter without data), reports whether new writes are stored on the
 * usual number of nodes.  Also warns if the witness adds no safety. */
void doctor_check_witness(struct report *report, const struct observed_cluster *cluster);

#endif
