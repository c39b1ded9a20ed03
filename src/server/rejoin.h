/* rejoin.h - what a node with --rejoin does once it is removed from its cluster. */
#ifndef SERVER_REJOIN_H
#define SERVER_REJOIN_H

struct process;

/* Call this after a removed node has been closed.  Depending on process->after_removal, it
 * either restarts the process as a new member, or blocks until SIGTERM or SIGINT.  Returns the
 * exit status, unless the restart succeeds. */
int server_after_removal(const struct process *process);

#endif
