/* command_idempotency.h - the decoder of the idempotency key, for command_decode. */
#ifndef WIRE_COMMAND_COMMAND_IDEMPOTENCY_H
#define WIRE_COMMAND_COMMAND_IDEMPOTENCY_H

#include <holdfast/wire.h>

/* Splits a COMMAND_IDEMPOTENT; `inner` is not decoded.  False: the bytes are something else. */
bool command_split_idempotent(struct slice bytes, struct idempotency *out, struct slice *inner);

#endif
