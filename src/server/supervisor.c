/* supervisor.c - the protocol of sd_notify(3): datagrams to the socket in NOTIFY_SOCKET.  The
 * event loop feeds the watchdog itself, so a loop that hangs is restarted. */
#include "supervisor.h"

#include <holdfast/clock.h>
#include <holdfast/panic.h>

#include <inttypes.h>
#include <signal.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

enum {
    STATUS_BYTES_MAX = 1024,
    EXIT_MS = 10 * 1000, /* to close the files after the node has stopped */
};

/* False: the report was not delivered, although there is a service manager. */
static bool notify(const char *state)
{
    const char *path = getenv("NOTIFY_SOCKET");
    struct sockaddr_un address = { .sun_family = AF_UNIX };
    size_t size = path == NULL ? 0 : strlen(path);
    if (size == 0 || size >= sizeof address.sun_path)
        return true;
    memcpy(address.sun_path, path, size);
    if (path[0] == '@')
        address.sun_path[0] = '\0'; /* an abstract address */
    int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (fd < 0)
        return false;
    socklen_t length = (socklen_t)(offsetof(struct sockaddr_un, sun_path) + size);
    ssize_t sent = sendto(fd, state, strlen(state), MSG_NOSIGNAL | MSG_DONTWAIT,
                          (struct sockaddr *)&address, length);
    close(fd);
    return sent >= 0;
}

void systemd_ready(void)
{
    static bool is_delivered;
    is_delivered = is_delivered || notify("READY=1");
}

void systemd_status(const char *text)
{
    static char delivered[STATUS_BYTES_MAX];
    char report[STATUS_BYTES_MAX];
    snprintf(report, sizeof report, "STATUS=%s", text);
    if (strcmp(report, delivered) != 0 && notify(report))
        memcpy(delivered, report, sizeof report);
}

void systemd_stopping(uint64_t within_ms)
{
    char report[64];
    snprintf(report, sizeof report, "EXTEND_TIMEOUT_USEC=%" PRIu64, 1000 * (within_ms + EXIT_MS));
    notify("STOPPING=1");
    notify(report);
}

void systemd_watchdog(uint64_t now_ms)
{
    static _Atomic uint64_t due_ms;
    const char *interval = getenv("WATCHDOG_USEC");
    if (interval == NULL || now_ms < due_ms)
        return;
    due_ms = now_ms + strtoull(interval, NULL, 10) / 1000 / 3;
    notify("WATCHDOG=1"); /* if it is lost, two more are due before the watchdog expires */
}

/* ---- waiting, with sigtimedwait: as process 1 of a container, the server would not get the
 * signals for which it has no handler */

static sigset_t stop_signals(void)
{
    sigset_t stops;
    sigemptyset(&stops);
    sigaddset(&stops, SIGTERM);
    sigaddset(&stops, SIGINT);
    return stops;
}

void waiting_begin(void)
{
    sigset_t stops = stop_signals();
    signal(SIGHUP, SIG_IGN);
    pthread_sigmask(SIG_BLOCK, &stops, NULL);
}

bool waiting_is_stopped(void)
{
    sigset_t stops = stop_signals();
    systemd_watchdog(clock_monotonic_ms());
    return sigtimedwait(&stops, NULL, &(struct timespec){ .tv_sec = 1 }) >= 0;
}

void waiting_end(void)
{
    sigset_t stops = stop_signals();
    pthread_sigmask(SIG_UNBLOCK, &stops, NULL);
}

static void exit_at_once(int number)
{
    (void)number;
    _exit(EXIT_STATUS_OK);
}

void exit_on_signal_begin(void)
{
    signal(SIGHUP, SIG_IGN);
    signal(SIGTERM, exit_at_once);
    signal(SIGINT, exit_at_once);
}

void exit_on_signal_end(void)
{
    signal(SIGTERM, SIG_DFL);
    signal(SIGINT, SIG_DFL);
}
