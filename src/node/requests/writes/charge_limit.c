/* charge_limit.c - on the leader, limits writes to what a majority of the voters can store.
 *
 * This file collects the members' reports of free disk space.  It then admits, delays or refuses
 * each write, according to the policy in space_decide.c. */
#include <node/requests/writes/charge_limit.h>

#include <base/arithmetic.h>
#include <base/limits.h>
#include <node/health/leadership.h>
#include <node/health/member_health.h>
#include <node/shared/configs.h>
#include <node/shared/peers.h>
#include <node/space/space.h>
#include <node/space/space_budget.h>
#include <node/space/space_decide.h>
#include <node/space/space_quorum.h>
#include <node/space/space_sample.h>
#include <statemachine/statemachine.h>
#include <statemachine/statemachine_charges.h>
#include <statemachine/statemachine_compaction.h>
#include <wire/command/command.h>
#include <wire/configuration.h>
#include <wire/member_report.h>

/* All fields are zero on a node that is not the leader. */
struct charge_limit {
    struct space_quorum quorum;
    /* True if every voter has reported its disk space, or is known to be down. */
    bool has_all_reports;
    /* How many more bytes both data nodes can store, in a cluster of two data nodes and a witness.
     * Further writes would have a copy on only one node.  The value is UINT64_MAX in other
     * clusters. */
    uint64_t copies_free_bytes;
    /* The time at which `quorum`, `has_all_reports` and `copies_free_bytes` must be recomputed.  It
     * is reset to 0 when a member sends a new report of its disk space. */
    uint64_t valid_until_ms;
    /* The value of `space_sample.changes` when `quorum` was last computed.  That counter grows when
     * this node's own report of its disk space changes, and `quorum` must then be recomputed. */
    uint32_t local_report_changes;
    /* The log index of the configuration whose voters `quorum` describes. */
    raft_index configuration_index;

    struct compaction_need need;

    bool has_waiter; /* True if a write was made to wait for space in this loop iteration. */
    /* If a write is waiting for a compaction to free disk space, the number of free bytes that the
     * write needs.  Otherwise 0. */
    uint64_t waiter_bytes;
};

void charge_limit_start(struct node *node)
{
    node->charge_limit = node_alloc(node, sizeof *node->charge_limit);
}

/* ---- facts */

/* Returns the size of the state, in its file and in the write buffer. */
static uint64_t stored_bytes(const struct node *node)
{
    return space_last_sample(node)->state.used_bytes + statemachine_unsaved_bytes(node->sm);
}

/* Returns true if the member has been down for at least raft_commit_timeout.  HEALTH_DOWN alone
 * proves nothing, because a new leader regards every member as down until it hears from that
 * member. */
static bool is_down(const struct node *node, raft_id id)
{
    return health_of(node, id) == HEALTH_DOWN &&
           health_age_ms(node, id) >= raft_commit_timeout(node->raft);
}

static void combine_reports(struct node *node)
{
    struct charge_limit *limit = node->charge_limit;
    const struct configuration *current = configs_current(node);
    const struct space_report *own = &space_last_sample(node)->report;
    bool is_pair_with_witness = configs_data_voters(current) == 2 && configs_voters(current) == 3;
    struct space_report followers[MEMBERS_MAX];
    uint32_t n_followers = 0;
    limit->has_all_reports = true;
    limit->configuration_index = configs_last_index(node);
    limit->copies_free_bytes = UINT64_MAX;
    for (uint32_t i = 0; i < current->members.n; i++) {
        const struct raft_member *member = &current->members.at[i];
        const struct peer *peer = peers_find(node, member->id);
        if (peer == NULL || !member->voter)
            continue;
        if (node_now(node) >= peer->report_valid_until_ms) {
            if (!is_down(node, peer->id))
                limit->has_all_reports = false;
            continue;
        }
        if (is_pair_with_witness && !peer->witness && health_of(node, peer->id) < HEALTH_BEHIND)
            limit->copies_free_bytes = min_u64(own->free_bytes, peer->report.space.free_bytes);
        followers[n_followers] = peer->report.space;
        n_followers++;
    }
    limit->quorum = space_quorum_of(own, followers, n_followers, configs_voters(current));
}

static struct leader_facts leader_facts(const struct node *node)
{
    const struct space_sample *sample = space_last_sample(node);
    struct state_account logged = statemachine_account(node->sm);
    return (struct leader_facts){
        .quorum = node->charge_limit->quorum,
        .own = sample->report,
        .logged = logged,
        .configured_quota = node->config.quota,
        .granule_bytes = sample->granule_bytes,
        .history_bytes = statemachine_history_bytes(node->sm),
        .old_bytes = saturating_sub(stored_bytes(node), logged.data_bytes),
        .can_compact = statemachine_durable_swept(node->sm) < statemachine_revision(node->sm),
        .is_stalled = node->modes.space_stalled,
    };
}

static struct write_facts write_facts(const struct node *node, const struct op *op,
                                      uint64_t pending_charge)
{
    return (struct write_facts){ .command_bytes = op->write.command->size,
                                 .charge = op->write.charge,
                                 .pending_charge = pending_charge,
                                 .waited_us = saturating_sub(node_now_us(node), op->write.since_us),
                                 .is_revert = op->write.is_revert };
}

/* ---- writes */

bool charge_limit_admits(const struct node *node, const struct op *op, uint64_t pending_charge)
{
    struct leader_facts leader = leader_facts(node);
    struct write_facts write = write_facts(node, op, pending_charge);
    return space_decide_write(&leader, &write).verdict == WRITE_ADMIT;
}

static void await_space(struct node *node, struct write_decision decision)
{
    struct charge_limit *limit = node->charge_limit;
    limit->has_waiter = true;
    limit->waiter_bytes = decision.verdict == WRITE_WAIT_FOR_COMPACTION ? decision.bytes : 0;
    space_want(node, decision.bytes);
}

static void note_refusal(struct node *node, uint64_t bytes_for_retry)
{
    struct compaction_need *need = &node->charge_limit->need;
    space_note_refusal(node);
    if (bytes_for_retry == 0)
        return;
    need->free_bytes = max_u64(need->free_bytes, bytes_for_retry);
    need->refused_revision = statemachine_revision(node->sm);
}

enum space_outcome charge_limit_request_space(struct node *node, const struct op *op,
                                              uint64_t pending_charge)
{
    struct leader_facts leader = leader_facts(node);
    struct write_facts write = write_facts(node, op, pending_charge);
    struct write_decision decision = space_decide_write(&leader, &write);
    if (decision.verdict == WRITE_HAND_OVER) {
        struct yield yield = { .reason = YIELD_SPACE, .free_bytes = decision.bytes };
        write.handover_failed = leadership_yield(node, yield) == 0;
        decision = space_decide_write(&leader, &write);
    }
    switch (decision.verdict) {
    case WRITE_ADMIT:
        return SPACE_ADMITTED;
    case WRITE_HAND_OVER:
        return SPACE_AWAITED;
    case WRITE_WAIT_FOR_LIMIT:
    case WRITE_WAIT_FOR_COMPACTION:
        await_space(node, decision);
        return SPACE_AWAITED;
    case WRITE_REFUSE_FULL:
        note_refusal(node, decision.bytes);
        break;
    case WRITE_REFUSE_TOO_LARGE:
        break;
    }
    return SPACE_REFUSED;
}

struct blob *charge_limit_next_command(const struct node *node)
{
    /* The limit on disk usage is set by log entries, and is proposed again only if it differs
     * enough from the value in the applied state.  On a new leader, that value may be outdated,
     * because earlier entries are not applied yet.  So wait until an entry of this term has been
     * applied. */
    if (statemachine_applied_term(node->sm) != node->term)
        return NULL;
    struct leader_facts leader = leader_facts(node);
    if (!space_decide_new_limit(&leader, node->charge_limit->has_waiter))
        return NULL;
    return command_encode_limits(leader.quorum.with_leader.charge_limit, node->config.quota);
}

/* ---- the history */

static bool knows_space_of_all_voters(const struct node *node)
{
    const struct charge_limit *limit = node->charge_limit;
    return limit->quorum.is_known && limit->has_all_reports &&
           limit->configuration_index == configs_last_index(node);
}

uint64_t charge_limit_lacking_bytes(const struct node *node)
{
    const struct charge_limit *limit = node->charge_limit;
    uint64_t needed = max_u64(limit->need.free_bytes, limit->waiter_bytes);
    uint64_t lacking = saturating_sub(needed, limit->quorum.with_leader.free_bytes);
    /* A nonzero result makes the caller discard history, which cannot be undone.  So return 0 until
     * every live voter has reported its free space.  The missing reports may show that a majority
     * has `needed` bytes free after all. */
    if (lacking == 0 || !knows_space_of_all_voters(node))
        return 0;
    struct leader_facts leader = leader_facts(node);
    if (space_decide_others_suffice(&leader, needed) && leadership_has_successor(node))
        return 0;
    return lacking;
}

uint64_t charge_limit_copies_free_bytes(const struct node *node)
{
    const struct charge_limit *limit = node->charge_limit;
    return limit->quorum.is_known ? limit->copies_free_bytes : UINT64_MAX;
}

/* ---- events */

void charge_limit_on_report(struct node *node, raft_id from, const struct frame *frame)
{
    node->charge_limit->valid_until_ms = 0;
    if (from == node->leader) {
        /* The leader's report states how much disk space this node should preallocate.  Cap that
         * amount at what a real write could need.  Files never shrink, so an absurd amount from a
         * faulty leader would waste the space for good. */
        uint64_t plausible = space_budget_largest_charge(stored_bytes(node));
        space_want(node, min_u64(frame->report.space.wanted_bytes, plausible));
    }
    if (node->role == RAFT_LEADER)
        node_wake(node);
}

void charge_limit_run(struct node *node)
{
    struct charge_limit *limit = node->charge_limit;
    uint32_t local_report_changes = space_last_sample(node)->changes;
    if (node->role != RAFT_LEADER) {
        *limit = (struct charge_limit){ 0 };
        return;
    }
    if (node_now(node) >= limit->valid_until_ms ||
        limit->local_report_changes != local_report_changes ||
        limit->configuration_index != configs_last_index(node)) {
        limit->valid_until_ms = node_now(node) + node->config.heartbeat_ms;
        limit->local_report_changes = local_report_changes;
        combine_reports(node);
    }
    struct leader_facts leader = leader_facts(node);
    limit->need = space_decide_need(&leader, limit->need, statemachine_compacted(node->sm));
    limit->has_waiter = false;
    limit->waiter_bytes = 0;
}
