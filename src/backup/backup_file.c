/* backup_file.c - verifies a backup file, and opens it as a state machine that can only be read. */
#include <backup/backup_file.h>

#include <backup/backup_checksums.h>
#include <backup/backup_label.h>
#include <base/config/command_line.h>
#include <base/encoding/text.h>
#include <base/os/clock.h>
#include <base/os/text_file.h>
#include <base/os/thread.h>
#include <base/panic.h>
#include <base/slice.h>
#include <statemachine/statemachine_checks.h>
#include <statemachine/statemachine_reads.h>
#include <storage/lmdb_version_check.h>
#include <storage/snapshot/verify.h>
#include <storage/state_store.h>
#include <wire/row_stream.h>

#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

__attribute__((format(printf, 3, 4))) static enum err fail(struct backup_file *backup, enum err err,
                                                           const char *format, ...)
{
    va_list args;
    va_start(args, format);
    vsnprintf(backup->message.text, sizeof backup->message, format, args);
    va_end(args);
    return err;
}

/* ---- Verifying a backup */

/* Raft indexes and terms can go up to 2^62.  Those in a backup must stay in the lower half of that
 * range, so that the restored cluster does not run out of them. */
#define INDEX_OR_TERM_MAX (UINT64_C(1) << 61)

#define SHA256_MISMATCH "is damaged: it does not match its .sha256 file"

static enum err check_kind(struct backup_file *backup)
{
    struct stat status;
    if (strcmp(backup->path, "-") == 0 ||
        (stat(backup->path, &status) == 0 && S_ISFIFO(status.st_mode)))
        return fail(backup, ERR_IO,
                    "a pipe is not a regular file; save the backup to a file first");
    int fd = open(backup->path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    if (fd < 0)
        return fail(backup, ERR_IO, "cannot read %s: %s; give the path of a backup", backup->path,
                    strerror(errno));
    bool is_file = fstat(fd, &status) == 0 && S_ISREG(status.st_mode);
    close(fd);
    if (!is_file)
        return fail(backup, ERR_IO, "%s is not a regular file; give the path of a backup",
                    backup->path);
    return lmdb_version_check_file(backup->path, &backup->message);
}

/* Checks the backup against the SHA-256 in the companion file FILE.sha256.  Without that file, it
 * uses the SHA-256 at the end of the backup, which is present if the backup was saved through
 * etcd's API.  Returns OK if there is no SHA-256 in either place. */
static enum err check_sha256(struct backup_file *backup)
{
    char wanted[SHA256_TEXT_MAX], found[SHA256_TEXT_MAX];
    const char *path = backup->path, *damage = NULL;
    int code = checksums_read(path, wanted);
    if (code == EILSEQ)
        return fail(backup, ERR_IO, "%s.sha256:1: " TEXT_FILE_NOT_UTF8, path);
    if (code == EINVAL) {
        damage = "has a .sha256 file that does not begin with a checksum";
    } else if (code == 0) {
        code = checksums_of_file(path, found);
        if (code == 0 && strcmp(wanted, found) != 0)
            damage = SHA256_MISMATCH;
    } else if (code == ENOENT) {
        code = checksums_check_trailer(path);
        if (code == EINVAL)
            damage = "is damaged: it does not match the SHA-256 at its end";
    }
    backup->has_sha256 = code == 0;
    if (damage != NULL)
        return fail(backup, ERR_CORRUPT, "%s %s; use another backup", path, damage);
    if (code != 0 && code != ENOENT)
        return fail(backup, ERR_IO, "cannot read %s and its .sha256: %s", path, strerror(code));
    return OK;
}

const char *backup_file_check_index(uint64_t index, uint64_t term)
{
    if (index == 0)
        return "is from a node that had not received any data yet";
    if (term == 0 || term > INDEX_OR_TERM_MAX || index > INDEX_OR_TERM_MAX)
        return "has an impossible log index or term";
    return NULL;
}

/* Refuses a file without our header.  Only a checksum beside it can show that it once had one. */
static enum err refuse_other_file(struct backup_file *backup)
{
    char wanted[SHA256_TEXT_MAX], found[SHA256_TEXT_MAX];
    const char *path = backup->path;
    backup->lacks_header = true;
    if (checksums_read(path, wanted) == 0 && checksums_of_file(path, found) == 0 &&
        strcmp(wanted, found) != 0)
        return fail(backup, ERR_CORRUPT, "%s " SHA256_MISMATCH "; use another backup", path);
    return fail(backup, ERR_FOREIGN,
                "%s is not a Holdfast backup: it lacks the header; if it is compressed or an "
                "archive, unpack it first; copy the data of etcd with holdfast etcd-import, and an "
                "export with: holdfast import %s",
                path, SHELL_PATH(path));
}

static enum err check_contents(struct backup_file *backup)
{
    struct verifier verifier;
    verifier_init(&verifier, &statemachine_checks);
    enum err err = snapshot_file_open(backup->path, &verifier, &backup->file);
    if (err != OK)
        error_text_set(&backup->fault, "%s", verifier.fault.text);
    if (verifier.unsupported)
        return fail(backup, ERR_FOREIGN, "the backup %s", verifier.fault.text);
    if (err == ERR_IO)
        return fail(backup, err, "%s %s", backup->path, verifier.fault.text);
    if (err != OK && !snapshot_file_has_header(&backup->file))
        return refuse_other_file(backup);
    if (err != OK)
        return fail(backup, ERR_CORRUPT,
                    "%s is not a complete, valid backup: it %s; use another one, or make one "
                    "with: holdfast backup FILE",
                    backup->path, verifier.fault.text);
    backup->info = verifier.info;
    backup->cluster = verifier.cluster;
    backup->origin = verifier.origin;
    const char *fault = backup_file_check_index(backup->info.index, backup->info.term);
    if (fault == NULL)
        return OK;
    error_text_set(&backup->fault, "%s", fault);
    return fail(backup, ERR_CORRUPT, "%s %s; use another backup", backup->path, fault);
}

struct hashing {
    /* The hashing thread's own copy of the backup_file, so that it does not write to the same
     * `why` buffer as the calling thread. */
    struct backup_file backup;
    enum err err;
};

static void *run_hashing(void *arg)
{
    struct hashing *hashing = arg;
    hashing->err = check_sha256(&hashing->backup);
    return NULL;
}

/* Verifies the backup's contents and its SHA-256.  The two checks take about equally long, so they
 * run in parallel.  If both fail, reports the error of the contents check, because that error says
 * where the damage is. */
static enum err check_file(struct backup_file *backup)
{
    struct hashing hashing = { *backup, OK };
    pthread_t thread;
    bool is_parallel = thread_start(&thread, "sha256", run_hashing, &hashing);
    enum err err = check_contents(backup);
    if (is_parallel)
        pthread_join(thread, NULL);
    else
        run_hashing(&hashing);
    backup->has_sha256 = hashing.backup.has_sha256;
    if (err == OK && hashing.err != OK)
        return fail(backup, hashing.err, "%s", hashing.backup.message.text);
    return err;
}

/* ---- Opening a verified backup */

static enum err load_label(struct backup_file *backup)
{
    struct backup_label label;
    if (backup_label_read(backup->file.store, &label) != OK)
        return fail(backup, ERR_CORRUPT, "%s has a malformed label; use another backup",
                    backup->path);
    backup->current_ms = label.current_ms != 0 ? label.current_ms : backup->latest.time_ms;
    backup->has_labeled_time = label.current_ms != 0;
    backup->highest =
        label.highest.revision >= backup->latest.revision ? label.highest : backup->latest;
    return OK;
}

static enum err load(struct backup_file *backup)
{
    enum err err = statemachine_new(backup->file.store, &backup->sm);
    if (err == OK)
        err = statemachine_resolve(backup->sm, (struct when){ WHEN_NOW, 0 }, 0, &backup->latest);
    if (err == OK)
        backup->oldest = statemachine_oldest(backup->sm);
    return err == OK ? OK : fail(backup, ERR_IO, "cannot read %s: %s", backup->path, err_text(err));
}

enum err backup_file_open(const char *path, struct backup_file *out)
{
    *out = (struct backup_file){ .path = path };
    enum err err = check_kind(out);
    if (err == OK)
        err = check_file(out);
    if (err == OK)
        err = load(out);
    return err == OK ? load_label(out) : err;
}

void backup_file_close(struct backup_file *backup)
{
    statemachine_free(backup->sm);
    snapshot_file_close(&backup->file);
    backup->sm = NULL;
}

int backup_file_fail(const struct backup_file *backup, enum err err)
{
    return command_fail(err == ERR_CORRUPT ? EXIT_STATUS_CORRUPT : EXIT_STATUS_USAGE, "%s%s",
                        backup->message.text, err == ERR_CORRUPT ? "; nothing was changed" : "");
}

/* ---- Reading only the beginning of a backup */

/* Fills in `arg`, a struct backup_position, from the rows of the table `meta`.  That table comes
 * first in a backup.  So at the first row of another table, this callback returns ERR_NOT_FOUND to
 * stop the decoder. */
static enum err take_position(void *arg, const struct stream_row *row)
{
    struct backup_position *position = arg;
    bool is_valid = true;
    if (row->table != TABLE_META)
        return ERR_NOT_FOUND;
    if (slice_equal(row->key, slice_text("timeline")))
        is_valid = text_read_id(row->value, &position->timeline);
    else if (slice_equal(row->key, slice_text("revision")))
        is_valid = text_read_number(row->value, &position->revision);
    else if (slice_equal(row->key, slice_text("revision_time_ms")))
        is_valid = text_read_number(row->value, &position->time_ms);
    else if (slice_equal(row->key, slice_text("cluster")))
        is_valid = text_read_id(row->value, &position->cluster);
    else if (slice_equal(row->key, slice_text("applied_index")))
        is_valid = text_read_number(row->value, &position->index);
    else if (slice_equal(row->key, slice_text("cluster_version")))
        is_valid = text_read_number(row->value, &position->cluster_version);
    return is_valid ? OK : ERR_CORRUPT;
}

bool backup_file_read_position(const char *path, struct backup_position *out)
{
    struct row_decoder decoder = { .take = take_position, .arg = out };
    /* Read only ROW_STREAM_ALIGNMENT bytes at a time.  The rows' total length is a multiple of that
     * size, so no read goes past their end.  A larger read could include the SHA-256 that may
     * follow the rows, and the decoder would reject those bytes. */
    unsigned char bytes[ROW_STREAM_ALIGNMENT];
    enum err err = OK;
    /* A state that was never written to has no `revision` row, and is at revision 1. */
    *out = (struct backup_position){ .revision = 1 };
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    if (fd < 0)
        return false;
    while (err == OK && !decoder.ended) {
        ssize_t got = read(fd, bytes, sizeof bytes);
        if (got <= 0)
            break;
        err = row_decoder_feed(&decoder, slice_of(bytes, (size_t)got));
    }
    close(fd);
    row_stream_fini(&decoder.stream);
    return err == ERR_NOT_FOUND || (err == OK && decoder.ended);
}

bool backup_file_may_be_backup(const char *path)
{
    char head[sizeof ROW_STREAM_MAGIC - 1] = { 0 };
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    if (fd < 0)
        return errno != ENOENT;
    bool is_read = read(fd, head, sizeof head) >= 0;
    close(fd);
    return !is_read || memcmp(head, ROW_STREAM_MAGIC, sizeof head) == 0;
}

enum err backup_file_revision(struct backup_file *backup, const char *at, uint64_t *revision)
{
    struct error_text why;
    struct when when = { WHEN_NOW, 0 };
    struct moment found;
    if (at != NULL && !when_parse(slice_text(at), &when, &why))
        return fail(backup, ERR_BAD_REQUEST, "--at: %s", why.text);
    const uint64_t now_ms = clock_wall_ms();
    enum err err = statemachine_resolve(backup->sm, when, now_ms, &found);
    *revision = found.revision;
    const char *latest = MOMENT_TEXT(backup->latest);
    if (err == OK)
        return OK;
    if (err == ERR_BAD_REQUEST) {
        const struct when_choices choices = statemachine_time_choices(backup->sm, when, now_ms);
        char text[WHEN_CHOICES_TEXT_MAX];
        return fail(backup, err, "--at=%s: %s; give a revision instead", at,
                    when_choices_text(&choices, text));
    }
    if (err != ERR_COMPACTED && err != ERR_OUT_OF_RANGE)
        return fail(backup, ERR_IO, "cannot read %s: %s", backup->path, err_text(err));
    return fail(backup, ERR_BAD_REQUEST,
                "%s covers the revisions from %s to %s, not --at=%s; use %s backup", backup->path,
                MOMENT_TEXT(backup->oldest), latest, at,
                err == ERR_COMPACTED ? "an older" : "a newer");
}

bool backup_file_check_at(const char *path, const char *at)
{
    struct stat status;
    if (at == NULL || stat(path, &status) != 0 || S_ISDIR(status.st_mode))
        return true;
    fputs("holdfast: --at needs the directory of a continuous backup, because a file holds the "
          "whole state of only one moment; to copy the keys of an earlier moment into a running "
          "cluster, run: holdfast export",
          stderr);
    text_shell_word(stderr, " --backup=", slice_text(path), false);
    text_shell_word(stderr, " --at=", slice_text(at), false);
    fputs(" | holdfast import -\n", stderr);
    return false;
}
