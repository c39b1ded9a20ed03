/* member_report.h - the status that each member regularly reports to the others in a
 * FRAME_REPORT: its health, its disk space, and the latencies that it has measured. */
#ifndef WIRE_MEMBER_REPORT_H
#define WIRE_MEMBER_REPORT_H

#include <base/limits.h>
#include <raft/raft.h>

/* What a member reports about its disk space.  The leader admits only writes whose charges the
 * members can store ("Space" in docs/internals/STORAGE.md). */
struct space_report {
    /* Each write adds its charge to a running total, which covers all writes since the cluster was
     * created.  The member has allocated enough disk blocks to store writes until that total
     * reaches this limit. */
    uint64_t charge_limit;
    /* The free space in the member's state file, as of its last flush.  Writes that are applied but
     * not yet flushed will use some of this space. */
    uint64_t free_bytes;
    /* The size of the largest entry that the member's log could take, or 0 if it can take none. */
    uint64_t entry_bytes;
    /* The disk space that the sender is trying to allocate for a client's write that is waiting for
     * space, or 0 if there is no such write.  In a report from the leader, the field asks the
     * follower to allocate the same amount on its own disk. */
    uint64_t wanted_bytes;
};

/* The health of a member, from best to worst.  If several values apply, the member has the worst of
 * them (docs/internals/HEALTH.md). */
enum health {
    HEALTH_OK,
    HEALTH_SLOW, /* The member's disk, network or clock is much worse than those of a majority. */
    HEALTH_DEFRAGMENTING,
    HEALTH_FULL,   /* The member has no space for new data, but can still apply deletes. */
    HEALTH_BEHIND, /* The member is catching up, or cannot keep up with the leader. */
    /* A member with this or any later value cannot lead. */
    HEALTH_STOPPING,
    HEALTH_DIVERGED,
    HEALTH_NO_SPACE, /* The member has no space even for entries that are already committed. */
    /* A member with any of the following values can neither lead nor vote. */
    HEALTH_HUNG, /* The member's disk has stopped responding. */
    /* The member's stored state is damaged, and it is fetching a snapshot to replace it. */
    HEALTH_DAMAGED,
    HEALTH_DOWN,
    HEALTH_COUNT
};
const char *health_name(enum health health);

/* The reasons for which a member can have the health HEALTH_SLOW. */
enum degradation { DEGRADED_DISK, DEGRADED_NETWORK, DEGRADED_CLOCK, DEGRADATIONS };
const char *degradation_name(enum degradation degradation);

/* The unit in which a member's status report encodes its field `pause_ms`, so that the value fits
 * into one byte. */
enum { PAUSE_UNIT_MS = 100 };

/* What a member has recently measured about its disk and its links to the other members. */
struct measurements {
    /* How long a write to the member's log takes, or 0 if that is not known. */
    uint32_t log_write_us;
    uint8_t degraded; /* Bit d is set if the member is slow for the reason d of enum degradation. */
    /* The number of peers that answer the member.  `peer` and `round_trip_us` have this many
     * elements. */
    uint8_t n;
    raft_id peer[MEMBERS_MAX];
    uint32_t round_trip_us[MEMBERS_MAX];
};
/* Returns the round-trip time from the measuring member to `peer`, or 0 if `peer` does not
 * answer. */
uint32_t measured_round_trip_us(const struct measurements *measured, raft_id peer);

/* The status that a member regularly sends to the other members. */
struct member_report {
    enum health health;
    struct space_report space;
    uint32_t write_ms; /* How long the sender's latest log write took, or has taken so far. */
    /* The longest time for which the sender expects to be unresponsive while it waits for disk
     * reads.  The receiver adds this time to its timeouts.  The maximum is 255 * PAUSE_UNIT_MS. */
    uint32_t pause_ms;
    struct measurements measured;
    uint8_t priority; /* The value of the sender's flag --leader-priority. */
    /* Normally 0.  If an operator has made the sender transfer its leadership to the receiver, this
     * is the term in which the receiver will lead.  During that term, the receiver does not pass
     * the leadership on to a member with a higher priority, as a leader otherwise would. */
    raft_term chosen_leader_term;
    /* True if the sender has a leader, and has had one for longer than an election takes. */
    bool has_lasting_leader;
    /* True if the sender is a witness.  The fields `mark` and `roster_checksum` below are set only
     * by a witness. */
    bool witness;
    /* The index and term of the last log entry that the witness has acknowledged. */
    struct raft_position mark;
    /* The checksum of the witness's roster.  If the checksum shows that the two rosters differ, the
     * leader sends its own roster to the witness in a FRAME_REPORT_REPLY. */
    uint64_t roster_checksum;
    /* The wall-clock time up to which a continuous backup has all writes, as far as the sender
     * knows, or 0 if the sender knows of no such backup. */
    uint64_t backed_up_ms;
    struct raft_position backup_end; /* The last entry that the backup has confirmed, or zeros. */
    /* The revision that the cluster must reach before it accepts writes, or 0. */
    uint64_t revision_floor;
};
/* Only a program that supports this cluster version can read a report with a `revision_floor`. */
enum { REPORT_FLOOR_VERSION = 4 };

#endif
