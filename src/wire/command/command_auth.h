/* command_auth.h - the decoder of commands about roles and tokens, for command_decode. */
#ifndef WIRE_COMMAND_COMMAND_AUTH_H
#define WIRE_COMMAND_COMMAND_AUTH_H

#include "../cursor.h"

#include <holdfast/wire.h>

/* Commands about roles and tokens, and COMMAND_TIME.  ERR_CORRUPT for any other command. */
enum err command_decode_auth(struct slice bytes, struct command *out);

#endif
