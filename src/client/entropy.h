/* entropy.h - the source of random bytes for idempotency keys and for jitter. */
#ifndef CLIENT_ENTROPY_H
#define CLIENT_ENTROPY_H

#include <stddef.h>

/* getentropy is in POSIX.1-2024.  Older systems declare it in different headers, so we declare it
 * ourselves. */
int getentropy(void *buffer, size_t size);

#endif
