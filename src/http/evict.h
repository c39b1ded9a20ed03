/* evict.h - closes connections when the server reaches its limit on connections or memory. */
#ifndef HTTP_EVICT_H
#define HTTP_EVICT_H

#include "server_state.h"

/* If the server has stopped accepting connections because it has reached a limit, closes the least
 * useful connections to make room.  This may free any connection, so call it directly from the
 * event loop, never while a connection is being served. */
void evict_for_connections(struct http_server *server);
/* Returns true if `connection` may buffer `bytes` more within the memory limit.  To make room, it
 * may close other connections that are idle. */
bool evict_for_bytes(struct connection *connection, size_t bytes);
/* The total of buffered bytes may exceed the memory limit for a while, because clients that hold
 * few bytes are still served (budget.h).  This function brings the total back to the limit, by
 * closing connections of the clients that hold the most.  It may free any connection, so call it
 * directly from the event loop. */
void evict_overdraft(struct http_server *server);
/* Returns free heap memory to the system after a burst of large requests, or after a quiet period.
 * Call it at each timer tick. */
void evict_trim(struct http_server *server);

#endif
