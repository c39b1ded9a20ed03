/* raft.h - one Raft server as a pure state machine.
 *
 * The caller feeds events; each returns what must be written, sent and applied.  The core does
 * no I/O, reads no clock, allocates nothing, and never sees a payload: it keeps only the term of
 * each entry.  What an event points at is borrowed for the call; an update owns nothing and is
 * overwritten whole by the next step.
 *
 * Source: Ongaro and Ousterhout, "In Search of an Understandable Consensus Algorithm (Extended
 * Version)", "the paper"; Ongaro, "Consensus: Bridging Theory and Practice", "the thesis".  B
 * numbers are known bugs of other implementations, listed in docs/internals/TESTING.md.  A struct
 * raft belongs to one thread at a time.
 *
 * Example: the leader of three servers, in term 2, with 4 entries.  The caller is "the driver".
 *
 *     event                          update
 *     RAFT_PROPOSE, 1 entry          save entry 5 as write (ticket) 9; send appends now;
 *                                    send itself "match 5" once ticket 9 is durable
 *     RAFT_RECV, its own "match 5"   nothing: one of three is no majority
 *     RAFT_RECV, server 2 "match 5"  RAFT_COMMITTED, commit 5: apply entry 5 */
#ifndef HOLDFAST_RAFT_H
#define HOLDFAST_RAFT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

typedef uint64_t raft_id;          /* 0: none */
typedef uint64_t raft_incarnation; /* random id of a data directory; 0: unknown */
typedef uint64_t raft_term;        /* 0: before the first election */
typedef uint64_t raft_index;       /* 0: before the first entry */
typedef uint64_t raft_msec;        /* the caller's monotonic clock, milliseconds */
typedef uint64_t raft_ticket;      /* names one durable write, in order of issue; 0: none */

enum {
    RAFT_MEMBERS_MAX = 16,  /* equals MEMBERS_MAX of limits.h */
    RAFT_BATCH_MAX = 1024,  /* entries in one event or one message */
    RAFT_RUNS_MAX = 4096,   /* terms that the term index can hold; beyond, it forgets the oldest */
    RAFT_READS_MAX = 256,   /* read rounds awaiting a leadership check; beyond: RAFT_BUSY */
    RAFT_INFLIGHT_MAX = 64, /* appends in flight to one follower */
    RAFT_OUTBOX_MAX = 4 * RAFT_MEMBERS_MAX + 4,
    RAFT_VOTERS_MAX = 7,           /* equals VOTERS_MAX of limits.h */
    RAFT_MARK_SAVE_MS = 60 * 1000, /* a witness stores the commit index no more often */
    RAFT_CONFIGS_MAX = 64,         /* the newest configurations kept after the latest committed one.
                                    * Only the last in a log can still be erased, because each was
                                    * appended after the previous one was committed */
};

/* The end of a log. */
struct raft_position {
    raft_index index;
    raft_term term;
};

/* The log that ends at `a` is less "up-to-date", §5.4.1. */
static inline bool raft_is_before(struct raft_position a, struct raft_position b)
{
    return a.term < b.term || (a.term == b.term && a.index < b.index);
}

/* Every way a step can end.  There is no "out of memory" and no "I/O error".  In the three failing
 * cases nothing has changed, and only the update's status fields are filled in. */
enum raft_status {
    RAFT_OK,
    RAFT_NOT_LEADER, /* propose, read, transfer, change: this server does not lead (or is handing
                      * over) */
    RAFT_BUSY,       /* a bound is reached; the same event may succeed later */
    RAFT_INVALID,    /* an event that no correct driver or peer sends; a message is ignored */
};

enum raft_role { RAFT_FOLLOWER, RAFT_PRECANDIDATE, RAFT_CANDIDATE, RAFT_LEADER };

/* A configuration (§6).  A joint one, "C_old,new", needs majorities of the old and of the new
 * voters for every decision.  It contains the new configuration (the members that are not leaving,
 * voters as in `voter`), so any leader can finish the change. */
struct raft_members {
    uint32_t n;
    bool joint;
    bool bootstrapping; /* the first members of a cluster with an empty log: each decision needs all
                           of them.  The first entry records their incarnations */
    uint16_t version;   /* the cluster version (cluster_version.h); the core only ensures that it
                           never falls */
    struct raft_member {
        raft_id id;
        bool voter;     /* (joint: in the new configuration.)  false: a learner, which gets the log
                           but does not vote */
        bool old_voter; /* joint only: votes in the old configuration */
        bool leaving;   /* joint only: not a member of the new configuration */
        bool witness;   /* it gets marks instead of the log, and never leads */
        raft_incarnation incarnation; /* a voter's replies count only from this data directory; 0:
                                       * from any.  An id never gets a second one */
    } at[RAFT_MEMBERS_MAX];
};

/* Each side of a configuration needs a voter with data, and has at most one voting witness. */
static inline bool raft_witnesses_are_valid(const struct raft_members *m)
{
    uint32_t next[2] = { 0 }, old[2] = { 0 }; /* [witness] */
    for (uint32_t i = 0; i < m->n; i++) {
        next[m->at[i].witness] += m->at[i].voter;
        old[m->at[i].witness] += m->at[i].old_voter;
    }
    return next[false] > 0 && next[true] <= 1 && (old[false] > 0 || !m->joint) && old[true] <= 1;
}

enum raft_kind {
    RAFT_NOOP,    /* the empty entry with which a leader begins its term, §8 */
    RAFT_DATA,    /* the state machine's */
    RAFT_MEMBERS, /* a configuration; a server uses the latest in its log, committed or not, §6 */
};

/* An entry as the core sees it: without payload, unless it is a configuration. */
struct raft_entry {
    raft_term term;
    enum raft_kind kind;
    const struct raft_members *members; /* RAFT_MEMBERS; else NULL */
};

enum raft_msg_type {
    RAFT_VOTE, /* RequestVote, also PreVote (thesis 9.6) */
    RAFT_VOTE_REPLY,
    RAFT_APPEND, /* AppendEntries that carries or probes for entries */
    RAFT_APPEND_REPLY,
    RAFT_HEARTBEAT,       /* asserts leadership; carries the commit index and a read round */
    RAFT_HEARTBEAT_REPLY, /* claims nothing about the log */
    RAFT_TIMEOUT_NOW,     /* leadership transfer, thesis 3.10 */
    RAFT_SNAPSHOT,        /* the follower's next entry is no longer in the leader's log (§7).  The
                             follower's driver fetches a snapshot; an append reply follows once it
                             matches */
    RAFT_MARK, /* to a witness, in place of all entries up to one; an append reply follows */
    RAFT_MSG_TYPES
};

/* A message is a value: fixed size, copied freely, owning nothing. */
struct raft_msg {
    enum raft_msg_type type;
    raft_id from, to; /* to == from: a message to itself; return it by RAFT_RECV once
                         `after` is durable */
    raft_term term;
    raft_incarnation incarnation; /* of `from`; the driver knows it from the envelope */
    raft_ticket after; /* hold until this write is durable; 0: send now.  Not on the wire */
    union {
        struct { /* pre: asks without raising terms; term is then the term it would campaign in */
            raft_index last;
            raft_term last_term;
            bool pre, transfer; /* transfer: disregard the lease on the leader, thesis 4.2.3 */
        } vote;
        struct {
            bool pre, granted; /* a granted pre-vote echoes the requested term; a refusal carries
                                * the voter's */
            raft_incarnation candidate; /* the incarnation that asked */
            bool witness;               /* the voter is one; the first entry records that */
        } vote_reply;
        struct { /* entries prev+1 .. prev+n; the driver fetches and may split them */
            raft_index prev;
            raft_term prev_term;
            raft_index commit;
            uint32_t n;
        } append;
        struct {
            bool ok;
            raft_index match;        /* ok: the log matches up to here, durably.
                                        else: prev of the append that was refused */
            raft_index conflict;     /* refused: the leader should try prev <= this (§5.3) */
            raft_term conflict_term; /* the follower's term at `conflict`; 0: none */
        } append_reply;
        struct { /* a follower commits up to `commit` if its entry there has commit_term
                    (Log Matching, §5.3: the logs are then identical up to it) */
            raft_index commit;
            raft_term commit_term;
            uint64_t round;     /* never reused while the leader runs */
            uint64_t pong;      /* the follower's newest ping; 0: none */
            uint32_t behind_ms; /* `commit` covers all that was committed this long before that ping
                                   was sent */
            bool fewer_copies, bypassed; /* see raft_update */
        } heartbeat;
        struct {
            uint64_t round;
            uint64_t ping;       /* echoed in the leader's next heartbeat */
            uint32_t promise_ms; /* the follower votes for no other server for this long after the
                                  * heartbeat, except in a leadership transfer (thesis 6.4.1) */
        } heartbeat_reply;
        struct { /* the leader's log begins after this entry */
            raft_index base;
            raft_term base_term;
        } snapshot;
        struct {
            raft_index index; /* of an entry of `term` */
        } mark;
    };
};

enum raft_event_type {
    RAFT_TICK,        /* time has passed, nothing else */
    RAFT_RECV,        /* a message has arrived, perhaps with entries */
    RAFT_PROPOSE,     /* a client's entries; the leader puts its term on them */
    RAFT_READ,        /* a linearizable read (or many that share it), thesis 6.4 */
    RAFT_TRANSFER,    /* hand leadership over; `to` 0: to the most advanced voter */
    RAFT_UNREACHABLE, /* messages to this peer may be lost: probe it again.  Ignored (RAFT_OK) if
                       * the peer is not a member, as is RAFT_SENT */
    RAFT_SENT,        /* only a part of the last append to a peer was sent (it was too large) */
    RAFT_DISK,        /* the disk stalls (no leading, no campaigning) or has recovered */
    RAFT_CHANGE,      /* change the configuration (§6; thesis 4.3): one at a time.  RAFT_BUSY:
                       * another is under way, or nothing of this term is committed yet (B29).
                       * RAFT_INVALID: no voter, too many (old and new ones together), an id twice,
                       * or nothing would change.  The core fills in the incarnations from the
                       * members' replies; RAFT_BUSY: a future voter has not replied yet.  A learner
                       * that has not replied gets the one that is given, if none is recorded */
    RAFT_COMPACTED,   /* the log up to `last` <= commit is being dropped; from now on the core does
                       * not ask for it.  RAFT_INVALID: not committed; already dropped: RAFT_OK */
    RAFT_INSTALLED,   /* a verified, durable snapshot shall replace state and log.  RAFT_INVALID: it
                       * holds nothing new (last <= commit), or this server leads; drop it */
    RAFT_LATENCY,     /* new measurements; they stretch the timeouts, also those that are running */
    RAFT_EVENT_TYPES
};

/* What a majority of the voters needs. */
struct raft_latency {
    uint32_t round_trip_ms; /* from this server */
    uint32_t write_ms;      /* to make a write durable, or what one has taken so far */
    uint32_t pause_ms;      /* how long the leader (for a leader: any member) may wait for a page */
};

struct raft_event {
    enum raft_event_type type;
    raft_msec now;          /* never less than in the event before */
    uint16_t first_version; /* if this event bootstraps the cluster: its version, at least */
    union {
        struct {
            const struct raft_msg *msg;
            const struct raft_entry *entries; /* append: msg->append.n of them */
        } recv;
        struct {
            const enum raft_kind *kinds; /* 1 to RAFT_BATCH_MAX RAFT_DATA, or one RAFT_NOOP */
            uint32_t n;
        } propose;
        struct {
            uint64_t tag; /* comes back in update.reads */
        } read;
        struct {
            raft_id to;
        } transfer;
        struct {
            raft_id peer;
        } unreachable;
        struct {
            raft_id peer;
            raft_index last; /* the last entry that was sent; the rest is asked for again */
        } sent;
        struct {
            bool stalled;
        } disk;
        struct {
            /* The configuration that is wanted, not joint.  If the voters differ the core goes
             * through a joint one by itself; if only learners differ, one entry does. */
            const struct raft_members *members;
        } change;
        struct {
            raft_index last;
        } compacted;
        struct {
            raft_index last; /* the last entry that it covers */
            raft_term last_term;
            const struct raft_members *members; /* the configuration as of `last` */
        } installed;
        struct raft_latency latency;
    };
};

enum {                             /* raft_update.what: what this step changed */
       RAFT_SAVE_VOTE = 1 << 0,    /* store term and vote */
       RAFT_SAVE_ENTRIES = 1 << 1, /* erase the log from save.first on, then store entries */
       RAFT_SAVE_NOOP = 1 << 2,    /* with SAVE_ENTRIES: the only entry is an empty one of `term` */
       RAFT_COMMITTED = 1 << 3,    /* `commit` has grown: apply up to it.  Not with SAVE_BASE: the
                                    * snapshot covers those entries */
       RAFT_NEW_ROLE = 1 << 4,     /* role, leader or term differs from before */
       RAFT_SAVE_MEMBERS = 1 << 5, /* with SAVE_ENTRIES: the only entry is a configuration of
                                      `term`, raft_members(): from a RAFT_CHANGE, or C_new in the
                                      step that commits the joint one */
       RAFT_SAVE_BASE = 1 << 6,    /* RAFT_INSTALLED: the log begins after save.base now: erase all
                                    * entries up to it, and if !save.keep all after it, too.  Has a
                                    * ticket; the snapshot itself is durable already */
       RAFT_NEW_MEMBERS = 1 << 7,  /* the configuration in use has changed: raft_members() */
       RAFT_CONTRADICTED = 1 << 9, /* a leader's log differs from what is committed here:
                                    * update.contradiction.  One of the two has lost what it stored.
                                    * The message was ignored */
       RAFT_SAVE_MARK = 1 << 10,   /* on a witness: store raft_last_position() */
       RAFT_FETCH = 1 << 8, /* this server needs a snapshot: fetch one from `leader`.  Repeated
                             * on each RAFT_SNAPSHOT while it is needed */
};

struct raft_update {
    /* status fields, valid after every step */
    raft_term term;
    raft_id vote, leader; /* 0: none, or unknown */
    enum raft_role role;
    raft_index commit;
    /* On a follower, as of the last heartbeat: */
    bool fewer_copies;  /* a witness stands in for a voter with data */
    bool bypassed;      /* for this one, so it may be unable to take over */
    raft_msec deadline; /* RAFT_TICK is due no later than this */

    /* what this step asks for */
    uint32_t what;
    raft_ticket ticket; /* of this step's write; 0: there is nothing to save.  Vote and entries of
                           one step are one transaction */
    struct {
        raft_index first;
        uint32_t skip, n; /* store the event's entries[skip .. skip+n) as first .. first+n-1 */
        raft_index base;  /* SAVE_BASE */
        raft_term base_term;
        bool keep; /* SAVE_BASE: the entries after base stay (the log matches there, §7) */
    } save;        /* for PROPOSE: skip 0, all of them, with term `term` */
    struct {
        raft_id leader;
        raft_index index; /* committed here with a different term than the leader's */
        bool committed;   /* there, too */
    } contradiction;
    uint32_t n_msgs, n_reads;
    struct raft_msg msgs[RAFT_OUTBOX_MAX];
    struct raft_read {
        uint64_t tag;
        raft_index index; /* ok: serve once this is applied */
        bool ok;          /* false: leadership was lost; nothing may be served */
    } reads[RAFT_READS_MAX];
};

/* What a server must remember across a crash.  `runs` is borrowed for raft_init. */
struct raft_boot {
    raft_term term;
    raft_id vote;
    raft_index base_index; /* the log begins after this */
    raft_term base_term;
    raft_index last_index; /* base_index if the log is empty */
    raft_index commit;     /* known committed and durable here: the applied index; >=
                            * base_index */
    bool stateless;        /* the state is lost, and with it `members`.  Until RAFT_INSTALLED the
                            * server ignores all messages and never campaigns */
    struct raft_position mark; /* of a witness, whose log is empty */
    raft_msec promised_ms;     /* the longest promise that may have been made before the restart */
    struct raft_members members;  /* as of `commit` (or base); this server need not be among them */
    const struct raft_config_at { /* the configurations after it in the log, in order */
        raft_index index;
        struct raft_members members;
    } *configs;
    uint32_t n_configs;     /* the newest RAFT_CONFIGS_MAX are enough */
    const struct raft_run { /* entries first .. (next run's first - 1) have this term */
        raft_index first;
        raft_term term;
    } *runs;
    uint32_t n_runs; /* 0 if the log is empty */
};

struct raft_config {
    raft_id self;
    raft_incarnation incarnation; /* 0 only in tests where, as in the paper, no disk is lost */
    raft_msec election_min_ms, election_max_ms; /* randomised for each wait; bounds inclusive.
                                                 * RAFT_LATENCY may lengthen the wait */
    raft_msec heartbeat_ms;
    uint32_t batch_entries; /* maximum entries in one append, <= RAFT_BATCH_MAX */
    uint32_t max_inflight;  /* appends in flight to one follower, <= RAFT_INFLIGHT_MAX */
    bool witness;
    bool pre_vote, check_quorum; /* both on in the product; off only in tests */
    uint64_t seed;               /* of the election timeouts; any number */
    /* Called for events that tests and logs record; or NULL.  `what` is one of enum raft_trace,
     * which says what v holds. */
    void (*trace)(void *arg, uint32_t what, const uint64_t v[4]);
    void *trace_arg;
};

enum raft_trace {
    RAFT_TRACE_ROLE,           /* role, term, last index, votes */
    RAFT_TRACE_TERM,           /* old term, new term, cause: message type + 1 or 0 */
    RAFT_TRACE_VOTE,           /* candidate, term, granted, pre */
    RAFT_TRACE_APPEND_REFUSED, /* from, prev, prev term, conflict */
    RAFT_TRACE_TRUNCATE,       /* first erased, old last, term */
    RAFT_TRACE_COMMIT,         /* old commit, new commit, term */
    RAFT_TRACE_STEP_DOWN,      /* cause: enum raft_step_down_cause, term */
    RAFT_TRACE_IGNORED,        /* message type, from, its term, own term */
    RAFT_TRACE_PROBE,          /* peer, match, next: this follower is probed from now on */
    RAFT_TRACE_TRANSFER,       /* to, 1 begun / 2 sent / 3 given up */
    RAFT_TRACE_TERMS_DROPPED,  /* new base: more terms than RAFT_RUNS_MAX */
    RAFT_TRACE_MEMBERS,        /* index, members, voters, 1 joint: in use from now on */
    RAFT_TRACE_SNAPSHOT,       /* peer, base: this follower is sent no entries, it needs a
                                * snapshot */
    RAFT_TRACE_COMPACTED,      /* old base, new base */
    RAFT_TRACE_INSTALLED,      /* last, term, 1 if the suffix was kept */
    RAFT_TRACES
};

enum raft_step_down_cause {
    RAFT_STEP_DOWN_TERM,    /* a higher term was seen */
    RAFT_STEP_DOWN_QUORUM,  /* no majority answered for an election timeout */
    RAFT_STEP_DOWN_DISK,    /* the local disk stalls */
    RAFT_STEP_DOWN_REMOVED, /* the configuration without this server is committed, §6 */
};

const char *raft_role_name(enum raft_role role);         /* "follower", ... */
const char *raft_msg_type_name(enum raft_msg_type type); /* "vote", ... */
const char *raft_trace_name(uint32_t what);

struct raft; /* complete in src/raft/raft_state.h, for src/raft and the tests only */

size_t raft_size(void); /* bytes that the caller provides for a struct raft, aligned as by malloc */

/* Starts as a follower (§5.2).  A configuration or boot record that contradicts itself is a
 * programmer's error (ASSERT).  The first RAFT_TICK is due immediately: its update holds the next
 * deadline. */
void raft_init(struct raft *r, const struct raft_config *config, const struct raft_boot *boot,
               raft_msec now);

enum raft_status raft_step(struct raft *r, const struct raft_event *event,
                           struct raft_update *update);

/* A follower's state, on the leader, for status and metrics. */
struct raft_progress {
    raft_id id;
    bool voter, witness;
    bool probing;  /* not yet known where the logs agree */
    bool snapshot; /* its next entry is compacted: it waits for a snapshot */
    raft_index match, next;
    raft_msec last_contact; /* 0: never in this term */
};

/* The configuration in use, the entry that it came from (0: the boot record's; of a snapshot its
 * last), and whether that entry is committed.  `index` and `committed` may be NULL. */
const struct raft_members *raft_members(const struct raft *r, raft_index *index, bool *committed);

/* The members' progress in the order of the configuration; zeroes where this server does not lead.
 * Returns how many of `out` (RAFT_MEMBERS_MAX elements) it filled. */
uint32_t raft_progress(const struct raft *r, struct raft_progress *out);

/* On a leader: when a majority (in a joint configuration, one of each) had last answered.  The
 * leader's own answer, if it is a voter, counts as given at `now`.  0: not the leader, or no
 * majority has answered yet. */
raft_msec raft_quorum_contact(const struct raft *r, raft_msec now);

/* On a leader: until this time no other can be elected, so its committed state may be read without
 * a round of heartbeats (thesis 6.4.1); 0: it has no lease.  Valid until the next step. */
raft_msec raft_lease(const struct raft *r);

/* `*commit` covers everything that was committed before the returned time; 0: not known.  The time
 * is when this server sent a ping that was answered since, never when a message arrived: a message
 * may have waited while the process was paused. */
raft_msec raft_freshness(const struct raft *r, raft_msec now, raft_index *commit);

/* How long to wait for an answer that needs only the network, and for one that needs disks too:
 * election_max_ms, or more by the last RAFT_LATENCY. */
raft_msec raft_network_timeout(const struct raft *r);
raft_msec raft_commit_timeout(const struct raft *r);

/* The smallest bound on the values of enough voters for a decision.  `values` has one element for
 * each of raft_members(). */
uint64_t raft_majority_bound(const struct raft *r, const uint64_t *values);

raft_id raft_transfer_target(const struct raft *r); /* 0: no transfer is under way */

/* On a leader: the last no-op or configuration that it has appended. */
raft_index raft_last_noop(const struct raft *r);

struct raft_position raft_last_position(const struct raft *r); /* on a witness: its mark */
raft_index raft_last_index(const struct raft *r);
raft_index raft_first_index(const struct raft *r);

/* The term of the entry at `index`; 0 if the term index does not hold it. */
raft_term raft_term_at(const struct raft *r, raft_index index);

#endif
