/* inspect_auth.h - formats roles, tokens, users and leases for `holdfast inspect`. */
#ifndef TOOLS_INSPECT_INSPECT_AUTH_H
#define TOOLS_INSPECT_INSPECT_AUTH_H

#include <base/encoding/json.h>
#include <wire/command/command.h>

#include <stdio.h>

/* Describes `command` if it concerns a role, a token, a user or a lease, and otherwise writes
 * nothing.  Hashes of secrets are left out.  If `json` is not NULL, the description is added as
 * members of that open object.  Otherwise it is written to `out` as text. */
void inspect_write_auth(FILE *out, struct json *json, const struct command *command);

#endif
