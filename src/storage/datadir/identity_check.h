/* identity_check.h - checks that a data directory belongs to this node and this cluster. */
#ifndef STORAGE_DATADIR_IDENTITY_CHECK_H
#define STORAGE_DATADIR_IDENTITY_CHECK_H

#include <holdfast/err.h>

struct identity;

/* Compares `identity` with the one stored in the log of the data directory `path`, and fills in
 * identity->incarnation.  Returns ERR_FOREIGN if they differ, with a `message` that names both. */
MUST_CHECK enum err identity_check_log(const char *path, struct identity *identity, char *message);
/* Checks that the state in the data directory `path` has a readable format, and belongs to the same
 * cluster and directory as `identity`.  Returns ERR_CORRUPT if it belongs to another. */
MUST_CHECK enum err identity_check_state(const char *path, const struct identity *identity,
                                         char *message);

#endif
