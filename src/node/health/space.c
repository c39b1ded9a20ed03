/* space.c - measures the two stores, and keeps blocks allocated ahead of their writes.
 *
 * A node promises only blocks that its files own, so no other program can take them.  The state's
 * file is divided like this:
 *
 *     | in use | pinned | reserve | prepaid deletes | charged, not flushed | ahead |  disk ...
 *                                                   |<---- the charge limit ----->|
 *                                                   |<-------------- free ----------------->| */
#include "space.h"

#include "../modes.h"
#include "../replication/log_writer.h"
#include "../replication/outbox.h"

#include <holdfast/arithmetic.h>
#include <holdfast/err.h>
#include <holdfast/limits.h>
#include <holdfast/log.h>
#include <holdfast/raft.h>
#include <holdfast/shortage.h>
#include <holdfast/statemachine.h>

#include <inttypes.h>

enum {
    CHECK_MS = 1000,
    WARN_MS = 10 * 60 * 1000,
    HOLD_MS = 3000, /* an alarm outlasts its cause, and a stall precedes a snapshot, by this */
    LOG_LEAVES_BYTES = DISK_RESERVE_BYTES / 4, /* of the disk; the state leaves more */
    /* In pages: */
    STEP_PAGES = 64,
    LOG_RESERVE_PAGES = 256, /* for votes, changes of the members, and dropping entries */
    AHEAD_PAGES_MIN = 512,
    AHEAD_PAGES_MAX = 16 * 1024,
    LOW_PART = 5, /* with less than a fifth left, the operator is warned */
};

/* A store's demand for space. */
struct demand {
    uint64_t recent_bytes;    /* written lately; halved each second */
    uint64_t wanted_bytes;    /* by a write that waits */
    uint64_t wanted_ms;       /* when that was last confirmed */
    uint64_t requested_bytes; /* an allocation is in flight; 0: none is */
};

struct space {
    struct space_sample sample;
    struct space_report announced; /* when `changes` was last counted */
    struct demand log, state;
    uint64_t decay_ms;
    uint64_t charged, flushes; /* at the last measurement */
    uint64_t log_taken_bytes;  /* since then */
    uint64_t log_left_bytes;   /* allocated for entries then */
    bool is_log_full;          /* then, even without its old entries */
    uint64_t flushable_bytes;  /* that the state can get */
    uint64_t stalled_ms;       /* since when; 0: it is not stalled */
    uint64_t unblocked_ms;     /* the last time that no flush was blocked */
    uint64_t alarm_until_ms;
    uint64_t warn_ms[2]; /* of the next warning about the disk, and about the quota */
    uint64_t low_ms;     /* when space was last found low; 0: the end of that has been logged */
    bool alarm, quotas_differ;
    long pinned_by;                       /* the process that is the cause of the alarm, or 0 */
    uint64_t refused_data, refused_quota; /* when the quota last refused a write; else 0 */
};

/* ---- one store */

static uint64_t pages(const struct store_space *store, uint64_t n)
{
    return n * store->page_bytes;
}

/* What it could still allocate, leaving `kept` bytes of the disk. */
static uint64_t growable(const struct store_space *store, uint64_t kept)
{
    return min_u64(excess(store->limit_bytes, store->allocated_bytes),
                   excess(store->disk_bytes, kept));
}

/* Sets demand->requested_bytes.  Files never shrink, so a nearly full disk is taken in small steps:
 * the other store, or another node, may need it more. */
static bool plan_allocation(struct demand *demand, const struct store_space *store, uint64_t needed,
                            uint64_t kept)
{
    uint64_t ahead = min_u64(demand->recent_bytes, growable(store, DISK_RESERVE_BYTES) / 16);
    ahead = min_u64(pages(store, AHEAD_PAGES_MIN) + ahead, pages(store, AHEAD_PAGES_MAX));
    bool is_due = store->allocated_bytes < needed + ahead / 2 && growable(store, kept) > 0;
    demand->requested_bytes =
        is_due ? min_u64(needed + ahead, store->allocated_bytes + growable(store, kept)) : 0;
    return is_due;
}

/* ---- measuring */

static void measure_log(struct node *node)
{
    struct space *space = node->space;
    struct space_sample *sample = &space->sample;
    const struct store_space *log = &sample->log.space;
    node->log->ops->stats(node->log, &sample->log);
    uint64_t reserve = pages(log, LOG_RESERVE_PAGES), used = sample->log.used_bytes;
    uint64_t entries = used + log_writer_bytes_behind(node, node->durable);
    uint64_t needed = reserve + entries + space->log.wanted_bytes + APPEND_BYTES_MAX;
    uint64_t capacity = log->allocated_bytes + growable(log, DISK_RESERVE_BYTES);
    space->log.recent_bytes += space->log_taken_bytes;
    space->log_taken_bytes = 0;
    space->log_left_bytes = excess(log->allocated_bytes, reserve + entries + log->pinned_bytes);
    sample->log_free_bytes = excess(capacity, used);
    sample->is_log_short = needed + capacity / 8 > capacity;
    /* Old entries make way for new ones, unless a reader pins them. */
    sample->report.entry_bytes = excess(
        log->allocated_bytes + growable(log, LOG_LEAVES_BYTES),
        reserve + (log->pinned_bytes > 0 ? log->pinned_bytes + used : pages(log, STEP_PAGES)));
    space->is_log_full = sample->report.entry_bytes < pages(log, STEP_PAGES);
    if (plan_allocation(&space->log, log, needed + log->pinned_bytes, LOG_LEAVES_BYTES))
        node->log->ops->allocate(node->log, space->log.requested_bytes);
}

static void measure_state(struct node *node)
{
    struct space *space = node->space;
    struct space_sample *sample = &space->sample;
    const struct store_space *state = &sample->state.space;
    struct state_account account = statemachine_account(node->sm);
    uint64_t used = sample->state.used_bytes;
    node->state->ops->stats(node->state, &sample->state);
    if (statemachine_sealed(node->sm)) /* the account does not have that flush yet */
        sample->state.used_bytes =
            state->copies_on_write ? min_u64(used, sample->state.used_bytes) : used;
    uint64_t taken = sample->state.used_bytes + state->pinned_bytes;
    sample->reserve_bytes = pages(state, STATE_RESERVE_PAGES) + account.durable.prepaid +
                            account.durable.result_reserve;
    uint64_t bound = taken + sample->reserve_bytes;
    uint64_t capacity = state->allocated_bytes + growable(state, DISK_RESERVE_BYTES);
    space->state.recent_bytes += excess(account.charged, space->charged);
    space->charged = account.charged;
    space->flushes = node->stats.flushes;
    space->flushable_bytes =
        excess(state->allocated_bytes + growable(state, DISK_RESERVE_BYTES / 2), taken);
    sample->report.charge_limit = excess(account.durable.charged + state->allocated_bytes, bound);
    sample->report.free_bytes = excess(capacity, bound);
    if (state->copies_on_write) { /* a snapshot may pin the ballast, so puts must fit without it */
        uint64_t left = excess(min_u64(state->disk_bytes, INT64_MAX), DISK_RESERVE_BYTES / 2);
        sample->report.charge_limit =
            min_u64(sample->report.charge_limit, account.durable.charged + left);
        sample->report.free_bytes = min_u64(sample->report.free_bytes, left);
    }
    sample->report.wanted_bytes = space->state.wanted_bytes;
    sample->step_bytes = pages(state, STEP_PAGES);
    sample->is_tight = sample->report.free_bytes < pages(state, AHEAD_PAGES_MAX);

    struct buffer_usage open, sealed;
    statemachine_buffer_usage(node->sm, &open, &sealed);
    /* A refused program knows only what it needed so far, so the next attempt gets twice that. */
    uint64_t needed = bound + excess(account.charged, account.durable.charged) +
                      buffer_rewritten_bytes(&open, &sample->state) + 2 * space->state.wanted_bytes;
    if (!node->modes.installing &&
        plan_allocation(&space->state, state, needed, DISK_RESERVE_BYTES))
        node->state->ops->allocate(node->state, space->state.requested_bytes);
}

static void update_alarm(struct node *node)
{
    struct space *space = node->space;
    const struct space_sample *sample = &space->sample;
    const struct store_space *log = &sample->log.space, *state = &sample->state.space;
    if (min_u64(sample->report.free_bytes, sample->report.entry_bytes) < sample->step_bytes)
        space->alarm_until_ms = node_now(node) + HOLD_MS;
    bool alarm = node_now(node) < space->alarm_until_ms;
    long pid = !alarm                                            ? 0
               : log->pinned_bytes > sample->report.entry_bytes  ? log->pinned_by
               : state->pinned_bytes > sample->report.free_bytes ? state->pinned_by
                                                                 : 0;
    if (pid != 0 && pid != space->pinned_by)
        log_error("a process reading the data directory is pinning free pages; writes are "
                  "refused until it exits or finishes its read",
                  "pid=%ld pinned=%" PRIu64 " todo=\"kill -9 %ld\"", pid,
                  log->pinned_bytes + state->pinned_bytes, pid);
    else if (alarm && !space->alarm)
        log_error("this node or a majority is out of space",
                  "free=%" PRIu64 " disk_free=%" PRIu64 " see=\"holdfast doctor\"",
                  sample->report.free_bytes, state->disk_bytes);
    else if (!alarm && space->alarm)
        log_info("storage space is available again", "free=%" PRIu64, sample->report.free_bytes);
    space->alarm = alarm;
    space->pinned_by = pid;
}

const struct space_sample *space_sample_now(struct node *node)
{
    struct space *space = node->space;
    struct space_sample *sample = &space->sample;
    const struct space_report *now = &sample->report, *last = &space->announced;
    sample->at_ms = node_now(node);
    if (node_is_witness(node)) { /* its files do not grow */
        sample->report = (struct space_report){ INT64_MAX, INT64_MAX, INT64_MAX, 0 };
        sample->state.space.disk_bytes = INT64_MAX;
        return sample;
    }
    measure_log(node);
    measure_state(node);
    if (!sample->state.space.blocked)
        space->unblocked_ms = sample->at_ms;
    if (node_is_out_of_space(node))
        sample->report.free_bytes = 0;
    if (node_is_out_of_space(node) && !node->modes.logs_only)
        sample->report.entry_bytes = 0;
    update_alarm(node);
    if (now->charge_limit != last->charge_limit || now->wanted_bytes > last->wanted_bytes ||
        (sample->is_tight && now->free_bytes != last->free_bytes) ||
        (min_u64(now->entry_bytes, last->entry_bytes) < COMMAND_SIZE_MAX &&
         now->entry_bytes != last->entry_bytes)) {
        sample->changes++;
        node_wake(node);
    }
    space->announced = *now;
    return sample;
}

/* After a refusal, only the next allocation can show that the free blocks are usable. */
void space_refresh(struct node *node)
{
    if (node->space->sample.state.space.disk_bytes > 0)
        space_sample_now(node);
}

const struct space_sample *space_last_sample(const struct node *node)
{
    return &node->space->sample;
}

static void want(struct node *node, struct demand *demand, uint64_t bytes)
{
    if (bytes < demand->wanted_bytes)
        return;
    demand->wanted_ms = node_now(node);
    if (bytes == demand->wanted_bytes)
        return;
    demand->wanted_bytes = bytes;
    space_sample_now(node);
}

void space_want(struct node *node, uint64_t charge)
{
    want(node, &node->space->state, min_u64(charge, node->space->sample.state.map_bytes));
}

void space_note_refusal(struct node *node)
{
    node->space->alarm_until_ms = node_now(node) + HOLD_MS;
    update_alarm(node);
}

/* ---- the state */

/* The most that its flush takes.  A page that is rewritten may split in two. */
static uint64_t flush_bound(const struct state_stats *state, const struct buffer_usage *buffer)
{
    return buffer->charge +
           min_u64(pages(&state->space, STATE_ROW_REWRITE_PAGES * buffer->segments),
                   2 * state->used_bytes);
}

/* A unit of work cannot be divided, so part of the reserve stays.  A sweep gets more of the
 * reserve than an entry, because it frees space. */
uint64_t space_limit_work(const struct node *node, uint64_t work, uint64_t entry_bytes)
{
    const struct state_stats *state = &node->space->sample.state;
    struct state_account account = statemachine_account(node->sm);
    struct buffer_usage open, sealed;
    statemachine_buffer_usage(node->sm, &open, &sealed);
    uint64_t taken = flush_bound(state, &open) + flush_bound(state, &sealed) +
                     min_u64(entry_bytes, excess(account.charge_limit, account.charged)) +
                     pages(&state->space, STATE_RESERVE_PAGES) / (entry_bytes > 0 ? 2u : 4u);
    uint64_t rows =
        excess(node->space->flushable_bytes, taken) / pages(&state->space, STATE_ROW_REWRITE_PAGES);
    return min_u64(work, rows * WORK_ROW_MIN);
}

bool space_wants_flush(const struct node *node)
{
    const struct space_sample *sample = &node->space->sample;
    struct state_account account = statemachine_account(node->sm);
    uint64_t unflushed = excess(account.charged, account.durable.charged);
    uint64_t free_bytes = excess(sample->report.free_bytes, sample->report.wanted_bytes);
    bool frees = statemachine_swept(node->sm) > statemachine_durable_swept(node->sm) &&
                 (sample->is_tight || free_bytes / 4 <= statemachine_history_bytes(node->sm));
    return frees || unflushed > free_bytes / 8 || sample->is_log_short || node->apply_waits ||
           space_limit_work(node, 1, 0) == 0;
}

bool space_is_stalled(const struct node *node)
{
    return node->space->stalled_ms != 0;
}

bool space_needs_snapshot(const struct node *node)
{
    return space_is_stalled(node) && node_now(node) >= node->space->stalled_ms + HOLD_MS &&
           node->space->pinned_by == 0;
}

/* ---- the log */

bool space_take_for_log(struct node *node, uint64_t bytes)
{
    struct space *space = node->space;
    const struct store_space *log = &space->sample.log.space;
    bytes += log->page_bytes;
    if (space->log_taken_bytes >= pages(log, STEP_PAGES) || log->pinned_bytes > 0 ||
        space->log_taken_bytes + bytes > space->log_left_bytes)
        space_sample_now(node);
    if (space->log_taken_bytes + bytes > space->log_left_bytes) {
        want(node, &space->log, bytes);
        return false;
    }
    space->log_taken_bytes += bytes;
    return true;
}

/* A new leader's first entry and changes of the members are small, and needed for all else.  A
 * stalled node takes no other entries, because a snapshot must be ahead of its log. */
bool space_accepts_entries(struct node *node, const struct record *records,
                           const struct slice *bytes, uint32_t n)
{
    uint64_t size = 0;
    for (uint32_t i = 0; i < n; i++)
        if (records[i].kind == RAFT_DATA && records[i].index > node->commit)
            size += bytes[i].size;
    bool is_willing = node->modes.logs_only || !space_is_stalled(node);
    return size == 0 || (is_willing && space_take_for_log(node, size));
}

/* ---- events */

void space_start(struct node *node)
{
    if (node->space == NULL)
        node->space = memory_new(sizeof *node->space);
    node->space->refused_quota = 0;
    node->space->charged = statemachine_account(node->sm).charged;
    space_sample_now(node);
}

uint64_t space_deadline(const struct node *node)
{
    return node->space->decay_ms;
}

static void decay(struct demand *demand, uint64_t now_ms)
{
    demand->recent_bytes /= 2;
    if (now_ms >= demand->wanted_ms + CHECK_MS)
        demand->wanted_bytes = 0;
}

static void warn_if_low(struct node *node)
{
    struct node_status status;
    space_status(node, &status);
    struct space *space = node->space;
    uint64_t *warn_ms = &space->warn_ms[status.near_quota];
    if (status.space_low) {
        space->low_ms = node_now(node);
    } else if (space->low_ms != 0 && node_now(node) >= space->low_ms + HOLD_MS) {
        log_info("space is no longer low", "data=%" PRIu64 " free=%" PRIu64 " quota=%" PRIu64,
                 status.data_bytes, status.free_bytes, status.quota);
        space->low_ms = space->warn_ms[0] = space->warn_ms[1] = 0;
    }
    if (!status.space_low || node_now(node) < *warn_ms)
        return;
    *warn_ms = node_now(node) + WARN_MS;
    log_warn("space is running low",
             "cause=%s data=%" PRIu64 " free=%" PRIu64 " quota=%" PRIu64 " see=\"holdfast doctor\"",
             status.near_quota ? "quota" : "disk", status.data_bytes, status.free_bytes,
             status.quota);
}

static void warn_if_quotas_differ(struct node *node)
{
    struct state_account logged = statemachine_account(node->sm);
    bool knows_leaders_quota = logged.charge_limit != CHARGE_LIMIT_UNSET &&
                               statemachine_applied_term(node->sm) == node->term;
    if (!knows_leaders_quota)
        return;
    bool differ = logged.quota != node->config.quota && node->role != RAFT_LEADER;
    if (differ && !node->space->quotas_differ)
        log_warn("this node's --quota differs from the leader's, and applies once it leads",
                 "quota=%" PRIu64 " leader_quota=%" PRIu64, node->config.quota, logged.quota);
    else if (!differ && node->space->quotas_differ)
        log_info("this node's --quota no longer differs from the leader's", "quota=%" PRIu64,
                 node->config.quota);
    node->space->quotas_differ = differ;
}

void space_run(struct node *node)
{
    struct space *space = node->space;
    uint64_t now_ms = node_now(node);
    bool is_due = now_ms >= space->decay_ms, was_stalled = space_is_stalled(node);
    bool can_flush = statemachine_unsaved(node->sm) || statemachine_sealed(node->sm);
    bool cannot_apply =
        can_flush ? space->sample.at_ms > space->unblocked_ms + CHECK_MS : node->apply_waits;
    bool cannot_store = space->is_log_full && node->role == RAFT_FOLLOWER &&
                        node->leader_commit > raft_last_index(node->raft);
    bool is_stalled = !node->modes.installing && (cannot_apply || cannot_store);
    if (is_due) {
        space->decay_ms = now_ms + CHECK_MS;
        decay(&space->log, now_ms);
        decay(&space->state, now_ms);
        warn_if_low(node);
        warn_if_quotas_differ(node);
    }
    if (is_stalled != was_stalled)
        space->stalled_ms = is_stalled ? now_ms : 0;
    if (is_due || is_stalled != was_stalled ||
        statemachine_account(node->sm).charged >= space->charged + space->sample.step_bytes)
        space_sample_now(node);
}

void space_on_storage(struct node *node)
{
    const struct space *space = node->space;
    if (space->log.requested_bytes > 0 || space->state.requested_bytes > 0 ||
        space->flushes != node->stats.flushes || space->sample.is_log_short)
        space_sample_now(node);
}

static bool is_near_quota(const struct state_account *account)
{
    return account->quota > 0 && account->data_bytes > account->quota - account->quota / LOW_PART;
}

/* The data rarely meets the quota exactly.  So it counts as used up from a refusal until there is
 * less data or another quota. */
void space_on_applied(struct node *node, const struct command_result *result)
{
    struct space *space = node->space;
    if (result->err != ERR_NO_SPACE && space->refused_quota == 0)
        return;
    struct state_account account = statemachine_account(node->sm);
    if (result->err == ERR_NO_SPACE && result->needed_bytes == 0 && is_near_quota(&account)) {
        if (space->refused_quota == 0)
            log_error("the quota is used up, writes are refused",
                      "quota=%" PRIu64 " data=%" PRIu64 " see=\"holdfast usage\"", account.quota,
                      account.data_bytes);
        space->refused_data = min_u64(account.data_bytes, account.quota);
        space->refused_quota = account.quota;
    } else if (account.data_bytes < space->refused_data || account.quota != space->refused_quota) {
        if (space->refused_quota != 0)
            log_info("the quota is no longer used up", "quota=%" PRIu64 " data=%" PRIu64,
                     account.quota, account.data_bytes);
        space->refused_data = space->refused_quota = 0;
    }
}

void space_status(const struct node *node, struct node_status *out)
{
    const struct space *space = node->space;
    const struct log_stats *log = &space->sample.log;
    const struct state_stats *state = &space->sample.state;
    struct state_account account = statemachine_account(node->sm);
    out->data_bytes = account.data_bytes;
    out->history_bytes = statemachine_history_bytes(node->sm);
    out->reusable_bytes =
        excess(state->space.allocated_bytes, state->used_bytes + state->space.pinned_bytes);
    out->free_bytes =
        excess(space->sample.report.free_bytes, excess(account.charged, account.durable.charged));
    out->file_bytes = log->space.file_bytes + state->space.file_bytes;
    out->unused_bytes = excess(out->file_bytes, log->used_bytes + state->used_bytes);
    out->quota = account.charge_limit != CHARGE_LIMIT_UNSET ? account.quota : node->config.quota;
    out->at_quota = space->refused_quota > 0 || (out->quota > 0 && out->data_bytes >= out->quota);
    out->no_space = space->alarm || out->at_quota;
    uint64_t low_bytes = (out->data_bytes + account.durable.prepaid) / (LOW_PART - 1);
    bool is_disk_low = space->sample.report.free_bytes < max_u64(low_bytes, DISK_RESERVE_BYTES) ||
                       state->space.disk_bytes < LOG_LEAVES_BYTES; /* another program took it */
    out->space_low = is_disk_low || is_near_quota(&account);
    out->near_quota = is_near_quota(&account) &&
                      excess(out->quota, out->data_bytes) <= space->sample.report.free_bytes;
    out->pinned_by = space->pinned_by;
    if (space->alarm || is_disk_low)
        out->shortage =
            state->space.shortage != SHORTAGE_BLOCKS ? state->space.shortage : log->space.shortage;
}
