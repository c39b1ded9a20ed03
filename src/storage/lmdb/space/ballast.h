/* ballast.h - manages the ballast, a filler file next to data.mdb that reserves disk space for a
 * store.  On a copy-on-write file system, even overwriting a block needs a new block, so
 * preallocating data.mdb would not reserve any space.
 *
 * `path` is the directory of the store's LMDB environment.  The ballast grows and shrinks in pieces
 * of `piece_bytes`.  Any thread may shrink it.
 *
 * No file descriptor stays open between calls, because an open descriptor would keep the blocks
 * from being freed when the file is removed. */
#ifndef STORAGE_LMDB_SPACE_BALLAST_H
#define STORAGE_LMDB_SPACE_BALLAST_H

#include <stdint.h>

#define BALLAST_FILE "ballast"

/* Creates an empty ballast file, unless it already exists.  Returns 0 or an errno. */
int ballast_create(const char *path);
/* Empties the ballast file if it has holes, which reserve no disk blocks.  That happens, for
 * example, if the data directory was copied with a tool that makes files sparse. */
void ballast_empty_if_sparse(const char *path);
/* Returns the length of the ballast file, or 0 if the file does not exist. */
uint64_t ballast_bytes(const char *path);
/* Grows the ballast file by `piece_bytes`, and creates it if necessary.  Returns 0 or an errno. */
int ballast_grow(const char *path, uint64_t piece_bytes);
/* Shrinks the ballast file to `bytes`, rounded down to a multiple of `piece_bytes`.  Returns the
 * number of bytes released.
 *
 * On a full file system, even truncating a file can fail.  The function then deletes the file and
 * builds it again, and the new file may be smaller than requested. */
uint64_t ballast_shrink(const char *path, uint64_t bytes, uint64_t piece_bytes);

#endif
