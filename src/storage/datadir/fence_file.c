/* fence_file.c - the file has one line: the newer cluster's address, or the word OVERRULED. */
#include <storage/datadir/fence_file.h>

#include <base/config/values.h>
#include <storage/files.h>
#include <storage/lmdb/lmdb_env.h>

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

static const char OVERRULED[] = "resumed";

/* A crash or a full disk can leave the file empty, which still counts as a fence. */
enum err fence_file_write(const char *path, const char *raft_addr, struct error_text *why)
{
    char line[ADDRESS_MAX + 2];
    snprintf(line, sizeof line, "%.*s\n", ADDRESS_MAX, raft_addr);
    int fd = files_open(path, FENCE_FILE, O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW | O_NONBLOCK);
    int code = fd < 0 ? errno : files_write(fd, line, strlen(line), 0);
    if (fd >= 0)
        close(fd);
    files_sync(&code, path, FENCE_FILE);
    files_sync(&code, path, ".");
    return code == 0 ? OK : storage_fail_code(why, code, "write the file " FENCE_FILE " in", path);
}

enum err fence_file_overrule(const char *path, struct error_text *why)
{
    return fence_file_write(path, OVERRULED, why);
}

enum err fence_file_remove(const char *path, struct error_text *why)
{
    int code = 0;
    if (!files_exist(path, FENCE_FILE) && errno == ENOENT)
        return OK;
    files_remove(&code, path, FENCE_FILE);
    files_sync(&code, path, ".");
    return code == 0 ? OK : storage_fail_code(why, code, "delete the file " FENCE_FILE " in", path);
}

void fence_file_read(const char *path, char fenced_by[ADDRESS_MAX + 1])
{
    char line[ADDRESS_MAX + 2], address[ADDRESS_MAX + 1];
    struct error_text ignored;
    if (!files_exist(path, FENCE_FILE))
        return;
    int fd = files_open(path, FENCE_FILE, O_RDONLY | O_NOFOLLOW | O_NONBLOCK);
    ssize_t size = fd < 0 ? 0 : read(fd, line, sizeof line - 1);
    if (fd >= 0)
        close(fd);
    line[size > 0 ? size : 0] = '\0';
    line[strcspn(line, "\n")] = '\0';
    if (strcmp(line, OVERRULED) == 0)
        fenced_by[0] = '\0';
    else if (value_address(line, address, &ignored))
        snprintf(fenced_by, ADDRESS_MAX + 1, "%s", address);
    else if (fenced_by[0] == '\0')
        snprintf(fenced_by, ADDRESS_MAX + 1, "ADDRESS");
}
