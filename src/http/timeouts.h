/* timeouts.h - the periodic tick that enforces the timeouts of all connections. */
#ifndef HTTP_TIMEOUTS_H
#define HTTP_TIMEOUTS_H

#include "server_state.h"

/* Updates the server's time and Date. */
void timeouts_tick(struct http_server *server);
uint32_t timeouts_interval_ms(const struct http_config *config);
void timeouts_on_tick(evutil_socket_t fd, short what, void *server); /* the timer's callback */

#endif
