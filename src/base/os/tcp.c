/* tcp.c - sets the options of TCP sockets.  This file is also compiled into the client library
 * libholdfast, so it may use only libc. */
#include <base/os/tcp.h>

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

#ifndef TCP_RTO_MAX_MS
#define TCP_RTO_MAX_MS 44 /* Linux has this option since 6.15, and older headers lack it. */
#endif

enum { LINUX_RTO_MAX_MS = 120 * 1000 };

static void set_option(int fd, int level, int name, int value)
{
    (void)setsockopt(fd, level, name, &value, sizeof value);
}

static void set_common_options(int fd)
{
    /* Turn off Nagle's algorithm.  It would hold back a second small write for 40 ms, until the
     * delayed acknowledgement of the first arrives. */
    set_option(fd, IPPROTO_TCP, TCP_NODELAY, 1);
#ifdef TCP_KEEPIDLE
    /* Send a keepalive probe after TCP_PROBE_MS of silence, and repeat it every second until the
     * silence has lasted TCP_SILENCE_MS.  The probes are this frequent so that a few lost packets
     * do not end the connection. */
    set_option(fd, IPPROTO_TCP, TCP_KEEPIDLE, TCP_PROBE_MS / 1000);
    set_option(fd, IPPROTO_TCP, TCP_KEEPINTVL, 1);
    set_option(fd, IPPROTO_TCP, TCP_KEEPCNT, (TCP_SILENCE_MS - TCP_PROBE_MS) / 1000);
#endif
    set_option(fd, SOL_SOCKET, SO_KEEPALIVE, 1);
}

void tcp_setup_client(int fd)
{
    set_common_options(fd);
#ifdef TCP_USER_TIMEOUT
    set_option(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, TCP_SILENCE_MS);
#endif
}

#ifdef __linux__ /* Only the server needs the remaining functions, and it runs only on Linux. */
void tcp_setup_listener(int fd)
{
    set_common_options(fd);
    /* While a client does not read, the kernel sends it zero-window probes instead of keepalive
     * probes, and doubles their interval each time.  Cap that interval at TCP_PROBE_MS, so that a
     * client that vanishes in this state is noticed as quickly as an idle one. */
    set_option(fd, IPPROTO_TCP, TCP_RTO_MAX_MS, TCP_PROBE_MS);
}

/* Restores the default cap on the interval between zero-window probes, which tcp_setup_listener has
 * lowered.
 *
 * Once the socket is closed, the kernel discards the unsent data as soon as the interval reaches
 * the cap.  So with the low cap, a slow client would lose the end of its response. */
void tcp_prepare_close(int fd)
{
    set_option(fd, IPPROTO_TCP, TCP_RTO_MAX_MS, LINUX_RTO_MAX_MS);
}
#endif
