/* server.h - `holdfast server`, and what the tools that prepare its data directory share with it.
 */
#ifndef HOLDFAST_SERVER_H
#define HOLDFAST_SERVER_H

#include <holdfast/node.h>
#include <holdfast/options.h>

/* Runs a node until it is stopped; returns the exit status of the program. */
int server_command(int argc, char **argv);

/* The node's own directory. */
void server_data_path(const struct options *options, char *out, size_t size);
/* Fills in the first members of a new cluster (--peers), and this node's identity as one of them.
 * False with a message in `why` (WHY_MAX bytes). */
bool server_first_members(const struct options *options, struct node_config *config, char *why);

#endif
