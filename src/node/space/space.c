/* space.c - measures how much disk space the node's log and state can still use.
 *
 * After each measurement, the node works out how much it may still write to each of the two files,
 * grows the files ahead of need, and updates its report for the other members.
 *
 * Measuring takes system calls, so it is not done for every write.  It is done once a second, after
 * a flush of the state, after a file has grown, and after every 64 pages written to a file. */
#include <node/space/space.h>

#include <base/arithmetic.h>
#include <node/shared/modes.h>
#include <node/space/space_alarm.h>
#include <node/space/space_budget.h>
#include <node/space/space_decide.h>
#include <node/space/space_facts.h>
#include <node/space/space_measure.h>
#include <raft/raft.h>
#include <statemachine/statemachine.h>
#include <statemachine/statemachine_charges.h>
#include <statemachine/statemachine_compaction.h>
#include <storage/storage.h>
#include <wire/member_report.h>

enum {
    TICK_MS = 1000,
    /* If a flush has waited this long for disk space, the node counts as unable to apply
     * entries. */
    BLOCKED_FLUSH_MS = 1000,
    /* A node that has no disk space to apply entries asks for a snapshot after this time.  The node
     * does not ask at once, because it often recovers by itself. */
    STALL_BEFORE_SNAPSHOT_MS = 3000,
};

/* The node's record of the disk space that it has asked one store to allocate. */
struct allocator {
    struct store_demand demand;
    /* The last time at which a write that is waiting for disk space asked for
     * `demand.wanted_bytes`.  Unless a write asks again within TICK_MS, `wanted_bytes` is reset to
     * 0. */
    uint64_t wanted_ms;
    /* True if the last measurement of disk space led the node to ask this store to grow its file.
     * That measurement may now be outdated, so space_on_storage takes a new one. */
    bool is_allocating;
};

struct space {
    struct space_sample sample;
    struct space_alarm alarm;
    uint64_t next_tick_ms;

    struct allocator log_allocator;
    struct log_budget log_budget;
    /* The bytes reserved for new log entries since the node last measured its disk space. */
    uint64_t appended_bytes;

    struct allocator state_allocator;
    struct state_budget state_budget;
    /* The value of statemachine_account().charged when disk space was last measured.  That counter
     * minus this field is an upper bound on the space that writes have used since the
     * measurement. */
    uint64_t measured_charged;
    /* The value of `node->stats.flushes` when disk space was last measured. */
    uint64_t measured_flushes;

    /* While `modes.space_stalled` is set: the time at which the stall began. */
    uint64_t stalled_since_ms;
    /* The time of the last measurement at which no flush was blocked by a lack of disk space. */
    uint64_t unblocked_ms;
};

/* ---- measuring and allocating */

static void sample_log(struct node *node)
{
    struct space *space = node->space;
    struct space_sample *sample = &space->sample;
    struct allocator *allocator = &space->log_allocator;
    allocator->demand.recent_bytes += space->appended_bytes;
    space->appended_bytes = 0;

    struct log_facts facts = space_measure_log(node, &sample->log, allocator->demand);
    struct log_budget budget = space_budget_log(&facts);

    space->log_budget = budget;
    sample->report.entry_bytes = budget.entry_bytes;
    sample->log_free_bytes = budget.free_bytes;
    sample->is_log_short = budget.is_short;
    allocator->is_allocating = budget.allocate_bytes > 0;
    if (allocator->is_allocating)
        node->log->ops->allocate(node->log, budget.allocate_bytes);
}

static void sample_state(struct node *node)
{
    struct space *space = node->space;
    struct space_sample *sample = &space->sample;
    struct allocator *allocator = &space->state_allocator;
    uint64_t charged = statemachine_account(node->sm).charged;
    allocator->demand.recent_bytes += saturating_sub(charged, space->measured_charged);
    space->measured_charged = charged;
    space->measured_flushes = node->stats.flushes;

    struct state_facts facts = space_measure_state(node, &sample->state, allocator->demand);
    struct state_budget budget = space_budget_state(&facts);

    space->state_budget = budget;
    sample->report.charge_limit = budget.charge_limit;
    sample->report.free_bytes = budget.free_bytes;
    sample->report.wanted_bytes = allocator->demand.wanted_bytes;
    sample->reserve_bytes = budget.reserve_bytes;
    sample->granule_bytes = space_budget_granule(&facts.file);
    sample->is_tight = budget.is_tight;
    if (!facts.file.blocked)
        space->unblocked_ms = sample->at_ms;
    if (node->modes.installing) /* Do not grow the file if a snapshot will replace it. */
        return;
    allocator->is_allocating = budget.allocate_bytes > 0;
    if (allocator->is_allocating)
        node->state->ops->allocate(node->state, budget.allocate_bytes);
}

/* A witness reports unlimited space, so that it never lowers the free space that the leader
 * computes for a majority of the voters. */
static void sample_witness(struct space_sample *sample)
{
    sample->report = (struct space_report){ .charge_limit = INT64_MAX,
                                            .free_bytes = INT64_MAX,
                                            .entry_bytes = INT64_MAX };
    sample->state.space.disk_bytes = INT64_MAX;
}

const struct space_sample *space_sample_now(struct node *node)
{
    struct space *space = node->space;
    struct space_sample *sample = &space->sample;
    struct space_report before = sample->report;
    sample->at_ms = node_now(node);
    if (node_is_witness(node)) {
        sample_witness(sample);
        return sample;
    }
    sample_log(node);
    sample_state(node);
    if (node_is_out_of_space(node)) {
        /* Keep the leader from counting this node among those that have space for a write. */
        sample->report.free_bytes = 0;
        bool is_needed_for_majority = node->modes.logs_only;
        /* Also report no space for log entries.  But a node that the cluster needs for a majority
         * must keep storing entries, even if it cannot apply them, so that deletes can still commit
         * and free space. */
        if (!is_needed_for_majority)
            sample->report.entry_bytes = 0;
    }
    space_alarm_on_sample(&space->alarm, node, sample);
    if (space_decide_report(&sample->report, &before, sample->is_tight)) {
        sample->changes++;
        node_wake(node);
    }
    return sample;
}

void space_refresh(struct node *node)
{
    if (!node->space->sample.state.space.was_refused)
        space_sample_now(node);
}

const struct space_sample *space_last_sample(const struct node *node)
{
    return &node->space->sample;
}

/* Records that a write is waiting for `bytes` of disk space in the store that `allocator` manages.
 * If several writes are waiting, only the largest size is kept. */
static void want(struct node *node, struct allocator *allocator, uint64_t bytes)
{
    if (bytes < allocator->demand.wanted_bytes)
        return;
    allocator->wanted_ms = node_now(node);
    if (bytes == allocator->demand.wanted_bytes)
        return;
    allocator->demand.wanted_bytes = bytes;
    space_sample_now(node);
}

void space_want(struct node *node, uint64_t charge)
{
    struct space *space = node->space;
    want(node, &space->state_allocator, min_u64(charge, space->sample.state.map_bytes));
}

/* ---- the state */

uint64_t space_limit_work(const struct node *node, uint64_t work, uint64_t entry_bytes)
{
    const struct space *space = node->space;
    struct buffer_facts buffer = space_measure_buffer(node);
    uint64_t rows = space_budget_rows(&space->sample.state, space->state_budget.flushable_bytes,
                                      &buffer, entry_bytes);
    return min_u64(work, rows * WORK_ROW_MIN);
}

bool space_wants_flush(const struct node *node)
{
    const struct space_sample *sample = &node->space->sample;
    struct flush_facts facts = {
        .free_bytes = saturating_sub(sample->report.free_bytes, sample->report.wanted_bytes),
        .unflushed_charge = space_measure_unflushed_charge(node),
        .history_bytes = statemachine_history_bytes(node->sm),
        .has_unflushed_sweep = statemachine_swept(node->sm) > statemachine_durable_swept(node->sm),
        .is_tight = sample->is_tight,
        .is_log_short = sample->is_log_short,
        .is_buffer_full = node->apply_lacks_space || space_limit_work(node, 1, 0) == 0,
    };
    return space_decide_flush(&facts);
}

/* Returns true if a lack of disk space keeps the node from applying entries.
 *
 * While there are changes to flush, the flush may free space.  So the result is true only once the
 * flush itself has been blocked by a lack of space for BLOCKED_FLUSH_MS.  With nothing to flush,
 * the result is true as soon as an entry waits for space. */
static bool cannot_apply(const struct node *node)
{
    const struct space *space = node->space;
    if (statemachine_has_unflushed(node->sm) || statemachine_is_flushing(node->sm))
        return space->sample.at_ms > space->unblocked_ms + BLOCKED_FLUSH_MS;
    return node->apply_lacks_space;
}

static bool cannot_store(const struct node *node)
{
    bool lacks_committed_entries =
        node->role == RAFT_FOLLOWER && node->leader_commit > raft_last_index(node->raft);
    return node->space->log_budget.is_full && lacks_committed_entries;
}

/* A node that has no space to apply the log can catch up from a snapshot instead.  To make space
 * for the snapshot, the node may be able to delete its old state.
 *
 * No snapshot is needed if the shortage is caused by another process's LMDB read transaction.
 * (`pinned_by` is that process's pid.)  Waiting is enough then, because the pages become usable
 * when the transaction ends. */
bool space_needs_snapshot(const struct node *node)
{
    const struct space *space = node->space;
    return node->modes.space_stalled && space->alarm.pinned_by == 0 &&
           node_now(node) >= space->stalled_since_ms + STALL_BEFORE_SNAPSHOT_MS;
}

/* ---- the log */

static bool log_can_append(const struct space *space, uint64_t bytes)
{
    return space->appended_bytes + bytes <= space->log_budget.appendable_bytes;
}

bool space_reserve_for_log(struct node *node, uint64_t bytes)
{
    struct space *space = node->space;
    const struct store_space *file = &space->sample.log.space;
    /* The entries may leave most of their last page empty, so count one extra page. */
    bytes += file->page_bytes;
    /* `appended_bytes` estimates the space consumed since the last sample.  It ignores the pages
     * that LMDB copies in each commit, because their originals are normally reused.  An old read
     * transaction prevents that reuse (`pinned_bytes` > 0), so take a new sample before every
     * append in that case. */
    bool is_sample_outdated =
        space->appended_bytes >= space_budget_granule(file) || file->pinned_bytes > 0;
    if (is_sample_outdated || !log_can_append(space, bytes))
        space_sample_now(node);
    if (!log_can_append(space, bytes)) {
        want(node, &space->log_allocator, bytes);
        return false;
    }
    space->appended_bytes += bytes;
    return true;
}

/* Returns true if this follower has space for the entries.  Entries up to `node->commit` need no
 * space, because this node already has them.  No-op and configuration entries are not counted
 * either: they are small, the cluster cannot work without them, and the log keeps pages in reserve
 * for them. */
bool space_accepts_entries(struct node *node, const struct record *records,
                           const struct slice *bytes, uint32_t n)
{
    uint64_t size = 0;
    for (uint32_t i = 0; i < n; i++)
        if (records[i].kind == RAFT_DATA && records[i].index > node->commit)
            size += bytes[i].size;
    if (size == 0)
        return true;
    /* Refuse new entries while this node has no space to apply them.  The node may have to catch up
     * from a snapshot, and delete its state to make space for it.  That is safe only if the
     * snapshot covers every entry that the node has acknowledged (is_state_dispensable), so the log
     * must stop growing.
     *
     * In the mode `logs_only`, accept the entries anyway.  That mode means that the other voters
     * have no majority without this node. */
    if (node->modes.space_stalled && !node->modes.logs_only)
        return false;
    return space_reserve_for_log(node, size);
}

/* ---- events */

void space_start(struct node *node)
{
    if (node->space == NULL)
        node->space = node_alloc(node, sizeof *node->space);
    space_alarm_on_new_state(&node->space->alarm);
    node->space->measured_charged = statemachine_account(node->sm).charged;
    space_sample_now(node);
}

uint64_t space_deadline(const struct node *node)
{
    return node->space->next_tick_ms;
}

static void age_demand(struct allocator *allocator, uint64_t now_ms)
{
    allocator->demand.recent_bytes /= 2;
    if (now_ms >= allocator->wanted_ms + TICK_MS)
        allocator->demand.wanted_bytes = 0;
}

void space_run(struct node *node)
{
    struct space *space = node->space;
    uint64_t now_ms = node_now(node);
    bool is_tick = now_ms >= space->next_tick_ms;
    if (is_tick) {
        space->next_tick_ms = now_ms + TICK_MS;
        age_demand(&space->log_allocator, now_ms);
        age_demand(&space->state_allocator, now_ms);
        space_alarm_tick(&space->alarm, node, &space->sample);
    }
    bool is_stalled = !node->modes.installing && (cannot_apply(node) || cannot_store(node));
    bool has_stall_changed = is_stalled != node->modes.space_stalled;
    node->modes.space_stalled = is_stalled;
    if (has_stall_changed)
        space->stalled_since_ms = now_ms;
    bool has_charged_a_granule = statemachine_account(node->sm).charged >=
                                 space->measured_charged + space->sample.granule_bytes;
    if (is_tick || has_stall_changed || has_charged_a_granule)
        space_sample_now(node);
}

void space_on_storage(struct node *node)
{
    const struct space *space = node->space;
    bool may_have_grown =
        space->log_allocator.is_allocating || space->state_allocator.is_allocating;
    bool has_flushed = space->measured_flushes != node->stats.flushes;
    bool may_have_dropped_entries = space->sample.is_log_short;
    if (may_have_grown || has_flushed || may_have_dropped_entries)
        space_sample_now(node);
}

void space_on_applied(struct node *node, const struct command_result *result)
{
    space_alarm_on_applied(&node->space->alarm, node, result);
}

void space_note_refusal(struct node *node)
{
    space_alarm_on_refusal(&node->space->alarm, node, &node->space->sample);
}

void space_status(const struct node *node, struct node_status *out)
{
    space_alarm_status(&node->space->alarm, node, &node->space->sample, out);
}
