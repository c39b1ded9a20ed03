/* member_plan.c - validates a requested membership change, and computes the next configuration.
 *
 * A new member always begins as a learner. The configuration records whether that learner is to be
 * promoted, and which member it replaces. So a new leader can continue a change that its
 * predecessor began. learner_promotion.c carries out the promotions. */
#include <node/membership/member_plan.h>

#include <base/arithmetic.h>
#include <base/encoding/text.h>
#include <base/limits.h>
#include <base/slice.h>
#include <node/health/leadership.h>
#include <node/health/member_health.h>
#include <node/node.h>
#include <node/replication/raft_core.h>
#include <node/shared/configs.h>
#include <node/shared/peers.h>
#include <statemachine/statemachine.h>
#include <statemachine/statemachine_charges.h>
#include <statemachine/statemachine_members.h>
#include <wire/member_report.h>
#include <wire/node_identity.h>

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

__attribute__((format(printf, 3, 4))) static enum err refuse(struct plan *plan, enum err err,
                                                             const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(plan->why, sizeof plan->why, format, arguments);
    va_end(arguments);
    return err;
}

/* ---- checking that the cluster would still have a working majority after a change */

static struct raft_progress progress_of(const struct node *node, raft_id id)
{
    struct raft_progress progress = { 0 };
    core_progress(node, id, &progress);
    return progress;
}

static bool counts_for_majority(const struct node *node, raft_id id, enum health worst,
                                raft_index test_index)
{
    return health_of(node, id) <= worst && progress_of(node, id).match >= test_index;
}

/* Returns OK if a majority of the voters in `c` are fit.  A voter is fit if its health is no worse
 * than `health_limit`, and it has stored the log entry at `test_index`, which shows that its disk
 * works.  Otherwise returns ERR_QUORUM_AT_RISK, and `plan->why` names the least healthy of the
 * unfit voters. */
static enum err check_majority(const struct node *node, struct plan *plan,
                               const struct configuration *c, enum health health_limit,
                               raft_index test_index)
{
    uint32_t voters = configs_voters(c), counted = 0, named = 0;
    enum health named_health = HEALTH_OK;
    for (uint32_t i = 0; i < c->members.n; i++) {
        enum health health = health_of(node, c->members.at[i].id);
        if (!c->members.at[i].voter)
            continue;
        if (counts_for_majority(node, c->members.at[i].id, health_limit, test_index)) {
            counted++;
        } else if (health >= named_health) {
            named = i;
            named_health = health;
        }
    }
    if (counted > voters / 2)
        return OK;
    plan->unhealthy = c->members.at[named].id;
    return refuse(
        plan, ERR_QUORUM_AT_RISK,
        "of the %s %s only %u can store writes and a majority is %u; the voter at %s is %s",
        COUNTED(voters, "voter"), c == &plan->to ? "after the change" : "at present", counted,
        voters / 2 + 1, c->raft_addr[named],
        health_name(named_health > HEALTH_DEFRAGMENTING ? named_health : HEALTH_BEHIND));
}

/* A member with a broken disk may still answer heartbeats, but cannot acknowledge the no-op,
 * because that takes a disk write. */
void plan_append_noop(struct node *node, raft_index test_index)
{
    static const enum raft_kind noop = RAFT_NOOP;
    /* A recent configuration entry can serve as the test in place of a no-op. */
    raft_index last = raft_last_noop_or_config(node->raft);
    bool lacks_test_entry = last < test_index;
    /* Do not pile up no-ops behind an uncommitted one, or behind queued log writes. */
    bool has_backlog = node->commit < last || node->n_log_writes > 1;
    if (lacks_test_entry && !has_backlog)
        core_handle(node, &(struct raft_event){ .type = RAFT_PROPOSE, .propose = { &noop, 1 } },
                    NULL);
}

enum err plan_check_quorum(struct node *node, struct plan *plan, raft_index test_index)
{
    const struct configuration *current = configs_current(node);
    /* Normally a voter counts towards the majority only if it is ok, slow or defragmenting. */
    enum health health_limit = HEALTH_DEFRAGMENTING;
    /* If most voters are in worse health than `health_limit` (a higher value is worse), raise the
     * limit so that they count towards the majority too.  Otherwise an operator could not replace
     * the members of a cluster whose disks are all full. */
    enum health majority_health = health_of_majority(node, &current->members);
    if (majority_health > health_limit)
        health_limit = majority_health;
    /* Check the health first, with no test entry, so that a change that fails this check appends
     * nothing to the log. */
    enum err err = check_majority(node, plan, &plan->to, health_limit, 0);
    if (err != OK)
        return err;
    /* Then test the voters' disks: append a no-op entry, and require that a majority has stored
     * it. */
    plan_append_noop(node, test_index);
    err = check_majority(node, plan, current, health_limit, test_index);
    return err == OK ? check_majority(node, plan, &plan->to, health_limit, test_index) : err;
}

/* Returns true if the learner `id` is healthy enough to become a voter, and has disk space for all
 * data.  Commits may depend on a voter, so a voter without space could block all writes of the
 * cluster. */
static bool is_promotable(const struct node *node, raft_id id)
{
    if (health_of(node, id) > HEALTH_FULL)
        return false;
    /* `charged` is a running total of the worst-case sizes of all the cluster's writes.  Each
     * member reports, as `charge_limit`, the highest total for which its disk has space.  If the
     * cluster is already past the learner's limit, the data may not fit on the learner. */
    uint64_t charged = statemachine_account(node->sm).durable.charged;
    return peers_find(node, id)->report.space.charge_limit >= charged;
}

bool plan_is_due_for_promotion(const struct node *node, uint32_t i)
{
    const struct configuration *current = configs_current(node);
    const struct raft_member *member = &current->members.at[i];
    if (member->voter || current->stays[i])
        return false;
    if (peers_find(node, member->id) == NULL || !is_promotable(node, member->id))
        return false;
    /* Wait until the state machine has recorded the learner's name.  If the new voter fails right
     * away, the operator needs that name to replace it. */
    return statemachine_member(node->sm, member->id) != NULL;
}

void plan_collect_dead_facts(const struct node *node, struct dead_facts *out)
{
    const struct configuration *current = configs_current(node);
    out->dead_after_ms = node->config.remove_dead_after_ms;
    out->min_voters = node->config.min_voters;
    out->n = current->members.n;
    for (uint32_t i = 0; i < out->n; i++) {
        const struct raft_member *member = &current->members.at[i];
        out->at[i] = (struct member_facts){
            .id = member->id,
            .is_voter = member->voter,
            .is_witness = member->witness,
            .has_never_joined =
                member->incarnation == 0 && progress_of(node, member->id).last_contact == 0,
            .is_ready = plan_is_due_for_promotion(node, i),
            .replaces = current->replaces[i],
            .down_ms = health_down_ms(node, member->id),
        };
    }
}

/* ---- editing a configuration */

static void copy_member(struct configuration *to, uint32_t k, const struct configuration *from,
                        uint32_t i)
{
    to->members.at[k] = from->members.at[i];
    memcpy(to->raft_addr[k], from->raft_addr[i], sizeof to->raft_addr[k]);
    to->stays[k] = from->stays[i];
    to->replaces[k] = from->replaces[i];
}

void plan_init(const struct node *node, struct plan *plan)
{
    const struct configuration *from = configs_current(node);
    struct configuration *out = &plan->to;
    memset(plan, 0, sizeof *plan);
    out->members.version = from->members.version;
    for (uint32_t i = 0; i < from->members.n; i++) {
        if (from->members.at[i].leaving)
            continue;
        copy_member(out, out->members.n, from, i);
        out->members.at[out->members.n].old_voter = false;
        out->members.n++;
    }
}

void plan_remove(struct configuration *c, raft_id id, enum removal cause)
{
    int slot = configuration_slot(c, id);
    if (slot < 0)
        return;
    c->removal = cause;
    c->members.n--;
    for (uint32_t i = (uint32_t)slot; i < c->members.n; i++)
        copy_member(c, i, c, i + 1);
    for (uint32_t i = 0; i < c->members.n; i++)
        if (c->replaces[i] == id)
            c->replaces[i] = 0;
}

/* Removes the member `old`, which `successor` replaces.
 *
 * Replacements can form a chain: the learner B was added to replace A, and then C was added to
 * replace B.  When C (`successor`) replaces B (`old`), this function removes both B and A.  So only
 * C remains, just as if B had caught up and replaced A first. */
static void remove_replaced(struct configuration *c, raft_id old, raft_id successor)
{
    while (old != successor) {
        int slot = configuration_slot(c, old);
        if (slot < 0)
            break;
        raft_id next = c->replaces[slot];
        plan_remove(c, old, REMOVAL_REPLACED);
        old = next;
    }
}

enum err plan_promote(struct plan *plan, raft_id id)
{
    struct configuration to = plan->to;
    int slot = configuration_slot(&to, id);
    if (slot < 0)
        return refuse(plan, ERR_NO_MEMBER, "there is no member %016" PRIx64, id);
    raft_id old = to.replaces[slot];
    to.members.at[slot].voter = true;
    to.stays[slot] = false;
    to.replaces[slot] = 0;
    remove_replaced(&to, old, id);
    if (configs_voters(&to) > VOTERS_MAX)
        return refuse(plan, ERR_TOO_LARGE, "a cluster has at most %d voters", VOTERS_MAX);
    if (!raft_witnesses_are_valid(&to.members))
        return refuse(plan, ERR_BAD_REQUEST,
                      "a cluster needs a voter with data, and has at most one witness");
    plan->to = to;
    return OK;
}

/* ---- requested changes */

static raft_id new_member_id(struct node *node)
{
    node->next_request++;
    /* Mix the seed, the counter and the time with the splitmix64 hash function. */
    uint64_t z = node->config.seed + node->next_request + node_now(node);
    z = (z ^ (z >> 30)) * 0xbf58476d1ce4e5b9u;
    z = (z ^ (z >> 27)) * 0x94d049bb133111ebu;
    z ^= z >> 31;
    return z != 0 ? z : 1;
}

bool plan_has_learner_at(const struct node *node, const char *raft_addr)
{
    const struct configuration *current = configs_current(node);
    for (uint32_t i = 0; i < current->members.n; i++)
        if (!current->members.at[i].voter && strcmp(current->raft_addr[i], raft_addr) == 0)
            return true;
    return false;
}

/* Handles the case that another member already has the new member's address.  `newcomer` is the new
 * member's index in the planned configuration.
 *
 * A learner that has lost its data directory joins again from the same address, with a new id.  So
 * if the other member is a learner that is down, it is removed.  The new member then inherits that
 * learner's settings: whether it stays a learner (`stays`), and which member it replaces
 * (`replaces`).  Any other conflict is an error. */
static enum err resolve_address_conflict(struct node *node, struct plan *plan,
                                         const struct member_change *change, uint32_t newcomer)
{
    struct configuration *c = &plan->to;
    for (uint32_t i = 0; i < c->members.n; i++) {
        raft_id id = c->members.at[i].id;
        if (i == newcomer || strcmp(c->raft_addr[i], change->raft_addr) != 0 ||
            (change->type == MEMBER_REPLACE && id == change->id))
            continue;
        if (c->members.at[i].voter)
            return refuse(plan, ERR_MEMBER_EXISTS,
                          "the raft address %.120s belongs to the voter %016" PRIx64 ": choose "
                          "another, or, if it has lost its data, take its place with "
                          "--replace=%016" PRIx64,
                          change->raft_addr, id, id);
        if (health_of(node, id) != HEALTH_DOWN)
            return refuse(plan, ERR_MEMBER_EXISTS,
                          "the raft address %.120s belongs to the learner %016" PRIx64 ", which "
                          "is alive",
                          change->raft_addr, id);
        c->stays[newcomer] = c->stays[newcomer] || c->stays[i];
        if (c->replaces[newcomer] == 0)
            c->replaces[newcomer] = c->replaces[i];
        plan_remove(c, id, REMOVAL_REPLACED);
        return OK;
    }
    return OK;
}

/* `change` is a request to join the cluster.  Returns the index, in the configuration `c`, of a
 * learner that was already added for the joiner, or -1 if there is none.  `replaces` is the id of
 * the member that the joiner is to replace; the search skips that member. */
static int find_learner_for_joiner(const struct node *node, const struct configuration *c,
                                   const struct member_change *change, raft_id replaces)
{
    for (uint32_t i = 0; change->incarnation != 0 && i < c->members.n; i++) {
        const struct raft_member *at = &c->members.at[i];
        if (at->voter || at->id == replaces || strcmp(c->raft_addr[i], change->raft_addr) != 0)
            continue;
        bool was_added_by_earlier_attempt = at->incarnation == change->incarnation;
        if (was_added_by_earlier_attempt)
            return (int)i;
        /* A learner that an operator added in advance has no incarnation, and has never
         * answered. */
        if (at->incarnation == 0 && progress_of(node, at->id).last_contact == 0)
            return (int)i;
    }
    return -1;
}

static void claim_learner(struct plan *plan, int i, const struct member_change *change,
                          raft_id replaces)
{
    struct configuration *c = &plan->to;
    plan->satisfied = c->members.at[i].incarnation != 0;
    c->members.at[i].incarnation = change->incarnation;
    c->members.at[i].witness = change->witness;
    c->stays[i] = c->stays[i] || change->stay_learner;
    if (replaces != 0)
        c->replaces[i] = replaces;
}

static enum err add(struct node *node, struct plan *plan, const struct member_change *change,
                    raft_id id, raft_id replaces)
{
    struct configuration *c = &plan->to;
    if (statemachine_was_removed(node->sm, id))
        return refuse(plan, ERR_BAD_REQUEST,
                      "the member %016" PRIx64 " was removed; start it with an empty data "
                      "directory",
                      id);
    if (!address_valid(slice_text(change->raft_addr)))
        return refuse(plan, ERR_BAD_REQUEST, "a new member needs a raft address, host:port");
    int existing = find_learner_for_joiner(node, c, change, replaces);
    if (existing >= 0) {
        claim_learner(plan, existing, change, replaces);
        return OK;
    }
    /* The new member needs a free slot even if it replaces a member, because the configuration
     * lists both until the replacement is complete. */
    if (c->members.n == MEMBERS_MAX)
        return refuse(plan, ERR_TOO_LARGE, "a cluster has at most %d members: remove one first",
                      MEMBERS_MAX);
    uint32_t i = c->members.n++;
    c->members.at[i] = (struct raft_member){ .id = id != 0 ? id : new_member_id(node),
                                             .witness = change->witness,
                                             .incarnation = change->incarnation };
    memcpy(c->raft_addr[i], change->raft_addr, sizeof c->raft_addr[i]);
    c->stays[i] = change->stay_learner;
    c->replaces[i] = replaces;
    return resolve_address_conflict(node, plan, change, i);
}

/* Answers a request that leaves nothing to change.  `satisfied` is true if the request has already
 * been carried out, for example by an earlier attempt.  Otherwise the request is refused, because
 * `id` is not a member. */
static enum err satisfied_if(struct plan *plan, bool satisfied, raft_id id)
{
    plan->satisfied = satisfied;
    return satisfied ? OK : refuse(plan, ERR_NO_MEMBER, "there is no member %016" PRIx64, id);
}

static enum err remove_member(struct node *node, struct plan *plan, raft_id id, enum removal cause)
{
    struct configuration *c = &plan->to;
    int i = configuration_slot(c, id);
    if (i < 0)
        return satisfied_if(
            plan, statemachine_was_removed(node->sm, id) || configs_is_recent_member(node, id), id);
    if (c->members.at[i].voter && !c->members.at[i].witness && configs_data_voters(c) == 1)
        return refuse(plan, ERR_QUORUM_AT_RISK,
                      "this is the last voter with data: stop it instead, or add another "
                      "one first");
    plan_remove(c, id, cause);
    return OK;
}

static enum err promote_on_request(struct node *node, struct plan *plan, int i, bool force)
{
    raft_id id = plan->to.members.at[i].id;
    /* Even `force` cannot promote a learner that has never answered. A voter that never votes could
     * leave the cluster without a majority for good. */
    if (progress_of(node, id).last_contact == 0)
        return refuse(
            plan, ERR_QUORUM_AT_RISK,
            "the learner at %.200s has not answered this leader: start it, then promote it",
            plan->to.raft_addr[i]);
    enum health health = health_of(node, id);
    if (!force && !is_promotable(node, id))
        return refuse(plan, ERR_QUORUM_AT_RISK, "the learner at %.200s is not ready to vote (%s)",
                      plan->to.raft_addr[i],
                      health_name(health > HEALTH_FULL ? health : HEALTH_FULL));
    return plan_promote(plan, id);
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
        return refuse(plan, ERR_BAD_REQUEST, "a member cannot replace itself");
    if (c->replaces[new] == change->id) {
        plan->satisfied = true; /* This replacement is already in progress. */
        return OK;
    }
    if (c->members.at[new].voter)
        return remove_member(node, plan, change->id, REMOVAL_REPLACED);
    c->replaces[new] = change->id;
    return promote_on_request(node, plan, new, change->force);
}

/* Returns a dead voter that conflicts with the member that `change` adds, or 0.  The two conflict
 * if both store data and have the same address, or if both are witnesses. */
static raft_id find_conflicting_dead_voter(const struct node *node,
                                           const struct member_change *change)
{
    struct dead_facts facts;
    plan_collect_dead_facts(node, &facts);
    for (uint32_t i = 0; i < facts.n && !change->stay_learner; i++) {
        const struct member_facts *at = &facts.at[i];
        bool has_same_address = strcmp(configs_current(node)->raft_addr[i], change->raft_addr) == 0;
        if (at->is_voter && dead_is_dead(&facts, at) && at->is_witness == change->witness &&
            (has_same_address || at->is_witness))
            return at->id;
    }
    return 0;
}

/* Adds a new member.  The new member replaces a dead voter if both store data and have the same
 * address, or if both are witnesses. */
static enum err add_or_replace_dead(struct node *node, struct plan *plan,
                                    const struct member_change *change)
{
    raft_id dead = find_conflicting_dead_voter(node, change);
    if (dead == 0)
        return add(node, plan, change, change->id, 0);
    struct member_change replacement = *change;
    replacement.type = MEMBER_REPLACE;
    replacement.id = dead;
    replacement.new_id = change->id;
    return replace(node, plan, &replacement);
}

static enum err plan_request(struct node *node, struct plan *plan,
                             const struct member_change *change)
{
    plan_init(node, plan);
    int i = configuration_slot(&plan->to, change->id);
    switch (change->type) {
    case MEMBER_ADD:
        plan->satisfied = change->id != 0 && i >= 0;
        return plan->satisfied ? OK : add_or_replace_dead(node, plan, change);
    case MEMBER_REMOVE:
        return remove_member(node, plan, change->id,
                             change->until_restart ? REMOVAL_UNTIL_RESTART : REMOVAL_REQUESTED);
    case MEMBER_REPLACE:
        return replace(node, plan, change);
    case MEMBER_PROMOTE:
        if (i < 0 || plan->to.members.at[i].voter)
            return satisfied_if(plan, i >= 0, change->id);
        return promote_on_request(node, plan, i, change->force);
    case MEMBER_MOVE:
        return refuse(plan, ERR_BAD_REQUEST,
                      "a member reports its own new address: start it with --raft-addr and "
                      "--join");
    case MEMBER_TRANSFER_LEADER:
    case MEMBER_FINALIZE:
        break;
    }
    return refuse(plan, ERR_BAD_REQUEST, "not a valid membership change");
}

/* Plans a membership change.
 *
 * A new witness first joins as a learner, and is promoted later.  That promotion may be impossible,
 * for example because the cluster already has a witness.  The learner would then wait forever.  So
 * this function also tries the promotion on a copy of the plan, and refuses the request if the
 * promotion fails. */
enum err plan_change(struct node *node, struct plan *plan, const struct member_change *change)
{
    static struct plan trial;
    enum err err = plan_request(node, plan, change);
    trial = *plan;
    for (uint32_t i = 0; err == OK && change->witness && i < plan->to.members.n; i++) {
        const struct raft_member *at = &plan->to.members.at[i];
        if (at->witness && plan_promote(&trial, at->id) == ERR_BAD_REQUEST)
            err = refuse(plan, ERR_BAD_REQUEST, "%s; --replace names the member that leaves",
                         trial.why);
    }
    return err;
}

/* ---- finalizing an upgrade
 *
 * Finalizing raises the cluster version to the highest version that all members support.
 *
 * No check can stop a member from going back to the old program a moment later. That is safe,
 * because the old program refuses to store entries of the new version (inbox.c). So the member
 * cannot lead once such an entry is committed, and the other members then refuse it
 * (peer_identity.c). */

enum err plan_finalize(struct node *node, struct plan *plan, uint64_t asked_ms,
                       bool *awaits_answers)
{
    static struct node_member members[MEMBERS_MAX];
    uint16_t current = configs_current(node)->members.version, lowest = UINT16_MAX, highest = 0;
    char outdated[CHANGE_WHY_MAX - 40] = "", text[ADDRESS_MAX + 40];
    uint32_t n = node_members(node, members);
    *awaits_answers = false;
    for (const struct node_member *at = members; at < members + n; at++) {
        const struct peer *peer = peers_find(node, at->id);
        uint16_t supported = peers_supported_version(node, at->id);
        /* The member may have restarted with another release since we last heard from it.  So trust
         * `supported` only if the member has sent a message after `asked_ms`. */
        bool has_answered = at->id == node->config.identity.id ||
                            (peer != NULL && peer->last_contact_ms > asked_ms);
        const char *name = at->name[0] != '\0' ? at->name : at->raft_addr;
        lowest = (uint16_t)min_u64(lowest, has_answered ? supported : 0);
        highest = (uint16_t)max_u64(highest, supported);
        if (!has_answered)
            *awaits_answers = true;
        if (has_answered)
            snprintf(text, sizeof text, "%s supports only %u", name, supported);
        else
            snprintf(text, sizeof text, "%s does not answer", name);
        if (!has_answered || supported <= current)
            text_append(outdated, sizeof outdated, ", ", text);
    }
    plan_init(node, plan);
    plan->satisfied = highest <= current;
    if (lowest > current)
        plan->to.members.version = lowest;
    if (lowest > current || plan->satisfied)
        return OK;
    return refuse(plan, ERR_MEMBER_OUTDATED, "the cluster version stays %u: %s", current, outdated);
}

/* ---- proposing */

/* A new membership change must wait until the previous change is applied, and not just committed.
 * The id of a removed member is recorded only when the removal is applied.  Before that, a new
 * change could add the same id again, which must never happen (pitfall B37 in
 * tests/raft/pitfalls.md). */
bool plan_can_propose(const struct node *node)
{
    bool committed;
    raft_index index;
    const struct raft_members *members = raft_members(node->raft, &index, &committed);
    return committed && !members->joint && statemachine_applied(node->sm) >= index;
}

enum raft_status plan_propose(struct node *node, const struct plan *plan)
{
    struct raft_event event = { .type = RAFT_CHANGE, .change.members = &plan->to.members };
    return core_handle(node, &event, &(struct source){ .configuration = &plan->to });
}

bool plan_transfer_if_leaving(struct node *node, const struct plan *plan)
{
    return configuration_slot(&plan->to, node->config.identity.id) < 0 &&
           leadership_yield(node, (struct yield){ YIELD_REMOVED, .voter_in = &plan->to }) != 0;
}
