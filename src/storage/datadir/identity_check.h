/* identity_check.h - checks that a data directory belongs to this node and this cluster. */
#ifndef STORAGE_DATADIR_IDENTITY_CHECK_H
#define STORAGE_DATADIR_IDENTITY_CHECK_H

#include <holdfast/storage.h>

/* Compares the identity in the log in `path` with `identity` and fills in its incarnation.
 * ERR_FOREIGN if they differ, with a message that names both sides. */
MUST_CHECK enum err identity_check_log(const char *path, struct identity *identity, char *message);
/* Checks that the state belongs to that log. */
MUST_CHECK enum err identity_check_state(const char *path, const struct identity *identity,
                                         char *message);

#endif
