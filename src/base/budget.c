/* budget.c - counts how much of a shared resource each client holds, and decides whether a client
 * may take more.  budget.h explains how that is decided.
 *
 * Each client that holds some of the resource is in a red-black tree, for lookups.  Who holds the
 * most matters only at the limit.  So the *ranking*, which orders the teams and each team's clients
 * by amount, is built when it is first needed, and dropped when half of the budget is free again.
 */
#include <base/budget.h>

#include <base/arithmetic.h>
#include <base/blob.h>
#include <base/panic.h>
#include <base/rb_tree.h>

#include <stdlib.h>
#include <sys/param.h>

/* Unauthenticated clients together may always use at least 1/8 of a budget's limit, however much
 * the authenticated clients use.
 *
 * The *overdraft* is an extra 1/3 on top of the limit.  It keeps small clients served when others
 * have used up the budget.  A client is small if it holds at most half as much as the client that
 * holds the most. */
enum { ANONYMOUS_DIVISOR = 8, OVERDRAFT_DIVISOR = 3 };

/* A client that uses the overdraft must leave some of it free for smaller clients: a quarter of the
 * client's total holding.  For example, a client that holds 8 MiB must leave 2 MiB. */
enum { LEFT_FOR_OTHERS_DIVISOR = 4 };
/* It must also leave an eighth of what the rest of its team holds.  Otherwise each further token of
 * the team could take most of what the previous one has left. */
enum { LEFT_FOR_TEAMS_DIVISOR = 8 };

struct budget_holder {
    RB_ENTRY(budget_holder) by_client, by_amount;
    uint64_t client, held;
    struct budget_team *team; /* NULL unless the budget is ranked. */
};

struct budget_team {
    RB_ENTRY(budget_team) by_id, by_amount;
    uint64_t id, held;
    RB_HEAD(budget_amounts, budget_holder) amounts;
};

static int compare_clients(const struct budget_holder *a, const struct budget_holder *b)
{
    return compare_numbers(a->client, b->client);
}

static int compare_amounts(const struct budget_holder *a, const struct budget_holder *b)
{
    return a->held == b->held ? compare_clients(a, b) : compare_numbers(a->held, b->held);
}

static int compare_team_ids(const struct budget_team *a, const struct budget_team *b)
{
    return compare_numbers(a->id, b->id);
}

static int compare_team_amounts(const struct budget_team *a, const struct budget_team *b)
{
    return a->held == b->held ? compare_team_ids(a, b) : compare_numbers(a->held, b->held);
}

RB_GENERATE_PRIVATE(budget_clients, budget_holder, by_client, compare_clients)
RB_GENERATE_PRIVATE(budget_amounts, budget_holder, by_amount, compare_amounts)
RB_GENERATE_PRIVATE(budget_team_ids, budget_team, by_id, compare_team_ids)
RB_GENERATE_PRIVATE(budget_team_amounts, budget_team, by_amount, compare_team_amounts)

static struct budget_holder *find(struct budget *budget, uint64_t client)
{
    return RB_FIND(budget_clients, &budget->clients, &(struct budget_holder){ .client = client });
}

static uint64_t held_by(const struct budget_holder *holder)
{
    return holder != NULL ? holder->held : 0;
}

static struct budget_pool *pool_of(struct budget *budget, uint64_t client)
{
    return client & CLIENT_AUTHENTICATED_BIT ? &budget->identities : &budget->anonymous;
}

/* Returns the limit of `pool`, which is either the authenticated or the anonymous clients. */
static uint64_t limit_of(const struct budget *budget, const struct budget_pool *pool)
{
    uint64_t taken = pool == &budget->anonymous ? MIN(budget->identities.used, budget->limit) : 0;
    return MAX(budget->limit - taken, budget->limit / ANONYMOUS_DIVISOR);
}

void budget_init(struct budget *budget, uint64_t limit)
{
    *budget = (struct budget){ .limit = limit, .mutex = PTHREAD_MUTEX_INITIALIZER };
}

/* ---- the ranking */

static uint64_t team_id_of(const struct budget *budget, uint64_t client)
{
    const struct budget_teams *teams = &budget->teams;
    bool may_have_team = teams->team_of != NULL && (client & CLIENT_AUTHENTICATED_BIT) != 0;
    uint64_t id = may_have_team ? teams->team_of(teams->arg, client) : 0;
    return id != 0 ? id : client;
}

static struct budget_team *find_team(struct budget_pool *pool, uint64_t id)
{
    return RB_FIND(budget_team_ids, &pool->team_ids, &(struct budget_team){ .id = id });
}

/* Returns the client's team, or NULL if that holds nothing. */
static struct budget_team *team_of(struct budget *budget, uint64_t client)
{
    const struct budget_holder *holder = find(budget, client);
    return holder != NULL ? holder->team
                          : find_team(pool_of(budget, client), team_id_of(budget, client));
}

static uint64_t held_by_team(const struct budget_team *team)
{
    return team != NULL ? team->held : 0;
}

static struct budget_holder *largest_in(struct budget_team *team)
{
    return team != NULL ? RB_MAX(budget_amounts, &team->amounts) : NULL;
}

static void join_team(struct budget_pool *pool, struct budget_holder *holder, uint64_t id)
{
    struct budget_team *team = find_team(pool, id);
    if (team == NULL) {
        team = memory_new(sizeof *team);
        team->id = id;
        RB_INSERT(budget_team_ids, &pool->team_ids, team);
    } else {
        RB_REMOVE(budget_team_amounts, &pool->team_amounts, team);
    }
    holder->team = team;
    team->held += holder->held;
    RB_INSERT(budget_amounts, &team->amounts, holder);
    RB_INSERT(budget_team_amounts, &pool->team_amounts, team);
}

/* Returns the id of the team. */
static uint64_t leave_team(struct budget_pool *pool, struct budget_holder *holder)
{
    struct budget_team *team = holder->team;
    uint64_t id = team->id;
    RB_REMOVE(budget_team_amounts, &pool->team_amounts, team);
    RB_REMOVE(budget_amounts, &team->amounts, holder);
    holder->team = NULL;
    team->held -= holder->held;
    if (team->held > 0) {
        RB_INSERT(budget_team_amounts, &pool->team_amounts, team);
    } else {
        RB_REMOVE(budget_team_ids, &pool->team_ids, team);
        free(team);
    }
    return id;
}

static void drop_ranking(struct budget *budget)
{
    struct budget_holder *holder;
    if (!budget->is_ranked)
        return;
    RB_FOREACH (holder, budget_clients, &budget->clients)
        leave_team(pool_of(budget, holder->client), holder);
    budget->is_ranked = false;
}

/* Afterwards the ranking depends only on the holdings and on the current teams, and not on when it
 * was built.  The state machine relies on that to decide alike on all nodes. */
static void rank(struct budget *budget)
{
    const struct budget_teams *teams = &budget->teams;
    uint64_t version = teams->version != NULL ? teams->version(teams->arg) : 0;
    struct budget_holder *holder;
    if (budget->is_ranked && budget->ranked_version == version)
        return;
    drop_ranking(budget);
    RB_FOREACH (holder, budget_clients, &budget->clients)
        join_team(pool_of(budget, holder->client), holder, team_id_of(budget, holder->client));
    budget->is_ranked = true;
    budget->ranked_version = version;
}

/* ---- taking and releasing */

/* Returns true if `client` may take `amount` more, although its pool would then exceed `limit`.
 * Only a client that holds little may do so. */
static bool may_overdraw(struct budget *budget, uint64_t limit, uint64_t client, uint64_t amount)
{
    rank(budget);
    struct budget_pool *pool = pool_of(budget, client);
    struct budget_team *team = team_of(budget, client);
    struct budget_team *largest_team = RB_MAX(budget_team_amounts, &pool->team_amounts);
    uint64_t held = held_by(find(budget, client));
    bool is_small_team = held_by_team(team) + amount <= held_by_team(largest_team) / 2;
    bool is_small_in_team = team != NULL && held + amount <= held_by(largest_in(team)) / 2;
    if (!is_small_team && !is_small_in_team)
        return false;
    pool->contested = true;
    /* One client may hold far more than `limit`, because usage can be added without a check
     * (budget_add).  Ignore what that client holds above `limit`.  Otherwise no space would be left
     * for the small clients. */
    uint64_t largest_held = held_by(largest_in(largest_team));
    uint64_t excess_of_largest = largest_held > limit ? largest_held - limit : 0;
    uint64_t used = pool->used - excess_of_largest;
    /* The pool may exceed `limit` by `overdraft`, but no single client or team should take all of
     * that.  The more they already hold, the more they must leave for others. */
    uint64_t left_for_others = held / LEFT_FOR_OTHERS_DIVISOR;
    uint64_t left_for_teams = MIN(held_by_team(team) - held, limit) / LEFT_FOR_TEAMS_DIVISOR;
    uint64_t overdraft = limit / OVERDRAFT_DIVISOR;
    return used + amount + left_for_others + left_for_teams <= limit + overdraft;
}

bool budget_allows(struct budget *budget, uint64_t client, uint64_t amount)
{
    struct budget_pool *pool = pool_of(budget, client);
    pthread_mutex_lock(&budget->mutex);
    uint64_t limit = limit_of(budget, pool);
    bool allowed = pool->used + amount <= limit || may_overdraw(budget, limit, client, amount);
    pthread_mutex_unlock(&budget->mutex);
    return allowed;
}

void budget_add(struct budget *budget, uint64_t client, int64_t amount)
{
    struct budget_pool *pool = pool_of(budget, client);
    if (amount == 0)
        return;
    pthread_mutex_lock(&budget->mutex);
    struct budget_holder *holder = find(budget, client);
    uint64_t team_id = 0;
    ASSERT((int64_t)held_by(holder) + amount >= 0);
    if (budget->is_ranked)
        team_id = holder != NULL ? leave_team(pool, holder) : team_id_of(budget, client);
    if (holder == NULL) {
        holder = memory_new(sizeof *holder);
        holder->client = client;
        RB_INSERT(budget_clients, &budget->clients, holder);
    }
    holder->held += (uint64_t)amount;
    pool->used += (uint64_t)amount;
    pool->contested = pool->contested && pool->used > limit_of(budget, pool);
    if (holder->held == 0)
        free(RB_REMOVE(budget_clients, &budget->clients, holder));
    else if (budget->is_ranked)
        join_team(pool, holder, team_id);
    if (budget->identities.used + budget->anonymous.used <= budget->limit / 2)
        drop_ranking(budget);
    pthread_mutex_unlock(&budget->mutex);
}

void budget_move(struct budget *budget, uint64_t from, uint64_t to, uint64_t amount)
{
    budget_add(budget, from, -(int64_t)amount);
    budget_add(budget, to, (int64_t)amount);
}

uint64_t budget_held(struct budget *budget, uint64_t client)
{
    pthread_mutex_lock(&budget->mutex);
    uint64_t held = held_by(find(budget, client));
    pthread_mutex_unlock(&budget->mutex);
    return held;
}

uint64_t budget_used(struct budget *budget)
{
    pthread_mutex_lock(&budget->mutex);
    uint64_t used = budget->identities.used + budget->anonymous.used;
    pthread_mutex_unlock(&budget->mutex);
    return used;
}

/* ---- who gives way */

static struct budget_pool *pool_that_gives_way(struct budget *budget)
{
    struct budget_pool *pool = &budget->identities;
    bool identities_overdrawn = pool->contested && pool->used > budget->limit;
    bool anonymous_above_guarantee = budget->anonymous.used > budget->limit / ANONYMOUS_DIVISOR;
    if (pool->used == 0 || (!identities_overdrawn && anonymous_above_guarantee))
        return &budget->anonymous;
    return pool;
}

static uint64_t excess_of(const struct budget *budget, const struct budget_pool *pool)
{
    uint64_t limit = limit_of(budget, pool);
    bool shrunk_by_identities = limit < budget->limit;
    return pool->used > limit && (pool->contested || shrunk_by_identities) ? pool->used - limit : 0;
}

uint64_t budget_excess(struct budget *budget)
{
    pthread_mutex_lock(&budget->mutex);
    uint64_t excess = excess_of(budget, pool_that_gives_way(budget));
    pthread_mutex_unlock(&budget->mutex);
    return excess;
}

struct budget_victim budget_victim(struct budget *budget)
{
    pthread_mutex_lock(&budget->mutex);
    rank(budget);
    struct budget_pool *pool = pool_that_gives_way(budget);
    const struct budget_holder *largest =
        largest_in(RB_MAX(budget_team_amounts, &pool->team_amounts));
    struct budget_victim victim = { largest != NULL ? largest->client : 0, held_by(largest),
                                    excess_of(budget, pool) };
    pthread_mutex_unlock(&budget->mutex);
    return victim;
}

/* Returns what is left of `held` after one round of evictions, which takes at most half. */
static uint64_t kept_of(uint64_t held, uint64_t excess)
{
    return held - MIN(excess, held / 2);
}

bool budget_rivals(struct budget *budget, uint64_t client, const struct budget_victim *victim)
{
    if (client == victim->client)
        return true;
    if (pool_of(budget, client) != pool_of(budget, victim->client))
        return false;
    pthread_mutex_lock(&budget->mutex);
    rank(budget);
    struct budget_team *team = team_of(budget, client);
    struct budget_team *victims_team = team_of(budget, victim->client);
    uint64_t in_team = team == victims_team ? victim->held : held_by(largest_in(team));
    bool rivals = held_by_team(team) >= kept_of(held_by_team(victims_team), victim->excess) &&
                  held_by(find(budget, client)) >= kept_of(in_team, victim->excess);
    pthread_mutex_unlock(&budget->mutex);
    return rivals;
}
