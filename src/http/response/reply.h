/* reply.h - what all kinds of replies share. */
#ifndef HTTP_RESPONSE_REPLY_H
#define HTTP_RESPONSE_REPLY_H

#include "../server_state.h"
#include "response_writer.h"

/* Marks a request as answered.  NULL: its server or connection is gone, and so is the request now.
 */
struct connection *reply_claim(struct http_request *request);
/* Writes the head, followed by `body`. */
void reply_write(struct connection *connection, struct response *response, struct slice body);
/* Frees an answered request. */
void reply_drop(struct http_request *request);
/* Everything is in the connection's output: libevent sends the rest.  Frees the request. */
void reply_end(struct http_request *request);

#endif
