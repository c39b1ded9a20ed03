/* job_queue.h - passes jobs from any thread to one receiving thread, in order.
 *
 * The receiver takes all queued jobs at once, so the mutex is held only to move list pointers.
 *
 * A queue carries one of two kinds of job.  The first kind is a struct that the sender has
 * allocated.  The queue accepts any number of these, so the sender must limit them.  The second
 * kind is a "record": a copy of some bytes, such as a log line, that the queue allocates itself.  A
 * record is dropped if the queue is full. */
#ifndef BASE_JOB_QUEUE_H
#define BASE_JOB_QUEUE_H

#include <base/blob.h>
#include <base/slice.h>

#include <bsd/sys/queue.h>
#include <pthread.h>

/* Every job must have this struct as its first member, so that a pointer to the link is also a
 * pointer to the job. */
struct job_link {
    STAILQ_ENTRY(job_link) next;
};
STAILQ_HEAD(job_list, job_link);

/* Removes and returns the oldest job of the list.  Returns NULL if the list is empty. */
void *job_list_pop(struct job_list *list);

/* A job that holds a copy of the bytes that were passed to job_queue_add_record. */
struct job_record {
    struct job_link link;
    size_t size;
    char data[];
};

struct job_queue {
    pthread_mutex_t mutex;
    pthread_cond_t changed;
    struct job_list jobs;
    /* The events that job_queue_raise has set: QUEUE_WOKEN, QUEUE_CLOSED, both or neither.  This
     * field and `record_bytes` change only under the mutex, but may be read without it. */
    atomic_uint raised;
    /* The total size of the buffers that job_queue_add_record has queued and job_queue_release has
     * not freed yet.  A buffer still counts while the consumer thread is processing it. */
    atomic_size_t record_bytes;
};

/* The conditions that a thread can wait for with job_queue_wait. */
enum queue_event {
    QUEUE_JOBS = 1 << 0, /* At least one job is in the queue. */
    /* All jobs from job_queue_add_record have been processed and released. */
    QUEUE_DRAINED = 1 << 1,
    /* Another thread has woken the queue's consumer for some reason other than a new job.  The
     * event is cleared when job_queue_wait returns it. */
    QUEUE_WOKEN = 1 << 2,
    /* The queue is closed: its consumer must finish the remaining jobs and exit.  This event is
     * never cleared. */
    QUEUE_CLOSED = 1 << 3,
};
#define QUEUE_FOREVER UINT64_MAX

void job_queue_init(struct job_queue *queue);
/* Destroys the queue.  Jobs that are still in the queue are not freed. */
void job_queue_fini(struct job_queue *queue);

/* job_queue_add appends one job, and job_queue_add_all moves a whole list into the queue.  Both
 * return true if the queue was empty before and now has jobs. */
bool job_queue_add(struct job_queue *queue, struct job_link *job);
bool job_queue_add_all(struct job_queue *queue, struct job_list *jobs);
/* Sets the event QUEUE_WOKEN or QUEUE_CLOSED, and wakes the threads that wait for it. */
void job_queue_raise(struct job_queue *queue, enum queue_event event);

/* Waits until at least one of `events` is set, and returns the subset of `events` that is set.
 * Returns 0 if `timeout_us` passes first.  Unless `taken` is NULL, the function also moves all
 * queued jobs to the end of `taken`, before it unlocks the mutex. */
unsigned job_queue_wait(struct job_queue *queue, unsigned events, uint64_t timeout_us,
                        struct job_list *taken);
/* Moves all queued jobs to the end of `taken`, without waiting for any. */
void job_queue_take(struct job_queue *queue, struct job_list *taken);
/* Removes and returns the next job of `taken`, a list that is private to the consuming thread.  If
 * that list is empty, the function first waits for jobs and moves them from the queue to the list.
 * Returns NULL once the queue is closed and no job is left. */
void *job_queue_next(struct job_queue *queue, struct job_list *taken);

/* Queues a copy of `bytes`, as a struct job_record.  Returns the total size of the queue's records,
 * including the new one.  If the total would exceed `bytes_max`, or memory is exhausted, queues
 * nothing and returns 0. */
size_t job_queue_add_record(struct job_queue *queue, struct slice bytes, size_t bytes_max);
/* Frees a record from job_queue_add_record that the receiver has processed.  The record's size then
 * no longer counts against the queue's limit. */
void job_queue_release(struct job_queue *queue, struct job_record *record);
/* Concatenates the bytes of all records in `taken` into `all`, and releases the records.  The
 * caller must have allocated `all` with a size of at least queue->record_bytes. */
void job_queue_join(struct job_queue *queue, struct job_list *taken, struct blob *all);

#endif
