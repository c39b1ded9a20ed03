/* task_queue.h - lets one thread run a function (a task) on another thread's event loop.
 *
 * The receiving thread has an inbox, which wakes its event loop.  A sending thread collects the
 * tasks of one loop iteration in an outbox, and hands them over together when the iteration ends.
 * So a whole batch costs one lock, and at most one wake-up. */
#ifndef API_TASK_QUEUE_H
#define API_TASK_QUEUE_H

#include <base/job_queue.h>

struct event;
struct event_base;

struct task {
    struct job_link link;
    void (*run)(struct task *task); /* Runs on the receiving thread, and may free the task. */
};

struct task_inbox {
    struct job_queue queue;
    int fd;              /* An eventfd that becomes readable when tasks are waiting. */
    struct event *event; /* Watches `fd`.  NULL if the inbox was never initialised. */
};

struct task_outbox {
    struct task_inbox *to;
    struct job_list tasks;
    /* This event hands all of `tasks` to the inbox at the end of the loop iteration.  It is
     * activated when a task is added to the empty list. */
    struct event *flush;
};

/* Attaches the inbox to the event loop `base`.  Call it on that loop's thread, or before the loop
 * runs.  Returns false if the eventfd cannot be set up. */
bool task_inbox_init(struct task_inbox *inbox, struct event_base *base);
/* Delivers one task immediately.  Meant for a sender that has no event loop, and so no outbox. */
void task_inbox_put(struct task_inbox *inbox, struct task *task);
/* Runs the queued tasks now, on the calling thread, without waiting for the event loop. */
void task_inbox_run(struct task_inbox *inbox);
/* Frees the inbox.  Tasks that are still queued never run. */
void task_inbox_fini(struct task_inbox *inbox);

/* Creates an outbox for the thread that runs `base`, which delivers to the inbox `to`. */
void task_outbox_init(struct task_outbox *outbox, struct event_base *base, struct task_inbox *to);
void task_outbox_fini(struct task_outbox *outbox);
void task_outbox_put(struct task_outbox *outbox, struct task *task);
/* Hands the collected tasks to the inbox now, without waiting for the end of the loop iteration. */
void task_outbox_flush(struct task_outbox *outbox);

#endif
