/* rejoin.h - what a node with --rejoin does once it is removed from its cluster. */
#ifndef SERVER_BOOTSTRAP_REJOIN_H
#define SERVER_BOOTSTRAP_REJOIN_H

#include <base/err.h>
#include <base/error_text.h>

struct node_status;
struct process;

/* Call this when the running node learns of its removal.  Sets process->after_stop. */
void server_note_removal(struct process *process);
/* Call this after a removed node has been closed.  Either restarts the process as a new member, or
 * blocks until SIGTERM or SIGINT.  Returns the exit status, unless the restart succeeds. */
int server_after_removal(const struct process *process);

/* Completes the move of a removed member's data, if a crash has interrupted it.  Call this before
 * reading the data directory `path`. */
MUST_CHECK enum err server_finish_moving_aside(const char *path, struct error_text *why);
/* Call this when a node with --rejoin starts without data.  If it has moved the data of a removed
 * member aside, changes the options so that the node joins that member's cluster. */
void server_prepare_rejoin(struct process *process);

/* Deletes the old data directories that this node moved aside when it rejoined the cluster.  Does
 * nothing until the node has its role and has caught up.  Call about once a second while a node
 * with --rejoin runs. */
void server_sweep_old_directories(struct process *process, const struct node_status *status);

#endif
