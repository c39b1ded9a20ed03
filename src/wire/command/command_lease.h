/* command_lease.h - the decoder of commands about leases, for command_decode. */
#ifndef WIRE_COMMAND_COMMAND_LEASE_H
#define WIRE_COMMAND_COMMAND_LEASE_H

#include <holdfast/wire.h>

static inline bool lease_ttl_valid(uint64_t ttl_ms)
{
    return ttl_ms >= LEASE_TTL_MIN_MS && ttl_ms <= LEASE_TTL_MAX_MS;
}

/* Commands about leases.  ERR_CORRUPT for any other command. */
enum err command_decode_lease(struct slice bytes, struct command *out);
MUST_CHECK enum err command_decode_lease_time(struct slice bytes, struct command *out);

#endif
