/* real.h - tier 2: the real src/node, state machine and codecs, on memory disks, with a network,
 * clocks and clients that belong to the simulator.
 *
 * real_driver.c is the runner of each node (as src/server is in the product) and its disk;
 * real_network.c carries bodies; real_client.c asks and writes the history; real_invariants.c
 * checks the invariants against the oracle (global state that only the simulator knows);
 * real_auth.c checks permissions against a model; real_leases.c keeps leases; real_watches.c
 * watches; real_retries.c repeats writes; real_waiters.c sends writes that wait;
 * real_leader_change.c writes through a failover; real_programs.c and real_store.c compare the
 * store with a model; real_space.c fills the disks; real_split.c founds a second cluster;
 * real_versions.c mixes two releases; real_run.c injects faults. */
#ifndef SIM_REAL_REAL_H
#define SIM_REAL_REAL_H

#include "tests/linear/linear.h"
#include "tests/sim/machine.h"
#include "tests/sim/sim.h"

#include <node/log/log_writer.h>
#include <node/shared/configs.h>
#include <node/shared/modes.h>
#include <node/snapshot/snapshot_fetch.h>
#include <storage/memory/memory_disk.h>
#include <storage/snapshot_store.h>

enum {
    REAL_KEYS_MAX = 8,
    REAL_CLIENTS_MAX = 8,
    REAL_STEPS_MAX = 3,
    REAL_TERMS_MAX = 4096,
    REAL_LOG_MAX = 16384,
    REAL_FRAMES_MAX = 512,
    REAL_FILL_BYTES = 4000,   /* the largest value of real_space.c */
    REAL_FLOOD_FRAMES = 5000, /* of one node in a tenth of a second */
};

struct real_packet {
    struct blob *body; /* NULL: unused */
    uint32_t from, to, next_free;
    uint32_t boot_id; /* of the sender */
    bool doubled;     /* there is or was a copy */
    enum lane lane;
};

struct real_outgoing { /* frames of one turn to one peer on one lane */
    struct blob *frames[REAL_FRAMES_MAX];
    uint32_t n;
};

struct real_node {
    struct network network; /* first: the ops find the node by it */
    uint32_t self;
    uint8_t priority;
    struct sim_clock clock;
    struct memory_disk *disk;
    struct identity identity;
    struct log_store *log;
    struct state_store *state;
    struct snapshot_store *snapshots;
    struct node *node; /* NULL: down */
    struct network_events events;
    bool woken, storage_woken, paused, refused, removed;
    bool gone; /* its disk is corrupt, or it was refused for an empty one: it does not come back */
    bool corrupted;           /* it has injected corruption */
    raft_index flipped_entry; /* the corruption of its log, if any */
    size_t flipped_bit;
    bool repairable;             /* only of its state, so `corrupted` ends with a repair */
    bool must_check;             /* it has met that damage */
    struct raft_members members; /* the last that it knew while it was repairable */
    bool replaced;               /* it has another disk than it began with */
    bool dying;                  /* crashing: results no longer reach clients */
    uint64_t promised_until_ms;  /* the end of its promise to a leader, by its own clock */
    uint32_t boot_id;
    uint64_t flood_us;
    uint32_t flood_frames;
    uint64_t timer_us, stalled_until_us, wall_skew_ms;
    uint64_t lags_until_us; /* its bulk lane delivers nothing before this time */
    uint32_t slow_us;       /* added to each write of its log and its state */
    bool writing[3];        /* log, state, snapshots: the oldest job is under way */
    uint32_t held_queues;   /* a bit for each of these: no job begins */
    struct real_outgoing out[SIM_NODES_MAX][LANES];
    /* The last to arrive with a forwarded write, and with a request for a read index.  Their
     * `boot_id` is this node's. */
    struct real_packet forward, question;

    /* oracle: kept across restarts, except for the first two */
    raft_index commit, applied;
    raft_index shown; /* the latest entry that clients could see */
    raft_term disk_term;
    raft_id disk_vote;
    enum raft_role role;
    raft_term role_term;
    uint32_t n_additions; /* the requests to add it, except those that ended as not applied */
    /* Its clients' open requests for changes.  Those of real_submit_op count as open for ever. */
    uint32_t n_open_changes;
};

/* Drawn from the seed.  Chances in per mille, times in microseconds. */
struct real_options {
    uint32_t n, keys, clients;
    uint32_t witnesses;    /* a set of bits */
    uint32_t first, churn; /* nodes that begin the cluster; mean us between changes, or 0 */
    uint32_t loss, duplicate, late, unreachable;
    uint32_t stops; /* a process stops just as a message comes, which then waits in its socket */
    uint32_t delay_us, late_us, log_us, state_us;
    uint32_t fault_us, think_us, timeout_ms;
    uint32_t weight[16]; /* of each fault */
    uint32_t mix[12];    /* of each operation */
    uint32_t safety_ms;
    uint32_t election_min_ms, election_max_ms, heartbeat_ms, batch_entries, flush_ms;
    uint32_t write_buffer_bytes, degraded_after_ms;
    uint32_t state_page_bytes; /* 0: the default */
    uint64_t log_keep, snapshot_rate;
    uint32_t snapshot_chunk, snapshot_faults;
    uint32_t timeouts; /* each start draws an election timeout up to this many times as long */
    bool pre_vote, check_quorum, skewed_clocks, keep_writes, local_only, lease_stress;
    bool learner_stress; /* learners stall, and any change is requested meanwhile */
    bool auth;           /* roles and tokens come and go */
    bool programs;       /* clients send random programs, and a model checks all revisions */
    uint32_t unfinished_crashes; /* a node crashes when its disk holds part of an entry */
    uint64_t history_bytes, history_age_ms, quota;
    bool small_disks; /* a client and another program fill them */
    bool leases;      /* clients keep leases */
    bool watches;     /* clients watch */
    bool waiters;     /* clients send writes that wait */
    bool txns; /* some writes are transactions or additions, and the first key is a counter */
};

enum real_counter {
    REAL_LEADERS,
    REAL_ELECTIONS,
    REAL_STEP_DOWNS,
    REAL_COMMITS,
    REAL_FLUSHES,
    REAL_FORWARDS,
    REAL_SETS,
    REAL_DELETES,
    REAL_CAS,
    REAL_CAS_FAILED,
    REAL_BATCHES,
    REAL_BATCHES_FAILED,
    REAL_READS_LINEARIZABLE,
    REAL_READS_LEASE,
    REAL_READS_STALE,
    REAL_TOO_STALE,
    REAL_READS_REFUSED,
    REAL_UNKNOWN,
    REAL_NOT_APPLIED,
    REAL_RETRIES,
    REAL_GIVEN_UP,
    REAL_HISTORY_OPS,
    REAL_UNDECIDED,
    REAL_CRASHES,
    REAL_CRASHES_LOST_LOG,
    REAL_CRASHES_LOST_STATE,
    REAL_CRASHES_KEPT,
    REAL_CRASHES_OF_ALL,
    REAL_REPLAYS,
    REAL_PAUSES,
    REAL_PARTITIONS,
    REAL_ONE_WAY,
    REAL_LINK_CUTS,
    REAL_LINK_DELAYS,
    REAL_LOST,
    REAL_UNSENT,
    REAL_DUPLICATED,
    REAL_OLD_FORWARDS,
    REAL_OLD_QUESTIONS,
    REAL_LATE,
    REAL_STALLS,
    REAL_CORRUPTED_LOG,
    REAL_CORRUPTED_STATE,
    REAL_CORRUPT_EXITS,
    REAL_REPAIRS,
    REAL_WIPES,
    REAL_REFUSED,
    REAL_SINGLE,
    REAL_SKEWED_CLOCKS,
    REAL_CLOCK_STEPS,
    REAL_SMALL_STEPS,
    REAL_AGES,
    REAL_NO_PRE_VOTE,
    REAL_NO_CHECK_QUORUM,
    REAL_MINORITY_DOWN,
    REAL_DIGESTS_AGREED,
    REAL_COMPACTIONS,
    REAL_FREQUENT_SNAPSHOTS,
    REAL_COPIES,
    REAL_PARTS,
    REAL_PARTS_REPEATED,
    REAL_FETCHES_RESUMED,
    REAL_SNAPSHOTS_SENT,
    REAL_INSTALLS,
    REAL_INSTALLS_PENDING,
    REAL_SNAPSHOTS_DAMAGED,
    REAL_SNAPSHOTS_REFUSED,
    REAL_SNAPSHOT_DISK_FULL,
    REAL_CRASHES_OF_FETCHER,
    REAL_CRASHES_OF_SENDER,
    REAL_ADDS,
    REAL_REMOVES,
    REAL_REPLACES,
    REAL_PROMOTES,
    REAL_LEADS,
    REAL_RESERVATIONS,
    REAL_LEARNERS_REPLACED,
    REAL_LEARNER_STALLS,
    REAL_CHANGES_UNDER_WAY,
    REAL_CHANGES_AT_RISK,
    REAL_NOTIFIED_REMOVED,
    REAL_AUTH_RUNS,
    REAL_TOKEN_WRITES,
    REAL_FORBIDDEN_WRITES,
    REAL_REVOKED_WRITES,
    REAL_TOKEN_READS,
    REAL_REFUSED_READS,
    REAL_TXNS,
    REAL_TXNS_ELSE,
    REAL_COUNTS,
    REAL_COUNTS_FAILED,
    REAL_PROGRAM_RUNS,
    REAL_PROGRAMS,
    REAL_REVERTS,
    REAL_LATE_FAILURES,
    REAL_READONLY_PROGRAMS,
    REAL_DEFERRED_READS,
    REAL_PAST_READS,
    REAL_READS_COMPACTED,
    REAL_READS_OVERTAKEN,
    REAL_READS_ACROSS_FLUSHES,
    REAL_READS_ACROSS_SWEEPS,
    REAL_READS_ACROSS_INSTALLS,
    REAL_RANGES_WATCHED,
    REAL_LEADER_COMPACTIONS,
    REAL_CLIENT_COMPACTIONS,
    REAL_SWEEPS,
    REAL_QUOTA_REFUSALS,
    REAL_UNFINISHED_FLUSHES,
    REAL_UNFINISHED_LOADS,
    REAL_SHOWN_EARLY,
    REAL_AUTH_EDITS,
    REAL_CHARGE_LIMITS,
    REAL_SPACE_REFUSALS,
    REAL_SPACE_STALLS,
    REAL_REFILLS,
    REAL_LEASE_RUNS,
    REAL_LEASES_KEPT,
    REAL_LEASES_ENDED,
    REAL_WATCH_RUNS,
    REAL_WATCHED,
    REAL_WATCHES_COMPACTED,
    REAL_REPLAYED,
    REAL_RESENT,
    REAL_LOCKS_TAKEN,
    REAL_WAITS_SERVED,
    REAL_WAITS_FORWARDED,
    REAL_WAITS_ACROSS_TERMS,
    REAL_WAITS_ACROSS_INSTALLS,
    REAL_WAITS_IN_ORDER,
    REAL_WAITS_LOST_RACES,
    REAL_WAITS_TIMED_OUT,
    REAL_WAITS_POLLED,
    REAL_WAITS_CANCELLED,
    REAL_WAITS_FAILED,
    REAL_WAITS_UNKNOWN,
    REAL_WAITS_REPLAYED,
    REAL_WAITS_TURNS,
    REAL_SLOW_MACHINES,
    REAL_RECOVERIES,
    REAL_RESTORES,
    REAL_SUPERSEDED,
    REAL_DRILLS,
    REAL_MARKS,
    REAL_TWO_WITNESSES,
    REAL_FAILOVERS,
    REAL_DOWNGRADES,
    REAL_LATE_DOWNGRADES,
    REAL_FINALIZED,
    REAL_FINALIZE_REFUSED,
    REAL_NEXT_REFUSED,
    REAL_NEXT_COMMITTED,
    REAL_COUNTERS
};

/* A client's request; lives until the node has done it, though its client may have given up. */
struct real_op {
    struct op op;
    TAILQ_ENTRY(real_op) link; /* of all that live */
    uint32_t client, node;
    uint32_t boot_id; /* of the node */
    bool abandoned;
    uint64_t call;
    uint32_t kind; /* enum real_kind */
    uint32_t n;
    uint32_t key[REAL_STEPS_MAX];
    struct kv_op kv[REAL_STEPS_MAX];
    char value[REAL_STEPS_MAX][24];
    uint64_t floor_index, floor_revision; /* acknowledged when it was asked */
    uint64_t asked_us;
    uint64_t installs; /* of snapshots at its node, when it was asked */
};

struct real_client {
    struct real_op *current;
    uint64_t next_value;
    uint64_t revision[REAL_KEYS_MAX]; /* last seen, for compare-and-set */
};

enum real_kind {
    REAL_SET,
    REAL_GET,
    REAL_GET_LEASE,
    REAL_GET_STALE,
    REAL_DELETE,
    REAL_SET_IF,
    REAL_BATCH,
    /* in place of the others, if there are transactions: */
    REAL_COUNT,
    REAL_TXN,
    REAL_KINDS
};

struct real_world {
    uint64_t seed, now_us, sequence;
    struct sim_random random;
    struct real_options options;
    struct sim_machine machine;
    uint64_t *coverage;
    struct sim_heap heap;
    struct real_node node[SIM_NODES_MAX];
    struct node_peer peers[MEMBERS_MAX];
    bool healed;
    bool calm; /* all voters keep up, so no witness may be in use */
    uint64_t healed_us, old_order, longest_timeout_us;
    uint64_t longest_transfer_us; /* of a snapshot after healing, at its limited rate */
    uint32_t minority;            /* healed: nodes that stay down */
    bool cut[SIM_NODES_MAX][SIM_NODES_MAX];
    uint64_t delayed_until[SIM_NODES_MAX][SIM_NODES_MAX];
    uint64_t busy_until[SIM_NODES_MAX][SIM_NODES_MAX]; /* of each link, by its bandwidth */
    struct real_packet *packets;
    uint32_t n_packets, free_packet;
    struct real_client client[REAL_CLIENTS_MAX];
    char key[REAL_KEYS_MAX][16];
    struct linear_history *history;
    TAILQ_HEAD(, real_op) ops;
    uint64_t last_write_sent, last_write_applied; /* of real_write_one, numbered from 1 */

    /* oracle */
    bool keeps_order; /* no body overtakes another, as on a connection that does not break */
    uint64_t last_arrival_us[SIM_NODES_MAX][SIM_NODES_MAX][LANES];
    raft_id leader_of[REAL_TERMS_MAX];
    raft_term led; /* the highest term that has had a leader */
    raft_id vote_of[REAL_TERMS_MAX][SIM_NODES_MAX];
    raft_index committed, configured; /* the last entry, and the last configuration */
    struct raft_position mark;        /* the highest that a witness was sent */
    struct {
        uint64_t hash;
        raft_term term, committed_in;
    } entry[REAL_LOG_MAX];           /* by index */
    uint64_t digest[REAL_LOG_MAX];   /* of the state after each entry; 0: not seen yet */
    uint64_t reported[REAL_LOG_MAX]; /* the state machine's own digest there */
    uint64_t account[REAL_LOG_MAX];  /* a checksum of its account there */
    raft_index acked_index;          /* highest index of an acknowledged write */
    uint32_t n_acked;
    struct {
        uint64_t at_us;
        raft_index index;
    } acked[REAL_LOG_MAX];   /* each time that it rose */
    uint64_t acked_revision; /* highest revision that a client has seen */
};

enum real_event {
    REAL_PROGRAM,
    REAL_TIMER,
    REAL_DELIVER,
    REAL_DISK,
    REAL_CLIENT,
    REAL_FAULT,
    REAL_CHANGE,
    REAL_RESTART,
    REAL_RESUME,
    REAL_GIVE_UP,
    REAL_AUTH,
    REAL_LEASE,
    REAL_WATCH,
    REAL_RETRY,
    REAL_WAITER,
    REAL_SPACE,
    REAL_VERSIONS
};

struct real_world *real_world(void); /* one for all runs of this process */

/* ---- real_driver.c */
void real_begin(struct real_world *w, uint64_t seed, uint64_t *coverage);
void real_nodes_start(struct real_world *w);
void real_end(struct real_world *w);
uint64_t real_local_ms(const struct real_node *m);
/* Runs the node until it has nothing to do at this moment; then sends its messages. */
void real_turn(struct real_world *w, uint32_t i);
void real_body(struct real_world *w, uint32_t i, const struct envelope *envelope,
               struct blob *body);
void real_refusal(struct real_world *w, uint32_t i, raft_id by, const struct refusal *refusal);
void real_unreachable(struct real_world *w, uint32_t i, raft_id peer, enum lane lane,
                      const struct blob *unsent);
void real_submit(struct real_world *w, struct real_op *op);
void real_submit_op(struct real_world *w, uint32_t node, struct op *op);
/* queue: 0 log, 1 state, 2 snapshots. */
void real_disk_done(struct real_world *w, uint32_t i, uint32_t queue);
void real_crash(struct real_world *w, uint32_t i, size_t kept_log, size_t kept_state);
void real_restart(struct real_world *w, uint32_t i);
void real_wipe(struct real_world *w, uint32_t i);
bool real_may_wipe(const struct real_world *w, uint32_t i);
/* The logs know it with the disk that it has lost. */
bool real_lost_disk_is_recorded(const struct real_world *w, uint32_t i);
bool real_is_up(const struct real_world *w, uint32_t i);
int real_leader(const struct real_world *w); /* of the highest term; -1: none */
/* Whether the members stay as they are, and any one of them may fail. */
bool real_is_whole(const struct real_world *w);
bool real_has_preference(const struct real_world *w);     /* the priorities differ */
bool real_exists(const struct real_world *w, raft_id id); /* a reserved id may have no node */
uint32_t real_slot(const struct real_world *w, raft_id id);

/* ---- real_run.c */
void real_run_event(struct real_world *w);         /* the next one */
void real_pause(struct real_world *w, uint32_t i); /* for up to ten election timeouts */

/* ---- real_network.c */
void real_net_init(struct real_node *m);
void real_post_all(struct real_world *w, uint32_t i);
void real_forget_outgoing(struct real_node *m);
void real_arrive(struct real_world *w, uint32_t packet);
/* The worst delay that a follower's question can have: a copy reaches the node `i` just after a
 * client's request, if that node is a deposed leader. */
void real_repeat_old_question(struct real_world *w, uint32_t i);
void real_drop_packet(struct real_world *w, uint32_t packet);
void real_net_end(struct real_world *w);

/* ---- real_client.c */
void real_clients_start(struct real_world *w);
void real_client_next(struct real_world *w, uint32_t client);
void real_client_gives_up(struct real_world *w, uint32_t client, uint64_t call);
void real_node_lost(struct real_world *w, uint32_t node); /* its results reach no client */
void real_clients_read_all(struct real_world *w);
void real_clients_check(struct real_world *w);
void real_clients_end(struct real_world *w);
/* Reads the latest value of the step's key into the step; the value is kept in `text`. */
enum err real_get(struct statemachine *sm, struct linear_step *step, char text[32]);
/* Sends a write that belongs to no client.  Returns false if the node is down or a witness. */
bool real_write_one(struct real_world *w, uint32_t node);

/* ---- real_snapshot.c */
void real_snapshot_options(struct real_world *w);
void real_snapshot_fault(struct real_world *w, void (*crash)(struct real_world *, uint32_t));
void real_snapshot_heal(struct real_world *w);
void real_snapshot_start(struct real_world *w, uint32_t i); /* before the stores are opened */
void real_snapshot_count(struct real_world *w, const struct node_stats *stats);
void real_check_base(struct real_world *w, uint32_t i);

/* ---- real_repair.c */
void real_repair_without_space(struct real_world *w, uint32_t i);
void real_repair_start(struct real_world *w, uint32_t i); /* before the stores are opened */
/* The node has ended for damage.  True: it starts again. */
bool real_repair_restarts(struct real_world *w, uint32_t i);
void real_check_repair(struct real_world *w, struct real_node *m);

/* ---- real_membership.c */
void real_members_options(struct real_world *w);
void real_members_begin(struct real_world *w);
void real_members_change(struct real_world *w);
/* Leadership, from the node `at` to `to`. */
void real_members_hand_over(struct real_world *w, uint32_t at, uint32_t to);
bool real_is_member(const struct real_world *w, uint32_t i); /* by the leader's configuration */
bool real_members_settled(const struct real_world *w);
/* Every configuration has a majority without the nodes that stay down. */
bool real_can_do_without(const struct real_world *w);
/* has[i]: node i has it. */
bool real_has_majority(const struct real_world *w, const struct node *node, const bool *has);

/* ---- real_witness.c */
static inline bool real_is_witness(const struct real_world *w, uint32_t i)
{
    return w->options.witnesses >> i & 1;
}
void real_witness_options(struct real_world *w);
bool real_has_mark(const struct real_node *m, raft_index index,
                   raft_term term); /* or a later one */
void real_witness_check_frame(struct real_world *w, const struct node *sender,
                              const struct frame *frame);
/* Only nodes that are down or damaged have the entry of the highest mark. */
bool real_waits_for_marked_entry(const struct real_world *w);
void real_must_fail_over(struct real_world *w, uint64_t patience_us,
                         void (*must_write)(struct real_world *));

/* ---- real_leader_change.c */
void real_must_hide_leader_change(struct real_world *w, uint64_t patience_us);
void real_check_written_once(struct real_world *w, struct statemachine *sm);

/* ---- real_split.c */
void real_split_begin(void);
void real_split_play(struct real_world *w, void (*must_write)(struct real_world *));
/* True: the second cluster runs at the packet's destination, and has refused the sender. */
bool real_split_answers(struct real_world *w, const struct real_packet *packet);
void real_split_fenced(struct real_node *m, const char *raft_addr);

/* ---- real_versions.c */
void real_versions_reset(void);
void real_versions_begin(struct real_world *w); /* before the nodes start */
void real_versions_next(struct real_world *w);
void real_versions_heal(struct real_world *w);
uint16_t real_versions_supported(uint32_t i);
void real_versions_turn(struct real_world *w, uint32_t i);
void real_versions_committed(struct real_world *w, const struct record *record);
void real_versions_refusal(const struct refusal *refusal);

/* real_clocks.c */
uint64_t real_wall_ms(const struct real_node *m);
/* Returns true if most clocks may have been wrong, and the entry counts that as an outage. */
bool real_clocks_mistook_outage(const struct record *record);
/* Returns how far the entry's stamp was behind the true time. */
uint64_t real_clocks_lag_us(const struct record *record, uint64_t proposed_us);
void real_clocks_reset(void);
void real_clocks_begin(struct real_world *w); /* before the nodes start */
void real_clocks_set(struct real_world *w, uint32_t i);
void real_clocks_excuse(void); /* from now on, more than one clock may be wrong */
void real_clocks_turn(const struct real_node *m);
void real_clocks_committed(struct real_world *w, const struct record *record);

/* ---- real_clock_steps.c */
void real_clock_steps_reset(void);
void real_clock_steps_play(struct real_world *w);
void real_clock_steps_turn(const struct real_node *m);
void real_clock_steps_committed(const struct record *record);

/* ---- real_auth.c */
void real_auth_begin(struct real_world *w);
void real_auth_next(struct real_world *w);
/* Once for each entry, in order. */
void real_auth_committed(struct real_world *w, const struct record *record);
/* The entry's identity was allowed to do what it asks. */
bool real_auth_admitted(const struct real_world *w, raft_index index);

/* ---- real_store.c, real_programs.c */
void real_store_options(struct real_world *w);
void real_store_configure(const struct real_world *w, struct node_config *config);
void real_store_begin(struct real_world *w);
void real_store_committed(struct real_world *w, const struct record *record);
enum err real_store_refusal(raft_index index); /* for lack of space or quota, or OK */
void real_store_started(struct real_world *w, uint32_t i);
void real_store_turn(struct real_world *w, uint32_t i);
bool real_has_unfinished_entry(struct memory_disk *disk);
bool real_store_wants_crash(struct real_world *w, uint32_t i); /* after a write to its state */
void real_store_heal(struct real_world *w);
void real_programs_next(struct real_world *w, uint32_t client);

/* ---- real_leases.c: the same */
void real_leases_begin(struct real_world *w);
void real_leases_next(struct real_world *w);
void real_leases_committed(struct real_world *w, const struct record *record);
void real_leases_turn(struct real_world *w, const struct real_node *m);
bool real_leases_remain(const struct real_world *w);         /* granted, and not ended */
uint64_t real_lease_promised_us(const struct real_world *w); /* of LEASE_TTL_MIN_MS */

/* ---- real_space.c */
struct real_filler { /* its latest write */
    uint64_t asked_us;
    bool is_waiting;
    enum err err;
};
void real_space_begin(struct real_world *w);
void real_space_options(struct real_world *w);
void real_space_new_disk(struct real_world *w, uint32_t i);
void real_space_next(struct real_world *w);
/* Puts a new key through any node.  0 bytes: deletes all such keys. */
const struct real_filler *real_space_write(struct real_world *w, uint32_t value_bytes);
void real_space_heal(struct real_world *w);
void real_space_started(uint32_t i);
void real_space_promised(uint32_t i, uint64_t charge_limit);
void real_space_committed(struct real_world *w, const struct record *record);
void real_space_turn(struct real_world *w, uint32_t i);

/* ---- real_retries.c */
void real_retries_begin(struct real_world *w);
void real_retries_next(struct real_world *w);
void real_retries_committed(const struct real_world *w, const struct record *record);

/* ---- real_waiters.c */
void real_waiters_begin(struct real_world *w);
void real_waiters_next(struct real_world *w);
/* Call after real_store_committed. */
void real_waiters_committed(struct real_world *w, const struct record *record);
void real_waiters_turn(struct real_world *w, const struct real_node *m);
/* Runs until the only open requests are waiters whose condition is false. */
void real_must_wake_waiters(struct real_world *w, uint64_t patience_us);
/* Serves a waiter at each node, and then cancels all others. */
void real_must_serve_all_nodes(struct real_world *w, uint64_t patience_us);
/* The queue in `sm` must have exactly the jobs that were appended and not taken. */
void real_check_jobs(struct real_world *w, struct statemachine *sm);
void real_waiters_end(void);

/* ---- real_watches.c */
void real_watches_begin(struct real_world *w);
void real_watches_next(struct real_world *w, uint32_t client_id);

/* ---- real_invariants.c */
void real_check_turn(struct real_world *w, uint32_t i);
/* Also in the middle of a turn, before a client learns what the turn has committed. */
void real_check_commit(struct real_world *w, struct real_node *m);
void real_check_start(struct real_world *w, uint32_t i);
void real_check_frame(struct real_world *w, uint32_t from, uint32_t to, const struct blob *frame);
void real_check_stored(struct real_world *w, uint32_t i);
void real_acked(struct real_world *w, raft_index index, uint64_t revision);
void real_check_read(struct real_world *w, const struct real_op *op);
uint64_t real_digest(struct statemachine *sm);
void real_check_converged(struct real_world *w);

#endif
