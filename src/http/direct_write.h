/* direct_write.h - the part of direct_write.c that only src/http uses.  http.h declares the rest.
 */
#ifndef HTTP_DIRECT_WRITE_H
#define HTTP_DIRECT_WRITE_H

#include <event2/bufferevent.h>

/* Tries to write the output of `bev` to the socket now.  libevent later sends whatever remains.
 * Without TLS, the write is tried however large the output is.  With TLS, an output that is too
 * large for tls_write_now is left entirely to libevent. */
void direct_write_all(struct bufferevent *bev);

#endif
