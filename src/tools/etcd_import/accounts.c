/* accounts.c - reads, checks and copies users, roles and permissions.  etcd and Holdfast both serve
 * etcd's API, so the same code copies in either direction.  That API reveals neither passwords nor
 * their hashes, so passwords cannot be copied. */
#include <tools/etcd_import/accounts.h>

#include <api/etcd/etcd.pb-c.h>
#include <auth/auth.h>
#include <base/blob.h>
#include <base/config/command_line.h>
#include <base/encoding/base64.h>
#include <base/encoding/text.h>
#include <base/limits.h>
#include <base/os/random.h>
#include <base/slice.h>
#include <http/grpc.h>
#include <tools/etcd_import/import.h>
#include <tools/etcd_import/import_survey.h>

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

static int report_failure(const struct etcd *etcd)
{
    if (etcd->error.code != GRPC_PERMISSION_DENIED)
        return import_fail_etcd(etcd);
    return command_fail(IMPORT_REFUSED,
                        "%s denies access to its users and roles; give %s, or --skip-users",
                        etcd_label(etcd),
                        etcd->db != NULL ? "a --token-file with the area auth"
                                         : "an --etcd-user with the role root");
}

static struct slice start_of(const Etcd__Permission *permission)
{
    return slice_of(permission->key.data, permission->key.len);
}

static struct slice end_of(const Etcd__Permission *permission)
{
    return slice_of(permission->range_end.data, permission->range_end.len);
}

/* Returns true if the permission has a known type and covers at least one key.  An empty end means
 * a single key, and the end "\0" means all keys from the start on. */
static bool has_effect(const Etcd__Permission *permission)
{
    struct slice start = start_of(permission), end = end_of(permission);
    bool has_known_type = (unsigned)permission->permtype <= ETCD__PERMISSION__TYPE__READWRITE;
    bool has_keys =
        end.size == 0 || slice_equal(end, slice_of("", 1)) || slice_compare(start, end) < 0;
    return has_known_type && start.size > 0 && has_keys;
}

static Etcd__Permission *find_range(const Etcd__RoleResponse *role, const Etcd__Permission *like)
{
    for (size_t i = 0; i < role->n_perm; i++)
        if (slice_equal(start_of(role->perm[i]), start_of(like)) &&
            slice_equal(end_of(role->perm[i]), end_of(like)))
            return role->perm[i];
    return NULL;
}

/* Rewrites a role's permissions so that they can be granted one by one with the same effect.
 *
 * etcd may list a range twice, once for reading and once for writing.  A second grant would replace
 * the first, so the two are merged.  Ranges that cannot contain any key are dropped, because old
 * releases of etcd store them and newer ones refuse them.  The role "root" needs no permissions, so
 * all of its permissions are dropped. */
static void normalize(struct account_role *role)
{
    Etcd__RoleResponse *granted = role->granted;
    size_t n = granted->n_perm;
    granted->n_perm = 0;
    for (size_t i = 0; i < n; i++) {
        Etcd__Permission *permission = granted->perm[i];
        /* A range with an empty start key begins at the smallest key.  Write that key as "\0",
         * which etcd's API accepts. */
        if (permission->key.len == 0 && permission->range_end.len > 0)
            permission->key = (ProtobufCBinaryData){ 1, memory_new(1) };
        bool counts = has_effect(permission) && !auth_name_is_root(slice_text(role->name));
        Etcd__Permission *same = counts ? find_range(granted, permission) : NULL;
        if (same != NULL && same->permtype != permission->permtype)
            same->permtype = ETCD__PERMISSION__TYPE__READWRITE;
        if (counts && same == NULL)
            granted->perm[granted->n_perm++] = permission;
        else
            etcd_free(permission);
    }
}

/* ---- Reading all users and roles of a server */

static bool read_users(struct etcd *etcd, struct accounts *out)
{
    Etcd__NameRequest request = ETCD__NAME_REQUEST__INIT;
    Etcd__UsersResponse *list = etcd_call(etcd, "Auth/UserList", &(Etcd__Empty)ETCD__EMPTY__INIT,
                                          &etcd__users_response__descriptor);
    bool ok = list != NULL;
    out->users = ok ? memory_new_array(list->n_users, sizeof *out->users) : NULL;
    while (ok && out->n_users < list->n_users) {
        struct account_user *user = &out->users[out->n_users];
        user->name = memory_strdup(list->users[out->n_users]);
        out->n_users++;
        request.name = user->name;
        user->granted =
            etcd_call(etcd, "Auth/UserGet", &request, &etcd__roles_response__descriptor);
        ok = user->granted != NULL;
    }
    etcd_free(list);
    return ok;
}

static bool read_roles(struct etcd *etcd, struct accounts *out)
{
    Etcd__RoleRequest request = ETCD__ROLE_REQUEST__INIT;
    Etcd__RolesResponse *list = etcd_call(etcd, "Auth/RoleList", &(Etcd__Empty)ETCD__EMPTY__INIT,
                                          &etcd__roles_response__descriptor);
    bool ok = list != NULL;
    out->roles = ok ? memory_new_array(list->n_roles, sizeof *out->roles) : NULL;
    while (ok && out->n_roles < list->n_roles) {
        struct account_role *role = &out->roles[out->n_roles];
        role->name = memory_strdup(list->roles[out->n_roles]);
        out->n_roles++;
        request.role = role->name;
        role->granted = etcd_call(etcd, "Auth/RoleGet", &request, &etcd__role_response__descriptor);
        ok = role->granted != NULL;
        if (ok)
            normalize(role);
    }
    etcd_free(list);
    return ok;
}

int accounts_read(struct etcd *etcd, struct accounts *out)
{
    accounts_clear(out);
    if (read_users(etcd, out) && read_roles(etcd, out))
        return COMMAND_OK;
    accounts_clear(out);
    return report_failure(etcd);
}

void accounts_clear(struct accounts *accounts)
{
    for (size_t i = 0; i < accounts->n_users; i++) {
        free(accounts->users[i].name);
        etcd_free(accounts->users[i].granted);
    }
    for (size_t i = 0; i < accounts->n_roles; i++) {
        free(accounts->roles[i].name);
        etcd_free(accounts->roles[i].granted);
    }
    free(accounts->users);
    free(accounts->roles);
    *accounts = (struct accounts){ 0 };
}

const struct account_user *accounts_find_user(const struct accounts *accounts, const char *name)
{
    for (size_t i = 0; i < accounts->n_users; i++)
        if (strcmp(accounts->users[i].name, name) == 0)
            return &accounts->users[i];
    return NULL;
}

static const struct account_role *find_role(const struct accounts *accounts, const char *name)
{
    for (size_t i = 0; i < accounts->n_roles; i++)
        if (strcmp(accounts->roles[i].name, name) == 0)
            return &accounts->roles[i];
    return NULL;
}

/* ---- Checking users and roles against Holdfast's limits */

static bool complain(const char *subject, const char *name, const char *problem)
{
    fputs(subject, stderr);
    text_quote(stderr, slice_text(name), IMPORT_SHOWN_MAX);
    fprintf(stderr, " %s\n", problem);
    return false;
}

static bool name_fits(const char *subject, const char *name)
{
    return import_is_within(subject, slice_text(name), strlen(name), "bytes in its name",
                            IDENTITY_NAME_MAX) &&
           (auth_name_storable(slice_text(name)) ||
            complain(subject, name, "needs a name in UTF-8, without control characters"));
}

static bool role_fits(const struct account_role *role)
{
    struct slice name = slice_text(role->name);
    bool fits = name_fits("the role ", role->name);
    fits &= import_is_within("the role ", name, role->granted->n_perm, "permissions",
                             ROLE_PERMISSIONS_MAX);
    for (size_t i = 0; i < role->granted->n_perm; i++) {
        const Etcd__Permission *permission = role->granted->perm[i];
        fits &= import_is_within("a key in the role ", name,
                                 MAX(permission->key.len, permission->range_end.len), "bytes",
                                 KEY_SIZE_MAX);
    }
    return fits;
}

bool accounts_fit(const struct accounts *accounts)
{
    bool fits = import_is_within("etcd", slice_text(""), accounts->n_users, "users", TOKENS_MAX);
    fits &= import_is_within("etcd", slice_text(""), accounts->n_roles, "roles", ROLES_MAX);
    for (size_t i = 0; i < accounts->n_users; i++) {
        const struct account_user *user = &accounts->users[i];
        fits &= name_fits("the user ", user->name);
        fits &= import_is_within("the user ", slice_text(user->name), user->granted->n_roles,
                                 "roles", TOKEN_ROLES_MAX);
    }
    for (size_t i = 0; i < accounts->n_roles; i++)
        fits &= role_fits(&accounts->roles[i]);
    return fits;
}

/* ---- Comparing the users and roles that exist on both sides */

static bool has_all_roles(const Etcd__RolesResponse *user, const Etcd__RolesResponse *wanted)
{
    size_t found = 0;
    for (size_t i = 0; i < wanted->n_roles; i++)
        for (size_t j = 0; j < user->n_roles; j++)
            if (strcmp(wanted->roles[i], user->roles[j]) == 0)
                found++;
    return found == wanted->n_roles;
}

static bool has_all_permissions(const Etcd__RoleResponse *role, const Etcd__RoleResponse *wanted)
{
    for (size_t i = 0; i < wanted->n_perm; i++) {
        const Etcd__Permission *same = find_range(role, wanted->perm[i]);
        if (same == NULL || same->permtype != wanted->perm[i]->permtype)
            return false;
    }
    return true;
}

bool accounts_can_merge(const struct accounts *source, const struct accounts *existing)
{
    bool agree = true;
    for (size_t i = 0; i < existing->n_users; i++) {
        const struct account_user *user = &existing->users[i];
        const struct account_user *original = accounts_find_user(source, user->name);
        /* Two users with the same name become one user.  If the existing user has extra roles, the
         * imported user would get permissions that it did not have in `source`. */
        bool has_extra_roles = original != NULL && !has_all_roles(original->granted, user->granted);
        /* The user "root" is exempt, because it must always keep the role "root". */
        if (has_extra_roles && !auth_name_is_root(slice_text(user->name)))
            agree = complain("the user ", user->name, "exists already, with other roles");
    }
    for (size_t i = 0; i < existing->n_roles; i++) {
        const struct account_role *role = &existing->roles[i];
        const struct account_role *original = find_role(source, role->name);
        if (original != NULL && !has_all_permissions(original->granted, role->granted))
            agree = complain("the role ", role->name, "exists already, with other permissions");
    }
    return agree;
}

/* ---- Adding users and roles to the destination */

static bool add(struct etcd *to, const char *method, const void *request)
{
    void *response = etcd_call(to, method, request, &etcd__done__descriptor);
    bool exists = response != NULL || etcd_failed_with(to, "name already exists");
    etcd_free(response);
    return exists;
}

static bool add_role(struct etcd *to, const struct account_role *role)
{
    Etcd__NameRequest request = ETCD__NAME_REQUEST__INIT;
    Etcd__PermitRequest grant = ETCD__PERMIT_REQUEST__INIT;
    request.name = grant.name = role->name;
    bool ok = add(to, "Auth/RoleAdd", &request);
    for (size_t i = 0; ok && i < role->granted->n_perm; i++) {
        grant.perm = role->granted->perm[i];
        ok = add(to, "Auth/RoleGrantPermission", &grant);
    }
    return ok;
}

/* Creates a user and grants it its roles.  If the destination is Holdfast (`to->db` is set), the
 * user gets no password.  If the destination is etcd, the user gets a random password, because etcd
 * cannot later give a password to a user that was created without one. */
static bool add_user(struct etcd *to, const struct account_user *user)
{
    Etcd__NameRequest request = ETCD__NAME_REQUEST__INIT;
    Etcd__UserOptions options = ETCD__USER_OPTIONS__INIT;
    Etcd__GrantRoleRequest grant = ETCD__GRANT_ROLE_REQUEST__INIT;
    unsigned char secret[24];
    char password[BASE64_ENCODED_SIZE(sizeof secret) + 1] = "";
    options.no_password = to->db != NULL;
    if (!options.no_password) {
        random_bytes(secret, sizeof secret);
        base64_encode(BASE64_STANDARD, slice_of(secret, sizeof secret), password);
    }
    request.name = grant.user = user->name;
    request.options = &options;
    request.password = password;
    bool ok = add(to, "Auth/UserAdd", &request);
    for (size_t i = 0; ok && i < user->granted->n_roles; i++) {
        grant.role = user->granted->roles[i];
        ok = add(to, "Auth/UserGrantRole", &grant);
    }
    return ok;
}

int accounts_add(struct etcd *to, const struct accounts *source)
{
    bool ok = true;
    for (size_t i = 0; ok && i < source->n_roles; i++)
        ok = add_role(to, &source->roles[i]);
    for (size_t i = 0; ok && i < source->n_users; i++)
        ok = add_user(to, &source->users[i]);
    return ok ? COMMAND_OK : report_failure(to);
}
