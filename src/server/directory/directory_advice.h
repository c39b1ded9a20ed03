/* directory_advice.h - builds shell commands for an operator whose node cannot use its data
 * directory.  The server and the tools put these commands into their messages.  No command
 * deletes data. */
#ifndef SERVER_DIRECTORY_DIRECTORY_ADVICE_H
#define SERVER_DIRECTORY_DIRECTORY_ADVICE_H

#include <base/limits.h>
#include <server/options/options.h>

#include <stdio.h>

/* The buffer sizes for the path of a data directory, and for that path with a suffix such as
 * ".old2". */
enum { DATA_PATH_MAX = OPTION_PATH_MAX + NODE_NAME_MAX + 2, ASIDE_PATH_MAX = DATA_PATH_MAX + 32 };

/* Writes the path of the node's own data directory to `out`: DIR/NAME for --data-dir=DIR
 * --id=NAME. */
void server_data_path(const struct options *options, char *out, size_t size);

enum { PEER_LIST_MAX = MEMBERS_MAX * (ADDRESS_MAX + 1) };

/* Writes the raft addresses of the other members to `out`, separated by commas as --join takes
 * them.  The list may omit witnesses.  The addresses are read from the data directory `path`, whose
 * files may be damaged.  Writes "" if the node has no other members, and the placeholder "ADDRESS"
 * if the files are unreadable. */
void server_stored_peers(const char *path, char out[PEER_LIST_MAX]);
/* Like server_stored_peers, but also lists the witnesses.  They are named in the state's file but
 * not in the log's, so this function always reads both files. */
void server_stored_members(const char *path, char out[PEER_LIST_MAX]);
/* Returns a shell command that moves the data in `path` to an unused name such as PATH.old, so that
 * a new node can start in `path`.  The caller frees the command. */
char *server_aside_command(const char *path);
/* Returns a shell command that renames the data directory `path` on another machine.  This process
 * cannot check which names are unused on that machine, so the new name is PATH.old followed by the
 * current Unix time.  The caller frees the command. */
char *server_remote_aside_command(const char *path);
/* A node refuses to create an empty cluster if it finds its former data nearby, for example in a
 * sibling of its data directory.  The operator gives up such data by adding this suffix to the name
 * of the directory with the former data.  The node then ignores that directory. */
#define RETIRED_SUFFIX ".retired"
/* Returns a shell command that renames `path` to a name that ends in RETIRED_SUFFIX.  If `path`
 * cannot be renamed, the command moves the data into a subdirectory with such a name.  The caller
 * frees the command. */
char *server_retire_command(const char *path);
/* Returns the shell command that runs `tool` on the data directory `path`.  For the path /data/n1,
 * that is `holdfast TOOL --data-dir /data --id n1`.  The caller frees the command. */
char *server_tool_command(const char *tool, const char *path);

#endif
