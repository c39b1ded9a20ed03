/* inspect_auth.h - formats roles, tokens, users and leases for `holdfast inspect`. */
#ifndef TOOLS_INSPECT_INSPECT_AUTH_H
#define TOOLS_INSPECT_INSPECT_AUTH_H

#include <holdfast/command.h>
#include <holdfast/json.h>

#include <stdio.h>

/* Describes the role, token, change to a user, or lease in `command`, without any hashes of
 * secrets.  It writes nothing for other commands.  If `json` is not NULL, it adds members to that
 * open object.  Otherwise it writes text to `out`. */
void inspect_write_auth(FILE *out, struct json *json, const struct command *command);

#endif
