/* gate.h - validates a connection's input before evhttp sees it. */
#ifndef HTTP_GATE_H
#define HTTP_GATE_H

#include "server_state.h"

/* From now on all input of this new connection passes the gate. */
void gate_watch(struct connection *connection);
/* The response to the current request was sent: turns to the next request, or closes. */
void gate_next(struct connection *connection);

#endif
