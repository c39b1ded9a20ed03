/* loop.h - the server's main event loop, which drives the node.
 *
 * The node (node.h) has no clock, timer or thread of its own.  This module supplies the clock and
 * the timer with libevent.  It calls node_run when the node's deadline has come, and at the end of
 * each loop iteration in which the node got new work.  It calls node_on_storage when a storage
 * thread has finished a job.
 *
 * Call these functions only on the event loop's thread, except for loop_storage_wake. */
#ifndef SERVER_LOOP_H
#define SERVER_LOOP_H

#include <node/node.h>

struct event;
struct event_base;

/* The priorities of events.  libevent runs the events with the lower number first, so peers come
 * before clients. */
enum loop_priority { LOOP_PRIORITY_PEERS, LOOP_PRIORITY_CLIENTS, LOOP_PRIORITIES };

#define TIMER_NOT_ARMED UINT64_MAX

struct loop {
    struct event_base *base;
    /* The node that this loop drives.  It is NULL before loop_start and after loop_stop. */
    struct node *node;
    /* Calls node_run at the node's next deadline. */
    struct event *timer;
    /* Calls node_run after the sockets that are ready in this loop iteration have been served.
     * libevent runs this event only when no higher-priority event is ready, so busy peer sockets
     * could starve it.  `timer` is therefore also armed, as a fallback. */
    struct event *iteration_end;
    struct event *storage; /* Fires when `storage_fd` becomes readable. */
    int storage_fd; /* An eventfd, to which a storage thread writes when it has finished a job. */
    bool running;   /* True while node_run is executing. */
    /* True if the node has asked for a call of node_run at the end of this loop iteration. */
    bool run_requested;
    /* The time (clock_monotonic_ms) at which `timer` fires, or TIMER_NOT_ARMED. */
    uint64_t armed_ms;
    /* True if `timer` is armed as a fallback for `iteration_end`: it calls node_run if that event
     * has not done so within a millisecond.  False if `timer` is armed for the node's deadline. */
    bool timer_is_fallback;
};

/* Creates the event loop.  Returns false with errno set on failure.  Call loop_fini in either
 * case. */
bool loop_init(struct loop *loop);
void loop_fini(struct loop *loop);

/* Returns the callbacks to pass to node_new.  The clocks and `wake` are filled in, and `arg` is
 * `loop`.  The caller adds the other callbacks. */
struct node_host loop_host(struct loop *loop);

/* Makes the event loop call node_on_storage soon.  The storage threads call this function, as their
 * storage_wake_fn, when they have finished a job. */
void loop_storage_wake(void *loop);

/* Runs `node` for the first time.  From then on the loop calls the node whenever it has work. */
void loop_start(struct loop *loop, struct node *node);
/* Stops the loop from calling the node, so that the node can be freed. */
void loop_stop(struct loop *loop);

/* Creates a libevent event with this priority, but does not add it to the loop yet.  Never returns
 * NULL.  The caller frees the event with event_free. */
struct event *loop_event_new(struct loop *loop, int fd, short what, enum loop_priority priority,
                             void (*callback)(int fd, short what, void *arg), void *arg);
/* Schedules a timer event to fire once after `after_ms`, in place of any earlier schedule. */
void loop_event_add_ms(struct event *event, uint64_t after_ms);

#endif
