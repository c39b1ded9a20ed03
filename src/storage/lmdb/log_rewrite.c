/* log_rewrite.c - copies the log, verifies the copy, and renames it over the original.
 *
 * Both files have the same rows, so a crash may leave either.  The rename is durable before the
 * next commit, which only the new file gets. */
#include "log_rewrite.h"
#include "../files.h"
#include "../pages/page_check.h"
#include "bulk_load.h"

#include <holdfast/log.h>
#include <holdfast/panic.h>

#include <stdio.h>
#include <unistd.h>

#define COPY_FILE "copy.mdb"
#define COPY_LOCK_FILE "copy.lock"

enum { SPARE_BYTES = DISK_RESERVE_BYTES / 8 }; /* for deletes, if the disk fills right afterwards */

int log_rewrite_clean_up(const char *path)
{
    static const char *const names[] = { COPY_FILE, COPY_LOCK_FILE };
    char file[ENV_PATH_MAX];
    int code = 0;
    for (size_t i = 0; i < sizeof names / sizeof *names && code == 0; i++)
        if ((code = files_join(file, path, names[i])) == 0 && access(file, F_OK) == 0)
            files_remove(&code, path, names[i]);
    return code;
}

static void copy_database(void *arg, struct slice name)
{
    struct bulk_load *load = arg;
    char text[META_KEY_MAX];
    snprintf(text, sizeof text, "%.*s", (int)name.size, (const char *)name.data);
    load->dbis[0] = lmdb_txn_database(&load->txn, text, MDB_CREATE);
}

static void copy_row(void *arg, struct slice key, struct slice value)
{
    struct bulk_load *load = arg;
    unsigned char *out = lmdb_txn_reserve(&load->txn, load->dbis[0], key, value.size, true);
    if (out != NULL)
        slice_copy(out, value);
    load->pending_bytes += value.size;
    bulk_load_step(load);
}

static enum err copy_log(MDB_env *env, const char *path, uint64_t used_bytes)
{
    struct bulk_load load;
    const struct page_visitor visitor = { copy_database, copy_row, .arg = &load };
    int fd, code = log_rewrite_clean_up(path);
    if (code == 0) /* after the rename, a lack of space would end the process */
        code = lmdb_allocate_lock_file(path, COPY_LOCK_FILE);
    if (code != 0 || (code = mdb_env_get_fd(env, &fd)) != 0)
        return lmdb_err(code);
    bulk_load_open(&load, path, COPY_FILE, lmdb_map_bytes(env), used_bytes + SPARE_BYTES);
    enum err err = pages_check(fd, &visitor);
    if (err == OK)
        err = bulk_load_finish(&load, SPARE_BYTES);
    if (err == OK && pages_check(load.fd, &(struct page_visitor){ 0 }) != OK)
        err = ERR_IO;
    bulk_load_close(&load);
    return err;
}

/* The new environment gets a lock file of its own, because the old one stays open for a moment.
 * LMDB opens that file first, so in this order no tool pairs the new lock with the old data. */
enum err log_rewrite(MDB_env *env, const char *path, uint64_t used_bytes, enum shortage *shortage)
{
    int code = 0;
    enum err err = copy_log(env, path, used_bytes);
    if (err != OK) {
        *shortage = lmdb_shortage(path);
        if (log_rewrite_clean_up(path) != 0)
            log_warn("a broken copy could not be removed", "path=%s", path);
        return err;
    }
    files_move(&code, path, COPY_FILE, "data.mdb");
    files_move(&code, path, COPY_LOCK_FILE, "lock.mdb");
    files_sync(&code, path, ".");
    if (code != 0)
        panic(EXIT_STATUS_IO, "cannot replace the log in %s: %s", path, mdb_strerror(code));
    return OK;
}
