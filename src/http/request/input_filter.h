/* input_filter.h - validates a connection's input before evhttp sees it. */
#ifndef HTTP_REQUEST_INPUT_FILTER_H
#define HTTP_REQUEST_INPUT_FILTER_H

#include <http/server_state.h>

/* Installs the filter on a new connection.  Call it before the connection's first read. */
void input_filter_attach(struct connection *connection);
/* Starts reading the connection's next request, or closes the connection if the server is stopping.
 * Call this when evhttp has finished a response and has kept the connection open. */
void input_filter_next(struct connection *connection);

#endif
