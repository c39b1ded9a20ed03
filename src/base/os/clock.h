/* clock.h - reads the system's clocks.
 *
 * src/raft, src/statemachine and src/node must not call these functions.  Their callers pass
 * them the time, so that tests can replay a run exactly. */
#ifndef BASE_OS_CLOCK_H
#define BASE_OS_CLOCK_H

#include <stdint.h>

uint64_t clock_monotonic_ms(void);
uint64_t clock_monotonic_us(void);
/* These two functions read the boot clock, a monotonic clock that keeps running while the machine
 * is suspended.  (libevent's timers stop during a suspension.)  Use it for periods that other nodes
 * rely on, such as the leader's lease, because time keeps passing for those nodes.  On a system
 * without a boot clock, both functions read the ordinary monotonic clock. */
uint64_t clock_boot_ms(void);
uint64_t clock_boot_us(void);
uint64_t clock_wall_ms(void); /* Returns the milliseconds since 1970-01-01 UTC. */
/* Returns the processor time that the calling thread has used since it started. */
uint64_t clock_thread_cpu_us(void);

#endif
