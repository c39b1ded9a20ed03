/* roles.c - the handlers of /auth/roles.  A role is a named set of permissions and limits.
 *
 * The replicated state stores each role in the same encoding as the command that sets it.  So
 * role_decode can decode both a stored role and the command that a PUT has built. */
#include <api/call.h>
#include <api/problem.h>
#include <api/respond.h>
#include <api/rest/admin/auth_json.h>
#include <api/rest/admin/handlers.h>
#include <auth/auth.h>
#include <base/blob.h>
#include <base/encoding/json.h>
#include <base/err.h>
#include <base/limits.h>
#include <base/slice.h>
#include <http/http.h>
#include <statemachine/statemachine_auth.h>
#include <wire/command/command_auth.h>
#include <wire/command/command_header.h>

#include <cjson/cJSON.h>

/* Sets *name to the role's name in the path /auth/roles/{role}.  If the name is invalid, sends the
 * error response and returns false. */
static bool path_name(struct call *call, struct slice *name)
{
    *name = call_path_rest(call);
    if (auth_name_valid(*name))
        return true;
    bool root = slice_equal(*name, slice_text(AUTH_ROOT));
    call_reject(call, ERR_BAD_REQUEST, "",
                root ? "the role root always exists, has all permissions and cannot be changed"
                     : "a role name must have 1 to %d bytes of UTF-8, without control characters",
                IDENTITY_NAME_MAX);
    return false;
}

static void write_role(struct json *out, const struct auth_role *role)
{
    json_open(out, NULL, '{');
    json_string(out, "role", role->name);
    json_open(out, "permissions", '[');
    role_write_permissions(out, role);
    json_close(out, ']');
    role_write_limits(out, role);
    json_close(out, '}');
}

/* ---- GET */

static void on_listed(struct call *call)
{
    const struct auth_list *list = call->op.auth.list;
    struct auth_role role;
    struct json out;
    if (call_op_failed(call))
        return;
    json_init_object(&out);
    json_open(&out, "roles", '[');
    for (uint32_t i = 0; i < list->n_roles; i++)
        if (role_decode(blob_slice(list->roles[i]), &role) && !auth_name_is_root(role.name))
            write_role(&out, &role);
    json_close(&out, ']');
    call_reply_object(call, 200, &out);
}

void roles_list(struct call *call)
{
    call_read_auth(call, false, on_listed);
}

static void on_role_read(struct call *call)
{
    const struct auth_list *list = call->op.auth.list;
    struct auth_role role;
    struct slice name;
    struct json out;
    if (call_op_failed(call) || !path_name(call, &name))
        return;
    for (uint32_t i = 0; i < list->n_roles; i++) {
        if (!role_decode(blob_slice(list->roles[i]), &role) || !slice_equal(role.name, name))
            continue;
        json_init(&out);
        write_role(&out, &role);
        call_reply_json(call, 200, &out);
        return;
    }
    call_fail_err(call, ERR_NO_ROLE, err_text(ERR_NO_ROLE));
}

void roles_get(struct call *call)
{
    call_read_auth(call, false, on_role_read);
}

/* ---- PUT and DELETE */

static void on_role_set(struct call *call)
{
    struct auth_role role;
    struct json out;
    if (call_op_failed(call))
        return;
    bool created = call->op.write.result->n > 0 && call->op.write.result->results[0].created;
    json_init(&out);
    if (role_decode(command_body(blob_slice(call->op.write.command)), &role))
        write_role(&out, &role);
    call_reply_json(call, created ? 201 : 200, &out);
}

void roles_put(struct call *call)
{
    struct auth_role role;
    struct problem problem;
    struct cJSON *tree = NULL;
    if (!path_name(call, &role.name))
        return;
    if (role_read(http_request_body(call->http), &tree, &role, &problem))
        call_write(call, command_encode_role(&role), on_role_set);
    else
        call_fail(call, &problem);
    cJSON_Delete(tree);
}

void admin_reply_deleted(struct call *call)
{
    struct json out;
    if (call_op_failed(call))
        return;
    json_init_object(&out);
    json_bool(&out, "deleted", true);
    call_reply_object(call, 200, &out);
}

void auth_deleted(struct call *call)
{
    if (call->op.err == ERR_BAD_REQUEST)
        call_fail_err(call, ERR_BAD_REQUEST,
                      "the user root is required until you run etcdctl auth disable");
    else
        admin_reply_deleted(call);
}

void roles_delete(struct call *call)
{
    struct slice name;
    if (path_name(call, &name))
        call_write(call, command_encode_delete_role(name), auth_deleted);
}
