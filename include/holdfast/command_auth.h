/* command_auth.h - the commands that change roles, tokens and users.  The state stores each role
 * and token in the encoding of the command that set it.  So the decoders here work for those stored
 * rows as well as for commands.
 *
 * Each encoder returns a new blob, which the caller owns, or NULL if its arguments would make an
 * invalid command. */
#ifndef HOLDFAST_COMMAND_AUTH_H
#define HOLDFAST_COMMAND_AUTH_H

#include <holdfast/auth.h>
#include <holdfast/blob.h>
#include <holdfast/role_edits.h>
#include <holdfast/slice.h>

struct blob *command_encode_role(const struct auth_role *role);
struct blob *command_encode_delete_role(struct slice name);
struct blob *command_encode_token(const struct auth_token *token);
/* `name_or_id` is the token's name, or its id as 16 hexadecimal digits. */
struct blob *command_encode_delete_token(struct slice name_or_id);
struct blob *command_encode_edit(const struct auth_edit *edit);

/* Each of these decodes the body of one command: COMMAND_SET_ROLE, COMMAND_SET_TOKEN or
 * COMMAND_EDIT_AUTH.  They return false if the bytes are invalid.  The slices in `out` point into
 * `bytes`. */
bool role_decode(struct slice bytes, struct auth_role *out);
bool token_decode(struct slice bytes, struct auth_token *out);
bool edit_decode(struct slice bytes, struct auth_edit *out);

#endif
