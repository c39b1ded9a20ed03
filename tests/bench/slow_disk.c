/* slow_disk.c - shows the file IMAGE as FOLDER/disk, where each write and each flush takes longer.
 *
 *     slow_disk IMAGE FOLDER WRITE_US FLUSH_US
 *
 * Under a loop device, it models a disk for any program.  tests/faults/faults.c cannot slow down
 * etcd, because Go does not call libc.  The program ends when FOLDER is unmounted. */
#define FUSE_USE_VERSION 31
#include <errno.h>
#include <fcntl.h>
#include <fuse.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static int image;
static useconds_t write_us, flush_us;

static int result(ssize_t returned)
{
    return returned < 0 ? -errno : (int)returned;
}

static int on_getattr(const char *path, struct stat *status, struct fuse_file_info *file)
{
    int returned = fstat(image, status);
    if (strcmp(path, "/") == 0)
        status->st_mode = S_IFDIR | 0700;
    return result(returned);
}

static int on_read(const char *path, char *bytes, size_t size, off_t offset,
                   struct fuse_file_info *file)
{
    return result(pread(image, bytes, size, offset));
}

static int on_write(const char *path, const char *bytes, size_t size, off_t offset,
                    struct fuse_file_info *file)
{
    if (write_us > 0)
        usleep(write_us);
    return result(pwrite(image, bytes, size, offset));
}

static int on_fsync(const char *path, int is_data_only, struct fuse_file_info *file)
{
    if (flush_us > 0)
        usleep(flush_us);
    return 0;
}

int main(int argc, char **argv)
{
    static const struct fuse_operations operations = {
        .getattr = on_getattr, .read = on_read, .write = on_write, .fsync = on_fsync
    };
    if (argc != 5 || (image = open(argv[1], O_RDWR)) < 0) {
        fputs("usage: slow_disk IMAGE FOLDER WRITE_US FLUSH_US\n", stderr);
        return 2;
    }
    write_us = (useconds_t)atoi(argv[3]);
    flush_us = (useconds_t)atoi(argv[4]);
    char *arguments[] = { argv[0], "-f", "-omax_threads=64,max_idle_threads=64", argv[2], NULL };
    return fuse_main(4, arguments, &operations, NULL);
}
