/* log_rewrite.h - replaces the file of the log by a compacted copy.  Log writer's thread. */
#ifndef STORAGE_LMDB_LOG_REWRITE_H
#define STORAGE_LMDB_LOG_REWRITE_H

#include "lmdb_env.h"

/* `env`, in the directory `path`, has no write transaction.  After OK it must not be written again:
 * it still reads the old file, and the caller opens `path` anew.  After an error nothing has
 * changed. */
MUST_CHECK enum err log_rewrite(MDB_env *env, const char *path, uint64_t used_bytes,
                                enum shortage *shortage);
/* At startup: removes the copy that a crash has left.  0 or errno. */
int log_rewrite_clean_up(const char *path);

#endif
