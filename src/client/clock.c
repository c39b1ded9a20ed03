/* clock.c - the library's clock for deadlines, retries and leases.  The library does not link
 * src/base, so it has a clock of its own. */
#include <client/clock.h>

#include <time.h>

#ifndef CLOCK_BOOTTIME
#define CLOCK_BOOTTIME CLOCK_MONOTONIC
#endif

uint64_t monotonic_ms(void)
{
    struct timespec now;
    /* CLOCK_BOOTTIME keeps running while this machine is suspended.  A lease keeps running out in
     * the cluster during a suspension, so our clock must count that time too. */
    clock_gettime(CLOCK_BOOTTIME, &now);
    return (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
}
