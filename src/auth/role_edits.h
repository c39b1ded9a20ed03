/* role_edits.h - edits that change only one part of a role or token, such as one permission.
 *
 * If several clients edit the same role at once, all their edits take effect.  If each client
 * replaced the whole role instead, only the last change would survive. */
#ifndef AUTH_ROLE_EDITS_H
#define AUTH_ROLE_EDITS_H

#include <auth/auth.h>
#include <base/err.h>
#include <base/slice.h>

enum auth_edit_kind {
    /* Turns authentication on: from this log entry on, every node requires an identity. */
    EDIT_ENABLE = 1,
    EDIT_DISABLE,
    /* Gives `user` a new password.  The edit carries the password's `salt` and `digest`. */
    EDIT_SET_PASSWORD,
    EDIT_GRANT_ROLE, /* Adds `role` to the roles of `user`. */
    EDIT_REVOKE_ROLE,
    EDIT_ADD_ROLE, /* Creates `role`, without any permissions. */
    /* Adds `permission` to `role`, replacing any permission for exactly the same keys. */
    EDIT_GRANT_PERMISSION,
    EDIT_REVOKE_PERMISSION,
};

struct auth_edit {
    enum auth_edit_kind kind;
    /* The names of the user and the role that the edit concerns.  A name is empty if this kind of
     * edit does not use it. */
    struct slice user, role;
    struct auth_permission permission;
    unsigned char salt[AUTH_SALT_SIZE], digest[AUTH_DIGEST_SIZE];
};

bool auth_edit_has_user(enum auth_edit_kind kind);
bool auth_edit_has_role(enum auth_edit_kind kind);
bool auth_edit_has_permission(enum auth_edit_kind kind);
bool auth_edit_valid(const struct auth_edit *edit);
/* These two functions apply an edit to a role or to a token.  The result may point into the edit's
 * memory, so keep that memory valid while the result is in use.  The functions return ERR_TOO_LARGE
 * if there would be too many permissions or roles.  They return ERR_CONDITION_FAILED if the
 * permission or role to revoke was not granted. */
enum err auth_edit_role(struct auth_role *role, const struct auth_edit *edit);
enum err auth_edit_token(struct auth_token *token, const struct auth_edit *edit);
bool auth_has_role(const struct auth_token *token, struct slice role);

/* Turns a GRANT_RANGE permission into a GRANT_PREFIX one if its range covers exactly one prefix.
 * Granting and revoking compare permissions field by field, so two permissions for the same keys
 * must be represented in the same way. */
void auth_simplify(struct auth_permission *permission);

#endif
