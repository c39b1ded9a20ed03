/* give_way.h - makes room in the memory and the watches that clients share, by ending calls of the
 * client that holds the most. */
#ifndef API_GIVE_WAY_H
#define API_GIVE_WAY_H

/* Ends some of the worker's calls if a shared budget is overdrawn, and restarts the timer if the
 * overdraft remains.  This is the libevent callback of the timer worker->give_way. */
void give_way(int fd, short what, void *worker);

#endif
