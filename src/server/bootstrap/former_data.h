/* former_data.h - keeps a node from creating an empty cluster next to data that it was meant to
 * use.
 *
 * A node without a data directory creates one.  If it joins a cluster, it gets the data from there.
 * If it creates a new cluster, it serves an empty store, and clients take that for the truth.  The
 * usual causes leave traces on the disk: a restore that was interrupted, a directory that was moved
 * aside, a changed --id, or a --data-dir that is one level off.  So the node looks for those first.
 *
 * An operator who wants an empty cluster anyway renames the old directory to end in ".retired".
 * Unlike a flag, which would stay in the configuration, that does not also excuse the next loss. */
#ifndef SERVER_BOOTSTRAP_FORMER_DATA_H
#define SERVER_BOOTSTRAP_FORMER_DATA_H

#include <holdfast/err.h>
#include <holdfast/node.h>
#include <holdfast/options.h>

/* For a node that is about to create its data directory as one of the first members in `config`.
 * Changes nothing.  ERR_FOREIGN: something suggests data; ERR_LOCKED: a restore is unfinished, and
 * may still be running.  An error comes with a message in `why` (WHY_MAX bytes).  `*give_up`
 * then is the shell command that allows an empty cluster, which the caller frees, or NULL. */
MUST_CHECK enum err former_data_check(const struct options *options,
                                      const struct node_config *config, char *why, char **give_up);

#endif
