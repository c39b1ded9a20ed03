/* accounts.h - reads, checks and copies the users and roles of a server that speaks etcd's API.
 * Functions that return an int return COMMAND_OK, or print an error and return the exit status. */
#ifndef TOOLS_ETCD_IMPORT_ACCOUNTS_H
#define TOOLS_ETCD_IMPORT_ACCOUNTS_H

#include <api/etcd/etcd.pb-c.h>
#include <tools/etcd_import/etcd_client.h>

/* Holds all users and roles of one server.  A zeroed struct is valid and empty. */
struct accounts {
    size_t n_users, n_roles;
    struct account_user {
        char *name;
        Etcd__RolesResponse *granted;
    } *users;
    struct account_role {
        char *name;
        /* The role's permissions.  Each key range appears only once, and none is empty. */
        Etcd__RoleResponse *granted;
    } *roles;
};

/* Frees the previous contents of *out, and reads all users and roles of the server into it. */
int accounts_read(struct etcd *etcd, struct accounts *out);
void accounts_clear(struct accounts *accounts);
/* Returns NULL if there is no user of that name. */
const struct account_user *accounts_find_user(const struct accounts *accounts, const char *name);

/* Returns true if all users and roles are within Holdfast's limits.  Prints each user or role that
 * exceeds a limit. */
bool accounts_fit(const struct accounts *accounts);
/* Returns true if the accounts in `source` can be copied to a server that already has the accounts
 * in `existing`.  Otherwise prints each conflict.
 *
 * A conflict is a name that is on both sides and has extra rights in `existing`: a user with an
 * extra role, or a role with an extra permission. */
bool accounts_can_merge(const struct accounts *source, const struct accounts *existing);

/* Adds the users and roles of `source` to the server `to`.  It never deletes anything, and is safe
 * to repeat.  New users cannot log in with a password until the operator sets one. */
int accounts_add(struct etcd *to, const struct accounts *source);

#endif
