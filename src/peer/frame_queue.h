/* frame_queue.h - frames that wait to be sent, limited by number and bytes. */
#ifndef PEER_FRAME_QUEUE_H
#define PEER_FRAME_QUEUE_H

#include <holdfast/blob.h>

#include <stdint.h>

struct frame_queue {
    struct blob **frames; /* a ring */
    uint32_t first, n, n_max;
    size_t bytes, bytes_max;
};

void frame_queue_init(struct frame_queue *queue, uint32_t n_max, size_t bytes_max);
void frame_queue_fini(struct frame_queue *queue);
/* Takes the reference.  Returns how many of the oldest frames were dropped to make it fit.  A frame
 * larger than bytes_max is still queued, alone. */
uint32_t frame_queue_push(struct frame_queue *queue, struct blob *frame);
/* The i-th frame, counted from the oldest, 0; i < n.  Borrowed. */
const struct blob *frame_queue_at(const struct frame_queue *queue, uint32_t i);
/* Removes the oldest frame; the caller gets its reference.  NULL if the queue is empty. */
struct blob *frame_queue_pop(struct frame_queue *queue);

#endif
