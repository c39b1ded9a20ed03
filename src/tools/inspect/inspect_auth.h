/* inspect_auth.h - formats roles, tokens, users and leases for `holdfast inspect`. */
#ifndef TOOLS_INSPECT_INSPECT_AUTH_H
#define TOOLS_INSPECT_INSPECT_AUTH_H

#include <tools/inspect/inspect_line.h>
#include <wire/command/command.h>

/* Describes `command` if it concerns a role, a token, a user or a lease, and otherwise writes
 * nothing.  Hashes of secrets are left out. */
void inspect_write_auth(struct inspect_line *line, const struct command *command);

#endif
