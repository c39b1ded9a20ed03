/* log.c - formats log lines, and writes each in one piece to standard error.
 *
 * A full pipe or a stalled disk must not block the node.  But standard error cannot be made
 * non-blocking: O_NONBLOCK would affect other processes too, and regular files ignore it.  So a
 * separate thread writes the lines.
 *
 * Normally, a thread that logs a line still waits until the line is written.  That way the log is
 * complete after a crash, and an event appears in the log before its effects are visible.
 *
 * These waits are limited to a total of WAIT_BUDGET_US per second.  Once that time is used up,
 * threads only queue their lines.  If the queue is full, lines are dropped. */
#include <base/log.h>

#include <base/arithmetic.h>
#include <base/encoding/json.h>
#include <base/encoding/text.h>
#include <base/job_queue.h>
#include <base/log_json.h>
#include <base/os/clock.h>
#include <base/os/terminal.h>
#include <base/os/thread.h>
#include <base/panic.h>
#include <base/slice.h>

#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

static _Atomic int current_level = LOG_LEVEL_INFO;
static enum log_format current_format = LOG_FORMAT_TEXT;
static char node_name[80];

static const char *const level_names[] = { "error", "warn", "info", "debug" };

/* Logs that the JSON writer could not allocate memory.  With LOG_FORMAT_JSON, logging uses a JSON
 * writer too.  That does not recurse, because this line fits into the writer's built-in buffer. */
static void log_out_of_memory(void)
{
    log_error("out of memory", "exit=%d", (int)EXIT_STATUS_IO);
    log_flush();
}

void log_setup(enum log_level level, enum log_format format, const char *name)
{
    atomic_store(&current_level, (int)level);
    current_format = format;
    json_on_out_of_memory(log_out_of_memory);
    snprintf(node_name, sizeof node_name, "%s", name);
}

void log_set_level(enum log_level level)
{
    atomic_store(&current_level, (int)level);
}

enum log_level log_get_level(void)
{
    return (enum log_level)atomic_load_explicit(&current_level, memory_order_relaxed);
}

enum log_format log_get_format(void)
{
    return current_format;
}

/* ---- systemd's journal */

static bool is_journal;

/* systemd sets JOURNAL_STREAM to the device and inode of the journal's socket; see systemd.exec(5).
 * A process inherits the variable even if its standard error was redirected elsewhere.  So compare
 * the variable with the actual device and inode of standard error. */
void log_detect_journal(void)
{
    const char *stream = getenv("JOURNAL_STREAM");
    char stderr_id[48];
    struct stat status;
    if (stream == NULL || fstat(STDERR_FILENO, &status) != 0)
        return;
    snprintf(stderr_id, sizeof stderr_id, "%ju:%ju", (uintmax_t)status.st_dev,
             (uintmax_t)status.st_ino);
    is_journal = strcmp(stream, stderr_id) == 0;
}

const char *log_priority_prefix(enum log_level level)
{
    static const char *const prefixes[] = { [LOG_LEVEL_ERROR] = "<3>",
                                            [LOG_LEVEL_WARN] = "<4>",
                                            [LOG_LEVEL_INFO] = "<6>",
                                            [LOG_LEVEL_DEBUG] = "<7>" };
    return is_journal ? prefixes[level] : "";
}

/* ---- the queue and its thread */

enum { QUEUE_BYTES_MAX = 256 * 1024, WAIT_BUDGET_US = 20 * 1000, SECOND_US = 1000 * 1000 };

static struct {
    /* This queue is never destroyed, because detached threads may log until the process ends. */
    struct job_queue lines;
    pthread_t thread;
    atomic_bool running;
    /* `waited_us` is the total time that all threads have waited for their log lines to be written,
     * in the second that began at `window_start_us`. */
    _Atomic uint64_t window_start_us, waited_us;
    _Atomic uint64_t dropped;
} queue;

/* Writes a line to standard error, in a single write if possible, so that the lines of several
 * processes do not mix.  If the write fails, counts the line as dropped and returns false. */
static bool write_whole(const char *line, size_t size)
{
    while (size > 0) {
        ssize_t n = write(STDERR_FILENO, line, size);
        if (n < 0 && (errno == EAGAIN || errno == EINTR)) {
            poll(&(struct pollfd){ .fd = STDERR_FILENO, .events = POLLOUT }, 1, -1);
            continue;
        }
        if (n <= 0) {
            queue.dropped++;
            return false;
        }
        line += n;
        size -= (size_t)n;
    }
    return true;
}

static bool write_line(const char *line, size_t size)
{
    char escaped[sizeof "<3>" + LOG_LINE_MAX + TERMINAL_ESCAPE_MAX];
    for (struct slice rest = slice_of(line, size); rest.size > 0;)
        if (!write_whole(escaped, terminal_escape(&rest, escaped, sizeof escaped)))
            return false;
    return true;
}

/* The logger thread writes the queued lines.  If lines were dropped, it reports their number once
 * it has caught up, so that the report is not dropped too. */
static void *run(void *arg)
{
    uint64_t reported = 0;
    struct job_list taken = STAILQ_HEAD_INITIALIZER(taken);
    for (;;) {
        struct job_record *line = job_queue_next(&queue.lines, &taken);
        if (line == NULL)
            break;
        bool written = write_line(line->data, line->size);
        bool is_last = queue.lines.record_bytes == line->size;
        uint64_t dropped = queue.dropped;
        if (written && is_last && dropped > reported) {
            log_error("log lines were dropped because standard error did not accept them",
                      "lines=%" PRIu64, dropped - reported);
            reported = dropped;
        }
        job_queue_release(&queue.lines, line);
    }
    return arg;
}

static bool wait_until_drained(uint64_t timeout_us)
{
    return queue.running && job_queue_wait(&queue.lines, QUEUE_DRAINED, timeout_us, NULL) != 0;
}

static void wait_briefly(void)
{
    uint64_t now_us = clock_monotonic_us();
    if (now_us - queue.window_start_us >= SECOND_US) {
        queue.window_start_us = now_us;
        queue.waited_us = 0;
    }
    wait_until_drained(saturating_sub(WAIT_BUDGET_US, queue.waited_us));
    queue.waited_us += clock_monotonic_us() - now_us;
}

/* Passes a line to the logger thread.  If that thread is not running, writes the line directly. */
static void queue_line(const char *text, size_t size)
{
    if (!queue.running) {
        write_line(text, size);
        return;
    }
    size_t queued = job_queue_add_record(&queue.lines, slice_of(text, size), QUEUE_BYTES_MAX);
    if (queued == 0)
        queue.dropped++;
    /* If the queue holds only this line, wait until it is written.  If older lines are still
     * queued, standard error is slow, so do not wait. */
    else if (queued == size)
        wait_briefly();
}

void log_start_thread(void)
{
    job_queue_init(&queue.lines);
    queue.running = thread_start(&queue.thread, "logger", run, NULL);
}

void log_flush(void)
{
    wait_until_drained(SECOND_US);
}

void log_stop_thread(void)
{
    if (!wait_until_drained(SECOND_US))
        /* The logger thread is stuck in a write, so joining it would hang.  It ends with the
         * process. */
        return;
    queue.running = false;
    job_queue_raise(&queue.lines, QUEUE_CLOSED);
    pthread_join(queue.thread, NULL);
}

uint64_t log_dropped_lines(void)
{
    return queue.dropped;
}

/* ---- lines */

static size_t format_text(char line[LOG_LINE_MAX], const char *when, enum log_level level,
                          const char *sentence, const char *pairs)
{
    int printed =
        snprintf(line, LOG_LINE_MAX - 1, "%s %-5s %s%s%s%s%s", when, level_names[level], node_name,
                 node_name[0] ? " " : "", sentence, pairs[0] ? " " : "", pairs);
    const size_t text_max = LOG_LINE_MAX - sizeof "\n";
    size_t used = printed < 0 ? 0 : (size_t)min_u64((uint64_t)printed, text_max);
    for (size_t i = 0; i < used; i++)
        if ((unsigned char)line[i] < ' ')
            line[i] = ' ';
    line[used++] = '\n';
    return used;
}

void log_write(enum log_level level, const char *sentence, const char *pairs, ...)
{
    if (level > log_get_level())
        return;

    char line[sizeof "<3>" + LOG_LINE_MAX];
    char *end = stpcpy(line, log_priority_prefix(level));
    const char *when = TIME_TEXT(clock_wall_ms());
    va_list args;
    va_start(args, pairs);
    if (current_format == LOG_FORMAT_JSON) {
        struct json json;
        json_init(&json);
        log_json(&json, when, level_names[level], node_name, sentence, pairs, args);
        end = mempcpy(end, json.data, json.size);
        json_fini(&json);
    } else {
        char detail[LOG_LINE_MAX];
        vsnprintf(detail, sizeof detail, pairs, args);
        end += format_text(end, when, level, sentence, detail);
    }
    va_end(args);
    queue_line(line, (size_t)(end - line));
}
