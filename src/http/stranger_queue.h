/* stranger_queue.h - limits the time that a loop spends on strangers.
 *
 * A stranger is a connection that has not yet shown what it is: it is still in its TLS handshake,
 * or it is on the raft port and no member's greeting has arrived on it.  A stranger can ask for
 * expensive work at no cost.  A recorded TLS hello of 500 bytes takes up to 3 ms to answer, so 200
 * of them in one iteration of the loop would outlast an election timeout.
 *
 * Therefore a stranger's socket is not read when it becomes readable.  The stranger waits in this
 * queue, which is served after the clients of an iteration, and only for a short time.  Each
 * stranger then gets one step: a single read, and the work that those bytes cause.
 *
 * A lower priority of libevent would not do: busy clients would starve it, and each new connection
 * of a member begins as a stranger.  docs/internals/WORK.md has the rules. */
#ifndef HTTP_STRANGER_QUEUE_H
#define HTTP_STRANGER_QUEUE_H

#include <bsd/sys/queue.h>
#include <event2/event.h>
#include <stdbool.h>
#include <stdint.h>

/* Source addresses are hashed to this many lines, which take turns.  So a flood from one address
 * delays a stranger from another address by one step, unless the two share a line. */
enum { STRANGER_LINE_BITS = 6, STRANGER_LINES = 1 << STRANGER_LINE_BITS };

struct stranger {
    TAILQ_ENTRY(stranger) entry; /* of its line, while it waits */
    void *owner;                 /* the argument of the step function */
    unsigned line;
    bool is_waiting;
};

/* Performs one step.  It may free the stranger, which has already left the queue. */
typedef void stranger_step_fn(void *owner);

struct stranger_queue {
    TAILQ_HEAD(, stranger) lines[STRANGER_LINES];
    unsigned next_line;
    uint32_t n_waiting;
    struct event *turn;
    uint64_t turn_requested_us; /* when the pending turn was scheduled */
    stranger_step_fn *step;
};

void stranger_queue_init(struct stranger_queue *queue, struct event_base *base,
                         stranger_step_fn *step);
void stranger_queue_fini(struct stranger_queue *queue);

void stranger_init(struct stranger *stranger, const struct sockaddr *source, void *owner);
/* Requests one step for a stranger that is not waiting. */
void stranger_queue_add(struct stranger_queue *queue, struct stranger *stranger);
/* Does nothing if the stranger is not waiting. */
void stranger_queue_remove(struct stranger_queue *queue, struct stranger *stranger);

#endif
