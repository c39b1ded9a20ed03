/* space_decide.h - the third step of space management (docs/internals/SPACE.md): pure functions
 * that turn the figures of the budget into decisions.  The callers carry the decisions out.
 *
 * A *charge* is the most that a write can add to the state's file.  The *charge limit* is the total
 * of all charges up to which the members have promised space.  A *step* is 64 pages. */
#ifndef NODE_SPACE_SPACE_DECIDE_H
#define NODE_SPACE_SPACE_DECIDE_H

#include "space_quorum.h"

#include <holdfast/member_report.h>
#include <holdfast/statemachine_charges.h>

#include <stdbool.h>
#include <stdint.h>

/* ---- on the leader: what happens to a write */

struct leader_facts {
    struct space_quorum quorum;
    struct space_report own;     /* The leader's report of its own space. */
    struct state_account logged; /* The totals and limits after the last applied entry. */
    uint64_t configured_quota;   /* The leader's --quota, which may not be in the log yet. */
    uint64_t step_bytes;
    uint64_t history_bytes; /* The size of the changes since the last compaction. */
    /* The most that compacting the history could free: all stored bytes that are not live data. */
    uint64_t old_bytes;
    bool can_compact; /* False if the state's file holds no old version of any key. */
    bool is_stalled;  /* True if the leader has no space to apply committed entries. */
};

struct write_facts {
    uint64_t command_bytes;
    /* The most that the write is expected to add to the state's file; 0 if it may be a delete. */
    uint64_t charge;
    /* The sum of `charge` over the writes that are admitted but not yet applied. */
    uint64_t pending_charge;
    uint64_t waited_us; /* The time since the write arrived, or was last proposed. */
    bool is_revert;
    bool handover_failed; /* True if the leader has just found no member to take over. */
};

/* The first verdict whose condition holds is the one that applies. */
enum write_verdict {
    /* A majority has allocated space for the write, so the leader proposes it. */
    WRITE_ADMIT,
    /* A majority has the space on its disks, or has not reported yet.  The write waits while the
     * members allocate blocks, and the leader logs that more may be written. */
    WRITE_WAIT_FOR_LIMIT,
    /* Only the leader lacks space, so it transfers the leadership while the write waits. */
    WRITE_HAND_OVER,
    /* Compacting the history may free enough, and the write waits up to a second for that. */
    WRITE_WAIT_FOR_COMPACTION,
    /* The write is refused, but any ordinary write would still fit, so no alarm is raised. */
    WRITE_REFUSE_TOO_LARGE,
    /* The write is refused, and the leader raises the alarm `no_space`. */
    WRITE_REFUSE_FULL,
};

struct write_decision {
    enum write_verdict verdict;
    /* The meaning depends on the verdict:
     *   WRITE_WAIT_FOR_*    the free space that a majority needs for the write
     *   WRITE_HAND_OVER     the free space that the next leader must have
     *   WRITE_REFUSE_FULL   the free space that a compaction should make for the client's retry;
     *                       0 if a compaction would not help */
    uint64_t bytes;
};

struct write_decision space_decide_write(const struct leader_facts *leader,
                                         const struct write_facts *write);

/* Returns true if the leader should write a log entry with its quota, and with how much a majority
 * can store now.  `has_waiter` is true if a write is waiting for space. */
bool space_decide_new_limit(const struct leader_facts *leader, bool has_waiter);

/* ---- on the leader: when the history of old versions is compacted early, to make space */

/* What the leader remembers of a shortage.  A zeroed struct means that there is no shortage. */
struct compaction_need {
    uint64_t free_bytes;       /* The free space that a majority should get; 0 once it has that. */
    uint64_t refused_revision; /* The revision at which a write was last refused for space. */
    uint64_t peak_data_bytes;  /* The largest size of the live data since the majority is full. */
};

/* Returns `need` brought up to date.  `compacted` is the current compaction revision. */
struct compaction_need space_decide_need(const struct leader_facts *leader,
                                         struct compaction_need need, uint64_t compacted);

/* Returns true if a majority without the leader has clearly more than `needed_bytes` free.  Then a
 * change of leader makes the space, and no history has to be given up. */
bool space_decide_others_suffice(const struct leader_facts *leader, uint64_t needed_bytes);

/* ---- on every member */

struct flush_facts {
    uint64_t free_bytes; /* The state's free space, less what a waiting write needs. */
    /* The most that the writes in the write buffer can add to the state's file. */
    uint64_t unflushed_charge;
    uint64_t history_bytes;   /* The size of the changes since the last compaction. */
    bool has_unflushed_sweep; /* True if the write buffer holds deletes of compacted versions. */
    bool is_tight;            /* True if the state has less than 16,384 pages of free space. */
    bool is_log_short;        /* True if the log needs to drop its old entries. */
    bool is_buffer_full; /* True if more changes could make the flush too large for the file. */
};

/* Returns true if the write buffer should be flushed now, for the sake of space. */
bool space_decide_flush(const struct flush_facts *facts);

/* Returns true if a member's report has changed in a way that the other members must learn at once.
 * Other changes wait for the report that every member sends once a second. */
bool space_decide_report(const struct space_report *now, const struct space_report *before,
                         bool is_tight);

/* ---- on a member that sends a snapshot or a backup */

/* How an outgoing snapshot occupies disk space. */
enum snapshot_hold {
    HELD_COPY, /* The store made a complete copy when the snapshot was created. */
    /* The snapshot is read from an open LMDB transaction.  That keeps every page which a later
     * flush frees from being reused: the pages are pinned. */
    HELD_STREAMED,
    HELD_SPOOLING, /* The snapshot still pins pages, and is being written to a temporary file. */
    HELD_SPOOLED,  /* The snapshot is in a temporary file, and pins no pages. */
    HELD_STUCK,    /* Writing the temporary file has failed, so the snapshot goes on pinning. */
};

struct snapshot_facts {
    enum snapshot_hold held;
    uint64_t size;
    /* The size of the free pages that open read transactions keep from being reused now. */
    uint64_t pinned_bytes;
    uint64_t pinned_at_start_bytes; /* The size of those pages when the snapshot was ready. */
    /* True if the node has replaced the state's file since, by a defragmentation or by installing a
     * snapshot.  The open transaction then keeps all `file_bytes` of the old file on the disk. */
    bool is_file_replaced;
    uint64_t file_bytes;
    uint64_t free_bytes;      /* The state's free space for writes. */
    bool is_tight;            /* True if `free_bytes` is less than 16,384 pages. */
    bool is_node_stalled;     /* True if this node has no space to apply committed entries. */
    bool is_receiver_stalled; /* True if the follower or the backup client has stopped reading. */
};

/* Returns true if the snapshot should now be moved to a temporary file, to unpin its pages. */
bool space_decide_spool(const struct snapshot_facts *facts);

/* Returns true if the transfer must be aborted, because writes need the snapshot's space. */
bool space_decide_abort_transfer(const struct snapshot_facts *facts);

#endif
