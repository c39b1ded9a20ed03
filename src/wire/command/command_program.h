/* command_program.h - the decoder of programs, for command_decode. */
#ifndef WIRE_COMMAND_COMMAND_PROGRAM_H
#define WIRE_COMMAND_COMMAND_PROGRAM_H

#include <holdfast/wire.h>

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
    FIELD_KEEP_IF_ANY = 1 << 21, /* FIELD_KEEP_LEASE without CONDITION_EXISTS */

    FIELDS_IN_MASK = 0xff,
    FIELDS_IN_OPTIONS = 0x7f00,
};

unsigned command_op_fields(const struct kv_op *op); /* those that are not zero */

enum err command_decode_program(struct slice body, struct kv_op *ops, struct command *out);
bool command_is_readonly_program(struct slice body); /* as its first bytes say */

#endif
