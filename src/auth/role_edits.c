/* role_edits.c - applies a partial change, such as granting a permission or setting a password, to
 * a role or a token. */
#include <auth/role_edits.h>

#include <base/limits.h>

#include <string.h>

bool auth_edit_has_user(enum auth_edit_kind kind)
{
    return kind >= EDIT_SET_PASSWORD && kind <= EDIT_REVOKE_ROLE;
}

bool auth_edit_has_role(enum auth_edit_kind kind)
{
    return kind >= EDIT_GRANT_ROLE;
}

bool auth_edit_has_permission(enum auth_edit_kind kind)
{
    return kind >= EDIT_GRANT_PERMISSION;
}

static bool name_fits(struct slice name, bool wanted)
{
    return wanted ? auth_name_storable(name) : name.size == 0;
}

bool auth_edit_valid(const struct auth_edit *edit)
{
    static const unsigned char none[AUTH_DIGEST_SIZE];
    return edit->kind >= EDIT_ENABLE && edit->kind <= EDIT_REVOKE_PERMISSION &&
           name_fits(edit->user, auth_edit_has_user(edit->kind)) &&
           name_fits(edit->role, auth_edit_has_role(edit->kind)) &&
           (!auth_edit_has_permission(edit->kind) || auth_permission_valid(&edit->permission)) &&
           (edit->kind != EDIT_SET_PASSWORD || !auth_same_digest(edit->digest, none));
}

void auth_simplify(struct auth_permission *permission)
{
    unsigned char end[KEY_SIZE_MAX];
    if (permission->scope != GRANT_RANGE || permission->key.size > KEY_SIZE_MAX)
        return;
    if (permission->end.size == 0 && slice_equal(permission->key, slice_of("", 1)))
        /* Keys are never empty, so a single NUL byte is the smallest key.  A range that starts at
         * that key and has no end covers all keys, so treat it as the empty prefix. */
        permission->key.size = 0;
    if (slice_equal(permission->end, slice_prefix_end(permission->key, end))) {
        permission->scope = GRANT_PREFIX;
        permission->end.size = 0;
    }
}

static bool same_keys(const struct auth_permission *a, const struct auth_permission *b)
{
    return a->scope == b->scope && slice_equal(a->key, b->key) && slice_equal(a->end, b->end);
}

enum err auth_edit_role(struct auth_role *role, const struct auth_edit *edit)
{
    uint32_t before = role->n;
    role->n = 0;
    for (uint32_t i = 0; i < before; i++)
        if (!same_keys(&role->permissions[i], &edit->permission))
            role->permissions[role->n++] = role->permissions[i];
    if (edit->kind == EDIT_REVOKE_PERMISSION)
        return role->n < before ? OK : ERR_CONDITION_FAILED;
    if (role->n == ROLE_PERMISSIONS_MAX)
        return ERR_TOO_LARGE;
    role->permissions[role->n++] = edit->permission;
    return OK;
}

enum err auth_edit_token(struct auth_token *token, const struct auth_edit *edit)
{
    uint32_t before = token->n_roles;
    if (edit->kind == EDIT_SET_PASSWORD) {
        token->certificate = false;
        /* Increment `generation`, skipping the reserved values 0 (no password) and GENERATION_ANY
         * when it wraps around. */
        token->generation = token->generation % (GENERATION_ANY - 1) + 1;
        memcpy(token->salt, edit->salt, sizeof token->salt);
        memcpy(token->digest, edit->digest, sizeof token->digest);
        return OK;
    }
    token->n_roles = 0;
    for (uint32_t i = 0; i < before; i++)
        if (!slice_equal(token->roles[i], edit->role))
            token->roles[token->n_roles++] = token->roles[i];
    if (edit->kind == EDIT_REVOKE_ROLE)
        return token->n_roles < before ? OK : ERR_CONDITION_FAILED;
    if (token->n_roles == TOKEN_ROLES_MAX)
        return ERR_TOO_LARGE;
    token->roles[token->n_roles++] = edit->role;
    return OK;
}

bool auth_has_role(const struct auth_token *token, struct slice role)
{
    for (uint32_t i = 0; i < token->n_roles; i++)
        if (slice_equal(token->roles[i], role))
            return true;
    return false;
}
