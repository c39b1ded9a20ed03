/* lmdb_version_check.h - refuses an LMDB library, or a data file, whose layout this program does
 * not know. */
#ifndef HOLDFAST_LMDB_VERSION_CHECK_H
#define HOLDFAST_LMDB_VERSION_CHECK_H

#include <holdfast/err.h>

/* These functions check that this program knows the version of the LMDB library, and the version
 * that wrote one data file or both files of a data directory.  If not, they return ERR_FOREIGN with
 * advice in `message`.  Call them before any check for damage, to which such a file would look
 * damaged.  A file that cannot be opened passes, but a failed read is ERR_IO. */
MUST_CHECK enum err lmdb_version_check_file(const char *file, char *message);
MUST_CHECK enum err lmdb_version_check_directory(const char *path, char *message);

#endif
