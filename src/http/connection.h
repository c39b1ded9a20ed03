/* connection.h - a connection's lifecycle, from accept to close. */
#ifndef HTTP_CONNECTION_H
#define HTTP_CONNECTION_H

#include "server_state.h"

enum { SMALL_BODY_MAX = 16 * 1024 }; /* bodies and responses up to this size are not counted */
/* A TLS handshake and a greeting take three steps in the strangers' queue, or a few more if their
 * packets arrive one by one.  A stranger is not evicted while it waits for one of these steps. */
enum { STEPS_TO_PROVE = 8 };

/* Stops accepting until a connection ends or the next tick, and starts an eviction. */
void accept_pause(struct http_server *server);
/* Resumes accepting, unless a limit or the server's owner prevents it. */
void accept_resume(struct http_server *server);
/* Must be called for each accepted socket.  libevent accepts until the backlog is empty, which a
 * flood can prevent, so accepting pauses for one loop iteration after each burst. */
void accept_count(struct http_server *server);
/* Ends that pause; for the event server->burst_pause. */
void accept_end_burst(struct http_server *server);

/* Passes an accepted socket to evhttp. */
struct connection *connection_new(struct http_server *server, int fd, struct sockaddr *address,
                                  int address_size, bool secure);
/* A stranger_step_fn: reads a stranger's socket once. */
void connection_step(void *connection);
/* Ends the connection's time as a stranger.  From now on its input is read on arrival, at the
 * server's priority. */
void connection_admit(struct connection *connection);
void connection_set_phase(struct connection *connection, enum phase phase);
/* Whether evhttp gets the input, which must begin with a valid head. */
void connection_let_evhttp_read(struct connection *connection, bool allowed);
/* Reading pauses while a request is handled and answered. */
void connection_resume_reading(struct connection *connection);
/* Replaces evhttp's callbacks; their argument is the connection.  An error or EOF aborts it. */
void connection_take_over(struct connection *connection, bufferevent_data_cb on_read,
                          bufferevent_data_cb on_written);
/* Discards all input. */
void connection_drain(struct connection *connection);
size_t connection_unsent(const struct connection *connection); /* the length of its output */
/* Sets the bytes of large bodies and responses that it holds in the server's budget. */
void connection_set_buffered(struct connection *connection, size_t bytes);
/* Moves the connection and its bytes to another client's account. */
void connection_set_client(struct connection *connection, uint64_t client);
/* Closes it once its output is sent and the client had time to read it. */
void connection_close_gracefully(struct connection *connection);
/* Ends it now: evhttp frees everything. */
void connection_abort(struct connection *connection);

#endif
