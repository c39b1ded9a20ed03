/* lmdb_version_check.h - refuses an LMDB library, or a data file, whose layout this program does
 * not know. */
#ifndef STORAGE_LMDB_VERSION_CHECK_H
#define STORAGE_LMDB_VERSION_CHECK_H

#include <base/err.h>
#include <base/error_text.h>

/* These functions check that this program supports both the LMDB library that it runs with, and the
 * version of LMDB that wrote the data.  lmdb_version_check_file checks one data file.
 * lmdb_version_check_directory checks the log's file and the state's file in a data directory.
 *
 * An unsupported version gives ERR_FOREIGN, with advice in `why`.  A failed read gives ERR_IO.
 * A file that cannot be opened gives OK.  Call these functions before any check for damage, because
 * a file of an unsupported version would look damaged. */
MUST_CHECK enum err lmdb_version_check_file(const char *file, struct error_text *why);
MUST_CHECK enum err lmdb_version_check_directory(const char *path, struct error_text *why);

#endif
