/* startup_check.h - verifies the files of a data directory, after the node has locked the directory
 * and before LMDB opens the files. */
#ifndef STORAGE_DATADIR_STARTUP_CHECK_H
#define STORAGE_DATADIR_STARTUP_CHECK_H

#include <base/err.h>
#include <base/error_text.h>
#include <storage/datadir/data_directory.h>

/* Verifies the log as far as `check` asks.  Returns ERR_CORRUPT, with advice in `why`, if the
 * log is damaged. */
MUST_CHECK enum err startup_check_log(const char *path, enum startup_check check,
                                      struct error_text *why);
/* Verifies the state, unless `check` is CHECK_NONE.  Returns true if it is damaged, and then
 * describes the damage in `damage`. */
bool startup_check_state(const char *path, enum startup_check check, struct error_text *damage);

#endif
