/* lmdb_version_check.h - refuses an LMDB library, or a data file, whose layout this program does
 * not know. */
#ifndef HOLDFAST_LMDB_VERSION_CHECK_H
#define HOLDFAST_LMDB_VERSION_CHECK_H

#include <holdfast/err.h>

/* These functions check that this program supports the version of the LMDB library, and the LMDB
 * version that wrote the data.  The first checks one data file, and the second checks both files of
 * a data directory.
 *
 * An unsupported version gives ERR_FOREIGN, with advice in `message`.  A failed read gives ERR_IO,
 * but a file that cannot be opened passes.  Call these functions before any check for damage,
 * because a file of an unsupported version would look damaged. */
MUST_CHECK enum err lmdb_version_check_file(const char *file, char *message);
MUST_CHECK enum err lmdb_version_check_directory(const char *path, char *message);

#endif
