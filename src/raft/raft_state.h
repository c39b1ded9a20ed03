/* raft_state.h - the whole state of a Raft server, which the files of src/raft share.
 *
 * The variables of the paper's Figure 2 have these names here:
 *
 *     currentTerm   term             commitIndex             commit
 *     votedFor      vote             nextIndex, matchIndex   progress[].next, progress[].match
 *     log[]         log (terms only) lastApplied             kept by the caller of raft_handle */
#ifndef RAFT_RAFT_STATE_H
#define RAFT_RAFT_STATE_H

#include <raft/progress.h>
#include <raft/raft.h>
#include <raft/raft_terms.h>

#include <string.h>

/* The highest term or index that is accepted.  The margin ensures that sums never overflow. */
#define RAFT_NUMBER_MAX (UINT64_MAX >> 2)
/* The most by which one peer can raise this server's term within one election timeout.  The limit
 * keeps a faulty peer from using up all terms (adopt_higher_term in role.c). */
#define RAFT_TERM_JUMP_MAX (UINT64_C(1) << 20)

enum {
    /* One call of raft_handle sends each follower at most this many new appends.  The follower's
     * next reply triggers more. */
    APPENDS_PER_EVENT = 1,
    /* The per-server arrays have space for RAFT_MEMBERS_MAX members, plus the same number of
     * recently removed servers. */
    SLOTS_MAX = 2 * RAFT_MEMBERS_MAX,
    /* For how long the leader keeps sending the log to a removed server, so that the server learns
     * of its removal.  In units of raft_commit_timeout, counted from the commit of the removal. */
    DEPARTED_TIMEOUTS = 3,
};

/* The leader's record of a server that was removed from the configuration, but still receives the
 * log. */
struct departed {
    /* The log index of the configuration that removed the server.  0 means that this record is
     * unused. */
    raft_index index;
    /* The time at which the leader stops sending to the removed server.  It is 0 until the removal
     * is committed. */
    raft_msec until;
};

/* A linearizable read that waits until a majority has answered heartbeat number `round`.  `tag` is
 * the caller's id for the read, and `index` is its read index.  Both `round` and `index` are 0
 * until the leader has committed an entry of its own term. */
struct pending_read {
    uint64_t tag;
    raft_index index;
    uint64_t round;
};

enum election_wait {
    WAIT_FOR_NETWORK, /* The server waits for heartbeats or pre-votes, which need no disk write. */
    /* The server waits for the result of an election.  That takes longer, because each voter first
     * writes its vote to disk. */
    WAIT_FOR_VOTES,
};

/* What a voter has granted to this server: a vote in the current term, a pre-vote for the next
 * term, or both. */
enum grant { GRANT_VOTE = 1, GRANT_PRE_VOTE = 2 };

struct raft {
    struct raft_config config;

    /* `configs` holds the `n_configs` known configurations, oldest first.  The newest is in use.
     * The history goes back to the most recent configuration that is known to be committed, or to
     * the one that raft_init was given. */
    uint32_t n_configs;
    struct raft_config_at configs[RAFT_CONFIGS_MAX + 1];
    struct raft_members members; /* A copy of the configuration in use. */
    /* The log index of `members`, or 0 if it came from raft_boot.members. */
    raft_index members_index;

    /* A slot is a server's position in the arrays `slot_id`, `departed`, `granted` and `progress`.
     * The members come first, in the order of `members`.  If this server is not a member, it takes
     * the next slot.  On a leader, recently removed servers follow in any order. */
    uint32_t n_slots;
    uint32_t self; /* The slot of this server. */
    raft_id slot_id[SLOTS_MAX];
    struct departed departed[SLOTS_MAX];

    /* The persistent state from Figure 2 of the Raft paper.  These fields change in memory before
     * the caller has written them to disk.  So a message that depends on a change is held back
     * until the change is durable. */
    raft_term term;
    raft_id vote;
    /* The log as the Raft core sees it: only the term of each entry.  No entry has a term above
     * `term`. */
    struct raft_terms log;

    /* The highest term that this server adopts from a message.  A higher term is clamped.  The
     * limit is set to `term` + RAFT_TERM_JUMP_MAX, at most once per election timeout.
     *
     * One faulty peer cannot explain two members that both send terms above the limit.  In that
     * case the server adopts the lower of their two terms. */
    raft_term term_limit;
    raft_msec term_limit_until; /* From this time on, `term_limit` may be raised again. */
    /* The last member that sent a term above `term_limit`, and the term that it sent.  Both are 0
     * if no member has done so. */
    raft_id high_term_from;
    raft_term high_term;

    raft_ticket ticket; /* The sequence number of the newest disk write that was requested. */
    /* The sequence number of the newest disk write that saves the term or the vote. */
    raft_ticket vote_ticket;

    enum raft_role role;
    raft_id leader;    /* Equals this server's id if and only if `role` is RAFT_LEADER. */
    raft_index commit; /* Never decreases, and never exceeds `log.last`. */
    /* The index and term of the last entry that a leader has reported as committed.  A follower
     * that still lacks the entry remembers it here, and commits it when it arrives. */
    raft_index leader_commit;
    raft_term leader_commit_term;
    bool stateless; /* True while the server has lost its applied state and waits for a snapshot. */
    /* True while this server's disk is stalled, as reported by the event RAFT_DISK. */
    bool stalled;

    raft_msec now;
    uint64_t random;
    struct raft_latency latency;
    /* The election timer, which a leader does not use.  election_deadline computes its expiry from
     * these fields. */
    struct {
        enum election_wait wait;
        raft_msec since;
        uint64_t random;
    } timer;
    /* This server has promised a leader not to vote for any other server before this time.  The
     * leader's lease relies on that promise, so the time never moves back. */
    raft_msec promised_until;

    /* `ping` is the sequence number that a follower puts into its heartbeat replies, and
     * `ping_sent` is when it first sent that number.  The number advances when a heartbeat echoes
     * it, or echoes nothing.  A heartbeat with the echo was sent after `ping_sent`, so the follower
     * can bound the age of that heartbeat's commit index (leader_lease.c). */
    uint64_t ping;
    raft_msec ping_sent;
    /* Every entry that was committed before this time has an index of at most `fresh_commit`. */
    raft_msec fresh_as_of;
    raft_index fresh_commit;

    /* `fewer_copies` is true while the leader commits entries with the help of a witness, so that
     * the entries have fewer copies than usual.  Followers learn the flag from heartbeats.
     *
     * `bypassed` is true on a follower if the witness takes that follower's place in the leader's
     * majority.  A bypassed follower may lack committed entries. */
    bool fewer_copies, bypassed;

    /* On a witness, `mark` is the highest index and term that a leader has reported to it.
     * `saved_mark` is the last mark that was written to disk.  Neither ever decreases. */
    struct raft_position mark, saved_mark;
    /* The earliest time at which a heartbeat makes a witness save `mark` again.  Every heartbeat
     * can raise `mark`, and a disk write for each would be too costly. */
    raft_msec next_mark_save_at;

    /* During an election, whether each server has granted this server its pre-vote or its vote, as
     * bits of enum grant. */
    uint8_t granted[SLOTS_MAX];
    /* The winner of a new cluster's first election must record each voter's incarnation in the
     * configuration.  It collects them here, from the vote replies. */
    raft_incarnation granted_incarnation[SLOTS_MAX];
    /* The id of the witness that has granted its vote in a new cluster's first election, or 0.  The
     * winner marks that voter as a witness in the first configuration. */
    raft_id granted_witness;
    /* The lowest cluster version (cluster_version.h) that this server writes into the first
     * configuration, if it becomes a new cluster's first leader.  Any event may make it the leader,
     * so every raft_handle copies the value from raft_event.first_version. */
    uint16_t first_version;

    /* The leader's view of each server's log.  In the leader's own slot, `match` is the last entry
     * that is durable on its own disk. */
    struct progress progress[SLOTS_MAX];
    /* The time at which this server became leader, or last appended a configuration.  A leader
     * steps down if a majority stays silent for too long.  Silence is counted from this time at the
     * earliest, so that the members have time to answer. */
    raft_msec quorum_timer_start;
    /* The index of the last no-op or configuration entry that this server appended as leader. */
    raft_index last_noop_or_config;
    /* The leader uses these fields to decide whether it needs a witness to commit entries.
     * decide_witness_use in witness.c explains the decision. */
    struct witness_use {
        /* True while commits need a witness, because the other voters are unreachable or too slow
         * to form a majority by themselves. */
        bool is_needed;
        raft_index mark_sent; /* The highest index that a witness was asked to acknowledge. */
        /* The highest index that a majority has stored, without counting witnesses. */
        raft_index stored;
        /* The index that `stored` must reach to finish the current catch-up round (Ongaro's thesis,
         * 4.2.1).  A round times how fast the voters with a log catch up with what the witness's
         * help could have committed when the round began.  If they take too long, the leader starts
         * to use the witness. */
        raft_index round_index;
        /* How many entries the voters with a log had to catch up on when the current round began:
         * `round_index` - `stored`.  If they work steadily but this backlog does not shrink, the
         * leader stops using the witness, so that commits wait for them. */
        raft_index round_size;
        /* `round_since` is when the voters with a log began to catch up with `round_index`.
         * `progress_at` is when a majority of the voters, not counting the witness, last stored a
         * further entry.  It starts at `round_since`. */
        raft_msec round_since, progress_at;
        /* True if, ever since `round_since`, `stored` has grown at least once per commit
         * timeout. */
        bool is_steady;
    } witness;
    raft_msec heartbeat_deadline;
    raft_id transfer_to; /* The target of the leadership transfer under way, or 0. */
    bool transfer_sent;
    raft_msec transfer_deadline;
    /* True once this leader has sent TimeoutNow in this term.  The receiver can then be elected at
     * any moment, even after the transfer is aborted, because the message may be delayed.  So for
     * the rest of the term, this leader may not rely on its lease for reads. */
    bool sent_timeout_now;
    /* The number of the newest round of heartbeats.  It is not reset in a new term.  Otherwise a
     * late reply to an old round could be taken for a reply to the round that a read is waiting
     * for. */
    uint64_t round;
    uint32_t reads_head, n_reads;
    /* A ring buffer of the reads that wait for a round of heartbeats to confirm the leadership,
     * oldest first.  Reads that have been assigned a `round` are in ascending order of `round`.
     * They are followed by the reads that have none yet (`round` is 0). */
    struct pending_read reads[RAFT_READS_MAX];

    /* The update that raft_handle is filling in.  It is NULL outside raft_handle. */
    struct raft_update *update;
    /* For traces: 1 + the type of the message being handled, or 0 if the event is not a message. */
    uint32_t cause;
};

#endif
