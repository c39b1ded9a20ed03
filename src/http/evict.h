/* evict.h - frees connections and memory at the server's limits. */
#ifndef HTTP_EVICT_H
#define HTTP_EVICT_H

#include "server_state.h"

/* If a limit has paused accepting, closes the least useful connections.  From the loop only. */
void evict_for_connections(struct http_server *server);
/* Whether `bytes` more of large bodies and responses fit, perhaps after closing connections. */
bool evict_for_bytes(struct connection *connection, size_t bytes);
/* Closes connections of the client that holds the most bytes, if others need them.  From the event
 * loop only. */
void evict_overdraft(struct http_server *server);
/* Gives memory back to the system after a burst. */
void evict_trim(struct http_server *server);

#endif
