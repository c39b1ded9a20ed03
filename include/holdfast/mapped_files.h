/* mapped_files.h - reading mapped files in which pages may be missing.
 *
 * A page past the end of a file, or on a bad sector, raises SIGBUS in the thread that reads it. */
#ifndef HOLDFAST_MAPPED_FILES_H
#define HOLDFAST_MAPPED_FILES_H

#include <stdbool.h>

/* From now on reading such a page exits with a message and EXIT_STATUS_CORRUPT (the file was
 * truncated) or EXIT_STATUS_IO, not with SIGBUS.  Main thread, at start. */
void mapped_files_watch(void);

/* Writing to a page raises the same signal if the disk has no block for it.  `retry` then runs in
 * that thread, and may wait.  True: the write is repeated. */
typedef bool mapped_retry_fn(const char *path);
void mapped_files_on_failed_write(mapped_retry_fn *retry);

typedef void mapped_read_fn(void *arg);

/* Calls `read`.  False: it was aborted at an unreadable page.  It must hold no lock and must not
 * write. */
bool mapped_files_try(mapped_read_fn *read, void *arg);

#endif
