/* writes.h - serves client writes. The leader gathers them into batches and proposes them, and a
 * follower forwards them to the leader. Each write ends as applied, as certainly not applied, or
 * with an unknown outcome. */
#ifndef NODE_REQUESTS_WRITES_WRITES_H
#define NODE_REQUESTS_WRITES_WRITES_H

#include <base/blob.h>
#include <base/err.h>
#include <node/op.h>
#include <node/shared/node_private.h>
#include <raft/raft.h>
#include <wire/command/command_result.h>
#include <wire/frame/frame.h>
#include <wire/log_record.h>

#include <stdlib.h>

/* Frees a request that the node itself has allocated. This function can serve as the request's
 * `done` callback. */
static inline void internal_op_done(struct op *op)
{
    op_clear(op);
    free(op);
}

void writes_start(struct node *node);
/* Submits a write whose permissions have already been checked.  The request fails at once with
 * ERR_OVERLOADED if the number or the total size of the pending writes has reached its limit,
 * unless its client has few of them (write_shares.h). */
void writes_submit(struct node *node, struct op *op);
/* Submits a write that the leader makes on its own behalf, such as the expiry of a lease, and takes
 * ownership of `command`. The write needs no permissions, and fails if the term changes before it
 * is proposed. `done` may be NULL if the outcome does not matter. Otherwise `done` must free its
 * `op` with internal_op_done. */
void writes_submit_own(struct node *node, struct blob *command, uint64_t deadline_ms,
                       void (*done)(struct op *op), void *user);
/* The leader proposes the next batch of writes, if one is due. A follower forwards its queued
 * writes to the leader. */
void writes_run(struct node *node);
/* Removes and returns the oldest queued request to renew a lease, or returns NULL if there is none.
 * The leader answers these requests without writing a log entry (leases.h). */
struct op *writes_take_keepalive(struct node *node);
/* A *slow entry* is a write of the class EXPENSIVE_READS, which can take seconds to apply.  Until
 * it is applied, the only writes that its leader proposes are renewals of granted leases, which it
 * completes as soon as they are committed.  Returns the index of this leader's unapplied slow
 * entry, or 0. */
raft_index writes_slow_entry(const struct node *node);
/* Returns true if the entry at `index` is that slow entry, or one of the renewals directly behind
 * it, which change nothing that a client can read. */
bool writes_end_with_slow_entry(const struct node *node, raft_index index);
/* Returns the time at which the leader must propose the writes that it is delaying, either to fill
 * a batch or to pause between groups of expensive writes.  Returns UINT64_MAX if there is no such
 * delay. */
uint64_t writes_deadline(const struct node *node);
/* Returns true if the leader has no writes left to check, and no checked writes left to propose.  A
 * leader that is shutting down waits for this before it hands over the leadership.
 *
 * Ignores lease keepalives, writes that wait for disk space, and writes that the leader is delaying
 * because they are expensive to apply. */
bool writes_none_await_proposal(const struct node *node);
/* Fails the writes whose deadline has passed at `now_ms`. UINT64_MAX fails all writes. */
void writes_expire(struct node *node, uint64_t now_ms);
/* Like writes_expire, but only for the writes that are neither proposed nor forwarded.  Of those,
 * the cancelled ones fail too. */
void writes_expire_queued(struct node *node, uint64_t now_ms);
/* The first function holds all writes back until the next check of the clients has ended.  The
 * second starts that check when it is due (client_check.h). */
void writes_require_client_check(struct node *node);
void writes_check_clients(struct node *node);
/* Fails every write that has not been proposed or forwarded yet.  `err` is the error that they
 * get. */
void writes_refuse_all(struct node *node, enum err err);

/* Call for each applied entry.  Completes the entry's write if it came from this node, and retries
 * the writes that can no longer be applied. */
void writes_applied(struct node *node, const struct record *record,
                    const struct command_result *result);
/* Call when a snapshot has replaced the state.  A snapshot contains no results, so the pending
 * writes that it may include end with an unknown outcome, unless their leader still answers. */
void writes_on_snapshot(struct node *node);
/* Call when node->durable has advanced. Records for the statistics how long the proposed writes
 * took to reach this node's disk. */
void writes_logged(struct node *node);
/* Call when the leader, the term or this node's role has changed.  Fails the queued writes that are
 * only for the old term, and sends the unanswered keepalives again. */
void writes_new_leader(struct node *node);

/* Retries the write with the id `request`, which this node has tried to forward to the node `to`.
 * Call this only if it is certain that the message was never sent. */
void writes_on_unsent(struct node *node, raft_id to, uint64_t request);
void writes_on_reply(struct node *node, raft_id from, const struct frame *frame);

#endif
