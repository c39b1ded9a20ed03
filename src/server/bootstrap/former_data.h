/* former_data.h - keeps a node from creating an empty cluster next to data that it was meant to
 * use.
 *
 * A node without a data directory creates one.  If it joins a cluster, it gets the data from there.
 * But if it creates a new cluster, it serves an empty store, and clients conclude that their keys
 * are gone.  The usual causes leave traces on the disk: an interrupted restore, a directory that
 * was moved aside, a changed --id, or a --data-dir that is one level off.  So the node looks for
 * such traces first.
 *
 * An operator who wants an empty cluster anyway renames the old directory to end in ".retired".  We
 * offer no flag for this, because a flag would stay in the configuration, and would also turn off
 * the check after the next loss of data. */
#ifndef SERVER_BOOTSTRAP_FORMER_DATA_H
#define SERVER_BOOTSTRAP_FORMER_DATA_H

#include <holdfast/err.h>
#include <holdfast/node.h>
#include <holdfast/options.h>

/* Call before a node creates a new cluster with the members in `config`.  Searches the disk for
 * earlier data that the node may have been meant to use, and changes nothing.  Returns OK if there
 * is none, ERR_LOCKED if a restore is unfinished and may still be running, and ERR_FOREIGN for any
 * other trace of data.
 *
 * After an error, `why` (WHY_MAX bytes) has a message.  *give_up is then a shell command with which
 * the operator can allow an empty cluster anyway, or NULL if there is no such command.  The caller
 * frees *give_up. */
MUST_CHECK enum err former_data_check(const struct options *options,
                                      const struct node_config *config, char *why, char **give_up);

#endif
