/* former_data.h - keeps a node from creating an empty cluster when its real data is in another
 * directory nearby.
 *
 * A node that finds no data directory creates one.  That is harmless if the node joins a cluster,
 * because it gets the data from there.  But if it creates a new cluster, it serves an empty store,
 * and clients conclude that their keys are gone.
 *
 * The usual causes are an interrupted restore, a directory that was moved aside, a changed --id, or
 * a --data-dir that is one level too high or too low.  All of them leave traces on the disk, so the
 * node looks for those traces first.
 *
 * An operator who wants an empty cluster anyway renames the old directory to end in ".retired".
 * There is no flag to skip the check.  A flag would stay in the configuration, and would still turn
 * the check off the next time that the data goes missing. */
#ifndef SERVER_BOOTSTRAP_FORMER_DATA_H
#define SERVER_BOOTSTRAP_FORMER_DATA_H

#include <base/err.h>
#include <base/error_text.h>
#include <node/node.h>
#include <server/options/options.h>

/* Call before this node creates a new cluster with the members in `config`.  Searches the disk for
 * existing data that the operator may have meant the node to use instead of starting empty.
 * Changes nothing.  Returns OK if it finds no data, ERR_LOCKED if a restore is unfinished and may
 * still be running, and ERR_FOREIGN for any other trace of data.
 *
 * After an error, `why` has a message.  *give_up is then a shell command with which
 * the operator can allow an empty cluster anyway, or NULL if there is no such command.  The caller
 * frees *give_up. */
MUST_CHECK enum err former_data_check(const struct options *options,
                                      const struct node_config *config, struct error_text *why,
                                      char **give_up);

#endif
