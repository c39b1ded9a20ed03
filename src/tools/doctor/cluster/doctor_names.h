/* doctor_names.h - handles members that have the same name.  The cluster allows that, but a command
 * cannot then select a member by its name. */
#ifndef TOOLS_DOCTOR_CLUSTER_DOCTOR_NAMES_H
#define TOOLS_DOCTOR_CLUSTER_DOCTOR_NAMES_H

#include <tools/doctor/cluster/observed_cluster.h>
#include <tools/doctor/doctor_report.h>

/* Returns the argument that identifies `member` in a suggested command, such as `member remove`.
 * This is normally the member's name, or its Raft address if it has no name.  If that would be
 * ambiguous, it is the member's id. */
const char *doctor_member_argument(const struct observed_cluster *cluster,
                                   const struct observed_member *member);

/* Warns about members that share a name, and says how to rename them. */
void doctor_check_names(struct report *report, const struct observed_cluster *cluster);

#endif
