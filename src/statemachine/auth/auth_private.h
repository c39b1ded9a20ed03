/* auth_private.h - what the files of this folder share.  "Leases, roles and tokens" in
 * docs/internals/MVCC.md lists them. */
#ifndef STATEMACHINE_AUTH_AUTH_PRIVATE_H
#define STATEMACHINE_AUTH_AUTH_PRIVATE_H

#include <auth/auth.h>
#include <auth/permission_checks.h>
#include <base/blob.h>
#include <base/slice.h>
#include <statemachine/statemachine_auth.h>

#include <bsd/sys/tree.h>

struct role {
    RB_ENTRY(role) by_name;
    struct blob *row;
    struct auth_role role; /* Decoded from `row`.  The strings in `role` point into `row`. */
};

struct token {
    struct blob *row;
    RB_ENTRY(token) by_expiry, by_name, by_id;
    struct auth_token token;
    struct grant *grants; /* One for each of the token's roles. */
    /* True once identities_rights has computed `rights`, on first use. */
    bool has_rights;
    /* The combined permissions of the roles.  They point into the memory of those roles. */
    struct auth_rights rights;
    uint64_t sent_ms; /* See statemachine_note_refusal. */
};

struct identities {
    uint32_t n_roles, n_tokens;
    RB_HEAD(roles_by_name, role) roles;
    RB_HEAD(tokens_by_id, token) tokens;
    RB_HEAD(tokens_by_name, token) by_name;
    RB_HEAD(tokens_by_expiry, token) by_expiry; /* Sorted by `expires_ms`, and then by id. */
    RB_HEAD(grant_tree, grant) grants;          /* Sorted by role, and then by the token's id. */
    /* The stored command that enabled authentication, or NULL while it is not enabled. */
    struct blob *enabled;
    /* `clock_ms` stays 0 until the first role or token is created.  `next_expiry_ms` is the time at
     * which the next token expires, or 0 if no token will expire. */
    uint64_t clock_ms, next_expiry_ms;
    /* The value of statemachine_auth_version.  It restarts from 0 when the state is loaded. */
    uint64_t version;
    uint64_t rows_changed; /* A running total, by which commands are charged for their work. */
    identity_fn *observer; /* May be NULL. */
    void *observer_arg;
};
RB_PROTOTYPE(roles_by_name, role, by_name, compare_roles)
RB_PROTOTYPE(tokens_by_id, token, by_id, compare_ids)
RB_PROTOTYPE(tokens_by_expiry, token, by_expiry, compare_expiries)

static inline bool token_has_expired(const struct auth_token *token, uint64_t now_ms)
{
    return token->expires_ms != 0 && token->expires_ms <= now_ms;
}

/* The lookups return NULL if they find nothing. */
struct token *identities_token(struct identities *all, uint64_t id);
struct token *identities_token_named(struct identities *all, struct slice name);
struct role *identities_stored_role(struct identities *all, struct slice name);
/* Like identities_stored_role, but the name "root" gives the built-in role. */
const struct auth_role *identities_role(struct identities *all, struct slice name);
/* Returns the token that follows `after` among those that have `role`, or the first for NULL. */
struct token *identities_next_with_role(struct identities *all, struct slice role,
                                        const struct token *after);
/* Returns the first token to expire after `time_ms`. */
struct token *identities_first_to_expire(struct identities *all, uint64_t time_ms);
const struct auth_rights *identities_rights(struct identities *all, struct token *token);

/* These change only the memory.  A `row` is copied, and must be valid.  A new role or token must
 * have an unused name and id, and an edit must keep the token's name, id and time of expiry. */
void identities_add_role(struct identities *all, struct slice row);
void identities_remove_role(struct identities *all, struct role *role);
struct token *identities_add_token(struct identities *all, struct slice row);
void identities_edit_token(struct identities *all, struct token *token, struct slice row);
void identities_remove_token(struct identities *all, struct token *token);

uint64_t teams_of_token(const struct auth_token *token);
/* Passes a new or changed token to the observer (statemachine_observe_identities). */
void identity_reports_notify(struct identities *all, const struct auth_token *token);

#endif
