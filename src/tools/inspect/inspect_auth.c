/* inspect_auth.c - formats the logged commands that concern roles, tokens, users and leases, for
 * `holdfast inspect`.  Each kind of command has one function for text and one for JSON.  The hashes
 * of secrets are never printed. */
#include <tools/inspect/inspect_auth.h>

#include <auth/auth.h>
#include <auth/role_edits.h>
#include <base/encoding/text.h>
#include <tools/inspect/inspect.h>
#include <wire/command/command_auth.h>
#include <wire/command/command_lease.h>

#include <inttypes.h>
#include <stdio.h>

static void write_areas(FILE *out, uint32_t areas)
{
    const char *sign = " ";
    fputs("admin", out);
    for (uint32_t area = 1; area < AREA_ALL; area <<= 1)
        if ((areas & area) != 0) {
            fprintf(out, "%s%s", sign, auth_area_name(area));
            sign = ",";
        }
}

static void write_permission(FILE *out, const struct auth_permission *permission)
{
    if (permission->scope == GRANT_ADMIN) {
        write_areas(out, permission->areas);
        return;
    }
    fprintf(out, "%s %s ", auth_access_name(permission->access),
            auth_scope_name(permission->scope));
    text_quote(out, permission->key, KEY_SHOWN_MAX);
    if (permission->end.size > 0) {
        fputs(" end ", out);
        text_quote(out, permission->end, KEY_SHOWN_MAX);
    }
}

static void write_permission_json(struct json *json, const struct auth_permission *permission)
{
    if (permission->scope == GRANT_ADMIN) {
        json_open(json, "admin", '[');
        for (uint32_t area = 1; area < AREA_ALL; area <<= 1)
            if ((permission->areas & area) != 0)
                json_text(json, NULL, auth_area_name(area));
        json_close(json, ']');
        return;
    }
    json_bytes(json, auth_scope_name(permission->scope), permission->key);
    if (permission->end.size > 0)
        json_bytes(json, "end", permission->end);
    json_text(json, "access", auth_access_name(permission->access));
}

static void write_role(FILE *out, const struct auth_role *role)
{
    fprintf(out, "role %.*s:", (int)role->name.size, (const char *)role->name.data);
    for (uint32_t i = 0; i < role->n; i++) {
        fputs(i > 0 ? "; " : " ", out);
        write_permission(out, &role->permissions[i]);
    }
}

static void write_role_json(struct json *json, const struct auth_role *role)
{
    json_string(json, "role", role->name);
    json_open(json, "permissions", '[');
    for (uint32_t i = 0; i < role->n; i++) {
        json_open(json, NULL, '{');
        write_permission_json(json, &role->permissions[i]);
        json_close(json, '}');
    }
    json_close(json, ']');
}

static void write_token(FILE *out, const struct auth_token *token)
{
    fprintf(out, "%s %016" PRIx64 " %.*s:", token->certificate ? "certificate" : "token", token->id,
            (int)token->name.size, (const char *)token->name.data);
    for (uint32_t i = 0; i < token->n_roles; i++)
        fprintf(out, "%s%.*s", i > 0 ? "," : " ", (int)token->roles[i].size,
                (const char *)token->roles[i].data);
    if (token->expires_ms != 0)
        fprintf(out, "  expires %s", TIME_TEXT(token->expires_ms));
}

static void write_token_json(struct json *json, const struct auth_token *token)
{
    json_id(json, "id", token->id);
    json_string(json, "name", token->name);
    json_bool(json, "certificate", token->certificate);
    json_open(json, "roles", '[');
    for (uint32_t i = 0; i < token->n_roles; i++)
        json_string(json, NULL, token->roles[i]);
    json_close(json, ']');
    if (token->expires_ms != 0)
        json_text(json, "expires", TIME_TEXT(token->expires_ms));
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

static void write_edit(FILE *out, const struct auth_edit *edit)
{
    fputs(edit_names[edit->kind], out);
    if (edit->user.size > 0)
        fprintf(out, ", user %.*s", (int)edit->user.size, (const char *)edit->user.data);
    if (edit->role.size > 0)
        fprintf(out, ", role %.*s", (int)edit->role.size, (const char *)edit->role.data);
    if (auth_edit_has_permission(edit->kind)) {
        fputs(": ", out);
        write_permission(out, &edit->permission);
    }
}

static void write_edit_json(struct json *json, const struct auth_edit *edit)
{
    json_text(json, "edit", edit_names[edit->kind]);
    if (edit->user.size > 0)
        json_string(json, "user", edit->user);
    if (edit->role.size > 0)
        json_string(json, "role", edit->role);
    if (auth_edit_has_permission(edit->kind))
        write_permission_json(json, &edit->permission);
}

/* ---- Leases.  A command that ends a lease carries only the id, so its `ttl_ms` is 0. */

static void write_lease(FILE *out, const struct lease_info *lease)
{
    fprintf(out, "lease %016" PRIx64, lease->id);
    if (lease->ttl_ms != 0)
        fprintf(out, " of %" PRIu64 " ms%s", lease->ttl_ms, lease->single ? " for one key" : "");
    if (lease->owner != 0)
        fprintf(out, ", token %016" PRIx64, lease->owner);
}

static void write_lease_json(struct json *json, const struct lease_info *lease)
{
    json_id(json, "lease", lease->id);
    if (lease->ttl_ms == 0) {
        json_bool(json, "ends", true);
        return;
    }
    json_u64(json, "ttl_ms", lease->ttl_ms);
    json_bool(json, "single", lease->single);
    if (lease->owner != 0)
        json_id(json, "token", lease->owner);
}

void inspect_write_auth(FILE *out, struct json *json, const struct command *command)
{
    struct auth_role role;
    struct auth_token token;
    struct auth_edit edit;

    if (command->type == COMMAND_SET_ROLE && role_decode(command->subject, &role)) {
        if (json != NULL)
            write_role_json(json, &role);
        else
            write_role(out, &role);
    } else if (command->type == COMMAND_SET_TOKEN && token_decode(command->subject, &token)) {
        if (json != NULL)
            write_token_json(json, &token);
        else
            write_token(out, &token);
    } else if (command->type == COMMAND_EDIT_AUTH && edit_decode(command->subject, &edit)) {
        if (json != NULL)
            write_edit_json(json, &edit);
        else
            write_edit(out, &edit);
    } else if (command->type == COMMAND_SET_LEASE || command->type == COMMAND_END_LEASE) {
        if (json != NULL)
            write_lease_json(json, &command->lease);
        else
            write_lease(out, &command->lease);
    }
}
