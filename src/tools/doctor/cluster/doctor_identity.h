/* doctor_identity.h - matches the nodes that respond to `holdfast doctor` with the members of the
 * cluster being diagnosed. */
#ifndef TOOLS_DOCTOR_CLUSTER_DOCTOR_IDENTITY_H
#define TOOLS_DOCTOR_CLUSTER_DOCTOR_IDENTITY_H

#include <tools/doctor/cluster/observed_cluster.h>

/* Returns true if the node responds, and belongs to the cluster being diagnosed. */
bool doctor_in_cluster(const struct observed_cluster *cluster, const struct observed_node *node);

/* Returns the responding node that is this cluster's member `id`, or NULL if there is none. */
const struct observed_node *doctor_node_of(const struct observed_cluster *cluster, const char *id);

/* Returns true if some node rejects the member `id` because the member's data directory has been
 * replaced.  The cluster's log records which directory each member has.
 *
 * The result can be true for a member that still responds, because a rejected member runs until a
 * peer notifies it of the rejection. */
bool doctor_directory_was_replaced(const struct observed_cluster *cluster, const char *id);

#endif
