/* status_push.h - keeps each HTTP thread's copy of the node's status up to date, without waking the
 * thread while nothing changes.
 *
 * An HTTP thread cannot read the node's state, so it has a copy of the status (`cached_status` in
 * struct worker).  The node's thread checks its status every 50 ms, and sends it to the HTTP
 * threads if it has changed.  The status travels through the same queue as the results of requests,
 * so a thread never gets an older status after a newer one.
 *
 * The check ignores the timestamps and the latency measurements in the status, so those fields of
 * the copy can be arbitrarily old (see without_clocks in status_push.c). */
#ifndef API_STATUS_PUSH_H
#define API_STATUS_PUSH_H

#include <api/task_queue.h>
#include <node/node.h>

#include <stdatomic.h>

struct api;

/* The status that the node's thread has last sent to one HTTP thread. */
struct status_push {
    struct task task;
    struct node_status status;
    /* True until the HTTP thread has copied `status`.  The node's thread must not write `status` in
     * that time. */
    atomic_bool is_in_flight;
    /* True if the HTTP thread's copy may no longer equal the field `status`, because the thread has
     * since been sent a newer status along with a request's result.  The next periodic check then
     * sends the node's status unconditionally.  Only the node's thread uses this field. */
    bool is_superseded;
};

/* Starts the periodic check on the node's event loop.  Returns false if the system is out of
 * resources. */
bool status_push_start(struct api *api);
/* Ends the periodic check, if it runs.  Call this before the HTTP threads end. */
void status_push_stop(struct api *api);

#endif
