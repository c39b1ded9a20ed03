/* frame_queue.h - a queue of frames that wait to be sent to a peer.  Both their number and their
 * total size are limited. */
#ifndef PEER_FRAME_QUEUE_H
#define PEER_FRAME_QUEUE_H

#include <base/blob.h>

#include <stdint.h>

struct frame_queue {
    struct blob **frames; /* A ring buffer of `n_max` elements, with the oldest frame at `first`. */
    uint32_t first, n, n_max;
    size_t bytes, bytes_max;
};

void frame_queue_init(struct frame_queue *queue, uint32_t n_max, size_t bytes_max);
void frame_queue_fini(struct frame_queue *queue);
/* Adds `frame` to the queue, which takes over the caller's reference.  Returns how many of the
 * oldest frames were dropped because the queue was full.  A frame larger than `bytes_max` is still
 * queued, after all others have been dropped. */
uint32_t frame_queue_push(struct frame_queue *queue, struct blob *frame);
/* Returns the frame at position `i`, where 0 is the oldest.  Requires i < n.  The queue keeps its
 * reference. */
const struct blob *frame_queue_at(const struct frame_queue *queue, uint32_t i);
/* Removes and returns the oldest frame, or returns NULL if the queue is empty.  The caller takes
 * over the queue's reference to the frame. */
struct blob *frame_queue_pop(struct frame_queue *queue);

#endif
