/* task_queue.c - passes tasks between event loops, in batches: a mutex-protected queue, and an
 * eventfd that wakes the receiver only when the queue was empty. */
#include "task_queue.h"

#include <holdfast/panic.h>

#include <errno.h>
#include <event2/event.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

static void check_eventfd(int result)
{
    /* EAGAIN: read before its event was handled, or 2^64 - 2 wake-ups are already pending. */
    if (result != 0 && errno != EAGAIN)
        panic(EXIT_STATUS_IO, "the eventfd of an inbox failed: %s", strerror(errno));
}

void task_inbox_run(struct task_inbox *inbox)
{
    struct task_queue tasks = STAILQ_HEAD_INITIALIZER(tasks);
    struct task *task;
    eventfd_t count;
    check_eventfd(eventfd_read(inbox->fd, &count));
    pthread_mutex_lock(&inbox->mutex);
    STAILQ_CONCAT(&tasks, &inbox->tasks);
    pthread_mutex_unlock(&inbox->mutex);
    while ((task = STAILQ_FIRST(&tasks)) != NULL) {
        STAILQ_REMOVE_HEAD(&tasks, next);
        task->run(task);
    }
}

static void on_inbox(int fd, short what, void *inbox)
{
    (void)fd, (void)what;
    task_inbox_run(inbox);
}

/* An event that runs after the socket events of the same poll. */
static struct event *low_priority_event(struct event_base *base, int fd, short what,
                                        event_callback_fn callback, void *arg)
{
    struct event *event = event_new(base, fd, what, callback, arg);
    require_memory(event != NULL &&
                   event_priority_set(event, event_base_get_npriorities(base) - 1) == 0);
    return event;
}

bool task_inbox_init(struct task_inbox *inbox, struct event_base *base)
{
    pthread_mutex_init(&inbox->mutex, NULL);
    STAILQ_INIT(&inbox->tasks);
    inbox->fd = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
    if (inbox->fd < 0)
        return false;
    inbox->event = low_priority_event(base, inbox->fd, EV_READ | EV_PERSIST, on_inbox, inbox);
    return event_add(inbox->event, NULL) == 0;
}

void task_inbox_fini(struct task_inbox *inbox)
{
    if (inbox->event == NULL)
        return;
    event_free(inbox->event);
    close(inbox->fd);
    pthread_mutex_destroy(&inbox->mutex);
}

static void on_flush(int fd, short what, void *arg)
{
    (void)fd, (void)what;
    task_outbox_flush(arg);
}

void task_outbox_init(struct task_outbox *outbox, struct event_base *base, struct task_inbox *to)
{
    outbox->to = to;
    STAILQ_INIT(&outbox->tasks);
    outbox->flush = low_priority_event(base, -1, 0, on_flush, outbox);
}

void task_outbox_fini(struct task_outbox *outbox)
{
    if (outbox->flush != NULL)
        event_free(outbox->flush);
}

void task_outbox_put(struct task_outbox *outbox, struct task *task)
{
    if (STAILQ_EMPTY(&outbox->tasks))
        event_active(outbox->flush, EV_TIMEOUT, 0);
    STAILQ_INSERT_TAIL(&outbox->tasks, task, next);
}

void task_outbox_flush(struct task_outbox *outbox)
{
    struct task_inbox *inbox = outbox->to;
    if (STAILQ_EMPTY(&outbox->tasks))
        return;
    pthread_mutex_lock(&inbox->mutex);
    bool idle = STAILQ_EMPTY(&inbox->tasks);
    STAILQ_CONCAT(&inbox->tasks, &outbox->tasks);
    pthread_mutex_unlock(&inbox->mutex);
    if (idle)
        check_eventfd(eventfd_write(inbox->fd, 1));
}

void task_inbox_put(struct task_inbox *inbox, struct task *task)
{
    struct task_outbox one = { .to = inbox, .tasks = STAILQ_HEAD_INITIALIZER(one.tasks) };
    STAILQ_INSERT_TAIL(&one.tasks, task, next);
    task_outbox_flush(&one);
}
