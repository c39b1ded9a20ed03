/* connection.h - a connection's lifecycle, from evhttp's accept to close. */
#ifndef HTTP_CONNECTION_H
#define HTTP_CONNECTION_H

#include "server_state.h"

enum { SMALL_BODY_MAX = 16 * 1024 }; /* bodies and responses up to this size are not counted */

/* For a socket that evhttp has accepted; it is adopted in the same loop iteration. */
struct connection *connection_new(struct http_server *server);
/* Adopts new connections, and detaches closing ones from evhttp. */
void connection_handle_deferred(struct http_server *server);
/* The first input has arrived, through TLS if enabled. */
void connection_opened(struct connection *connection);
void connection_set_phase(struct connection *connection, enum phase phase);
/* Reading stops when the input has this size; its consumer must drain some before that. */
void connection_limit_input(struct connection *connection, size_t size);
/* Lets the input grow to a head and a body of this size, and little more. */
void connection_expect_body(struct connection *connection, size_t size);
/* Must be called after a response, and whenever evhttp has enabled reading. */
void connection_resume_reading(struct connection *connection);
/* Replaces evhttp's callbacks; their argument is the connection.  An error or EOF aborts it. */
void connection_take_over(struct connection *connection, bufferevent_data_cb on_read,
                          bufferevent_data_cb on_written);
/* Discards all input. */
void connection_drain(struct connection *connection);
/* Counts bytes of a large body or response until connection_release. */
void connection_reserve(struct connection *connection, size_t bytes);
void connection_release(struct connection *connection);
void connection_set_buffered(struct connection *connection, size_t bytes); /* both in one step */
/* Moves the connection and its bytes to another client's account. */
void connection_set_client(struct connection *connection, uint64_t client);
/* Closes it once its output is sent and the client had time to read it. */
void connection_close_gracefully(struct connection *connection);
/* Ends it now: evhttp frees everything. */
void connection_abort(struct connection *connection);

#endif
