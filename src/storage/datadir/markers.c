/* markers.c - the empty files that record an unfinished restore or join in a data directory. */
#include <storage/datadir/markers.h>

#include <storage/datadir/data_directory.h>
#include <storage/files.h>
#include <storage/lmdb/lmdb_env.h>

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

bool marker_is_name(const char *name)
{
    return strcmp(name, RESTORING_FILE) == 0 || strcmp(name, JOINING_FILE) == 0;
}

enum err marker_create(const char *path, const char *name, struct error_text *why)
{
    int fd = files_open(path, name, O_WRONLY | O_CREAT | O_EXCL);
    int code = fd >= 0 || errno == EEXIST ? 0 : errno;
    if (fd >= 0)
        close(fd);
    files_sync(&code, path, ".");
    return code == 0 ? OK : storage_fail_code(why, code, "write", path);
}

void marker_remove_all(const char *path)
{
    int code = 0;
    files_remove(&code, path, RESTORING_FILE);
    files_remove(&code, path, JOINING_FILE);
}
