/* log_copy.c - copies the log, verifies the copy, and renames it over the original.
 *
 * Both files have the same entries, so it does not matter which one a crash leaves.  The rename is
 * durable before the next commit, which goes only to the new file. */
#include <storage/lmdb/log/log_copy.h>

#include <base/log.h>
#include <base/panic.h>
#include <base/slice.h>
#include <storage/files.h>
#include <storage/lmdb/bulk_load.h>
#include <storage/lmdb/lmdb_env.h>
#include <storage/lmdb/lmdb_txn.h>
#include <storage/lmdb/log/log_slots.h>
#include <storage/lmdb_internals/env_files.h>
#include <storage/lmdb_internals/page_check.h>
#include <storage/meta_table.h>
#include <storage/storage.h>

#include <lmdb.h>
#include <stdio.h>
#include <string.h>

#define COPY_FILE "copy.mdb"
#define COPY_LOCK_FILE "copy.lock"

/* The defragmented copy of the log gets this much spare space.  Deleting entries needs free pages,
 * and must still work if the disk fills up right after the copy is made. */
enum { SPARE_BYTES = DISK_RESERVE_BYTES / 8 };

int log_copy_remove(const char *path)
{
    int code = 0;
    if (files_exist(path, COPY_FILE))
        files_remove(&code, path, COPY_FILE);
    if (files_exist(path, COPY_LOCK_FILE))
        files_remove(&code, path, COPY_LOCK_FILE);
    return code;
}

struct copy {
    struct bulk_load *load;
    bool is_in_slots;
};

static void copy_database(void *arg, struct slice name)
{
    struct copy *copy = arg;
    struct bulk_load *load = copy->load;
    char text[META_KEY_MAX];
    snprintf(text, sizeof text, "%.*s", (int)name.size, (const char *)name.data);
    load->dbis[0] = lmdb_txn_database(&load->txn, text, MDB_CREATE);
    copy->is_in_slots = slice_equal(name, slice_text(LOG_SLOTS_NAME));
}

static void copy_row(void *arg, struct slice key, struct slice value)
{
    const struct copy *copy = arg;
    struct bulk_load *load = copy->load;
    unsigned char *out = lmdb_txn_reserve(&load->txn, load->dbis[0], key, value.size, true);
    /* The slots may hold deleted values, which a defragmentation must remove from the disk.  The
     * copy has no hidden commit, so it needs nothing from them. */
    if (out != NULL && copy->is_in_slots)
        memset(out, 0, value.size);
    else if (out != NULL)
        slice_copy(out, value);
    load->pending_bytes += value.size;
    bulk_load_commit_if_due(load);
}

static enum err copy_log(MDB_env *env, const char *path, uint64_t used_bytes)
{
    struct bulk_load load;
    struct copy copy = { .load = &load };
    const struct page_visitor visitor = { copy_database, copy_row, .arg = &copy };
    int code = log_copy_remove(path);
    /* Allocate the copy's lock file now.  Once the copy has been renamed over the log, a lack of
     * space for the lock file would be fatal. */
    if (code == 0)
        code = env_files_allocate_lock(path, COPY_LOCK_FILE);
    if (code != 0)
        return lmdb_err(code);
    bulk_load_open(&load, path, COPY_FILE, lmdb_map_bytes(env), used_bytes + SPARE_BYTES);
    enum err err = pages_check(lmdb_fd(env), &visitor);
    if (err == OK)
        err = bulk_load_finish(&load, SPARE_BYTES);
    if (err == OK && pages_check(load.fd, &(struct page_visitor){ 0 }) != OK)
        err = ERR_IO;
    bulk_load_close(&load);
    return err;
}

enum err log_copy_replace(MDB_env *env, const char *path, uint64_t used_bytes,
                          enum shortage *shortage)
{
    int code = 0;
    enum err err = copy_log(env, path, used_bytes);
    if (err != OK) {
        *shortage = lmdb_shortage(path);
        if (log_copy_remove(path) != 0)
            log_warn("cannot remove the incomplete copy of a failed defragmentation", "path=%s",
                     path);
        return err;
    }
    /* Replace data.mdb before lock.mdb.  A tool may open the log at any moment, and LMDB opens
     * lock.mdb first.  So a tool that gets the new lock file is sure to get the new data too. */
    files_move(&code, path, COPY_FILE, "data.mdb");
    /* Replace the lock file too.  The old LMDB environment is still open, and the new one must not
     * share a lock file with it. */
    files_move(&code, path, COPY_LOCK_FILE, "lock.mdb");
    files_sync(&code, path, ".");
    if (code != 0)
        panic(EXIT_STATUS_IO, "cannot replace the log in %s: %s", path, mdb_strerror(code));
    return OK;
}
