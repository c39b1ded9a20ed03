/* release.h - the node's side of `holdfast recover --running` (directory_release.h).
 *
 * A recovery takes a node out of its cluster for good.  So a node gives up its data directory only
 * if it has had no leader for longer than an election takes.  That protects a node of a working
 * cluster from a mistaken command.  A node that is cut off from the others does give up its
 * directory, so the command also asks the other members (src/tools/old_members.h). */
#ifndef SERVER_RELEASE_H
#define SERVER_RELEASE_H

#include <stdbool.h>

struct process;
struct node_status;

/* Call about once a second while the node runs.  Returns true if the node should shut down, and
 * then call release_wait_and_restart. */
bool release_is_due(struct process *process, const struct node_status *status);

/* Call after the node has been closed.  Waits until the command has ended, and restarts the
 * process.  Returns the exit status if a signal arrives first, or if the restart fails. */
int release_wait_and_restart(const struct process *process);

#endif
