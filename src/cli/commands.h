/* commands.h - the commands of the program that are neither the server nor a tool. */
#ifndef CLI_COMMANDS_H
#define CLI_COMMANDS_H

#include "session.h"

/* Client commands.  An entry without a name ends the table. */
extern const struct client_command client_commands[];

int demo_command(int argc, char **argv);
int version_command(int argc, char **argv);

#endif
