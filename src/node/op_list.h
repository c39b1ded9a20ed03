/* op_list.h - lists of pending client requests. */
#ifndef NODE_OP_LIST_H
#define NODE_OP_LIST_H

#include <holdfast/arithmetic.h>
#include <holdfast/op.h>

TAILQ_HEAD(op_list, op);

/* Takes the oldest off the list; NULL: it is empty. */
static inline struct op *op_list_pop(struct op_list *list)
{
    struct op *op = TAILQ_FIRST(list);
    if (op != NULL)
        TAILQ_REMOVE(list, op, link);
    return op;
}

/* Initialises `over`, and moves expired ops to it; with `cancelled`, cancelled ops too. */
static inline void op_list_expire(struct op_list *list, uint64_t now_ms, bool cancelled,
                                  struct op_list *over)
{
    TAILQ_INIT(over);
    struct op *op, *next;
    TAILQ_FOREACH_SAFE (op, list, link, next) {
        if (op->deadline_ms > now_ms &&
            !(cancelled && atomic_load_explicit(&op->cancelled, memory_order_relaxed)))
            continue;
        TAILQ_REMOVE(list, op, link);
        TAILQ_INSERT_TAIL(over, op, link);
    }
}

/* The timeout to send with a forwarded request. */
static inline uint32_t op_time_left(const struct op *op, uint64_t now_ms)
{
    return (uint32_t)min_u64(excess(op->deadline_ms, now_ms), 600000);
}

#endif
