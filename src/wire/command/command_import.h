/* command_import.h - decodes COMMAND_IMPORT for command.c. */
#ifndef HOLDFAST_WIRE_COMMAND_IMPORT_H
#define HOLDFAST_WIRE_COMMAND_IMPORT_H

#include <holdfast/wire.h>

MUST_CHECK enum err command_decode_import(struct slice bytes, struct command *out);

#endif
