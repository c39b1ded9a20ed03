/* env_files.h - works directly on the files of an LMDB environment, bypassing LMDB's API. */
#ifndef STORAGE_LMDB_INTERNALS_ENV_FILES_H
#define STORAGE_LMDB_INTERNALS_ENV_FILES_H

#include <lmdb.h>

/* Creates the file `<path>/<name>` with enough disk blocks to serve as lock.mdb.  LMDB would create
 * a sparse file and write to it through a map, which raises SIGBUS on a full disk.  Does nothing if
 * the file exists.  Returns 0 or an errno. */
int env_files_allocate_lock(const char *path, const char *name);

/* Sets FD_CLOEXEC on every descriptor that this process has for the data file of `env`.  Returns 0
 * or an errno. */
int env_files_close_on_exec(MDB_env *env);

#endif
