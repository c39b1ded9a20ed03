/* job_queue.h - a FIFO queue of storage jobs of any kind. */
#ifndef STORAGE_JOB_QUEUE_H
#define STORAGE_JOB_QUEUE_H

#include <holdfast/storage.h>

STAILQ_HEAD(storage_queue, storage_link);

/* Removes and returns the oldest job; NULL if the queue is empty. */
static inline struct storage_link *queue_pop(struct storage_queue *queue)
{
    struct storage_link *link = STAILQ_FIRST(queue);
    if (link != NULL)
        STAILQ_REMOVE_HEAD(queue, next);
    return link;
}

#endif
