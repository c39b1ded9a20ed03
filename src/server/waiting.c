/* waiting.c - takes the signals with sigtimedwait: as process 1 of a container, the server would
 * not get those for which it has no handler. */
#include "waiting.h"

#include "systemd_notify.h"

#include <holdfast/clock.h>

#include <signal.h>
#include <stddef.h>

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
