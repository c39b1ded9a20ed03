/* command_header.h - the optional header of a command, for command_decode. */
#ifndef WIRE_COMMAND_COMMAND_HEADER_H
#define WIRE_COMMAND_COMMAND_HEADER_H

#include <holdfast/wire.h>

struct command_header { /* zeros: there is none */
    bool has_identity;
    uint64_t token;
    uint32_t generation;
    struct idempotency idempotency;
};

static inline bool command_header_is_empty(const struct command_header *header)
{
    return !header->has_identity && !idempotency_is_given(&header->idempotency);
}

/* Returns the body, not decoded.  Without a valid header, that is the whole command. */
struct slice command_split(struct slice command, struct command_header *header);

#endif
