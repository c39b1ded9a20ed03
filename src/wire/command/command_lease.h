/* command_lease.h - what command.c leaves to command_lease.c. */
#ifndef WIRE_COMMAND_COMMAND_LEASE_H
#define WIRE_COMMAND_COMMAND_LEASE_H

#include <holdfast/wire.h>

static inline bool lease_ttl_valid(uint64_t ttl_ms)
{
    return ttl_ms >= LEASE_TTL_MIN_MS && ttl_ms <= LEASE_TTL_MAX_MS;
}

/* Commands about leases.  ERR_CORRUPT: it is none of them. */
enum err command_decode_lease(struct slice bytes, struct command *out);

#endif
