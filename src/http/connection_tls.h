/* connection_tls.h - TLS checks and shutdown for a server connection. */
#ifndef HTTP_CONNECTION_TLS_H
#define HTTP_CONNECTION_TLS_H

#include "server_state.h"

/* Before closing: notifies the client, or logs why the TLS handshake failed. */
void connection_tls_close(struct connection *connection);
/* Whether the client would still be accepted.  Cheap unless the settings have changed. */
bool connection_tls_is_valid(struct connection *connection);

#endif
