/* intake.h - validates a connection's input before evhttp sees it. */
#ifndef HTTP_INTAKE_H
#define HTTP_INTAKE_H

#include "server_state.h"

/* From now on all input of this new connection passes the intake. */
void intake_watch(struct connection *connection);
/* The response to the current request was sent: turns to the next request, or closes. */
void intake_next(struct connection *connection);

#endif
