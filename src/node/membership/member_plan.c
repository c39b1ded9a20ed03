/* member_plan.c - computes the next configuration, for requested and automatic changes.
 *
 * The leader promotes a learner that stays caught up, removes the member it replaces in the same
 * step, and drops a learner that never connected.  The plan is stored in the configuration, so the
 * next leader can continue it. */
#include "membership.h"

#include "configs.h"
#include "../replication/raft_core.h"
#include "../peers.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

enum {
    CAUGHT_UP_ROUNDS = 4, /* consecutive successful checks before a learner is promoted */
    LEARNER_PATIENCE_MS = 10 * 60 * 1000, /* one that never connected is dropped after this */
};

struct planner {
    uint64_t next_ms, handover_ms;
};

void plan_start(struct node *node)
{
    node->planner = memory_new(sizeof *node->planner);
}

static enum err because(struct plan *plan, enum err err, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

static enum err because(struct plan *plan, enum err err, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(plan->why, sizeof plan->why, format, arguments);
    va_end(arguments);
    return err;
}

/* ---- which members can be reached */

static bool heard_since(const struct node *node, raft_id id, uint64_t since_ms)
{
    struct raft_progress progress;
    if (id == node->config.identity.id)
        return true;
    return core_progress(node, id, &progress) && progress.last_contact != 0 &&
           progress.last_contact > since_ms;
}

static uint64_t ago(const struct node *node, uint64_t ms)
{
    uint64_t now_ms = node_now(node);
    return now_ms > ms ? now_ms - ms : 0;
}

static bool reachable(const struct node *node, raft_id id)
{
    return heard_since(node, id, ago(node, 2 * (uint64_t)node->config.election_max_ms));
}

static enum err check_majority(const struct node *node, struct plan *plan,
                               const struct configuration *configuration, const char *which,
                               uint64_t since_ms)
{
    const struct raft_members *members = &configuration->members;
    uint32_t voters = 0, reached = 0;
    char missing[ADDRESS_MAX + 20] = ""; /* whole addresses: the first is named in a command */
    for (uint32_t i = 0; i < members->n; i++) {
        if (!members->at[i].voter)
            continue;
        voters++;
        if (heard_since(node, members->at[i].id, since_ms)) {
            reached++;
            continue;
        }
        size_t used = strlen(missing);
        if (used + 2 + strlen(configuration->raft_addr[i]) < sizeof missing)
            snprintf(missing + used, sizeof missing - used, "%s%s", used > 0 ? ", " : "",
                     configuration->raft_addr[i]);
    }
    if (reached > voters / 2)
        return OK;
    return because(plan, ERR_QUORUM_AT_RISK,
                   "of the %u voters %s only %u can be reached and %u are needed; not reached: %s",
                   voters, which, reached, voters / 2 + 1, missing);
}

enum err plan_check_quorum(const struct node *node, struct plan *plan, uint64_t since_ms)
{
    enum err err = check_majority(node, plan, &plan->to, "after the change", since_ms);
    if (err == OK)
        err = check_majority(node, plan, configs_current(node), "at present", since_ms);
    return err;
}

/* ---- configurations, edited */

static void copy_member(struct configuration *to, uint32_t k, const struct configuration *from,
                        uint32_t i)
{
    to->members.at[k] = from->members.at[i];
    memcpy(to->raft_addr[k], from->raft_addr[i], sizeof to->raft_addr[k]);
    to->stays[k] = from->stays[i];
    to->replaces[k] = from->replaces[i];
}

/* The current one, without those that are leaving, and not joint. */
static void begin(const struct node *node, struct plan *plan)
{
    const struct configuration *from = configs_current(node);
    struct configuration *out = &plan->to;
    memset(plan, 0, sizeof *plan);
    out->members.version = from->members.version;
    for (uint32_t i = 0; i < from->members.n; i++) {
        if (from->members.at[i].leaving)
            continue;
        copy_member(out, out->members.n, from, i);
        out->members.at[out->members.n++].old_voter = false;
    }
}

static void take_out(struct configuration *c, raft_id id)
{
    int place = configuration_slot(c, id);
    if (place < 0)
        return;
    c->members.n--;
    for (uint32_t i = (uint32_t)place; i < c->members.n; i++)
        copy_member(c, i, c, i + 1);
}

/* The learner gets a vote, and the member that it replaces leaves. */
static void promote(struct configuration *c, raft_id id)
{
    uint32_t i = (uint32_t)configuration_slot(c, id);
    raft_id old = c->replaces[i];
    c->members.at[i].voter = true;
    c->stays[i] = false;
    c->replaces[i] = 0;
    if (old != 0)
        take_out(c, old);
}

/* ---- changes that were asked for */

static raft_id fresh_id(struct node *node)
{
    uint64_t z = node->config.seed + ++node->next_request + node_now(node); /* splitmix64 */
    z = (z ^ (z >> 30)) * 0xbf58476d1ce4e5b9u;
    z = (z ^ (z >> 27)) * 0x94d049bb133111ebu;
    z ^= z >> 31;
    return z != 0 ? z : 1;
}

bool plan_learner_at(const struct node *node, const char *raft_addr)
{
    const struct configuration *current = configs_current(node);
    for (uint32_t i = 0; i < current->members.n; i++)
        if (!current->members.at[i].voter && strcmp(current->raft_addr[i], raft_addr) == 0)
            return true;
    return false;
}

/* A node may rejoin after losing its directory, or join at the address of an expected learner.  It
 * then replaces the unresponsive learner at that address and inherits its plan. */
static enum err settle_address(struct node *node, struct plan *plan,
                               const struct member_change *change, uint32_t newcomer)
{
    struct configuration *c = &plan->to;
    for (uint32_t i = 0; i < c->members.n; i++) {
        raft_id id = c->members.at[i].id;
        if (i == newcomer || strcmp(c->raft_addr[i], change->raft_addr) != 0 ||
            (change->type == MEMBER_REPLACE && id == change->id))
            continue;
        if (c->members.at[i].voter)
            return because(plan, ERR_MEMBER_EXISTS,
                           "the raft address %.120s belongs to the voter %016" PRIx64 ": choose "
                           "another, or, if it has lost its data, take its place with "
                           "--replace=%016" PRIx64,
                           change->raft_addr, id, id);
        if (reachable(node, id))
            return because(plan, ERR_MEMBER_EXISTS,
                           "the raft address %.120s belongs to the learner %016" PRIx64 ", which "
                           "is alive",
                           change->raft_addr, id);
        c->stays[newcomer] = c->stays[newcomer] || c->stays[i];
        if (c->replaces[newcomer] == 0)
            c->replaces[newcomer] = c->replaces[i];
        take_out(c, id);
        return OK;
    }
    return OK;
}

static enum err add(struct node *node, struct plan *plan, const struct member_change *change,
                    raft_id id, raft_id replaces)
{
    struct configuration *c = &plan->to;
    if (statemachine_was_removed(node->sm, id))
        return because(plan, ERR_BAD_REQUEST,
                       "the member %016" PRIx64 " was removed; start it with an empty data "
                       "directory", id);
    if (!address_valid(slice_text(change->raft_addr)))
        return because(plan, ERR_BAD_REQUEST, "a new member needs a raft address, host:port");
    for (uint32_t i = 0; c->members.n == MEMBERS_MAX && i < MEMBERS_MAX; i++)
        if (strcmp(c->raft_addr[i], change->raft_addr) == 0 && !c->members.at[i].voter)
            take_out(c, c->members.at[i].id); /* the learner that was expected there makes room */
    if (c->members.n == MEMBERS_MAX)
        return because(plan, ERR_TOO_LARGE, "a cluster has at most %d members", MEMBERS_MAX);
    uint32_t i = c->members.n++;
    c->members.at[i] = (struct raft_member){ .id = id != 0 ? id : fresh_id(node) };
    memcpy(c->raft_addr[i], change->raft_addr, sizeof c->raft_addr[i]);
    c->stays[i] = change->stay_learner;
    c->replaces[i] = replaces;
    return settle_address(node, plan, change, i);
}

/* OK if `satisfied` (nothing to do); otherwise ERR_NO_MEMBER. */
static enum err satisfied_if(struct plan *plan, bool satisfied, raft_id id)
{
    plan->satisfied = satisfied;
    return satisfied ? OK : because(plan, ERR_NO_MEMBER, "there is no member %016" PRIx64, id);
}

static enum err take_away(struct node *node, struct plan *plan, raft_id id)
{
    struct configuration *c = &plan->to;
    int i = configuration_slot(c, id);
    if (i < 0)
        return satisfied_if(plan, statemachine_was_removed(node->sm, id) ||
                                      configuration_slot(configs_current(node), id) >= 0, id);
    if (c->members.at[i].voter && configs_voters(c) == 1)
        return because(plan, ERR_QUORUM_AT_RISK,
                       "this is the last voter of the cluster: stop it instead, or add another "
                       "one first");
    take_out(c, id);
    return OK;
}

static bool caught_up(struct node *node, raft_id id)
{
    struct raft_progress progress;
    struct peer *peer = peers_find(node, id);
    return peer != NULL && peer->learner.caught_up > 0 && core_progress(node, id, &progress);
}

/* Not overridden by force: a voter that never votes could stall the cluster permanently. */
static enum err check_answered(struct node *node, struct plan *plan, int i)
{
    struct raft_progress progress;
    raft_id id = plan->to.members.at[i].id;
    if (core_progress(node, id, &progress) && progress.last_contact != 0)
        return OK;
    return because(plan, ERR_QUORUM_AT_RISK,
                   "the learner at %.200s has not answered this leader: start it, then promote it",
                   plan->to.raft_addr[i]);
}

static enum err replace(struct node *node, struct plan *plan, const struct member_change *change)
{
    struct configuration *c = &plan->to;
    int old = configuration_slot(c, change->id);
    int new = change->new_id != 0 ? configuration_slot(c, change->new_id) : -1;
    if (old < 0)
        return satisfied_if(plan, new >= 0 && c->members.at[new].voter, change->id);
    if (new < 0)
        return add(node, plan, change, change->new_id, change->id);
    if (new == old)
        return because(plan, ERR_BAD_REQUEST, "a member cannot replace itself");
    if (c->replaces[new] == change->id) {
        plan->satisfied = true; /* already in progress */
        return OK;
    }
    if (c->members.at[new].voter)
        return take_away(node, plan, change->id);
    if (!caught_up(node, change->new_id) && !change->force)
        return because(plan, ERR_CHANGE_UNDER_WAY,
                       "the new member is a learner and has not caught up yet");
    enum err err = check_answered(node, plan, new);
    if (err != OK)
        return err;
    c->replaces[new] = change->id;
    promote(c, change->new_id);
    return OK;
}

static enum err give_vote(struct node *node, struct plan *plan, const struct member_change *change)
{
    struct configuration *c = &plan->to;
    int i = configuration_slot(c, change->id);
    if (i < 0 || c->members.at[i].voter)
        return satisfied_if(plan, i >= 0, change->id);
    if (!reachable(node, change->id) && !change->force)
        return because(plan, ERR_QUORUM_AT_RISK, "the learner at %.200s cannot be reached",
                       c->raft_addr[i]);
    enum err err = check_answered(node, plan, i);
    if (err != OK)
        return err;
    /* A voter that is so far behind could hold up every write. */
    struct raft_progress progress;
    if (core_progress(node, change->id, &progress) && progress.snapshot && !change->force)
        return because(plan, ERR_QUORUM_AT_RISK,
                       "the learner at %.200s has no state yet and is waiting for a snapshot",
                       c->raft_addr[i]);
    promote(c, change->id);
    if (configs_voters(c) > VOTERS_MAX)
        return because(plan, ERR_TOO_LARGE, "a cluster has at most %d voters", VOTERS_MAX);
    return OK;
}

enum err plan_change(struct node *node, struct plan *plan, const struct member_change *change)
{
    begin(node, plan);
    switch (change->type) {
    case MEMBER_ADD:
        plan->satisfied = change->id != 0 && configuration_slot(&plan->to, change->id) >= 0;
        return plan->satisfied ? OK : add(node, plan, change, change->id, 0);
    case MEMBER_REMOVE:
        return take_away(node, plan, change->id);
    case MEMBER_REPLACE:
        return replace(node, plan, change);
    case MEMBER_PROMOTE:
        return give_vote(node, plan, change);
    case MEMBER_MOVE:
        return because(plan, ERR_BAD_REQUEST,
                       "a member reports its own new address: start it with --raft-addr and "
                       "--join");
    case MEMBER_LEAD:
        break;
    }
    return because(plan, ERR_BAD_REQUEST, "not a valid membership change");
}

/* Applied, too: the members that the last change removed must be known before one is added
 * (B37). */
bool plan_may_begin(const struct node *node)
{
    bool committed;
    raft_index index;
    const struct raft_members *members = raft_members(node->raft, &index, &committed);
    return committed && !members->joint && statemachine_applied(node->sm) >= index;
}

enum raft_status plan_propose(struct node *node, const struct plan *plan)
{
    struct raft_event event = { .type = RAFT_CHANGE, .change.members = &plan->to.members };
    return core_step(node, &event, &(struct source){ .configuration = &plan->to });
}

/* ---- automatic changes */

static bool has_caught_up(struct node *node, struct peer *peer,
                          const struct raft_progress *progress)
{
    bool good = progress->match >= peer->learner.catch_up_to && peer->learner.catch_up_to > 0 &&
                !progress->snapshot && reachable(node, peer->id);
    peer->learner.caught_up = good ? peer->learner.caught_up + 1 : 0;
    peer->learner.catch_up_to = node->commit;
    return peer->learner.caught_up >= CAUGHT_UP_ROUNDS;
}

/* Promotion waits for the name, so that an operator can replace a voter that fails right away. */
static bool has_a_name(const struct node *node, raft_id id)
{
    struct member_info announced[MEMBERS_MAX];
    uint32_t n = statemachine_members(node->sm, announced);
    for (uint32_t i = 0; i < n; i++)
        if (announced[i].id == id)
            return true;
    return false;
}

/* True: `wanted` was changed. */
static bool look_at_learner(struct node *node, uint32_t i, uint64_t now_ms,
                            struct configuration *wanted)
{
    const struct configuration *current = configs_current(node);
    raft_id id = current->members.at[i].id;
    struct peer *peer = peers_find(node, id);
    struct raft_progress progress;
    if (peer == NULL || !core_progress(node, id, &progress))
        return false;
    if (peer->learner.since_ms == 0)
        peer->learner.since_ms = now_ms;
    bool ready = has_caught_up(node, peer, &progress) && has_a_name(node, id);
    if (ready && !current->stays[i]) {
        struct configuration before = *wanted;
        promote(wanted, id);
        if (configs_voters(wanted) <= VOTERS_MAX)
            return true;
        *wanted = before; /* stays a learner until a voter slot is free */
        return false;
    }
    bool never_came = progress.last_contact == 0 && progress.match == 0;
    if (never_came && now_ms - peer->learner.since_ms >= LEARNER_PATIENCE_MS) {
        log_warn("removed a learner that never connected", "peer=%016" PRIx64 " raft_addr=%s", id,
                 current->raft_addr[i]);
        take_out(wanted, id);
        return true;
    }
    return false;
}

/* Raises the cluster version to the highest that all members support. */
static bool raise_version(const struct node *node, struct raft_members *wanted)
{
    uint16_t version = cluster_version_supported();
    for (uint32_t i = 0; i < wanted->n; i++) {
        const struct peer *peer = peers_find(node, wanted->at[i].id);
        if (wanted->at[i].id != node->config.identity.id)
            version = (uint16_t)least(version, peer != NULL ? peer->cluster_version : 0);
    }
    if (version <= wanted->version)
        return false;
    wanted->version = version;
    return true;
}

bool plan_removes_self(const struct node *node, const struct plan *plan)
{
    int i = configuration_slot(&plan->to, node->config.identity.id);
    return i < 0 || !plan->to.members.at[i].voter;
}

/* A leader that is being replaced transfers leadership first. */
static bool gives_way(struct node *node, const struct plan *plan, uint64_t now_ms)
{
    if (!plan_removes_self(node, plan))
        return false;
    if (now_ms < node->planner->handover_ms)
        return true;
    node->planner->handover_ms = now_ms + 2 * (uint64_t)node->config.election_max_ms;
    return core_hand_over(node, 0);
}

void plan_run(struct node *node, uint64_t now_ms)
{
    static struct plan plan;
    if (node->role != RAFT_LEADER || now_ms < node->planner->next_ms || node->stopping)
        return;
    node->planner->next_ms = now_ms + node->config.heartbeat_ms;
    if (!plan_may_begin(node))
        return;
    bool any = false;
    begin(node, &plan);
    const struct raft_members *members = &configs_current(node)->members;
    for (uint32_t i = 0; i < members->n; i++)
        if (!members->at[i].voter)
            any = look_at_learner(node, i, now_ms, &plan.to) || any;
    any = any || raise_version(node, &plan.to.members);
    if (!any ||
        plan_check_quorum(node, &plan, ago(node, 3 * (uint64_t)node->config.heartbeat_ms)) != OK ||
        gives_way(node, &plan, now_ms))
        return;
    if (plan_propose(node, &plan) == RAFT_OK)
        log_info("updating the membership", "voters=%u members=%u cluster_version=%u",
                 configs_voters(&plan.to), plan.to.members.n, plan.to.members.version);
}

/* Checks are needed only while there are learners, or the cluster version can rise. */
uint64_t plan_deadline(const struct node *node)
{
    const struct raft_members *members = &configs_current(node)->members;
    if (node->role != RAFT_LEADER || node->stopping)
        return UINT64_MAX;
    if (members->version < cluster_version_supported())
        return node->planner->next_ms;
    for (uint32_t i = 0; i < members->n; i++)
        if (!members->at[i].voter)
            return node->planner->next_ms;
    return UINT64_MAX;
}

void plan_new_leader(struct node *node)
{
    for (uint32_t i = 0; i < node->n_peers; i++) {
        node->peers[i].learner.since_ms = 0;
        node->peers[i].learner.caught_up = 0;
    }
}
