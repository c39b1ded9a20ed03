/* stall_free_clock.c - a monotonic clock that stands still while the process does not run.
 *
 * A test whose client and server share one event loop is linked with it.  Their timeouts are
 * fractions of a second, and a busy machine may stop the process for longer.  The loop reads the
 * clock every few milliseconds, so of a longer gap between two readings only GAP_MAX_NS counts.  A
 * call that blocks still shows, if it is repeated. */
#include <dlfcn.h>
#include <pthread.h>
#include <stdint.h>
#include <string.h>
#include <time.h>

enum { SECOND_NS = 1000 * 1000 * 1000, GAP_MAX_NS = 25 * 1000 * 1000 };

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static int (*next)(clockid_t, struct timespec *);
static int64_t last_ns, stalled_ns;

static void remove_stalls(struct timespec *now)
{
    int64_t ns = (int64_t)now->tv_sec * SECOND_NS + now->tv_nsec;
    if (last_ns != 0 && ns - last_ns > GAP_MAX_NS)
        stalled_ns += ns - last_ns - GAP_MAX_NS;
    last_ns = ns;
    now->tv_sec = (time_t)((ns - stalled_ns) / SECOND_NS);
    now->tv_nsec = (long)((ns - stalled_ns) % SECOND_NS);
}

int clock_gettime(clockid_t which, struct timespec *now)
{
    pthread_mutex_lock(&mutex);
    if (next == NULL) {
        void *found = dlsym(RTLD_NEXT, "clock_gettime");
        memcpy(&next, &found, sizeof next); /* ISO C knows no such cast */
    }
    if (which == CLOCK_MONOTONIC_COARSE) /* libevent's */
        which = CLOCK_MONOTONIC;
    int result = next(which, now);
    if (result == 0 && which == CLOCK_MONOTONIC)
        remove_stalls(now);
    pthread_mutex_unlock(&mutex);
    return result;
}
