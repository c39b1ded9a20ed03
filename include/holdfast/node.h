/* node.h - the driver: feeds the Raft core, the disks, the peers and the waiting clients.
 *
 * Owns no thread, socket, file or clock: it is handed stores, a network and the time, so that the
 * simulator runs the same code.  Loop thread only.
 *
 * The runner's duties: call node_run when node_deadline is reached and at the end of every loop
 * iteration in which wake was called; call node_on_storage when a store woke the loop; pass the
 * network's events (node_network_events). */
#ifndef HOLDFAST_NODE_H
#define HOLDFAST_NODE_H

#include <holdfast/auth.h>
#include <holdfast/err.h>
#include <holdfast/histogram.h>
#include <holdfast/limits.h>
#include <holdfast/obstacle.h>
#include <holdfast/op.h>
#include <holdfast/peer.h>
#include <holdfast/progress.h>
#include <holdfast/raft.h>
#include <holdfast/shortage.h>
#include <holdfast/statemachine.h>
#include <holdfast/storage.h>
#include <holdfast/wire.h>

struct node_peer {
    raft_id id;
    char raft_addr[ADDRESS_MAX + 1];
    bool learner;
};

struct node_config {
    struct identity identity;
    char http_addr[ADDRESS_MAX + 1]; /* announced to clients */
    /* The cluster's initial configuration; a joining node receives it from a member.  A stored
     * configuration takes precedence, and this one may then be empty. */
    struct node_peer members[MEMBERS_MAX];
    uint32_t n_members;
    bool bootstraps; /* this node bootstraps the cluster with them; else it joins */
    uint32_t election_min_ms, election_max_ms, heartbeat_ms;
    uint32_t batch_entries;     /* entries in one append message */
    uint32_t linger_ms;         /* batching delay for followers that a commit does not need */
    uint32_t degraded_after_ms; /* symptoms lasting this long mean degraded; 0: never */
    uint32_t flush_ms;          /* longest time that applied state waits for the state store */
    uint64_t scrub_ms;          /* time between verifications of the state; 0: none */
    uint64_t log_keep;          /* applied and flushed entries kept for lagging followers */
    uint64_t log_keep_bytes;    /* approximate size limit of those entries */
    uint64_t snapshot_rate;     /* snapshot bytes sent per second; 0: unlimited */
    uint32_t snapshot_chunk;    /* bytes per request, <= SNAPSHOT_CHUNK_MAX; 0: the default */
    uint64_t cache_bytes;       /* memory for the write buffer and the pages of its flush */
    uint64_t history_bytes;     /* as leader, compact so that this many bytes of changes remain */
    uint64_t history_age_ms;    /* and compact what is older than this; 0: no limit by age */
    uint64_t quota;             /* bytes of live data, logged while this node leads; 0: none */
    uint8_t leader_priority;    /* a healthy voter with a higher one takes over */
    uint64_t protections; /* recorded in the state with each flush; see statemachine_protections */
    uint64_t seed;
    /* Random bytes that become the directory's key if the log has none, as in a memory store. */
    unsigned char secret[DIRECTORY_KEY_SIZE];
    bool pre_vote, check_quorum;
};

/* Callbacks that the runner provides. */
struct node_host {
    uint64_t (*now_ms)(void *arg);  /* monotonic */
    uint64_t (*now_us)(void *arg);  /* the same clock */
    uint64_t (*wall_ms)(void *arg); /* for time stamps only: of entries, of the status */
    void (*wake)(void *arg);        /* call node_run at the end of this loop iteration */
    /* The cluster refuses this node permanently (wrong cluster, replaced data directory). */
    void (*refused)(void *arg, const char *why);
    /* This node was removed from the cluster and has recorded that (log meta row `removed`): shut
     * down cleanly.  Called once.  NULL: `refused` is called instead. */
    void (*removed)(void *arg, const char *why);
    /* Stored data is unreadable (ERR_CORRUPT, ERR_IO): stop serving, and check the stores before
     * the next node_new.  May be NULL. */
    void (*damaged)(void *arg, enum err err);
    /* Whether this CREDENTIAL_ROOT's token is still valid.  NULL: root tokens stay valid. */
    bool (*is_root)(void *arg, const struct credential *credential);
    /* Decrypts credential->sealed with the stored token that it names; see
     * admission_unseal.  May be NULL. */
    void (*unseal)(void *arg, struct credential *credential, const struct auth_token *stored);
    /* A traced write that a follower forwarded has completed.  May be NULL. */
    void (*traced)(void *arg, const struct op *op, uint64_t took_us);
    /* This node is fenced, because a cluster that has superseded its own has answered at
     * `raft_addr`.  It keeps running.  node_new calls this if an earlier run was fenced. */
    void (*fenced)(void *arg, const char *raft_addr);
    void *arg;
};

struct node;

/* Reads the stores and starts as a follower; does not block.  ERR_CORRUPT, ERR_IO, ERR_NOT_FOUND
 * (neither the stores nor config list the members), ERR_FOREIGN with details in `message`
 * (STORAGE_MESSAGE_MAX). The stores and the network are borrowed and outlive the node.  If `state`
 * is damaged, the node repairs it from another member; ERR_CORRUPT if it knows none. */
MUST_CHECK enum err node_new(const struct node_config *config, const struct node_host *host,
                             struct log_store *log, struct state_store *state,
                             struct snapshot_store *snapshots /* NULL: none are sent or fetched */,
                             struct network *network, struct node **out, char *message);
/* Completes every pending op with ERR_SHUTTING_DOWN and its actual outcome.  Close the stores
 * first: their jobs may still point into the node. */
void node_free(struct node *node);

/* The network's callbacks, for transport_start. */
struct network_events node_network_events(struct node *node);

/* Called by readers of the state machine that got ERR_CORRUPT or ERR_IO. */
void node_damaged(struct node *node, enum err err);

/* Updates only degraded_after_ms, linger_ms, flush_ms, log_keep, quota, snapshot_rate, cache_bytes,
 * scrub_ms, leader_priority and the history limits. */
void node_reconfigure(struct node *node, const struct node_config *config);

void node_run(struct node *node);
uint64_t node_deadline(const struct node *node); /* on the host's monotonic clock, ms */
void node_on_storage(struct node *node);         /* a store has completions */

/* Stop: transfer leadership, refuse new ops, flush the state.  node_stopped turns true when
 * nothing is left to wait for or `timeout_ms` has passed. */
void node_stop(struct node *node, uint32_t timeout_ms);
bool node_stopped(const struct node *node);

/* ---- operations (op.h) */

/* Auth is enabled in the applied state: CREDENTIAL_UNCHECKED counts as CREDENTIAL_NONE.  Any thread
 * may ask. */
bool node_auth_enabled(const struct node *node);
/* The node was restored or recovered, and its new cluster has not served yet. */
bool node_has_adopted_state(const struct node *node);

/* The time that a request may need with the disks and links as they were last measured.  Any thread
 * may ask. */
uint32_t node_request_timeout_ms(const struct node *node);

/* Clears the op's previous result, and takes the op until `done`. */
void node_submit(struct node *node, struct op *op);

/* For tests, which compare the state with what ops return. */
struct statemachine *node_statemachine(struct node *node);

/* ---- status and statistics */

struct node_status {
    raft_id id, leader, vote;
    enum raft_role role;
    raft_term term;
    raft_index commit, applied, first, last, durable; /* durable: applied and in the state store */
    uint64_t revision, keys;
    uint64_t timeline;    /* statemachine_timeline */
    bool catching_up;     /* since its start.  Its state may be older than one that it has shown, so
                           * clients see it only with CONSISTENCY_STALE */
    uint64_t compacted;   /* statemachine_compacted */
    bool compacted_early; /* recently, as leader, because space was short */
    uint64_t digest;      /* of the state after the applied entry */
    enum state_divergence divergence;
    bool repairing;   /* its state was damaged; it serves no clients until it has a new
                       * one and has caught up */
    bool stateless;   /* it is repairing, and has no new state yet */
    uint64_t repairs; /* completed, since the data directory was made */
    bool repaired;    /* since this node was started */
    bool scrubbing;
    uint64_t scrubbed_ms; /* wall clock at the end of the last scrub; 0: none since startup */
    bool defragmenting;
    uint64_t last_backup_ms;           /* statemachine_last_backup_ms */
    uint64_t file_bytes, unused_bytes; /* of log and state: on the disk, and in free pages */
    bool importing;                    /* statemachine_is_importing */
    bool split;                        /* see node_cluster.other */
    bool has_identities;               /* roles or tokens */
    bool auth_enabled;
    uint64_t wall_ms;           /* this node's wall clock */
    uint64_t clock_ms;          /* base for a token's `expires_ms`: the later of wall_ms and the
                                 * state's clock */
    uint32_t heartbeat_ms;      /* heartbeat interval of an idle leader */
    uint64_t leader_silence_ms; /* since the leader's last message; 0 on the leader */
    uint64_t election_due_ms;   /* without a leader: time left for an ordinary election; or 0 */
    uint64_t log_write_us;      /* smoothed latency of log writes; 0: no recent writes */
    uint8_t degraded;           /* bits by enum degradation */
    uint64_t majority_round_trip_us; /* 0: not known */
    int64_t clock_ahead_ms;          /* relative to the clocks of a majority */
    bool disk_stalled, stopping, no_space;
    long pinned_by;                  /* the process whose pinned pages cause no_space; else 0 */
    bool space_low;                  /* the disk or the quota will soon refuse writes */
    enum shortage shortage;          /* what is short, with no_space or space_low */
    bool near_quota;                 /* the quota comes first */
    uint64_t data_bytes;             /* live keys and values, as the quota counts them */
    uint64_t history_bytes;          /* of the changes after the compaction revision */
    uint64_t reusable_bytes;         /* allocated for the state, and not in use */
    uint64_t free_bytes;             /* for new data on this node, in that file and on its disk */
    bool snapshot_too_large;         /* it needs one, and has no space for it */
    uint64_t largest_snapshot_bytes; /* the largest one that it could store */
    bool at_quota;                   /* the quota is reached */
    uint64_t quota;                  /* 0: no quota */
    bool fetching;                   /* a snapshot; progress is in the next two */
    uint64_t fetch_bytes, fetch_size;
    raft_index unknown_entry;   /* the leader has sent this, and it needs a newer program; or 0 */
    uint16_t cluster_version;   /* of the current configuration (wire.h) */
    bool bootstrapping;         /* waits for all initial members to start */
    bool voter, learner;        /* in the active configuration; neither: not a member (yet) */
    bool witness;               /* `last` is its mark */
    uint64_t fewer_copies_ms;   /* for so long a witness has stood in for a node; 0: it does not */
    bool bypassed;              /* it stands in for this node, which is therefore not ready */
    raft_index refused_by_mark; /* no leader, and the witness's mark at this index is ahead; or 0 */
    char waits_for[128];        /* then: the silent voters with data, separated by commas */
    raft_index leader_commit;   /* as last reported by the leader; 0: never */
    char leader_http[ADDRESS_MAX + 1]; /* "" if not known */
    struct obstacles obstacles;        /* why this node cannot serve clients now */
};
void node_status(const struct node *node, struct node_status *out);

/* Whether its revision and its number of keys mean anything. */
static inline bool node_status_has_revision(const struct node_status *status)
{
    return !status->catching_up && !status->witness;
}

struct node_stats {
    uint64_t elections_started, terms_led, step_downs, leader_changes;
    uint64_t leaders_seen;     /* changes other than the loss of a leader */
    uint64_t proposals_failed; /* by a timeout, by overload or for lack of a leader */
    uint64_t msgs_in[RAFT_MSG_TYPES], msgs_out[RAFT_MSG_TYPES];
    uint64_t proposals, proposal_batches, reads, read_rounds, forwarded_out, forwarded_in;
    uint64_t applied_entries, flushes, digests_agreed;
    uint64_t compactions; /* writes that dropped entries */
    uint64_t snapshot_copies, snapshots_sent, snapshot_chunks_out, snapshot_bytes_out;
    uint64_t snapshots_installed, snapshots_resumed, snapshots_damaged;
    uint64_t snapshot_chunks_in, snapshot_chunks_repeated, snapshot_bytes_in;
    uint64_t snapshot_ms; /* total time from requesting snapshots to having installed them */
    uint64_t scrubs, defrags;
    uint64_t backups, backup_bytes; /* snapshots made for clients, and bytes read */
    /* Write latency on the leader, in microseconds: until proposed, then until committed, then
     * until answered. */
    struct histogram queue_us, replicate_us, answer_us;
    struct histogram batch_entries; /* in one proposal */
    struct histogram log_us;        /* on each node: entries handed to the log until they are
                                     * durable */
    struct histogram flush_us, round_trip_us; /* of the state; of probes */
    uint64_t degraded_handovers, watches, leases, leased_keys, leases_expired;
    uint64_t history_revisions, history_bytes; /* after the compaction revision */
    uint64_t proposals_waiting, proposals_waiting_bytes, reads_waiting, pending_bytes;
    uint64_t idempotency_keys;
    uint64_t page_wait_us, pause_us; /* of the loop so far; the pause that it announces now */
    struct log_stats log;
    struct state_stats state;
};
void node_stats(struct node *node, struct node_stats *out);

/* This node's view of a member.  Name and addresses are empty until announced. */
struct node_member {
    raft_id id;
    bool witness;
    bool can_lead;    /* a voter with data that is healthy enough to take over now */
    uint8_t priority; /* as last reported */
    bool voter;
    bool leaving;            /* removed by the change in progress */
    bool stays;              /* a learner that is not made a voter */
    raft_id replaces;        /* the member removed when this learner is promoted; 0: none */
    uint64_t silence_ms;     /* since its last message; UINT64_MAX: never; 0: this node */
    uint64_t acknowledge_us; /* on the leader: how long it takes to acknowledge entries, smoothed;
                                0: not known */
    bool is_measured;        /* it answers probes, or is this node; else these are 0: */
    uint32_t round_trip_us;  /* from this node */
    int64_t clock_ahead_ms;  /* relative to this node's clock */
    struct measurements measured;
    uint64_t probes_unanswered; /* while it was silent */
    bool receiving;             /* a large message from it is arriving */
    bool blocked, narrow;       /* the link to it (struct link_status) */
    struct link_failure link;   /* why this node cannot connect to it */
    char name[NODE_NAME_MAX + 1];
    char raft_addr[ADDRESS_MAX + 1], http_addr[ADDRESS_MAX + 1];
};

/* A copy of the whole state that is under way. */
struct node_transfer {
    enum { TRANSFER_FETCH, TRANSFER_DEFRAG, TRANSFER_SEND, TRANSFER_BACKUP } kind;
    raft_id to; /* TRANSFER_SEND */
    struct task_progress progress;
};
enum { NODE_TRANSFERS_MAX = 8 }; /* further backups are not listed */
uint32_t node_members(const struct node *node, struct node_member *out /* MEMBERS_MAX */);

enum { NODE_LOG_TERMS_MAX = 16 };

/* A second cluster that claims a member of this one, after `holdfast recover` or `restore`. */
struct other_cluster {
    char raft_addr[ADDRESS_MAX + 1]; /* of one of its nodes; "": there is none */
    bool is_newer;                   /* it has superseded this cluster */
};

/* A member of an earlier cluster that finds another cluster, its rival, at a voter's address
 * (src/node/membership/survivors.h). */
enum { SURVIVOR_PATH_MAX = 255 };
struct survivor {
    char name[NODE_NAME_MAX + 1], raft_addr[ADDRESS_MAX + 1];
    char data_dir[SURVIVOR_PATH_MAX + 1]; /* its own directory; "": it has none, or a longer path */
    struct raft_position last;            /* the end of its log */
    bool witness, has_leader;
    char rival_addr[ADDRESS_MAX + 1]; /* where it has found the rival last */
    bool rival_has_leader;            /* else the rival was restored, and has not formed yet */
};

/* What the node at `raft_addr` says about itself. */
struct occupant {
    const char *raft_addr;
    uint64_t cluster;
    raft_id id;
    raft_incarnation incarnation;
    bool bootstrapping, has_leader;
    bool has_lineage; /* its cluster was recovered or restored */
};
/* Whether the occupant shows that this node is a survivor.  If so, `out` describes this node,
 * except for its data_dir. */
bool node_is_displaced(const struct node *node, const struct occupant *occupant,
                       struct survivor *out);
/* Lists a survivor, this node or another, in the node's status for at most ten seconds. */
void node_note_survivor(struct node *node, const struct survivor *survivor);

/* The cluster, as an op returns it. */
struct node_cluster {
    uint32_t n;
    struct node_member at[MEMBERS_MAX];
    bool knows_first; /* `first` holds the initial configuration */
    struct configuration first;
    struct other_cluster other;
    uint32_t n_survivors;
    struct survivor survivors[MEMBERS_MAX];
    raft_term last_term; /* of the last entry in this node's log, even if that is compacted */
    uint32_t n_transfers;
    struct node_transfer transfers[NODE_TRANSFERS_MAX];
    uint32_t n_log_terms;
    struct raft_run log_terms[NODE_LOG_TERMS_MAX]; /* of this node's log, newest first */
};
/* The address of a node, member or not; NULL if unknown. */
const char *node_address(const struct node *node, raft_id id);
/* The member `id` has reported this address, outside the peer links.  They check its identity when
 * they connect there. */
void node_member_moved(struct node *node, raft_id id, const char *raft_addr);
/* Another member lists this one.  If it is in no configuration here, it is greeted: it may lead. */
void node_greet_if_unknown(struct node *node, raft_id id, const char *raft_addr);

const struct identity *node_identity(const struct node *node);

/* For verifier_init (verify.h): checks that a node could use the state. */
extern const struct state_checks node_state_checks;

#endif
