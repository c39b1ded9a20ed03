/* loop.c - runs the node on a libevent loop.
 *
 * In one iteration, libevent polls the sockets, and then runs the events that are ready, the most
 * urgent priority first:
 *
 *   priority 0    peer sockets, the storage threads' eventfd, and the timers
 *   priority 1    client sockets, and the event `iteration_end`
 *
 * After CLIENTS_WITHIN_MS of work for clients, libevent polls again, so a burst of clients cannot
 * hold up heartbeats.  A connection to the raft port gets priority 0 only once a member has
 * identified itself on it (src/http/stranger_queue.h).
 *
 * The node handles all input of one iteration together, in node_run at the iteration's end.  That
 * gathers many writes into one batch of log entries, and lets many reads share one round of
 * heartbeats.  For example:
 *
 *   client A sends a PUT     the node queues it and calls `wake`, which activates `iteration_end`
 *   client B sends a PUT     the node queues it
 *   `iteration_end` runs     node_run proposes both writes together
 *
 * Clients cannot delay `iteration_end` forever.  It runs after the client sockets that the last
 * poll found ready, but before those that become ready later.
 *
 * Busy peers could hold up `iteration_end`, because libevent never gets to priority 1 while every
 * poll finds a peer socket ready.  Therefore `wake` also arms a priority-0 timer that calls
 * node_run after a millisecond.
 *
 * Busy peers hold up the clients too, but not for long.  A peer may send only a limited amount of
 * data before it must wait for an answer, and only node_run sends answers.  So between two calls of
 * node_run, the peers run out of data that they may send, and libevent gets to the clients. */
#include <server/loop.h>

#include <base/os/clock.h>
#include <base/panic.h>

#include <errno.h>
#include <event2/event.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

enum {
    ITERATION_END_WITHIN_MS = 1,
    /* The event loop serves clients for at most this long before it polls the timers and the peers'
     * sockets again. */
    CLIENTS_WITHIN_MS = 10,
};

void loop_event_add_ms(struct event *event, uint64_t after_ms)
{
    struct timeval after = { .tv_sec = (time_t)(after_ms / 1000),
                             .tv_usec = (suseconds_t)(after_ms % 1000) * 1000 };
    if (event_add(event, &after) != 0)
        panic(EXIT_STATUS_IO, "a timer could not be armed");
}

struct event *loop_event_new(struct loop *loop, int fd, short what, enum loop_priority priority,
                             void (*callback)(int fd, short what, void *arg), void *arg)
{
    struct event *event = event_new(loop->base, fd, what, callback, arg);
    require_memory(event != NULL && event_priority_set(event, (int)priority) == 0);
    return event;
}

/* Converts a time from the node's clock to libevent's clock.  The node's clock keeps counting while
 * the machine is suspended, and libevent's does not. */
static uint64_t to_libevent_clock(uint64_t ms)
{
    uint64_t libevent_now_us = clock_monotonic_us();
    uint64_t node_now_us = clock_boot_us();
    uint64_t converted_us = libevent_now_us + 1000 * ms - node_now_us;
    return (converted_us + 500) / 1000;
}

/* Returns the time by which the timer must call node_run, on the node's clock. */
static uint64_t next_run_deadline(const struct loop *loop, uint64_t now)
{
    if (loop->run_requested) {
        /* The node has asked for a call of node_run.  Normally the low-priority event
         * `iteration_end` makes that call, and the timer is a fallback in case busy peer sockets
         * delay the event.  The timer must not fire at once, because its high priority would starve
         * the client sockets. */
        return now + ITERATION_END_WITHIN_MS;
    }
    uint64_t deadline = node_deadline(loop->node);
    return deadline < now ? now : deadline;
}

/* Arms the timer for the next call of node_run, unless it is already armed to fire by then. */
static void arm_timer(struct loop *loop)
{
    uint64_t now = clock_boot_ms();
    uint64_t deadline = next_run_deadline(loop, now);
    /* libevent's clock stops while the machine is suspended, so after a suspend the armed timer
     * would fire too late.  A suspend makes the converted deadline, `due`, earlier, so the check
     * below arms the timer again. */
    uint64_t due = to_libevent_clock(deadline);
    /* If the timer is set to fire by `due` anyway, leave it alone.  If it fires too early, on_timer
     * arms it again.  That is cheaper than moving the timer each time that the node postpones its
     * deadline. */
    if (due >= loop->armed_ms)
        return;
    loop->timer_is_fallback = loop->run_requested;
    loop->armed_ms = due;
    loop_event_add_ms(loop->timer, deadline - now);
}

static void run(struct loop *loop)
{
    loop->run_requested = false;
    loop->running = true;
    node_run(loop->node);
    loop->running = false;
    /* libevent schedules timers from a cached time.  After a long node_run that time is old, and
     * the timer would fire early. */
    event_base_update_cache_time(loop->base);
    /* The node has run, so a fallback timer for this run is no longer needed.  Mark the timer as
     * not armed, so that arm_timer sets it to the node's next deadline.  arm_timer never moves an
     * armed timer to a later time. */
    if (loop->timer_is_fallback)
        loop->armed_ms = TIMER_NOT_ARMED;
    arm_timer(loop);
}

static void on_iteration_end(int fd, short what, void *arg)
{
    (void)fd, (void)what;
    struct loop *loop = arg;
    /* wake() has set `run_requested` and scheduled this callback.  But on_timer may have run the
     * node in the meantime, which clears `run_requested`.  The node need not run again then. */
    if (loop->node != NULL && loop->run_requested)
        run(loop);
}

static void on_timer(int fd, short what, void *arg)
{
    (void)fd, (void)what;
    struct loop *loop = arg;
    loop->armed_ms = TIMER_NOT_ARMED;
    loop->timer_is_fallback = false;
    if (loop->node == NULL)
        return;
    if (loop->run_requested || clock_boot_ms() >= node_deadline(loop->node))
        run(loop);
    else
        arm_timer(loop);
}

static void on_storage(int fd, short what, void *arg)
{
    (void)what;
    struct loop *loop = arg;
    eventfd_t count;
    if (eventfd_read(fd, &count) != 0 && errno != EAGAIN)
        panic(EXIT_STATUS_IO, "the eventfd of the stores failed: %s", strerror(errno));
    if (loop->node == NULL)
        return;
    node_on_storage(loop->node);
    arm_timer(loop);
}

static void wake(void *arg)
{
    struct loop *loop = arg;
    if (loop->run_requested)
        return;
    loop->run_requested = true;
    if (loop->node == NULL)
        return; /* The node is not started yet, and loop_start will run it. */
    /* If node_run itself asked for this wake-up, it wants to continue a long task.  Use a timeout
     * of 0 in that case, so that libevent polls the sockets before the task continues. */
    if (loop->running)
        loop_event_add_ms(loop->iteration_end, 0);
    else
        event_active(loop->iteration_end, EV_TIMEOUT, 0);
    arm_timer(loop);
}

static uint64_t now_ms(void *arg)
{
    (void)arg;
    return clock_boot_ms();
}

static uint64_t now_us(void *arg)
{
    (void)arg;
    return clock_boot_us();
}

static uint64_t wall_ms(void *arg)
{
    (void)arg;
    return clock_wall_ms();
}

static struct event_base *new_base(void)
{
    const struct timeval most = { .tv_usec = CLIENTS_WITHIN_MS * 1000 };
    struct event_config *config = event_config_new();
    /* evhttp switches reading and writing on and off several times for each request.  With the
     * changelist, libevent merges those changes, and saves calls of epoll_ctl. */
    if (config == NULL ||
        event_config_set_flag(config, EVENT_BASE_FLAG_EPOLL_USE_CHANGELIST) != 0 ||
        event_config_set_max_dispatch_interval(config, &most, -1, LOOP_PRIORITY_CLIENTS) != 0)
        return NULL;
    struct event_base *base = event_base_new_with_config(config);
    event_config_free(config);
    return base;
}

bool loop_init(struct loop *loop)
{
    /* This call is an optimization.  evhttp allocates many zeroed blocks for each request, and
     * glibc's calloc is slow because it bypasses the thread's cache of free blocks.  Once libevent
     * has been given memory functions, even the standard ones, it uses malloc and memset instead of
     * calloc. */
    event_set_mem_functions(malloc, realloc, free);
    memset(loop, 0, sizeof *loop);
    loop->armed_ms = TIMER_NOT_ARMED;
    loop->storage_fd = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
    if (loop->storage_fd < 0)
        return false;
    loop->base = new_base();
    if (loop->base == NULL || event_base_priority_init(loop->base, LOOP_PRIORITIES) != 0)
        return false;
    loop->timer = loop_event_new(loop, -1, 0, LOOP_PRIORITY_PEERS, on_timer, loop);
    loop->iteration_end =
        loop_event_new(loop, -1, 0, LOOP_PRIORITY_CLIENTS, on_iteration_end, loop);
    loop->storage = loop_event_new(loop, loop->storage_fd, EV_READ | EV_PERSIST,
                                   LOOP_PRIORITY_PEERS, on_storage, loop);
    return event_add(loop->storage, NULL) == 0;
}

void loop_fini(struct loop *loop)
{
    struct event *events[] = { loop->storage, loop->iteration_end, loop->timer };
    for (size_t i = 0; i < sizeof events / sizeof events[0]; i++)
        if (events[i] != NULL) /* An event is NULL if loop_init has failed half-way. */
            event_free(events[i]);
    if (loop->base != NULL) {
        /* libevent releases a freed bufferevent only when its deferred callbacks have run.  Run the
         * loop once more, or those bufferevents would leak. */
        event_base_loop(loop->base, EVLOOP_ONCE | EVLOOP_NONBLOCK);
        event_base_free(loop->base);
    }
    if (loop->storage_fd >= 0)
        close(loop->storage_fd);
}

struct node_host loop_host(struct loop *loop)
{
    return (struct node_host){
        .now_ms = now_ms,
        .now_us = now_us,
        .wall_ms = wall_ms,
        .wake = wake,
        .arg = loop,
    };
}

void loop_storage_wake(void *arg)
{
    struct loop *loop = arg;
    /* EAGAIN means that the eventfd's counter is full, so the loop is going to wake up anyway. */
    if (eventfd_write(loop->storage_fd, 1) != 0 && errno != EAGAIN)
        panic(EXIT_STATUS_IO, "the eventfd of the stores failed: %s", strerror(errno));
}

void loop_start(struct loop *loop, struct node *node)
{
    loop->node = node;
    node_on_storage(node);
    run(loop);
}

void loop_stop(struct loop *loop)
{
    loop->node = NULL;
}
