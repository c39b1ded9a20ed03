/* clock.h - clocks and random numbers.  src/raft, src/statemachine and src/node do not use them:
 * they are given the time and a seed, so that tests can replay a run. */
#ifndef HOLDFAST_CLOCK_H
#define HOLDFAST_CLOCK_H

#include <stdint.h>

uint64_t clock_monotonic_ms(void);
uint64_t clock_monotonic_us(void);
/* The same, but also runs while the machine is suspended, where the system has such a clock.  Used
 * to time promises between nodes. libevent's timers do not run during suspend. */
uint64_t clock_boot_ms(void);
uint64_t clock_boot_us(void);
uint64_t clock_wall_ms(void);       /* since 1970-01-01 UTC */
uint64_t clock_thread_cpu_us(void); /* processor time that the calling thread has used */

/* `size` bytes from the kernel's random source; exits if it is unavailable. */
void random_bytes(void *out, uint64_t size);

#endif
