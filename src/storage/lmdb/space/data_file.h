/* data_file.h - measures a store's file, data.mdb: how long it is, and how much disk space it
 * occupies. */
#ifndef STORAGE_LMDB_SPACE_DATA_FILE_H
#define STORAGE_LMDB_SPACE_DATA_FILE_H

#include <lmdb.h>
#include <stdint.h>

/* Disk blocks are allocated and released in increments of this size.  A witness uses smaller
 * increments. */
enum { DATA_FILE_INCREMENT_BYTES = 1024 * 1024 };

struct data_file {
    int fd; /* The descriptor belongs to LMDB, and must not be closed. */
    uint64_t length;
    /* The disk space that the file occupies.  It is more than `length` if blocks are allocated
     * beyond the end, and less if the file has holes. */
    uint64_t block_bytes;
};

/* Measures the file now.  Any thread may call this.  A failure ends the process. */
struct data_file data_file_of(MDB_env *env);

#endif
