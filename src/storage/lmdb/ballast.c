/* ballast.c - allocates each piece with a call of its own, because btrfs frees the blocks of one
 * call only all together. */
#include "../files.h"
#include "allocation.h"
#include "lmdb_env.h"

#include <holdfast/clock.h>

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

static uint64_t block_bytes(int fd)
{
    struct stat file;
    return fstat(fd, &file) == 0 ? (uint64_t)file.st_blocks * DEV_BSIZE : 0;
}

int ballast_open(const char *path, bool create)
{
    int fd = files_open(path, BALLAST_FILE, O_RDWR | O_NOFOLLOW | (create ? O_CREAT : 0));
    if (fd >= 0 && block_bytes(fd) < ballast_bytes(fd)) /* a sparse copy */
        ballast_shrink(fd, 0, 1);
    return fd;
}

uint64_t ballast_bytes(int fd)
{
    struct stat file;
    return fstat(fd, &file) == 0 ? (uint64_t)file.st_size : 0;
}

/* Where fallocate is missing or takes no blocks, as on ZFS, it writes incompressible bytes. */
int ballast_grow(int fd, uint64_t piece_bytes)
{
    uint64_t length = ballast_bytes(fd), blocks = block_bytes(fd);
    int code = fallocate(fd, 0, (off_t)length, (off_t)piece_bytes) == 0 ? 0 : errno;
    if (!lmdb_is_disk_full(code) && (code != 0 || block_bytes(fd) < blocks + piece_bytes)) {
        void *noise = memory_new(piece_bytes);
        random_bytes(noise, piece_bytes);
        code = files_write(fd, noise, piece_bytes, length);
        free(noise);
    }
    if (code != 0)
        ballast_shrink(fd, length, piece_bytes);
    return code;
}

uint64_t ballast_shrink(int fd, uint64_t bytes, uint64_t piece_bytes)
{
    uint64_t length = ballast_bytes(fd), left = bytes / piece_bytes * piece_bytes;
    return left < length && ftruncate(fd, (off_t)left) == 0 ? length - left : 0;
}
