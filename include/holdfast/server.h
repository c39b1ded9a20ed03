/* server.h - `holdfast server`, and what the tools that prepare its data directory share with it.
 */
#ifndef HOLDFAST_SERVER_H
#define HOLDFAST_SERVER_H

#include <holdfast/limits.h>
#include <holdfast/node.h>
#include <holdfast/options.h>
#include <holdfast/statemachine.h>

/* Implements `holdfast server`: runs a node until it is stopped.  Returns the program's exit
 * status. */
int server_command(int argc, char **argv);

/* Writes the path of the node's own data directory to `out`: DIR/NAME for --data-dir=DIR
 * --id=NAME. */
void server_data_path(const struct options *options, char *out, size_t size);
/* Computes the initial members of a new cluster from --peers and --raft-addr.  Stores them in
 * `config`, together with the cluster's id and this node's identity.  On failure, returns false
 * with a message in `why` (WHY_MAX bytes). */
bool server_first_members(const struct options *options, struct node_config *config, char *why);

/* Returns which protections these options make mandatory (authentication of clients, TLS between
 * nodes), as bits of enum recorded_protection. */
uint64_t server_protections(const struct options *options);
/* Checks that a node with these options may serve the restored or recovered state `sm`.  If the
 * state comes from a cluster that required authentication, and the options would leave the data
 * unprotected, returns false with a message in `why` (WHY_MAX bytes). */
bool server_check_protections(const struct options *options, const struct statemachine *sm,
                              char *why);

/* ---- advice about the data directory `path`.  The caller frees each command. */

enum { PEER_LIST_MAX = VOTERS_MAX * (ADDRESS_MAX + 1) };

/* Writes the raft addresses of the other members to `out`, separated by commas as --join takes
 * them.  The addresses are read from the data directory `path`, whose files may be damaged.  Writes
 * "" if the node has no other members, and the placeholder "ADDRESS" if the files are
 * unreadable. */
void server_stored_peers(const char *path, char out[PEER_LIST_MAX]);
/* Works like server_stored_peers, but always reads both the log and the state.  So the list also
 * includes a witness (a member without data), and members that only one of the two files names. */
void server_stored_members(const char *path, char out[PEER_LIST_MAX]);
/* Returns a shell command that moves the data in `path` to an unused name such as PATH.old, so that
 * a new node can start in `path`.  The caller frees the command. */
char *server_aside_command(const char *path);
/* Returns a shell command that moves the data directory `path` aside on another machine, where we
 * cannot check which names are unused.  The caller frees the command. */
char *server_remote_aside_command(const char *path);
/* A node refuses to create an empty cluster if it finds what may be its former data nearby.  It
 * ignores directories whose names end in this suffix. */
#define RETIRED_SUFFIX ".retired"
/* Returns a shell command that moves the data in `path` to a name that ends in RETIRED_SUFFIX.
 * Afterwards a node may create an empty cluster in `path`.  The caller frees the command. */
char *server_retire_command(const char *path);
/* Returns the shell command `holdfast TOOL --data-dir DIR --id NAME` for the data directory `path`.
 * The caller frees the command. */
char *server_tool_command(const char *tool, const char *path);

#endif
