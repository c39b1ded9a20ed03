/* evict_calls.h - enforces the limits on memory and on watches that all clients share.  When a
 * limit is exceeded, it ends calls of the client that uses the most. */
#ifndef API_EVICT_CALLS_H
#define API_EVICT_CALLS_H

/* Ends some of the worker's calls if clients together hold more memory or watches than allowed.
 * Restarts the timer if they are still over the limit.  This is the libevent callback of
 * worker->eviction_timer. */
void evict_calls(int fd, short what, void *worker);

#endif
