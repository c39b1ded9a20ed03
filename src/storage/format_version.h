/* format_version.h - decides whether this program may use a log, a state or a backup. */
#ifndef STORAGE_FORMAT_VERSION_H
#define STORAGE_FORMAT_VERSION_H

#include <holdfast/storage.h>

/* `expected` is LOG_FORMAT or STATE_FORMAT.  `format` and `cluster_version` are the rows of `meta`
 * in `path`; "": absent.  ERR_FOREIGN, with advice in `message`, for another format version or a
 * cluster version that is too high. */
MUST_CHECK enum err format_check(const char *path, const char *expected, const char *format,
                                 const char *cluster_version, char *message);

#endif
