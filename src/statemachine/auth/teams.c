/* teams.c - groups the tokens that have the same roles into teams, which share budgets. */
#include <auth/auth.h>
#include <base/budget.h>
#include <statemachine/auth/auth_private.h>
#include <statemachine/auth/auth_store.h>
#include <statemachine/statemachine_auth.h>
#include <statemachine/statemachine_members.h>
#include <statemachine/statemachine_private.h>
#include <wire/checksum.h>
#include <wire/cluster_version.h>

/* Results of log entries depend on which tokens get the same number.  The sum makes the order of
 * the roles irrelevant. */
uint64_t teams_of_token(const struct auth_token *token)
{
    uint64_t team = 0;
    for (uint32_t i = 0; i < token->n_roles; i++)
        team += checksum(0, token->roles[i]);
    return team;
}

uint64_t statemachine_team(const struct statemachine *sm, uint64_t client)
{
    /* A budget's number for a client hides the highest bit of the token's id. */
    const struct token *token = identities_token(sm->identities, client | CLIENT_AUTHENTICATED_BIT);
    if (token == NULL)
        token = identities_token(sm->identities, client & ~CLIENT_AUTHENTICATED_BIT);
    return token != NULL ? teams_of_token(&token->token) : 0;
}

static bool counts_by_team(const struct statemachine *sm)
{
    return version_rules(statemachine_version(sm))->budgets_have_teams;
}

static uint64_t replicated_team_of(void *sm, uint64_t client)
{
    return counts_by_team(sm) ? statemachine_team(sm, client) : 0;
}

static uint64_t replicated_teams_version(void *arg)
{
    const struct statemachine *sm = arg;
    return counts_by_team(sm) ? 1 + sm->identities->rows_changed : 0;
}

void auth_store_init_budget(struct statemachine *sm, struct budget *budget, uint64_t limit)
{
    budget_init(budget, limit);
    budget->teams = (struct budget_teams){ replicated_team_of, replicated_teams_version, sm };
}
