/* files.h - file and directory operations for crash-safe updates.
 *
 * The functions that take `code` run only if it is 0, and set it to errno if they fail; the caller
 * checks once, at the end. */
#ifndef STORAGE_FILES_H
#define STORAGE_FILES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* "<path>/<name>" in ENV_PATH_MAX bytes. 0 or ENAMETOOLONG. */
int files_join(char *out, const char *path, const char *name);

/* Opens "<path>/<name>" with O_CLOEXEC; a new file gets files_mode(0600).  -1 and errno. */
int files_open(const char *path, const char *name, int flags);
bool files_exist(const char *path, const char *name);

/* Whether the group may use the files of the data directory too.  Changes the umask if so. */
void files_share_with_group(bool shared);
/* The mode for a new file (0600) or directory (0700) in the data directory. */
unsigned files_mode(unsigned owner_mode);

void files_make_directory(int *code, const char *path, const char *name);
/* Opens, flushes to disk, closes; a file or a directory ("." for `path` itself). */
void files_sync(int *code, const char *path, const char *name);
void files_move(int *code, const char *path, const char *from, const char *to);
/* A missing file is not an error. */
void files_remove(int *code, const char *path, const char *name);
void files_remove_directory(int *code, const char *path, const char *name);

/* Removes an environment's known files, then its directory. */
void files_remove_environment(int *code, const char *path, const char *name);

/* Closes a file that may have been removed.  Freeing gigabytes at once holds up all flushes on
 * the file system for seconds, so a thread frees a large file in steps, unless space is short. */
void files_close_paced(int fd);
/* Waits until all removed files are freed.  Must be called before reporting a lack of space. */
void files_free_now(void);

/* Frees the blocks that were allocated ahead.  Nothing else may lengthen the file meanwhile. */
void files_free_beyond_length(int fd);

/* Where the disk has the first `size` bytes of a file, which lie in at most two extents. */
struct file_place {
    uint64_t id;    /* changes when they move; 0: not known */
    bool is_shared; /* with another file, or with a snapshot */
};
struct file_place files_locate(int fd, uint64_t size);

/* What removing the file would free: its blocks, without those that a snapshot or reflink shares.
 */
uint64_t files_own_bytes(const char *file);

/* Writes all `size` bytes.  0 or errno. */
int files_write(int fd, const void *data, size_t size, uint64_t offset);
/* files_write for a large file that is written in order.  Waits for the disk after each MiB, so
 * that the log's flushes never queue behind more than that. */
int files_write_paced(int fd, const void *data, size_t size, uint64_t offset);
/* Reads fewer than `size` bytes only at the end of the file. */
int files_read(int fd, void *out, size_t size, uint64_t offset, size_t *got);

/* Whether "<path>/<name>" holds an LMDB data file. */
bool files_has_environment(const char *path, const char *name);

#endif
