/* lmdb_env.h - opens and measures LMDB environments, always with the same options. */
#ifndef STORAGE_LMDB_LMDB_ENV_H
#define STORAGE_LMDB_LMDB_ENV_H

#include <base/err.h>
#include <base/error_text.h>
#include <base/os/shortage.h>
#include <base/slice.h>
#include <storage/state_store.h>

#include <lmdb.h>

/* The state's environment has one LMDB database for each table, and two more that all tables share:
 * one for long keys, and one for the parts of large values. */
enum { DATABASE_LONG_KEYS = STATE_TABLES, DATABASE_PARTS, STATE_DATABASES };

enum { ENV_DBS_MAX = STATE_DATABASES, ENV_READERS_MAX = 64, ENV_PATH_MAX = 4096 };

/* Our own error code for a data file that lacks pages at its end.  It collides neither with LMDB's
 * codes nor with an errno. */
enum { LMDB_TRUNCATED = -30700 };

/* Translates a code of LMDB, which may also be an errno, into an `enum err`. */
enum err lmdb_err(int code);
bool lmdb_is_disk_full(int code);
/* Returns which resource had run out when lmdb_err last returned ERR_NO_SPACE on this thread.  The
 * function looks at the free blocks and inodes that the file system of `path` has now.  So call it
 * before removing any files there, which could change the answer. */
enum shortage lmdb_shortage(const char *path);

/* Formats `why`, and returns `err`. */
enum err storage_fail(struct error_text *why, enum err err, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* Converts `code`, an LMDB error code or an errno, to an `enum err`.  Also sets `why` to
 * "cannot <what> <path>: <reason>; <advice>". */
enum err storage_fail_code(struct error_text *why, int code, const char *what, const char *path);

/* Returns the default size of LMDB's memory map, which applies unless the operator sets a size. */
uint64_t lmdb_map_default(void);

/* Opens the LMDB environment in the directory `path`, which must exist unless `create` is true.
 * Commits are synchronous, and read transactions are not tied to threads.  If `map_bytes` is
 * 0, the map has the default size, or less if the address space is too small. */
MUST_CHECK enum err lmdb_env_open(const char *path, uint64_t map_bytes, bool create, MDB_env **out,
                                  struct error_text *why);
/* Opens or creates an environment as lmdb_env_open does, but with further `flags` for mdb_env_open.
 * Returns 0 or LMDB's error code. */
int lmdb_open_with(const char *path, unsigned flags, uint64_t map_bytes, MDB_env **out);

/* Opens an environment with exactly this map size, and does not retry with a smaller one.  If
 * `map_bytes` is 0, LMDB uses the size that the file records.  With MDB_NOSUBDIR, `path` is the
 * data file itself.  Returns 0 or LMDB's error code. */
int lmdb_try_open(const char *path, unsigned flags, uint64_t map_bytes, MDB_env **out);

const char *lmdb_path(MDB_env *env);
int lmdb_fd(MDB_env *env); /* Returns LMDB's descriptor of the data file. */
uint64_t lmdb_map_bytes(MDB_env *env);
uint32_t lmdb_page_bytes(MDB_env *env);

/* Lets LMDB reuse pages that are pinned by readers that no longer need them.  Clears the reader
 * slots of dead processes, and gives the event loop a read transaction that sees the latest commit.
 * Call this only on the writer thread, which manages the loop's read transactions.  Returns 0 or
 * LMDB's error code. */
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
