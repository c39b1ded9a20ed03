/* joint_consensus.h - how a leader changes the cluster's configuration (paper §6). */
#ifndef RAFT_JOINT_CONSENSUS_H
#define RAFT_JOINT_CONSENSUS_H

#include <raft/raft.h>

/* Handles the event RAFT_CHANGE: starts the change to the members `wanted` by appending a
 * configuration entry.  raft.h lists the possible results. */
enum raft_status on_change(struct raft *r, const struct raft_members *wanted);

/* Appends the first entry of a new cluster, which is its configuration.  The first leader calls
 * this instead of appending a no-op. */
void change_bootstrap(struct raft *r);

/* Continues a configuration change after the leader's commit index has risen.  Appends the final
 * configuration once the joint one is committed, and steps down if the leader is no longer a
 * voter. */
void change_advance(struct raft *r);

#endif
