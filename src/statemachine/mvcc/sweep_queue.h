/* sweep_queue.h - the changes that a sweep is going to delete, the oldest first. */
#ifndef STATEMACHINE_MVCC_SWEEP_QUEUE_H
#define STATEMACHINE_MVCC_SWEEP_QUEUE_H

#include <holdfast/kv.h>

struct obsolete_change {
    uint64_t revision;
    uint32_t sub;
    uint32_t size : 31; /* of its row, about */
    uint32_t is_tombstone : 1;
};

struct sweep_queue { /* zeros: empty */
    struct obsolete_change *heap;
    size_t n, capacity;
};

void sweep_queue_push(struct sweep_queue *queue, struct obsolete_change change);
struct obsolete_change sweep_queue_pop(struct sweep_queue *queue); /* it must not be empty */
void sweep_queue_clear(struct sweep_queue *queue);                 /* and frees its memory */

#endif
