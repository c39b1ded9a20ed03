/* command_program.h - the decoder of programs, for command_decode. */
#ifndef WIRE_COMMAND_COMMAND_PROGRAM_H
#define WIRE_COMMAND_COMMAND_PROGRAM_H

#include <holdfast/wire.h>

enum err command_decode_program(struct slice body, struct kv_op *ops, struct command *out);
bool command_is_readonly_program(struct slice body); /* as its first bytes say */

#endif
