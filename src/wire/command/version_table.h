/* version_table.h - the cluster version that a command needs, for command_decode. */
#ifndef WIRE_COMMAND_VERSION_TABLE_H
#define WIRE_COMMAND_VERSION_TABLE_H

#include <holdfast/wire.h>

/* The lowest version that has every part of the command; UINT16_MAX if none has.  `type` is the
 * first byte of its body. */
uint16_t version_of_command(enum command_type type, const struct command *command);

#endif
