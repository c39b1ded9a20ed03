/* sweep_queue.c - a binary min-heap.  Unlike sorting, it spreads the work evenly over the sweep. */
#include "sweep_queue.h"

#include <holdfast/panic.h>

#include <stdlib.h>

static bool is_older(const struct obsolete_change *a, const struct obsolete_change *b)
{
    return a->revision != b->revision ? a->revision < b->revision : a->sub < b->sub;
}

void sweep_queue_push(struct sweep_queue *queue, struct obsolete_change change)
{
    if (queue->n == queue->capacity) {
        queue->capacity = queue->capacity > 0 ? 2 * queue->capacity : 256;
        queue->heap = memory_grow(queue->heap, queue->capacity, sizeof *queue->heap);
    }
    size_t at = queue->n++;
    for (; at > 0 && is_older(&change, &queue->heap[(at - 1) / 2]); at = (at - 1) / 2)
        queue->heap[at] = queue->heap[(at - 1) / 2];
    queue->heap[at] = change;
}

struct obsolete_change sweep_queue_pop(struct sweep_queue *queue)
{
    ASSERT(queue->n > 0);
    struct obsolete_change *heap = queue->heap, oldest = heap[0], last = heap[--queue->n];
    size_t at = 0;
    for (size_t child = 1; child < queue->n; at = child, child = 2 * at + 1) {
        child += child + 1 < queue->n && is_older(&heap[child + 1], &heap[child]);
        if (!is_older(&heap[child], &last))
            break;
        heap[at] = heap[child];
    }
    heap[at] = last;
    return oldest;
}

void sweep_queue_clear(struct sweep_queue *queue)
{
    free(queue->heap);
    *queue = (struct sweep_queue){ 0 };
}
