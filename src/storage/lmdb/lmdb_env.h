/* lmdb_env.h - opens and measures LMDB environments, always with the same options. */
#ifndef STORAGE_LMDB_LMDB_ENV_H
#define STORAGE_LMDB_LMDB_ENV_H

#include <holdfast/blob.h>
#include <holdfast/err.h>
#include <holdfast/shortage.h>
#include <holdfast/storage.h>

#include <lmdb.h>

/* The named databases of the state: its tables, then the two that long_keys.c shares among them. */
enum { DATABASE_LONG_KEYS = STATE_TABLES, DATABASE_PARTS, STATE_DATABASES };

enum { ENV_DBS_MAX = STATE_DATABASES, ENV_READERS_MAX = 64, ENV_PATH_MAX = 4096 };

/* In addition to LMDB's own codes and errno. */
enum { LMDB_TRUNCATED = -30700 };

/* The only place where LMDB's codes (and errno's, which LMDB returns too) become ours. */
enum err lmdb_err(int code);
bool lmdb_is_disk_full(int code);
/* Why lmdb_err last returned ERR_NO_SPACE on this thread, for a file under `path`.  Must be called
 * before files are removed. */
enum shortage lmdb_shortage(const char *path);

/* Formats `message` (STORAGE_MESSAGE_MAX bytes) and returns `err`. */
enum err storage_fail(char *message, enum err err, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* The same for a code of LMDB or errno: "cannot <what> <path>: <why>; <what to do>". */
enum err storage_fail_code(char *message, int code, const char *what, const char *path);

/* The size of a map that the operator has not chosen. */
uint64_t lmdb_map_default(void);

/* Opens the environment in directory `path`, which must hold one already unless `create`. Full
 * synchronous commits, read transactions not tied to threads. `map_bytes` 0: the default; less if
 * the address space is too small. */
MUST_CHECK enum err lmdb_env_open(const char *path, uint64_t map_bytes, bool create, MDB_env **out,
                                  char *message);
/* The same with further flags, and always with `create`.  Returns LMDB's code. */
int lmdb_open_with(const char *path, unsigned flags, uint64_t map_bytes, MDB_env **out);

/* One attempt at that, for a directory, or with MDB_NOSUBDIR a file.  `map_bytes` 0: as large as
 * the file says. */
int lmdb_try_open(const char *path, unsigned flags, uint64_t map_bytes, MDB_env **out);

const char *lmdb_path(MDB_env *env);
int lmdb_fd(MDB_env *env); /* of the data file */
uint64_t lmdb_map_bytes(MDB_env *env);
uint32_t lmdb_page_bytes(MDB_env *env);

/* Writer thread: clears the slots of dead readers, and refreshes the loop's reader, so that neither
 * pins pages.  0 or LMDB's code. */
int lmdb_release_readers(MDB_env *env);

static inline MDB_val val_of(struct slice slice)
{
    return (MDB_val){ .mv_size = slice.size, .mv_data = (void *)(uintptr_t)slice.data };
}

static inline struct slice slice_of_val(MDB_val val)
{
    return slice_of(val.mv_data, val.mv_size);
}

#endif
