/* secure.h - what TLS adds to the life of a connection. */
#ifndef HTTP_SECURE_H
#define HTTP_SECURE_H

#include "server_state.h"

/* Before closing: notifies the client, or logs why the TLS handshake failed. */
void secure_end(struct connection *connection);
/* Whether the client would still be accepted.  Cheap unless the settings have changed. */
bool secure_is_accepted(struct connection *connection);

#endif
