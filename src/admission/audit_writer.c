/* audit_writer.c - the audit log's writer.
 *
 * A full or stalled disk never blocks a request: lines wait in a queue of limited size, and lines
 * that do not fit there or on the disk are dropped.  Their number is logged at most every ten
 * seconds. */
#include "audit_writer.h"

#include <holdfast/clock.h>
#include <holdfast/descriptors.h>
#include <holdfast/file_user.h>
#include <holdfast/log.h>
#include <holdfast/panic.h>
#include <holdfast/thread.h>
#include <holdfast/values.h>

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

enum { QUEUE_MAX = 8 * 1024 * 1024, QUEUE_KEPT = 64 * 1024, LOG_LOST_MS = 10 * 1000, CLOSE_S = 2 };

struct queue {
    unsigned char *bytes;
    size_t size, capacity;
    uint64_t lines;
};

struct audit {
    pthread_t thread;
    pthread_mutex_t mutex; /* for the next five */
    pthread_cond_t work;
    struct queue queue;
    bool reopens, ends;
    uint64_t lost;

    /* the thread's own */
    char *path;
    int fd;
    bool torn; /* the file ends within a line */
    uint64_t logged_ms;
};

static int open_file(const char *path)
{
    file_user_suspend();
    int fd = open(path, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC | O_NONBLOCK | O_NOCTTY, 0600);
    file_user_resume();
    return fd;
}

/* ---- the thread */

static void reopen(struct audit *audit)
{
    int fd = open_file(audit->path);
    if (fd < 0) {
        log_error("cannot reopen the audit log; still writing to the old file",
                  "file=%s why=\"%s\"", audit->path, strerror(errno));
        return;
    }
    close(audit->fd);
    audit->fd = fd;
    audit->torn = false;
}

/* Returns the number of lines not written completely. */
static uint64_t write_queue(struct audit *audit, const struct queue *queue)
{
    uint64_t lost = 0;
    if (audit->torn && descriptors_write_all(audit->fd, "\n", 1) != 1)
        return queue->lines;
    audit->torn = false;
    size_t written = descriptors_write_all(audit->fd, queue->bytes, queue->size);
    if (written == queue->size)
        return 0;
    audit->torn = written > 0 && queue->bytes[written - 1] != '\n';
    for (size_t i = written; i < queue->size; i++)
        lost += queue->bytes[i] == '\n';
    return lost;
}

static void log_lost(struct audit *audit, uint64_t *lost)
{
    uint64_t now_ms = clock_monotonic_ms();
    if (*lost == 0 || (audit->logged_ms != 0 && now_ms - audit->logged_ms < LOG_LOST_MS))
        return;
    audit->logged_ms = now_ms;
    log_error("lines of the audit log were lost; requests are still served",
              "file=%s lines=%" PRIu64 " why=\"%s\"", audit->path, *lost,
              errno != 0 ? strerror(errno) : "the disk is too slow");
    *lost = 0;
}

static void *run(void *arg)
{
    struct audit *audit = arg;
    struct queue taken = { 0 };
    pthread_mutex_lock(&audit->mutex);
    while (!audit->ends || audit->queue.size > 0) {
        if (audit->queue.size == 0 && !audit->reopens) {
            pthread_cond_wait(&audit->work, &audit->mutex);
            continue;
        }
        struct queue empty = taken;
        bool reopens = audit->reopens;
        taken = audit->queue;
        audit->queue = empty;
        audit->reopens = false;
        pthread_mutex_unlock(&audit->mutex);
        if (reopens)
            reopen(audit);
        errno = 0;
        uint64_t lost = taken.size > 0 ? write_queue(audit, &taken) : 0;
        if (taken.capacity > QUEUE_KEPT) {
            free(taken.bytes);
            taken = (struct queue){ 0 };
        }
        taken.size = taken.lines = 0;
        pthread_mutex_lock(&audit->mutex);
        audit->lost += lost;
        log_lost(audit, &audit->lost);
    }
    audit->logged_ms = 0;
    log_lost(audit, &audit->lost);
    pthread_mutex_unlock(&audit->mutex);
    free(taken.bytes);
    return NULL;
}

/* ---- interface */

bool audit_open(const char *path, struct audit **out, char *why)
{
    int fd = open_file(path);
    if (fd < 0)
        return reject(why, "cannot write the audit log %.500s: %s", path, strerror(errno));
    struct audit *audit = memory_new(sizeof *audit);
    audit->fd = fd;
    audit->path = memory_strdup(path);
    pthread_mutex_init(&audit->mutex, NULL);
    pthread_cond_init(&audit->work, NULL);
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
    pthread_mutex_lock(&audit->mutex);
    audit->ends = true;
    pthread_cond_signal(&audit->work);
    pthread_mutex_unlock(&audit->mutex);
    clock_gettime(CLOCK_REALTIME, &until);
    until.tv_sec += CLOSE_S;
    if (pthread_timedjoin_np(audit->thread, NULL, &until) != 0) {
        log_error("cannot flush the audit log: its disk has stalled", "file=%s", audit->path);
        return; /* the thread still uses it, and ends with the process */
    }
    close(audit->fd);
    pthread_mutex_destroy(&audit->mutex);
    pthread_cond_destroy(&audit->work);
    free(audit->queue.bytes);
    free(audit->path);
    free(audit);
}

void audit_reopen(struct audit *audit)
{
    pthread_mutex_lock(&audit->mutex);
    audit->reopens = true;
    pthread_cond_signal(&audit->work);
    pthread_mutex_unlock(&audit->mutex);
}

void audit_add(struct audit *audit, struct slice line)
{
    struct queue *queue = &audit->queue;
    pthread_mutex_lock(&audit->mutex);
    if (queue->size + line.size > QUEUE_MAX) {
        audit->lost++;
    } else {
        if (queue->size + line.size > queue->capacity) {
            queue->capacity = 2 * queue->capacity + line.size;
            queue->bytes = memory_grow(queue->bytes, queue->capacity, 1);
        }
        memcpy(queue->bytes + queue->size, line.data, line.size);
        queue->size += line.size;
        queue->lines++;
    }
    pthread_cond_signal(&audit->work);
    pthread_mutex_unlock(&audit->mutex);
}
