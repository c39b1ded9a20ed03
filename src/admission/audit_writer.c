/* audit_writer.c - writes the audit log from a thread of its own.
 *
 * A full or stalled disk never blocks a request.  Lines wait in a queue of limited size, and a line
 * is dropped if it does not fit into the queue or onto the disk.  The number of dropped lines is
 * reported in the node's ordinary log, at most every ten seconds. */
#include <admission/audit_writer.h>

#include <base/blob.h>
#include <base/job_queue.h>
#include <base/log.h>
#include <base/os/clock.h>
#include <base/os/descriptors.h>
#include <base/os/file_user.h>
#include <base/os/thread.h>
#include <base/panic.h>

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <libgen.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

enum { QUEUE_MAX = 8 * 1024 * 1024, LOG_LOST_MS = 10 * 1000, CLOSE_TIMEOUT_S = 2 };

struct audit {
    pthread_t thread;
    /* The lines to write.  The event QUEUE_WOKEN on this queue asks the thread to reopen the
     * file. */
    struct job_queue lines;
    /* The number of lines that were dropped since the last error message about lost lines. */
    _Atomic uint64_t lost;

    /* While the writer thread runs, no other thread uses the remaining fields. */
    char *path;
    int fd;
    /* True if a failed write left half a line in the file.  The next write must then begin with a
     * line feed. */
    bool torn;
    bool reopen_failed;
    uint64_t logged_ms;
};

static int open_file(const char *path)
{
    file_user_suspend();
    int fd = open(path, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC | O_NONBLOCK | O_NOCTTY, 0600);
    file_user_resume();
    /* The path may be a named pipe, so O_NONBLOCK was needed to stop open() from waiting for a
     * reader.  Clear the flag now, so that writes wait while the pipe is full.  With non-blocking
     * writes, every line that is longer than the pipe's buffer would be lost. */
    if (fd >= 0)
        fcntl(fd, F_SETFL, O_APPEND);
    return fd;
}

/* ---- the thread */

static void reopen(struct audit *audit)
{
    int fd = open_file(audit->path);
    if (fd < 0) {
        log_error("cannot reopen the audit log; still writing to the old file",
                  "file=%s why=\"%s\"", audit->path, strerror(errno));
        audit->reopen_failed = true;
        return;
    }
    if (audit->reopen_failed)
        log_info("reopened the audit log", "file=%s", audit->path);
    audit->reopen_failed = false;
    close(audit->fd);
    audit->fd = fd;
    audit->torn = false;
}

static void write_lines(struct audit *audit, const struct blob *lines)
{
    size_t written = 0;
    if (!audit->torn || descriptors_write_all(audit->fd, "\n", 1) == 1) {
        written = descriptors_write_all(audit->fd, lines->data, lines->size);
        audit->torn = written > 0 && lines->data[written - 1] != '\n';
    }
    for (size_t i = written; i < lines->size; i++)
        if (lines->data[i] == '\n')
            audit->lost++;
}

static void log_lost(struct audit *audit, int error)
{
    uint64_t now_ms = clock_monotonic_ms();
    if (audit->lost == 0 || (audit->logged_ms != 0 && now_ms - audit->logged_ms < LOG_LOST_MS))
        return;
    audit->logged_ms = now_ms;
    log_recurring(LOG_LEVEL_ERROR, "lines of the audit log were lost; requests are still served",
                  "file=%s lines=%" PRIu64 " why=\"%s\"", audit->path,
                  atomic_exchange(&audit->lost, 0),
                  error != 0 ? strerror(error) : "the disk is too slow");
}

static void *run(void *arg)
{
    struct audit *audit = arg;
    struct job_list taken = STAILQ_HEAD_INITIALIZER(taken);
    int error = 0; /* The errno value of the latest write, or 0 if that write succeeded. */
    for (unsigned events = 0; (events & QUEUE_CLOSED) == 0;) {
        events = job_queue_wait(&audit->lines, QUEUE_JOBS | QUEUE_WOKEN | QUEUE_CLOSED,
                                QUEUE_FOREVER, &taken);
        if (events & QUEUE_WOKEN)
            reopen(audit);
        if (events & QUEUE_JOBS) {
            struct blob *lines = blob_new(audit->lines.record_bytes);
            job_queue_join(&audit->lines, &taken, lines);
            errno = 0;
            write_lines(audit, lines);
            error = errno;
            blob_unref(lines);
        }
        /* At shutdown, report the lost lines even if the last report was less than LOG_LOST_MS
         * ago. */
        if (events & QUEUE_CLOSED)
            audit->logged_ms = 0;
        log_lost(audit, error);
    }
    return NULL;
}

/* ---- interface */

static bool refuse_path(const char *path, int code, struct error_text *why)
{
    return reject(why, "cannot write the audit log %.500s: %s%s", path, strerror(code),
                  code == EROFS ? "; under systemd, put it in /var/log/holdfast, or add its "
                                  "directory to ReadWritePaths of the unit"
                                : "");
}

bool audit_check(const char *path, struct error_text *why)
{
    struct stat found;
    char *copy = memory_strdup(path);
    int code = 0;
    file_user_suspend();
    if (stat(path, &found) != 0)
        code = errno == ENOENT && access(dirname(copy), W_OK) == 0 ? 0 : errno;
    else if (S_ISDIR(found.st_mode))
        code = EISDIR;
    else if (access(path, W_OK) != 0)
        code = errno;
    file_user_resume();
    free(copy);
    return code == 0 || refuse_path(path, code, why);
}

bool audit_open(const char *path, struct audit **out, struct error_text *why)
{
    int fd = open_file(path);
    if (fd < 0)
        return refuse_path(path, errno, why);
    struct audit *audit = memory_new(sizeof *audit);
    audit->fd = fd;
    audit->path = memory_strdup(path);
    job_queue_init(&audit->lines);
    if (!thread_start(&audit->thread, "audit", run, audit))
        panic(EXIT_STATUS_IO, "cannot start the audit log thread");
    *out = audit;
    return true;
}

void audit_close(struct audit *audit)
{
    struct timespec until;
    if (audit == NULL)
        return;
    job_queue_raise(&audit->lines, QUEUE_CLOSED);
    clock_gettime(CLOCK_REALTIME, &until);
    until.tv_sec += CLOSE_TIMEOUT_S;
    if (pthread_timedjoin_np(audit->thread, NULL, &until) != 0) {
        log_error("cannot flush the audit log: its disk has stalled", "file=%s", audit->path);
        /* Do not free `audit`, because the blocked thread still uses it.  The thread ends with the
         * process. */
        return;
    }
    close(audit->fd);
    job_queue_fini(&audit->lines);
    free(audit->path);
    free(audit);
}

void audit_reopen(struct audit *audit)
{
    job_queue_raise(&audit->lines, QUEUE_WOKEN);
}

void audit_add(struct audit *audit, struct slice line)
{
    if (job_queue_add_record(&audit->lines, line, QUEUE_MAX) == 0)
        audit->lost++;
}

bool audit_try_add(struct audit *audit, struct slice line)
{
    return job_queue_add_record(&audit->lines, line, QUEUE_MAX / 2) != 0;
}
