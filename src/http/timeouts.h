/* timeouts.h - the periodic timer that enforces the timeouts of all connections. */
#ifndef HTTP_TIMEOUTS_H
#define HTTP_TIMEOUTS_H

#include <http/server_state.h>

/* Starts the timer server->tick.  Each tick also updates server->now_ms and server->date. */
void timeouts_start(struct http_server *server);

#endif
