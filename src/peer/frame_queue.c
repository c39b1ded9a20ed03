/* frame_queue.c - a ring buffer of outgoing frames.  A full queue drops its oldest frame, because
 * newer messages usually supersede older ones.  The loss is safe: Raft resends whatever is still
 * needed. */
#include <peer/frame_queue.h>

#include <stdlib.h>

void frame_queue_init(struct frame_queue *queue, uint32_t n_max, size_t bytes_max)
{
    *queue = (struct frame_queue){ .n_max = n_max, .bytes_max = bytes_max };
    queue->frames = memory_new_array(n_max, sizeof(struct blob *));
}

void frame_queue_fini(struct frame_queue *queue)
{
    while (queue->n > 0)
        blob_unref(frame_queue_pop(queue));
    free(queue->frames);
}

uint32_t frame_queue_push(struct frame_queue *queue, struct blob *frame)
{
    uint32_t dropped = 0;
    while (queue->n > 0 &&
           (queue->n == queue->n_max || queue->bytes + frame->size > queue->bytes_max)) {
        blob_unref(frame_queue_pop(queue));
        dropped++;
    }
    queue->frames[(queue->first + queue->n) % queue->n_max] = frame;
    queue->n++;
    queue->bytes += frame->size;
    return dropped;
}

const struct blob *frame_queue_at(const struct frame_queue *queue, uint32_t i)
{
    return queue->frames[(queue->first + i) % queue->n_max];
}

struct blob *frame_queue_pop(struct frame_queue *queue)
{
    if (queue->n == 0)
        return NULL;
    struct blob *frame = queue->frames[queue->first];
    queue->first = (queue->first + 1) % queue->n_max;
    queue->n--;
    queue->bytes -= frame->size;
    return frame;
}
