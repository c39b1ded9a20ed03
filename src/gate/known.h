/* known.h - senders whose token the cluster has recognised; each has its own rate limit.
 *
 * Only a recognised sender can evict another, so invalid tokens cannot flush the table. */
#ifndef GATE_KNOWN_H
#define GATE_KNOWN_H

#include <stdbool.h>
#include <stdint.h>

struct known;

struct known *known_new(void);
void known_free(struct known *known); /* NULL is fine */
bool known_has(const struct known *known, uint64_t sender);
void known_set(struct known *known, uint64_t sender, bool is_known);

#endif
