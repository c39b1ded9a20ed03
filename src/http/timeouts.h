/* timeouts.h - the periodic tick that enforces the timeouts of all connections. */
#ifndef HTTP_TIMEOUTS_H
#define HTTP_TIMEOUTS_H

#include "server_state.h"

/* Creates server->tick, which also keeps the server's time and Date current. */
void timeouts_start(struct http_server *server);

#endif
