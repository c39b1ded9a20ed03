/* input_filter.h - validates a connection's input before evhttp sees it. */
#ifndef HTTP_REQUEST_INPUT_FILTER_H
#define HTTP_REQUEST_INPUT_FILTER_H

#include "../server_state.h"

/* From now on all input of this new connection passes the filter. */
void input_filter_attach(struct connection *connection);
/* The response to the current request was sent: reads the next request, or closes. */
void input_filter_next(struct connection *connection);

#endif
