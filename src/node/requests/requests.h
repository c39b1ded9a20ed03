/* requests.h - client requests: writes, reads and cluster information. */
#ifndef NODE_REQUESTS_REQUESTS_H
#define NODE_REQUESTS_REQUESTS_H

#include "../node_private.h"

#include <stdlib.h>

/* For an op that the node itself has allocated; may serve as its `done`. */
static inline void internal_op_done(struct op *op)
{
    op_clear(op);
    free(op);
}

/* ---- writes.c: gathered and proposed by the leader, or sent to it */

void writes_start(struct node *node);
void writes_submit(struct node *node, struct op *op);
/* A write of this node as the leader of this term, for which it vouches.  Takes the command.
 * `done` NULL: the outcome does not matter; else it must end with internal_op_done. */
void writes_submit_own(struct node *node, struct blob *command, uint64_t deadline_ms,
                       void (*done)(struct op *op), void *user);
void writes_run(struct node *node); /* proposes what was gathered, or sends it to the leader */
/* The next write with a COMMAND_KEEP_LEASE, or NULL.  The leader answers these without the log. */
struct op *writes_take_keepalive(struct node *node);
uint64_t writes_deadline(const struct node *node);
bool writes_are_proposed(const struct node *node);       /* nothing is left to propose */
void writes_expire(struct node *node, uint64_t now_ms);  /* UINT64_MAX: ends all */
void writes_refuse_all(struct node *node, enum err err); /* what was not proposed */

void writes_applied(struct node *node, const struct record *record,
                    const struct command_result *result);
/* A snapshot has replaced all entries up to `index`: their results are not known here. */
void writes_on_snapshot(struct node *node, raft_index index);
void writes_logged(struct node *node); /* node->durable has moved */
void writes_new_leader(struct node *node);

void writes_on_unsent(struct node *node, raft_id to, uint64_t request);
void writes_on_reply(struct node *node, raft_id from, const struct frame *frame);

/* ---- leases.c: keepalives and expiry */

void leases_start(struct node *node);
/* Turn an OP_KEEPALIVE into its command, and that command's result into its own. */
void leases_encode_keepalive(struct op *op);
void leases_decode_keepalive(struct op *op);
void leases_take_keepalives(struct node *node); /* on the leader, from the queue of writes */
/* A majority has confirmed that this node led when the op arrived.  False: it is no keepalive. */
bool leases_confirmed(struct node *node, struct op *op);

void leases_run(struct node *node); /* proposes the end of expired leases */
uint64_t leases_deadline(const struct node *node);

/* ---- reads.c */

void reads_start(struct node *node);
void reads_submit(struct node *node, struct op *op);
/* Done once op->read.index is known. */
void reads_submit_index_only(struct node *node, struct op *op);
/* Waits like a linearizable read, then passes the op to node->on_admission. */
void reads_submit_admission(struct node *node, struct op *op);
/* The same for a locally denied op, with a short deadline and at most AUTH_RECHECKS_MAX. */
void reads_submit_auth_recheck(struct node *node, struct op *op);
void reads_run(struct node *node);
void reads_run_large(struct node *node);
void reads_on_pages(struct node *node);                /* the state store may have fetched some */
void reads_expire(struct node *node, uint64_t now_ms); /* UINT64_MAX: ends all */
void reads_refuse_all(struct node *node, enum err err);

/* The index for a round has come (or ok is false: ask again). */
void reads_on_index(struct node *node, uint64_t tag, bool ok, raft_index index);
/* The same, from the leader's reply. */
void reads_on_reply(struct node *node, raft_id from, const struct frame *frame);
void reads_applied(struct node *node); /* the applied or the readable index has grown */
void reads_new_leader(struct node *node);
void reads_peer_lost(struct node *node, raft_id peer);

/* Advances node->fresh_ms as far as the Raft core's latest confirmation allows. */
void reads_update_freshness(struct node *node);

/* ---- queries.c: reads the state */

/* Performs an authorized op's read.  `work` NULL: only if it is small.  False: not done yet; call
 * again later, with a slice of work. */
bool query_state(struct node *node, struct op *op, uint64_t *work, enum err *err);
size_t query_bytes(const struct op *op); /* of the result of one that is not done yet */

/* ---- leader_info.c: the cluster as the leader sees it (OP_INFO) */

void info_submit(struct node *node, struct op *op);
void info_applied(struct node *node);
void info_expire(struct node *node, uint64_t now_ms); /* UINT64_MAX: ends all */
void info_on_request(struct node *node, raft_id from, const struct frame *frame);
void info_on_reply(struct node *node, raft_id from, const struct frame *frame);

/* ---- forwarded_requests.c: client requests that followers forward to the leader */

void forwarded_on_write(struct node *node, raft_id from, const struct frame *frame);
void forwarded_on_change(struct node *node, raft_id from, const struct frame *frame);
void forwarded_on_read_index(struct node *node, raft_id from, const struct frame *frame);

/* ---- history_retention.c: how long past revisions are kept.
 *
 * The leader proposes compactions: by size, by age, and when a majority is short of space.  Every
 * node then sweeps in its own time, and waits for the reads that are under way. */

void retention_start(struct node *node);
void retention_run(struct node *node);
bool retention_compacted_early(const struct node *node); /* within the last ten minutes */
/* A read of this revision will continue soon.  The sweep waits for it for a while, unless the
 * storage is full. */
void retention_hold(struct node *node, uint64_t revision);

/* ---- watches.c: clients that wait for changes of a key or of a range of keys (OP_WATCH).
 *
 * A watch that has seen everything waits in an index of ranges, and costs nothing until a key in
 * its range changes.  One that is behind catches up from its position, with bounded work in each
 * loop iteration.
 *
 * Example: at revision 7, three watches on [a,b) wait in one topic.  Revision 8 sets "ab", which
 * moves the topic from the index to the ready list.  watches_run completes each of the three with
 * that change, and leaves its cursor at revision 9. */

void watches_start(struct node *node);
void watches_fini(struct node *node);
void watches_submit(struct node *node, struct op *op);
void watches_on_snapshot(struct node *node); /* a snapshot has replaced the state */
void watches_run(struct node *node);
void watches_scan(struct node *node, uint64_t now_ms); /* UINT64_MAX: ends all */
void watches_scan_soon(struct node *node);             /* brings the next scan forward */
void watches_refuse_all(struct node *node, enum err err);
uint32_t watches_count(const struct node *node);
uint64_t watches_deadline(const struct node *node);

/* ---- access.c: authorization of operations.  op.h lists the permissions that each needs.
 *
 * Reads the state and modifies only the op; never completes it. */

enum access {
    ACCESS_GRANTED,
    ACCESS_REFUSED, /* op->err says why */
    ACCESS_LATER,   /* call access_admit once everything committed so far is applied */
    ACCESS_RECHECK, /* the same, for an op that the local state denies */
};

/* Checks an op before it waits, since the wait time would reveal a key's activity to unauthorized
 * clients.  Also wraps a write's command with its identity. */
enum access access_submit(struct node *node, struct op *op);
/* False: op->err says why. */
bool access_admit(struct node *node, struct op *op);
/* Checks against the current state.  OK, ERR_UNAUTHENTICATED, ERR_FORBIDDEN. */
enum err access_check(struct node *node, struct op *op);
/* A write was refused when it was applied: sets op->why. */
void access_explain(struct op *op, uint32_t failed_op);

#endif
