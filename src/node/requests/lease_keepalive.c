/* lease_keepalive.c - renews leases.  The leader decides when a lease expires, by its own monotonic
 * clock.
 *
 * A client may count on its lease from the moment when it *sent* the last keepalive that was
 * answered.  So a lease must never end earlier, under any leader:
 *
 * - A keepalive is answered once a majority has confirmed that this node still leads, as for a
 *   linearizable read.  Any later leader was elected after that moment, and gives each lease its
 *   full time again, less what it has certainly spent without a keepalive (lease_clock.c).
 * - Once the end was proposed it is irreversible in this term: the entry may be applied whatever
 *   this node answers.  A later leader has applied it, or its log does not have it, before it
 *   answers a keepalive.
 * - An end that still waits to be proposed is dropped with its term, even if this node leads again.
 *
 * The state machine keeps the leases sorted by `due_ms`.  A deadline holds only for the term that
 * set it, so those of earlier terms come first, and a new leader revisits them. */
#include "requests.h"

enum { DRIFT = 1000 }; /* clocks may differ by one part in this many */

static uint64_t full_ms(const struct lease *lease)
{
    return lease->info.ttl_ms + lease->info.ttl_ms / DRIFT + 1;
}

uint64_t leases_due_ms(const struct node *node, const struct lease *lease, uint64_t now_ms)
{
    if (lease->term == node->term)
        return lease->due_ms;
    if (lease->renewal == node->term || node->led_term != node->term ||
        lease->info.granted > node->led_index)
        return now_ms + full_ms(lease); /* it is not inherited */
    return node->led_since_ms + excess(full_ms(lease), lease_clock_silence_ms(node, lease));
}

/* ---- keepalives */

void leases_encode_keepalive(struct op *op)
{
    blob_unref(op->write.command);
    op->write.command = command_encode_keep_lease(op->keepalive.lease, op->keepalive.query_only);
}

/* Between nodes the times travel in the result of a KV_SET (wire.h). */
void leases_decode_keepalive(struct op *op)
{
    const struct command_result *result = op->write.result;
    if (op->err == OK && (result == NULL || result->n != 1)) { /* from a faulty leader */
        op_clear_result(op);
        op->err = ERR_INTERNAL;
        op->outcome = OUTCOME_UNKNOWN;
    }
    if (op->err == ERR_FORBIDDEN)
        op_set_why(op, "write on all keys of the lease");
    op->keepalive.ttl_ms = op->err == OK ? result->results->version : 0;
    op->keepalive.remaining_ms = op->err == OK ? result->results->revision : 0;
}

static enum err renew(struct node *node, const struct command *command, struct kv_result *result)
{
    uint64_t now_ms = node_now(node);
    struct lease *lease = statemachine_lease(node->sm, command->lease.id);
    if (node->role != RAFT_LEADER)
        return ERR_NO_LEADER;
    if (!statemachine_admits(node->sm, command))
        return ERR_UNAUTHENTICATED;
    bool ends = lease != NULL && lease->ending == node->term;
    if (lease == NULL)
        return ERR_NO_LEASE;
    if (!command->readonly && (ends || lease->info.single)) /* only a PUT renews a key's TTL */
        return ERR_NO_LEASE;
    if (!command->readonly) {
        enum err err = statemachine_authorize_lease(node->sm, lease->info.id, command->as,
                                                    ACCESS_WRITE, &(uint64_t){ 0 });
        if (err != OK)
            return err;
        statemachine_lease_due(node->sm, lease, node->term, now_ms + full_ms(lease));
        node_wake(node);
    }
    uint64_t due = leases_due_ms(node, lease, now_ms);
    result->type = KV_SET;
    result->version = lease->info.ttl_ms;
    result->revision = due > now_ms && !ends ? min_u64(due - now_ms, lease->info.ttl_ms) : 0;
    return OK;
}

/* Extending a lease is always safe, so that happens at once: the confirmation may take a while.
 * Only the answer has to wait for it. */
static void submit_keepalive(struct node *node, struct op *op)
{
    struct command command;
    if (command_decode(blob_slice(op->write.command), NULL, &command) == OK &&
        command.type == COMMAND_KEEP_LEASE)
        renew(node, &command, &(struct kv_result){ 0 });
    op->write.confirming_term = node->term;
    op->outcome = OUTCOME_NOT_APPLIED;
    reads_submit_admission(node, op);
}

void leases_take_keepalives(struct node *node)
{
    for (struct op *op; node->role == RAFT_LEADER && (op = writes_take_keepalive(node)) != NULL;)
        submit_keepalive(node, op);
}

/* A keepalive that waits for its COMMAND_RENEW_LEASE. */
struct first_keepalive {
    struct node *node;
    struct op *op;
};

static void on_renewal_logged(struct op *logged)
{
    const struct first_keepalive *waiting = logged->user;
    struct node *node = waiting->node;
    struct op *op = waiting->op;
    free(logged->user);
    if (logged->err == OK || logged->err == ERR_NO_LEASE)
        submit_keepalive(node, op);
    else
        node_complete(node, op, logged->err);
    internal_op_done(logged);
}

/* False: the log already says that the lease is being renewed in this term. */
static bool log_renewal(struct node *node, struct op *op, uint64_t id)
{
    if (statemachine_lease(node->sm, id)->renewal == node->term)
        return false;
    struct first_keepalive *waiting = memory_new(sizeof *waiting);
    *waiting = (struct first_keepalive){ node, op };
    writes_submit_own(node, command_encode_renew_lease(id), op->deadline_ms, on_renewal_logged,
                      waiting);
    return true;
}

bool leases_confirmed(struct node *node, struct op *op)
{
    struct kv_result renewed = { 0 };
    struct command command;
    struct command_result result = { .revision = statemachine_revision(node->sm),
                                     .n = 1,
                                     .results = &renewed };
    if (!op_is_write(op) || op->write.confirming_term == 0)
        return false;
    if (op->write.confirming_term != node->term && node->role == RAFT_LEADER) {
        /* an end may be in the log after an earlier term's read index */
        submit_keepalive(node, op);
        return true;
    }
    op->write.confirming_term = 0;
    op->err = command_decode(blob_slice(op->write.command), NULL, &command) != OK ||
                      command.type != COMMAND_KEEP_LEASE
                  ? ERR_BAD_REQUEST
                  : renew(node, &command, &renewed);
    if (op->err == OK && !command.readonly && log_renewal(node, op, command.lease.id))
        return true;
    if (op->err == OK) {
        op->outcome = OUTCOME_APPLIED;
        op_set_write_result(op, &result);
    }
    node->complete(node, op);
    return true;
}
