/* charge_limit.c - the charge limit is what the leader and a majority with it have promised.
 *
 * Applying enforces it, so nothing here affects safety.  The leader holds a write back only to keep
 * an entry that would be refused out of the log. */

#include "charge_limit.h"

#include "../membership/configs.h"
#include "../peers.h"
#include "leadership.h"
#include "member_health.h"
#include "space.h"

#include <holdfast/arithmetic.h>
#include <holdfast/limits.h>
#include <holdfast/statemachine.h>

enum {
    COMPACTION_WAIT_US = 1000 * 1000, /* a write waits this long for the history's space */
};

struct charge_limit {
    bool is_known;              /* a majority has reported */
    struct space_report quorum; /* what this node and a majority have */
    struct space_report others; /* what a majority without this node has */
    bool is_complete;           /* every voter has reported, or is down */
    uint64_t copies_free_bytes; /* see charge_limit_copies_free_bytes */
    uint32_t changes;           /* of this node's own report, when these were computed; */
    uint64_t valid_until_ms;    /* 0: a report has arrived since */

    uint64_t needed_bytes;     /* by refused writes; 0 once a majority has that much */
    uint64_t refused_revision; /* the latest at the last refusal */
    uint64_t peak_data_bytes;  /* since a majority last had the margin */

    /* In this iteration: */
    bool has_waiter;
    uint64_t waiting_bytes; /* needed by a write that waits for a compaction */
};

void charge_limit_start(struct node *node)
{
    node->charge_limit = memory_new(sizeof *node->charge_limit);
}

/* A write stores what it carries, or copies what is stored.  Files never shrink, so a faulty leader
 * must not make this node allocate far more. */
static uint64_t largest_charge(const struct node *node)
{
    return 16 * (COMMAND_SIZE_MAX + space_last_sample(node)->state.used_bytes +
                 statemachine_unsaved_bytes(node->sm));
}

void charge_limit_on_report(struct node *node, raft_id from, const struct frame *frame)
{
    node->charge_limit->valid_until_ms = 0;
    if (from == node->leader)
        space_want(node, min_u64(frame->report.space.wanted_bytes, largest_charge(node)));
    if (node->role == RAFT_LEADER)
        node_wake(node);
}

/* ---- combining the reports */

/* Inserts into `n` values in descending order. */
static void insert_sorted(uint64_t *values, uint32_t n, uint64_t value)
{
    for (; n > 0 && values[n - 1] < value; n--)
        values[n] = values[n - 1];
    values[n] = value;
}

/* A new leader may not have heard from the member yet. */
static bool is_down(const struct node *node, raft_id id)
{
    return health_of(node, id) == HEALTH_DOWN &&
           health_age_ms(node, id) >= raft_commit_timeout(node->raft);
}

static void combine_reports(struct node *node)
{
    struct charge_limit *c = node->charge_limit;
    const struct raft_members *members = &configs_current(node)->members;
    const struct space_report *own = &space_last_sample(node)->report;
    /* [i]: what i of the other voters have */
    uint64_t limit[MEMBERS_MAX + 1] = { UINT64_MAX }, free_bytes[MEMBERS_MAX + 1] = { UINT64_MAX },
                                 entry_bytes[MEMBERS_MAX + 1] = { UINT64_MAX };
    uint32_t n = 1, half = configs_voters(configs_current(node)) / 2;
    bool has_two_copies =
        configs_copies(configs_current(node)) == 2 && configs_voters(configs_current(node)) == 3;
    c->is_complete = true;
    c->copies_free_bytes = UINT64_MAX;
    for (uint32_t i = 0; i < members->n; i++) {
        const struct peer *peer = peers_find(node, members->at[i].id);
        if (peer == NULL || !members->at[i].voter)
            continue;
        if (node_now(node) >= peer->report_valid_until_ms) {
            c->is_complete = c->is_complete && is_down(node, peer->id);
            continue;
        }
        const struct space_report *report = &peer->report.space;
        if (has_two_copies && !peer->witness && health_of(node, peer->id) < HEALTH_BEHIND)
            c->copies_free_bytes = min_u64(own->free_bytes, report->free_bytes);
        insert_sorted(limit, n, report->charge_limit);
        insert_sorted(free_bytes, n, report->free_bytes);
        insert_sorted(entry_bytes, n++, report->entry_bytes);
    }
    c->is_known = n > half;
    c->quorum =
        (struct space_report){ .charge_limit = min_u64(own->charge_limit, limit[half]),
                               .free_bytes = min_u64(own->free_bytes, free_bytes[half]),
                               .entry_bytes = min_u64(own->entry_bytes, entry_bytes[half]) };
    c->others = (struct space_report){ .free_bytes = free_bytes[half + 1],
                                       .entry_bytes = entry_bytes[half + 1] };
}

struct blob *charge_limit_next_command(const struct node *node)
{
    const struct charge_limit *c = node->charge_limit;
    struct state_account logged = statemachine_account(node->sm);
    uint64_t step = space_last_sample(node)->step_bytes, limit = c->quorum.charge_limit;
    if (!c->is_known || statemachine_applied_term(node->sm) != node->term)
        return NULL;
    uint64_t growth = excess(limit, logged.charge_limit),
             left = excess(logged.charge_limit, logged.charged);
    bool is_due = excess(logged.charge_limit, limit) > step || logged.quota != node->config.quota ||
                  growth > (c->has_waiter ? 0 : max_u64(step, left));
    return is_due ? command_encode_limits(limit, node->config.quota) : NULL;
}

/* ---- writes */

/* Puts leave some log space free for deletes. */
static bool fits_log(const struct node *node, const struct space_report *report,
                     const struct op *op)
{
    uint64_t kept = op->write.charge > 0 ? space_last_sample(node)->step_bytes : 0;
    return op->write.command->size + kept < report->entry_bytes;
}

/* A revert reads the history, so that must not be compacted for it. */
static bool may_fit_after_compaction(const struct node *node, const struct op *op, uint64_t bytes)
{
    uint64_t stored =
        space_last_sample(node)->state.used_bytes + statemachine_unsaved_bytes(node->sm);
    uint64_t old_bytes = excess(stored, statemachine_account(node->sm).data_bytes);
    return !op->write.is_revert && node_now_us(node) < op->write.since_us + COMPACTION_WAIT_US &&
           statemachine_durable_swept(node->sm) < statemachine_revision(node->sm) &&
           bytes <= node->charge_limit->quorum.free_bytes + old_bytes;
}

/* The alarm begins with less than one step. */
static uint64_t margin_bytes(const struct node *node)
{
    return 2 * space_last_sample(node)->step_bytes;
}

/* While the history can shrink, a write leaves the margin, so that overwrites raise no alarm. */
static uint64_t needed_by(const struct node *node, const struct op *op)
{
    uint64_t with_margin = op->write.charge + margin_bytes(node);
    return op->write.charge > 0 && statemachine_history_bytes(node->sm) >= margin_bytes(node) &&
                   may_fit_after_compaction(node, op, with_margin)
               ? with_margin
               : op->write.charge;
}

bool charge_limit_admits(const struct node *node, const struct op *op, uint64_t pending)
{
    const struct charge_limit *c = node->charge_limit;
    struct state_account logged = statemachine_account(node->sm);
    uint64_t limit =
        c->is_known ? min_u64(logged.charge_limit, c->quorum.charge_limit) : logged.charge_limit;
    if (c->is_known && !fits_log(node, &c->quorum, op))
        return false;
    uint64_t left = excess(c->quorum.charge_limit, logged.charged + pending);
    if (c->is_known && left < op->write.charge + margin_bytes(node) && left < needed_by(node, op))
        return false;
    return op->write.charge == 0 ||
           (logged.charge_limit != CHARGE_LIMIT_UNSET && logged.quota == node->config.quota &&
            logged.charged + pending + op->write.charge <= limit);
}

/* Members with equal disks differ a little at any moment, so the others must have clearly more. */
static uint64_t successor_free_bytes(const struct node *node, uint64_t charge)
{
    return charge + 8 * space_last_sample(node)->step_bytes;
}

/* True while a transfer is in progress.  If its own log is the obstacle, even full members help. */
static bool yields_for(struct node *node, const struct op *op)
{
    const struct space_report *others = &node->charge_limit->others;
    struct yield yield = { .reason = YIELD_SPACE };
    if (!space_is_stalled(node)) {
        bool can_log = fits_log(node, &space_last_sample(node)->report, op);
        yield.free_bytes =
            can_log ? successor_free_bytes(node, op->write.charge) : op->write.charge;
        if (others->free_bytes < yield.free_bytes || !fits_log(node, others, op))
            return false;
    }
    return leadership_yield(node, yield) != 0;
}

bool charge_limit_request_space(struct node *node, const struct op *op)
{
    struct charge_limit *c = node->charge_limit;
    bool is_loggable = fits_log(node, &c->quorum, op);
    uint64_t needed = needed_by(node, op);
    bool is_free = !c->is_known || (is_loggable && needed <= c->quorum.free_bytes);
    if (!is_free && yields_for(node, op))
        return true;
    if (is_free || (is_loggable && may_fit_after_compaction(node, op, needed))) {
        c->has_waiter = true;
        c->waiting_bytes = is_free ? 0 : needed;
        space_want(node, needed);
        return true;
    }
    if (is_loggable && c->quorum.free_bytes >= COMMAND_SIZE_MAX) /* the write is just huge */
        return false;
    space_note_refusal(node);
    if (is_loggable && !op->write.is_revert) { /* its client will try again */
        needed = max_u64(margin_bytes(node), min_u64(op->write.charge, COMMAND_SIZE_MAX));
        c->needed_bytes = max_u64(c->needed_bytes, needed);
        c->refused_revision = statemachine_revision(node->sm);
    }
    return false;
}

/* ---- the history */

uint64_t charge_limit_lacking_bytes(const struct node *node)
{
    const struct charge_limit *c = node->charge_limit;
    uint64_t needed = max_u64(c->needed_bytes, c->waiting_bytes);
    if (!c->is_known || !c->is_complete || needed <= c->quorum.free_bytes)
        return 0;
    if (c->others.free_bytes >= successor_free_bytes(node, needed) &&
        leadership_has_successor(node))
        return 0; /* only this node is full */
    return needed - c->quorum.free_bytes;
}

uint64_t charge_limit_copies_free_bytes(const struct node *node)
{
    return node->charge_limit->is_known ? node->charge_limit->copies_free_bytes : UINT64_MAX;
}

/* A refused write may cost the history up to that moment; later history goes only while there is
 * no margin.  Deletes that would restore the margin cost it too: only a compaction frees their
 * space. */
static void update_need(struct node *node)
{
    struct charge_limit *c = node->charge_limit;
    uint64_t data = statemachine_account(node->sm).data_bytes, margin = margin_bytes(node);
    if (statemachine_compacted(node->sm) >= c->refused_revision)
        c->needed_bytes = min_u64(c->needed_bytes, margin);
    if (data + margin <= c->peak_data_bytes)
        c->needed_bytes = max_u64(c->needed_bytes, margin);
    c->peak_data_bytes = c->quorum.free_bytes >= margin ? data : max_u64(data, c->peak_data_bytes);
    if (c->needed_bytes <= max_u64(c->quorum.free_bytes, c->others.free_bytes))
        c->needed_bytes = 0;
}

void charge_limit_run(struct node *node)
{
    struct charge_limit *c = node->charge_limit;
    const struct space_sample *own = space_last_sample(node);
    if (node->role != RAFT_LEADER) {
        *c = (struct charge_limit){ 0 };
        return;
    }
    if (node_now(node) >= c->valid_until_ms || c->changes != own->changes) {
        c->valid_until_ms = node_now(node) + node->config.heartbeat_ms;
        c->changes = own->changes;
        combine_reports(node);
    }
    update_need(node);
    c->has_waiter = false;
    c->waiting_bytes = 0;
}
