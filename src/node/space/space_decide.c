/* space_decide.c - decides what to do when disk space is short.  The main function,
 * space_decide_write, decides whether the leader should propose a write, delay it or refuse it.
 *
 * The state machine refuses a write that would take the total charge over a limit
 * (src/statemachine/charges.c).  So a wrong decision here cannot overfill that file.  Checking
 * early only keeps hopeless writes out of the Raft log, and allows time for space to be freed. */
#include <node/space/space_decide.h>

#include <base/arithmetic.h>
#include <base/limits.h>

/* ---- writes */

enum {
    /* The free space that a write should leave, as a multiple of `granule_bytes` (64 LMDB pages). A
     * write that would leave less waits for a compaction, if one could help.  Without this margin,
     * a workload that only overwrites keys would fill the disk with old versions, and raise the
     * alarm `no_space`. */
    HEADROOM_GRANULES = 2,
    /* A leader that lacks space for a write may hand the leadership to a member that has space for
     * the write plus a margin of this many times `granule_bytes`.
     *
     * Members with equally full disks report slightly different free space at any moment.  Without
     * the margin, they would keep passing the leadership back and forth. */
    SUCCESSOR_EXTRA_GRANULES = 8,
    /* A write that lacks disk space waits at most this long for a compaction to free some.  The
     * limit ensures that the client of a full cluster gets a refusal instead of a timeout. */
    COMPACTION_WAIT_US = 1000 * 1000,
};

static uint64_t headroom(const struct leader_facts *leader)
{
    return HEADROOM_GRANULES * leader->granule_bytes;
}

static uint64_t successor_free_bytes(const struct leader_facts *leader, uint64_t needed_bytes)
{
    return needed_bytes + SUCCESSOR_EXTRA_GRANULES * leader->granule_bytes;
}

static bool fits_log(const struct leader_facts *leader, const struct write_facts *write,
                     const struct space_report *space)
{
    /* A write that adds data must not fill the log, so that a delete still fits afterwards. */
    uint64_t left_for_deletes = write->charge > 0 ? leader->granule_bytes : 0;
    return write->command_bytes + left_for_deletes < space->entry_bytes;
}

/* Returns true if a compaction could provide the `bytes` of free space that the write needs, and
 * the write is allowed to wait for that.  A revert never waits: it needs the history that the
 * compaction would drop. */
static bool compaction_may_help(const struct leader_facts *leader, const struct write_facts *write,
                                uint64_t bytes)
{
    bool may_wait = !write->is_revert && write->waited_us < COMPACTION_WAIT_US;
    uint64_t free_at_best = leader->quorum.with_leader.free_bytes + leader->old_bytes;
    return may_wait && leader->can_compact && bytes <= free_at_best;
}

/* Returns the free space that a majority of the voters must have before the write is accepted. */
static uint64_t needed_by(const struct leader_facts *leader, const struct write_facts *write)
{
    if (write->charge == 0)
        return 0;
    uint64_t with_headroom = write->charge + headroom(leader);
    bool is_worth_compacting = leader->history_bytes >= headroom(leader);
    /* A write that used up the last free space would raise the alarm `no_space`.  So if a
     * compaction can help, make the write wait until there is space for the write plus a safety
     * margin (headroom). */
    if (is_worth_compacting && compaction_may_help(leader, write, with_headroom))
        return with_headroom;
    return write->charge;
}

/* Returns true if a majority of the voters is sure to have disk space for the write, both in the
 * Raft log and in the state's file. */
static bool has_guaranteed_space(const struct leader_facts *leader, const struct write_facts *write)
{
    const struct space_quorum *quorum = &leader->quorum;
    const struct state_account *logged = &leader->logged;
    if (quorum->is_known && !fits_log(leader, write, &quorum->with_leader))
        return false;
    /* A write that is not expected to add data, such as a delete, may proceed on a full disk. */
    if (write->charge == 0)
        return true;
    if (logged->charge_limit == CHARGE_LIMIT_UNSET || logged->quota != leader->configured_quota)
        return false;
    uint64_t total_before = logged->charged + write->pending_charge;
    /* The state machine would refuse a write that takes the total of the charges above
     * `charge_limit`. */
    if (total_before + write->charge > logged->charge_limit)
        return false;
    /* The voters may have less disk space now than when `logged->charge_limit` was computed.  So
     * also check the limit that follows from their latest reports of disk space, if a majority has
     * reported. */
    return !quorum->is_known ||
           total_before + needed_by(leader, write) <= quorum->with_leader.charge_limit;
}

/* Returns true if handing the leadership to another member could solve the lack of space.  Sets
 * *free_bytes to the free space that the new leader must have. */
static bool successor_may_help(const struct leader_facts *leader, const struct write_facts *write,
                               uint64_t *free_bytes)
{
    const struct space_report *others = &leader->quorum.without_leader;
    /* A stalled leader has no space to apply its next committed entry, so it cannot reach any later
     * entry, not even a delete.  A member that has managed to apply that entry can still apply
     * deletes, because they use reserved space.  So require no free space of the successor. */
    if (leader->is_stalled) {
        *free_bytes = 0;
        return true;
    }
    if (fits_log(leader, write, &leader->own)) {
        /* The successor must have clearly more free space than the write needs.  Otherwise the
         * leadership could bounce between nearly full members. */
        *free_bytes = successor_free_bytes(leader, write->charge);
    } else {
        /* This leader cannot even append the write to its log, and would have to refuse it.  So
         * accept a successor with barely enough space. */
        *free_bytes = write->charge;
    }
    return others->free_bytes >= *free_bytes && fits_log(leader, write, others);
}

struct write_decision space_decide_write(const struct leader_facts *leader,
                                         const struct write_facts *write)
{
    if (has_guaranteed_space(leader, write))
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
    /* Refuse the write.  So that the client's retry can succeed, the leader then discards old
     * versions of keys until `for_retry` bytes are free.  The cap keeps one huge write from costing
     * too many old versions.  The minimum, headroom(), is the usual margin of free space. */
    uint64_t for_retry = min_u64(write->charge, COMMAND_SIZE_MAX);
    for_retry = max_u64(for_retry, headroom(leader));
    return (struct write_decision){ WRITE_REFUSE_FULL, for_retry };
}

bool space_decide_new_limit(const struct leader_facts *leader, bool has_waiter)
{
    const struct state_account *logged = &leader->logged;
    uint64_t new_limit = leader->quorum.with_leader.charge_limit;
    if (!leader->quorum.is_known)
        return false;
    if (logged->quota != leader->configured_quota)
        return true;
    /* The limit follows the free disk space, which changes all the time.  To save log entries,
     * ignore a small fall. */
    if (new_limit <= logged->charge_limit)
        return logged->charge_limit - new_limit > leader->granule_bytes;
    if (has_waiter)
        return true;
    /* No write is waiting for the higher limit, so only a large rise is worth a log entry. */
    uint64_t rise = new_limit - logged->charge_limit;
    uint64_t space_left = saturating_sub(logged->charge_limit, logged->charged);
    return rise > leader->granule_bytes && rise > space_left;
}

/* ---- the history */

struct compaction_need space_decide_need(const struct leader_facts *leader,
                                         struct compaction_need need, uint64_t compacted)
{
    const struct space_quorum *quorum = &leader->quorum;
    uint64_t data_bytes = leader->logged.data_bytes;

    /* When the leader refuses a write, it may raise the target, `need.free_bytes`, to make space
     * for a retry.  But the disks may never have that much free space, and the leader would then
     * keep discarding new history in vain.  So once all revisions up to the refusal are compacted,
     * cap the target at the usual margin of free space, headroom(). */
    bool is_compacted_up_to_refusal = compacted >= need.refused_revision;
    if (is_compacted_up_to_refusal)
        need.free_bytes = min_u64(need.free_bytes, headroom(leader));

    uint64_t min_deleted_bytes = headroom(leader);
    bool has_deleted_enough = data_bytes + min_deleted_bytes <= need.peak_data_bytes;
    /* Clients have deleted data if `data_bytes` is well below its peak.  The deleted values stay on
     * disk until the history is compacted.  So raise the free space that compaction aims for to the
     * usual margin, headroom().  If that much is already free, the last check below undoes this. */
    if (has_deleted_enough)
        need.free_bytes = max_u64(need.free_bytes, headroom(leader));
    bool is_full = quorum->with_leader.free_bytes < headroom(leader);
    need.peak_data_bytes = is_full ? max_u64(need.peak_data_bytes, data_bytes) : data_bytes;

    /* Stop compacting once a majority of the voters has `need.free_bytes` free.  A majority without
     * this leader will do, because the leadership can move to a voter that has the space. */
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
    /* Until a write is flushed, the node reserves disk space for the write's worst-case size.  The
     * real size is usually smaller, so a flush releases part of the reserved space.  The node
     * therefore flushes once the reserved space exceeds an eighth of its free space. */
    UNFLUSHED_DIVISOR = 8,
    /* The history counts as large once its size reaches a quarter of the free disk space. */
    HISTORY_DIVISOR = 4,
};

bool space_decide_flush(const struct flush_facts *facts)
{
    bool has_much_history = facts->history_bytes >= facts->free_bytes / HISTORY_DIVISOR;
    bool is_worth_reclaiming = facts->is_tight || has_much_history;
    /* A sweep frees disk space only once the deletions are flushed from the write buffer to the
     * file.  So flush now if that space is worth reclaiming. */
    bool frees_history = facts->has_unflushed_sweep && is_worth_reclaiming;
    bool releases_reserved_space = facts->unflushed_charge > facts->free_bytes / UNFLUSHED_DIVISOR;
    /* A flush also helps a log that is short of space, because the log can drop an entry only after
     * the entry's changes have been flushed. */
    return frees_history || releases_reserved_space || facts->is_log_short || facts->is_buffer_full;
}

bool space_decide_report(const struct space_report *now, const struct space_report *before,
                         bool is_tight)
{
    /* A change in free space is worth an immediate report only if the state or the log is nearly
     * full.  The exact figure may then decide whether the leader admits a write. */
    bool is_log_tight = min_u64(now->entry_bytes, before->entry_bytes) < COMMAND_SIZE_MAX;
    bool state_matters = is_tight && now->free_bytes != before->free_bytes;
    bool log_matters = is_log_tight && now->entry_bytes != before->entry_bytes;
    return now->charge_limit != before->charge_limit || now->wanted_bytes > before->wanted_bytes ||
           state_matters || log_matters;
}

/* ---- outgoing snapshots */

enum {
    /* An outgoing snapshot or backup has a read transaction, which pins freed pages.  Even on a
     * full disk, the node tolerates this many more pinned bytes than at the transfer's start, so
     * that a full node can still be backed up.  A transfer whose receiver has stalled gets no such
     * allowance. */
    PINNED_BYTES_ALLOWED = 1024 * 1024,
    /* Once the pinned pages have grown by more than a quarter of the snapshot's size, it pays to
     * copy the snapshot to a temporary file and end its read transaction. */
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

/* Returns true if a snapshot transfer must be aborted, in order to end its LMDB read transaction
 * and free the disk space that the transaction holds.  Aborting is the last resort: call only after
 * an attempt to move the snapshot into a temporary file has failed. */
static bool must_abort_read_txn(const struct snapshot_facts *facts)
{
    if (facts->is_node_stalled)
        return true;
    if (facts->is_file_replaced) {
        /* The state file has been replaced, but the old file stays on disk until this transfer
         * ends.  Abort only if the old file is larger than the remaining free space, and either the
         * receiver has stalled or this node is running out of space (`is_tight`). */
        bool is_old_file_large = facts->file_bytes > facts->free_bytes;
        return is_old_file_large && (facts->is_receiver_stalled || facts->is_tight);
    }
    bool pins_ever_more = facts->pinned_bytes > facts->pinned_at_start_bytes + PINNED_BYTES_ALLOWED;
    return facts->pinned_bytes > facts->free_bytes &&
           (facts->is_receiver_stalled || pins_ever_more);
}

bool space_decide_abort_transfer(const struct snapshot_facts *facts)
{
    bool exceeds_free_space = facts->size > facts->free_bytes;
    switch (facts->held) {
    case HELD_STREAMED:
    case HELD_SPOOLING:
        /* Do not abort the transfer yet.  The snapshot can still be copied to a temporary file (or,
         * in HELD_SPOOLING, is being copied).  The transfer then reads that file, and the read
         * transaction can end. */
        return false;
    case HELD_COPY:
        return exceeds_free_space && facts->is_receiver_stalled;
    case HELD_SPOOLED:
        return exceeds_free_space && (facts->is_receiver_stalled || facts->is_tight);
    case HELD_STUCK:
        break;
    }
    return must_abort_read_txn(facts);
}
