/* tcp.h - sets the same socket options on every TCP connection: in the server, between nodes, and
 * in the clients.
 *
 * The kernel sends keepalive probes on an idle connection.  The probes keep firewalls from dropping
 * the connection.  If the remote machine has vanished, they go unanswered, and the socket fails
 * with ETIMEDOUT.  The remote kernel answers the probes itself, so a program that is merely slow or
 * stopped keeps its connections.  An option that the system lacks is skipped. */
#ifndef BASE_OS_TCP_H
#define BASE_OS_TCP_H

enum {
    /* A connection fails if the remote machine has not answered for this long. */
    TCP_SILENCE_MS = 30 * 1000,
    /* The kernel sends a keepalive probe after a connection has been idle for this long. */
    TCP_PROBE_MS = TCP_SILENCE_MS / 3,
};

/* Sets the options of an outgoing connection.  It turns on keepalive probes.  It also makes the
 * connection fail if the server accepts none of the data sent to it for TCP_SILENCE_MS. */
void tcp_setup_client(int fd);

/* Sets the options of a listening socket, which the accepted connections inherit.  TCP_USER_TIMEOUT
 * is not set, because it would disconnect a live client that only pauses its reading.  Without that
 * option, the kernel is slow to notice a client that vanishes while data is queued for it, so the
 * server must detect such clients itself. */
void tcp_setup_listener(int fd);

/* Call this before closing an accepted connection.  Otherwise the kernel may discard the end of a
 * response that a slow client has not read yet. */
void tcp_prepare_close(int fd);

#endif
