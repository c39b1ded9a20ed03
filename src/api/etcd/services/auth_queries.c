/* auth_queries.c - the methods of etcd's Auth service that read users and roles.  An etcd user is
 * stored as a Holdfast token (struct auth_token).
 *
 * Any authenticated client may read its own user and its own roles.  Reading others needs the
 * administrative permission `auth`. */
#include <api/call.h>
#include <api/etcd/arena.h>
#include <api/etcd/errors.h>
#include <api/etcd/etcd.pb-c.h>
#include <api/etcd/message.h>
#include <api/etcd/rpc.h>
#include <api/etcd/services/services.h>
#include <auth/auth.h>
#include <base/blob.h>
#include <base/err.h>
#include <base/slice.h>
#include <node/op.h>
#include <statemachine/statemachine_auth.h>
#include <wire/command/command_auth.h>

#include <stdlib.h>
#include <string.h>

static int compare_names(const void *a, const void *b)
{
    return strcmp(*(char *const *)a, *(char *const *)b);
}

static void sort_names(char **names, size_t n)
{
    if (n > 0)
        qsort(names, n, sizeof *names, compare_names);
}

/* Handles a requested user or role that is missing from the list that the node returned.
 *
 * The first lookup (`own` is true) lists only the client's own user and roles.  If that lookup
 * missed, this function starts a second lookup among all users and roles, which only an
 * administrator may do.  If the second lookup missed, it fails the call with `err`. */
static void not_found(struct call *call, enum err err)
{
    if (call->op.auth.own)
        call_read_auth(call, false, call->finish);
    else
        rpc_fail(call, error_of(err, NULL));
}

static void reply_auth_status(struct call *call)
{
    Etcd__AuthStatusResponse response = ETCD__AUTH_STATUS_RESPONSE__INIT;
    response.enabled = call_auth_is_enabled(call);
    if (!rpc_failed(call, 0))
        rpc_reply(call, &response);
}

void etcd_auth_status(struct call *call)
{
    call_submit(call, OP_BARRIER, reply_auth_status);
}

/* ---- Users */

static void reply_users(struct call *call)
{
    const struct auth_list *list = call->op.auth.list;
    struct arena *arena = &call->rpc->arena;
    Etcd__UsersResponse response = ETCD__USERS_RESPONSE__INIT;
    struct auth_token user;
    if (rpc_failed(call, 0))
        return;
    for (uint32_t i = 0; i < list->n_tokens; i++)
        if (token_decode(blob_slice(list->tokens[i]), &user))
            MESSAGE_ADD(arena, &response, users, arena_copy(arena, user.name));
    sort_names(response.users, response.n_users);
    rpc_reply(call, &response);
}

void etcd_user_list(struct call *call)
{
    call_read_auth(call, false, reply_users);
}

static void reply_user(struct call *call)
{
    const Etcd__NameRequest *request = call->rpc->request;
    const struct auth_list *list = call->op.auth.list;
    struct arena *arena = &call->rpc->arena;
    Etcd__RolesResponse response = ETCD__ROLES_RESPONSE__INIT;
    struct slice name = slice_text(request->name);
    struct auth_token user;
    if (rpc_failed(call, 0))
        return;
    for (uint32_t i = 0; i < list->n_tokens; i++) {
        if (!token_decode(blob_slice(list->tokens[i]), &user) || !slice_equal(user.name, name))
            continue;
        for (uint32_t j = 0; j < user.n_roles; j++)
            MESSAGE_ADD(arena, &response, roles, arena_copy(arena, user.roles[j]));
        sort_names(response.roles, response.n_roles);
        rpc_reply(call, &response);
        return;
    }
    not_found(call, ERR_NO_TOKEN);
}

void etcd_user_get(struct call *call)
{
    call_read_auth(call, true, reply_user);
}

/* ---- Roles */

static void reply_roles(struct call *call)
{
    const struct auth_list *list = call->op.auth.list;
    struct arena *arena = &call->rpc->arena;
    Etcd__RolesResponse response = ETCD__ROLES_RESPONSE__INIT;
    struct auth_role role;
    if (rpc_failed(call, 0))
        return;
    for (uint32_t i = 0; i < list->n_roles; i++)
        if (role_decode(blob_slice(list->roles[i]), &role))
            MESSAGE_ADD(arena, &response, roles, arena_copy(arena, role.name));
    rpc_reply(call, &response);
}

void etcd_role_list(struct call *call)
{
    call_read_auth(call, false, reply_roles);
}

/* Translates a permission on a key, a prefix or a range to etcd's `key` and `range_end`.  In both
 * fields, etcd uses a single NUL byte for "no bound". */
static Etcd__Permission *permission_of(struct arena *arena, const struct auth_permission *ours)
{
    static const Etcd__Permission__Type types[] = {
        [ACCESS_READ] = ETCD__PERMISSION__TYPE__READ,
        [ACCESS_WRITE] = ETCD__PERMISSION__TYPE__READWRITE,
        [ACCESS_WRITE_ONLY] = ETCD__PERMISSION__TYPE__WRITE,
    };
    Etcd__Permission *permission = MESSAGE_NEW(arena, permission);
    struct slice no_bound = slice_of("", 1), end = ours->end;
    if (ours->scope == GRANT_PREFIX)
        end = slice_prefix_end(ours->key, arena_take(arena, ours->key.size + 1));
    permission->permtype = types[ours->access];
    permission->key = field_of(ours->key.size > 0 || end.size > 0 ? ours->key : no_bound);
    if (ours->scope != GRANT_KEY)
        permission->range_end = field_of(end.size > 0 ? end : no_bound);
    return permission;
}

static int compare_permissions(const void *a, const void *b)
{
    const struct auth_permission *x = a, *y = b;
    return slice_compare(x->key, y->key);
}

static void reply_role(struct call *call)
{
    const Etcd__RoleRequest *request = call->rpc->request;
    const struct auth_list *list = call->op.auth.list;
    struct arena *arena = &call->rpc->arena;
    Etcd__RoleResponse response = ETCD__ROLE_RESPONSE__INIT;
    struct slice name = slice_text(request->role);
    struct auth_role role;
    if (rpc_failed(call, 0))
        return;
    for (uint32_t i = 0; i < list->n_roles; i++) {
        if (!role_decode(blob_slice(list->roles[i]), &role) || !slice_equal(role.name, name))
            continue;
        /* The role root may do everything, whatever is stored for it, so report write access to all
         * keys. */
        if (auth_name_is_root(name)) {
            role.permissions[0] =
                (struct auth_permission){ .scope = GRANT_PREFIX, .access = ACCESS_WRITE };
            role.n = 1;
        }
        qsort(role.permissions, role.n, sizeof role.permissions[0], compare_permissions);
        for (uint32_t j = 0; j < role.n; j++)
            /* etcd's API cannot express administrative permissions, so they are left out. */
            if (role.permissions[j].scope != GRANT_ADMIN)
                MESSAGE_ADD(arena, &response, perm, permission_of(arena, &role.permissions[j]));
        rpc_reply(call, &response);
        return;
    }
    not_found(call, ERR_NO_ROLE);
}

void etcd_role_get(struct call *call)
{
    call_read_auth(call, true, reply_role);
}
