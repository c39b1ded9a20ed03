/* identity_check.h - checks that a data directory belongs to this node and this cluster. */
#ifndef STORAGE_DATADIR_IDENTITY_CHECK_H
#define STORAGE_DATADIR_IDENTITY_CHECK_H

#include <base/err.h>
#include <base/error_text.h>

struct identity;

/* Checks that the log of the data directory `path` belongs to the node that `identity` describes.
 * If not, returns ERR_FOREIGN, and `why` shows the stored and the expected value.
 *
 * identity->incarnation is not compared, but filled in from the log. */
MUST_CHECK enum err identity_check_log(const char *path, struct identity *identity,
                                       struct error_text *why);
/* Checks that the state in the data directory `path` has a readable format, and belongs to the same
 * cluster and data directory as `identity`.  Returns ERR_CORRUPT if the state comes from another
 * cluster or directory. */
MUST_CHECK enum err identity_check_state(const char *path, const struct identity *identity,
                                         struct error_text *why);

#endif
