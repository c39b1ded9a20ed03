/* space_decide.c - decides what to do when disk space is short.  The main function is
 * space_decide_write.
 *
 * Safety does not depend on these decisions.  Each write has a *charge*, the most that it can add
 * to the state's file.  The state machine itself enforces the limit on the total charge when it
 * applies an entry (src/statemachine/charges.c).  The leader holds a write back only to avoid
 * logging an entry that would be refused, and to allow time for space to be freed.
 *
 * The state machine lets some small writes exceed the limit by a certain amount, the *overdraft*.
 * The leader need not track overdrafts.  It expects a charge of 0 for such a write, admits it, and
 * lets the state machine decide.  If the overdraft is used up, the write comes back here with its
 * real charge, and needs free space like any put. */
#include "space_decide.h"

#include <holdfast/arithmetic.h>
#include <holdfast/limits.h>

/* ---- writes */

enum {
    /* The alarm `no_space` is raised when less than one step (64 pages) is free.  As long as
     * compacting old versions can free space, writes must leave this many steps free (the
     * *headroom*).  So overwriting existing keys never raises the alarm. */
    HEADROOM_STEPS = 2,
    /* A leader that lacks space for a write may hand over to a member that has more.  That member
     * must have this many steps (`step_bytes`) of free space beyond what the write needs.  Even
     * equal disks differ a little at any moment, so without this margin the leadership would bounce
     * between full members. */
    SUCCESSOR_EXTRA_STEPS = 8,
    /* A write that lacks disk space waits at most this long for a compaction to free some.  The
     * limit ensures that the client of a full cluster gets a refusal instead of a timeout. */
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

/* Returns true if the write's entry fits into the log space that `space` reports, for one member or
 * for a majority.  A write that adds data must leave `step_bytes` of the log unused, so that a
 * delete still fits afterwards. */
static bool fits_log(const struct leader_facts *leader, const struct write_facts *write,
                     const struct space_report *space)
{
    uint64_t left_for_deletes = write->charge > 0 ? leader->step_bytes : 0;
    return write->command_bytes + left_for_deletes < space->entry_bytes;
}

/* Returns true if the write may wait for a compaction to raise the free space to `bytes`.  A
 * revert, which restores keys to an earlier revision, never waits: it needs the history that the
 * compaction would drop. */
static bool compaction_may_help(const struct leader_facts *leader, const struct write_facts *write,
                                uint64_t bytes)
{
    bool may_wait = !write->is_revert && write->waited_us < COMPACTION_WAIT_US;
    uint64_t free_at_best = leader->quorum.with_leader.free_bytes + leader->old_bytes;
    return may_wait && leader->can_compact && bytes <= free_at_best;
}

/* Returns the free space that a majority must have for the write.  This is the most that the write
 * can add (write->charge).  If compacting the history could free enough, some headroom is added, so
 * that the write does not raise the alarm for low disk space. */
static uint64_t needed_by(const struct leader_facts *leader, const struct write_facts *write)
{
    if (write->charge == 0)
        return 0;
    uint64_t with_headroom = write->charge + headroom(leader);
    bool leaves_headroom = leader->history_bytes >= headroom(leader) &&
                           compaction_may_help(leader, write, with_headroom);
    return leaves_headroom ? with_headroom : write->charge;
}

/* Returns true if the write fits within two space limits.  The first limit is recorded in the log,
 * and the state machine will enforce it.  The second comes from the latest reports of a majority,
 * and may be lower.  A new leader checks only the first limit until a majority has reported. */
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

/* Returns true if handing the leadership to another member could solve the lack of space.  Sets
 * *free_bytes to the free space that the new leader must have. */
static bool successor_may_help(const struct leader_facts *leader, const struct write_facts *write,
                               uint64_t *free_bytes)
{
    const struct space_report *others = &leader->quorum.without_leader;
    /* This leader has no space to apply entries, so it cannot even serve deletes.  Any successor is
     * better, even one without free space. */
    if (leader->is_stalled) {
        *free_bytes = 0;
        return true;
    }
    /* If the write does not fit into the leader's own log, any successor with just enough space for
     * the write is an improvement. */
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
    /* Ask for a compaction that frees enough space for the client's retry.  Count at most
     * COMMAND_SIZE_MAX for the write, so that a huge write cannot make us discard more history than
     * an ordinary one. */
    uint64_t for_retry = max_u64(headroom(leader), min_u64(write->charge, COMMAND_SIZE_MAX));
    return (struct write_decision){ WRITE_REFUSE_FULL, for_retry };
}

/* The leader records in the log how much may still be written, and each change of that limit costs
 * a log entry.  So small changes are ignored.  A higher limit is logged only if a write is waiting
 * for space, or if it would more than double the remaining allowance. */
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

    /* A write that was refused for lack of space justifies compacting the history only up to the
     * revision at which it was refused.  Beyond that revision, compact only enough to free the
     * small headroom that keeps the cluster from counting as full. */
    if (compacted >= need.refused_revision)
        need.free_bytes = min_u64(need.free_bytes, headroom(leader));

    /* Deleted values stay in the history, and free no space until it is compacted.  So if the
     * cluster was full and clients have deleted enough data to end the space alarm, ask for a
     * compaction that frees the space. */
    if (data_bytes + headroom(leader) <= need.peak_data_bytes)
        need.free_bytes = max_u64(need.free_bytes, headroom(leader));
    bool is_full = quorum->with_leader.free_bytes < headroom(leader);
    need.peak_data_bytes = is_full ? max_u64(need.peak_data_bytes, data_bytes) : data_bytes;

    /* The need for disk space is met once any majority of the voters has that much free, whether or
     * not the majority includes this leader. */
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
    /* Until a write is flushed, its worst-case size is counted against the free space.  Only the
     * flush releases the excess.  So a node flushes once its unflushed writes count for more than
     * an eighth of its free space. */
    UNFLUSHED_DIVISOR = 8,
    /* Deleting old versions frees their space only at the next flush.  That flush is urgent once
     * the history is as large as a quarter of the free space. */
    HISTORY_DIVISOR = 4,
};

bool space_decide_flush(const struct flush_facts *facts)
{
    bool has_much_history = facts->history_bytes >= facts->free_bytes / HISTORY_DIVISOR;
    bool frees_history = facts->has_unflushed_sweep && (facts->is_tight || has_much_history);
    bool returns_charges = facts->unflushed_charge > facts->free_bytes / UNFLUSHED_DIVISOR;
    /* A flush also helps a log that is short of space, because the log can drop an entry only after
     * the entry's changes have been flushed. */
    return frees_history || returns_charges || facts->is_log_short || facts->is_buffer_full;
}

bool space_decide_report(const struct space_report *now, const struct space_report *before,
                         bool is_tight)
{
    /* The free space of the state and of the log changes all the time.  A change is worth reporting
     * at once only when so little is left that the exact figure may decide whether a write is
     * admitted. */
    bool is_log_tight = min_u64(now->entry_bytes, before->entry_bytes) < COMMAND_SIZE_MAX;
    bool state_matters = is_tight && now->free_bytes != before->free_bytes;
    bool log_matters = is_log_tight && now->entry_bytes != before->entry_bytes;
    return now->charge_limit != before->charge_limit || now->wanted_bytes > before->wanted_bytes ||
           state_matters || log_matters;
}

/* ---- outgoing snapshots */

enum {
    /* An outgoing snapshot's read transaction keeps LMDB from reusing freed pages.  It may hold
     * this many bytes of them even on a full disk, so that a backup needs no free space. */
    PINNED_BYTES_ALLOWED = 1024 * 1024,
    /* A snapshot's read transaction keeps LMDB from reusing freed pages.  Once those pages exceed
     * 1/SPOOL_DIVISOR of the snapshot's size, it pays to move the snapshot to a temporary file. */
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

/* Returns true if sending a snapshot must be aborted.  That is the case if the snapshot occupies
 * more disk space than is left for writes, and we cannot afford to wait for the receiver.  A
 * temporary file or a replaced state file does not grow, so we can wait until space is nearly gone.
 * An open read transaction is more urgent, because it keeps more pages from being reused with every
 * flush. */
bool space_decide_abort_transfer(const struct snapshot_facts *facts)
{
    bool file_must_go = facts->is_receiver_stalled || facts->is_tight;
    switch (facts->held) {
    case HELD_STREAMED:
    case HELD_SPOOLING:
        return false; /* Keep the snapshot: try to move it to a temporary file first. */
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
