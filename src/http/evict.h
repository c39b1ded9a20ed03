/* evict.h - closes connections when the server reaches its limit on connections or memory. */
#ifndef HTTP_EVICT_H
#define HTTP_EVICT_H

#include <http/server_state.h>

/* If the server has stopped accepting connections because it has reached a limit, closes some
 * connections, idle ones first, so that it can accept again.  This function may free any struct
 * connection.  So call the function directly from the event loop, never while a connection is being
 * served. */
void evict_for_connections(struct http_server *server);
/* Makes space within the memory limit for `connection` to buffer `bytes` more, by closing other,
 * idle connections if necessary.  Returns false if there is still no space. */
bool evict_for_bytes(struct connection *connection, size_t bytes);
/* Brings the buffered bytes back within the memory limit, by closing connections of the clients
 * that use the most.  (budget.h lets the total exceed the limit for a short time.)  This may free
 * any connection, so call it directly from the event loop. */
void evict_to_memory_limit(struct http_server *server);
/* Returns free heap memory to the system after a burst of large requests, or after a quiet period.
 * Call it at each timer tick. */
void evict_trim(struct http_server *server);

#endif
