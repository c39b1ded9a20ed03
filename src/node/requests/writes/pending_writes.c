/* pending_writes.c - keeps the writes that have not completed, and completes them, puts them back
 * or refuses them.  The other files of this folder move the writes between its queues. */
#include <node/requests/writes/pending_writes.h>

#include <base/arithmetic.h>
#include <base/blob.h>
#include <base/limits.h>
#include <node/health/serving.h>
#include <node/requests/access.h>
#include <node/requests/writes/writes.h>
#include <node/shared/modes.h>
#include <statemachine/statemachine.h>
#include <wire/command/command.h>
#include <wire/command/command_header.h>

void writes_start(struct node *node)
{
    struct writes *w = node->writes = node_alloc(node, sizeof *w);
    for (int i = 0; i < QUEUES; i++)
        TAILQ_INIT(&w->queues[i]);
    for (int i = 0; i < NOT_EXPENSIVE; i++) {
        fair_queue_init(&w->expensive[i].queue);
        write_shares_init_budget(node, &w->expensive[i].budget,
                                 BUDGET_LIMIT_FOR(EXPENSIVE_WRITES_BYTES_MAX));
    }
    write_shares_init(node, &w->shares);
    TAILQ_INIT(&w->proposed);
    TAILQ_INIT(&w->forwarded);
}

uint32_t pending_write_budgeted_bytes(const struct op *op)
{
    /* Cap the size, so that even the largest command is accepted into an empty queue. */
    uint64_t size = min_u64(op->write.command->size, BUDGET_LIMIT_FOR(EXPENSIVE_WRITES_BYTES_MAX));
    return (uint32_t)max_u64(size, EXPENSIVE_WRITES_BYTES_MAX / EXPENSIVE_WRITES_MAX);
}

static void release_reservations(struct node *node, struct op *op)
{
    if (op->write.budget != NULL)
        budget_add(op->write.budget, CLIENT_AUTHENTICATED_BIT | op->client,
                   -(int64_t)pending_write_budgeted_bytes(op));
    op->write.budget = NULL;
    if (op->write.is_admitted)
        node->writes->reserved_bytes -= op->write.charge;
    op->write.is_admitted = false;
}

bool pending_write_is_keepalive(const struct op *op)
{
    return command_has_type(blob_slice(op->write.command), COMMAND_KEEP_LEASE);
}

void pending_write_done(struct node *node, struct op *op, enum err err, enum outcome outcome)
{
    write_shares_remove(node, &node->writes->shares, op);
    release_reservations(node, op);
    /* An earlier copy of a forwarded keepalive may have renewed the lease. */
    if (err_retryable(err) && op->write.forwarded.request != 0 && pending_write_is_keepalive(op))
        outcome = OUTCOME_UNKNOWN;
    if (err == ERR_TIMEOUT || err == ERR_NO_LEADER || err == ERR_OVERLOADED)
        node->stats.proposals_failed++;
    if (node->role != RAFT_LEADER && op->write.timing.queue_us == 0)
        op->write.timing.forward_us = saturating_sub(node_now_us(node), op->write.since_us);
    op->err = err;
    op->outcome = outcome;
    if (err == ERR_FORBIDDEN && op->write.result != NULL)
        access_explain(op, op->write.result->failed_op);
    node->complete(node, op);
}

enum err pending_write_refusal(const struct node *node, const struct op *op)
{
    if (op->write.is_cleanup)
        return serving_refusal(node, GATE_CLEANUP);
    /* A client that can renew its lease here but cannot watch would keep its place in a lock's
     * queue, and never learn that it has the lock. */
    bool needs_own_state = op->write.precedes_read || pending_write_is_keepalive(op);
    return serving_refusal(node, needs_own_state ? GATE_DATA | GATE_WAIT : GATE_DATA);
}

bool pending_write_is_outdated(const struct node *node, const struct op *op)
{
    return op->write.only_term != 0 &&
           (op->write.only_term != node->term || node->role != RAFT_LEADER);
}

void pending_write_wait_for_space(struct node *node, struct op *op, uint64_t needed_bytes,
                                  enum err refusal)
{
    release_reservations(node, op);
    op->write.charge = max_u64(op->write.charge, needed_bytes);
    op->write.space_err = refusal;
    TAILQ_INSERT_TAIL(&node->writes->queues[NO_SPACE], op, link);
    node_wake(node);
}

void pending_write_defer(struct node *node, struct op *op)
{
    struct op_list *queue =
        &node->writes->queues[pending_write_is_keepalive(op) ? KEEPALIVES : NOT_ADMITTED];
    release_reservations(node, op);
    TAILQ_INSERT_TAIL(queue, op, link);
}

void pending_write_retry(struct node *node, struct op *op)
{
    if (pending_write_refusal(node, op) != OK || pending_write_is_outdated(node, op)) {
        pending_write_done(node, op, ERR_NO_LEADER, OUTCOME_NOT_APPLIED);
    } else if (op->cancelled) {
        pending_write_done(node, op, ERR_OVERLOADED, OUTCOME_NOT_APPLIED);
    } else {
        pending_write_defer(node, op);
        node_wake(node);
    }
}

bool pending_write_is_proposed_again(const struct command_result *result)
{
    return result->err == ERR_OVERLOADED || result->needed_bytes > 0 || result->err == ERR_OVERDUE;
}

void pending_write_complete_applied(struct node *node, struct op *op,
                                    const struct command_result *result)
{
    /* If this node's data has diverged, the other members may have got a different result for this
     * write.  So report the outcome as unknown. */
    if (node_is_diverged(node)) {
        pending_write_done(node, op, ERR_STATE_DIFFERS, OUTCOME_UNKNOWN);
        return;
    }
    op->work += node->entry_work;
    op_set_write_result(op, result);
    pending_write_done(node, op, result->err,
                       result->err == OK ? OUTCOME_APPLIED : OUTCOME_NOT_APPLIED);
}

void pending_writes_refuse_queue(struct node *node, int queue, enum err err)
{
    for (struct op *op; (op = op_list_pop(&node->writes->queues[queue])) != NULL;)
        pending_write_done(node, op, err, OUTCOME_NOT_APPLIED);
}

void pending_writes_refuse_expensive(struct node *node, enum err err)
{
    for (int i = 0; i < NOT_EXPENSIVE; i++)
        for (struct op *op; (op = fair_queue_pop(&node->writes->expensive[i].queue)) != NULL;)
            pending_write_done(node, op, err, OUTCOME_NOT_APPLIED);
}

void writes_refuse_all(struct node *node, enum err err)
{
    for (int i = 0; i < QUEUES; i++)
        pending_writes_refuse_queue(node, i, err);
    pending_writes_refuse_expensive(node, err);
}

struct op *writes_take_keepalive(struct node *node)
{
    if (node->awaits_client_check)
        return NULL;
    struct op *op = op_list_pop(&node->writes->queues[KEEPALIVES]);
    if (op != NULL)
        write_shares_remove(node, &node->writes->shares, op);
    return op;
}

bool writes_none_await_proposal(const struct node *node)
{
    const struct op_list *queues = node->writes->queues;
    return TAILQ_EMPTY(&queues[GATHERING]) && TAILQ_EMPTY(&queues[NOT_ADMITTED]);
}

uint64_t pending_writes_in_flight(const struct node *node)
{
    return raft_last_index(node->raft) - statemachine_applied(node->sm);
}
