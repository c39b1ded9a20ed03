/* node_private.h - `struct node`, the state that the modules of src/node share.
 *
 * Each module has a header with its contract, and keeps its private state behind a pointer in
 * struct node.  The files at the top of src/node call the modules, and a module calls only those
 * below it in the tables of docs/ARCHITECTURE.md.
 *
 * As exceptions, any module may read the configurations and the free disk space, and may ask
 * modes.h what the node is allowed to do.  Only the event loop's thread uses struct node, apart
 * from its atomic fields.  Times are on the monotonic clock. */
#ifndef NODE_SHARED_NODE_PRIVATE_H
#define NODE_SHARED_NODE_PRIVATE_H

#include <base/arithmetic.h>
#include <base/blob.h>
#include <base/err.h>
#include <node/node.h>
#include <node/op.h>
#include <node/op_list.h>
#include <node/shared/mode_flags.h>
#include <node/situation.h>
#include <peer/peer.h>
#include <raft/raft.h>
#include <statemachine/statemachine.h>
#include <storage/log_store.h>
#include <storage/state_store.h>
#include <wire/member_report.h>

#include <bsd/sys/queue.h> /* TAILQ_FOREACH_SAFE */

struct configs;
struct peer;

/* The budget of processor time for one loop iteration, in units of about 50 ns
 * ("Sharing the event loop" in docs/internals/PROCESS.md). */
enum { WORK_PER_ITERATION = 8 * WORK_SLICE };
/* Once a loop iteration has spent this long waiting for reads from one store (the log or the
 * state), further reads from that store are put off until the next iteration. */
enum { ITERATION_WAIT_US_MAX = 10 * 1000 };

struct node {
    struct node_config config;
    struct node_host host;
    struct log_store *log;
    struct state_store *state;
    struct snapshot_store *snapshots; /* NULL if this node neither sends nor fetches snapshots. */
    struct network *network;
    struct statemachine *sm;
    struct raft *raft;
    struct identity_evidence evidence; /* The part that the detectors store (identity/verdict.c). */
    situation_set situations;          /* Those that `modes` follow from. */
    struct mode_flags modes;

    /* True if the applied state has authentication enabled.  Other threads may read this copy of
     * the setting. */
    atomic_bool auth_enabled;
    /* The recommended timeout for a request, given the measured disk and network latencies.  The
     * API raises its default timeout to this value if the default is shorter.  Other threads may
     * read this field. */
    atomic_uint request_timeout_ms;

    /* ---- the current iteration of the event loop */

    uint64_t now_ms; /* The time at which the iteration began. */
    /* The remaining work budget of the running task (an element of TASKS in tasks.c).  node_run
     * sets the budget before it calls the task, and the task subtracts what it uses. */
    uint64_t work;
    /* The processor time that this iteration has spent on lookups such as "which revision was
     * current at 12:00?", in the units of `work`.  Once the total reaches PAST_LOOKUPS_WORK_MAX,
     * queries.c allows no more lookups in this iteration.  Exception: a read that has its own time
     * budget pays for its lookups from that budget instead. */
    uint64_t past_lookups_work;
    /* The node's own estimate of the processor time that it has used since it started, in units of
     * about 50 ns.  tests/node/work compares the estimate with the measured time. */
    uint64_t work_done;
    /* The values of the state store's and the log store's `waited_us` (total time spent waiting for
     * the disk) at the start of this event loop iteration. */
    uint64_t state_waited_us, log_waited_us;

    /* ---- Raft, as of the core's last event */

    raft_term term;
    raft_id leader; /* 0 if no leader is known. */
    raft_id vote;
    enum raft_role role;
    raft_index commit;
    raft_term boot_term; /* The term that this process found in the log at its start. */
    /* The term in which an operator has made this node the leader.  During that term, this node
     * does not hand the leadership to a voter with a higher --leader-priority. */
    raft_term chosen_leader_term;
    /* While a node is missing, the leader may commit entries with the help of the witness.  New
     * entries are then stored on fewer nodes than usual.  This is the time at which that began, or
     * 0 if it is not happening. */
    uint64_t fewer_copies_since_ms;

    /* ---- what this node knows of the leader */

    raft_index leader_commit; /* The commit index that the leader has last reported. */
    bool has_lost_writes;     /* The leader knows of more than this node has (lost_writes.h). */
    uint64_t listen_until_ms; /* When `evidence.awaits_calls` ends. */
    /* When the leader last reported its commit index, or 0 if it never has. */
    uint64_t leader_contact_ms;
    uint64_t leader_lost_ms; /* The time at which `leader` last became 0, or 0 if it never did. */
    /* After starting, the node asks the leader for a read index, and stores the answer here.  The
     * node counts as catching up until it has applied this index.  The value is UINT64_MAX until
     * the answer arrives. */
    raft_index catch_up_index;
    /* This node has applied every write that the cluster committed before this time.  0 if no such
     * time is known.  Set by reads.c, on which its reader serving.c may not depend. */
    uint64_t fresh_ms;
    /* The highest revision in a leader's reply to a forwarded write.  A client of this node has
     * seen that revision, although the node may not have applied it yet. */
    uint64_t confirmed_revision;
    /* The leader's commit index when this node last asked for a snapshot, but at least the applied
     * index at that time plus 1.  If the node applies the log up to here by ordinary replication,
     * it no longer needs the snapshot. */
    raft_index missed_index;
    /* Describes a log entry that this version of Holdfast does not understand and so cannot apply:
     * its index, the leader that sent it, and that leader's term.  `index` is 0 if there is no such
     * entry.  Set by inbox.c, on which its reader serving.c may not depend. */
    struct {
        raft_index index;
        raft_id leader;
        raft_term term;
    } unknown;

    /* ---- writing and applying the log */

    /* The entries up to this index are on disk, and no pending write replaces any of them. */
    raft_index durable;
    /* All log writes up to and including this ticket are on disk. */
    raft_ticket durable_ticket;
    uint32_t n_log_writes; /* How many of the Raft core's log writes are pending. */
    /* True if the next committed entry cannot be applied, because the state's file lacks space. */
    bool apply_lacks_space;
    /* The time at which this node learned of the commit of the entries that it is now applying. */
    uint64_t committed_us;
    uint64_t entry_work; /* What the entry that is being applied has cost, in all its parts. */

    /* ---- this node's health */

    /* A mask with one bit for each enum degradation: disk, network and clock.  A bit is set if, at
     * the last check, this node was much worse in that respect than a majority of the members.  Set
     * by health_reports.c, on which its reader member_health.c may not depend. */
    uint8_t symptoms;
    /* The bits of `symptoms` that have stayed set for at least --degraded-after.  A bit is cleared
     * here only after its symptom has been absent for several checks in a row. */
    uint8_t degraded;
    /* The best health that this node may report to its peers, normally HEALTH_OK.  After a disk
     * fault, probation.c can keep it at HEALTH_FULL or HEALTH_SLOW until the disk has proved
     * reliable.  Otherwise a node with a high --leader-priority would be handed the leadership as
     * soon as it looked healthy again. */
    enum health best_reportable_health;
    /* Since when a fault of its own has kept this node from serving, or 0 (serving.c). */
    uint64_t fault_since_ms;
    /* The cluster's time up to which a continuous backup has all writes, or 0 if no such backup is
     * known.  Set by backup_lag.c, on which cluster_clock.c, which shifts it, may not depend. */
    uint64_t backed_up_ms;
    /* The highest floor from this node's log or a member's report, or 0 (revision_floor.h). */
    uint64_t revision_floor;

    /* ---- the other nodes (peers.h) */

    struct peer *peers;
    uint32_t n_peers;
    /* The peer whose messages are being handled, or 0.  It must not be evicted from `peers`. */
    raft_id current_sender;
    /* The time at which this node last logged an error about a node that is not in `peers`.  Used
     * to rate-limit those log lines. */
    uint64_t non_member_logged_ms;
    /* The counter from which requests to peers get their ids.  No id repeats in this process. */
    uint64_t next_request;

    /* ---- pending client requests */

    uint64_t n_writes, writes_bytes, n_reads;
    uint32_t n_watches;   /* The parked requests that have `counts_as_watch`. */
    uint32_t n_waiters;   /* The writes with ?wait=, without those that followers have forwarded. */
    struct op_list infos; /* Requests for the leader's description of the cluster (OP_INFO). */
    struct op_list changes; /* Requests to change the members or the leader (OP_CHANGE). */
    uint32_t n_changes;
    RB_HEAD(open_keepalives, remote) open_keepalives; /* Forwarded here, and not answered yet. */
    bool awaits_client_check; /* No write or change may be sent or proposed (client_check.h). */

    /* The time and the index of the first entry that this node appended in its most recent term as
     * leader. */
    uint64_t led_since_ms;
    raft_index term_first_index;

    /* ---- the earliest time at which each of the small tasks acts again */

    struct {
        uint64_t tick_ms;     /* tasks.c: the check for timeouts */
        uint64_t announce_ms; /* announcement.c: UINT64_MAX if the cluster knows our addresses */
        uint64_t greet_ms;    /* greetings.c */
        uint64_t clock_ms;    /* state_clock.c */
        uint64_t count_ms;    /* quota_count.c: UINT64_MAX while an entry is in flight */
        uint64_t stop_ms;     /* draining.c: waits for pending requests until this time */
        bool out_of_time;     /* `stop_ms` has passed, and all pending requests were failed. */
    } timers;

    /* ---- calls from the modules up to the top of src/node, which avoid circular dependencies */

    /* Called after the Raft core has processed an event.  The callback must not pass the core
     * another event.  `new_leader` is true if node->term or node->leader has changed, even to "no
     * leader". */
    void (*on_update)(struct node *node, const struct raft_update *update, bool new_leader);
    /* Returns a finished request to its submitter.  Modules call it through node_complete. */
    void (*complete)(struct node *node, struct op *op);
    /* Continues a request that was passed to reads_submit_barrier.  By now this node has applied
     * every entry that was committed when the request arrived. */
    void (*on_barrier_passed)(struct node *node, struct op *op);

    /* ---- the private state of each module, from node_alloc */

    struct core *core;
    struct log_writer *log_writer;
    struct outbox *outbox;
    struct configs *configs;
    struct space *space;
    struct charge_limit *charge_limit;
    struct compaction *compaction;
    struct applying *applying;
    struct digests *digests;
    struct reports *reports;
    struct backup_end *backup_end;
    struct latency *latency;
    struct leadership *leadership;
    struct repair *repair;
    struct scrub *scrub;
    struct snapshot_sender *sender;
    struct fetch *fetch;
    struct defrag *defrag;
    struct writes *writes;
    struct reads *reads;
    struct parking *parking;
    struct watches *watches;
    struct waiters *waiters;
    struct lock_views *lock_views;
    struct cluster_clock *cluster_clock;
    struct lease_clock *lease_clock;
    struct expiry *expiry;
    struct retention *retention;
    struct promise *promise;
    struct probation *probation;
    struct promotion *promotion;
    struct split *split;
    struct survivors *survivors;

    void **allocations; /* What node_alloc has returned. */
    size_t n_allocations;

    struct node_stats stats;
};

/* Returns zeroed memory that is freed with the node, after the modules' `fini` functions. */
static inline void *node_alloc(struct node *node, size_t size)
{
    node->allocations = memory_grow(node->allocations, node->n_allocations + 1, sizeof(void *));
    return node->allocations[node->n_allocations++] = memory_new(size);
}

static inline bool node_is_witness(const struct node *node)
{
    return node->config.identity.witness;
}

static inline uint64_t node_now(const struct node *node)
{
    return node->host.now_ms(node->host.arg);
}

static inline uint64_t node_now_us(const struct node *node)
{
    return node->host.now_us(node->host.arg);
}

/* Returns the time `ms` milliseconds before now, or 0 if the clock has not run for that long. */
static inline uint64_t node_ms_ago(const struct node *node, uint64_t ms)
{
    return saturating_sub(node_now(node), ms);
}

/* Asks the event loop to call node_run soon, even if no event arrives. */
static inline void node_wake(const struct node *node)
{
    node->host.wake(node->host.arg);
}

/* Ends a request with the result `err`.  Its submitter may free the op during this call. */
static inline void node_complete(struct node *node, struct op *op, enum err err)
{
    op->err = err;
    node->complete(node, op);
}

/* Call with the result of reading the state.  Reports ERR_CORRUPT and ERR_IO to the host. */
static inline void node_damaged(const struct node *node, enum err err)
{
    if (node->host.damaged != NULL && (err == ERR_CORRUPT || err == ERR_IO))
        node->host.damaged(node->host.arg, err);
}

/* Subtracts `work` from `node->work`, the caller's budget for this iteration of the event loop.
 * Returns false if no time is left.  The caller must then stop, and this function schedules another
 * iteration in which the caller can continue. */
static inline bool node_spend(struct node *node, uint64_t work)
{
    node->work = saturating_sub(node->work, work);
    if (node->work == 0)
        node_wake(node);
    return node->work > 0;
}

#endif
