/* connection.h - the lifecycle of a connection of the HTTP server, from accept to close. */
#ifndef HTTP_CONNECTION_H
#define HTTP_CONNECTION_H

#include <http/server_state.h>

/* Request bodies and responses up to this size do not count against the memory limit,
 * config.buffered_max. */
enum { SMALL_BODY_MAX = 16 * 1024 };
/* For a stranger's first STRANGER_GRACE_READS socket reads, the time spent waiting in the read
 * queue (stranger_queue.h) does not count as idle time.  Otherwise a long queue could get a cluster
 * member evicted as idle before it has identified itself.
 *
 * A member needs three reads for its TLS handshake and first request, or a few more if the packets
 * arrive one by one. */
enum { STRANGER_GRACE_READS = 8 };

/* Stops accepting new connections until an open one ends or the server's periodic timer fires.
 * Also schedules evict_for_connections, which closes existing connections so that new ones can be
 * accepted. */
void accept_pause(struct http_server *server);
/* Resumes accepting, unless the server is at its connection limit or was paused by
 * http_server_pause. */
void accept_resume(struct http_server *server);
/* Counts an accepted socket, and pauses accepting for one loop iteration after each burst of
 * sockets.  libevent accepts until the backlog is empty, so without the pause a flood of
 * connections could block the loop. */
void accept_count(struct http_server *server);
/* Ends the pause that accept_count began.  The timer server->burst_pause calls this function. */
void accept_end_burst(evutil_socket_t, short, void *server);

/* Creates the connection for an accepted socket, and passes the socket to evhttp.  `secure` selects
 * TLS. */
struct connection *connection_new(struct http_server *server, int fd, struct sockaddr *address,
                                  int address_size, bool secure);
/* Reads the connection's socket once.  The queue of strangers (stranger_queue.h) calls this
 * function when the connection's turn has come. */
void connection_read_queued(void *connection);
/* Returns true if a socket that has not been read yet begins with a TLS handshake. */
bool connection_begins_with_tls(int fd);
/* Marks this connection as trusted.  From now on its socket is read as soon as it is readable, at
 * the server's normal priority, instead of waiting in the queue of stranger_queue.h. */
void connection_stop_throttling(struct connection *connection);
void connection_set_phase(struct connection *connection, enum phase phase);
/* Allows or forbids libevent's HTTP parser (evhttp) to read the connection's input, by setting or
 * clearing its read callback.  Allow it only after the request line and headers have been
 * validated. */
void connection_let_evhttp_read(struct connection *connection, bool allowed);
/* Makes the connection read its socket again.  Reading is suspended while a request is handled and
 * answered. */
void connection_resume_reading(struct connection *connection);
/* Asks the kernel whether the client has closed the connection.  The socket is not read while a
 * request is handled or answered, so the server would not notice otherwise.  A client that has only
 * shut down its sending side also counts as closed. */
bool connection_has_hung_up(const struct connection *connection);
/* Replaces evhttp's callbacks on the bufferevent.  The new callbacks, which may be NULL, get the
 * connection as their argument.  From now on, an error or the end of the input closes the
 * connection. */
void connection_take_over(struct connection *connection, bufferevent_data_cb on_read,
                          bufferevent_data_cb on_written);
/* Discards the input that has been read from the socket but not yet parsed. */
void connection_drain(struct connection *connection);
/* Returns the number of bytes that wait in the connection's output buffer. */
size_t connection_unsent(const struct connection *connection);
/* Makes the connection count as `bytes` bytes against the server's memory limit, in place of its
 * previous amount.  The caller chooses which buffered data to count. */
void connection_set_buffered(struct connection *connection, size_t bytes);
/* Assigns the connection to `client`.  From now on, the connection and its buffered bytes count
 * against that client's share of the server's limits. */
void connection_set_client(struct connection *connection, uint64_t client);
/* Closes the connection after its output is sent and the client has had time to read the output. */
void connection_close_gracefully(struct connection *connection);
/* Closes and frees the connection immediately.  Unsent output is lost. */
void connection_abort(struct connection *connection);

#endif
