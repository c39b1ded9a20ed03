/* loop.c - runs the node on a libevent loop.
 *
 * An iteration of the loop is: wait, then serve what became active, the highest priority first.
 * Peer sockets, the stores' eventfd and the timers have priority 0, client sockets 1, so that a
 * burst of clients cannot hold up heartbeats: after CLIENTS_WITHIN_MS the rest of them waits for
 * another poll.  A connection to the raft port has priority 0 only once a member has greeted on it;
 * until then it is served after the clients (src/http/stranger_queue.h).
 *
 * The node's input of one iteration is handled together at its end, by node_run: this is what
 * gathers many writes into one entry batch and many reads into one round.  The end of an iteration
 * is an event of the clients' priority: activated by the first handler that calls wake, it is
 * queued after all client sockets that this iteration found ready, and what becomes ready later is
 * found only by the next iteration's poll; so it runs after them, and it does run: the queue in
 * front of it is finite.
 *
 * Priority 0 could hold it up: as long as every poll finds a peer socket ready, libevent never
 * comes to priority 1.  Therefore a wake also arms the priority-0 timer for a millisecond ahead;
 * peers can delay the end of an iteration by no more than that.  Nor can they hold up clients for
 * long: a peer sends only what flow control allows until it is answered, and the answers leave in
 * node_run. */
#include "loop.h"

#include <holdfast/clock.h>
#include <holdfast/panic.h>

#include <errno.h>
#include <event2/event.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

enum {
    ITERATION_END_WITHIN_MS = 1,
    CLIENTS_WITHIN_MS = 10, /* time spent on clients before timers and peers are polled again */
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

/* libevent's clock stops while the machine is suspended.  The armed deadline must use the same
 * clock; otherwise, after a resume, a distant timer would seem about to fire. */
static uint64_t to_libevent_clock(uint64_t ms)
{
    return (clock_monotonic_us() + 1000 * ms - clock_boot_us() + 500) / 1000;
}

/* The timer is lazy: when the deadline moves away it stays, fires early, and is rearmed; most
 * deadlines move away long before they come.  But not the one that bounds an iteration: it moves
 * away with each, and would wake the process once more for every request.
 *
 * After a wake, even a deadline that has passed waits for the end of the iteration.  Otherwise slow
 * slices of long work would follow each other at priority 0, and no client would be served. */
static void arm(struct loop *loop)
{
    uint64_t now = clock_boot_ms();
    uint64_t deadline = loop->woken ? now + ITERATION_END_WITHIN_MS : node_deadline(loop->node);
    if (deadline < now)
        deadline = now;
    uint64_t due = to_libevent_clock(deadline);
    if (due >= loop->armed_ms)
        return;
    loop->bounds_iteration = loop->woken;
    loop->armed_ms = due;
    loop_event_add_ms(loop->timer, deadline - now);
}

static void run(struct loop *loop)
{
    loop->woken = false;
    loop->running = true;
    node_run(loop->node);
    loop->running = false;
    event_base_update_cache_time(loop->base); /* or a long slice makes the timer fire early */
    if (loop->bounds_iteration)
        loop->armed_ms = UINT64_MAX;
    arm(loop);
}

static void on_iteration_end(int fd, short what, void *arg)
{
    (void)fd, (void)what;
    struct loop *loop = arg;
    if (loop->node != NULL && loop->woken) /* the timer may have fired first */
        run(loop);
}

static void on_timer(int fd, short what, void *arg)
{
    (void)fd, (void)what;
    struct loop *loop = arg;
    loop->armed_ms = UINT64_MAX;
    loop->bounds_iteration = false;
    if (loop->node == NULL)
        return;
    if (loop->woken || clock_boot_ms() >= node_deadline(loop->node))
        run(loop);
    else
        arm(loop);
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
    arm(loop);
}

static void wake(void *arg)
{
    struct loop *loop = arg;
    if (loop->woken)
        return;
    loop->woken = true;
    if (loop->node == NULL)
        return;        /* loop_start will run it */
    if (loop->running) /* the next slice of long work: poll the sockets before it */
        loop_event_add_ms(loop->iteration_end, 0);
    else
        event_active(loop->iteration_end, EV_TIMEOUT, 0);
    arm(loop);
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
    /* evhttp switches reading and writing on and off several times for each request. */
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
    /* With these set, libevent uses malloc and memset instead of calloc, which in glibc bypasses
     * the thread's cache of free blocks.  evhttp allocates many such blocks for each request. */
    event_set_mem_functions(malloc, realloc, free);
    memset(loop, 0, sizeof *loop);
    loop->armed_ms = UINT64_MAX;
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
        if (events[i] != NULL) /* loop_init may have stopped half-way */
            event_free(events[i]);
    if (loop->base != NULL) {
        /* A freed bufferevent lives on until its deferred callback has released it. */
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
    /* EAGAIN would mean that 2^64 - 2 wake-ups are already pending. */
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
