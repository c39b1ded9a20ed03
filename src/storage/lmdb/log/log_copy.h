/* log_copy.h - defragments the log, by replacing its file with a packed copy. */
#ifndef STORAGE_LMDB_LOG_LOG_COPY_H
#define STORAGE_LMDB_LOG_LOG_COPY_H

#include <base/err.h>
#include <base/os/shortage.h>

#include <lmdb.h>
#include <stdint.h>

/* Replaces the log in the directory `path`.  On success, `env` still reads the old file, and must
 * not be written again.  On error, nothing has changed. */
MUST_CHECK enum err log_copy_replace(MDB_env *env, const char *path, uint64_t used_bytes,
                                     enum shortage *shortage);
/* Removes a copy of the log that a failure or a crash has left behind.  Returns 0 or an errno. */
int log_copy_remove(const char *path);

#endif
