/* format_version.h - decides whether this program may use a log, a state or a backup. */
#ifndef STORAGE_FORMAT_VERSION_H
#define STORAGE_FORMAT_VERSION_H

#include <holdfast/err.h>

#define NEWER_FORMAT_ADVICE                                                                     \
    "use the version of the program that wrote it, or a later one; this shows what a program " \
    "reads: holdfast version"

/* `expected` is LOG_FORMAT or STATE_FORMAT, and stands for all versions of that file that this
 * program reads. */
bool format_is_readable(const char *expected, const char *format);
/* `format` and `cluster_version` are the rows of `meta`
 * in `path`; "": absent.  ERR_FOREIGN, with advice in `message`, for an unreadable format or a
 * cluster version that this program does not support. */
MUST_CHECK enum err format_check(const char *path, const char *expected, const char *format,
                                 const char *cluster_version, char *message);

#endif
