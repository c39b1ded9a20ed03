/* log_rewrite.c - copies the log, verifies the copy, and renames it over the original.
 *
 * Both files have the same rows, so a crash may leave either.  The rename is durable before the
 * next commit, which only the new file gets. */
#include "log_rewrite.h"
#include "../crash_point.h"
#include "../files.h"
#include "../snapshot/page_check.h"
#include "../snapshot/page_image.h"
#include "allocation.h"

#include <holdfast/log.h>
#include <holdfast/panic.h>

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#define COPY_FILE "copy.mdb"

enum { SPARE_BYTES = DISK_RESERVE_BYTES / 8 }; /* for deletes, if the disk fills right afterwards */

int log_rewrite_clean_up(const char *path)
{
    char file[ENV_PATH_MAX];
    int code = files_join(file, path, COPY_FILE);
    if (code == 0 && access(file, F_OK) == 0)
        files_remove(&code, path, COPY_FILE);
    return code;
}

static enum err write_copy(const struct image *image, const char *path)
{
    char file[ENV_PATH_MAX];
    int code = files_join(file, path, COPY_FILE);
    if (code != 0)
        return lmdb_err(code);
    int fd = open(file, O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC | O_NOFOLLOW, files_mode(0600));
    if (fd < 0)
        return lmdb_err(errno);
    bool fits = allocation_prepare(fd, image_size(image) + SPARE_BYTES);
    enum err err = fits ? image_write(image, fd) : ERR_NO_SPACE;
    crash_point("log: copied");
    if (err == OK && fsync(fd) != 0)
        err = lmdb_err(errno);
    if (err == OK && pages_check(fd, &(struct page_visitor){ 0 }) != OK)
        err = ERR_IO;
    close(fd);
    return err;
}

static enum err copy_log(MDB_env *env, const char *path)
{
    int fd;
    struct image *image = image_new();
    enum err err = lmdb_err(mdb_env_get_fd(env, &fd));
    if (err == OK)
        err = pages_check(fd, &(struct page_visitor){ .image = image });
    if (err == OK)
        err = write_copy(image, path);
    image_free(image);
    return err;
}

/* The new environment gets a lock file of its own, because the old one stays open for a moment.
 * LMDB opens that file first, so in this order no tool pairs the new lock with the old data. */
enum err log_rewrite(MDB_env *env, const char *path)
{
    int code = 0;
    enum err err = copy_log(env, path);
    if (err != OK) {
        if (log_rewrite_clean_up(path) != 0)
            log_warn("a broken copy could not be removed", "path=%s", path);
        return err;
    }
    files_move(&code, path, COPY_FILE, "data.mdb");
    files_remove(&code, path, "lock.mdb");
    files_sync(&code, path, ".");
    if (code != 0)
        panic(EXIT_STATUS_IO, "cannot replace the log in %s: %s", path, mdb_strerror(code));
    return OK;
}
