/* data_file.c - measures data.mdb with fstat.  LMDB only counts its pages, and does not know how
 * many disk blocks the file occupies. */
#include <storage/lmdb/space/data_file.h>

#include <base/panic.h>
#include <storage/lmdb/lmdb_env.h>

#include <errno.h>
#include <sys/param.h>
#include <sys/stat.h>

struct data_file data_file_of(MDB_env *env)
{
    struct stat file;
    int fd = lmdb_fd(env);
    if (fstat(fd, &file) != 0)
        panic(EXIT_STATUS_IO, "cannot measure a data file: %s", mdb_strerror(errno));
    return (struct data_file){ .fd = fd,
                               .length = (uint64_t)file.st_size,
                               .block_bytes = (uint64_t)file.st_blocks * DEV_BSIZE };
}
