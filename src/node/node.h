/* node.h - one member of a cluster: connects the Raft core with the disks, the peers and the
 * requests of clients.
 *
 * A node owns no thread, socket, file or clock.  Its *host* gives it the stores, a network and the
 * time, so the server and the simulator run the same code.  Call these functions only on the event
 * loop's thread, unless a comment says otherwise.
 *
 * The host must:
 *  - call node_run when node_deadline is reached, and at the end of each loop iteration in which
 *    the node has called `wake`;
 *  - call node_on_storage when a store has finished a job;
 *  - pass the network's events to the callbacks of node_network_events. */
#ifndef NODE_NODE_H
#define NODE_NODE_H

#include <auth/auth.h>
#include <auth/stance.h>
#include <auth/token_expiry.h>
#include <base/err.h>
#include <base/error_text.h>
#include <base/histogram.h>
#include <base/limits.h>
#include <base/os/shortage.h>
#include <base/progress_report.h>
#include <node/obstacle.h>
#include <node/op.h>
#include <node/situation.h>
#include <peer/peer.h>
#include <peer/refusal.h>
#include <raft/raft.h>
#include <statemachine/statemachine.h>
#include <storage/directory_identity.h>
#include <storage/log_store.h>
#include <storage/state_store.h>
#include <wire/configuration.h>
#include <wire/member_report.h>

struct node_peer {
    raft_id id;
    char raft_addr[ADDRESS_MAX + 1];
    bool learner;
};

struct node_config {
    struct identity identity;
    char http_addr[ADDRESS_MAX + 1]; /* The address to which other members redirect clients. */
    /* The cluster's initial members.  A node that joins gets this list from an existing member.
     * Once the log or the state contains a configuration, that configuration takes precedence, and
     * this list may be empty. */
    struct node_peer members[MEMBERS_MAX];
    uint32_t n_members;
    /* True if this node founds a new cluster together with `members`, and false if it joins an
     * existing cluster. */
    bool bootstraps;
    /* How long a founder of an empty cluster waits for calls from an earlier cluster
     * (identity/founding.h), or 0 if there can be none. */
    uint32_t founder_listens_ms;
    uint32_t election_min_ms, election_max_ms, heartbeat_ms;
    uint32_t batch_entries; /* The most entries in one append message. */
    /* The node counts as degraded once its disk, network or clock has performed badly for this
     * long.  "Badly" means much worse than on a majority of the voters.  0 turns the check off. */
    uint32_t degraded_after_ms;
    /* As leader, the node replaces or removes members that have been down for this long
     * (src/node/membership/dead_members.h).  0 means never. */
    uint64_t remove_dead_after_ms;
    uint32_t min_voters; /* The removal of dead members keeps this many voters. */
    uint32_t flush_ms;   /* Applied changes are written to the state's file within this time. */
    /* How often the state's file is checked for damage.  0 turns the check off. */
    uint64_t scrub_ms;
    uint64_t log_keep; /* How many old log entries are kept for followers that lag. */
    /* An approximate limit on the total size of the old log entries that are kept. */
    uint64_t log_keep_bytes;
    uint64_t snapshot_rate; /* The most snapshot bytes sent per second, or 0 for no limit. */
    /* How many bytes of a snapshot are requested at once: at most SNAPSHOT_CHUNK_MAX, or 0 for the
     * default. */
    uint32_t snapshot_chunk;
    /* The memory for changes that are not yet in the state's file (--write-buffer). */
    uint64_t write_buffer_bytes;
    /* When this node is the leader, it compacts old revisions so that about this many bytes of
     * history remain. */
    uint64_t history_bytes;
    /* As leader, the node also compacts revisions that are older than this.  0 means no limit. */
    uint64_t history_age_ms;
    /* The limit on the bytes of current keys and values, or 0 for none.  The leader's value applies
     * to the whole cluster. */
    uint64_t quota;
    uint8_t leader_priority; /* A healthy voter with a higher priority takes over as leader. */
    /* Says whether this node requires client authentication, and whether it requires TLS between
     * peers, as bits of enum recorded_protection.  The node saves the bits in its state, so backups
     * contain them.  A restore compares the saved bits with the new node's settings, so that
     * protected data is not served to everyone by mistake. */
    uint64_t protections;
    uint64_t seed;
    bool pre_vote, check_quorum;
};

/* The callbacks of the program that runs the node: the server or the simulator. */
struct node_host {
    /* now_ms and now_us read the same monotonic clock. */
    uint64_t (*now_ms)(void *arg);
    uint64_t (*now_us)(void *arg);
    /* Returns the time since the epoch.  It is used for time stamps, and never for timeouts. */
    uint64_t (*wall_ms)(void *arg);
    /* Asks the host to call node_run at the end of this loop iteration. */
    void (*wake)(void *arg);
    /* Called if the cluster rejects this node for good, for example because its data directory was
     * replaced.  The host should stop the node. */
    void (*refused)(void *arg, const struct refusal *refusal);
    /* Called after this node has been removed from the cluster and has recorded that on disk.  It
     * is called only once.  The host should shut down cleanly.  `why` is the removal_name of the
     * cause. */
    void (*removed)(void *arg, const char *why);
    /* Called with ERR_CORRUPT or ERR_IO if stored data is unreadable.  The host should stop
     * serving, and check the stores before the next node_new.  May be NULL. */
    void (*damaged)(void *arg, enum err err);
    /* Root tokens have every permission, and come from a file that may be reloaded.  Returns true
     * if the root token with which `credential` was authenticated is still valid.  If this callback
     * is NULL, root tokens never become invalid. */
    bool (*is_root)(void *arg, const struct credential *credential);
    /* Decrypts `credential->sealed`, a token from a browser's cookie.  The decryption key is
     * derived from `stored`, the cluster's record for the token id in `credential->id`.  On
     * success, the decrypted token replaces *credential.  On failure, *credential is unchanged.
     * The server implements this callback with admission_unseal.  May be NULL. */
    void (*unseal)(void *arg, struct credential *credential, const struct auth_token *stored);
    /* When the state has been loaded, the node calls the first function, and then the second for
     * each identity.  Later it calls the second for each identity that an entry changes, also
     * through a role.  Both may be NULL. */
    void (*forget_identities)(void *arg);
    void (*identity_changed)(void *arg, const struct auth_limits *identity);
    /* Called on the leader when it has completed a forwarded write that carries a trace context.
     * The program that embeds the node can then record a tracing span.  May be NULL. */
    void (*traced)(void *arg, const struct op *op, uint64_t took_us);
    /* Called when this node is fenced, because it has found a new cluster that `holdfast recover`
     * or `restore` has created to replace this node's cluster.  `raft_addr` is the address of a
     * node of the new cluster.
     *
     * The process keeps running, and split.h says when it resumes serving.  If a fenced node
     * is restarted, node_new calls this function again. */
    void (*fenced)(void *arg, const char *raft_addr);
    /* Called when a fence ends, and by node_new if the node is not fenced.  May be NULL. */
    void (*unfenced)(void *arg);
    void *arg;
};

struct node;
struct snapshot_store;

/* Reads the stores, and starts the node as a follower.  The stores and the network are borrowed,
 * and must outlive the node.  `snapshots` may be NULL if no snapshots are to be sent or fetched. If
 * `state` is damaged, the node repairs it from another member.
 *
 * On failure, writes an explanation to `why`, and returns:
 *   ERR_CORRUPT, ERR_IO   a store is unreadable, and cannot be repaired from another member
 *   ERR_NOT_FOUND         neither the stores nor `config` list the members
 *   ERR_FOREIGN           the stores contain something that this program does not know */
MUST_CHECK enum err node_new(const struct node_config *config, const struct node_host *host,
                             struct log_store *log, struct state_store *state,
                             struct snapshot_store *snapshots, struct network *network,
                             struct node **out, struct error_text *why);
/* Fails every pending request with ERR_SHUTTING_DOWN, and frees the node.  A write that may still
 * be applied gets the outcome "unknown".  Close the stores first, because their pending jobs point
 * into the node. */
void node_free(struct node *node);

/* Returns the callbacks through which the network reaches this node, for transport_start. */
struct network_events node_network_events(struct node *node);

/* Takes new values for the settings that may change while the node runs: degraded_after_ms,
 * flush_ms, log_keep, quota, snapshot_rate, write_buffer_bytes, scrub_ms,
 * leader_priority, remove_dead_after_ms, min_voters, history_bytes and history_age_ms.  Ignores the
 * other fields of `config`. */
void node_reconfigure(struct node *node, const struct node_config *config);

/* Does the node's work for one iteration of the event loop: runs the timers, applies committed
 * entries, and proposes the writes that node_submit has queued. */
void node_run(struct node *node);
/* Returns the time, on the clock of host->now_ms, at which node_run must next be called if no event
 * arrives earlier. */
uint64_t node_deadline(const struct node *node);
/* Handles the jobs that the stores' threads have finished. */
void node_on_storage(struct node *node);

/* Begins a shutdown: the node refuses new requests, hands over its leadership and flushes its
 * state. Keep calling node_run until node_stopped returns true, which it does at the latest after
 * `timeout_ms`. */
void node_stop(struct node *node, uint32_t timeout_ms);
bool node_stopped(const struct node *node);

/* ---- client requests, each of which is a `struct op` (op.h) */

/* Returns true if authentication has been enabled in the cluster's replicated state.  In that case,
 * even a node that was started without --auth requires credentials.  A request whose credential was
 * not read (CREDENTIAL_UNCHECKED) then counts as anonymous.
 *
 * May be called from any thread. */
bool node_auth_enabled(const struct node *node);

/* Returns a timeout that should be long enough for a request, given the measured latencies of the
 * cluster's disks and links.  The caller uses it to choose a request's deadline.  May be called
 * from any thread. */
uint32_t node_request_timeout_ms(const struct node *node);

/* Starts a request, after clearing the op's previous result.  The node owns the op until it calls
 * op->done, which may happen before this function returns. */
void node_submit(struct node *node, struct op *op);

/* Returns the node's state machine.  Only tests use this, to compare the state with the results of
 * requests. */
struct statemachine *node_statemachine(struct node *node);

/* ---- status and statistics */

struct node_status {
    raft_id id, leader, vote;
    enum raft_role role;
    raft_term term;
    raft_index commit, applied, first, last;
    raft_index durable; /* The last applied entry whose changes are in the state's file. */
    uint64_t revision, keys;
    /* The highest revision that this node has passed on from the leader in the result of a write.
     * It is above `revision` while the node has not applied that write yet. */
    uint64_t confirmed_revision;
    /* How often this process has found or lost a leader.  A caller that polls can thus notice even
     * a brief change. */
    uint64_t leader_changes;
    /* Identifies this cluster's sequence of revisions. */
    uint64_t timeline;
    /* True until the node has applied all entries that were committed before it started.  Meanwhile
     * its state may be older than what clients have already seen, so it serves only reads with
     * CONSISTENCY_STALE. */
    bool catching_up;
    uint64_t compacted; /* Revisions before this one can no longer be read. */
    /* True if this node, as leader, has recently compacted old revisions for lack of space. */
    bool compacted_early;
    uint64_t digest; /* A hash of the whole state after the entry `applied`. */
    enum state_divergence divergence;
    /* True if the state was damaged.  The node serves no clients until it has fetched a new state
     * and has caught up. */
    bool repairing;
    bool stateless;   /* True during a repair, until the new state is installed. */
    uint64_t repairs; /* The number of completed repairs since the data directory was created. */
    bool repaired; /* True if this node has replaced a damaged state since the process started. */
    bool scrubbing;
    /* The wall-clock time at which the last scrub ended.  It is 0 until this process has finished a
     * scrub. */
    uint64_t scrubbed_ms;
    bool defragmenting;
    uint64_t last_backup_ms; /* The time of this cluster's last verified backup, or 0. */
    /* How far the continuous backup lags behind, or 0 if there is none. */
    uint64_t backup_lag_ms;
    struct raft_position backup_end; /* The last entry that it has confirmed, or zeros. */
    uint64_t file_bytes;             /* The combined size of the log's and the state's files. */
    uint64_t unused_bytes;           /* The part of `file_bytes` that consists of free pages. */
    bool importing;                  /* True while an import from etcd is in progress. */
    /* struct node_cluster has the addresses that belong to these. */
    situation_set situations;
    bool split;          /* One of them raises the alarm of that name. */
    bool has_identities; /* True if the state contains any role or token. */
    bool auth_enabled;
    uint64_t wall_ms;
    uint64_t clock_ms; /* The cluster's clock. */
    uint32_t heartbeat_ms;
    /* The time since the leader's last message.  It is 0 on the leader, and UINT64_MAX if no leader
     * has been heard yet. */
    uint64_t leader_silence_ms;
    /* If the leader has been lost, how much longer the election of a new leader is expected to
     * take.  It is 0 if there is a leader, or if the election has already taken longer than
     * normal. */
    uint64_t election_due_ms;
    uint64_t log_write_us; /* The average duration of a log write, or 0 if none was recent. */
    /* A bit mask of the ways in which this node is worse than a majority of the voters:
     *   - 1 << DEGRADED_DISK: a much slower disk
     *   - 1 << DEGRADED_NETWORK: a much slower network
     *   - 1 << DEGRADED_CLOCK: a clock that is far off */
    uint8_t degraded;
    /* How long this node needs to get answers from a majority of the voters, or 0 if unknown.
     * With five voters, for example, a voter needs answers from two others, so this is its
     * second-shortest round-trip time. */
    uint64_t majority_round_trip_us;
    int64_t clock_ahead_ms; /* How far this node's wall clock is ahead of a majority's clocks. */
    bool disk_stalled, stopping, no_space;
    /* Another process, by holding an LMDB read transaction open, can keep old pages of the state's
     * file from being reused.  If that is why space has run out, this is the id of that process.
     * Otherwise 0. */
    long pinned_by;
    bool space_low; /* True if the disk or the quota will soon refuse writes. */
    enum shortage
        shortage; /* Which resource is running out, if `no_space` or `space_low` is set. */
    /* True if the quota is nearly used up, and will run out before the disk is full. */
    bool near_quota;
    uint64_t data_bytes;    /* The size of the current keys and values, which the quota limits. */
    uint64_t history_bytes; /* The size of the history that has not been compacted yet. */
    /* Disk space that is allocated to the state's file but is free for reuse. */
    uint64_t reusable_bytes;
    /* The space left for new data: the free space inside the state's file, plus the space by which
     * the file can still grow. */
    uint64_t free_bytes;
    bool snapshot_too_large; /* True if the node needs a snapshot, and has no space for it. */
    uint64_t largest_snapshot_bytes; /* The largest snapshot that would fit on this node's disk. */
    bool at_quota;
    uint64_t quota;     /* The limit on `data_bytes`, or 0 if there is none. */
    uint64_t own_quota; /* This node's --quota, which becomes `quota` when it leads. */
    /* True while the node downloads a snapshot.  It has received `fetch_bytes` of the snapshot's
     * `fetch_size` bytes. */
    bool fetching;
    uint64_t fetch_bytes, fetch_size;
    /* The index of a log entry from the leader that only a newer version of this program can
     * understand, or 0 if there is none. */
    raft_index unknown_entry;
    uint16_t cluster_version; /* The feature level that all members use (cluster_version.h). */
    bool bootstrapping;       /* True while a new cluster waits for all its initial members. */
    bool voter, learner;      /* Both are false if the current configuration lacks this node. */
    /* True if this node is a witness.  node_status.last, normally the log's last index, is then the
     * newest index that a leader has reported to the witness. */
    bool witness;
    /* For how long the cluster has been storing new entries on fewer nodes than usual, or 0 if it
     * is not doing so.  That happens while a witness stands in for a missing voter.  The field is
     * set on the leader and on followers. */
    uint64_t fewer_copies_ms;
    /* True if the leader has stopped waiting for this node's acknowledgements, and forms its
     * majority with the witness.  This node's log may then lack committed entries, so the node
     * fails readiness checks. */
    bool bypassed;
    /* The witness's mark: the log index that this node must reach to get the witness's vote.  The
     * field is 0 unless the mark is blocking an election, meaning that all of these hold:
     *   - This node has no leader.
     *   - This node's log is behind the mark.
     *   - Another voter, which may have the missing entry, is unavailable. */
    raft_index refused_by_mark;
    /* A comma-separated list of the names of unavailable voters.  They may have log entries without
     * which this node cannot be elected.  Empty if `refused_by_mark` is 0. */
    char waits_for[128];
    raft_index leader_commit; /* The commit index that the leader has last reported, or 0. */
    char leader_http[ADDRESS_MAX + 1]; /* The leader's client address, or "" if it is unknown. */
    struct obstacles obstacles;        /* The reasons why this node cannot serve clients now. */
};
void node_status(const struct node *node, struct node_status *out);

/* Returns true if the status's `revision` and `keys` may be shown to users.  They are outdated on a
 * node that is catching up, and meaningless on a witness. */
static inline bool node_status_has_revision(const struct node_status *status)
{
    return !status->catching_up && !status->witness;
}

/* A node's statistics.  The counters are reset to 0 when the process restarts. */
struct node_stats {
    uint64_t elections_started, terms_led, step_downs, leader_changes;
    /* How often this node has learned of a new leader.  `leader_changes` counts those events too,
     * plus each time that the node lost its leader. */
    uint64_t leaders_seen;
    uint64_t proposals_failed; /* Writes that failed by a timeout, overload or lack of a leader. */
    uint64_t msgs_in[RAFT_MSG_TYPES], msgs_out[RAFT_MSG_TYPES];
    uint64_t proposals, proposal_batches, reads, read_rounds, forwarded_out, forwarded_in;
    uint64_t applied_entries, flushes, digests_agreed;
    /* How often the history was read for watches.  One read may serve several watches. */
    uint64_t watch_reads;
    uint64_t quotas, fullest_quota_percent; /* Of the quotas of prefixes. */
    uint64_t compactions; /* How often old entries were deleted from the Raft log. */
    uint64_t snapshot_copies, snapshots_sent, snapshot_chunks_out, snapshot_bytes_out;
    uint64_t snapshots_installed, snapshots_resumed, snapshots_damaged;
    uint64_t snapshot_chunks_in, snapshot_chunks_repeated, snapshot_bytes_in;
    /* The time from requesting a snapshot until it was installed, summed over all snapshots. */
    uint64_t snapshot_ms;
    uint64_t scrubs, defrags;
    uint64_t backups, backup_bytes;
    /* The three stages of a write on the leader: from its arrival until it is proposed, from then
     * until it is committed, and from then until it is answered. */
    struct histogram queue_us, replicate_us, answer_us;
    struct histogram batch_entries; /* How many writes the leader proposes together. */
    struct histogram log_us;        /* How long this node's log takes to make entries durable. */
    struct histogram flush_us;      /* How long a write to the state's file takes. */
    /* The round-trip time of the status reports that this node sends to its peers. */
    struct histogram round_trip_us;
    uint64_t degraded_handovers, watches, leases, leased_keys, leases_expired;
    /* The removals and replacements that this node has proposed because of --remove-dead-after. */
    uint64_t dead_members_removed;
    /* The number and the size of the past revisions that have not been compacted. */
    uint64_t history_revisions, history_bytes;
    uint64_t proposals_waiting, proposals_waiting_bytes, reads_waiting, pending_bytes;
    uint64_t idempotency_keys;
    /* The number of writes that are now waiting for a condition, such as a non-empty queue. */
    uint64_t waiters;
    /* How often a waiting write was woken, but had to wait again because another write was
     * faster. */
    uint64_t wait_attempts_lost;
    uint64_t waits_timed_out;
    uint64_t lock_entries_visited; /* A measure of the work on the queues of locks. */
    uint64_t page_wait_us; /* The total time that the event loop has waited for reads from disk. */
    /* How long this node's event loop may block on disk reads, as currently announced to its peers.
     * The peers add this time to their timeouts. */
    uint64_t pause_us;
    struct log_stats log;
    struct state_stats state;
};
void node_stats(struct node *node, struct node_stats *out);

/* What this node knows about a member.  `name` and `http_addr` are empty until the member has
 * published them in the log. */
struct node_member {
    raft_id id;
    bool witness;
    bool can_lead;    /* True for a voter with data that is healthy enough to take over now. */
    uint8_t priority; /* The --leader-priority in the member's last status report. */
    bool voter;
    bool leaving;     /* True if the membership change in progress removes this member. */
    bool stays;       /* True for a learner that is never promoted automatically. */
    raft_id replaces; /* The member that is removed when this learner is promoted, or 0. */
    /* The time since the member's last message.  It is UINT64_MAX if none has arrived, and 0 for
     * this node itself. */
    uint64_t silence_ms;
    /* True if this node has a measurement of the round trip to the member, or if the member is this
     * node.  If false, `round_trip_us`, `clock_ahead_ms` and `measured` are 0. */
    bool is_measured;
    uint32_t round_trip_us; /* The round-trip time between this node and the member. */
    int64_t clock_ahead_ms; /* How far the member's wall clock is ahead of this node's. */
    struct measurements measured;
    /* A running total of this node's round-trip probes that the member has not answered.  A probe
     * counts only if the member already seems unreachable, for example because it has not answered
     * for a few seconds. */
    uint64_t reports_unanswered;
    bool receiving;           /* True while a large message from the member is arriving. */
    struct link_failure link; /* Why this node cannot connect to the member, if it cannot. */
    enum auth_stance auth_stance;
    char name[NODE_NAME_MAX + 1];
    char raft_addr[ADDRESS_MAX + 1], http_addr[ADDRESS_MAX + 1];
};
/* Fills `out`, an array of MEMBERS_MAX elements, with the members of the current
 * configuration.  Returns their number. */
uint32_t node_members(const struct node *node, struct node_member *out);

/* The progress of a snapshot, a backup or a defragmentation, each of which copies the whole
 * state. */
struct node_transfer {
    enum { TRANSFER_FETCH, TRANSFER_DEFRAG, TRANSFER_SEND, TRANSFER_BACKUP } kind;
    raft_id to; /* The follower that receives the snapshot, for TRANSFER_SEND. */
    struct task_progress progress;
};
enum { NODE_TRANSFERS_MAX = 8 }; /* The node's status lists at most this many transfers. */

enum { NODE_LOG_TERMS_MAX = 16 };

/* Describes another cluster that has a member address in common with this cluster.  That happens
 * when `holdfast recover` or `holdfast restore` has created one of the two clusters from the
 * other. */
struct other_cluster {
    /* The address of one of the other cluster's nodes, or "" if there is no other cluster. */
    char raft_addr[ADDRESS_MAX + 1];
    bool is_newer; /* True if the other cluster was made from this one. */
};

/* For survivors, see src/node/identity/survivors.h. */
enum { SURVIVOR_PATH_MAX = 255 };
struct survivor {
    char name[NODE_NAME_MAX + 1], raft_addr[ADDRESS_MAX + 1];
    /* The path of the node's data directory, or "" if it has none or the path does not fit. */
    char data_dir[SURVIVOR_PATH_MAX + 1];
    struct raft_position last; /* The last entry in the survivor's log. */
    bool witness, has_leader;
    /* The raft address at which this member (the survivor) expected a voter of its own cluster, but
     * found a node of another cluster. */
    char new_cluster_addr[ADDRESS_MAX + 1];
    /* True if the cluster at `new_cluster_addr` has a leader.  False only if that cluster comes
     * from a restore or a recovery, and is still waiting for its members to join.  Any other
     * cluster without a leader does not count. */
    bool new_cluster_has_leader;
};

/* What the process at `raft_addr` has answered when it was asked for its identity. */
struct occupant {
    const char *raft_addr;
    uint64_t cluster;
    raft_id id;
    raft_incarnation incarnation;
    bool bootstrapping, has_leader;
    /* True if the answering process belongs to a cluster that was created by `holdfast recover` or
     * `holdfast restore`. */
    bool has_lineage;
};
/* Returns true if a new cluster has taken the place of `node`'s cluster.  This happens when the
 * peers of `node` lose their disks and form a new, empty cluster.  `occupant` is the process that
 * now answers at the address of a voter in `node`'s configuration.
 *
 * If the result is true, `node` has surviving data of the old cluster.  The function then describes
 * `node` in *out, except for out->data_dir. */
bool node_is_displaced(const struct node *node, const struct occupant *occupant,
                       struct survivor *out);
/* Adds a warning to the status of `node`: a new, empty cluster has replaced an old one, whose
 * data still exists on the node that `survivor` describes.  `survivor` may describe `node`
 * itself.  The warning expires within ten seconds, unless the call is repeated. */
void node_note_survivor(struct node *node, const struct survivor *survivor);

/* What this node knows about the cluster.  Any request can fetch this information: point
 * op->cluster at a struct node_cluster, and the node fills the struct in when the request
 * completes. */
struct node_cluster {
    uint32_t n;
    struct node_member at[MEMBERS_MAX];
    bool knows_first; /* True if `first` holds the cluster's initial configuration. */
    struct configuration first;
    struct other_cluster other;
    uint32_t n_survivors;
    struct survivor survivors[MEMBERS_MAX];
    raft_term last_term; /* The term of this node's last entry, even if that entry is compacted. */
    uint32_t n_transfers;
    struct node_transfer transfers[NODE_TRANSFERS_MAX];
    uint32_t n_log_terms;
    /* The latest terms in this node's log, each with its first index, newest first. */
    struct raft_term_range log_terms[NODE_LOG_TERMS_MAX];
    bool may_operate; /* True if the client may see the names of identities and prefixes. */
    struct token_warnings tokens;
};
/* Returns the raft address of another node, member or not, or NULL if that node is unknown. */
const char *node_address(const struct node *node, raft_id id);
/* Call when the member `id` seems to have moved to `raft_addr`.  A wrong address does no harm,
 * because the transport checks the member's identity when it connects. */
void node_member_moved(struct node *node, raft_id id, const char *raft_addr);
/* Connects to the member `id` at `raft_addr`, unless this node already knows that member.  Call
 * this for each member that another node lists.  A member that joined while this node was down may
 * be the leader by now, so this node needs a connection to it. */
void node_greet_if_unknown(struct node *node, raft_id id, const char *raft_addr);
/* Reports that the member `id` has answered at `contact`.  That address must come from the flags
 * or from DNS, and must be the only one for that member: each address gets a say in whether this
 * node was removed. */
void node_member_answered(struct node *node, raft_id id, const char *contact);

const struct identity *node_identity(const struct node *node);

#endif
