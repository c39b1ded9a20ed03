/* startup_check.c - decides whether to verify the data directory at startup, and runs that
 * verification.
 *
 * A small state is verified at every start, which takes milliseconds.  A large state is verified
 * only if the previous process found damage or crashed, and so left the marker file CHECK behind.
 * This module ignores errors that are not damage, such as missing permissions or an unknown format.
 * The code that opens the files reports those errors. */
#include <storage/datadir/startup_check.h>

#include <base/panic.h>
#include <base/slice.h>
#include <raft/raft.h>
#include <storage/files.h>
#include <storage/lmdb/lmdb_env.h>
#include <storage/lmdb/log/log_row.h>
#include <storage/lmdb_internals/page_check.h>
#include <storage/snapshot/snapshot_swap.h>
#include <storage/snapshot/verify.h>
#include <storage/snapshot/verify_private.h>
#include <wire/log_record.h>

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

enum { ROUTINE_BYTES_MAX = 16 * 1024 * 1024 };

#define STATE_FILE STATE_DIRECTORY "/data.mdb"
#define LOG_FILE "log/data.mdb"

static bool is_small(const char *path, const char *name)
{
    char full[ENV_PATH_MAX];
    struct stat file;
    return files_join(full, path, name) != 0 || stat(full, &file) != 0 ||
           file.st_size <= ROUTINE_BYTES_MAX;
}

enum startup_check data_directory_check_due(const char *path)
{
    if (files_exist(path, CHECK_FILE))
        return CHECK_REQUESTED;
    return is_small(path, STATE_FILE) ? CHECK_ROUTINE : CHECK_NONE;
}

bool data_directory_request_check(const char *path)
{
    int directory = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (directory < 0)
        return false;
    /* CHECK_FILE makes the next start look for damage.  Do not fsync it, because this process is
     * crashing, and its disk may be hung.  Losing the file in a power failure is acceptable: the
     * node will run into any damage again later. */
    int fd = openat(directory, CHECK_FILE, O_WRONLY | O_CREAT | O_CLOEXEC | O_NOFOLLOW,
                    files_mode(0600));
    /* On a full disk, creating CHECK_FILE may have failed.  Return true anyway if the state file
     * has been renamed to DISCARDED_FILE.  The next start then finds the state file missing, even
     * without CHECK_FILE. */
    bool is_discarded = faccessat(directory, DISCARDED_FILE, F_OK, 0) == 0;
    close(directory);
    return (fd >= 0 && close(fd) == 0) || is_discarded;
}

/* ---- Checking the log */

struct log_scan {
    bool wants_entries, in_entries;
    struct log_joiner joiner;
    raft_index damaged; /* The index of the first damaged entry, or 0 if none was found. */
};

static void on_database(void *arg, struct slice name)
{
    struct log_scan *scan = arg;
    scan->in_entries = scan->wants_entries && slice_equal(name, slice_text("log"));
}

static void on_row(void *arg, struct slice key, struct slice stored)
{
    struct log_scan *scan = arg;
    struct log_row row;
    if (!scan->in_entries || scan->damaged != 0)
        return;
    enum err err = log_joiner_add(&scan->joiner, key, stored, &row);
    if (err == ERR_CORRUPT)
        scan->damaged = log_key_index(key);
    if (err != OK)
        return;
    for (raft_index index = row.first; index <= row.last && scan->damaged == 0; index++)
        if (record_decode(index, log_row_take(&row), &(struct record){ 0 }) != OK)
            scan->damaged = index;
    log_joiner_clear(&scan->joiner);
}

enum err startup_check_log(const char *path, enum startup_check check, struct error_text *why)
{
    static const char advice[] = "stopping and leaving the log untouched; " DAMAGE_ADVICE;
    struct log_scan scan = { .wants_entries = check == CHECK_REQUESTED };
    const struct page_visitor visitor = { .database = on_database, .row = on_row, .arg = &scan };
    bool due = check == CHECK_REQUESTED || (check == CHECK_ROUTINE && is_small(path, LOG_FILE));
    int fd = files_open(path, LOG_FILE, O_RDONLY);
    if (fd < 0)
        return OK;
    enum err err = due || pages_may_hide_a_commit(fd) ? pages_check(fd, &visitor) : OK;
    log_joiner_clear(&scan.joiner);
    close(fd);
    if (err != OK)
        return storage_fail(why, ERR_CORRUPT, "a page of %.250s/" LOG_FILE " is %s; %s", path,
                            err == ERR_IO ? "unreadable" : "damaged or missing", advice);
    if (scan.damaged != 0)
        return storage_fail(why, ERR_CORRUPT,
                            "the log entry %" PRIu64 " in %.250s does not match its checksum; %s",
                            scan.damaged, path, advice);
    return OK;
}

/* ---- Checking the state */

bool startup_check_state(const char *path, enum startup_check check, struct error_text *damage)
{
    struct verifier verifier;
    if (check == CHECK_NONE)
        return false;
    int fd = files_open(path, STATE_FILE, O_RDONLY);
    if (fd < 0 && errno == ENOENT) {
        storage_fail(damage, ERR_CORRUPT, "has lost its data.mdb");
        return true;
    }
    if (fd < 0)
        return false;
    verifier_init(&verifier, NULL);
    bool damaged = verify_pages(&verifier, fd) != OK && !verifier.unsupported;
    close(fd);
    if (damaged)
        memcpy(damage->text, verifier.fault.text, sizeof verifier.fault);
    return damaged;
}
