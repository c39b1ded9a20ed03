/* real_membership.c - membership changes: the first few nodes bootstrap the cluster; the others
 * start with its first configuration, as after --join, and wait to be added. */
#include "tests/sim/real/real.h"

#include <inttypes.h>
#include <stdlib.h>

void real_members_options(struct real_world *w)
{
    struct real_options *o = &w->options;
    o->first = o->n;
    if (o->lease_stress || sim_below(&w->random, 3) != 0)
        return;
    o->n = sim_between(&w->random, 4, SIM_NODES_MAX);
    o->first = sim_between(&w->random, 1, 4);
    o->churn = 1000 * sim_between(&w->random, 10, 200);
    o->learner_stress = w->seed % 7 == 0;
    if (o->learner_stress) { /* a long sequence of changes needs a cluster that mostly works */
        o->n = SIM_NODES_MAX;
        o->safety_ms = 3000;
        o->churn /= 4;
        o->fault_us *= 8;
        o->loss /= 8;
        o->log_us /= 8;
        o->delay_us = 100 + o->delay_us / 8;
    }
}

/* The members as the leader has them; NULL if there is no leader. */
static const struct configuration *leaders(const struct real_world *w)
{
    int leader = real_leader(w);
    return leader >= 0 ? configs_current(w->node[leader].node) : NULL;
}

/* ---- a change, sent to any node */

struct change_request {
    struct op op;
    struct member_change change;
    struct real_world *world;
    struct real_node *asked;
    bool replaces_learner;
};

/* The node that the change would add, or NULL. */
static struct real_node *joiner_of(struct real_world *w, const struct member_change *change)
{
    for (uint32_t i = 0; i < w->options.n; i++)
        if ((change->type == MEMBER_ADD || change->type == MEMBER_REPLACE) &&
            strcmp(change->raft_addr, w->peers[i].raft_addr) == 0)
            return &w->node[i];
    return NULL;
}

/* I34 */
static void check_additions(const struct real_world *w)
{
    const struct configuration *now = leaders(w);
    for (uint32_t i = w->options.first; now != NULL && i < w->options.n; i++)
        MUST(w->node[i].n_additions > 0 || configuration_slot(now, w->peers[i].id) < 0,
             "I34: n%u is a member, but each request to add it has ended as not applied", i + 1);
}

static void change_done(struct op *op)
{
    struct change_request *change_request = op->user;
    struct real_node *joiner = joiner_of(change_request->world, &change_request->change);
    if (joiner != NULL && op->outcome == OUTCOME_NOT_APPLIED)
        joiner->n_additions--;
    change_request->asked->n_open_changes--;
    uint64_t *coverage = change_request->world->coverage;
    if (op->err == OK)
        coverage[change_request->change.type == MEMBER_TRANSFER_LEADER
                     ? (uint32_t)REAL_LEADS
                     : REAL_ADDS + (uint32_t)change_request->change.type - MEMBER_ADD]++;
    coverage[REAL_LEARNERS_REPLACED] += op->err == OK && change_request->replaces_learner;
    coverage[REAL_RESERVATIONS] += op->err == OK && change_request->change.type == MEMBER_ADD &&
                                   change_request->change.incarnation == 0;
    coverage[REAL_CHANGES_UNDER_WAY] += op->err == ERR_CHANGE_UNDER_WAY;
    coverage[REAL_CHANGES_AT_RISK] += op->err == ERR_QUORUM_AT_RISK;
    op_clear(op);
    free(change_request);
}

/* Tries to draw a member, or a non-member, of the leader's configuration. */
static uint32_t draw_node(struct real_world *w, const struct configuration *now, bool member)
{
    uint32_t i = 0;
    for (uint32_t tries = 0; tries < 8; tries++) {
        i = sim_below(&w->random, w->options.n);
        if (now == NULL || (configuration_slot(now, w->peers[i].id) >= 0) == member)
            break;
    }
    return i;
}

/* Mostly valid changes: members are not added, non-members are not removed. */
static void draw_change(struct real_world *w, struct member_change *change)
{
    static const enum member_change_type types[] = { MEMBER_ADD,     MEMBER_ADD,
                                                     MEMBER_ADD,     MEMBER_REMOVE,
                                                     MEMBER_REPLACE, MEMBER_REPLACE,
                                                     MEMBER_PROMOTE, MEMBER_TRANSFER_LEADER };
    struct sim_random *r = &w->random;
    const struct configuration *now = sim_below(r, 8) == 0 ? NULL : leaders(w);
    change->type = types[sim_below(r, sizeof types / sizeof types[0])];
    uint32_t i = draw_node(w, now, change->type != MEMBER_ADD), k = draw_node(w, now, false);
    change->id = w->peers[i].id;
    uint32_t joiner = change->type == MEMBER_REPLACE ? k : i;
    change->new_id = change->type == MEMBER_REPLACE ? w->peers[k].id : 0;
    change->stay_learner = change->type == MEMBER_ADD && sim_below(r, 6) == 0;
    snprintf(change->raft_addr, sizeof change->raft_addr, "%s", w->peers[joiner].raft_addr);
}

/* Tries to draw a learner. */
static uint32_t draw_learner(struct real_world *w, const struct raft_members *members)
{
    uint32_t k = sim_below(&w->random, members->n);
    for (uint32_t tries = 0; tries < 3 && members->at[k].voter; tries++)
        k = sim_below(&w->random, members->n);
    return k;
}

/* Turns a drawn change into one about any members, mostly learners.  An operator's request only
 * reserves a place.  A node's own has its incarnation, and takes the place reserved at its address.
 */
static void vary_change(struct real_world *w, const struct configuration *now,
                        struct change_request *request)
{
    struct sim_random *r = &w->random;
    struct member_change *change = &request->change;
    const struct raft_member *place = &now->members.at[draw_learner(w, &now->members)];
    const struct raft_member *old = &now->members.at[draw_learner(w, &now->members)];
    bool asks_itself = sim_below(r, 4) < (change->type == MEMBER_ADD ? 1u : 3u);
    bool claims = asks_itself && place->incarnation == 0 && real_exists(w, place->id);
    uint32_t joiner = claims ? real_slot(w, place->id) : draw_node(w, now, sim_below(r, 4) == 0);
    raft_id joiner_id =
        claims || sim_below(r, 12) == 0 ? 0 : w->peers[joiner].id; /* 0: a new one */
    change->id = change->type == MEMBER_ADD ? joiner_id : old->id;
    change->new_id = change->type == MEMBER_REPLACE ? joiner_id : 0;
    change->force = sim_below(r, 4) == 0;
    if (change->type != MEMBER_ADD && change->type != MEMBER_REPLACE)
        return;
    snprintf(change->raft_addr, sizeof change->raft_addr, "%s", w->peers[joiner].raft_addr);
    if (asks_itself)
        change->incarnation = raft_incarnation_of(w->node[joiner].identity.incarnation);
    request->replaces_learner = change->type == MEMBER_REPLACE && !old->voter;
}

/* A witness that joins must replace the one that is there. */
static void set_kind(struct real_world *w, struct member_change *change)
{
    const struct configuration *now = leaders(w);
    for (uint32_t i = 0;
         i < w->options.n && (change->type == MEMBER_ADD || change->type == MEMBER_REPLACE); i++)
        change->witness |=
            real_is_witness(w, i) && strcmp(change->raft_addr, w->peers[i].raft_addr) == 0;
    for (uint32_t k = 0;
         change->witness && change->type == MEMBER_REPLACE && now != NULL && k < now->members.n;
         k++)
        if (now->members.at[k].witness && sim_below(&w->random, 4) != 0)
            change->id = now->members.at[k].id;
}

/* The nodes without a vote stall until the same moment, so that several catch up together. */
static void stall_learners(struct real_world *w, const struct node *leader)
{
    enum { PERIOD_US = 1000000 };
    for (uint32_t i = 0; i < w->options.n; i++) {
        struct real_node *m = &w->node[i];
        if (!real_is_up(w, i) || m->paused || configs_is_voter(leader, w->peers[i].id) ||
            (real_is_member(w, i) && sim_below(&w->random, 40) != 0))
            continue;
        m->paused = true;
        w->coverage[REAL_LEARNER_STALLS]++;
        sim_heap_add(&w->heap, (w->now_us / PERIOD_US + 1) * PERIOD_US, REAL_RESUME, i, m->boot_id,
                     0);
    }
}

void real_members_begin(struct real_world *w)
{
    if (w->options.churn > 0)
        sim_heap_add(&w->heap, w->now_us + sim_below(&w->random, 2 * w->options.churn), REAL_CHANGE,
                     0, 0, 0);
}

static struct change_request *change_new(struct real_world *w)
{
    struct change_request *change_request = memory_new(sizeof *change_request);
    change_request->world = w;
    return change_request;
}

static void ask(struct real_world *w, uint32_t at, struct change_request *change_request,
                uint32_t timeout_ms)
{
    change_request->op = (struct op){ .type = OP_CHANGE,
                                      .change.request = &change_request->change,
                                      .done = change_done,
                                      .user = change_request,
                                      .deadline_ms = real_local_ms(&w->node[at]) + timeout_ms };
    TRACE("%10" PRIu64 "  n%u is asked for change %d of %016" PRIx64 " by %016" PRIx64, w->now_us,
          at + 1, (int)change_request->change.type, change_request->change.id,
          change_request->change.new_id);
    struct real_node *joiner = joiner_of(w, &change_request->change);
    if (joiner != NULL)
        joiner->n_additions++;
    change_request->asked = &w->node[at];
    change_request->asked->n_open_changes++;
    node_submit(w->node[at].node, &change_request->op);
    real_turn(w, at);
}

void real_members_change(struct real_world *w)
{
    int leader = real_leader(w);
    uint32_t at = leader >= 0 && sim_below(&w->random, 2) == 0
                      ? (uint32_t)leader
                      : sim_below(&w->random, w->options.n);
    bool varies = w->options.learner_stress && leader >= 0;
    check_additions(w);
    real_members_begin(w);
    if (varies)
        stall_learners(w, w->node[leader].node);
    if (!real_is_up(w, at) || w->node[at].paused)
        return;
    struct change_request *change_request = change_new(w);
    draw_change(w, &change_request->change);
    if (varies && change_request->change.type == MEMBER_REMOVE && sim_below(&w->random, 3) != 0)
        change_request->change.type = MEMBER_REPLACE; /* a removed node never returns */
    if (varies)
        vary_change(w, leaders(w), change_request);
    set_kind(w, &change_request->change);
    ask(w, at, change_request, sim_between(&w->random, 50, 3000));
}

void real_members_hand_over(struct real_world *w, uint32_t at, uint32_t to)
{
    if (!real_is_up(w, at) || w->node[at].paused || at == to)
        return;
    struct change_request *change_request = change_new(w);
    change_request->change =
        (struct member_change){ .type = MEMBER_TRANSFER_LEADER, .id = w->peers[to].id };
    ask(w, at, change_request, 100);
}

/* ---- majorities */

bool real_is_member(const struct real_world *w, uint32_t i)
{
    const struct configuration *now = leaders(w);
    if (w->options.churn == 0)
        return true;
    return now != NULL && configuration_slot(now, w->peers[i].id) >= 0;
}

/* A change under way comes to its end after healing. */
bool real_members_settled(const struct real_world *w)
{
    const struct configuration *now = leaders(w);
    return w->options.churn == 0 || (now != NULL && !now->members.joint);
}

static bool majority(const struct real_world *w, const struct raft_members *members, bool old,
                     const bool *has)
{
    uint32_t voters = 0, copies = 0;
    for (uint32_t k = 0; k < members->n; k++) {
        if (!(old ? members->at[k].old_voter : members->at[k].voter))
            continue;
        voters++;
        copies += has[real_slot(w, members->at[k].id)];
    }
    return copies > voters / 2 || (old && voters == 0);
}

bool real_can_do_without(const struct real_world *w)
{
    bool has[SIM_NODES_MAX];
    for (uint32_t i = 0; i < w->options.n; i++)
        has[i] = !w->node[i].gone;
    for (uint32_t i = 0; w->options.churn > 0 && i < w->options.n; i++) {
        const struct node *node = w->node[i].node;
        const struct raft_members *last = &w->node[i].members; /* no other node may know them */
        if (w->node[i].repairable &&
            (!majority(w, last, false, has) || !majority(w, last, true, has)))
            return false;
        for (uint32_t k = 0; node != NULL && !real_is_witness(w, i) && k < node->configs->n; k++) {
            const struct raft_members *members = &node->configs->at[k].configuration.members;
            if (!majority(w, members, false, has) || !majority(w, members, true, has))
                return false;
        }
    }
    return true;
}

/* By one of the configurations that the node has in its log: the one in which the entry was
 * committed may have been left in the same turn. */
bool real_has_majority(const struct real_world *w, const struct node *node, const bool *has)
{
    for (uint32_t i = 0; i < node->configs->n; i++) {
        const struct raft_members *members = &node->configs->at[i].configuration.members;
        if (majority(w, members, false, has) && majority(w, members, true, has))
            return true;
    }
    return false;
}
