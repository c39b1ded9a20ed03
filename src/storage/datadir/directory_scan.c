/* directory_scan.c - lists the contents of a data directory, and finds the process that holds its
 * lock, without changing or locking anything. */
#include <storage/datadir/directory_scan.h>

#include <base/encoding/text.h>
#include <base/slice.h>
#include <storage/datadir/create.h>
#include <storage/datadir/data_directory.h>
#include <storage/datadir/directory_access.h>
#include <storage/datadir/directory_lock.h>
#include <storage/datadir/markers.h>
#include <storage/disk_size.h>
#include <storage/files.h>
#include <storage/format_version.h>
#include <storage/lmdb/lmdb_env.h>
#include <storage/lmdb_internals/page_check.h>
#include <storage/lmdb_version_check.h>
#include <storage/meta_table.h>
#include <storage/snapshot/snapshot_progress.h>
#include <storage/snapshot/snapshot_swap.h>
#include <storage/state_store.h>
#include <storage/value_checksum.h>
#include <wire/formats.h>

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

static void note_entry(struct directory_scan *out, const char *name)
{
    out->lock |= strcmp(name, "LOCK") == 0;
    out->log_folder |= strcmp(name, "log") == 0;
    out->state_folder |= strcmp(name, STATE_DIRECTORY) == 0;
    out->creating |= strcmp(name, CREATING_DIRECTORY) == 0;
    out->restoring |= strcmp(name, RESTORING_FILE) == 0;
    out->old_state |= strcmp(name, OLD_STATE_DIRECTORY) == 0;
    out->incoming |= strcmp(name, INCOMING_DIRECTORY) == 0;
    if (directory_uses_name(name))
        snprintf(out->reserved, sizeof out->reserved, "%s", name);
    else if (strcmp(name, ".") != 0 && strcmp(name, "..") != 0 && !marker_is_name(name) &&
             /* The root of an otherwise empty file system has the folder lost+found. */
             strcmp(name, "lost+found") != 0)
        snprintf(out->other, sizeof out->other, "%s", name);
}

int directory_list(const char *path, struct directory_scan *out)
{
    memset(out, 0, sizeof *out);
    DIR *dir = opendir(path);
    if (dir == NULL)
        return errno;
    struct dirent *entry;
    errno = 0;
    while ((entry = readdir(dir)) != NULL)
        note_entry(out, entry->d_name);
    int code = errno;
    closedir(dir);
    return code;
}

static void find_incoming(const char *path, struct directory_scan *out)
{
    struct snapshot_progress progress;
    if (snapshot_progress_read(path, &progress) != OK)
        return;
    out->incoming_known = true;
    out->incoming_verified = progress.verified;
    out->incoming_info = progress.info;
}

enum err directory_scan(const char *path, struct directory_scan *out, struct error_text *why)
{
    struct disk_size disk = disk_size_at(path);
    memset(out, 0, sizeof *out);
    enum err err = lmdb_version_check_directory(path, why);
    if (err != OK)
        return err;
    int code = directory_list(path, out);
    if (code != 0)
        return storage_fail(why, code == ENOENT ? ERR_NOT_FOUND : ERR_IO,
                            "cannot read the data directory %.300s: %s", path, strerror(code));
    out->log = files_has_environment(path, "log");
    out->state = files_has_environment(path, STATE_DIRECTORY);
    out->running = directory_is_locked(path, &out->holder);
    find_incoming(path, out);
    out->disk_free_bytes = disk.free_bytes;
    out->disk_bytes = disk.total_bytes;
    out->disk_is_quota = disk.is_quota;
    return OK;
}

/* ---- Reading the `meta` table without LMDB */

struct row_scan {
    bool in_meta, done;
    readonly_row_fn *fn;
    void *arg;
};

static void on_database(void *arg, struct slice name)
{
    struct row_scan *scan = arg;
    if (scan->in_meta)
        scan->done = true;
    scan->in_meta = slice_equal(name, slice_text("meta"));
}

static void on_row(void *arg, struct slice key, struct slice text)
{
    struct row_scan *scan = arg;
    if (scan->in_meta && !scan->done && value_load(TABLE_META, key, text, &text) == OK)
        scan->done = !scan->fn(scan->arg, key, text);
}

static bool proceed(void *scan)
{
    return !((struct row_scan *)scan)->done;
}

void directory_scan_rows(const char *path, enum readonly_env which, readonly_row_fn *fn, void *arg)
{
    struct row_scan scan = { .fn = fn, .arg = arg };
    const struct page_visitor visitor = {
        .database = on_database, .row = on_row, .proceed = proceed, .arg = &scan
    };
    int fd = files_open(path, which == READONLY_LOG ? "log/data.mdb" : "state/data.mdb", O_RDONLY);
    if (fd < 0)
        return;
    enum err ignored = pages_check(fd, &visitor);
    (void)ignored;
    close(fd);
}

/* ---- Checking the versions */

struct versions {
    /* The texts of the `meta` rows `format` and `cluster_version`.  Each is empty if its row is
     * absent or damaged. */
    char format[META_TEXT_MAX], cluster[META_TEXT_MAX];
};

static bool note_version(void *arg, struct slice key, struct slice text)
{
    struct versions *versions = arg;
    if (slice_equal(key, slice_text("format")))
        text_copy(versions->format, sizeof versions->format, text);
    else if (slice_equal(key, slice_text(META_CLUSTER_VERSION)))
        text_copy(versions->cluster, sizeof versions->cluster, text);
    return true;
}

static enum err check_versions(const char *path, enum readonly_env which, struct error_text *why)
{
    struct versions found = { 0 };
    const char *ours = which == READONLY_LOG ? LOG_FORMAT : STATE_FORMAT;
    directory_scan_rows(path, which, note_version, &found);
    return format_check(path, ours, found.format[0] != '\0' ? found.format : ours, found.cluster,
                        why);
}

enum err directory_scan_versions(const char *path, struct error_text *why)
{
    enum err err = check_versions(path, READONLY_LOG, why);
    return err == OK ? check_versions(path, READONLY_STATE, why) : err;
}
