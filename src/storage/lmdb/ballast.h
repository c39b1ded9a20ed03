/* ballast.h - a file without useful contents next to data.mdb.  It holds a store's spare blocks on
 * a file system that needs new blocks to overwrite old ones, where the data file cannot hold them.
 *
 * `path` is the directory of the store's LMDB environment.  The ballast grows and shrinks in pieces
 * of `piece_bytes`.  No descriptor stays open between calls, because removing the file must free
 * its blocks.  Any thread may shrink the ballast. */
#ifndef STORAGE_LMDB_BALLAST_H
#define STORAGE_LMDB_BALLAST_H

#include <stdint.h>

#define BALLAST_FILE "ballast"

/* Creates an empty ballast unless one exists.  Returns 0 or an errno. */
int ballast_create(const char *path);
/* Empties a ballast that has fewer blocks than its length says, as after a sparse copy. */
void ballast_empty_if_sparse(const char *path);
/* The length of the ballast; 0 if the file does not exist. */
uint64_t ballast_bytes(const char *path);
/* Adds one piece, and creates the file if necessary.  Returns 0 or an errno. */
int ballast_grow(const char *path, uint64_t piece_bytes);
/* Releases whole pieces, until at most `bytes` are left.  If the file system is too full to shorten
 * a file, more may be released.  Returns the number of bytes released. */
uint64_t ballast_shrink(const char *path, uint64_t bytes, uint64_t piece_bytes);

#endif
