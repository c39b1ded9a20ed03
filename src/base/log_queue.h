/* log_queue.h - the way of finished lines to standard error. */
#ifndef BASE_LOG_QUEUE_H
#define BASE_LOG_QUEUE_H

#include <stddef.h>
#include <stdint.h>

/* Starts the writer thread.  It calls `report` when standard error accepts lines again. */
void log_queue_start(void (*report)(uint64_t n_dropped));
/* Without the thread, writes the line itself. */
void log_queue_add(const char *line, size_t size);

#endif
