/* identities.c - keeps the roles and tokens in memory, with indexes to find them. */
#include <auth/auth.h>
#include <auth/permission_checks.h>
#include <base/arithmetic.h>
#include <base/blob.h>
#include <base/limits.h>
#include <base/panic.h>
#include <base/rb_tree.h>
#include <base/slice.h>
#include <statemachine/auth/auth_private.h>
#include <wire/command/command_auth.h>

#include <stdlib.h>

/* Says that a token has the role with this name.  `role` points into the token's row. */
struct grant {
    RB_ENTRY(grant) link;
    struct slice role;
    uint64_t token_id;
};

static int compare_roles(const struct role *a, const struct role *b)
{
    return slice_compare(a->role.name, b->role.name);
}

static int compare_ids(const struct token *a, const struct token *b)
{
    return compare_numbers(a->token.id, b->token.id);
}

static int compare_names(const struct token *a, const struct token *b)
{
    return slice_compare(a->token.name, b->token.name);
}

static int compare_expiries(const struct token *a, const struct token *b)
{
    int order = compare_numbers(a->token.expires_ms, b->token.expires_ms);
    return order != 0 ? order : compare_ids(a, b);
}

static int compare_grants(const struct grant *a, const struct grant *b)
{
    int order = slice_compare(a->role, b->role);
    return order != 0 ? order : compare_numbers(a->token_id, b->token_id);
}

RB_GENERATE(roles_by_name, role, by_name, compare_roles)
RB_GENERATE(tokens_by_id, token, by_id, compare_ids)
RB_GENERATE(tokens_by_expiry, token, by_expiry, compare_expiries)
RB_GENERATE_PRIVATE(tokens_by_name, token, by_name, compare_names)
RB_GENERATE_PRIVATE(grant_tree, grant, link, compare_grants)

/* ---- lookups.  Each request makes some, so the large probes are not zeroed. */

struct token *identities_token(struct identities *all, uint64_t id)
{
    struct token probe;
    probe.token.id = id;
    return RB_FIND(tokens_by_id, &all->tokens, &probe);
}

struct token *identities_token_named(struct identities *all, struct slice name)
{
    struct token probe;
    probe.token.name = name;
    return RB_FIND(tokens_by_name, &all->by_name, &probe);
}

struct role *identities_stored_role(struct identities *all, struct slice name)
{
    struct role probe;
    probe.role.name = name;
    return RB_FIND(roles_by_name, &all->roles, &probe);
}

const struct auth_role *identities_role(struct identities *all, struct slice name)
{
    if (auth_name_is_root(name))
        return auth_root_role();
    const struct role *stored = identities_stored_role(all, name);
    return stored != NULL ? &stored->role : NULL;
}

struct token *identities_next_with_role(struct identities *all, struct slice role,
                                        const struct token *after)
{
    struct grant from = { .role = role, .token_id = after != NULL ? after->token.id : 0 };
    struct grant *grant = RB_NFIND(grant_tree, &all->grants, &from);
    if (grant != NULL && after != NULL && compare_grants(grant, &from) == 0)
        grant = RB_NEXT(grant_tree, &all->grants, grant);
    return grant != NULL && slice_equal(grant->role, role) ? identities_token(all, grant->token_id)
                                                           : NULL;
}

struct token *identities_first_to_expire(struct identities *all, uint64_t time_ms)
{
    struct token from = { .token.expires_ms = time_ms + 1 };
    return time_ms < UINT64_MAX ? RB_NFIND(tokens_by_expiry, &all->by_expiry, &from) : NULL;
}

const struct auth_rights *identities_rights(struct identities *all, struct token *token)
{
    const struct auth_role *roles[TOKEN_ROLES_MAX];
    if (token->has_rights)
        return &token->rights;
    for (uint32_t i = 0; i < token->token.n_roles; i++)
        roles[i] = identities_role(all, token->token.roles[i]);
    auth_rights_init(&token->rights, roles, token->token.n_roles);
    token->has_rights = true;
    return &token->rights;
}

/* ---- changes */

/* Discards the token's cached permissions, which point into its roles.  Must be called
 * before one of those roles is freed, and when the token's list of roles changes. */
static void forget_rights(struct token *token)
{
    auth_rights_fini(&token->rights);
    token->has_rights = false;
}

void identities_add_role(struct identities *all, struct slice row)
{
    struct role *role = memory_new(sizeof *role);
    role->row = blob_copy(row);
    bool valid = role_decode(blob_slice(role->row), &role->role);
    ASSERT(valid && identities_stored_role(all, role->role.name) == NULL);
    RB_INSERT(roles_by_name, &all->roles, role);
    all->n_roles++;
}

void identities_remove_role(struct identities *all, struct role *role)
{
    struct token *token = NULL;
    while ((token = identities_next_with_role(all, role->role.name, token)) != NULL)
        forget_rights(token);
    RB_REMOVE(roles_by_name, &all->roles, role);
    all->n_roles--;
    blob_unref(role->row);
    free(role);
}

static void attach_row(struct identities *all, struct token *token, struct slice row)
{
    const struct auth_token *stored = &token->token;
    token->row = blob_copy(row);
    bool valid = token_decode(blob_slice(token->row), &token->token);
    ASSERT(valid);
    token->grants =
        stored->n_roles > 0 ? memory_new_array(stored->n_roles, sizeof *token->grants) : NULL;
    for (uint32_t i = 0; i < stored->n_roles; i++) {
        token->grants[i] = (struct grant){ .role = stored->roles[i], .token_id = stored->id };
        const struct grant *same = RB_INSERT(grant_tree, &all->grants, &token->grants[i]);
        ASSERT(same == NULL); /* token_decode refuses a role that is listed twice. */
    }
}

static void detach_row(struct identities *all, struct token *token)
{
    for (uint32_t i = 0; i < token->token.n_roles; i++)
        RB_REMOVE(grant_tree, &all->grants, &token->grants[i]);
    free(token->grants);
    forget_rights(token);
    blob_unref(token->row);
}

struct token *identities_add_token(struct identities *all, struct slice row)
{
    struct token *token = memory_new(sizeof *token);
    attach_row(all, token, row);
    const struct token *same_id = RB_INSERT(tokens_by_id, &all->tokens, token);
    const struct token *same_name = RB_INSERT(tokens_by_name, &all->by_name, token);
    ASSERT(same_id == NULL && same_name == NULL);
    RB_INSERT(tokens_by_expiry, &all->by_expiry, token);
    all->n_tokens++;
    return token;
}

void identities_edit_token(struct identities *all, struct token *token, struct slice row)
{
    detach_row(all, token);
    attach_row(all, token, row);
}

void identities_remove_token(struct identities *all, struct token *token)
{
    ASSERT(identities_token_named(all, token->token.name) == token);
    RB_REMOVE(tokens_by_id, &all->tokens, token);
    RB_REMOVE(tokens_by_name, &all->by_name, token);
    RB_REMOVE(tokens_by_expiry, &all->by_expiry, token);
    all->n_tokens--;
    detach_row(all, token);
    free(token);
}
