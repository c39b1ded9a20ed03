/* command_program.h - the decoders behind command_decode for programs and compactions. */
#ifndef WIRE_COMMAND_COMMAND_PROGRAM_H
#define WIRE_COMMAND_COMMAND_PROGRAM_H

#include <holdfast/wire.h>

enum err command_decode_program(struct slice bytes, struct kv_op *ops, struct command *out);
enum err command_decode_compact(struct slice bytes, struct command *out);

#endif
