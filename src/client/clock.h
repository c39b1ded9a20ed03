/* clock.h - the clock for deadlines, retries and leases. */
#ifndef CLIENT_CLOCK_H
#define CLIENT_CLOCK_H

#include <stdint.h>

/* Returns the milliseconds since an arbitrary moment.  Where the system allows, the clock keeps
 * running while the machine is suspended. */
uint64_t monotonic_ms(void);

#endif
