/* command_idempotency.h - what command.c needs of command_idempotency.c. */
#ifndef WIRE_COMMAND_COMMAND_IDEMPOTENCY_H
#define WIRE_COMMAND_COMMAND_IDEMPOTENCY_H

#include <holdfast/wire.h>

/* Splits a COMMAND_IDEMPOTENT; `inner` is not decoded.  False: the bytes are something else. */
bool command_split_idempotent(struct slice bytes, struct idempotency *out, struct slice *inner);

#endif
