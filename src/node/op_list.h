/* op_list.h - queues of pending client requests (`struct op`), oldest first. An op has one link, so
 * it is in at most one queue. */
#ifndef NODE_OP_LIST_H
#define NODE_OP_LIST_H

#include <base/arithmetic.h>
#include <node/op.h>

TAILQ_HEAD(op_list, op);

enum { FORWARDED_TIMEOUT_MAX_MS = 10 * 60 * 1000 };

/* Removes and returns the oldest op, or returns NULL if the list is empty. */
static inline struct op *op_list_pop(struct op_list *list)
{
    struct op *op = TAILQ_FIRST(list);
    if (op != NULL)
        TAILQ_REMOVE(list, op, link);
    return op;
}

/* Initialises `expired`, and moves the requests whose deadline has passed from `list` to `expired`.
 * If `with_cancelled` is true, also moves the requests that their clients have cancelled. */
static inline void op_list_expire(struct op_list *list, uint64_t now_ms, bool with_cancelled,
                                  struct op_list *expired)
{
    TAILQ_INIT(expired);
    struct op *op, *next;
    TAILQ_FOREACH_SAFE (op, list, link, next) {
        bool is_cancelled =
            with_cancelled && atomic_load_explicit(&op->cancelled, memory_order_relaxed);
        if (op->deadline_ms > now_ms && !is_cancelled)
            continue;
        TAILQ_REMOVE(list, op, link);
        TAILQ_INSERT_TAIL(expired, op, link);
    }
}

/* Returns the milliseconds until the request's deadline, at most ten minutes.  A follower sends
 * this timeout along when it forwards the request to the leader. */
static inline uint32_t op_time_left(const struct op *op, uint64_t now_ms)
{
    return (uint32_t)min_u64(saturating_sub(op->deadline_ms, now_ms), FORWARDED_TIMEOUT_MAX_MS);
}

#endif
