/* tcp.h - the options of every TCP connection: of the server, between nodes, and of the clients.
 *
 * The kernel probes an idle connection, so a firewall does not forget it, and a partner that has
 * vanished is noticed: the socket then fails with ETIMEDOUT.  The partner's kernel answers the
 * probes, so a program that is slow or stopped keeps its connections.  An option that the system
 * lacks is skipped. */
#ifndef HOLDFAST_TCP_H
#define HOLDFAST_TCP_H

enum {
    TCP_SILENCE_MS = 30 * 1000,        /* a partner that answers nothing for this long is gone */
    TCP_PROBE_MS = TCP_SILENCE_MS / 3, /* an idle connection is probed this often */
};

/* The connection also fails when the server accepts no data for TCP_SILENCE_MS. */
void tcp_setup_client(int fd);

/* Accepted connections inherit the options.  A client may stop reading for any time, so the kernel
 * gets no timeout for data in flight: the server must check that itself. */
void tcp_setup_listener(int fd);

/* Must be called before an accepted connection is closed. */
void tcp_prepare_close(int fd);

#endif
