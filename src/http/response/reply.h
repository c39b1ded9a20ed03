/* reply.h - what all kinds of replies share. */
#ifndef HTTP_RESPONSE_REPLY_H
#define HTTP_RESPONSE_REPLY_H

#include "../server_state.h"
#include "response.h"

#include <holdfast/blob.h>

/* http_reply with an assembled head. */
void reply_send(struct http_request *request, const struct response *response, struct slice body);
/* Marks a request as answered.  NULL: its connection is gone, and so is the request now. */
struct connection *reply_claim(struct http_request *request);
/* Lets evhttp write the head of a response whose body follows in parts. */
void reply_start(struct http_request *request, const struct response *response,
                 bufferevent_data_cb on_written);
/* Must follow each call that makes evhttp write: sends the output, and calls `on_written` from the
 * loop if some of it had to wait.  `before`: the length of the output before that call. */
void reply_flush(struct connection *connection, size_t before, bufferevent_data_cb on_written);
/* Frees an answered request. */
void reply_drop(struct http_request *request);
/* Ends a response that reply_start began, and frees the request. */
void reply_end(struct http_request *request, bool chunked);

#endif
