/* startup.h - opens the modules of the server process, from the bottom up.
 *
 * Both functions return the exit status, and print the reason unless that is EXIT_STATUS_OK. */
#ifndef SERVER_STARTUP_H
#define SERVER_STARTUP_H

struct process;

/* Works out the node's identity from the options and the data directory. */
int startup_find_identity(struct process *process);
/* Opens the stores, the peer transport, the node and the client API.  Ends early if
 * process->stopped_early gets set.  The caller closes what is open, also after a failure. */
int startup_open_all(struct process *process);

#endif
