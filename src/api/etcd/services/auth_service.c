/* auth_service.c - the methods of etcd's Auth service that change users and roles, or turn
 * authentication on and off.  An etcd user is stored as a Holdfast token (struct auth_token).
 *
 * Each method writes one log entry that describes only the change, such as "grant this role to this
 * user" (struct auth_edit).  The handler never reads a user and writes it back, so concurrent
 * changes do not overwrite each other. */
#include <admission/admission.h>
#include <admission/new_credentials.h>
#include <api/api.h>
#include <api/call.h>
#include <api/etcd/errors.h>
#include <api/etcd/etcd.pb-c.h>
#include <api/etcd/message.h>
#include <api/etcd/rpc.h>
#include <api/etcd/services/services.h>
#include <api/monitoring/node_info.h>
#include <api/rest/admin/member_lookup.h>
#include <api/security/password_hasher.h>
#include <auth/auth.h>
#include <auth/role_edits.h>
#include <auth/stance.h>
#include <base/err.h>
#include <base/error_text.h>
#include <base/limits.h>
#include <base/slice.h>
#include <http/grpc.h>
#include <node/node.h>
#include <node/op.h>
#include <wire/command/command_auth.h>

#include <string.h>

#define INVALID ETCD_ERROR(INVALID_ARGUMENT, "invalid auth management")

static const struct rpc_error bad_name = {
    GRPC_INVALID_ARGUMENT, "a name must have 1 to 128 bytes of UTF-8, without control characters"
};

/* Returns true if `name` is a valid name for a user or role.  If not, ends the call with the error
 * `otherwise`. */
static bool check_name(struct call *call, const char *name, struct rpc_error otherwise)
{
    bool valid = auth_name_storable(slice_text(name));
    if (!valid)
        rpc_fail(call, otherwise);
    return valid;
}

static void on_changed(struct call *call)
{
    if (call->op.err == ERR_BAD_REQUEST)
        rpc_fail(call, INVALID);
    else
        rpc_reply_done(call);
}

/* ---- Submitting a change, and turning authentication on and off */

static struct rpc_error unmet_condition(enum auth_edit_kind kind)
{
    switch (kind) {
    case EDIT_ENABLE:
        return ETCD_ERROR(FAILED_PRECONDITION, "root user does not have root role");
    case EDIT_ADD_ROLE:
        return ETCD_ERROR(FAILED_PRECONDITION, "role name already exists");
    case EDIT_REVOKE_ROLE:
        return ETCD_ERROR(FAILED_PRECONDITION, "role is not granted to the user");
    default:
        return ETCD_ERROR(FAILED_PRECONDITION, "permission is not granted to the role");
    }
}

static void on_edited(struct call *call)
{
    const enum auth_edit_kind *kind = call->rpc->state;
    if (call->op.err == ERR_CONDITION_FAILED)
        rpc_fail(call, unmet_condition(*kind));
    else if (call->op.err == ERR_NO_TOKEN && *kind == EDIT_ENABLE)
        rpc_fail(call, ETCD_ERROR(FAILED_PRECONDITION, "root user does not exist"));
    else
        on_changed(call);
}

static void submit(struct call *call, struct auth_edit edit)
{
    *(enum auth_edit_kind *)rpc_state(call, sizeof edit.kind) = edit.kind;
    if (auth_edit_valid(&edit))
        call_write(call, command_encode_edit(&edit), on_edited);
    else
        rpc_fail(call, INVALID);
}

void etcd_auth_enable(struct call *call)
{
    submit(call, (struct auth_edit){ .kind = EDIT_ENABLE });
}

/* Runs after the AuthDisable command, which undoes `etcdctl auth enable`.  A node that was started
 * with --auth still requires authentication afterwards.  Reporting success would mislead the
 * client, so such a node returns an error that explains this.
 *
 * The command is applied all the same.  That way the operator can undo `auth enable` without first
 * restarting the node without --auth. */
static void on_disabled(struct call *call)
{
    static const struct rpc_error still_required = {
        GRPC_FAILED_PRECONDITION,
        "`auth enable` is undone, but this node still requires authentication because of --auth"
    };
    const struct api_config *config = &call->worker->api->config;
    bool has_auth_flag = config->admission != NULL && admission_requires_auth(config->admission);
    if (call->op.err == OK && has_auth_flag && !config->auth_is_optional)
        rpc_fail(call, still_required);
    else
        on_changed(call);
}

/* Only `auth enable` lets members with and without --auth work together.  Returns false, with a
 * message in `why`, unless the members are known to agree. */
static bool check_stances(const struct node_cluster *cluster, struct error_text *why)
{
    if (member_flags_conflict(cluster, why))
        return reject(why, "%s, and repeat this command", why->text);
    for (const struct node_member *at = cluster->at; at < cluster->at + cluster->n; at++)
        if (!at->witness && at->auth_stance == STANCE_UNKNOWN)
            return reject(why,
                          "%s has not connected to this node, and may differ from it in --auth: "
                          "start or remove that member, and repeat this command",
                          info_member_label(at));
    return true;
}

static void disable(struct call *call)
{
    struct error_text why;
    if (rpc_failed(call, 0))
        return;
    if (node_auth_enabled(call->worker->api->node) && !check_stances(call->op.cluster, &why))
        rpc_fail(call, (struct rpc_error){ GRPC_FAILED_PRECONDITION, why.text });
    else
        call_write(call, command_encode_edit(&(struct auth_edit){ .kind = EDIT_DISABLE }),
                   on_disabled);
}

void etcd_auth_disable(struct call *call)
{
    call_read_members(call, OP_BARRIER, disable);
}

/* ---- Users */

/* The call's state (rpc->state) while a new password is being hashed. */
struct new_password {
    /* Receives the password's salt and hash.  This field must come first, because some handlers
     * treat `rpc->state` as a pointer to a struct auth_token. */
    struct auth_token user;
    const char *text;
};

static enum err hash(struct call *call)
{
    struct new_password *password = call->rpc->state;
    return password_set(&password->user, slice_text(password->text));
}

/* Hashes the password `text` in the background, and then calls `finish`.  etcd's API also lets a
 * client send a password that is already hashed, `bcrypt_hash`.  As in etcd, that hash is ignored
 * if `text` is not empty.  A request that has only the hash is refused. */
static void hash_password(struct call *call, const char *text, const char *bcrypt_hash,
                          void (*finish)(struct call *))
{
    static const struct rpc_error no_bcrypt = {
        GRPC_INVALID_ARGUMENT, "Holdfast hashes with scrypt: send `password`, not `hashedPassword`"
    };
    ((struct new_password *)call->rpc->state)->text = text;
    if (text[0] == '\0' && bcrypt_hash[0] != '\0')
        rpc_fail(call, no_bcrypt);
    else if (strlen(text) > PASSWORD_SIZE_MAX)
        rpc_fail(call, LIMITED_TO(PASSWORD_SIZE_MAX, "a password"));
    else
        hasher_submit(call, hash, finish);
}

static void add_user(struct call *call)
{
    if (call->op.err != OK)
        rpc_fail(call, error_of(call->op.err, NULL));
    else
        call_write(call, command_encode_token(call->rpc->state), on_changed);
}

void etcd_user_add(struct call *call)
{
    const Etcd__NameRequest *request = call->rpc->request;
    struct auth_token *user = rpc_state(call, sizeof(struct new_password));
    if (!check_name(call, request->name, request->name[0] == '\0' ? ETCD_NO_USER : bad_name))
        return;
    user->id = random_id();
    user->name = slice_text(request->name);
    user->certificate = request->options != NULL && request->options->no_password;
    user->generation = user->certificate ? 0 : 1;
    if (user->certificate)
        add_user(call);
    else
        hash_password(call, request->password, request->hashedpassword, add_user);
}

static void set_password(struct call *call)
{
    const struct auth_token *user = call->rpc->state;
    struct auth_edit edit = { .kind = EDIT_SET_PASSWORD, .user = user->name };
    memcpy(edit.salt, user->salt, sizeof edit.salt);
    memcpy(edit.digest, user->digest, sizeof edit.digest);
    if (call->op.err != OK)
        rpc_fail(call, error_of(call->op.err, NULL));
    else
        submit(call, edit);
}

void etcd_password(struct call *call)
{
    const Etcd__PasswordRequest *request = call->rpc->request;
    struct auth_token *user = rpc_state(call, sizeof(struct new_password));
    user->name = slice_text(request->name);
    if (check_name(call, request->name, error_of(ERR_NO_TOKEN, NULL)))
        hash_password(call, request->password, request->hashedpassword, set_password);
}

void etcd_user_delete(struct call *call)
{
    const Etcd__NameRequest *request = call->rpc->request;
    if (check_name(call, request->name, error_of(ERR_NO_TOKEN, NULL)))
        call_write(call, command_encode_delete_token(slice_text(request->name)), on_changed);
}

static void edit_roles(struct call *call, enum auth_edit_kind kind, const char *user,
                       const char *role)
{
    const struct auth_edit edit = { .kind = kind,
                                    .user = slice_text(user),
                                    .role = slice_text(role) };
    if (check_name(call, role, error_of(ERR_NO_ROLE, NULL)) &&
        check_name(call, user, error_of(ERR_NO_TOKEN, NULL)))
        submit(call, edit);
}

void etcd_user_grant(struct call *call)
{
    const Etcd__GrantRoleRequest *request = call->rpc->request;
    edit_roles(call, EDIT_GRANT_ROLE, request->user, request->role);
}

void etcd_user_revoke(struct call *call)
{
    const Etcd__RevokeRoleRequest *request = call->rpc->request;
    edit_roles(call, EDIT_REVOKE_ROLE, request->name, request->role);
}

/* ---- Roles */

void etcd_role_add(struct call *call)
{
    const Etcd__NameRequest *request = call->rpc->request;
    const struct auth_edit add = { .kind = EDIT_ADD_ROLE, .role = slice_text(request->name) };
    const struct rpc_error empty = ETCD_ERROR(INVALID_ARGUMENT, "role name is empty");
    if (check_name(call, request->name, request->name[0] == '\0' ? empty : bad_name))
        submit(call, add);
}

void etcd_role_delete(struct call *call)
{
    const Etcd__RoleRequest *request = call->rpc->request;
    if (check_name(call, request->role, error_of(ERR_NO_ROLE, NULL)))
        call_write(call, command_encode_delete_role(slice_text(request->role)), on_changed);
}

static void edit_permissions(struct call *call, enum auth_edit_kind kind, const char *role,
                             const Etcd__Permission *given)
{
    static const enum auth_access accesses[] = {
        [ETCD__PERMISSION__TYPE__READ] = ACCESS_READ,
        [ETCD__PERMISSION__TYPE__WRITE] = ACCESS_WRITE_ONLY,
        [ETCD__PERMISSION__TYPE__READWRITE] = ACCESS_WRITE,
    };
    struct auth_edit edit = { .kind = kind, .role = slice_text(role) };
    edit.permission.scope = given->range_end.len > 0 ? GRANT_RANGE : GRANT_KEY;
    edit.permission.access = accesses[given->permtype];
    edit.permission.key = slice_of_field(given->key);
    /* In etcd, a `range_end` of one NUL byte means that the range has no upper bound. */
    if (!slice_equal(slice_of_field(given->range_end), slice_of("", 1)))
        edit.permission.end = slice_of_field(given->range_end);
    auth_simplify(&edit.permission);
    if (kind == EDIT_GRANT_PERMISSION && auth_covers_no_key(&edit.permission))
        rpc_fail(call, INVALID);
    else if (check_name(call, role, error_of(ERR_NO_ROLE, NULL)))
        submit(call, edit);
}

void etcd_role_grant(struct call *call)
{
    const Etcd__PermitRequest *request = call->rpc->request;
    if (request->perm == NULL)
        rpc_fail(call, ETCD_ERROR(INVALID_ARGUMENT, "permission not given"));
    else
        edit_permissions(call, EDIT_GRANT_PERMISSION, request->name, request->perm);
}

void etcd_role_revoke(struct call *call)
{
    const Etcd__RoleRequest *request = call->rpc->request;
    const Etcd__Permission keys = { .key = request->key, .range_end = request->range_end };
    edit_permissions(call, EDIT_REVOKE_PERMISSION, request->role, &keys);
}
