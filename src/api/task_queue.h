/* task_queue.h - tasks passed between threads.
 *
 * The receiver's event loop is woken by its inbox.  A sender collects the tasks of one loop
 * iteration in an outbox, and hands them over together when the iteration ends: one lock, and at
 * most one wake-up, per batch. */
#ifndef API_TASK_QUEUE_H
#define API_TASK_QUEUE_H

#include <holdfast/job_queue.h>

struct event;
struct event_base;

struct task {
    struct job_link link;
    void (*run)(struct task *task); /* on the receiver's thread; may free the task */
};

struct task_inbox {
    struct job_queue queue;
    int fd;              /* an eventfd: tasks are waiting */
    struct event *event; /* NULL: never initialised */
};

struct task_outbox {
    struct task_inbox *to;
    struct job_list tasks;
    struct event *flush; /* activated manually: the end of the loop iteration */
};

/* On the thread that runs `base`, or before it runs.  False: eventfd failed. */
bool task_inbox_init(struct task_inbox *inbox, struct event_base *base);
/* For a thread without an event loop. */
void task_inbox_put(struct task_inbox *inbox, struct task *task);
/* Runs the queued tasks, without waiting for the loop. */
void task_inbox_run(struct task_inbox *inbox);
/* Drops the remaining tasks. */
void task_inbox_fini(struct task_inbox *inbox);

void task_outbox_init(struct task_outbox *outbox, struct event_base *base, struct task_inbox *to);
void task_outbox_fini(struct task_outbox *outbox);
void task_outbox_put(struct task_outbox *outbox, struct task *task);
/* Hands the tasks over without waiting for the end of the loop iteration. */
void task_outbox_flush(struct task_outbox *outbox);

#endif
