/* supervisor.c - sends the notifications of sd_notify(3), which are datagrams to the socket named
 * by NOTIFY_SOCKET.
 *
 * The main event loop feeds systemd's watchdog itself, so systemd restarts a node whose loop
 * hangs. */
#include <server/supervisor.h>

#include <base/os/clock.h>
#include <base/panic.h>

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
    FEEDS_PER_INTERVAL = 3,
    /* At shutdown, we ask systemd for this much extra time to close the files after the node has
     * stopped. */
    CLOSE_FILES_MS = 10 * 1000,
};

/* Sends `state` to systemd without blocking.  Returns false if sending failed and should be
 * repeated.  Returns true if it was sent, or if the process does not run under systemd. */
static bool notify(const char *state)
{
    const char *path = getenv("NOTIFY_SOCKET");
    struct sockaddr_un address = { .sun_family = AF_UNIX };
    size_t size = path == NULL ? 0 : strlen(path);
    if (size == 0 || size >= sizeof address.sun_path)
        return true;
    memcpy(address.sun_path, path, size);
    if (path[0] == '@')
        /* A leading "@" denotes a socket in Linux's abstract namespace. */
        address.sun_path[0] = '\0';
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
    snprintf(report, sizeof report, "EXTEND_TIMEOUT_USEC=%" PRIu64,
             1000 * (within_ms + CLOSE_FILES_MS));
    notify("STOPPING=1");
    notify(report);
}

void systemd_watchdog(uint64_t now_ms)
{
    static _Atomic uint64_t due_ms;
    const char *interval = getenv("WATCHDOG_USEC");
    if (interval == NULL || now_ms < due_ms)
        return;
    uint64_t interval_ms = strtoull(interval, NULL, 10) / 1000;
    due_ms = now_ms + interval_ms / FEEDS_PER_INTERVAL;
    /* A lost notification needs no retry, because the next ones are due before the watchdog
     * expires. */
    notify("WATCHDOG=1");
}

const char *systemd_unit(void)
{
    const char *unit = getenv("HOLDFAST_SYSTEMD_UNIT");
    return unit != NULL && unit[0] != '\0' ? unit : NULL;
}

/* The waiting_* functions let SIGTERM and SIGINT end a blocking wait outside the event loop.  They
 * block the two signals, and fetch them with sigtimedwait.  We cannot rely on the signals' default
 * action to end the process, because the kernel does not apply it to process 1 of a container. */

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

bool waiting_sleep_or_stop(void)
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

/* Process 1 of a container has handlers in place of the default actions. */
static void (*sigterm_before)(int), (*sigint_before)(int);

void exit_on_signal_begin(void)
{
    signal(SIGHUP, SIG_IGN);
    sigterm_before = signal(SIGTERM, exit_at_once);
    sigint_before = signal(SIGINT, exit_at_once);
}

void exit_on_signal_end(void)
{
    signal(SIGTERM, sigterm_before);
    signal(SIGINT, sigint_before);
}
