/* command_once.h - what command.c needs of command_once.c. */
#ifndef WIRE_COMMAND_ONCE_H
#define WIRE_COMMAND_ONCE_H

#include <holdfast/wire.h>

/* Splits a COMMAND_ONCE; `inner` is not decoded.  False: the bytes are something else. */
bool command_split_once(struct slice bytes, struct once *out, struct slice *inner);

#endif
