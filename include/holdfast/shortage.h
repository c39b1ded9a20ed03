/* shortage.h - what has run out when a file cannot be created or grow.
 *
 * "No space left on device" also stands for a lack of inodes, and a quota or a limit can refuse a
 * file on an empty disk.  Each needs another remedy. */
#ifndef HOLDFAST_SHORTAGE_H
#define HOLDFAST_SHORTAGE_H

enum shortage {
    SHORTAGE_BLOCKS, /* the disk is full; also the value if nothing is short */
    SHORTAGE_INODES,
    SHORTAGE_DISK_QUOTA,
    SHORTAGE_FILE_SIZE,
    SHORTAGE_MAP, /* LMDB's */
};

/* The cause of the errno `code`.  `path` need not exist, and is NULL if no file was to be created.
 * Must be called before files are removed, because that frees inodes. */
enum shortage shortage_of(int code, const char *path);
const char *shortage_cause(enum shortage shortage);
const char *shortage_advice(enum shortage shortage);

/* strerror for a failure to create or write `path`. */
const char *shortage_strerror(int code, const char *path);

#endif
