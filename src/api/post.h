/* post.h - tasks passed between threads.
 *
 * The receiver's event loop is woken by its inbox.  A sender collects the tasks of one loop turn in
 * an outbox, and hands them over together when the turn ends: one lock, and at most one wake-up,
 * per batch. */
#ifndef API_POST_H
#define API_POST_H

#include <pthread.h>
#include <stdbool.h>
#include <sys/queue.h>

struct event;
struct event_base;

struct task {
    STAILQ_ENTRY(task) next;
    void (*run)(struct task *task); /* on the receiver's thread; may free the task */
};
STAILQ_HEAD(task_queue, task);

struct inbox {
    pthread_mutex_t mutex;
    struct task_queue tasks; /* under the mutex */
    int fd;                  /* an eventfd: tasks are waiting */
    struct event *event;     /* NULL: never initialised */
};

struct outbox {
    struct inbox *to;
    struct task_queue tasks;
    struct event *flush; /* activated by hand: the end of the turn */
};

/* On the thread that runs `base`, or before it runs.  False: eventfd failed. */
bool inbox_init(struct inbox *inbox, struct event_base *base);
void inbox_put(struct inbox *inbox, struct task *task); /* from a thread without an event loop */
void inbox_run(struct inbox *inbox);  /* the queued tasks, without waiting for the loop */
void inbox_fini(struct inbox *inbox); /* drops the remaining tasks */

void outbox_init(struct outbox *outbox, struct event_base *base, struct inbox *to);
void outbox_fini(struct outbox *outbox);
void outbox_put(struct outbox *outbox, struct task *task);
void outbox_flush(struct outbox *outbox); /* without waiting for the end of the turn */

#endif
