/* disk_size.h - how much space a file system has for the files of the data directory. */
#ifndef STORAGE_DISK_SIZE_H
#define STORAGE_DISK_SIZE_H

#include <stdbool.h>
#include <stdint.h>

struct disk_size {
    /* 0 and UINT64_MAX if they are unknown, or if the file system has no limit, as ramfs. */
    uint64_t total_bytes, free_bytes;
    /* The numbers are those of a quota, which leaves less free than the file system has. */
    bool is_quota;
};

/* For the file system of an open file, and for that of a directory.  Any thread. */
struct disk_size disk_size_of(int fd);
struct disk_size disk_size_at(const char *path);

#endif
