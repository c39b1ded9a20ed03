/* command_auth.h - encodes and decodes the commands that change roles, tokens and users.
 *
 * The state machine stores roles and tokens in the same format as these commands.  So
 * role_decode and token_decode also read the stored rows.
 *
 * Each encoder returns a new blob, which the caller owns, or NULL if its arguments would make an
 * invalid command. */
#ifndef WIRE_COMMAND_COMMAND_AUTH_H
#define WIRE_COMMAND_COMMAND_AUTH_H

#include <auth/auth.h>
#include <auth/role_edits.h>
#include <base/blob.h>
#include <base/slice.h>

struct blob *command_encode_role(const struct auth_role *role);
struct blob *command_encode_delete_role(struct slice name);
struct blob *command_encode_token(const struct auth_token *token);
/* `name_or_id` is the token's name, or its id as 16 hexadecimal digits. */
struct blob *command_encode_delete_token(struct slice name_or_id);
struct blob *command_encode_edit(const struct auth_edit *edit);

/* These functions decode the body of a COMMAND_SET_ROLE, a COMMAND_SET_TOKEN and a
 * COMMAND_EDIT_AUTH, respectively.  They return false if the bytes are invalid.  The slices in
 * `out` point into `bytes`. */
bool role_decode(struct slice bytes, struct auth_role *out);
bool token_decode(struct slice bytes, struct auth_token *out);
bool edit_decode(struct slice bytes, struct auth_edit *out);

#endif
