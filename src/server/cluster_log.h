/* cluster_log.h - logs how the cluster is doing, and reports to systemd whether the node can
 * serve.  Use it only on the event loop's thread. */
#ifndef SERVER_CLUSTER_LOG_H
#define SERVER_CLUSTER_LOG_H

#include <peer/peer.h>

struct cluster_log;
struct process;

/* Creates a cluster_log, which logs changes in the status of `process->node`, and starts the timer
 * that polls that status.  The node must already exist. */
struct cluster_log *cluster_log_start(struct process *process);
/* Returns the callbacks to pass to transport_start.  They forward every event to the node.  If a
 * peer refuses this node, they also store that peer's id in process->refused_by. */
struct network_events cluster_log_events(struct cluster_log *log);
/* Frees `log`, which may be NULL.  Free the transport first, because its callbacks use `log`. */
void cluster_log_free(struct cluster_log *log);

#endif
