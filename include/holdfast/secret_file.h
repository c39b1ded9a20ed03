/* secret_file.h - files with keys and tokens, which only their owner may read; and atomic file
 * writes. */
#ifndef HOLDFAST_SECRET_FILE_H
#define HOLDFAST_SECRET_FILE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdio.h>

/* Reads a whole file of at most `max` bytes and appends a NUL; `out` holds max + 1 bytes.  False
 * with a message in `why` (WHY_MAX bytes), also for a file that others may read. */
bool secret_file_read(const char *path, size_t max, char *out, size_t *size, char *why);
/* A lenient version for nodes: removes other users' access to the file, and only warns if the group
 * may read it.  Still refuses a file that others may write. */
bool secret_file_protect_and_read(const char *path, size_t max, char *out, size_t *size, char *why);

/* True if `path` is a regular file, or nothing.  No command replaces anything else: a device such
 * as /dev/null would be lost to the whole machine, and the target of a symbolic link would keep its
 * old contents.  False with a message in `why` (WHY_MAX bytes). */
bool file_is_replaceable(const char *path, char *why);

/* Writes a file atomically: it is synced before it gets its name.  `mode` ignores the umask.  An
 * existing regular file is replaced if `replace`, else left alone: false, with a message in `why`
 * (WHY_MAX bytes). */
bool file_write_whole(const char *path, const void *data, size_t size, unsigned mode, bool replace,
                      char *why);
/* Flushes the directory that the file is in.  0 or errno. */
int file_sync_directory(const char *path);

/* Call before printing a secret: if the output is redirected to a file, makes it readable only by
 * its owner. */
void secret_output(FILE *out);

#endif
