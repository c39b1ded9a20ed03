/* secure_socket.h - with HOLDFAST_TLS in the environment, tests of plain HTTP run over TLS. */
#ifndef TESTS_SUPPORT_SECURE_SOCKET_H
#define TESTS_SUPPORT_SECURE_SOCKET_H

#include <tls/tls.h>

#include <sys/types.h>

bool secure_wanted(void);
/* For the server under test; NULL: it is plain.  The caller frees it. */
struct tls *secure_server(void);
/* For a socket that has just been connected. */
void secure_connect(int fd);
/* As send and recv on a non-blocking socket. */
ssize_t secure_send(int fd, const void *data, size_t size);
ssize_t secure_recv(int fd, void *data, size_t size);
/* The text with https:// in place of http://; valid until the next call. */
const char *secure_text(const char *text);

#endif
