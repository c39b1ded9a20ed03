/* space_decide.c - the policies for a shortage of space.  space_decide_write is the main one.
 *
 * Safety depends on none of them.  The state machine enforces the charge limit when it applies an
 * entry (src/statemachine/charges.c).  The leader holds a write back only to keep an entry that
 * would be refused out of the log, and to give the write time to find space.
 *
 * For the same reason the leader need not know the overdrafts, the amounts by which the state
 * machine lets some small writes exceed the limit.  Such a write has an expected charge of 0, so it
 * is admitted, and the state machine decides.  If its overdraft is used up, the write returns here
 * with its real charge, and needs free space like any put. */
#include "space_decide.h"

#include <holdfast/arithmetic.h>
#include <holdfast/limits.h>

/* ---- writes */

enum {
    /* The alarm begins when less than one step of 64 pages is free.  While old versions can be
     * compacted instead, writes leave a *headroom* of two steps, so that mere overwrites never
     * raise the alarm. */
    HEADROOM_STEPS = 2,
    /* Members with equal disks differ a little at any moment.  A successor must have this much more
     * than the write needs, or the leadership would bounce between full members. */
    SUCCESSOR_EXTRA_STEPS = 8,
    /* A write waits at most this long for a compaction, so that a client of a full cluster gets a
     * refusal and not a timeout. */
    COMPACTION_WAIT_US = 1000 * 1000,
};

static uint64_t headroom(const struct leader_facts *leader)
{
    return HEADROOM_STEPS * leader->step_bytes;
}

static uint64_t successor_free_bytes(const struct leader_facts *leader, uint64_t needed_bytes)
{
    return needed_bytes + SUCCESSOR_EXTRA_STEPS * leader->step_bytes;
}

/* Returns true if the logs described by `space` can take the write's entry.  A put must leave
 * `step_bytes` of the log unused, so that a delete still fits afterwards. */
static bool fits_log(const struct leader_facts *leader, const struct write_facts *write,
                     const struct space_report *space)
{
    uint64_t left_for_deletes = write->charge > 0 ? leader->step_bytes : 0;
    return write->command_bytes + left_for_deletes < space->entry_bytes;
}

/* Returns true if the write may wait for a compaction to raise the free space to `bytes`.  A revert
 * may not, because it reads the very history that the compaction would drop. */
static bool compaction_may_help(const struct leader_facts *leader, const struct write_facts *write,
                                uint64_t bytes)
{
    bool may_wait = !write->is_revert && write->waited_us < COMPACTION_WAIT_US;
    uint64_t free_at_best = leader->quorum.with_leader.free_bytes + leader->old_bytes;
    return may_wait && leader->can_compact && bytes <= free_at_best;
}

/* Returns the free space that a majority must have for the write.  That is the most that the write
 * can add, plus a headroom that keeps the alarm off, as long as compacting the history could
 * provide it. */
static uint64_t needed_by(const struct leader_facts *leader, const struct write_facts *write)
{
    if (write->charge == 0)
        return 0;
    uint64_t with_headroom = write->charge + headroom(leader);
    bool leaves_headroom = leader->history_bytes >= headroom(leader) &&
                           compaction_may_help(leader, write, with_headroom);
    return leaves_headroom ? with_headroom : write->charge;
}

/* A write must fit two limits.  The logged limit is the one that the state machine will enforce.
 * The majority's current limit is newer, and may be lower.  Until a majority has reported to a new
 * leader, the logged limit alone decides. */
static bool is_promised_space(const struct leader_facts *leader, const struct write_facts *write)
{
    const struct space_quorum *quorum = &leader->quorum;
    const struct state_account *logged = &leader->logged;
    if (quorum->is_known && !fits_log(leader, write, &quorum->with_leader))
        return false;
    if (write->charge == 0)
        return true;
    if (logged->charge_limit == CHARGE_LIMIT_UNSET || logged->quota != leader->configured_quota)
        return false;
    uint64_t total_before = logged->charged + write->pending_charge;
    if (total_before + write->charge > logged->charge_limit)
        return false;
    return !quorum->is_known ||
           total_before + needed_by(leader, write) <= quorum->with_leader.charge_limit;
}

/* Returns true if another leader could do better, and sets *free_bytes to the space that this
 * successor must have. */
static bool successor_may_help(const struct leader_facts *leader, const struct write_facts *write,
                               uint64_t *free_bytes)
{
    const struct space_report *others = &leader->quorum.without_leader;
    /* A leader that cannot apply entries cannot even delete, so a full member does better. */
    if (leader->is_stalled) {
        *free_bytes = 0;
        return true;
    }
    /* If the leader's own log is the obstacle, a successor needs no more than the write does. */
    bool own_log_fits = fits_log(leader, write, &leader->own);
    *free_bytes = own_log_fits ? successor_free_bytes(leader, write->charge) : write->charge;
    return others->free_bytes >= *free_bytes && fits_log(leader, write, others);
}

struct write_decision space_decide_write(const struct leader_facts *leader,
                                         const struct write_facts *write)
{
    if (is_promised_space(leader, write))
        return (struct write_decision){ WRITE_ADMIT, 0 };

    const struct space_report *majority = &leader->quorum.with_leader;
    bool logs_fit = fits_log(leader, write, majority);
    uint64_t needed = needed_by(leader, write);
    uint64_t for_successor;
    if (!leader->quorum.is_known || (logs_fit && needed <= majority->free_bytes))
        return (struct write_decision){ WRITE_WAIT_FOR_LIMIT, needed };
    if (!write->handover_failed && successor_may_help(leader, write, &for_successor))
        return (struct write_decision){ WRITE_HAND_OVER, for_successor };
    if (logs_fit && compaction_may_help(leader, write, needed))
        return (struct write_decision){ WRITE_WAIT_FOR_COMPACTION, needed };
    if (logs_fit && majority->free_bytes >= COMMAND_SIZE_MAX)
        return (struct write_decision){ WRITE_REFUSE_TOO_LARGE, 0 };
    if (!logs_fit || write->is_revert)
        return (struct write_decision){ WRITE_REFUSE_FULL, 0 };
    /* The cap keeps one huge write from costing more history than an ordinary write could. */
    uint64_t for_retry = max_u64(headroom(leader), min_u64(write->charge, COMMAND_SIZE_MAX));
    return (struct write_decision){ WRITE_REFUSE_FULL, for_retry };
}

/* Each new limit on writes costs a log entry.  So small changes are ignored, and a higher limit is
 * logged only if a write waits, or if it would more than double what may still be written. */
bool space_decide_new_limit(const struct leader_facts *leader, bool has_waiter)
{
    const struct state_account *logged = &leader->logged;
    uint64_t promised = leader->quorum.with_leader.charge_limit;
    if (!leader->quorum.is_known)
        return false;
    if (logged->quota != leader->configured_quota)
        return true;
    if (promised <= logged->charge_limit)
        return logged->charge_limit - promised > leader->step_bytes;
    uint64_t gain = promised - logged->charge_limit;
    uint64_t still_chargeable = excess(logged->charge_limit, logged->charged);
    return has_waiter || gain > max_u64(leader->step_bytes, still_chargeable);
}

/* ---- the history */

struct compaction_need space_decide_need(const struct leader_facts *leader,
                                         struct compaction_need need, uint64_t compacted)
{
    const struct space_quorum *quorum = &leader->quorum;
    uint64_t data_bytes = leader->logged.data_bytes;

    /* To make space for the retry of a refused write, the history may be compacted up to the
     * revision of that refusal.  Later history is given up only for the small headroom that keeps
     * the alarm off. */
    if (compacted >= need.refused_revision)
        need.free_bytes = min_u64(need.free_bytes, headroom(leader));

    /* Deleted values stay in the history, and free no space until they are compacted.  If clients
     * of a full cluster have deleted enough to end the alarm, a compaction must follow. */
    if (data_bytes + headroom(leader) <= need.peak_data_bytes)
        need.free_bytes = max_u64(need.free_bytes, headroom(leader));
    bool is_full = quorum->with_leader.free_bytes < headroom(leader);
    need.peak_data_bytes = is_full ? max_u64(need.peak_data_bytes, data_bytes) : data_bytes;

    /* The shortage is over once any majority has the space, with this leader or without it. */
    uint64_t free_bytes =
        max_u64(quorum->with_leader.free_bytes, quorum->without_leader.free_bytes);
    if (need.free_bytes <= free_bytes)
        need.free_bytes = 0;
    return need;
}

bool space_decide_others_suffice(const struct leader_facts *leader, uint64_t needed_bytes)
{
    return leader->quorum.without_leader.free_bytes >= successor_free_bytes(leader, needed_bytes);
}

/* ---- flushes and reports */

enum {
    /* Until they are flushed, writes count with their worst-case size, and only the flush gives the
     * difference back.  So a node flushes once they count for more than an eighth of its free
     * space. */
    UNFLUSHED_DIVISOR = 8,
    /* The space of deleted old versions also returns only with a flush.  That is urgent once the
     * history is as large as a quarter of the free space. */
    HISTORY_DIVISOR = 4,
};

bool space_decide_flush(const struct flush_facts *facts)
{
    bool has_much_history = facts->history_bytes >= facts->free_bytes / HISTORY_DIVISOR;
    bool frees_history = facts->has_unflushed_sweep && (facts->is_tight || has_much_history);
    bool returns_charges = facts->unflushed_charge > facts->free_bytes / UNFLUSHED_DIVISOR;
    /* The log can drop an entry only after the entry's changes have been flushed. */
    return frees_history || returns_charges || facts->is_log_short || facts->is_buffer_full;
}

bool space_decide_report(const struct space_report *now, const struct space_report *before,
                         bool is_tight)
{
    /* The free space of the state and of the log changes all the time.  The exact figures matter
     * only when they are small enough to decide about a write. */
    bool is_log_tight = min_u64(now->entry_bytes, before->entry_bytes) < COMMAND_SIZE_MAX;
    bool state_matters = is_tight && now->free_bytes != before->free_bytes;
    bool log_matters = is_log_tight && now->entry_bytes != before->entry_bytes;
    return now->charge_limit != before->charge_limit || now->wanted_bytes > before->wanted_bytes ||
           state_matters || log_matters;
}

/* ---- outgoing snapshots */

enum {
    /* A snapshot may pin this much even on a full disk, so that a backup needs no free space. */
    PINNED_BYTES_ALLOWED = 1024 * 1024,
    /* Moving a snapshot to a temporary file pays off once its read transaction keeps free pages of
     * a quarter of its size from being reused. */
    SPOOL_DIVISOR = 4,
};

bool space_decide_spool(const struct snapshot_facts *facts)
{
    if (facts->held != HELD_STREAMED)
        return false;
    uint64_t allowance = max_u64(facts->size / SPOOL_DIVISOR, PINNED_BYTES_ALLOWED);
    bool pins_much = facts->pinned_bytes > facts->pinned_at_start_bytes + allowance;
    bool pins_more_than_is_free = facts->pinned_bytes > facts->free_bytes;
    return facts->is_file_replaced || facts->is_node_stalled || pins_much || pins_more_than_is_free;
}

/* A transfer is aborted if its snapshot holds more space than is left for writes, and waiting for
 * the receiver would do harm.  A temporary or replaced file does not grow, so it does harm only
 * once little space is left.  An open read transaction holds more pages with every flush. */
bool space_decide_abort_transfer(const struct snapshot_facts *facts)
{
    bool file_must_go = facts->is_receiver_stalled || facts->is_tight;
    switch (facts->held) {
    case HELD_STREAMED:
    case HELD_SPOOLING:
        return false; /* Moving the snapshot to a temporary file is tried first. */
    case HELD_COPY:
        return facts->size > facts->free_bytes && facts->is_receiver_stalled;
    case HELD_SPOOLED:
        return facts->size > facts->free_bytes && file_must_go;
    case HELD_STUCK:
        break;
    }
    if (facts->is_node_stalled)
        return true;
    if (facts->is_file_replaced)
        return facts->file_bytes > facts->free_bytes && file_must_go;
    bool pins_ever_more = facts->pinned_bytes > facts->pinned_at_start_bytes + PINNED_BYTES_ALLOWED;
    return facts->pinned_bytes > facts->free_bytes &&
           (facts->is_receiver_stalled || pins_ever_more);
}
