/* server.h - `holdfast server`, and what the tools that prepare its data directory share with it.
 */
#ifndef HOLDFAST_SERVER_H
#define HOLDFAST_SERVER_H

#include <holdfast/limits.h>
#include <holdfast/node.h>
#include <holdfast/options.h>
#include <holdfast/statemachine.h>

/* Runs a node until it is stopped; returns the exit status of the program. */
int server_command(int argc, char **argv);

/* The node's own directory. */
void server_data_path(const struct options *options, char *out, size_t size);
/* Fills in the first members of a new cluster (--peers), and this node's identity as one of them.
 * False with a message in `why` (WHY_MAX bytes). */
bool server_first_members(const struct options *options, struct node_config *config, char *why);

/* The protections that these options require of clients and peers (enum recorded_protection). */
uint64_t server_protections(const struct options *options);
/* Whether a node with these options may serve a state that was restored or recovered.  False with
 * a message in `why`: it lacks a protection that the state's former node required. */
bool server_check_protections(const struct options *options, const struct statemachine *sm,
                              char *why);

/* ---- advice about the data directory `path`.  The caller frees each command. */

enum { PEER_LIST_MAX = VOTERS_MAX * (ADDRESS_MAX + 1) };

/* A value for --join, from files that may be damaged.  "": the node has no other members;
 * "ADDRESS": the files do not say. */
void server_stored_peers(const char *path, char out[PEER_LIST_MAX]);
/* The same with the witness, and with members that only one of the files lists. */
void server_stored_members(const char *path, char out[PEER_LIST_MAX]);
/* A shell command that makes way for a new node, and keeps the data. */
char *server_aside_command(const char *path);
/* The same for a directory on another machine, which cannot be examined from here. */
char *server_remote_aside_command(const char *path);
/* Like server_aside_command, but the new node may also create an empty cluster: the data gets a
 * name that ends in RETIRED_SUFFIX, which the search for former data skips. */
#define RETIRED_SUFFIX ".retired"
char *server_retire_command(const char *path);
/* `holdfast TOOL`, with the flags that name the directory. */
char *server_tool_command(const char *tool, const char *path);

#endif
