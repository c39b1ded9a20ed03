/* server.h - the `holdfast server` command.  Also declares the function that computes a new
 * cluster's initial members, because `holdfast restore` needs it too. */
#ifndef SERVER_SERVER_H
#define SERVER_SERVER_H

#include <base/error_text.h>
#include <node/node.h>
#include <server/options/options.h>

/* Implements `holdfast server`: runs a node until it is stopped.  Returns the program's exit
 * status. */
int server_command(int argc, char **argv);

/* Computes the initial members of a new cluster from --peers and --raft-addr.  Stores them in
 * `config`, together with the cluster's id and this node's identity.  On failure, returns false
 * with a message in `why`. */
bool server_first_members(const struct options *options, struct node_config *config,
                          struct error_text *why);

#endif
