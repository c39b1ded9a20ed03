/* task_queue.c - passes tasks from one event loop to another, in batches.
 *
 * The receiving loop has an inbox: a mutex-protected queue of tasks, and an eventfd.  A sender
 * writes to the eventfd only if the queue was empty, because otherwise a wake-up is already on its
 * way to the receiver. */
#include <api/task_queue.h>

#include <base/panic.h>
#include <http/http.h>

#include <errno.h>
#include <event2/event.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

static void check_eventfd(int result)
{
    /* EAGAIN is harmless.  From a read, it means that no wake-up was pending.  From a write, it
     * means that the counter is full, so the receiver will wake up anyway. */
    if (result != 0 && errno != EAGAIN)
        panic(EXIT_STATUS_IO, "the eventfd of an inbox failed: %s", strerror(errno));
}

void task_inbox_run(struct task_inbox *inbox)
{
    struct job_list tasks = STAILQ_HEAD_INITIALIZER(tasks);
    eventfd_t count;
    check_eventfd(eventfd_read(inbox->fd, &count));
    job_queue_take(&inbox->queue, &tasks);
    for (struct task *task = job_list_pop(&tasks); task != NULL; task = job_list_pop(&tasks))
        task->run(task);
}

static void on_inbox(int fd, short what, void *inbox)
{
    (void)fd, (void)what;
    task_inbox_run(inbox);
}

bool task_inbox_init(struct task_inbox *inbox, struct event_base *base)
{
    job_queue_init(&inbox->queue);
    inbox->fd = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
    if (inbox->fd < 0)
        return false;
    inbox->event =
        http_event_new(base, PRIORITY_LOWEST, inbox->fd, EV_READ | EV_PERSIST, on_inbox, inbox);
    return event_add(inbox->event, NULL) == 0;
}

void task_inbox_fini(struct task_inbox *inbox)
{
    if (inbox->event == NULL)
        return;
    event_free(inbox->event);
    close(inbox->fd);
    job_queue_fini(&inbox->queue);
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
    outbox->flush = http_event_new(base, PRIORITY_LOWEST, -1, 0, on_flush, outbox);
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
    STAILQ_INSERT_TAIL(&outbox->tasks, &task->link, next);
}

void task_outbox_flush(struct task_outbox *outbox)
{
    if (!STAILQ_EMPTY(&outbox->tasks) && job_queue_add_all(&outbox->to->queue, &outbox->tasks))
        check_eventfd(eventfd_write(outbox->to->fd, 1));
}

void task_inbox_put(struct task_inbox *inbox, struct task *task)
{
    if (job_queue_add(&inbox->queue, &task->link))
        check_eventfd(eventfd_write(inbox->fd, 1));
}
