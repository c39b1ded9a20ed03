/* release.h - makes a running node close and unlock ("release") its data directory, so that
 * `holdfast recover --running` can work on the directory (directory_release.h).
 *
 * A recovery takes a node out of its cluster for good, so it must not hit a working cluster by
 * mistake.  The node therefore releases its directory only if it has had no leader for longer than
 * an election takes.  A node that is merely cut off passes that test too.  So `holdfast recover`
 * also asks the other members whether the cluster still works (src/tools/old_members.h). */
#ifndef SERVER_RELEASE_H
#define SERVER_RELEASE_H

#include <stdbool.h>

struct process;
struct node_status;

/* Returns true if `holdfast recover --running` has asked the node to unlock its data directory, and
 * the node has had no leader for several election timeouts.  The caller must then close the node
 * and call release_wait_and_restart.  Call about once a second while the node runs. */
bool release_is_due(struct process *process, const struct node_status *status);

/* Waits until `holdfast recover --running` has finished with the data directory, and then restarts
 * the process.  The node must already be closed.  Returns an exit status only if SIGTERM or SIGINT
 * arrives first, or if the restart fails. */
int release_wait_and_restart(const struct process *process);

#endif
