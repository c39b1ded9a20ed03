/* command.h - private to src/wire: the parts of the command codec. */
#ifndef WIRE_COMMAND_COMMAND_H
#define WIRE_COMMAND_COMMAND_H

#include <holdfast/blob.h>
#include <holdfast/err.h>
#include <holdfast/limits.h>
#include <holdfast/wire.h>

/* ---- command_header.c: the optional header of a command */

struct command_header { /* all zero for a command without one */
    bool has_identity;
    uint64_t token;
    uint32_t generation;
    struct idempotency idempotency;
};

/* Returns the body, not decoded.  Without a valid header, that is the whole command. */
struct slice command_split(struct slice command, struct command_header *header);

/* ---- command_program.c: the decoder of programs */

enum field {
    /* In the encoded mask: */
    FIELD_NUMBER = 1 << 0,
    FIELD_REVISION = 1 << 1,
    FIELD_LEASE = 1 << 2,
    FIELD_TTL = 1 << 3,
    FIELD_AS_OF = 1 << 4,
    FIELD_END = 1 << 5,
    FIELD_SKIP = 1 << 6,
    FIELD_OPTIONS = 1 << 7,
    /* In the 16 bits of options, above the aspect and the relation: */
    FIELD_KEEP_VALUE = 1 << 8,
    FIELD_KEEP_LEASE = 1 << 9,
    FIELD_DEFERRABLE = 1 << 10,
    FIELD_HOLDS_IF_EMPTY = 1 << 11,
    FIELD_DRY_RUN = 1 << 12,
    FIELD_MIN = 1 << 13, /* these two numbers follow the options */
    FIELD_MAX = 1 << 14,
    /* Always encoded: */
    FIELD_KEY = 1 << 16,
    FIELD_VALUE = 1 << 17,
    FIELD_SCOPE = 1 << 18,
    FIELD_CONDITION = 1 << 19,
    FIELD_COMPARISON = 1 << 20,

    FIELDS_IN_MASK = 0xff,
    FIELDS_IN_OPTIONS = 0x7f00,
};

unsigned command_op_fields(const struct kv_op *op); /* those that are not zero */
enum err command_decode_program(struct slice body, struct kv_op *ops, struct command *out);
bool command_is_readonly_program(struct slice body); /* as its first bytes say */

/* ---- command_auth.c: the decoder of commands about roles and tokens */

/* ERR_CORRUPT for any other command. */
enum err command_decode_auth(struct slice bytes, struct command *out);

/* ---- command_lease.c: the decoder of commands about leases */

static inline bool lease_ttl_valid(uint64_t ttl_ms)
{
    return ttl_ms >= LEASE_TTL_MIN_MS && ttl_ms <= LEASE_TTL_MAX_MS;
}

enum err command_decode_lease(struct slice bytes, struct command *out);
MUST_CHECK enum err command_decode_lease_time(struct slice bytes, struct command *out);

/* ---- version_table.c: the cluster version that a command needs */

/* The lowest version that has every part of the command; UINT16_MAX if none has.  `type` is the
 * first byte of its body. */
uint16_t version_of_command(enum command_type type, const struct command *command);

#endif
