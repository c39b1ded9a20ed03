/* give_way.h - ends long-lived calls of the client that holds most of an overdrawn budget. */
#ifndef API_GIVE_WAY_H
#define API_GIVE_WAY_H

/* The callback of a worker's timer `give_way`. */
void give_way(int fd, short what, void *worker);

#endif
