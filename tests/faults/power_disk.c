/* power_disk.c - shows the file IMAGE as FOLDER/disk, a disk with a cache that a power cut empties.
 *
 *     power_disk IMAGE FOLDER SEED
 *
 * Under a loop device, it tests a real file system, which faults.c only imitates.  To cut the
 * power, set the disk's attribute user.power to the number of writes and flushes that still
 * succeed.  A random part of the unflushed blocks then gets its old contents back, and all further
 * requests fail.  The program ends when FOLDER is unmounted. */
#define FUSE_USE_VERSION 31
#include <err.h>
#include <errno.h>
#include <fcntl.h>
#include <fuse.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/prctl.h>
#include <unistd.h>

enum { BLOCK_BYTES = 4096 };

/* What an unflushed write has replaced in one block. */
struct old_block {
    struct old_block *earlier;
    off_t offset;
    size_t size;
    char bytes[BLOCK_BYTES];
};

static int image;
static struct old_block *unflushed; /* The newest comes first. */
static long requests_left = -1;     /* Negative while no cut is planned. */
static bool is_off;

static void remember(off_t offset, size_t size)
{
    struct old_block *block = malloc(sizeof *block);
    if (block == NULL)
        err(1, "malloc");
    *block = (struct old_block){ .earlier = unflushed, .offset = offset, .size = size };
    if (pread(image, block->bytes, size, offset) != (ssize_t)size)
        err(1, "cannot read the image");
    unflushed = block;
}

static void empty_cache(double lost_share)
{
    while (unflushed != NULL) {
        struct old_block *block = unflushed;
        if (drand48() < lost_share &&
            pwrite(image, block->bytes, block->size, block->offset) != (ssize_t)block->size)
            err(1, "cannot write the image");
        unflushed = block->earlier;
        free(block);
    }
}

static void cut_power(void)
{
    empty_cache(drand48());
    is_off = true;
}

/* Counts a write or a flush, and returns false if it comes too late. */
static bool has_power(void)
{
    if (requests_left-- == 0)
        cut_power();
    return !is_off;
}

static int on_getattr(const char *path, struct stat *status, struct fuse_file_info *)
{
    if (fstat(image, status) != 0)
        return -errno;
    if (strcmp(path, "/") == 0)
        status->st_mode = S_IFDIR | 0700;
    return 0;
}

static int on_read(const char *, char *bytes, size_t size, off_t offset, struct fuse_file_info *)
{
    ssize_t got = is_off ? -1 : pread(image, bytes, size, offset);
    return got < 0 ? -EIO : (int)got;
}

static int on_write(const char *, const char *bytes, size_t size, off_t offset,
                    struct fuse_file_info *)
{
    if (!has_power())
        return -EIO;
    for (off_t at = offset, end = offset + (off_t)size, next; at < end; at = next) {
        next = MIN(end, roundup(at + 1, BLOCK_BYTES));
        remember(at, (size_t)(next - at));
    }
    return pwrite(image, bytes, size, offset) == (ssize_t)size ? (int)size : -EIO;
}

static int on_fsync(const char *, int, struct fuse_file_info *)
{
    if (!has_power())
        return -EIO;
    empty_cache(0);
    return 0;
}

/* Fails once the power is off, which is how a test learns of the cut. */
static int on_statfs(const char *, struct statvfs *)
{
    return is_off ? -EIO : 0;
}

static int on_setxattr(const char *, const char *name, const char *value, size_t size, int)
{
    char text[24];
    if (strcmp(name, "user.power") != 0)
        return -ENOTSUP;
    snprintf(text, sizeof text, "%.*s", (int)size, value);
    requests_left = strtol(text, NULL, 10);
    if (requests_left == 0)
        cut_power();
    return 0;
}

int main(int argc, char **argv)
{
    static const struct fuse_operations operations = { .getattr = on_getattr,
                                                       .read = on_read,
                                                       .write = on_write,
                                                       .fsync = on_fsync,
                                                       .statfs = on_statfs,
                                                       .setxattr = on_setxattr };
    if (argc != 4 || (image = open(argv[1], O_RDWR)) < 0)
        errx(2, "usage: power_disk IMAGE FOLDER SEED");
    srand48(strtol(argv[3], NULL, 10));
    prctl(PR_SET_PDEATHSIG, SIGTERM); /* A test that is killed cannot unmount FOLDER. */
    char *arguments[] = { argv[0], "-f", "-s", argv[2], NULL }; /* -s: one request at a time */
    return fuse_main(4, arguments, &operations, NULL);
}
