/* write_admission.c - accepts or refuses a new write.  The leader also checks its command, and
 * makes it wait for disk space or for overdue keys. */
#include <node/requests/writes/write_admission.h>

#include <base/blob.h>
#include <base/budget.h>
#include <base/err.h>
#include <base/limits.h>
#include <node/fair_queue.h>
#include <node/op.h>
#include <node/op_list.h>
#include <node/replication/lease_clock.h>
#include <node/requests/writes/batching.h>
#include <node/requests/writes/charge_limit.h>
#include <node/requests/writes/expensive_writes.h>
#include <node/requests/writes/pending_writes.h>
#include <node/requests/writes/write_shares.h>
#include <node/requests/writes/writes.h>
#include <node/shared/configs.h>
#include <node/shared/timeouts.h>
#include <raft/raft.h>
#include <statemachine/statemachine.h>
#include <statemachine/statemachine_auth.h>
#include <statemachine/statemachine_charges.h>
#include <statemachine/statemachine_leases.h>
#include <wire/command/command.h>
#include <wire/command/command_header.h>
#include <wire/command/command_program.h>
#include <wire/command/command_result.h>
#include <wire/log_record.h>

enum {
    /* The estimated processor time to decide whether one waiting write can be admitted, in units of
     * work.  The decision may have to read from the state. */
    WORK_ADMISSION = 1024,
};

static bool is_own_limits_command(const struct op *op)
{
    return op->write.only_term != 0 &&
           command_has_type(blob_slice(op->write.command), COMMAND_LIMITS);
}

static enum err check(const struct node *node, const struct op *op)
{
    enum err refusal = pending_write_refusal(node, op);
    if (refusal != OK)
        return refusal;
    if (op->write.command->size > COMMAND_SIZE_MAX)
        return ERR_TOO_LARGE;
    bool at_limit = !write_shares_allow(node, &node->writes->shares, op);
    /* Accept a COMMAND_LIMITS write that this node has generated, even if the write queues are
     * full.  That command raises the limit on disk usage, and all the queued writes may be waiting
     * for the higher limit. */
    if ((at_limit && !is_own_limits_command(op)) || op->cancelled)
        return ERR_OVERLOADED;
    return pending_write_is_outdated(node, op) ? ERR_NO_LEADER : OK;
}

static void enqueue(struct node *node, struct op *op)
{
    enum write_cost cost = op->write.cost;
    struct writes *w = node->writes;
    uint64_t client = CLIENT_AUTHENTICATED_BIT | op->client;
    op->write.is_admitted = true;
    w->reserved_bytes += op->write.charge;
    if (cost == NOT_EXPENSIVE || cost == MODERATELY_EXPENSIVE)
        batching_arrived(&w->batching, pending_writes_in_flight(node));
    if (cost == NOT_EXPENSIVE) {
        TAILQ_INSERT_TAIL(&w->queues[GATHERING], op, link);
    } else if (budget_allows(&w->expensive[cost].budget, client,
                             pending_write_budgeted_bytes(op))) {
        op->write.budget = &w->expensive[cost].budget;
        budget_add(op->write.budget, client, pending_write_budgeted_bytes(op));
        op->team = statemachine_team(node->sm, op->client);
        fair_queue_add(&w->expensive[cost].queue, op, FAIR_LAST);
    } else {
        pending_write_done(node, op, ERR_OVERLOADED, OUTCOME_NOT_APPLIED);
    }
}

/* A deferred range is read after its entry is applied, when it is too late to fail with
 * ERR_OVERDUE. So the leader searches the overdue keys beforehand, as a read does (queries.c).  A
 * new leader knows those keys only once it has applied an entry of its term. */
static bool needs_overdue_search(const struct node *node, const struct op *op,
                                 const struct command *command)
{
    bool has_range = false;
    for (uint32_t i = 0; command->type == COMMAND_PROGRAM && i < command->n; i++)
        has_range = has_range || (command->ops[i].deferrable && command->ops[i].scope != SCOPE_KEY);
    return has_range && !op->read.due.has_ended &&
           (statemachine_applied_term(node->sm) != node->term ||
            statemachine_next_key_expiry(node->sm) <= lease_clock_at(node, node_now(node)));
}

/* Checks a write on the leader.  Every write passes through here before it is proposed, including
 * one that this node queued before it became the leader.
 *
 * If a majority has disk space for the write, it is queued to be proposed.  Otherwise it waits in
 * the queue NO_SPACE.  A new write may overtake that queue only if it needs no space, as a delete
 * does.  `has_waited` is true for a write that comes from the front of that queue. */
static void admit(struct node *node, struct op *op, bool has_waited)
{
    static struct kv_op operations[PROGRAM_OPS_MAX];
    struct writes *w = node->writes;
    struct command command;
    if (!command_decode_entry(blob_slice(op->write.command), operations, &command)) {
        /* No node could apply this command, so it must never enter the log. */
        pending_write_done(node, op, ERR_BAD_REQUEST, OUTCOME_NOT_APPLIED);
        return;
    }
    if (command.version > configs_current(node)->members.version) {
        pending_write_done(node, op, ERR_NOT_FINALIZED, OUTCOME_NOT_APPLIED);
        return;
    }
    bool permitted = statemachine_permits(node->sm, &command);
    if (permitted && needs_overdue_search(node, op, &command)) {
        TAILQ_INSERT_TAIL(&w->queues[OVERDUE], op, link);
        return;
    }
    /* Identify the client by its token's id (`command.as`), if it has one.  Writes that are slow to
     * apply are later scheduled round-robin by `op->client`.  One token thus gets one share,
     * whichever nodes its writes came through. */
    if (command.as != 0)
        op->client = command.as;
    if (permitted && op->write.charge == 0)
        op->write.charge = statemachine_expected_charge(node->sm, &command);
    op->write.is_revert = command.n > 0 && command.ops[0].type == KV_REVERT;
    expensive_writes_classify(op, &command);
    bool is_next = has_waited || op->write.charge == 0 || TAILQ_EMPTY(&w->queues[NO_SPACE]);
    if (is_next && charge_limit_admits(node, op, w->reserved_bytes))
        enqueue(node, op);
    else
        TAILQ_INSERT_TAIL(&w->queues[NO_SPACE], op, link);
}

void writes_submit(struct node *node, struct op *op)
{
    enum err err = check(node, op);
    op->write.charge = 0;
    op->write.space_err = ERR_NO_SPACE;
    op->write.cost = NOT_EXPENSIVE;
    op->write.met_overdue_ms = 0;
    op->read.lease_clock_ms = 0;
    op->read.due = (struct due_cursor){ 0 };
    op->write.is_admitted = false;
    op->write.since_us = node_now_us(node);
    write_shares_add(node, &node->writes->shares, op);
    if (err != OK) {
        pending_write_done(node, op, err, OUTCOME_NOT_APPLIED);
        return;
    }
    if (node->role == RAFT_LEADER && !pending_write_is_keepalive(op))
        admit(node, op, false);
    else
        pending_write_defer(node, op);
    node_wake(node);
}

void writes_submit_own(struct node *node, struct blob *command, uint64_t deadline_ms,
                       void (*on_done)(struct op *op), void *user)
{
    struct op *op = memory_new(sizeof *op);
    bool takes_header = !command_has_type(blob_slice(command), COMMAND_TIME);
    *op = (struct op){ .type = OP_WRITE,
                       .deadline_ms = deadline_ms,
                       .write.only_term = node->term,
                       .write.command = takes_header
                                            ? command_encode_as_user(0, 0, blob_slice(command))
                                            : blob_ref(command),
                       .done = on_done != NULL ? on_done : internal_op_done,
                       .user = user };
    blob_unref(command);
    writes_submit(node, op);
}

static void on_limits_logged(struct op *op)
{
    struct node *node = op->user;
    node->writes->next_limits_ms = op->err == OK ? 0 : node_now(node) + node->config.heartbeat_ms;
    internal_op_done(op);
}

static void propose_limits(struct node *node)
{
    uint64_t now_ms = node_now(node);
    struct blob *command =
        now_ms >= node->writes->next_limits_ms ? charge_limit_next_command(node) : NULL;
    if (command == NULL)
        return;
    node->writes->next_limits_ms = UINT64_MAX;
    writes_submit_own(node, command, now_ms + node_retry_ms(node), on_limits_logged, node);
}

/* Admits or refuses the writes that wait for disk space.  They are taken in the order of arrival,
 * so that small writes cannot starve a large one. */
static void admit_as_space_allows(struct node *node)
{
    struct op_list *waiting = &node->writes->queues[NO_SPACE];
    while (!TAILQ_EMPTY(waiting) && node_spend(node, WORK_ADMISSION)) {
        enum space_outcome outcome =
            charge_limit_request_space(node, TAILQ_FIRST(waiting), node->writes->reserved_bytes);
        if (outcome == SPACE_AWAITED)
            return;
        struct op *op = op_list_pop(waiting);
        if (outcome == SPACE_ADMITTED)
            admit(node, op, true);
        else
            pending_write_done(node, op, op->write.space_err, OUTCOME_NOT_APPLIED);
    }
}

/* Admits each write whose ranges have no key left that was overdue when its search began.
 * The writes take turns, so one that waits for its own keys holds up no other. */
static void admit_as_keys_expire(struct node *node)
{
    struct op_list *waiting = &node->writes->queues[OVERDUE];
    if (TAILQ_EMPTY(waiting) || statemachine_applied_term(node->sm) != node->term ||
        statemachine_is_applying(node->sm))
        return;
    const struct op *last = TAILQ_LAST(waiting, op_list);
    /* node_spend comes before is_last, so that a budget that the last write has spent wakes the
     * node. */
    for (bool is_last = false;
         !TAILQ_EMPTY(waiting) && node_spend(node, WORK_ADMISSION) && !is_last;) {
        struct op *op = op_list_pop(waiting);
        is_last = op == last;
        if (op->read.lease_clock_ms == 0)
            op->read.lease_clock_ms = lease_clock_at(node, node_now(node));
        enum err err =
            statemachine_refuse_overdue_in_txn(node->sm, op->read.lease_clock_ms, &op->read.due,
                                               blob_slice(op->write.command), &node->work);
        if (err != OK && err != ERR_OVERDUE)
            pending_write_done(node, op, err, OUTCOME_NOT_APPLIED);
        else if (op->read.due.has_ended)
            admit(node, op, false);
        else
            TAILQ_INSERT_TAIL(waiting, op, link);
    }
}

void write_admission_run(struct node *node)
{
    struct op_list *waiting = &node->writes->queues[NOT_ADMITTED];
    while (!TAILQ_EMPTY(waiting) && node_spend(node, WORK_ADMISSION))
        admit(node, op_list_pop(waiting), false);
    admit_as_keys_expire(node);
    admit_as_space_allows(node);
    if (node->modes.stopping) {
        /* A write that waits for disk space needs a log entry that raises the cluster's limit on
         * disk usage.  A leader that is shutting down proposes no such entry, so refuse those
         * writes.  Also refuse the writes that wait for expiry or are expensive to apply, because
         * they would delay the transfer of leadership. */
        pending_writes_refuse_queue(node, OVERDUE, ERR_SHUTTING_DOWN);
        pending_writes_refuse_queue(node, NO_SPACE, ERR_SHUTTING_DOWN);
        pending_writes_refuse_expensive(node, ERR_SHUTTING_DOWN);
    } else {
        propose_limits(node);
    }
}
