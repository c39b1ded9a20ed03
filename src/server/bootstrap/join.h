/* join.h - asks an existing cluster to admit this node.  The network requests are blocking, and are
 * made before the main event loop starts. */
#ifndef SERVER_BOOTSTRAP_JOIN_H
#define SERVER_BOOTSTRAP_JOIN_H

#include <holdfast/directory_identity.h>
#include <stdbool.h>

struct process;

/* Asks the members in --join, in turn, until one admits this node.  Stores the cluster's id, its
 * initial members and this node's id in process->config.  If the cluster refuses the node for
 * good, returns false with a message in `why` (WHY_MAX bytes). */
bool server_join(struct process *process, char *why);

/* Gets the cluster id for a witness (a voter without data) that is an initial member of a new
 * cluster.  The other members may have been restored from a backup.  Their cluster id then depends
 * on that backup, which the witness does not have.  So this function waits until a node in --peers
 * answers.  It adopts that node's cluster id if the node is founding a cluster with the same
 * members. */
void server_ask_cluster_id(struct process *process);

/* Returns true if the node with this identity has joined an existing cluster, and false if it
 * was one of the cluster's initial members. */
bool server_has_joined(const struct identity *identity);

#endif
