/* backup_command.c - holdfast backup: downloads a snapshot from any node into a file.
 *
 * The file appears under its name only when it is complete, verified and flushed.  Its SHA-256 goes
 * into a second file.  After that it is reported to the cluster, and old backups are deleted. */
#include "interrupt.h"
#include "session.h"

#include <holdfast/backup_checksums.h>
#include <holdfast/clock.h>
#include <holdfast/descriptors.h>
#include <holdfast/json.h>
#include <holdfast/node.h>
#include <holdfast/secret_file.h>
#include <holdfast/shortage.h>
#include <holdfast/verify.h>

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <inttypes.h>
#include <limits.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

struct target {
    const char *file; /* NULL: standard output */
    char part[SUMS_PATH_MAX];
    int fd;
    struct checksums *sums;
    struct holdfast_snapshot snapshot;
    char node[HOLDFAST_URL_MAX];
    uint64_t written;
    int code; /* errno of what failed here; 0: nothing */
    bool cut; /* standard output cannot be rewound */
};

/* ---- the sink */

static bool on_begin(void *arg, const struct holdfast_snapshot *snapshot)
{
    struct target *target = arg;
    if (target->file == NULL)
        target->cut = target->written > 0; /* the previous node's transfer failed */
    else if (ftruncate(target->fd, 0) != 0 || lseek(target->fd, 0, SEEK_SET) != 0)
        target->code = errno;
    target->snapshot = *snapshot;
    snprintf(target->node, sizeof target->node, "%s", snapshot->node);
    target->snapshot.node = target->node;
    target->written = 0;
    progress_line_clear();
    checksums_reset(target->sums);
    return target->code == 0 && !target->cut;
}

static bool on_data(void *arg, const void *data, size_t size)
{
    struct target *target = arg;
    checksums_add(target->sums, data, size);
    if (descriptors_write_all(target->fd, data, size) != size) {
        target->code = errno;
        return false;
    }
    target->written += size;
    progress_line_show("downloading", target->written, target->snapshot.size, PROGRESS_BYTES);
    return true;
}

/* ---- a directory of backups, named after their time so that they sort by age */

struct backup_folder {
    int fd; /* locked */
    const char *path;
    char name[64], file[SUMS_PATH_MAX]; /* of the new backup, without and with `path` */
};

#define DIGITS3 "[0-9][0-9][0-9]"
/* holdfast-20261225T093000.123Z.backup */
#define NAME_PATTERN                                                                               \
    "holdfast-[0-9][0-9]" DIGITS3 DIGITS3 "T" DIGITS3 DIGITS3 "." DIGITS3 "Z.backup"

static int is_backup(const struct dirent *entry)
{
    return fnmatch(NAME_PATTERN, entry->d_name, 0) == 0;
}

static int is_unfinished(const struct dirent *entry)
{
    return fnmatch(NAME_PATTERN ".part", entry->d_name, 0) == 0;
}

static int newest_first(const struct dirent **a, const struct dirent **b)
{
    return strcmp((*b)->d_name, (*a)->d_name);
}

/* The checksum file goes first, so that none is ever left without its backup. */
static int remove_backup(const struct backup_folder *folder, const char *name)
{
    char sum[NAME_MAX + 16];
    snprintf(sum, sizeof sum, "%s.sha256", name);
    bool good = (unlinkat(folder->fd, sum, 0) == 0 || errno == ENOENT) &&
                unlinkat(folder->fd, name, 0) == 0;
    return good ? 0 : errno;
}

/* Names that are later than the new one come from a clock that was wrong then, or is wrong now.
 * Either side may hold the good backups, so `spared` counts for each of them separately. */
static int remove_oldest(const struct backup_folder *folder, int (*matches)(const struct dirent *),
                         uint64_t spared, unsigned *removed)
{
    struct dirent **entries;
    int n = scandir(folder->path, &entries, matches, newest_first), code = 0;
    if (n < 0)
        return errno;
    uint64_t later = 0, earlier = 0;
    for (int i = 0; i < n; i++) {
        int order = strcmp(entries[i]->d_name, folder->name);
        bool is_surplus = order != 0 && (order > 0 ? ++later : ++earlier) > spared;
        if (is_surplus && code == 0 && (code = remove_backup(folder, entries[i]->d_name)) == 0)
            ++*removed;
        free(entries[i]);
    }
    free(entries);
    return code;
}

static int choose_name(struct backup_folder *folder)
{
    uint64_t now_ms = clock_wall_ms();
    time_t seconds = (time_t)(now_ms / 1000);
    struct tm parts;
    char when[32];
    if (gmtime_r(&seconds, &parts) == NULL ||
        strftime(when, sizeof when, "%Y%m%dT%H%M%S", &parts) == 0)
        return EOVERFLOW;
    snprintf(folder->name, sizeof folder->name, "holdfast-%s.%03uZ.backup", when,
             (unsigned)(now_ms % 1000));
    int size = snprintf(folder->file, sizeof folder->file, "%s/%s", folder->path, folder->name);
    return size < (int)sizeof folder->file ? 0 : ENAMETOOLONG;
}

/* Some network file systems cannot lock; that counts as success. */
static bool try_lock(int fd)
{
    return flock(fd, LOCK_EX | LOCK_NB) == 0 || errno != EWOULDBLOCK;
}

/* Waits until no other backup holds this directory or file.  Polls, because ThreadSanitizer runs no
 * signal handler while flock blocks. */
static void wait_for_lock(int fd, const char *path)
{
    enum { POLL_US = 100 * 1000 };
    if (try_lock(fd))
        return;
    fprintf(stderr, "holdfast: waiting for another backup to %s\n", path);
    fflush(stderr);
    while (!try_lock(fd))
        usleep(POLL_US);
}

/* Creates the directory if necessary, and removes what killed backups have left.  0 or errno. */
static int open_folder(struct backup_folder *folder, const char *path)
{
    unsigned removed = 0;
    *folder = (struct backup_folder){ .fd = -1, .path = path };
    int code = mkdir(path, 0700) == 0 ? 0 : errno;
    if (code != 0 && access(path, F_OK) != 0)
        return code;
    folder->fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (folder->fd < 0)
        return errno;
    wait_for_lock(folder->fd, path);
    code = choose_name(folder);
    return code == 0 ? remove_oldest(folder, is_unfinished, 0, &removed) : code;
}

/* ---- the file */

static const struct target *unfinished;

/* False once a backup has renamed or deleted the open file. */
static bool is_part(const struct target *target)
{
    struct stat opened, named;
    return fstat(target->fd, &opened) == 0 && lstat(target->part, &named) == 0 &&
           opened.st_ino == named.st_ino;
}

/* Unless it is another backup's. */
static void remove_part(const struct target *target)
{
    if (try_lock(target->fd) && is_part(target))
        (void)unlink(target->part);
}

/* The node drops its snapshot when the connection closes. */
static void on_interrupt(int number)
{
    remove_part(unfinished);
    interrupt_exit(number);
}

static int refuse_file(const char *what, const char *file, int code)
{
    return command_fail(COMMAND_NOT_FOUND, "cannot %s %s: %s", what, file,
                        shortage_strerror(code, file));
}

/* Waits for the backup that writes an existing part, and removes what is left.  The file is never
 * reused, because another user may own it or have it open.  Returns 0 or an errno. */
static int clear_part(struct target *target)
{
    target->fd = open(target->part, O_WRONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK);
    if (target->fd < 0)
        return errno == ENOENT ? 0 : errno;
    wait_for_lock(target->fd, target->file);
    int code = is_part(target) && unlink(target->part) != 0 ? errno : 0;
    close(target->fd);
    return code;
}

/* An interrupt waits until the descriptor is stored, or it would leave the file behind. */
static void create_part(struct target *target)
{
    sigset_t all, before;
    sigfillset(&all);
    pthread_sigmask(SIG_BLOCK, &all, &before);
    target->fd = open(target->part, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
}

static int open_target(struct target *target, const char *file, bool force)
{
    struct stat found;
    target->fd = STDOUT_FILENO;
    if (strcmp(file, "-") == 0)
        return isatty(STDOUT_FILENO)
                   ? usage_error(
                         "cannot write a backup to a terminal: name a file, or redirect the output")
                   : COMMAND_OK;
    if (strpbrk(file, "\n\\") != NULL || strlen(file) > SUMS_PATH_MAX - 32)
        return usage_error("the file name is too long, or contains a backslash or a line break");
    target->file = file;
    snprintf(target->part, sizeof target->part, "%s.part", file);
    while (force || lstat(file, &found) != 0) {
        create_part(target);
        if (target->fd < 0) {
            int code = errno == EEXIST ? clear_part(target) : errno;
            if (code != 0)
                return refuse_file("write", target->part, code);
            continue;
        }
        wait_for_lock(target->fd, file);
        if (is_part(target))
            return COMMAND_OK;
        close(target->fd);
    }
    return usage_error("%s already exists; name another file, or use --force to replace it", file);
}

/* Flushes the file, gives it its final name, and writes the checksum file. */
static int finish_file(struct target *target, const char *sha256)
{
    char old[SUMS_PATH_MAX + 16];
    int code = fsync(target->fd) == 0 ? 0 : errno;
    snprintf(old, sizeof old, "%s.sha256", target->file);
    if (code == 0 && unlink(old) != 0 && errno != ENOENT)
        code = errno;
    if (code == 0 && rename(target->part, target->file) != 0)
        code = errno;
    if (code == 0)
        code = file_sync_directory(target->file);
    if (code == 0)
        code = checksums_write(target->file, sha256);
    return code == 0 ? COMMAND_OK : refuse_file("finish", target->file, code);
}

static int check(const struct target *target)
{
    const char *name = target->file != NULL ? target->file : "the output";
    if (target->written == target->snapshot.size &&
        checksums_xxh3(target->sums) == target->snapshot.checksum)
        return COMMAND_OK;
    return command_fail(COMMAND_NO_CLUSTER,
                        "the copy was damaged in transit from %s: %s is not a valid backup; try "
                        "again",
                        target->node, name);
}

/* As `restore` will: every block and row of the file. */
static int verify(const struct target *target)
{
    struct verifier verifier;
    verifier_init(&verifier, &node_state_checks);
    enum err err = verify_snapshot(&verifier, target->part);
    if (err == OK && verifier.info.checksum == target->snapshot.checksum)
        return COMMAND_OK;
    return command_fail(COMMAND_NOT_FOUND,
                        "the copy from %s is not a valid backup: it %s; see: holdfast doctor",
                        target->node, err != OK ? verifier.fault : "has changed on this disk");
}

/* The backup is good even if the cluster does not learn of it. */
static void record(struct session *session)
{
    struct holdfast_result *result = holdfast_backup_verified(session->db, &session->call);
    if (result->error != HOLDFAST_OK)
        fprintf(stderr,
                "holdfast: the backup is good, but the cluster has not recorded its time: %s\n",
                result->message);
    holdfast_result_free(result);
}

static void report(const struct target *target, const struct client_flags *flags,
                   const char *sha256)
{
    const struct holdfast_snapshot *snapshot = &target->snapshot;
    FILE *out = target->file != NULL ? stdout : stderr;
    if (flags->json) {
        struct json json;
        json_init_object(&json);
        json_text(&json, "file", target->file != NULL ? target->file : "-");
        json_u64(&json, "bytes", snapshot->size);
        json_text(&json, "node", target->node);
        json_u64(&json, "index", snapshot->index);
        json_u64(&json, "term", snapshot->term);
        json_u64(&json, "revision", snapshot->revision);
        json_u64(&json, "keys", snapshot->keys);
        json_id(&json, "digest", snapshot->digest);
        json_id(&json, "checksum", snapshot->checksum);
        json_text(&json, "sha256", sha256);
        json_print_object(&json, out);
        return;
    }
    fprintf(out, "%s: %s, %s at revision %" PRIu64 ", digest %016" PRIx64 ", from %s\n",
            target->file != NULL ? target->file : "written", SIZE_TEXT(snapshot->size),
            COUNTED(snapshot->keys, "key"), snapshot->revision, snapshot->digest, target->node);
}

/* ---- the command */

static int fetch(struct session *session, struct target *target)
{
    const struct holdfast_sink sink = { sizeof sink, on_begin, on_data, target };
    progress_line_show("downloading", 0, 0, PROGRESS_BYTES);
    struct holdfast_result *result = holdfast_get_snapshot(session->db, &sink, &session->call);
    progress_line_clear();
    if (result->error == HOLDFAST_OK) {
        client_note(session, result);
        holdfast_result_free(result);
        return check(target);
    }
    if (target->code == 0 && !target->cut)
        return client_fail(session, result);
    holdfast_result_free(result);
    if (target->cut)
        return command_fail(COMMAND_NO_CLUSTER,
                            "the transfer was interrupted, so the output is not a valid backup; "
                            "try again");
    return refuse_file("write", target->file != NULL ? target->part : "standard output",
                       target->code);
}

static int save(struct session *session, struct target *target)
{
    char sha256[SHA256_TEXT_MAX];
    target->sums = checksums_new();
    int status = fetch(session, target);
    checksums_sha256(target->sums, sha256);
    if (status == COMMAND_OK && target->file != NULL)
        status = verify(target);
    if (status == COMMAND_OK && target->file != NULL)
        status = finish_file(target, sha256);
    if (status == COMMAND_OK)
        report(target, &session->flags, sha256);
    else if (target->file != NULL)
        remove_part(target);
    if (status == COMMAND_OK && session->call.consistency == HOLDFAST_STALE)
        fputs("holdfast: a stale backup may lack acknowledged writes, even some that are in the "
              "node's log. If the majority is lost, keep the node's data directory: "
              "`holdfast recover` applies its whole log\n",
              stderr);
    else if (status == COMMAND_OK && target->file != NULL)
        record(session);
    if (target->file != NULL)
        close(target->fd);
    checksums_free(target->sums);
    return status;
}

static int back_up_to_file(struct session *session, const char *file)
{
    struct target target = { .fd = -1 };
    unfinished = &target;
    interrupt_catch(on_interrupt);
    int status = open_target(&target, file, session->flags.force);
    if (status == COMMAND_OK)
        status = save(session, &target);
    interrupt_restore();
    unfinished = NULL;
    return status;
}

/* Keeps the new backup and the --keep - 1 before it, and as many that are dated after it.  Files
 * with other names are never touched. */
static int back_up_to_folder(struct session *session, const char *path)
{
    struct backup_folder folder;
    unsigned removed = 0;
    int code = open_folder(&folder, path), status = COMMAND_NOT_FOUND;
    if (code != 0)
        refuse_file("use the directory", path, code);
    else
        status = back_up_to_file(session, folder.file);
    if (status == COMMAND_OK &&
        (code = remove_oldest(&folder, is_backup, session->flags.backups_kept - 1, &removed)) != 0)
        status = refuse_file("delete an old backup in", path, code);
    if (removed > 0 && !session->flags.json)
        printf("deleted %s\n", COUNTED(removed, "old backup"));
    if (folder.fd >= 0)
        close(folder.fd);
    return status;
}

int client_backup(struct session *session, int argc, char **argv)
{
    struct stat found;
    (void)argc;
    if (session->flags.backups_kept > 0 && strcmp(argv[0], "-") == 0)
        return usage_error("--keep needs a directory, not standard output");
    if (session->flags.backups_kept > 0)
        return back_up_to_folder(session, argv[0]);
    if (stat(argv[0], &found) == 0 && S_ISDIR(found.st_mode))
        return usage_error("%s is a directory: name a file, or say how many backups to keep in it "
                           "with --keep=N",
                           argv[0]);
    return back_up_to_file(session, argv[0]);
}
