/* evict_calls.h - makes room in the memory and the watches that clients share, by ending calls of
 * the client that holds the most. */
#ifndef API_EVICT_CALLS_H
#define API_EVICT_CALLS_H

/* Ends some of the worker's calls if a shared budget is overdrawn, and restarts the timer if the
 * overdraft remains.  This is the libevent callback of the timer worker->eviction_timer. */
void evict_calls(int fd, short what, void *worker);

#endif
