/* join.h - asks an existing cluster to admit this node.  The functions that ask block, and run
 * before the main event loop does. */
#ifndef SERVER_BOOTSTRAP_JOIN_H
#define SERVER_BOOTSTRAP_JOIN_H

#include <holdfast/directory_identity.h>
#include <stdbool.h>

struct process;

/* Asks the members in --join, in turn, until one admits this node.  Stores the cluster's id, its
 * initial members and this node's id in process->config.  If the cluster refuses the node for
 * good, returns false with a message in `why` (WHY_MAX bytes). */
bool server_join(struct process *process, char *why);

/* For a new witness (a voter without data) with --peers: waits until one of the peers answers,
 * and adopts its cluster id.  The witness cannot compute that id itself, because the id of a
 * restored cluster depends on the backup. */
void server_ask_cluster_id(struct process *process);

/* Returns true if the node with this identity has joined an existing cluster, and false if it
 * was one of the cluster's initial members. */
bool server_has_joined(const struct identity *identity);

#endif
