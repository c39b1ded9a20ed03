/* node_private.h - the state that the modules of src/node share.
 *
 * Each module has a header with its contract and private state, to which struct node holds a
 * pointer.  Dependencies go downwards:
 *
 *   node.c        startup, loop iterations and shutdown; passes events between the modules
 *   inbox.c       dispatches frames from peers
 *   requests/     client requests: authorization, writes, reads, leases, watches
 *   membership/   configurations, learner promotion, peer identity
 *   snapshot/     sends and fetches snapshots; backups; defragmentation
 *   health/       full disks, diverged data, degraded nodes, measured latencies, scrubs, repairs
 *   replication/  steps the Raft core; writes, applies and compacts the log
 *   peers.c       the table of other nodes
 *
 * The lower modules also read membership/configs.h and health/space.h.  Numbers such as (B37)
 * and (I9) refer to the lists in docs/internals/TESTING.md. */
#ifndef NODE_NODE_PRIVATE_H
#define NODE_NODE_PRIVATE_H

#include "mode_flags.h"
#include "op_list.h"

#include <holdfast/arithmetic.h>
#include <holdfast/err.h>
#include <holdfast/node.h>
#include <holdfast/op.h>
#include <holdfast/peer.h>
#include <holdfast/raft.h>
#include <holdfast/statemachine.h>
#include <holdfast/storage.h>
#include <holdfast/wire.h>

#include <bsd/sys/queue.h> /* TAILQ_FOREACH_SAFE */

struct configs;
struct peer;

enum { WORK_PER_ITERATION = 8 * WORK_SLICE };
enum { ITERATION_WAIT_US_MAX = 10 * 1000 }; /* for the pages of one store; then its reads yield */

struct node {
    struct node_config config;
    struct node_host host;
    struct log_store *log;
    struct state_store *state;
    struct snapshot_store *snapshots; /* or NULL */
    struct network *network;
    atomic_bool auth_enabled; /* the state's, for other threads */
    struct statemachine *sm;
    struct raft *raft;
    uint64_t now_ms;            /* when the latest iteration began */
    uint64_t work;              /* what the running task has left of its share */
    uint64_t past_lookups_work; /* spent in this iteration outside the shares (queries.c) */
    uint64_t work_done;         /* by all iterations so far; tests/work compares it with time */

    /* the Raft core's state after the last step */
    raft_term term;
    raft_id leader, vote;
    enum raft_role role;
    raft_index commit;
    raft_index catch_up_index; /* first commit index that a quorum confirmed since startup;
                                * UINT64_MAX: none yet */
    uint64_t fewer_copies_ms;  /* since when (raft_update); 0: not now */
    raft_term pinned_term;     /* an operator has chosen this node to lead that term */
    raft_term boot_term;       /* the term at startup */
    raft_term led_term;        /* the last term in which this node has timed leases, */
    uint64_t led_since_ms;     /* since when, */
    raft_index led_index;      /* and its last entry at that time */

    /* the log's state (log_writer.c) */
    raft_index durable;         /* entries up to here are durable, with no truncation pending */
    raft_ticket durable_ticket; /* the newest write that is durable */
    uint32_t n_log_writes;      /* unfinished, <= LOG_WRITES_MAX */

    /* latency.c */
    atomic_uint request_timeout_ms; /* node_request_timeout_ms */

    uint8_t symptoms, degraded; /* health_probes.c; bits by enum degradation: now; lasting */
    enum health best_health;    /* probation.c: the best that this node may report */

    /* Called during a step, so it must not start another.  `new_leader`: the leader or the term
     * changed, or the leader was lost. */
    void (*on_step)(struct node *node, const struct raft_update *update, bool new_leader);
    void (*complete)(struct node *node, struct op *op); /* an op whose results are set */
    /* reads_submit_admission: this node has applied all that was committed when the op came. */
    void (*on_admission)(struct node *node, struct op *op);

    struct mode_flags modes;
    bool apply_waits;      /* the next committed entry does not fit into the state's file */
    uint64_t next_request; /* next request id; unique within this process */

    /* An entry that this program does not know, and its sender (inbox.c); index 0: none. */
    struct {
        raft_index index;
        raft_id leader;
        raft_term term;
    } unknown;

    /* A snapshot or a defragmentation waits until the state store has these (node_demand_flush). */
    raft_index demanded_index;
    uint64_t demanded_sweep;

    struct peer *peers; /* the others */
    uint32_t n_peers;
    raft_id current_sender; /* sender of the frames being processed; must not be evicted */
    uint64_t non_member_logged_ms;
    raft_index missed_index;    /* what it lacked when it last wanted a snapshot */
    raft_index leader_commit;   /* as last reported by the leader */
    uint64_t leader_contact_ms; /* when that was; 0: never */
    uint64_t leader_lost_ms;    /* when `leader` last became 0; 0: never */

    /* The applied state holds all that was committed anywhere before this time (reads.c).
     * 0: no such time is known. */
    uint64_t fresh_ms;

    /* requests of clients */
    uint64_t n_writes, writes_bytes, n_reads;
    uint64_t state_waited_us, log_waited_us; /* the stores' waited_us when this iteration began */
    uint64_t committed_us; /* when this node learned that what it applies now is committed */
    struct op_list infos, changes;
    uint32_t n_changes;

    /* private state of the modules */
    struct core *core;
    struct log_writer *log_writer;
    struct outbox *outbox;
    struct configs *configs;
    struct space *space;
    struct charge_limit *charge_limit;
    struct compaction *compaction;
    struct term_history *term_history;
    struct applying *applying;
    struct digests *digests;
    struct probes *probes;
    struct latency *latency;
    struct leadership *leadership;
    struct repair *repair;
    struct scrub *scrub;
    struct snapshot_sender *sender;
    struct fetch *fetch;
    struct defrag *defrag;
    struct writes *writes;
    struct reads *reads;
    struct watches *watches;
    struct lease_clock *lease_clock;
    struct expiry *expiry;
    struct retention *retention;
    struct promise *promise;
    struct probation *probation;
    struct receipts *receipts;
    struct promotion *promotion;
    struct split *split;
    struct survivors *survivors;
    struct timers *timers;

    struct node_stats stats;
};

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

static inline uint64_t node_ms_ago(const struct node *node, uint64_t ms)
{
    return excess(node_now(node), ms);
}

/* Another loop iteration is needed (node_run). */
static inline void node_wake(const struct node *node)
{
    node->host.wake(node->host.arg);
}

static inline void node_complete(struct node *node, struct op *op, enum err err)
{
    op->err = err;
    node->complete(node, op);
}

/* Pays for the running task's next step.  False: the step must wait for the next iteration. */
static inline bool node_spend(struct node *node, uint64_t work)
{
    node->work = excess(node->work, work);
    if (node->work == 0)
        node_wake(node);
    return node->work > 0;
}

#endif
