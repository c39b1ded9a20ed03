/* pending_writes.h - the queues of the writes that have not completed.  Other folders use writes.h.
 * */
#ifndef NODE_REQUESTS_WRITES_PENDING_WRITES_H
#define NODE_REQUESTS_WRITES_PENDING_WRITES_H

#include <base/budget.h>
#include <base/err.h>
#include <node/client_check.h>
#include <node/fair_queue.h>
#include <node/op.h>
#include <node/op_list.h>
#include <node/requests/writes/batching.h>
#include <node/requests/writes/write_cost.h>
#include <node/requests/writes/write_shares.h>
#include <node/shared/node_private.h>
#include <raft/raft.h>
#include <wire/command/command_result.h>
#include <wire/log_record.h>

/* The queues for writes that are neither proposed nor forwarded yet:
 *
 *   GATHERING      ordinary writes that are ready for the leader's next batch
 *   NO_SPACE       writes that wait until a majority has disk space for them
 *   OVERDUE        writes that must not begin while a key in one of their ranges is overdue
 *   NOT_ADMITTED   writes that await the leader's checks in admit(), or forwarding by a follower
 *   KEEPALIVES     lease keepalives, which the leader answers without a log entry (leases.c)
 *
 * Writes that are expensive to apply have separate queues, in struct writes. */
enum { GATHERING, NO_SPACE, OVERDUE, NOT_ADMITTED, KEEPALIVES, QUEUES };

struct writes {
    struct op_list queues[QUEUES];
    struct write_shares shares;
    struct batching batching;
    bool waits_for_more;
    /* The disk space in bytes that is reserved for the writes that were admitted, but are not
     * applied yet. */
    uint64_t reserved_bytes;
    /* The leader does not propose a new limit on disk usage (COMMAND_LIMITS) before this time. */
    uint64_t next_limits_ms;
    uint64_t next_jump_ms; /* The same for the jump to node->revision_floor. */
    /* Expensive writes wait in separate queues, one for each class in enum write_cost. */
    struct {
        struct fair_queue queue;
        /* Limits the total size of the writes in `queue`.  Expensive writes leave the queue slowly.
         * Without a separate limit, they could use up the node's limit on the size of all pending
         * writes. */
        struct budget budget;
        raft_index index; /* The log index of the last write that was proposed from `queue`. */
        uint64_t proposed_us;
        /* The pause before the leader may propose the next write from `queue`. */
        struct cost_pause pause;
    } expensive[NOT_EXPENSIVE];
    /* The last of the renewals that directly follow the slow entry, or else that entry. */
    raft_index last_renewal;
    raft_term inherited_term; /* The last term in which this node has searched its log for one. */
    /* The leader proposes MODERATELY_EXPENSIVE writes in groups.  It pauses after each group,
     * instead of after each write. */
    struct cost_groups groups;
    /* The time at which this node finished applying the entry that precedes the latest group.  The
     * node cannot have begun to apply the group before this time, nor before the group was
     * committed.  So the group's duration is measured from the later of the two. */
    uint64_t group_earliest_start_us;
    /* True if MODERATELY_EXPENSIVE writes are queued, and wait only for the time
     * `groups.due_ms`. */
    bool waits_for_group;
    /* The writes that this node has proposed or forwarded, and whose outcome is open.  Both lists
     * are in the order of sending, and so also in the order of terms. */
    struct op_list proposed, forwarded;
    /* The id of the last request that was sent before a snapshot was installed.  The entries of the
     * writes up to this one may be in the snapshot, where this node cannot see them. */
    uint64_t last_request_before_snapshot;
    struct client_check {
        client_check_fn *start;
        void *arg;
        bool is_due; /* No check has begun since this node found its leader. */
        unsigned n_unanswered;
        uint64_t next_ms; /* The time of the next check while there is no leader. */
    } client_check;
};

/* Returns how many bytes an expensive write counts against its queue's limit.  Small writes are
 * rounded up, so that the byte limit also limits the number of queued writes. */
uint32_t pending_write_budgeted_bytes(const struct op *op);
/* Returns true if `op` is a lease keepalive.  A keepalive's command is never proposed.  The request
 * passes through this module only to reach the leader, which answers it directly (leases.h). */
bool pending_write_is_keepalive(const struct op *op);
/* Completes a write that is in no queue, and releases what it has reserved. */
void pending_write_done(struct node *node, struct op *op, enum err err, enum outcome outcome);
/* Returns the reason why this node does not serve `op` now, or OK. */
enum err pending_write_refusal(const struct node *node, const struct op *op);
/* Returns true if the write is only for a term in which this node does not lead any more. */
bool pending_write_is_outdated(const struct node *node, const struct op *op);
/* Makes a write wait for disk space, after it was admitted but turned out not to fit.  `refusal` is
 * the error that the client will get if no space can be found. */
void pending_write_wait_for_space(struct node *node, struct op *op, uint64_t needed_bytes,
                                  enum err refusal);
/* Puts the write aside until the next writes_run.  This node then treats it like a new write: a
 * leader checks the write, and a follower forwards it to the leader.  Because the write starts
 * over, any disk space and queue capacity that were reserved for it are released. */
void pending_write_defer(struct node *node, struct op *op);
/* Queues a write for another attempt, or fails it with ERR_NO_LEADER if this node may not retry it.
 * The caller must be certain that the write was not applied, or that repeating it is harmless. */
void pending_write_retry(struct node *node, struct op *op);
/* Returns true if `result` is not the write's result, because the leader proposes the write again.
 * The entry needed more processor time (ERR_OVERLOADED) or more disk space (`needed_bytes`) than
 * the leader had allowed for it, or it met an overdue key. */
bool pending_write_is_proposed_again(const struct command_result *result);
/* Completes a write with the result of its entry. */
void pending_write_complete_applied(struct node *node, struct op *op,
                                    const struct command_result *result);
void pending_writes_refuse_queue(struct node *node, int queue, enum err err);
void pending_writes_refuse_expensive(struct node *node, enum err err);
/* Returns the number of log entries that are not applied yet. */
uint64_t pending_writes_in_flight(const struct node *node);

#endif
