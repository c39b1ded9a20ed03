/* first_byte.h - decides whether an accepted socket speaks TLS, and passes the socket to evhttp. */
#ifndef HTTP_FIRST_BYTE_H
#define HTTP_FIRST_BYTE_H

#include <http/server_state.h>

/* libevent calls this for each accepted socket.  `server` points to the struct http_server. */
void first_byte_on_accept(struct evconnlistener *listener, evutil_socket_t fd,
                          struct sockaddr *address, int size, void *server);
/* Closes the accepted sockets that still wait for their first byte. */
void first_byte_close_all(struct http_server *server);

#endif
