/* ballast.c - grows and shrinks a ballast: a filler file that reserves disk space for a store
 * (ballast.h).
 *
 * The file grows in pieces of equal size.  Each piece gets its own fallocate call, because btrfs
 * can free the blocks of one call only as a whole.
 *
 * Shrinking must work even on a completely full disk.  Truncating a file writes metadata, which
 * btrfs refuses once a quota or the metadata space is used up.  But removing a file is always
 * allowed.  So if the ballast cannot be truncated, it is removed and created again with the smaller
 * size. */
#include <storage/lmdb/space/ballast.h>

#include <base/arithmetic.h>
#include <base/blob.h>
#include <base/os/random.h>
#include <storage/files.h>
#include <storage/lmdb/lmdb_env.h>

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

struct ballast_size {
    uint64_t length, block_bytes;
};

/* Measures the ballast file in the directory `path`.  Both sizes are 0 if the file does not
 * exist. */
static struct ballast_size size_of(const char *path)
{
    char name[ENV_PATH_MAX];
    struct stat file;
    if (files_join(name, path, BALLAST_FILE) != 0 || lstat(name, &file) != 0 ||
        !S_ISREG(file.st_mode))
        return (struct ballast_size){ 0, 0 };
    return (struct ballast_size){ (uint64_t)file.st_size, (uint64_t)file.st_blocks * DEV_BSIZE };
}

static int open_or_create(const char *path)
{
    return files_open(path, BALLAST_FILE, O_RDWR | O_NOFOLLOW | O_CREAT);
}

int ballast_create(const char *path)
{
    int fd = open_or_create(path);
    if (fd < 0)
        return errno;
    close(fd);
    return 0;
}

void ballast_empty_if_sparse(const char *path)
{
    struct ballast_size size = size_of(path);
    if (size.block_bytes < size.length)
        ballast_shrink(path, 0, 1);
}

uint64_t ballast_bytes(const char *path)
{
    return size_of(path).length;
}

/* Appends `piece_bytes` of allocated blocks to the ballast.  Returns 0 or an errno.  After a
 * failure, some of the blocks may have been appended. */
static int append_piece(const char *path, uint64_t piece_bytes)
{
    int fd = open_or_create(path);
    if (fd < 0)
        return errno;
    struct ballast_size before = size_of(path);
    int code = fallocate(fd, 0, (off_t)before.length, (off_t)piece_bytes) == 0 ? 0 : errno;
    bool has_blocks = code == 0 && size_of(path).block_bytes >= before.block_bytes + piece_bytes;
    /* If fallocate has not allocated the blocks, write real data instead.  Some file systems lack
     * fallocate, and on ZFS it allocates nothing.  The data is random, so that the file system
     * cannot compress it. */
    if (!has_blocks && !lmdb_is_disk_full(code)) {
        void *noise = memory_new(piece_bytes);
        random_bytes(noise, piece_bytes);
        code = files_write(fd, noise, piece_bytes, before.length);
        free(noise);
    }
    close(fd);
    return code;
}

int ballast_grow(const char *path, uint64_t piece_bytes)
{
    uint64_t length = ballast_bytes(path);
    int code = append_piece(path, piece_bytes);
    if (code != 0)
        ballast_shrink(path, length, piece_bytes);
    return code;
}

/* Truncates the ballast to `length`.  Returns 0 or an errno.  Opens no file, so it also works in a
 * process that has run out of descriptors. */
static int shorten(const char *path, uint64_t length)
{
    char name[ENV_PATH_MAX];
    if (ballast_bytes(path) <= length || files_join(name, path, BALLAST_FILE) != 0)
        return 0;
    return truncate(name, (off_t)length) == 0 ? 0 : errno;
}

/* Removes the ballast file and returns true on success.  btrfs makes the freed blocks available
 * only when it next commits its own transaction, so syncfs is called to force that commit. */
static bool remove_and_sync(const char *path)
{
    int code = 0;
    files_remove(&code, path, BALLAST_FILE);
    int directory = files_open(path, ".", O_RDONLY | O_DIRECTORY);
    if (directory >= 0) {
        syncfs(directory);
        close(directory);
    }
    return code == 0;
}

uint64_t ballast_shrink(const char *path, uint64_t bytes, uint64_t piece_bytes)
{
    uint64_t before = ballast_bytes(path);
    uint64_t target = bytes / piece_bytes * piece_bytes;
    while (lmdb_is_disk_full(shorten(path, target))) {
        /* The disk is too full even to truncate the file. */
        if (!remove_and_sync(path))
            break;
        int code = ballast_create(path);
        uint64_t made = 0;
        while (code == 0 && made < target) {
            code = append_piece(path, piece_bytes);
            if (code == 0)
                made += piece_bytes;
        }
        /* If an append failed, the new file has filled the disk.  Make `target` one piece smaller
         * than the file, so that the loop's next iteration truncates the file and leaves some space
         * free. */
        if (code != 0)
            target = saturating_sub(made, piece_bytes);
        if (made == 0)
            break;
    }
    return saturating_sub(before, ballast_bytes(path));
}
