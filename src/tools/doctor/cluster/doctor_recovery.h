/* doctor_recovery.h - chooses the node on which doctor advises running `holdfast recover`. */
#ifndef TOOLS_DOCTOR_CLUSTER_DOCTOR_RECOVERY_H
#define TOOLS_DOCTOR_CLUSTER_DOCTOR_RECOVERY_H

#include <raft/raft.h>
#include <tools/doctor/cluster/observed_cluster.h>
#include <tools/doctor/data_end.h>

/* Returns true if a node whose log ends at `a` is a better choice for recovery than a node whose
 * log ends at `b`.  `a_key` and `b_key` are the nodes' ids or addresses.  If the logs end at the
 * same position, the node with the lower key wins, so that every run of doctor picks the same
 * node. */
bool doctor_is_better_to_recover(struct raft_position a, const char *a_key, struct raft_position b,
                                 const char *b_key);

/* Returns the node with the most recent log among the cluster's responding nodes.  Witnesses and
 * nodes with damaged data are ignored.  Returns NULL if no node qualifies. */
const struct observed_node *doctor_node_to_recover(const struct observed_cluster *cluster);

enum { BACKUP_ADVICE_MAX = 400 };
/* Writes the advice that must go with every recovery of a node: to restore the continuous backup if
 * it is known to end later, at `backup_end`, and otherwise how to compare the two. */
void doctor_advise_on_backup(const struct data_end *survivor, struct raft_position backup_end,
                             char out[BACKUP_ADVICE_MAX]);
/* Does the same for a running node. */
void doctor_advise_on_node(const struct observed_cluster *cluster, const struct observed_node *node,
                           char out[BACKUP_ADVICE_MAX]);

#endif
