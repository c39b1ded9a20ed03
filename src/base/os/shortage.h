/* shortage.h - finds out which resource has run out when a file cannot be created or cannot grow.
 *
 * "No space left on device" can also mean that the file system has no inodes left.  And a quota or
 * a limit on file size can refuse a write on an empty disk.  Each cause has its own remedy, so
 * messages should name the right one. */
#ifndef BASE_OS_SHORTAGE_H
#define BASE_OS_SHORTAGE_H

enum shortage {
    /* The disk is full.  shortage_of also returns this value for errors that are not about
     * space. */
    SHORTAGE_BLOCKS,
    SHORTAGE_INODES,
    SHORTAGE_DISK_QUOTA,
    SHORTAGE_FILE_SIZE,
    SHORTAGE_MAP, /* The data has reached the size of LMDB's memory map. */
};

/* Returns which resource has run out, given the errno value `code`.  `path` is the file that could
 * not be created, or NULL if the failed call was not creating a file.  Call this before removing
 * any files, because removing them would hide a lack of inodes. */
enum shortage shortage_of(int code, const char *path);
const char *shortage_cause(enum shortage shortage);
const char *shortage_advice(enum shortage shortage);

/* Like strerror(code), for a failure to create or write `path`.  If the cause is a lack of inodes,
 * a quota or a limit on file size, the text says so. */
const char *shortage_strerror(int code, const char *path);

#endif
