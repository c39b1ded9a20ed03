/* shutdown.h - stops a running node gracefully. */
#ifndef SERVER_SHUTDOWN_H
#define SERVER_SHUTDOWN_H

#include <stdint.h>

struct process;
struct shutdown;

/* Sets process->shutdown, which must be NULL.  The event loop ends when the pending requests have
 * been answered, or shortly after `timeout_ms`. */
void shutdown_begin(struct process *process, uint64_t timeout_ms);
/* `stop` may be NULL.  Free the node first, because it may hold a request of the shutdown. */
void shutdown_free(struct shutdown *stop);

#endif
