/* backup_save.c - saves a snapshot of any node, or one moment of a folder (--from), in a file.
 *
 * The backup goes to FILE.part, which is renamed to FILE once it is complete, verified and
 * flushed.  The SHA-256 of FILE goes into FILE.sha256.  The cluster then records the time of the
 * backup, for monitoring.  With --keep, old backups are deleted last (backup_rotation.h).
 *
 * Concurrent backups to the same file or directory take turns, by flock(2). */
#include <cli/backup/backup_save.h>

#include <backup/backup_checksums.h>
#include <backup/backup_folder.h>
#include <backup/backup_rotation.h>
#include <backup/backup_source.h>
#include <backup/backup_writer.h>
#include <base/blob.h>
#include <base/config/command_line.h>
#include <base/encoding/json.h>
#include <base/encoding/text.h>
#include <base/err.h>
#include <base/error_text.h>
#include <base/os/clock.h>
#include <base/os/secret_file.h>
#include <base/os/shortage.h>
#include <base/progress_report.h>
#include <base/slice.h>
#include <cli/session/client_flags.h>
#include <cli/session/interrupt.h>
#include <cli/session/output.h>
#include <holdfast/client.h>
#include <statemachine/statemachine_members.h>
#include <wire/checksum.h>
#include <wire/row_stream.h>
#include <wire/snapshot_info.h>

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

/* The destination of one backup, and the state of its download. */
struct target {
    const char *file; /* The backup's final name, or NULL if it goes to standard output. */
    char part[SUMS_PATH_MAX];
    int fd;
    struct backup_writer writer;
    uint64_t current_ms;               /* The time for the label of a download, or 0. */
    struct holdfast_snapshot snapshot; /* With --from, `snapshot.node` is the folder. */
    char node[HOLDFAST_URL_MAX];
    struct checksum_stream *received_sum;
    uint64_t received_bytes;
    enum err decode_err;
    /* The error text if the snapshot's Raft index or term is invalid (backup_file_check_index), or
     * NULL.  Set only for a backup to standard output, which cannot be read back and verified after
     * the download as a file is. */
    const char *fault;
    /* How far this backup's data reaches (its revision and log index).  verify() sets this field,
     * and --keep uses it to decide which older backups are obsolete. */
    struct backup_position position;
    /* True if the download had to start over after part of it went to standard output, which cannot
     * be rewound. */
    bool output_corrupt;
};

/* ---- the callbacks that receive the download */

static bool on_begin(void *arg, const struct holdfast_snapshot *snapshot)
{
    struct target *target = arg;
    /* Standard output cannot be rewound.  If a failed download from another node has already
     * written to it, the output cannot become a valid backup. */
    target->output_corrupt = target->file == NULL && target->writer.size > 0;
    backup_writer_fini(&target->writer);
    backup_writer_init(&target->writer, target->fd, target->current_ms);
    if (target->file != NULL &&
        (ftruncate(target->fd, 0) != 0 || lseek(target->fd, 0, SEEK_SET) != 0))
        target->writer.write_errno = errno;
    target->snapshot = *snapshot;
    snprintf(target->node, sizeof target->node, "%s", snapshot->node);
    target->snapshot.node = target->node;
    target->received_bytes = 0;
    target->decode_err = OK;
    progress_line_clear();
    checksum_stream_end(target->received_sum);
    target->received_sum = checksum_stream_new();
    /* For a backup to standard output, at least check that the snapshot's Raft index and term are
     * plausible. */
    if (target->file == NULL)
        target->fault = backup_file_check_index(snapshot->index, snapshot->term);
    return target->writer.write_errno == 0 && !target->output_corrupt && target->fault == NULL;
}

static bool on_data(void *arg, const void *data, size_t size)
{
    struct target *target = arg;
    checksum_stream_add(target->received_sum, slice_of(data, size));
    target->received_bytes += size;
    /* Receive even a damaged snapshot to its end.  Its checksum then shows whether the node or the
     * network is at fault. */
    if (target->decode_err == OK)
        target->decode_err = row_decoder_feed(&target->writer.decoder, slice_of(data, size));
    progress_line_show("downloading", target->received_bytes, target->snapshot.size,
                       PROGRESS_BYTES);
    return target->writer.write_errno == 0;
}

/* ---- locking out concurrent backups */

/* Tries to lock the file without waiting.  Returns false only if another process holds the lock.
 * Other errors count as success, because some network file systems cannot lock at all. */
static bool try_lock(int fd)
{
    return flock(fd, LOCK_EX | LOCK_NB) == 0 || errno != EWOULDBLOCK;
}

/* Locks the file or directory `fd`, and waits while another backup holds it.  It polls instead of
 * blocking in flock, because under ThreadSanitizer a blocked flock would keep the handler for
 * Ctrl-C from running. */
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

/* ---- the file */

static const struct target *unfinished;

/* Returns true if the temporary path target->part still refers to the file that we have open.
 * Another backup may have renamed or deleted that file. */
static bool part_path_is_ours(const struct target *target)
{
    struct stat opened, named;
    return fstat(target->fd, &opened) == 0 && lstat(target->part, &named) == 0 &&
           opened.st_ino == named.st_ino;
}

/* Deletes the temporary file FILE.part, unless another backup has locked or replaced it. */
static void remove_part(const struct target *target)
{
    if (try_lock(target->fd) && part_path_is_ours(target))
        (void)unlink(target->part);
}

/* Deletes the partly downloaded backup and exits.  No request to the node is needed, because the
 * node releases its snapshot when the connection closes. */
static void on_interrupt(int number)
{
    remove_part(unfinished);
    interrupt_exit(number);
}

static int refuse_file(const char *what, const char *file, int code)
{
    return command_fail(COMMAND_FAILED, "cannot %s %s: %s", what, file,
                        shortage_strerror(code, file));
}

/* Removes an existing FILE.part.  If another backup process is still writing that file, waits for
 * it to finish first.  We never reuse the file, because another Unix user may own it or have it
 * open.  Returns 0 or an errno. */
static int clear_part(struct target *target)
{
    target->fd = open(target->part, O_WRONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK);
    if (target->fd < 0)
        return errno == ENOENT ? 0 : errno;
    wait_for_lock(target->fd, target->file);
    int code = part_path_is_ours(target) && unlink(target->part) != 0 ? errno : 0;
    close(target->fd);
    return code;
}

/* Creates FILE.part with all signals blocked.  The signal handler needs `target->fd` to delete the
 * file, so a signal before that assignment would leave the file behind. */
static void create_part(struct target *target)
{
    sigset_t all, before;
    sigfillset(&all);
    pthread_sigmask(SIG_BLOCK, &all, &before);
    target->fd = open(target->part, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
}

/* Checks that FILE, FILE.part and FILE.sha256 may all be created or replaced.  Returns false with a
 * message in `why`. */
static bool check_names(const char *file, struct error_text *why)
{
    static const char *const suffixes[] = { "", ".part", ".sha256" };
    for (size_t i = 0; i < sizeof suffixes / sizeof *suffixes; i++) {
        char name[SUMS_PATH_MAX];
        snprintf(name, sizeof name, "%s%s", file, suffixes[i]);
        if (!file_is_replaceable(name, why))
            return false;
    }
    return true;
}

static int open_target(struct target *target, const char *file, bool force)
{
    struct error_text why;
    struct stat found;
    target->fd = STDOUT_FILENO;
    if (strcmp(file, "-") == 0) {
        if (isatty(STDOUT_FILENO))
            return usage_error(
                "cannot write a backup to a terminal: name a file, or redirect the output");
        secret_output(stdout);
        return COMMAND_OK;
    }
    if (strpbrk(file, "\n\\") != NULL || strlen(file) > SUMS_PATH_MAX - 32)
        return usage_error("the file name is too long, or contains a backslash or a line break");
    if (!check_names(file, &why))
        return usage_error("%s, or - for standard output", why.text);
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
        if (part_path_is_ours(target))
            return COMMAND_OK;
        close(target->fd);
    }
    return usage_error("%s already exists; name another file, or use --force to replace it", file);
}

/* Flushes the file, gives it its final name, and writes the checksum file. */
static int finish_file(struct target *target, const char *sha256)
{
    char old[SUMS_PATH_MAX + 16];
    struct error_text why;
    int code = fsync(target->fd) == 0 ? 0 : errno;
    snprintf(old, sizeof old, "%s.sha256", target->file);
    if (code == 0 && unlink(old) != 0 && errno != ENOENT)
        code = errno;
    if (code == 0 && rename(target->part, target->file) != 0)
        code = errno;
    if (code == 0)
        code = file_sync_directory(target->file);
    if (code != 0)
        return refuse_file("finish", target->file, code);
    return checksums_write(target->file, sha256, &why)
               ? COMMAND_OK
               : command_fail(COMMAND_FAILED, "%s", why.text);
}

static int refuse_write(const struct target *target)
{
    return refuse_file("write", target->file != NULL ? target->part : "standard output",
                       target->writer.write_errno);
}

static int refuse_copy(const struct target *target, const char *fault)
{
    return command_fail(COMMAND_FAILED,
                        "the copy from %s is not a valid backup: it %s; see: holdfast doctor",
                        target->snapshot.node, fault);
}

/* Checks the downloaded file in the same way as `holdfast restore`, and returns the exit status.
 * Stores the backup's revision and timeline in `target->position`. */
static int verify(struct target *target)
{
    struct backup_file backup;
    int status = COMMAND_OK;
    if (backup_file_open(target->part, &backup) != OK)
        status = backup.fault.text[0] != '\0'
                     ? refuse_copy(target, backup.fault.text)
                     : command_fail(COMMAND_FAILED, "%s", backup.message.text);
    else if (backup.info.checksum != target->snapshot.checksum)
        status = refuse_copy(target, "has changed on this disk");
    else
        target->position = (struct backup_position){ .timeline = statemachine_timeline(backup.sm),
                                                     .revision = backup.info.revision };
    backup_file_close(&backup);
    return status;
}

/* The reasons why an old backup must not be deleted or replaced.  In a message, each text follows
 * the word "backup" or "backups". */
static const char *const keep_reasons[] = {
    [BACKUP_OTHER_TIMELINE] =
        "from another timeline: this cluster does not descend from that data, "
        "and may have started empty after losing it",
    [BACKUP_LATER_REVISION] =
        "with a later revision than the new one: the node that was asked lags "
        "behind, or has lost writes",
    [BACKUP_UNREADABLE] = "that this program cannot read; holdfast doctor --backup=FILE says why",
};

/* Refuses to overwrite an existing backup that may have data which the new backup lacks, for
 * example because the cluster has restarted empty.  Without this check, a nightly job with --force
 * could destroy the only good backup.  An existing file that is not a backup may be overwritten.
 * Returns the exit status. */
static int check_replaced_backup(const struct target *target)
{
    struct backup_position old;
    if (!backup_file_may_be_backup(target->file))
        return COMMAND_OK;
    enum backup_fate fate = backup_file_read_position(target->file, &old)
                                ? backup_rotation_compare(old, target->position)
                                : BACKUP_UNREADABLE;
    if (fate == BACKUP_EXPIRED)
        return COMMAND_OK;
    return command_fail(COMMAND_FAILED,
                        "%s was not replaced, because it is a backup %s; name another file, or "
                        "remove that one first",
                        target->file, keep_reasons[fate]);
}

/* Reports the finished backup to the cluster, which records the time for monitoring.  A failure is
 * only a warning, because the backup itself is good. */
static void report_to_cluster(struct session *session)
{
    struct holdfast_result *result = holdfast_backup_verified(session->db, &session->call);
    if (result->error != HOLDFAST_OK)
        fprintf(stderr,
                "holdfast: the backup is good, but the cluster has not recorded its time: %s\n",
                result->message);
    holdfast_result_free(result);
}

static void print_summary(const struct target *target, const struct client_flags *flags,
                          const char *sha256)
{
    const struct holdfast_snapshot *snapshot = &target->snapshot;
    FILE *out = target->file != NULL ? stdout : stderr;
    const uint64_t current_ms = target->writer.label.current_ms;
    const bool has_time = flags->backup != NULL && current_ms != 0;
    if (flags->json) {
        struct json json;
        json_init_object(&json);
        json_text(&json, "file", target->file != NULL ? target->file : "-");
        json_u64(&json, "bytes", snapshot->size);
        json_text(&json, flags->backup != NULL ? "from" : "node", snapshot->node);
        json_u64(&json, "index", snapshot->index);
        json_u64(&json, "term", snapshot->term);
        json_u64(&json, "revision", snapshot->revision);
        json_u64(&json, "keys", snapshot->keys);
        json_id(&json, "digest", snapshot->digest);
        json_id(&json, "checksum", snapshot->checksum);
        json_text(&json, "sha256", sha256);
        if (has_time)
            json_text(&json, "time", TIME_TEXT(current_ms));
        json_print_object(&json, out);
        return;
    }
    fprintf(out, "%s: %s, %s at revision %" PRIu64 ", digest %016" PRIx64 ", from %s\n",
            target->file != NULL ? target->file : "written", SIZE_TEXT(snapshot->size),
            COUNTED(snapshot->keys, "key"), snapshot->revision, snapshot->digest, snapshot->node);
    if (has_time)
        fprintf(out, "  data as of %s\n", TIME_TEXT(current_ms));
}

/* ---- saving one backup */

static int end_download(struct target *target, uint64_t received_checksum)
{
    struct backup_writer *writer = &target->writer;
    if (target->received_bytes != target->snapshot.size ||
        received_checksum != target->snapshot.checksum)
        return command_fail(
            COMMAND_NO_CLUSTER,
            "the copy was damaged in transit from %s: %s is not a valid backup; try "
            "again",
            target->node, target->file != NULL ? target->file : "the output");
    if (target->decode_err == OK && backup_writer_end(writer) == OK)
        return COMMAND_OK;
    return writer->write_errno != 0 ? refuse_write(target)
                                    : refuse_copy(target, writer->decoder.fault);
}

static int fetch(struct session *session, struct target *target)
{
    const struct holdfast_sink sink = { sizeof sink, on_begin, on_data, target };
    if (session->call.consistency != HOLDFAST_STALE)
        target->current_ms = clock_wall_ms();
    target->received_sum = checksum_stream_new();
    progress_line_show("downloading", 0, 0, PROGRESS_BYTES);
    struct holdfast_result *result = holdfast_get_snapshot(session->db, &sink, &session->call);
    uint64_t received_checksum = checksum_stream_end(target->received_sum);
    progress_line_clear();
    if (result->error == HOLDFAST_OK) {
        client_update_prompt(session, result);
        holdfast_result_free(result);
        return end_download(target, received_checksum);
    }
    if (target->writer.write_errno == 0 && !target->output_corrupt && target->fault == NULL)
        return client_fail(session, result);
    holdfast_result_free(result);
    if (target->fault != NULL)
        return refuse_copy(target, target->fault);
    if (target->output_corrupt)
        return command_fail(COMMAND_NO_CLUSTER,
                            "the transfer was interrupted, so the output is not a valid backup; "
                            "try again");
    return refuse_write(target);
}

static int copy_moment(const struct client_flags *flags, struct target *target)
{
    struct backup_source source;
    struct snapshot_info info = { 0 };
    int status = COMMAND_OK;
    if (!backup_file_check_at(flags->backup, flags->call.at))
        return COMMAND_USAGE;
    enum err err = backup_source_open(flags->backup, flags->call.at, flags->run, &source);
    if (err == OK)
        err = backup_writer_copy_source(&target->writer, &source, &info);
    if (target->writer.write_errno != 0)
        status = refuse_write(target);
    else if (err != OK)
        status = backup_file_fail(&source.file, err);
    target->snapshot = (struct holdfast_snapshot){ .index = info.index,
                                                   .term = info.term,
                                                   .revision = info.revision,
                                                   .keys = info.keys,
                                                   .digest = info.digest,
                                                   .node = flags->backup };
    backup_source_close(&source);
    return status;
}

static int save(struct session *session, struct target *target)
{
    char sha256[SHA256_TEXT_MAX];
    const struct client_flags *flags = &session->flags;
    bool is_download = flags->backup == NULL;
    bool wants_newest = flags->call.at == NULL && flags->run == 0;
    backup_writer_init(&target->writer, target->fd, 0);
    int status = is_download ? fetch(session, target) : copy_moment(flags, target);
    target->snapshot.size = target->writer.size;
    target->snapshot.checksum = checksums_xxh3(target->writer.sums);
    checksums_sha256(target->writer.sums, sha256);
    if (status == COMMAND_OK && target->file != NULL)
        status = verify(target);
    if (status == COMMAND_OK && target->file != NULL && wants_newest)
        status = check_replaced_backup(target);
    if (status == COMMAND_OK && target->file != NULL)
        status = finish_file(target, sha256);
    if (status == COMMAND_OK)
        print_summary(target, flags, sha256);
    else if (target->file != NULL)
        remove_part(target);
    if (status == COMMAND_OK && is_download && session->call.consistency == HOLDFAST_STALE)
        fputs("holdfast: a stale backup may lack acknowledged writes, even some that are in the "
              "node's log. If the majority is lost, keep the node's data directory: "
              "`holdfast recover` applies its whole log\n",
              stderr);
    else if (status == COMMAND_OK && is_download && target->file != NULL)
        report_to_cluster(session);
    if (target->file != NULL)
        close(target->fd);
    backup_writer_fini(&target->writer);
    return status;
}

int backup_save_file(struct session *session, const char *file, struct backup_position *position)
{
    struct target target = { .fd = -1 };
    unfinished = &target;
    interrupt_catch(on_interrupt);
    int status = open_target(&target, file, session->flags.force);
    if (status == COMMAND_OK)
        status = save(session, &target);
    interrupt_restore();
    unfinished = NULL;
    *position = target.position;
    return status;
}

/* ---- a directory of backups */

/* Reports the old backups that were kept for the reason `fate`.  Prints why they were not deleted,
 * and an `rm` command that removes them.  fates[i] says what was decided for backups[i]. */
static void report_protected(const char *folder, const struct stored_backup *backups, size_t n,
                             const enum backup_fate *fates, enum backup_fate fate)
{
    uint64_t count = 0;
    for (size_t i = 0; i < n; i++)
        if (fates[i] == fate)
            count++;
    if (count == 0)
        return;
    fflush(stdout);
    fprintf(stderr, "holdfast: kept %s %s. If that data is no longer needed, run: rm",
            COUNTED(count, "backup"), keep_reasons[fate]);
    for (size_t i = 0; i < n; i++)
        if (fates[i] == fate)
            backup_folder_print_files(stderr, folder, backups[i].name);
    fputc('\n', stderr);
}

static int rotate(const struct client_flags *flags, const char *folder, uint64_t keep,
                  const struct stored_backup *newest)
{
    struct stored_backup *backups;
    size_t n;
    uint64_t removed = 0;
    int code = backup_folder_list(folder, &backups, &n);
    if (code != 0)
        return refuse_file("list the backups in", folder, code);
    enum backup_fate *fates = memory_grow(NULL, n + 1, sizeof *fates);
    backup_rotation_decide(backups, n, newest, keep, fates);
    for (size_t i = 0; i < n && code == 0; i++) {
        if (fates[i] != BACKUP_EXPIRED)
            continue;
        code = backup_folder_remove(folder, backups[i].name);
        if (code == 0)
            removed++;
    }
    if (removed > 0 && !flags->json)
        printf("deleted %s\n", COUNTED(removed, "old backup"));
    report_protected(folder, backups, n, fates, BACKUP_OTHER_TIMELINE);
    report_protected(folder, backups, n, fates, BACKUP_LATER_REVISION);
    report_protected(folder, backups, n, fates, BACKUP_UNREADABLE);
    free(fates);
    free(backups);
    return code == 0 ? COMMAND_OK : refuse_file("delete an old backup in", folder, code);
}

int backup_save_lock_folder(const char *folder, int *fd)
{
    int code = mkdir(folder, 0700) == 0 ? 0 : errno;
    if (code != 0 && access(folder, F_OK) != 0)
        return code;
    *fd = open(folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (*fd < 0)
        return errno;
    wait_for_lock(*fd, folder);
    return backup_folder_remove_unfinished(folder);
}

int backup_save_to_folder(struct session *session, const char *folder, uint64_t keep)
{
    struct stored_backup newest = { .is_readable = true };
    char file[SUMS_PATH_MAX];
    int fd = -1, code = backup_save_lock_folder(folder, &fd);
    if (code == 0)
        code = backup_folder_new_name(clock_wall_ms(), newest.name);
    if (code == 0 && snprintf(file, sizeof file, "%s/%s", folder, newest.name) >= (int)sizeof file)
        code = ENAMETOOLONG;
    int status = code == 0 ? backup_save_file(session, file, &newest.position)
                           : refuse_file("use the directory", folder, code);
    if (status == COMMAND_OK)
        status = rotate(&session->flags, folder, keep, &newest);
    if (fd >= 0)
        close(fd);
    return status;
}
