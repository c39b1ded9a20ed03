/* node_private.h - what the modules of src/node share.
 *
 * Each module has a header with its contract, and state of its own, of which struct node holds only
 * a pointer.  Dependencies go downwards:
 *
 *   node.c        the node's life and its turns; knows all modules and passes on what they report
 *   inbox.c       frames from peers, each handed to its module
 *   requests.h     requests of clients: writes, reads, questions about the cluster
 *   watches.h     clients that wait for changes
 *   membership.h  membership changes and peer identity
 *   apply_log.h, log_compaction.h, snapshots.h, digest_check.h, disk_full.h, health_probes.h
 *   authorization.h      authorizes client requests
 *   batching.h, expensive_writes.h  when writes are proposed
 *   raft_core.h        steps the Raft core and carries out its updates
 *   outbox.h, follower_pacing.h, log_writer.h, configs.h, peers.h
 *
 * Numbers such as (B37) and (I9) refer to the lists in docs/internals/TESTING.md. */
#ifndef NODE_NODE_PRIVATE_H
#define NODE_NODE_PRIVATE_H

#include <holdfast/limits.h>
#include <holdfast/log.h>
#include <holdfast/node.h>
#include <holdfast/panic.h>

#include "op_list.h"

#include <bsd/sys/queue.h> /* TAILQ_FOREACH_SAFE */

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

    /* the Raft core's state after the last step */
    raft_term term;
    raft_id leader, vote;
    enum raft_role role;
    raft_index commit;
    raft_index catch_up_index; /* first commit index that a quorum confirmed since startup;
                                * UINT64_MAX: none yet */
    raft_term born_term;       /* the term at startup */

    /* the log's state (log_writer.c) */
    raft_index durable;        /* entries up to here are durable, with no truncation pending */
    raft_ticket durable_ticket; /* the newest write that is durable */
    uint32_t n_log_writes;     /* unfinished, <= LOG_WRITES_MAX */
    bool disk_stalled;

    /* Called during a step, so it must not start another.  `new_leader`: the leader or the term
     * changed, or the leader was lost. */
    void (*on_step)(struct node *node, const struct raft_update *update, bool new_leader);
    void (*complete)(struct node *node, struct op *op); /* an op whose results are set */
    /* reads_submit_admission: this node has applied all that was committed when the op came. */
    void (*on_admission)(struct node *node, struct op *op);

    bool stopping;           /* no new requests; pending ones may finish */
    bool removed;            /* from the cluster: the same */
    bool installing;         /* a snapshot: nothing is applied or flushed meanwhile */
    bool lost;               /* it has forgotten what it acknowledged; it will stop */
    uint64_t next_request;   /* of tags and requests; never reused while the process lives */

    struct peer *peers;      /* the others */
    uint32_t n_peers;
    raft_id speaker;         /* sender of the frames being processed; must not be evicted */
    uint64_t stranger_logged_ms;
    raft_index leader_commit; /* as the leader last said, */
    uint64_t leader_heard_ms; /* then; 0: never */

    /* requests of clients */
    uint64_t n_writes, writes_bytes, n_reads;
    uint64_t answers_bytes;  /* that storing the results of those writes may take */
    uint64_t committed_us;   /* when this node learned that what it applies now is committed */
    struct op_list infos, changes;
    uint32_t n_changes;

    /* each module's own */
    struct core *core;
    struct log_writer *log_writer;
    struct outbox *outbox;
    struct configs *configs;
    struct space *space;
    struct compaction *compaction;
    struct applying *applying;
    struct digests *digests;
    struct probes *probes;
    struct server *server;   /* of snapshots */
    struct fetch *fetch;
    struct writes *writes;
    struct reads *reads;
    struct watches *watches;
    struct lease_times *leases;
    struct stamp *stamp;
    struct promise *promise;
    struct receipts *receipts;
    struct planner *planner;
    struct turns *turns;

    struct node_stats stats;
};

static inline uint64_t least(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static inline uint64_t node_now(const struct node *node)
{
    return node->host.now_ms(node->host.arg);
}

static inline uint64_t node_now_us(const struct node *node)
{
    return node->host.now_us(node->host.arg);
}

/* Another turn is needed (node_run). */
static inline void node_wake(const struct node *node)
{
    node->host.wake(node->host.arg);
}

/* A crash loses the applied state that was not flushed, and even entries that were applied before
 * they were durable here.  Only a quorum can say how far this node may have been. */
static inline bool node_is_catching_up(const struct node *node)
{
    return statemachine_applied(node->sm) < node->catch_up_index;
}

/* The state differs from the others', or may: no client may see it. */
static inline bool node_is_doubted(const struct node *node)
{
    return statemachine_divergence(node->sm) != DIVERGENCE_NONE;
}

#endif
