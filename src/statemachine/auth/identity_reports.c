/* identity_reports.c - describes the roles and tokens to the node: their limits, the warnings about
 * their expiry, and their list. */
#include <auth/auth.h>
#include <auth/token_expiry.h>
#include <base/arithmetic.h>
#include <base/blob.h>
#include <base/encoding/text.h>
#include <base/limits.h>
#include <base/slice.h>
#include <statemachine/auth/auth_private.h>
#include <statemachine/statemachine_auth.h>
#include <statemachine/statemachine_private.h>

#include <stdlib.h>

void identity_reports_notify(struct identities *all, const struct auth_token *token)
{
    if (all->observer == NULL)
        return;
    struct auth_limits limits = { .token = token, .team = teams_of_token(token) };
    const struct auth_role **highest = limits.roles;
    for (uint32_t i = 0; i < token->n_roles; i++) {
        const struct auth_role *role = identities_role(all, token->roles[i]);
        for (enum auth_rate rate = 0; rate < AUTH_RATES; rate++)
            if (role->limits[rate] > (highest[rate] != NULL ? highest[rate]->limits[rate] : 0))
                highest[rate] = role;
    }
    all->observer(all->observer_arg, &limits);
}

void statemachine_observe_identities(struct statemachine *sm, identity_fn *fn, void *arg)
{
    struct identities *all = sm->identities;
    all->observer = fn;
    all->observer_arg = arg;
    struct token *token;
    RB_FOREACH (token, tokens_by_id, &all->tokens)
        identity_reports_notify(all, &token->token);
}

static void add_warning(const struct auth_token *token, uint64_t sent_ms, bool with_names,
                        struct token_warnings *out)
{
    struct token_warning *warning = &out->at[out->n++];
    text_copy(warning->name, sizeof warning->name, with_names ? token->name : slice_text(""));
    warning->expires_ms = token->expires_ms;
    warning->sent_ms = sent_ms;
}

static bool is_near_end(const struct auth_token *token, uint64_t now_ms)
{
    uint64_t distance_ms = max_u64(token->expires_ms, now_ms) - min_u64(token->expires_ms, now_ms);
    return !token_id_is_short_lived(token->id) && distance_ms < TOKEN_NEAR_END_MS;
}

void statemachine_token_warnings(const struct statemachine *sm, uint64_t now_ms, bool with_names,
                                 struct token_warnings *out)
{
    const struct auth_token *near_end[TOKEN_WARNINGS_MAX];
    uint32_t n_near_end = 0;
    out->n = 0;
    for (struct token *token = identities_first_to_expire(sm->identities, 0);
         token != NULL && out->n < TOKEN_WARNINGS_MAX;
         token = RB_NEXT(tokens_by_expiry, &sm->identities->by_expiry, token)) {
        if (token->sent_ms != 0 && saturating_sub(now_ms, token->sent_ms) < TOKEN_STILL_SENT_MS)
            add_warning(&token->token, token->sent_ms, with_names, out);
        else if (n_near_end < TOKEN_WARNINGS_MAX && is_near_end(&token->token, now_ms))
            near_end[n_near_end++] = &token->token;
    }
    for (uint32_t i = 0; i < n_near_end && out->n < TOKEN_WARNINGS_MAX; i++)
        add_warning(near_end[i], 0, with_names, out);
}

void statemachine_list_auth(const struct statemachine *sm, uint64_t token, struct auth_list *list)
{
    struct identities *all = sm->identities;
    const struct token *own = identities_token_named(all, list->user);
    if (own == NULL)
        own = identities_token(all, token);
    list->n_roles = list->n_tokens = 0;
    /* Thousands of logins may each hold a list, so it takes no more space than it needs. */
    list->roles =
        memory_new_array(list->own ? TOKEN_ROLES_MAX : all->n_roles + 1, sizeof *list->roles);
    list->tokens = memory_new_array(list->own ? 1 : all->n_tokens + 1, sizeof *list->tokens);
    if (!list->own) {
        struct token *each;
        struct role *role;
        RB_FOREACH (each, tokens_by_id, &all->tokens)
            list->tokens[list->n_tokens++] = blob_ref(each->row);
        RB_FOREACH (role, roles_by_name, &all->roles)
            list->roles[list->n_roles++] = blob_ref(role->row);
    } else if (own != NULL) {
        list->tokens[list->n_tokens++] = blob_ref(own->row);
        for (uint32_t i = 0; i < own->token.n_roles; i++) {
            const struct role *role = identities_stored_role(all, own->token.roles[i]);
            if (role != NULL)
                list->roles[list->n_roles++] = blob_ref(role->row);
        }
    }
}

void auth_list_clear(struct auth_list *list)
{
    for (uint32_t i = 0; i < list->n_roles; i++)
        blob_unref(list->roles[i]);
    for (uint32_t i = 0; i < list->n_tokens; i++)
        blob_unref(list->tokens[i]);
    free(list->roles);
    free(list->tokens);
    *list = (struct auth_list){ 0 };
}
