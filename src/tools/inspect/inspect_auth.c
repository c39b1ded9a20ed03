/* inspect_auth.c - formats the logged commands that concern roles, tokens, users and leases, for
 * `holdfast inspect`. */
#include <tools/inspect/inspect_auth.h>

#include <auth/auth.h>
#include <auth/role_edits.h>
#include <base/encoding/text.h>
#include <wire/command/command_auth.h>
#include <wire/command/command_lease.h>

static void write_permission(struct inspect_line *line, const struct auth_permission *permission)
{
    if (permission->scope == GRANT_ADMIN) {
        line_begin_list(line, "admin");
        for (uint32_t area = 1; area < AREA_ALL; area <<= 1)
            if ((permission->areas & area) != 0)
                line_text(line, NULL, auth_area_name(area));
        line_end_list(line);
        return;
    }
    line_bytes(line, auth_scope_name(permission->scope), permission->key);
    if (permission->end.size > 0)
        line_bytes(line, "end", permission->end);
    line_text(line, "access", auth_access_name(permission->access));
}

static void write_role(struct inspect_line *line, const struct auth_role *role)
{
    line_name(line, "role", role->name);
    line_begin_list(line, "permissions");
    for (uint32_t i = 0; i < role->n; i++) {
        line_begin_item(line);
        write_permission(line, &role->permissions[i]);
        line_end_item(line);
    }
    line_end_list(line);
    for (enum auth_rate rate = 0; rate < AUTH_RATES; rate++)
        if (role->limits[rate] != 0)
            line_u64(line, auth_rate_name(rate), role->limits[rate]);
}

static void write_token(struct inspect_line *line, const struct auth_token *token)
{
    line_id(line, "id", token->id);
    line_name(line, "name", token->name);
    line_bool(line, "certificate", token->certificate);
    line_begin_list(line, "roles");
    for (uint32_t i = 0; i < token->n_roles; i++)
        line_name(line, NULL, token->roles[i]);
    line_end_list(line);
    if (token->expires_ms != 0)
        line_text(line, "expires", TIME_TEXT(token->expires_ms));
}

/* ---- Changes to single users and roles, as etcd's API makes them */

static const char *const edit_names[] = {
    [EDIT_ENABLE] = "enable auth",
    [EDIT_DISABLE] = "disable auth",
    [EDIT_SET_PASSWORD] = "set password",
    [EDIT_ADD_ROLE] = "add",
    [EDIT_GRANT_ROLE] = "grant role",
    [EDIT_REVOKE_ROLE] = "revoke role",
    [EDIT_GRANT_PERMISSION] = "grant permission",
    [EDIT_REVOKE_PERMISSION] = "revoke permission",
};

static void write_edit(struct inspect_line *line, const struct auth_edit *edit)
{
    line_word(line, "edit", edit_names[edit->kind]);
    if (edit->user.size > 0)
        line_name(line, "user", edit->user);
    if (edit->role.size > 0)
        line_name(line, "role", edit->role);
    if (auth_edit_has_permission(edit->kind))
        write_permission(line, &edit->permission);
}

/* ---- Leases.  A command that ends a lease carries only the id, so its `ttl_ms` is 0. */

static void write_lease(struct inspect_line *line, const struct lease_info *lease)
{
    line_id(line, "lease", lease->id);
    if (lease->ttl_ms == 0) {
        line_bool(line, "ends", true);
        return;
    }
    line_u64(line, "ttl_ms", lease->ttl_ms);
    line_bool(line, "own", lease->is_implicit);
    if (lease->owner != 0)
        line_id(line, "token", lease->owner);
}

void inspect_write_auth(struct inspect_line *line, const struct command *command)
{
    struct auth_role role;
    struct auth_token token;
    struct auth_edit edit;

    if (command->type == COMMAND_SET_ROLE && role_decode(command->subject, &role))
        write_role(line, &role);
    else if (command->type == COMMAND_SET_TOKEN && token_decode(command->subject, &token))
        write_token(line, &token);
    else if (command->type == COMMAND_EDIT_AUTH && edit_decode(command->subject, &edit))
        write_edit(line, &edit);
    else if (command->type == COMMAND_SET_LEASE || command->type == COMMAND_END_LEASE)
        write_lease(line, &command->lease);
}
