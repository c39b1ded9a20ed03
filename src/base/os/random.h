/* random.h - reads the kernel's source of random numbers.
 *
 * The code in src/raft, src/statemachine and src/node must not call random_bytes.  It gets a random
 * seed from its caller instead, so that tests can replay a run exactly. */
#ifndef BASE_OS_RANDOM_H
#define BASE_OS_RANDOM_H

#include <stdint.h>

/* Fills `out` with `size` bytes from the kernel's cryptographic random source.  The process exits
 * if that source is unavailable. */
void random_bytes(void *out, uint64_t size);

#endif
