/* proposals.c - passes the admitted writes to the Raft core in batches, and follows each until its
 * entry is applied or lost. */
#include <node/requests/writes/proposals.h>

#include <base/arithmetic.h>
#include <base/blob.h>
#include <base/err.h>
#include <base/histogram.h>
#include <base/slice.h>
#include <node/apply/flush_policy.h>
#include <node/fair_queue.h>
#include <node/log/log_writer.h>
#include <node/op.h>
#include <node/op_list.h>
#include <node/replication/outbox.h>
#include <node/replication/raft_core.h>
#include <node/requests/writes/batching.h>
#include <node/requests/writes/charge_limit.h>
#include <node/requests/writes/expensive_writes.h>
#include <node/requests/writes/pending_writes.h>
#include <node/requests/writes/writes.h>
#include <node/shared/modes.h>
#include <node/space/space.h>
#include <statemachine/statemachine.h>
#include <statemachine/statemachine_leases.h>
#include <wire/command/command.h>
#include <wire/command/command_header.h>
#include <wire/log_record.h>

enum {
    /* The size in bytes up to which the leader may delay a batch, so that more writes can join it.
     * Up to this size, a Raft commit takes about the same time however many writes the batch
     * has. */
    SMALL_BATCH_BYTES = 128 * 1024,
};

static uint32_t take_batch(struct op_list *from, uint32_t max, struct op_list *batch, size_t *size)
{
    uint32_t n = 0;
    size_t bytes = 0, header_bytes = 0;
    struct op *op;
    TAILQ_INIT(batch);
    while (n < max && (op = TAILQ_FIRST(from)) != NULL &&
           (n == 0 || bytes + op->write.command->size <= APPEND_BYTES_MAX)) {
        TAILQ_REMOVE(from, op, link);
        TAILQ_INSERT_TAIL(batch, op, link);
        bytes += op->write.command->size;
        header_bytes += RECORD_HEADER_SIZE + origin_size(op->write.origin);
        n++;
    }
    *size = bytes + header_bytes;
    return n;
}

static void propose(struct node *node, struct op_list *from, enum write_cost cost)
{
    static enum raft_kind kinds[RAFT_BATCH_MAX];
    struct writes *w = node->writes;
    struct op_list batch;
    size_t size;
    uint32_t n = take_batch(from, RAFT_BATCH_MAX, &batch, &size);
    for (uint32_t i = 0; i < n; i++)
        kinds[i] = RAFT_DATA;
    raft_index index = raft_last_index(node->raft) + 1;
    struct raft_event event = { .type = RAFT_PROPOSE, .propose = { kinds, n } };
    bool fits = space_reserve_for_log(node, size);
    if (!fits || core_handle(node, &event, &(struct source){ .ops = &batch }) != RAFT_OK) {
        /* Put the batch back at the front of its queue, for a later iteration. */
        TAILQ_CONCAT(&batch, from, link);
        TAILQ_CONCAT(from, &batch, link);
        /* If this node's log had no space for the batch, check whether a majority of the voters
         * still has disk space for the batch's first write alone.  If not, retrying the batch would
         * not help, so move that write to the queue of writes that wait for space. */
        if (!fits && !charge_limit_admits(node, TAILQ_FIRST(from), 0))
            pending_write_wait_for_space(node, op_list_pop(from), 0, ERR_NO_SPACE);
        return;
    }
    uint64_t now_us = node_now_us(node);
    if (cost == NOT_EXPENSIVE) {
        batching_proposed(&w->batching, pending_writes_in_flight(node), log_writer_us(node),
                          now_us);
        for (int i = 0; i < NOT_EXPENSIVE; i++)
            w->expensive[i].pause.ordinary_us = now_us;
    } else {
        w->expensive[cost].proposed_us = now_us;
    }
    if (cost == EXPENSIVE_READS)
        w->last_renewal = index;
    node->stats.proposals += n;
    node->stats.proposal_batches++;
    histogram_add(&node->stats.batch_entries, n);
    for (struct op *op; (op = op_list_pop(&batch)) != NULL;) {
        op->write.timing.queue_us = now_us - op->write.since_us;
        histogram_add(&node->stats.queue_us, op->write.timing.queue_us);
        op->write.since_us = now_us;
        op->write.proposed = (struct raft_position){ index, node->term };
        if (op->write.cost != NOT_EXPENSIVE)
            w->expensive[op->write.cost].index = index;
        TAILQ_INSERT_TAIL(&w->proposed, op, link);
        index++;
    }
}

static void propose_expensive(struct node *node, enum write_cost cost)
{
    struct op_list one = TAILQ_HEAD_INITIALIZER(one);
    struct op *op = fair_queue_pop(&node->writes->expensive[cost].queue);
    TAILQ_INSERT_TAIL(&one, op, link);
    propose(node, &one, cost);
    if (op_list_pop(&one) != NULL)
        fair_queue_add(&node->writes->expensive[cost].queue, op, FAIR_NEXT);
}

static bool batch_is_due(struct node *node)
{
    struct writes *w = node->writes;
    if (TAILQ_EMPTY(&w->queues[GATHERING]))
        return false;
    if (node->n_writes > RAFT_BATCH_MAX || node->writes_bytes > SMALL_BATCH_BYTES)
        return true;
    w->waits_for_more = batching_wait(&w->batching, log_writer_us(node), node_now_us(node));
    return !w->waits_for_more;
}

/* ---- behind a slow entry
 *
 * Reads can run during a large delete (statemachine_readable_index), and keepalives during any slow
 * entry.  If another write were committed behind it, both would have to wait for that write, and so
 * for the whole slow entry. */

raft_index writes_slow_entry(const struct node *node)
{
    raft_index index = node->writes->expensive[EXPENSIVE_READS].index;
    return index > statemachine_applied(node->sm) ? index : 0;
}

bool writes_end_with_slow_entry(const struct node *node, raft_index index)
{
    raft_index slow = writes_slow_entry(node);
    return slow != 0 && index >= slow && index <= node->writes->last_renewal;
}

struct inherited {
    struct node *node;
    raft_index slow;
};

static bool look_for_slow_entry(void *arg, raft_index index, struct slice bytes)
{
    enum { SEARCHED_MAX = 16 * 1024 };
    struct inherited *inherited = arg;
    struct record record = record_parse(index, bytes);
    bool gives_up = index > statemachine_applied(inherited->node->sm) + SEARCHED_MAX ||
                    log_writer_should_yield(inherited->node, index);
    if (gives_up)
        inherited->slow = 0;
    else if (record.kind == RAFT_DATA && !command_has_type(record.payload, COMMAND_RENEW_LEASE))
        inherited->slow = record.cost == EXPENSIVE_READS ? index : 0;
    return !gives_up;
}

/* A new leader takes over its predecessor's slow entry, if no other write follows that. */
static void inherit_slow_entry(struct node *node)
{
    struct writes *w = node->writes;
    struct inherited inherited = { .node = node };
    if (w->inherited_term == node->term)
        return;
    w->inherited_term = node->term;
    if (statemachine_applied(node->sm) < raft_last_index(node->raft))
        log_writer_read(node, statemachine_applied(node->sm) + 1, look_for_slow_entry, &inherited);
    w->expensive[EXPENSIVE_READS].index = w->last_renewal = inherited.slow;
    w->expensive[EXPENSIVE_READS].proposed_us = node_now_us(node);
}

static bool renews_granted_lease(const struct node *node, const struct op *op)
{
    struct slice bytes = blob_slice(op->write.command);
    struct command command;
    return command_has_type(bytes, COMMAND_RENEW_LEASE) &&
           command_decode(bytes, NULL, &command) == OK &&
           statemachine_lease(node->sm, command.lease.id) != NULL;
}

/* Proposes the chosen writes of the next batch, and lets the others wait. */
static void propose_first(struct node *node,
                          bool (*is_chosen)(const struct node *, const struct op *))
{
    struct op_list *gathering = &node->writes->queues[GATHERING];
    struct op_list chosen = TAILQ_HEAD_INITIALIZER(chosen);
    struct op *op, *next;
    TAILQ_FOREACH_SAFE (op, gathering, link, next) {
        if (!is_chosen(node, op))
            continue;
        TAILQ_REMOVE(gathering, op, link);
        TAILQ_INSERT_TAIL(&chosen, op, link);
    }
    if (!TAILQ_EMPTY(&chosen))
        propose(node, &chosen, NOT_EXPENSIVE);
    TAILQ_CONCAT(gathering, &chosen, link);
}

static void propose_renewals(struct node *node)
{
    struct writes *w = node->writes;
    bool are_adjacent = raft_last_index(node->raft) == w->last_renewal;
    propose_first(node, renews_granted_lease);
    if (are_adjacent)
        w->last_renewal = raft_last_index(node->raft);
}

/* A renewal is logged for the next leader, which applies all committed entries before it expires a
 * lease.  So its keepalive need not wait until this leader has applied it. */
static void complete_committed_renewals(struct node *node)
{
    struct op_list *proposed = &node->writes->proposed;
    struct op *op, *next;
    TAILQ_FOREACH_SAFE (op, proposed, link, next) {
        raft_index index = op->write.proposed.index;
        if (op->write.proposed.term != node->term || index > node->commit ||
            index <= writes_slow_entry(node))
            continue;
        TAILQ_REMOVE(proposed, op, link);
        pending_write_done(node, op, OK, OUTCOME_APPLIED);
    }
}

/* ---- choosing the next batch */

/* The jump may have to wait for new limits. */
static bool leads_to_floor(const struct node *, const struct op *op)
{
    const struct slice command = blob_slice(op->write.command);
    return command_has_type(command, COMMAND_JUMP) || command_has_type(command, COMMAND_LIMITS);
}

void proposals_run(struct node *node)
{
    inherit_slow_entry(node);
    bool is_behind_slow_entry = writes_slow_entry(node) != 0;
    if (is_behind_slow_entry)
        complete_committed_renewals(node);
    /* Group commit: while a write to the log is in progress, propose nothing.  Clients' writes then
     * accumulate, and go into the next batch together. */
    if (node->n_log_writes > 0)
        return;
    if (is_behind_slow_entry) {
        propose_renewals(node);
        return;
    }
    if (flush_limit_work(node, 1) == 0) /* The state's write buffer is full. */
        return;
    if (node_is_below_floor(node)) {
        propose_first(node, leads_to_floor);
    } else if (expensive_writes_next_is_due(node, EXPENSIVE_READS)) {
        propose_expensive(node, EXPENSIVE_READS);
    } else if (expensive_writes_next_is_due(node, EXPENSIVE_RESULTS)) {
        propose_expensive(node, EXPENSIVE_RESULTS);
    } else {
        expensive_writes_gather_group(node);
        if (batch_is_due(node))
            propose(node, &node->writes->queues[GATHERING], NOT_EXPENSIVE);
    }
}

uint64_t writes_deadline(const struct node *node)
{
    const struct writes *w = node->writes;
    uint64_t batch_ms = w->waits_for_more ? w->batching.until_us / 1000 + 1 : UINT64_MAX;
    return w->waits_for_group ? min_u64(batch_ms, w->groups.due_ms) : batch_ms;
}

void writes_logged(struct node *node)
{
    uint64_t now_us = node_now_us(node);
    struct op *op = TAILQ_LAST(&node->writes->proposed, op_list);
    for (; op != NULL && op->write.timing.log_us == 0; op = TAILQ_PREV(op, op_list, link))
        if (op->write.proposed.index <= node->durable)
            op->write.timing.log_us = max_u64(saturating_sub(now_us, op->write.since_us), 1);
}

static void propose_again(struct node *node, struct op *op, const struct command_result *result)
{
    if (result->err == ERR_OVERLOADED)
        op->write.cost = result->cost;
    if (result->err == ERR_OVERDUE && op->write.met_overdue_ms == 0)
        op->write.met_overdue_ms = statemachine_lease_clock(node->sm);
    if (result->needed_bytes > 0 && result->term == node->term && node->role == RAFT_LEADER)
        pending_write_wait_for_space(node, op, result->needed_bytes, result->err);
    else
        pending_write_retry(node, op);
}

static void on_proposal_applied(struct node *node, struct op *op,
                                const struct command_result *result)
{
    uint64_t committed_us = node->committed_us;
    if (pending_write_is_proposed_again(result) && !node_is_diverged(node)) {
        op->work += node->entry_work;
        propose_again(node, op, result);
        return;
    }
    if (committed_us > op->write.since_us) {
        op->write.timing.replicate_us = committed_us - op->write.since_us;
        histogram_add(&node->stats.replicate_us, op->write.timing.replicate_us);
    }
    pending_write_complete_applied(node, op, result);
    histogram_add(&node->stats.answer_us, node_now_us(node) - committed_us);
}

void proposals_resolve(struct node *node, struct raft_position applied,
                       const struct command_result *result)
{
    struct op_list *proposed = &node->writes->proposed;
    struct op *op;
    while ((op = TAILQ_FIRST(proposed)) != NULL && !raft_is_before(applied, op->write.proposed)) {
        TAILQ_REMOVE(proposed, op, link);
        if (result == NULL && op->write.proposed.index <= applied.index)
            pending_write_done(node, op, ERR_TIMEOUT, OUTCOME_UNKNOWN);
        else if (raft_is_before(op->write.proposed, applied))
            pending_write_retry(node, op);
        else
            on_proposal_applied(node, op, result);
    }
}
