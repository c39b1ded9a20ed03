/* format_version.h - decides whether this program may use a log, a state or a backup. */
#ifndef STORAGE_FORMAT_VERSION_H
#define STORAGE_FORMAT_VERSION_H

#include <base/err.h>
#include <base/error_text.h>

#define NEWER_FORMAT_ADVICE                                                                     \
    "use the version of the program that wrote it, or a later one; this shows what a program " \
    "reads: holdfast version"

/* Returns true if this program can read a file of the given `format`, which is the text of the row
 * "format" in the file's `meta` table.  `expected` is LOG_FORMAT or STATE_FORMAT, and says which
 * kind of file it must be. */
bool format_is_readable(const char *expected, const char *format);
/* Checks the `meta` rows `format` and `cluster_version` of the file `path`.  Pass "" for an absent
 * row.  Returns ERR_FOREIGN, with advice in `why`, if this program cannot read the format or
 * does not support the cluster version. */
MUST_CHECK enum err format_check(const char *path, const char *expected, const char *format,
                                 const char *cluster_version, struct error_text *why);

#endif
