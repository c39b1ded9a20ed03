/* doctor_recovery.h - chooses the node on which doctor advises running `holdfast recover`. */
#ifndef TOOLS_DOCTOR_DOCTOR_RECOVERY_H
#define TOOLS_DOCTOR_DOCTOR_RECOVERY_H

#include "observed_cluster.h"

#include <holdfast/raft.h>

/* Returns true if a node whose log ends at `a` is a better one to recover than a node whose log
 * ends at `b`.  For equal logs, the lower of the texts `a_key` and `b_key` wins, so that every run
 * of doctor names the same node.  Pass the nodes' ids or addresses as those texts. */
bool doctor_is_better_to_recover(struct raft_position a, const char *a_key, struct raft_position b,
                                 const char *b_key);

/* Returns the responding node of the cluster that has the most recent log.  It ignores witnesses
 * and nodes with damaged data, and returns NULL if no other node is left. */
const struct observed_node *doctor_node_to_recover(const struct observed_cluster *cluster);

#endif
