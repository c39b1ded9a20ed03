/* job_queue.c - implements the job queue as a linked list under a mutex.
 *
 * Threads wait for conditions of the queue, called events, such as QUEUE_JOBS or QUEUE_CLOSED.  All
 * events share one condition variable.  Code that changes the queue calls begin_change before and
 * end_change after.  end_change wakes the waiting threads only if an event has become true in
 * between. */
#include <base/job_queue.h>

#include <stdlib.h>
#include <string.h>
#include <time.h>

/* musl has no pthread_cond_clockwait.  pthread_cond_timedwait does the same here, because
 * job_queue_init sets the condition variable's clock to CLOCK_MONOTONIC. */
#ifndef __GLIBC__
#define pthread_cond_clockwait(cond, mutex, clock, until) pthread_cond_timedwait(cond, mutex, until)
#endif

void *job_list_pop(struct job_list *list)
{
    struct job_link *job = STAILQ_FIRST(list);
    if (job != NULL)
        STAILQ_REMOVE_HEAD(list, next);
    return job;
}

void job_queue_init(struct job_queue *queue)
{
    *queue = (struct job_queue){ .jobs = STAILQ_HEAD_INITIALIZER(queue->jobs) };
    pthread_mutex_init(&queue->mutex, NULL);
    pthread_condattr_t monotonic;
    pthread_condattr_init(&monotonic);
    pthread_condattr_setclock(&monotonic, CLOCK_MONOTONIC);
    pthread_cond_init(&queue->changed, &monotonic);
    pthread_condattr_destroy(&monotonic);
}

void job_queue_fini(struct job_queue *queue)
{
    pthread_cond_destroy(&queue->changed);
    pthread_mutex_destroy(&queue->mutex);
}

static unsigned events_of(const struct job_queue *queue)
{
    return queue->raised | (STAILQ_EMPTY(&queue->jobs) ? 0u : QUEUE_JOBS) |
           (queue->record_bytes > 0 ? 0u : QUEUE_DRAINED);
}

/* Locks the queue, and returns the events that are set now, which the caller passes to
 * end_change. */
static unsigned begin_change(struct job_queue *queue)
{
    pthread_mutex_lock(&queue->mutex);
    return events_of(queue);
}

/* Unlocks the queue.  `before` holds the event flags that begin_change returned.  If a new flag has
 * been set since then, wakes the waiting threads and returns true. */
static bool end_change(struct job_queue *queue, unsigned before)
{
    bool is_new = (events_of(queue) & ~before) != 0;
    pthread_mutex_unlock(&queue->mutex);
    if (is_new)
        pthread_cond_broadcast(&queue->changed);
    return is_new;
}

bool job_queue_add(struct job_queue *queue, struct job_link *job)
{
    unsigned before = begin_change(queue);
    STAILQ_INSERT_TAIL(&queue->jobs, job, next);
    return end_change(queue, before);
}

bool job_queue_add_all(struct job_queue *queue, struct job_list *jobs)
{
    unsigned before = begin_change(queue);
    STAILQ_CONCAT(&queue->jobs, jobs);
    return end_change(queue, before);
}

void job_queue_raise(struct job_queue *queue, enum queue_event event)
{
    unsigned before = begin_change(queue);
    queue->raised |= event;
    end_change(queue, before);
}

static void wait_locked(struct job_queue *queue, unsigned events, uint64_t timeout_us)
{
    struct timespec until;
    clock_gettime(CLOCK_MONOTONIC, &until);
    uint64_t us = (uint64_t)until.tv_nsec / 1000 + timeout_us % 1000000;
    until.tv_sec += (time_t)(timeout_us / 1000000 + us / 1000000);
    until.tv_nsec = (long)(us % 1000000 * 1000);
    for (int code = 0; code == 0 && (events_of(queue) & events) == 0;) {
        if (timeout_us == QUEUE_FOREVER)
            code = pthread_cond_wait(&queue->changed, &queue->mutex);
        else
            code = pthread_cond_clockwait(&queue->changed, &queue->mutex, CLOCK_MONOTONIC, &until);
    }
}

unsigned job_queue_wait(struct job_queue *queue, unsigned events, uint64_t timeout_us,
                        struct job_list *taken)
{
    pthread_mutex_lock(&queue->mutex);
    if (timeout_us > 0)
        wait_locked(queue, events, timeout_us);
    events &= events_of(queue);
    if (events & QUEUE_WOKEN)
        queue->raised ^= QUEUE_WOKEN;
    if (taken != NULL)
        STAILQ_CONCAT(taken, &queue->jobs);
    pthread_mutex_unlock(&queue->mutex);
    return events;
}

void job_queue_take(struct job_queue *queue, struct job_list *taken)
{
    job_queue_wait(queue, 0, 0, taken);
}

void *job_queue_next(struct job_queue *queue, struct job_list *taken)
{
    if (STAILQ_EMPTY(taken))
        job_queue_wait(queue, QUEUE_JOBS | QUEUE_CLOSED, QUEUE_FOREVER, taken);
    return job_list_pop(taken);
}

size_t job_queue_add_record(struct job_queue *queue, struct slice bytes, size_t bytes_max)
{
    unsigned before = begin_change(queue);
    size_t total = queue->record_bytes + bytes.size;
    /* Use malloc, because memory_new would panic if memory is exhausted.  A panic writes a log
     * line, and the log adds its lines with this very function, so it could deadlock. */
    struct job_record *record = total <= bytes_max ? malloc(sizeof *record + bytes.size) : NULL;
    if (record != NULL) {
        record->size = bytes.size;
        slice_copy(record->data, bytes);
        STAILQ_INSERT_TAIL(&queue->jobs, &record->link, next);
        queue->record_bytes = total;
    }
    end_change(queue, before);
    return record != NULL ? total : 0;
}

void job_queue_release(struct job_queue *queue, struct job_record *record)
{
    unsigned before = begin_change(queue);
    queue->record_bytes -= record->size;
    end_change(queue, before);
    free(record);
}

void job_queue_join(struct job_queue *queue, struct job_list *taken, struct blob *all)
{
    all->size = 0;
    while (!STAILQ_EMPTY(taken)) {
        struct job_record *record = job_list_pop(taken);
        memcpy(all->data + all->size, record->data, record->size);
        all->size += record->size;
        job_queue_release(queue, record);
    }
}
