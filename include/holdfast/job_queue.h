/* job_queue.h - passes jobs from any thread to one receiving thread, in order.
 *
 * The receiver takes all queued jobs at once, so the mutex is held only to move list pointers.  A
 * job is either a struct of the sender's, which also limits their number, or a record: a copy of
 * some bytes, which is dropped if the queue is full. */
#ifndef HOLDFAST_JOB_QUEUE_H
#define HOLDFAST_JOB_QUEUE_H

#include <holdfast/blob.h>

#include <bsd/sys/queue.h>
#include <pthread.h>

/* The first member of every job. */
struct job_link {
    STAILQ_ENTRY(job_link) next;
};
STAILQ_HEAD(job_list, job_link);

/* Removes and returns the oldest job; NULL if the list is empty. */
void *job_list_pop(struct job_list *list);

struct job_record {
    struct job_link link;
    size_t size;
    char data[];
};

struct job_queue {
    pthread_mutex_t mutex;
    pthread_cond_t changed;
    struct job_list jobs;
    /* These change under the mutex, and may be read without it. */
    atomic_uint raised;         /* QUEUE_WOKEN, QUEUE_CLOSED */
    atomic_size_t record_bytes; /* of records that have not been released */
};

enum queue_event {
    QUEUE_JOBS = 1 << 0,    /* jobs are queued */
    QUEUE_DRAINED = 1 << 1, /* all records have been released */
    QUEUE_WOKEN = 1 << 2,   /* stays raised until a wait returns it */
    QUEUE_CLOSED = 1 << 3,  /* stays raised: the receiver must finish its jobs and exit */
};
#define QUEUE_FOREVER UINT64_MAX

void job_queue_init(struct job_queue *queue);
void job_queue_fini(struct job_queue *queue); /* frees no jobs */

/* Both return true if the queue was empty and now has jobs. */
bool job_queue_add(struct job_queue *queue, struct job_link *job);
bool job_queue_add_all(struct job_queue *queue, struct job_list *jobs);
void job_queue_raise(struct job_queue *queue, enum queue_event event);

/* Waits for any of `events`, and returns those that hold, or 0 after the timeout.  Under the same
 * lock it appends all queued jobs to `taken`, unless that is NULL. */
unsigned job_queue_wait(struct job_queue *queue, unsigned events, uint64_t timeout_us,
                        struct job_list *taken);
void job_queue_take(struct job_queue *queue, struct job_list *taken); /* without waiting */
/* The next job of `taken`, which is refilled from the queue.  NULL: closed, and no job is left. */
void *job_queue_next(struct job_queue *queue, struct job_list *taken);

/* Returns record_bytes with the new record, or 0 if that exceeds `bytes_max` or the memory. */
size_t job_queue_add_record(struct job_queue *queue, struct slice bytes, size_t bytes_max);
void job_queue_release(struct job_queue *queue, struct job_record *record);
/* Moves the bytes of the records in `taken` to `all`, a new blob of record_bytes. */
void job_queue_join(struct job_queue *queue, struct job_list *taken, struct blob *all);

#endif
