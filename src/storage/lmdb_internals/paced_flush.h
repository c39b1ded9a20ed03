/* paced_flush.h - flushes a file without holding up other users of the disk.
 *
 * fdatasync queues all changed pages of a file in one burst.  Behind the 100 MiB of a state flush,
 * the log's next write waits for longer than an election timeout.  A paced flush writes the pages a
 * few at a time first, so the log waits for one step at most. */
#ifndef STORAGE_LMDB_INTERNALS_PACED_FLUSH_H
#define STORAGE_LMDB_INTERNALS_PACED_FLUSH_H

#include <stdbool.h>
#include <stdint.h>

/* Whether this thread's calls of fdatasync are paced, including those that LMDB makes. */
void paced_flush_enable(bool enabled);

/* How many calls of fdatasync this thread has begun.  Stays 0 if another definition has replaced
 * this module's. */
uint64_t paced_flush_count(void);

/* Waits for the pages of the previous call, and hands the changed ones to the disk.  That makes
 * nothing durable.  0 or errno, which must not be lost: the kernel reports it only once. */
int paced_flush_start(int fd);

#endif
