/* raft_state.h - the whole state of a server, and the functions that the files of src/raft share.
 *
 * Figure 2's names: currentTerm is `term`, votedFor `vote`, log[] `log` (terms only), commitIndex
 * `commit`; lastApplied is the driver's; nextIndex and matchIndex are in `progress`. */
#ifndef RAFT_RAFT_STATE_H
#define RAFT_RAFT_STATE_H

#include "progress.h"
#include "raft_terms.h"

#include <holdfast/raft.h>

#include <string.h>

/* Terms and indices above this are refused, so that none ever wraps. */
#define RAFT_NUMBER_MAX (UINT64_MAX >> 2)
/* The most that peers can raise the term in one election timeout (role.c: follow_term). */
#define RAFT_TERM_JUMP_MAX (UINT64_C(1) << 20)

enum {
    APPENDS_PER_STEP = 1, /* to one follower, or one snapshot offer; more follow with its next
                           * answer */
    SLOTS_MAX = 2 * RAFT_MEMBERS_MAX, /* members, and servers that left recently */
    DEPARTED_TIMEOUTS = 3, /* election timeouts for which a removed server still gets the log */
};

/* On a leader: a server that was removed from the configuration. */
struct departed {
    raft_index index; /* of the configuration without it; 0: has not left */
    raft_msec until;  /* it gets the log until then; 0: the entry is not committed yet */
};

/* A read waits for its round; round 0: for the first commit of this term. */
struct pending_read {
    uint64_t tag;
    raft_index index;
    uint64_t round;
};

enum election_wait {
    WAIT_FOR_NETWORK, /* for heartbeats or pre-votes */
    WAIT_FOR_VOTES,   /* for the result of an election: each vote is written to a disk */
};

enum grant { GRANT_VOTE = 1, GRANT_PRE_VOTE = 2 }; /* for this term; for the next */

struct raft {
    struct raft_config config;

    /* Configurations, by rising index.  The first is the boot record's, or the latest that is known
     * to be committed; the last is in use. */
    uint32_t n_configs;
    struct raft_config_at configs[RAFT_CONFIGS_MAX + 1];
    struct raft_members members; /* in use */
    raft_index members_index;    /* the entry that it came from; 0: the boot record */

    /* Slots index the per-server arrays: first the members in the order of the configuration in
     * use, then this server if it is not among them, and on a leader the servers that left
     * recently, in any order. */
    uint32_t n_slots;
    uint32_t self; /* the slot of this server */
    raft_id slot_id[SLOTS_MAX];
    struct departed left[SLOTS_MAX];

    /* durable once the ticket of the step that changed it is */
    raft_term term;
    raft_id vote;
    struct raft_terms log; /* last term <= term */

    raft_term jump_limit;    /* the highest term that messages may lead to, */
    raft_msec jump_reset_at; /* until then */
    raft_id far_from;        /* the last member that sent a higher one, */
    raft_term far_term;      /* and that term; 0: none */

    raft_ticket ticket;      /* newest issued */
    raft_ticket vote_ticket; /* newest that saved term or vote */

    enum raft_role role;
    raft_id leader;               /* self if and only if role is leader */
    raft_index commit;            /* never falls; <= log.last */
    raft_index leader_commit;     /* the last entry that a leader's heartbeat called committed, */
    raft_term leader_commit_term; /* and its term.  It stays valid even if this log does not reach
                                   * it yet */
    bool stateless;               /* see raft_boot */
    bool stalled;                 /* this server's disk */

    raft_msec now;
    uint64_t random;
    struct raft_latency latency;
    struct { /* the election timer; a leader has none */
        enum election_wait wait;
        raft_msec since;
        uint64_t random;
    } timer;
    raft_msec promised_until; /* promised to leaders: no vote for another server before; never
                               * falls */

    /* follower: how fresh the commit index is */
    uint64_t ping; /* sent in every reply until a leader echoes it */
    raft_msec ping_sent;
    raft_msec fresh; /* fresh_commit covers all that was committed before this moment */
    raft_index fresh_commit;

    bool fewer_copies, bypassed; /* see raft_update */

    /* witness */
    struct raft_position mark, saved_mark; /* neither ever falls */
    raft_msec mark_due;                    /* of the next lazy write */

    /* (pre-)candidate: what each slot has granted, as bits of enum grant */
    uint8_t granted[SLOTS_MAX];
    raft_incarnation granted_incarnation[SLOTS_MAX]; /* during bootstrap */
    raft_id granted_witness;                         /* likewise; 0: none */
    uint16_t first_version;                          /* of the current event */

    /* leader */
    struct progress progress[SLOTS_MAX]; /* own slot: match is what is durable here */
    raft_msec quorum_since; /* start of the leadership or of the configuration in use: the quorum
                             * check assumes that every member answered then */
    raft_index last_noop;   /* see raft_last_noop */
    struct witness_use {
        bool is_needed;
        raft_index marked; /* the highest mark sent */
        raft_index stored; /* by a majority without the witnesses */
        raft_index round_index, round_size;
        raft_msec round_since, progress_at;
        bool is_steady; /* in this round, `stored` has never paused for a timeout */
    } witness;
    raft_msec heartbeat_deadline;
    raft_id transfer_to; /* 0: no transfer under way */
    bool transfer_sent;
    raft_msec transfer_deadline;
    bool sent_timeout_now; /* TimeoutNow was sent in this term: the lease is void */
    uint64_t round;        /* newest read round; never reused, also not in later terms */
    uint32_t reads_head, n_reads;
    struct pending_read reads[RAFT_READS_MAX]; /* ring; rounds rise, those with round 0 last */

    struct raft_update *update; /* of the step under way; else NULL */
    uint32_t cause;             /* of the step under way, for traces: message type + 1, or 0 */
};

/* ---- raft.c */

/* A new message in the outbox: type, from, to and term are set, the rest is zero. */
struct raft_msg *raft_message(struct raft *r, enum raft_msg_type type, raft_id to);
void raft_emit(struct raft *r, uint32_t what, uint64_t a, uint64_t b, uint64_t c, uint64_t d);
/* Erases the log from `first` on and adds the event's entries[skip .. skip+n). */
void raft_save_entries(struct raft *r, raft_index first, uint32_t skip, uint32_t n);
void raft_log_append(struct raft *r, raft_term term, uint64_t count);
void raft_commit_to(struct raft *r, raft_index commit);

/* ---- members.c: the configuration in use, and each server's slot */
bool members_are_valid(const struct raft_members *m);
/* The index of `id` in m, or m->n. */
uint32_t members_find(const struct raft_members *m, raft_id id);
/* The slot of `id`, or n_slots. */
uint32_t raft_slot(const struct raft *r, raft_id id);
/* A voter of the configuration in use, or of the old one if that is joint. */
bool slot_is_voter(const struct raft *r, uint32_t slot);
bool slot_is_witness(const struct raft *r, uint32_t slot);
bool members_have_witness(const struct raft_members *m);
bool raft_is_only_voter(const struct raft *r); /* no other server votes */
bool members_bootstrapping(const struct raft *r);
/* The configuration in use has no member `id`, or not with this data directory. */
bool members_have_other_incarnation(const struct raft *r, raft_id id, raft_incarnation incarnation);
/* This server loses its vote in a configuration that is not known to be committed. */
bool members_leaving(const struct raft *r);
/* The largest number that a majority of the members' values (by slot) has reached; if the
 * configuration in use is joint, a majority of each. */
uint64_t members_reached(const struct raft *r, const uint64_t *values);
raft_index members_latest_index(const struct raft *r); /* of the latest configuration entry */
void members_init(struct raft *r, const struct raft_boot *boot); /* after terms_init */
void members_append(struct raft *r, raft_index index, const struct raft_members *members);
void members_truncate(struct raft *r, raft_index first); /* entries from `first` on are erased */
void members_committed(struct raft *r);                  /* the commit index has grown */
/* A snapshot up to `last` holds `members`.  keep: the configurations after it stay. */
void members_install(struct raft *r, raft_index last, const struct raft_members *members,
                     bool keep);
/* The commit index, or a later index that the configurations prove committed. */
raft_index members_known_commit(const struct raft *r);
void members_become_leader(struct raft *r);   /* a new leader starts with empty progress */
void members_forget_departed(struct raft *r); /* at each heartbeat */

/* ---- joint_consensus.c: from one configuration to another */
enum raft_status on_change(struct raft *r, const struct raft_members *wanted);
void change_bootstrap(struct raft *r); /* the first leader's first entry */
void change_advance(struct raft *r);   /* a leader has committed something */

/* ---- receive.c */
enum raft_status on_message(struct raft *r, const struct raft_msg *msg,
                            const struct raft_entry *entries);

/* ---- role.c: every change of role, and nothing else changes term or role */
void become_follower(struct raft *r, raft_term term, raft_id leader);
/* A message names a higher term.  False: it is too far ahead, and the message must be ignored. */
bool follow_term(struct raft *r, const struct raft_msg *msg, raft_id leader);
void become_precandidate(struct raft *r);
void become_candidate(struct raft *r);
void become_leader(struct raft *r);
bool granted_by_majority(const struct raft *r, enum grant grant);

/* ---- timers.c */
void election_timer_reset(struct raft *r, enum election_wait wait);
raft_msec election_deadline(const struct raft *r);

/* ---- election.c */
bool may_campaign(const struct raft *r);
bool election_due(const struct raft *r);
void election_tick(struct raft *r);
void campaign(struct raft *r, bool transfer);
void on_vote(struct raft *r, const struct raft_msg *msg);
void on_vote_reply(struct raft *r, const struct raft_msg *msg);

/* ---- follower.c: entries and heartbeats received */
/* The first index at which a leader's append, heartbeat or snapshot offer contradicts an entry
 * committed here; 0: none. */
raft_index contradiction(const struct raft *r, const struct raft_msg *msg,
                         const struct raft_entry *entries);
void append_refuse(struct raft *r, const struct raft_msg *msg);
void on_append(struct raft *r, const struct raft_msg *msg, const struct raft_entry *entries);
void follow(struct raft *r, raft_id leader); /* a message shows that it leads this term */
void on_heartbeat(struct raft *r, const struct raft_msg *msg);

/* ---- replication.c: a leader's log to its followers */
void replicate_to(struct raft *r, uint32_t slot);
void replicate_to_all(struct raft *r);
void replicate_probe_again(struct raft *r, uint32_t slot);
void replicate_check_tail(struct raft *r, uint32_t slot);
void replicate_to_self(struct raft *r);
struct progress *replicate_note_reply(struct raft *r, const struct raft_msg *msg);
bool append_reply_is_possible(const struct raft *r, const struct raft_msg *msg);
void on_append_reply(struct raft *r, const struct raft_msg *msg);
enum raft_status on_propose(struct raft *r, const enum raft_kind *kinds, uint32_t n);
enum raft_status on_unreachable(struct raft *r, raft_id peer);
enum raft_status on_sent(struct raft *r, raft_id peer, raft_index last);
void append_noop(struct raft *r);

/* ---- heartbeat.c: heartbeats and the check of the quorum */
void heartbeat_all(struct raft *r, bool to_witnesses);
/* When a server whose last answer came at `contact` (0: none) has been silent for too long. */
raft_msec contact_deadline(const struct raft *r, raft_msec contact);
void leader_tick(struct raft *r);
raft_msec leader_deadline(const struct raft *r);
void on_heartbeat_reply(struct raft *r, const struct raft_msg *msg);

/* ---- snapshot.c: log compaction and snapshots */
enum raft_status on_compacted(struct raft *r, raft_index last);
enum raft_status on_installed(struct raft *r, raft_index last, raft_term last_term,
                              const struct raft_members *members);
void on_snapshot(struct raft *r, const struct raft_msg *msg);
/* On a leader, after base has risen or the follower's next has fallen: a follower whose next entry
 * is compacted waits for a snapshot.  In every other state next > base. */
void snapshot_if_needed(struct raft *r, uint32_t slot);
void snapshot_if_needed_all(struct raft *r);
void snapshot_offer(struct raft *r, uint32_t slot);

/* ---- leader_lease.c: promises, and how fresh the state is */
/* On a leader: a majority still followed it at the returned moment, so its commit index covers
 * everything that was committed before.  0: not known. */
raft_msec lease_confirmed(const struct raft *r, raft_msec now);
void lease_on_heartbeat_sent(struct raft *r, uint32_t slot, raft_msec confirmed,
                             struct raft_msg *heartbeat);
void lease_on_reply(struct raft *r, uint32_t slot, const struct raft_msg *reply);
void lease_promise(struct raft *r, const struct raft_msg *heartbeat, struct raft_msg *reply);

/* ---- read_index.c */
bool read_knows_commit(const struct raft *r);
enum raft_status on_read(struct raft *r, uint64_t tag);
void read_on_commit(struct raft *r);
void read_release(struct raft *r);
void read_fail_all(struct raft *r);

/* ---- leader_transfer.c */
enum raft_status on_transfer(struct raft *r, raft_id to);
uint32_t transfer_most_advanced(const struct raft *r); /* a slot, or members.n */
void transfer_advance(struct raft *r);
void transfer_abort(struct raft *r);
void transfer_end(struct raft *r); /* completed or impossible */
void on_timeout_now(struct raft *r, const struct raft_msg *msg);

/* ---- witness.c */
void on_mark(struct raft *r, const struct raft_msg *msg);
void witness_on_heartbeat(struct raft *r, const struct raft_msg *msg);
void witness_save_if_due(struct raft *r);
void witness_on_vote(struct raft *r, const struct raft_msg *msg);
void witness_advance(struct raft *r);                  /* after each step of a leader */
void witness_send_mark(struct raft *r, uint32_t slot); /* the last one, again */
/* Entries are committed by marks, without this voter. */
bool witness_bypasses(const struct raft *r, uint32_t slot);

#endif
