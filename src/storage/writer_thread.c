/* writer_thread.c - the thread that waits for the disk, so that the event loop does not.
 *
 * Jobs accumulate during a commit, and the next commit takes them all: this is group commit.  The
 * mutex is held only to move list pointers, never during a write.  The queues need no bound of
 * their own, because proposals and the write buffer, which feed them, are bounded. */
#include "writer_thread.h"

#include <holdfast/panic.h>
#include <holdfast/thread.h>

#include <stdlib.h>
#include <time.h>

enum { PAUSE_MS = 50, IDLE_MS = 200 };

struct writer {
    writer_work_fn *work;
    writer_idle_fn *idle;
    void *arg;
    storage_wake_fn *wake;
    void *wake_arg;
    pthread_t thread;

    pthread_mutex_t mutex;
    pthread_cond_t more; /* `submitted` is not empty, or one of the flags is set */
    struct storage_queue submitted, completed;
    bool stopping, idle_requested;
};

static struct timespec from_now(long ms)
{
    struct timespec at;
    clock_gettime(CLOCK_MONOTONIC, &at);
    at.tv_nsec += ms * 1000000;
    at.tv_sec += at.tv_nsec / 1000000000;
    at.tv_nsec %= 1000000000;
    return at;
}

/* False: the time has passed. */
static bool wait_until(struct writer *writer, const struct timespec *until)
{
    return pthread_cond_clockwait(&writer->more, &writer->mutex, CLOCK_MONOTONIC, until) == 0;
}

/* Appends all queued jobs to those that `work` has left. False: nothing is left and the writer is
 * to stop. */
static bool take(struct writer *writer, struct storage_queue *jobs)
{
    pthread_mutex_lock(&writer->mutex);
    while (writer->idle_requested ||
           (STAILQ_EMPTY(jobs) && STAILQ_EMPTY(&writer->submitted) && !writer->stopping)) {
        struct timespec until = from_now(IDLE_MS);
        bool requested = writer->idle_requested;
        writer->idle_requested = false;
        if (!requested && (wait_until(writer, &until) || writer->idle == NULL))
            continue;
        pthread_mutex_unlock(&writer->mutex);
        writer->idle(writer->arg);
        if (requested && writer->wake != NULL)
            writer->wake(writer->wake_arg);
        pthread_mutex_lock(&writer->mutex);
        if (!STAILQ_EMPTY(jobs)) /* repeated requests must not starve them */
            break;
        STAILQ_CONCAT(jobs, &writer->submitted);
    }
    STAILQ_CONCAT(jobs, &writer->submitted);
    pthread_mutex_unlock(&writer->mutex);
    return !STAILQ_EMPTY(jobs);
}

static void deliver(struct writer *writer, struct storage_queue *done)
{
    pthread_mutex_lock(&writer->mutex);
    STAILQ_CONCAT(&writer->completed, done);
    pthread_mutex_unlock(&writer->mutex);
    if (writer->wake != NULL)
        writer->wake(writer->wake_arg);
}

/* Waits before a retry for lack of space.  False: the writer is stopping. */
static bool pause_writing(struct writer *writer)
{
    struct timespec until = from_now(PAUSE_MS);
    pthread_mutex_lock(&writer->mutex);
    while (!writer->stopping && wait_until(writer, &until))
        continue;
    bool running = !writer->stopping;
    pthread_mutex_unlock(&writer->mutex);
    return running;
}

static void *run(void *arg)
{
    struct writer *writer = arg;
    struct storage_queue jobs = STAILQ_HEAD_INITIALIZER(jobs);
    while (take(writer, &jobs)) {
        struct storage_queue done = STAILQ_HEAD_INITIALIZER(done);
        writer->work(writer->arg, &jobs, &done);
        if (STAILQ_EMPTY(&done) && !pause_writing(writer)) {
            take(writer, &jobs);
            STAILQ_CONCAT(&done, &jobs); /* the remaining jobs; none was reported durable */
        }
        deliver(writer, &done);
    }
    return NULL;
}

struct writer *writer_new(const char *name, writer_work_fn *work, writer_idle_fn *idle, void *arg,
                          const struct storage_options *wake)
{
    struct writer *writer = memory_new(sizeof *writer);
    writer->work = work;
    writer->idle = idle;
    writer->arg = arg;
    writer->wake = wake->wake;
    writer->wake_arg = wake->wake_arg;
    STAILQ_INIT(&writer->submitted);
    STAILQ_INIT(&writer->completed);
    pthread_mutex_init(&writer->mutex, NULL);
    pthread_cond_init(&writer->more, NULL);

    if (!thread_start(&writer->thread, name, run, writer)) {
        pthread_cond_destroy(&writer->more);
        pthread_mutex_destroy(&writer->mutex);
        free(writer);
        return NULL;
    }
    return writer;
}

void writer_submit(struct writer *writer, struct storage_link *job)
{
    pthread_mutex_lock(&writer->mutex);
    ASSERT(!writer->stopping);
    bool idle = STAILQ_EMPTY(&writer->submitted);
    STAILQ_INSERT_TAIL(&writer->submitted, job, next);
    pthread_mutex_unlock(&writer->mutex);
    if (idle)
        pthread_cond_signal(&writer->more);
}

void writer_request_idle(struct writer *writer)
{
    pthread_mutex_lock(&writer->mutex);
    writer->idle_requested = true;
    pthread_mutex_unlock(&writer->mutex);
    pthread_cond_signal(&writer->more);
}

void writer_drain(struct writer *writer, writer_done_fn *done, void *arg)
{
    /* Take the whole queue first: jobs that `done` submits complete in a later drain. */
    struct storage_queue ready = STAILQ_HEAD_INITIALIZER(ready);
    pthread_mutex_lock(&writer->mutex);
    STAILQ_CONCAT(&ready, &writer->completed);
    pthread_mutex_unlock(&writer->mutex);
    struct storage_link *link;
    while ((link = queue_pop(&ready)) != NULL)
        done(arg, link);
}

void writer_close(struct writer *writer, writer_done_fn *done, void *arg)
{
    pthread_mutex_lock(&writer->mutex);
    writer->stopping = true;
    pthread_mutex_unlock(&writer->mutex);
    pthread_cond_signal(&writer->more);
    pthread_join(writer->thread, NULL);
    writer_drain(writer, done, arg);
    pthread_cond_destroy(&writer->more);
    pthread_mutex_destroy(&writer->mutex);
    free(writer);
}
