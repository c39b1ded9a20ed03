/* window.c - the window is what the leader and a majority with it have promised.
 *
 * Applying enforces it, so nothing here affects safety.  The leader holds a write back only to keep
 * an entry that would be refused out of the log. */
#include "window.h"

#include "../membership/configs.h"
#include "../peers.h"
#include "../replication/raft_core.h"
#include "space.h"

#include <inttypes.h>

enum {
    REPORT_VALID_MS = 3000,
    COMPACTION_WAIT_US = 1000 * 1000, /* a write waits this long for the history's space */
};

struct window {
    bool is_known;              /* a majority has reported */
    struct space_report quorum; /* what this node and a majority have */
    struct space_report others; /* what a majority without this node has */
    raft_id successor;          /* the other voter with the most space; 0: all are stalled */
    uint64_t least_free_bytes;
    uint32_t changes;        /* of this node's own report, when these were computed; */
    uint64_t valid_until_ms; /* 0: a report has arrived since */

    bool has_waiter, needs_compaction; /* in this iteration */
    bool must_transfer;
    uint64_t transfer_ms; /* when leadership was last handed over; 0: never */
};

void window_start(struct node *node)
{
    node->window = memory_new(sizeof *node->window);
}

/* A write stores what it carries, or copies what is stored.  Files never shrink, so a faulty leader
 * must not make this node allocate far more. */
static uint64_t largest_charge(const struct node *node)
{
    return 16 * (COMMAND_SIZE_MAX + space_last_sample(node)->state.used_bytes +
                 statemachine_unsaved_bytes(node->sm));
}

void window_on_report(struct node *node, raft_id from, const struct frame *frame)
{
    struct peer *peer = peers_find(node, from);
    peer->space.report = frame->report.space;
    peer->space.valid_until_ms =
        node_now(node) + max_u64(REPORT_VALID_MS, raft_commit_timeout(node->raft));
    node->window->valid_until_ms = 0;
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

static void combine_reports(struct node *node)
{
    struct window *w = node->window;
    const struct raft_members *members = &configs_current(node)->members;
    const struct space_report *own = &space_last_sample(node)->report;
    /* [i]: what i of the other voters have */
    uint64_t window[MEMBERS_MAX + 1] = { UINT64_MAX }, free_bytes[MEMBERS_MAX + 1] = { UINT64_MAX },
                                  entry_bytes[MEMBERS_MAX + 1] = { UINT64_MAX };
    uint32_t n = 1, half = configs_voters(configs_current(node)) / 2;
    w->least_free_bytes = own->free_bytes;
    w->successor = 0;
    for (uint32_t i = 0; i < members->n; i++) {
        const struct peer *peer = peers_find(node, members->at[i].id);
        if (peer == NULL || node_now(node) >= peer->space.valid_until_ms)
            continue;
        const struct space_report *report = &peer->space.report;
        w->least_free_bytes = min_u64(w->least_free_bytes, report->free_bytes);
        if (!members->at[i].voter)
            continue;
        if (report->free_bytes >= free_bytes[1] && report->entry_bytes > 0)
            w->successor = peer->id;
        insert_sorted(window, n, report->window);
        insert_sorted(free_bytes, n, report->free_bytes);
        insert_sorted(entry_bytes, n++, report->entry_bytes);
    }
    w->is_known = n > half;
    w->quorum =
        (struct space_report) { .window = min_u64(own->window, window[half]),
                                .free_bytes = min_u64(own->free_bytes, free_bytes[half]),
                                .entry_bytes = min_u64(own->entry_bytes, entry_bytes[half]) };
    w->others = (struct space_report) { .free_bytes = free_bytes[half + 1],
                                        .entry_bytes = entry_bytes[half + 1] };
}

struct blob *window_next_command(const struct node *node)
{
    const struct window *w = node->window;
    struct state_account logged = statemachine_account(node->sm);
    uint64_t step = space_last_sample(node)->step_bytes, window = w->quorum.window;
    if (!w->is_known || statemachine_applied_term(node->sm) != node->term)
        return NULL;
    uint64_t growth = excess(window, logged.window), left = excess(logged.window, logged.charged);
    bool is_due = excess(logged.window, window) > step || logged.quota != node->config.quota ||
                  growth > (w->has_waiter ? 0 : max_u64(step, left));
    return is_due ? command_encode_window(window, node->config.quota) : NULL;
}

/* ---- writes */

/* Puts leave some log space free for deletes. */
static bool fits_log(const struct node *node, const struct space_report *report,
                     const struct op *op)
{
    uint64_t kept = op->write.charge > 0 ? space_last_sample(node)->step_bytes : 0;
    return op->write.command->size + kept < report->entry_bytes;
}

bool window_admits(const struct node *node, const struct op *op, uint64_t pending)
{
    const struct window *w = node->window;
    struct state_account logged = statemachine_account(node->sm);
    uint64_t window = w->is_known ? min_u64(logged.window, w->quorum.window) : logged.window;
    if (w->is_known && !fits_log(node, &w->quorum, op))
        return false;
    return op->write.charge == 0 ||
           (logged.window != WINDOW_UNSET && logged.quota == node->config.quota &&
            logged.charged + pending + op->write.charge <= window);
}

/* A revert reads the history, so that must not be compacted for it. */
static bool may_fit_after_compaction(const struct node *node, const struct op *op)
{
    uint64_t stored =
        space_last_sample(node)->state.used_bytes + statemachine_unsaved_bytes(node->sm);
    uint64_t old_bytes = excess(stored, statemachine_account(node->sm).data_bytes);
    return !op->write.is_revert && node_now_us(node) < op->write.since_us + COMPACTION_WAIT_US &&
           statemachine_durable_swept(node->sm) < statemachine_revision(node->sm) &&
           op->write.charge <= node->window->quorum.free_bytes + old_bytes;
}

/* True while a transfer is in progress.  Members with equal disks differ a little at any moment,
 * so the others must have clearly more. */
static bool try_transfer(struct node *node, uint64_t charge)
{
    struct window *w = node->window;
    uint64_t since_ms = node_now(node) - w->transfer_ms,
             timeout_ms = raft_commit_timeout(node->raft);
    uint64_t margin = 8 * space_last_sample(node)->step_bytes;
    if (w->transfer_ms != 0 && since_ms < 10 * timeout_ms)
        return since_ms < timeout_ms;
    w->must_transfer |= w->others.free_bytes > charge + margin && !node->stopping;
    if (w->must_transfer)
        node_wake(node);
    return w->must_transfer;
}

bool window_request_space(struct node *node, const struct op *op)
{
    struct window *w = node->window;
    bool is_loggable = fits_log(node, &w->quorum, op);
    bool is_free = !w->is_known || (is_loggable && op->write.charge <= w->quorum.free_bytes);
    if (is_free || (is_loggable && may_fit_after_compaction(node, op))) {
        w->has_waiter = true;
        w->needs_compaction = !is_free;
        space_want(node, op->write.charge);
        return true;
    }
    if (space_is_stalled(node)
            ? w->successor != 0
            : fits_log(node, &w->others, op) && try_transfer(node, op->write.charge))
        return true;
    if (!is_loggable || w->quorum.free_bytes < COMMAND_SIZE_MAX) /* else the write is just huge */
        space_note_refusal(node);
    return false;
}

uint64_t window_history_limit(const struct node *node)
{
    const struct window *w = node->window;
    if (!w->is_known)
        return UINT64_MAX;
    return w->needs_compaction ? 0
                               : excess(w->least_free_bytes, space_last_sample(node)->step_bytes);
}

void window_run(struct node *node)
{
    struct window *w = node->window;
    const struct space_sample *own = space_last_sample(node);
    if (node->role != RAFT_LEADER) {
        *w = (struct window) { .transfer_ms = w->transfer_ms };
        return;
    }
    if (node_now(node) >= w->valid_until_ms || w->changes != own->changes) {
        w->valid_until_ms = node_now(node) + node->config.heartbeat_ms;
        w->changes = own->changes;
        combine_reports(node);
    }
    /* A stalled leader cannot even delete, so a full member does better. */
    w->must_transfer |=
        space_is_stalled(node) && node_now(node) > w->transfer_ms + raft_commit_timeout(node->raft);
    if (w->must_transfer && w->successor != 0) {
        log_warn("out of disk space, handing over leadership", "to=%016" PRIx64, w->successor);
        w->transfer_ms = node_now(node);
        core_transfer_leadership(node, w->successor);
    }
    w->must_transfer = w->has_waiter = w->needs_compaction = false;
}
