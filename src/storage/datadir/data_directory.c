/* data_directory.c - opens a data directory: creates it if necessary, checks its contents and
 * permissions, and locks it.  The lock is held until the directory is closed.  Opening also cleans
 * up after an interrupted creation or snapshot installation, but never touches the files of other
 * programs. */
#include <storage/datadir/data_directory.h>

#include <base/blob.h>
#include <base/log.h>
#include <base/os/mapped_files.h>
#include <base/os/random.h>
#include <base/panic.h>
#include <storage/crash_point.h>
#include <storage/datadir/create.h>
#include <storage/datadir/directory_access.h>
#include <storage/datadir/directory_lock.h>
#include <storage/datadir/directory_scan.h>
#include <storage/datadir/handover_request.h>
#include <storage/datadir/identity_check.h>
#include <storage/datadir/markers.h>
#include <storage/datadir/startup_check.h>
#include <storage/files.h>
#include <storage/lmdb/lmdb_env.h>
#include <storage/lmdb/meta_read.h>
#include <storage/lmdb/space/copy_on_write.h>
#include <storage/lmdb_version_check.h>
#include <storage/meta_table.h>
#include <storage/snapshot/snapshot_file.h>
#include <storage/snapshot/snapshot_swap.h>
#include <storage/storage.h>
#include <wire/node_identity.h>

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

/* ---- Creating the path */

/* Creates a directory durably, unless it exists.  Returns 0 or an errno. */
static int make_directory(const char *path)
{
    char copy[ENV_PATH_MAX];
    snprintf(copy, sizeof copy, "%s", path);
    const char *parent = dirname(copy);
    files_share_with_group(access(path, F_OK) != 0 && directory_is_group_volume(parent));
    if (mkdir(path, files_mode(0700)) != 0) {
        int code = errno;
        struct stat found;
        /* mkdir may fail with EROFS or EACCES even if the directory exists, so look for it. */
        if (stat(path, &found) == 0)
            return S_ISDIR(found.st_mode) ? 0 : ENOTDIR;
        return code;
    }
    crash_point("directory: made");
    int code = 0;
    /* The new directory's name is in its parent, so flush the parent. */
    files_sync(&code, parent, ".");
    if (code != EACCES)
        return code;
    sync(); /* The parent is writable but cannot be opened, so flush all file systems. */
    return 0;
}

static int make_path(const char *path)
{
    char part[ENV_PATH_MAX];
    size_t size = strlen(path);
    if (size == 0)
        return ENOENT;
    if (size >= sizeof part)
        return ENAMETOOLONG;
    for (size_t i = 1; i <= size; i++) {
        if (path[i] != '/' && path[i] != '\0')
            continue;
        memcpy(part, path, i);
        part[i] = '\0';
        int code = make_directory(part);
        if (code != 0)
            return code;
    }
    return 0;
}

/* ---- Checking the contents */

/* Returns OK if the directory holds a node, or if a node can be created in it. */
static enum err check_contents(const char *path, const struct directory_scan *found,
                               struct error_text *why)
{
    /* Installing a snapshot renames `state` to `state.old`, and then the incoming snapshot to
     * `state`.  After a crash between the two renames, `state` is missing but nothing is lost. */
    bool is_between_renames = found->old_state && found->incoming;
    if (found->log_folder && (found->state_folder || is_between_renames) &&
        files_has_environment(path, "log"))
        return OK; /* The directory holds a node, and any additional files are harmless. */
    bool was_node = found->lock || files_has_environment(path, found->log_folder ? "log" : "state");
    if (was_node && found->log_folder != found->state_folder && !found->creating)
        return storage_fail(why, ERR_CORRUPT,
                            "the data directory %.300s has lost its folder %s; " DAMAGE_ADVICE,
                            path, found->log_folder ? "state" : "log");
    if (!found->lock && found->reserved[0] != '\0')
        return storage_fail(why, ERR_FOREIGN,
                            "the directory %.200s is not Holdfast's, and the name \"%.60s\" is "
                            "taken in it; choose another --data-dir",
                            path, found->log_folder ? "log" : found->reserved);
    return OK;
}

static enum err read_contents(const char *path, struct directory_scan *found,
                              struct error_text *why)
{
    enum err err = lmdb_version_check_directory(path, why);
    if (err != OK)
        return err;
    int code = directory_list(path, found);
    return code == 0 ? check_contents(path, found, why)
                     : storage_fail_code(why, code, "read", path);
}

static void warn_of_other_files(const char *path, const struct directory_scan *found)
{
    if (found->other[0] != '\0')
        log_warn("creating a node in a directory that holds other files", "path=%s file=\"%s\"",
                 path, found->other);
}

/* ---- Opening */

/* Verifies an existing node's files.
 *
 * If the state is damaged, the node starts with an empty state, and later fetches a new snapshot.
 * If the state is intact, this function finishes any interrupted snapshot installation.  An
 * installation was interrupted if the log records a snapshot that is newer than the state's applied
 * index. */
static enum err open_existing(struct data_directory *dir, struct identity *identity, bool has_state,
                              enum startup_check check, struct error_text *why)
{
    enum err err = startup_check_log(dir->path, check, why);
    if (err == OK)
        err = identity_check_log(dir->path, identity, why);
    if (err != OK)
        return err;
    /* startup_check_state returns true if the state's file is damaged or missing. */
    if (has_state && startup_check_state(dir->path, check, &dir->damage)) {
        char file[ENV_PATH_MAX];
        /* The previous process may have discarded its state file to make space for a snapshot, by
         * renaming the file to DISCARDED_FILE.  The file still takes up disk space, so truncate it
         * now.  `discarded` is true if the file exists, even if truncate fails. */
        dir->discarded = files_join(file, dir->path, DISCARDED_FILE) == 0 &&
                         (truncate(file, 0) == 0 || access(file, F_OK) == 0);
        return create_empty_state(dir->path, identity, why);
    }
    return swap_recover(dir->path, has_state, identity, why);
}

/* The previous process may have ended between a rename and the flush of its directory.  A power
 * loss would then bring back the old file, without what this process writes to the new one. */
static enum err flush_renames(const char *path, struct error_text *why)
{
    int code = 0;
    files_sync(&code, path, ".");
    files_sync(&code, path, "log");
    return code == 0 ? OK : storage_fail_code(why, code, "flush", path);
}

/* Verifies the node's files in the directory, or creates them if there are none.  The caller must
 * hold the directory's lock. */
static enum err open_existing_or_create(struct data_directory *dir, struct identity *identity,
                                        enum startup_check check, struct error_text *why)
{
    const char *path = dir->path;
    struct directory_scan found;
    enum err err = read_contents(path, &found, why);
    if (err == OK && found.log_folder)
        err = flush_renames(path, why);
    if (err == OK && found.creating)
        err = create_clean_up(path, found.log_folder, why);
    if (err != OK)
        return err;
    if (found.log_folder)
        return open_existing(dir, identity, found.state_folder, check, why);
    warn_of_other_files(path, &found);
    /* `incarnation_chosen` means that the node is joining a cluster and has already sent it an
     * incarnation, so keep that one.
     *
     * If a joining node crashed now, its restart could take the empty directory for a first start,
     * and create a new cluster.  The marker JOINING_FILE prevents that. */
    if (identity->incarnation_chosen)
        err = marker_create(path, JOINING_FILE, why);
    else
        random_bytes(identity->incarnation, INCARNATION_SIZE);
    if (err != OK)
        return err;
    /* Each directory needs its own incarnation.  Clear the flag, so that a later call with the same
     * `identity` generates a new id instead of reusing this one. */
    identity->incarnation_chosen = false;
    dir->created = true;
    return create_environments(path, &(struct creation){ .identity = identity }, why);
}

/* Creates `path` and its parents if necessary, and lists and checks its contents. */
static enum err ensure_directory(const char *path, struct directory_scan *found,
                                 struct error_text *why)
{
    why->text[0] = '\0';
    int code = make_path(path);
    if (code == ENOTDIR)
        return storage_fail(why, ERR_FOREIGN,
                            "%.300s is not a directory: it or a parent is a file; choose another "
                            "--data-dir",
                            path);
    /* If we lack search permission on a parent directory, `path` may well exist.  So report a
     * failure to access it, not to create it. */
    if (code == EACCES && access(path, F_OK) != 0 && errno == EACCES)
        return storage_fail_code(why, code, "access the data directory", path);
    if (code != 0)
        return storage_fail_code(why, code, "create the data directory", path);
    enum err err = directory_check_path(path, why);
    return err == OK ? read_contents(path, found, why) : err;
}

/* Frees some disk blocks, so that the node can start on a full disk.
 *
 * The blocks that were preallocated beyond a data file's end belong to no file system snapshot, so
 * this function gives them back to the file system.  It does that only if it can lock the
 * directory, because a running node still needs those blocks. */
void data_directory_prepare_start(const char *path)
{
    static const char *const names[] = { "log/data.mdb", STATE_DIRECTORY "/data.mdb" };
    struct error_text why;
    mapped_files_on_failed_write(copy_on_write_wait_for_lock_page);
    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        int lock, fd = files_open(path, names[i], O_RDWR | O_NOFOLLOW | O_NONBLOCK);
        if (fd < 0)
            continue;
        if (files_locate(fd, PAGE_BYTES).is_shared && directory_lock(path, &lock, &why) == OK) {
            files_free_beyond_length(fd);
            close(lock);
        }
        close(fd);
    }
}

/* Creates the directory if necessary, and locks it.  The caller closes *out even after an error. */
static enum err open_locked(const char *path, struct data_directory **out, struct error_text *why)
{
    struct directory_scan found;
    struct data_directory *dir = memory_new(sizeof *dir);
    dir->lock_fd = -1;
    dir->path = memory_strdup(path);
    *out = dir;
    enum err err = ensure_directory(path, &found, why);
    if (err == OK)
        err = directory_protect(path, why);
    return err == OK ? directory_lock(path, &dir->lock_fd, why) : err;
}

enum err data_directory_open(const char *path, struct identity *identity, enum startup_check check,
                             struct data_directory **out, struct error_text *why)
{
    struct data_directory *dir;
    enum err err = open_locked(path, &dir, why);
    if (err == OK)
        err = open_existing_or_create(dir, identity, check, why);
    if (err == OK)
        err = identity_check_log(path, identity, why);
    if (err == OK && dir->damage.text[0] == '\0')
        err = identity_check_state(path, identity, why);
    if (err != OK) {
        data_directory_close(dir);
        return err;
    }
    marker_remove_all(path);
    dir->identity = *identity;
    *out = dir;
    return OK;
}

void data_directory_close(struct data_directory *dir)
{
    if (dir == NULL)
        return;
    if (dir->lock_fd >= 0)
        close(dir->lock_fd); /* Closing the descriptor releases the lock. */
    free(dir->path);
    free(dir);
}

enum err data_directory_clear_unused(const char *path, struct error_text *why)
{
    struct meta_put term = { "term", "" };
    int fd = -1;
    enum err err = directory_lock(path, &fd, why);
    if (err == OK)
        err = meta_read(path, "log", &term, 1, why);
    /* A node stores a nonzero term before it votes or acknowledges any entry.  So a node whose term
     * is 0 has promised nothing, and its files can safely be removed. */
    if (err == OK)
        err = strcmp(term.text, "0") == 0 ? remove_created_environments(path, why) : ERR_NOT_FOUND;
    if (fd >= 0)
        close(fd);
    return err;
}

/* ---- Restoring a backup */

static enum err refuse_occupied(const char *path, struct error_text *why)
{
    struct identity other;
    if (data_directory_identity(path, &other, why) == ERR_FOREIGN)
        return ERR_FOREIGN; /* `why` already says that the directory has another format. */
    return storage_fail(why, ERR_FOREIGN,
                        "the directory %.300s already holds a node; choose another --data-dir, or "
                        "move that one away",
                        path);
}

enum err data_directory_hold_empty(const char *path, struct data_directory **out,
                                   struct error_text *why)
{
    struct data_directory *dir;
    int ignored = 0;
    enum err err = open_locked(path, &dir, why);
    if (err == OK && files_exist(path, "log"))
        err = refuse_occupied(path, why);
    if (err == OK && files_exist(path, CREATING_DIRECTORY))
        err = create_clean_up(path, false, why);
    if (err != OK) {
        data_directory_close(dir);
        return err;
    }
    files_remove(&ignored, path, RESTORING_FILE);
    *out = dir;
    return OK;
}

static unsigned count_missing_directories(const char *path)
{
    char copy[ENV_PATH_MAX];
    unsigned n = 0;
    snprintf(copy, sizeof copy, "%s", path);
    for (char *at = copy; strcmp(at, ".") != 0 && !files_exist(at, ".") && errno == ENOENT;
         at = dirname(at))
        n++;
    return n;
}

/* Creates the directory `path` if necessary, checks that it holds no node, and creates the marker
 * file RESTORING_FILE in it.
 *
 * This function does not lock the directory, because the lock file would stay behind if the backup
 * turned out to be unusable.  data_directory_restore takes the lock later, and repeats the
 * check. */
enum err data_directory_announce_restore(const char *path, struct restore_announcement *out,
                                         struct error_text *why)
{
    struct directory_scan found;
    enum err err = data_directory_act_as_owner(path, why);
    *out = (struct restore_announcement){ .directories_made = count_missing_directories(path) };
    if (err == OK)
        err = ensure_directory(path, &found, why);
    if (err == OK && found.log_folder)
        err = refuse_occupied(path, why);
    if (err == OK) {
        out->has_made_marker = !files_exist(path, RESTORING_FILE);
        err = marker_create(path, RESTORING_FILE, why);
    }
    if (err != OK)
        data_directory_withdraw_restore(path, out);
    return err;
}

/* Leaves the file alone if another process has begun to use the directory. */
static void remove_unused_lock(const char *path)
{
    struct error_text why;
    int fd = -1, code = 0;
    if (files_exist(path, "LOCK") && directory_lock(path, &fd, &why) == OK &&
        !files_exist(path, "log"))
        files_remove(&code, path, "LOCK");
    if (fd >= 0)
        close(fd);
}

void data_directory_withdraw_restore(const char *path, const struct restore_announcement *made)
{
    char copy[ENV_PATH_MAX], *at = copy;
    int code = 0;
    if (made->directories_made > 0)
        remove_unused_lock(path);
    if (made->has_made_marker)
        files_remove(&code, path, RESTORING_FILE);
    snprintf(copy, sizeof copy, "%s", path);
    for (unsigned i = 0; i < made->directories_made && rmdir(at) == 0; i++)
        at = dirname(at);
}

static enum err create_from_snapshot(const char *path, struct identity *identity,
                                     struct creation *creation, struct error_text *why)
{
    struct directory_scan found;
    enum err err = read_contents(path, &found, why);
    if (err == OK && found.log_folder)
        err = refuse_occupied(path, why);
    if (err == OK && found.creating)
        err = create_clean_up(path, false, why);
    if (err != OK)
        return err;
    warn_of_other_files(path, &found);
    random_bytes(identity->incarnation, INCARNATION_SIZE);
    err = create_environments(path, creation, why);
    if (err == OK)
        marker_remove_all(path);
    return err;
}

enum err data_directory_restore(const char *path, struct identity *identity,
                                const struct snapshot_file *file, const struct adoption *adopt,
                                struct error_text *why)
{
    struct restore_announcement announcement;
    struct creation creation = { identity, file, file->info, .adopt = adopt };
    int fd = -1;
    enum err err = data_directory_announce_restore(path, &announcement, why);
    if (err == OK)
        err = directory_protect(path, why);
    if (err == OK)
        err = directory_lock(path, &fd, why);
    if (err == OK)
        err = create_from_snapshot(path, identity, &creation, why);
    if (fd >= 0)
        close(fd);
    return err;
}
