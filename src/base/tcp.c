/* tcp.c - sets the options of TCP sockets.  libholdfast has a copy, so it uses only libc. */
#include <holdfast/tcp.h>

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

#ifndef TCP_RTO_MAX_MS
#define TCP_RTO_MAX_MS 44 /* since Linux 6.15 */
#endif

enum { LINUX_RTO_MAX_MS = 120 * 1000 };

static void set_option(int fd, int level, int name, int value)
{
    (void)setsockopt(fd, level, name, &value, sizeof value);
}

static void set_common_options(int fd)
{
    /* Without it a second small write waits 40 ms for a delayed acknowledgement. */
    set_option(fd, IPPROTO_TCP, TCP_NODELAY, 1);
#ifdef TCP_KEEPIDLE
    /* An unanswered probe is repeated every second, so a lossy link does not end a connection. */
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

#ifdef __linux__ /* only the server has the rest */
void tcp_setup_listener(int fd)
{
    set_common_options(fd);
    /* While a client does not read, the kernel sends window probes instead of keepalives, and
     * doubles their interval up to this limit. */
    set_option(fd, IPPROTO_TCP, TCP_RTO_MAX_MS, TCP_PROBE_MS);
}

/* The kernel discards the unsent data of a closed socket once that interval has reached its limit.
 * A slow reader would lose the end of its response. */
void tcp_prepare_close(int fd)
{
    set_option(fd, IPPROTO_TCP, TCP_RTO_MAX_MS, LINUX_RTO_MAX_MS);
}
#endif
