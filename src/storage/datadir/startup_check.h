/* startup_check.h - verifies the files of a locked data directory before LMDB opens them. */
#ifndef STORAGE_DATADIR_STARTUP_CHECK_H
#define STORAGE_DATADIR_STARTUP_CHECK_H

#include <holdfast/storage.h>

/* ERR_CORRUPT, with advice in `message`. */
MUST_CHECK enum err startup_check_log(const char *path, enum startup_check check, char *message);
/* True: it is damaged, and `damage` (STORAGE_MESSAGE_MAX) says how. */
bool startup_check_state(const char *path, enum startup_check check, char *damage);

#endif
