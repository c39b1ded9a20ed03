/* lmdb_version.c - checks that the LMDB library and the data files have the LMDB version that we
 * expect.  LMDB reports a file from another version merely as invalid.  Without this check, a node
 * would take that file for damaged, and replace it. */
#include <storage/lmdb_internals/lmdb_version.h>

#include <base/err.h>
#include <base/error_text.h>
#include <storage/files.h>
#include <storage/lmdb/lmdb_env.h>
#include <storage/lmdb_internals/page_format.h>
#include <storage/lmdb_stores.h>
#include <storage/lmdb_version_check.h>

#include <errno.h>
#include <fcntl.h>
#include <lmdb.h>
#include <string.h>
#include <unistd.h>

/* Returns true if another version of LMDB wrote the file.
 *
 * The file begins with two meta pages.  In every version, each has a page header, then a magic
 * number, then a version number.  The header's size differs between versions.  So another version
 * shows as a magic number at an unexpected offset, or as an unexpected version number.
 *
 * Damage to the first meta page could look the same.  So the function returns true only if the
 * second meta page has the same two numbers at the same offset within the page. */
static bool is_of_another_version(int fd)
{
    enum { HEADER_MAX = 64 };
    uint32_t first[2] = { 0 }, second[2];
    off_t at = 0;
    while (at < HEADER_MAX && pread(fd, first, sizeof first, at) > 0 && first[0] != META_MAGIC)
        at += 4;
    if (first[0] != META_MAGIC || (at == PAGE_HEADER_SIZE && first[1] == META_VERSION))
        return false;
    for (off_t page = PAGE_SIZE_MIN; page <= 2 * PAGE_SIZE_MAX; page *= 2)
        if (pread(fd, second, sizeof second, page + at) == sizeof second &&
            memcmp(first, second, sizeof first) == 0)
            return true;
    return false;
}

enum err lmdb_version_check_file(const char *file, struct error_text *why)
{
    int major, minor, patch;
    mdb_version(&major, &minor, &patch);
    if (!LMDB_IS_KNOWN(major, minor, patch))
        return storage_fail(why, ERR_FOREIGN,
                            "this program does not know the layout of LMDB %s, and has changed "
                            "nothing; run it with a release of LMDB 0.9 (Debian: liblmdb0)",
                            storage_version());
    int fd = open(file, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    if (fd < 0)
        return OK;
    errno = 0;
    bool is_foreign = is_of_another_version(fd);
    bool has_failed = errno == EIO;
    close(fd);
    if (has_failed)
        return storage_fail_code(why, EIO, "read", file);
    if (!is_foreign)
        return OK;
    return storage_fail(why, ERR_FOREIGN,
                        "%.200s is from another version of LMDB than %s; keep it.  Replace one "
                        "node at a time (--join --replace, with a new --data-dir), or run "
                        "`holdfast backup` on the build that wrote it and `holdfast restore` with "
                        "this one; see docs/operations/upgrade.md",
                        file, storage_version());
}

enum err lmdb_version_check_directory(const char *path, struct error_text *why)
{
    static const char *const names[] = { "log/data.mdb", "state/data.mdb" };
    char file[ENV_PATH_MAX];
    enum err err = OK;
    for (size_t i = 0; err == OK && i < 2 && files_join(file, path, names[i]) == 0; i++)
        err = lmdb_version_check_file(file, why);
    return err;
}
