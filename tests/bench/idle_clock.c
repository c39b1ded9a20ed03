/* idle_clock.c - preloaded by instructions.py: the monotonic clocks advance only while the event
 * loop waits for a timer.
 *
 * callgrind slows a program down a hundredfold.  By the real clock, timers that bound an iteration
 * of the loop would fire after each request, and no two requests would share a batch. */
#include <stdatomic.h>
#include <stdint.h>
#include <sys/epoll.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

enum { NS_PER_S = 1000 * 1000 * 1000, NS_PER_READ = 100 };

/* Ahead of any real uptime, or threads that wait until a deadline would spin. */
static _Atomic int64_t now_ns = INT64_C(1000000000) * NS_PER_S;

static int64_t real_ns(void)
{
    struct timespec now;
    syscall(SYS_clock_gettime, CLOCK_MONOTONIC, &now);
    return now.tv_sec * NS_PER_S + now.tv_nsec;
}

int clock_gettime(clockid_t which, struct timespec *now)
{
    if (which != CLOCK_MONOTONIC && which != CLOCK_MONOTONIC_COARSE && which != CLOCK_BOOTTIME)
        return (int)syscall(SYS_clock_gettime, which, now);
    int64_t ns = atomic_fetch_add(&now_ns, NS_PER_READ) + NS_PER_READ;
    *now = (struct timespec){ ns / NS_PER_S, ns % NS_PER_S };
    return 0;
}

int epoll_wait(int fd, struct epoll_event *events, int max, int timeout_ms)
{
    int64_t began_ns = real_ns();
    int n = epoll_pwait(fd, events, max, timeout_ms, NULL);
    if (n == 0)
        now_ns += real_ns() - began_ns;
    return n;
}
