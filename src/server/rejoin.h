/* rejoin.h - what a node with --rejoin does once it is removed from its cluster. */
#ifndef SERVER_REJOIN_H
#define SERVER_REJOIN_H

struct node_status;
struct process;

/* Call this after the node has been removed from its cluster and has been closed.  Depending on
 * process->after_stop, this function either restarts the process as a new member, or blocks
 * until SIGTERM or SIGINT.  Returns the exit status.  It does not return if the restart
 * succeeds. */
int server_after_removal(const struct process *process);

/* Deletes the old data directories that this node moved aside when it rejoined the cluster.  Does
 * nothing until the node is a voter and has caught up.  Call about once a second while a node with
 * --rejoin runs. */
void server_sweep_old_directories(struct process *process, const struct node_status *status);

#endif
