/* log_queue.c - writes the log on a thread, so that a full pipe or a stalled disk blocks no other.
 *
 * Standard error cannot be made non-blocking: other processes share that flag, and files ignore it.
 * A thread that logs waits until its line is written, so the log is complete after a crash and an
 * event is in it before its effects are.  But all such waits together take at most WAIT_US of a
 * second.  Beyond that, lines collect in a queue, and those that do not fit are dropped. */
#include "log_queue.h"

#include <holdfast/clock.h>
#include <holdfast/log.h>
#include <holdfast/thread.h>

#include <errno.h>
#include <poll.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/queue.h>
#include <time.h>
#include <unistd.h>

enum { QUEUE_BYTES_MAX = 256 * 1024, WAIT_US = 20 * 1000, SECOND_US = 1000 * 1000 };

struct line {
    STAILQ_ENTRY(line) link;
    size_t size;
    char text[];
};

static struct {
    pthread_mutex_t mutex;
    pthread_cond_t work, drained;
    pthread_t thread;
    void (*report)(uint64_t n_dropped);
    atomic_bool running;
    bool stopping;
    STAILQ_HEAD(, line) lines; /* the first one may be being written */
    size_t bytes;
    uint64_t second_us, waited_us; /* when the current second began; the waits in it */
    atomic_uint_fast64_t dropped;
} queue = { .mutex = PTHREAD_MUTEX_INITIALIZER,
            .work = PTHREAD_COND_INITIALIZER,
            .drained = PTHREAD_COND_INITIALIZER,
            .lines = STAILQ_HEAD_INITIALIZER(queue.lines) };

/* In one write if possible, so that lines of several processes do not mix. */
static bool write_line(const char *line, size_t size)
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

static void *run(void *arg)
{
    uint64_t reported = 0;
    pthread_mutex_lock(&queue.mutex);
    while (!queue.stopping || queue.bytes > 0) {
        struct line *line = STAILQ_FIRST(&queue.lines);
        if (line == NULL) {
            pthread_cond_broadcast(&queue.drained);
            pthread_cond_wait(&queue.work, &queue.mutex);
            continue;
        }
        bool is_last = STAILQ_NEXT(line, link) == NULL;
        pthread_mutex_unlock(&queue.mutex);
        bool written = write_line(line->text, line->size);
        uint64_t dropped = queue.dropped;
        if (written && is_last && dropped > reported) {
            queue.report(dropped - reported);
            reported = dropped;
        }
        pthread_mutex_lock(&queue.mutex);
        STAILQ_REMOVE_HEAD(&queue.lines, link);
        queue.bytes -= line->size;
        free(line);
    }
    pthread_cond_broadcast(&queue.drained);
    pthread_mutex_unlock(&queue.mutex);
    return arg;
}

/* With the mutex held. */
static void wait_until_drained(uint64_t at_most_us)
{
    struct timespec until;
    clock_gettime(CLOCK_MONOTONIC, &until);
    uint64_t us = (uint64_t)until.tv_nsec / 1000 + at_most_us;
    until.tv_sec += (time_t)(us / SECOND_US);
    until.tv_nsec = (long)(us % SECOND_US * 1000);
    while (queue.bytes > 0 &&
           pthread_cond_clockwait(&queue.drained, &queue.mutex, CLOCK_MONOTONIC, &until) == 0)
        continue;
}

static void wait_briefly(void)
{
    uint64_t now_us = clock_monotonic_us();
    if (now_us - queue.second_us >= SECOND_US) {
        queue.second_us = now_us;
        queue.waited_us = 0;
    }
    if (queue.waited_us >= WAIT_US)
        return;
    wait_until_drained(WAIT_US - queue.waited_us);
    queue.waited_us += clock_monotonic_us() - now_us;
}

void log_queue_add(const char *text, size_t size)
{
    if (!queue.running) {
        write_line(text, size);
        return;
    }
    pthread_mutex_lock(&queue.mutex);
    bool is_behind = queue.bytes > 0;
    struct line *line = queue.bytes + size <= QUEUE_BYTES_MAX ? malloc(sizeof *line + size) : NULL;
    if (line == NULL) {
        queue.dropped++;
    } else {
        line->size = size;
        memcpy(line->text, text, size);
        STAILQ_INSERT_TAIL(&queue.lines, line, link);
        queue.bytes += size;
        pthread_cond_signal(&queue.work);
        if (!is_behind)
            wait_briefly();
    }
    pthread_mutex_unlock(&queue.mutex);
}

void log_queue_start(void (*report)(uint64_t n_dropped))
{
    queue.report = report;
    queue.stopping = false;
    queue.running = thread_start(&queue.thread, "logger", run, NULL);
}

void log_flush(void)
{
    pthread_mutex_lock(&queue.mutex);
    wait_until_drained(SECOND_US);
    pthread_mutex_unlock(&queue.mutex);
}

void log_stop_thread(void)
{
    pthread_mutex_lock(&queue.mutex);
    wait_until_drained(SECOND_US);
    bool joins = queue.running && queue.bytes == 0; /* else the thread ends with the process */
    queue.stopping = joins;
    pthread_cond_signal(&queue.work);
    pthread_mutex_unlock(&queue.mutex);
    if (joins) {
        queue.running = false;
        pthread_join(queue.thread, NULL);
    }
}

uint64_t log_dropped_lines(void)
{
    return queue.dropped;
}
