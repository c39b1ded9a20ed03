/* ballast.h - a file without contents next to data.mdb, which holds a store's spare blocks where
 * the data file cannot: on a file system that needs new blocks to overwrite old ones. */
#ifndef STORAGE_LMDB_BALLAST_H
#define STORAGE_LMDB_BALLAST_H

#include <stdbool.h>
#include <stdint.h>

#define BALLAST_FILE "ballast"

/* Opens the ballast of the environment in `path`.  A descriptor, or -1 and errno. */
int ballast_open(const char *path, bool create);
uint64_t ballast_bytes(int fd);
/* Adds one piece.  0 or errno. */
int ballast_grow(int fd, uint64_t piece_bytes);
/* Releases whole pieces, until at most `bytes` are left.  Returns the bytes that it released. */
uint64_t ballast_shrink(int fd, uint64_t bytes, uint64_t piece_bytes);

#endif
