/* op_dispatch.c - node_submit checks and authorizes a request, and then dispatches it. */
#include <node/op_dispatch.h>

#include <base/arithmetic.h>
#include <base/blob.h>
#include <base/err.h>
#include <node/health/serving.h>
#include <node/membership/change_requests.h>
#include <node/membership/leader_info.h>
#include <node/node.h>
#include <node/requests/access.h>
#include <node/requests/leases/leases.h>
#include <node/requests/locks/lock_views.h>
#include <node/requests/parking.h>
#include <node/requests/reads/reads.h>
#include <node/requests/waiting/waiters.h>
#include <node/requests/watches/watches.h>
#include <node/requests/writes/writes.h>
#include <node/shared/modes.h>
#include <node/shared/timeouts.h>
#include <node/snapshot/defragmenter.h>
#include <node/snapshot/snapshot_send.h>
#include <node/space/space.h>
#include <node/status.h>
#include <wire/command/command.h>
#include <wire/command/command_result.h>

/* True for /status and /metrics, which pass a buffer for the member list in `op->cluster`. */
static bool wants_full_status(const struct op *op)
{
    return op->cluster != NULL;
}

static void dispatch(struct node *node, struct op *op)
{
    switch (op->type) {
    case OP_WRITE:
    case OP_KEEPALIVE:
        if (op_waits_for_condition(op))
            waiters_submit(node, op);
        else if (command_is_readonly(blob_slice(op->write.command)))
            reads_submit(node, op);
        else
            writes_submit(node, op);
        break;
    case OP_BARRIER:
    case OP_GET:
    case OP_LIST:
    case OP_HISTORY:
    case OP_RESOLVE:
    case OP_ENTRIES:
    case OP_AUTH_LIST:
    case OP_QUOTA_LIST:
    case OP_LEASE_GET:
    case OP_LEASE_LIST:
        reads_submit(node, op);
        break;
    case OP_WATCH:
        watches_submit(node, op);
        break;
    case OP_LOCK_TURN:
        lock_views_submit(node, op);
        break;
    case OP_PAUSE:
        parking_submit_pause(node, op);
        break;
    case OP_SCAN_PARKED:
        parking_scan_soon(node);
        status_complete(node, op);
        break;
    case OP_STATUS:
        /* Measure the disk space only for a full status, not for frequent checks such as
         * /readyz. */
        if (wants_full_status(op))
            space_refresh(node);
        status_complete(node, op);
        break;
    case OP_INFO:
        info_submit(node, op);
        break;
    case OP_CHANGE:
        change_submit(node, op);
        break;
    case OP_BACKUP_OPEN:
    case OP_BACKUP_READ:
    case OP_BACKUP_CLOSE:
        sender_submit_backup(node, op);
        break;
    case OP_DEFRAG:
        defrag_submit(node, op);
        break;
    }
}

/* Continues a request that was waiting for this node to apply everything that was committed when
 * the request arrived.  Lease keepalives wait like this, and so do requests whose permissions must
 * be checked against the latest state. */
void op_dispatch_on_barrier_passed(struct node *node, struct op *op)
{
    if (op_is_confirming_keepalive(op))
        leases_confirmed(node, op);
    else if (access_admit(node, op))
        dispatch(node, op);
    else
        status_complete(node, op);
}

/* Returns an error if the node must refuse this request at once, and otherwise OK.  Status requests
 * pass, because clients need them to learn why other requests fail. */
static enum err client_refusal(const struct node *node, const struct op *op)
{
    if (op->type == OP_STATUS || op->type == OP_INFO || op->type == OP_SCAN_PARKED)
        return OK;
    return serving_refusal(node, op->type == OP_CHANGE ? GATE_MEMBER_CHANGE : GATE_CLIENT);
}

static void authorize(struct node *node, struct op *op, bool catching_up)
{
    enum access access = access_submit(node, op);
    /* A node that is catching up after a restart may lack changes that the client has already seen.
     * So delay a new watch or OP_LOCK_TURN, unless the client accepts stale data. ACCESS_RECHECK
     * provides the delay: the request waits until the node has caught up, and fails if that takes
     * too long. */
    if (access == ACCESS_GRANTED && op_waits_for_change(op) && catching_up &&
        op->read.consistency != CONSISTENCY_STALE)
        access = ACCESS_RECHECK;
    /* A write with ?wait= blocks until its condition is true, which may take long.  Before that
     * wait, catch up with the leader and check the permissions again (ACCESS_LATER).  Otherwise a
     * lagging node might make the client wait for a write that is forbidden, or that an earlier
     * attempt has already applied. */
    if (access == ACCESS_GRANTED && op_waits_for_condition(op))
        access = ACCESS_LATER;
    if (access == ACCESS_GRANTED)
        dispatch(node, op);
    else if (access == ACCESS_LATER)
        reads_submit_barrier(node, op);
    else if (access == ACCESS_RECHECK)
        reads_submit_auth_recheck(node, op);
    else
        status_complete(node, op);
}

/* Chooses the consistency level at which a read is served.  Two kinds of read normally use the
 * local state (CONSISTENCY_STALE): CONSISTENCY_SERIALIZABLE, and CONSISTENCY_AVAILABLE while there
 * is no leader.
 *
 * Those reads become linearizable while the node is catching up after a restart, because its state
 * may be older than what clients have already seen.
 *
 * Until the node has applied the jump with which a restored or recovered cluster begins, every read
 * is linearizable.  So is every read of a founder that may have lost its data. */
static enum consistency choose_consistency(const struct node *node, enum consistency requested,
                                           bool catching_up)
{
    if (node_awaits_revision_jump(node) || node->modes.listening)
        return CONSISTENCY_LINEARIZABLE;
    bool may_read_locally = requested == CONSISTENCY_SERIALIZABLE ||
                            (requested == CONSISTENCY_AVAILABLE && node->leader == 0);
    if (!may_read_locally)
        return requested;
    return catching_up ? CONSISTENCY_LINEARIZABLE : CONSISTENCY_STALE;
}

void node_submit(struct node *node, struct op *op)
{
    bool catching_up = node_is_catching_up(node);
    enum err refusal = client_refusal(node, op);
    op_clear_result(op);
    op->err = OK;
    op->outcome = OUTCOME_NOT_APPLIED;
    op->elsewhere = op->is_unverified = false;
    if (op->type == OP_KEEPALIVE)
        leases_encode_keepalive(op);
    if (op->read.consistency == CONSISTENCY_SERIALIZABLE && node_can_catch_up(node))
        op->read.min_revision = max_u64(op->read.min_revision, node->confirmed_revision);
    op->read.consistency = choose_consistency(node, op->read.consistency, catching_up);
    if (refusal != OK)
        node_complete(node, op, refusal);
    else if (op->at_leader && status_redirect_to_leader(node, op))
        return;
    else if (op_is_write(op) && op->write.command == NULL)
        node_complete(node, op, ERR_TOO_LARGE);
    else
        authorize(node, op, catching_up);
}

void op_dispatch_expire(struct node *node, uint64_t now_ms)
{
    writes_expire(node, now_ms);
    reads_expire(node, now_ms);
    info_expire(node, now_ms);
    change_expire(node, now_ms);
}

bool op_dispatch_has_requests(const struct node *node)
{
    return node->n_writes > 0 || node->n_reads > 0 || !TAILQ_EMPTY(&node->infos) ||
           node->n_changes > 0;
}
