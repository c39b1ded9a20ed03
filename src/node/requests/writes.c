/* writes.c - proposes client writes on the leader, forwards them on a follower, and tracks their
 * outcome.
 *
 * A write completes when the entry at its index is applied.  If that entry has the write's term,
 * the write was applied; otherwise it never will be.  Until then its outcome is unknown, and a
 * timeout reports that (B48).  A write that was certainly not applied is retried until its
 * deadline. */
#include "writes.h"

#include "../health/serving.h"
#include "../membership/configs.h"
#include "../modes.h"
#include "../op_list.h"
#include "../peers.h"
#include "../replication/flush_policy.h"
#include "../replication/log_writer.h"
#include "../replication/outbox.h"
#include "../replication/raft_core.h"
#include "../space/charge_limit.h"
#include "../space/space.h"
#include "../timeouts.h"
#include "access.h"
#include "batching.h"
#include "fair_queue.h"
#include "write_cost.h"

#include <holdfast/arithmetic.h>
#include <holdfast/budget.h>
#include <holdfast/command.h>
#include <holdfast/command_header.h>
#include <holdfast/command_program.h>
#include <holdfast/histogram.h>
#include <holdfast/limits.h>
#include <holdfast/memory_limit.h>
#include <holdfast/peer.h>
#include <holdfast/statemachine.h>

enum {
    SMALL_BATCH_BYTES = 128 * 1024, /* up to here, a commit's time hardly grows with its size */
    WORK_ADMISSION = 1024,          /* it may read from the state */
};

/* The queues of writes that are neither proposed nor forwarded.  Expensive ones have their own. */
enum { GATHERING, NO_SPACE, NOT_ADMITTED, KEEPALIVES, QUEUES };

struct writes {
    struct op_list queues[QUEUES];
    struct batching batching;
    bool waits_for_more;
    uint64_t pending_charge; /* of the admitted writes */
    uint64_t limits_ms;      /* no charge limit is proposed before this */
    struct {
        struct fair_queue queue;
        struct budget budget; /* they leave slowly, and must not fill the limit for all writes */
        raft_index index;     /* of the last one that was proposed */
        uint64_t proposed_us;
        struct cost_pause pause;
    } expensive[NOT_EXPENSIVE];
    struct op_list proposed;  /* by index; in this leadership or in an earlier one */
    struct op_list forwarded; /* sent to the leader, not answered yet */
    uint64_t give_up_ms;      /* on those that were sent to an earlier leader */
    uint64_t hold_ms;         /* the leader is stopping: nothing is forwarded before this */
};

void writes_start(struct node *node)
{
    struct writes *w = node->writes = memory_new(sizeof *w);
    for (int i = 0; i < QUEUES; i++)
        TAILQ_INIT(&w->queues[i]);
    for (int i = 0; i < NOT_EXPENSIVE; i++) {
        fair_queue_init(&w->expensive[i].queue);
        budget_init(&w->expensive[i].budget, BUDGET_BELOW(EXPENSIVE_WRITES_BYTES_MAX));
    }
    TAILQ_INIT(&w->proposed);
    TAILQ_INIT(&w->forwarded);
}

static uint32_t budgeted_bytes(const struct op *op)
{
    /* The largest command must fit in an empty budget. */
    uint64_t size = min_u64(op->write.command->size, BUDGET_BELOW(EXPENSIVE_WRITES_BYTES_MAX));
    return (uint32_t)max_u64(size, EXPENSIVE_WRITES_BYTES_MAX / EXPENSIVE_WRITES_MAX);
}

static void release_charge(struct node *node, struct op *op)
{
    if (op->write.budget != NULL)
        budget_add(op->write.budget, CLIENT_IDENTITY | op->client, -(int64_t)budgeted_bytes(op));
    op->write.budget = NULL;
    if (op->write.is_admitted)
        node->writes->pending_charge -= op->write.charge;
    op->write.is_admitted = false;
}

static void done(struct node *node, struct op *op, enum err err, enum outcome outcome)
{
    node->n_writes--;
    node->writes_bytes -= op->write.command->size;
    release_charge(node, op);
    /* Only the idempotency table knows what became of the earlier copy. */
    if (op->write.resent && (op->write.result == NULL || err == ERR_UNAUTHENTICATED)) {
        op->write.result = NULL;
        err = node->modes.stopping ? ERR_SHUTTING_DOWN : ERR_TIMEOUT;
        outcome = OUTCOME_UNKNOWN;
    }
    node->stats.proposals_failed +=
        err == ERR_TIMEOUT || err == ERR_NO_LEADER || err == ERR_OVERLOADED;
    op->err = err;
    op->outcome = outcome;
    if (err == ERR_FORBIDDEN && op->write.result != NULL)
        access_explain(op, op->write.result->failed_op);
    node->complete(node, op);
}

/* ---- submitting */

static uint64_t in_flight(const struct node *node)
{
    return raft_last_index(node->raft) - statemachine_applied(node->sm);
}

static enum err refusal_of(const struct node *node, const struct op *op)
{
    return serving_refusal(node, op->write.is_cleanup ? GATE_CLEANUP : GATE_DATA);
}

static enum err check(const struct node *node, const struct op *op)
{
    enum err refusal = refusal_of(node, op);
    if (refusal != OK)
        return refusal;
    if (op->write.command->size > COMMAND_SIZE_MAX)
        return ERR_TOO_LARGE;
    bool at_limit =
        node->n_writes >= PROPOSALS_MAX || node->writes_bytes >= memory_budget(PROPOSALS_BYTES_MAX);
    /* The queued writes may all be waiting for the next charge limit. */
    if (at_limit &&
        !(op->write.local_only && command_has_type(blob_slice(op->write.command), COMMAND_LIMITS)))
        return ERR_OVERLOADED;
    return op->write.local_only && node->role != RAFT_LEADER ? ERR_NO_LEADER : OK;
}

static void enqueue(struct node *node, struct op *op)
{
    enum write_cost cost = op->write.cost;
    struct writes *w = node->writes;
    uint64_t client = CLIENT_IDENTITY | op->client;
    op->write.is_admitted = true;
    w->pending_charge += op->write.charge;
    if (cost == NOT_EXPENSIVE) {
        TAILQ_INSERT_TAIL(&w->queues[GATHERING], op, link);
        batching_arrived(&w->batching, in_flight(node));
    } else if (budget_allows(&w->expensive[cost].budget, client, budgeted_bytes(op))) {
        op->write.budget = &w->expensive[cost].budget;
        budget_add(op->write.budget, client, budgeted_bytes(op));
        fair_queue_add(&w->expensive[cost].queue, op, FAIR_LAST);
    } else {
        done(node, op, ERR_OVERLOADED, OUTCOME_NOT_APPLIED);
    }
}

/* Every write passes here before it is proposed, also one that arrived under another leader.
 * Deletes overtake the writes that wait for space. */
static void admit(struct node *node, struct op *op, bool has_waited)
{
    static struct kv_op steps[PROGRAM_OPS_MAX];
    struct writes *w = node->writes;
    struct command command;
    if (!command_decode_entry(blob_slice(op->write.command), steps, &command)) {
        done(node, op, ERR_BAD_REQUEST, OUTCOME_NOT_APPLIED); /* no node could apply it */
        return;
    }
    if (command.version > configs_current(node)->members.version) {
        done(node, op, ERR_NOT_FINALIZED, OUTCOME_NOT_APPLIED);
        return;
    }
    bool permitted = statemachine_permits(node->sm, &command);
    if (command.as != 0) /* an identity is one client, through whichever node it writes */
        op->client = command.as;
    if (permitted && op->write.charge == 0)
        op->write.charge = statemachine_expected_charge(node->sm, &command);
    op->write.is_revert = command.n > 0 && command.ops[0].type == KV_REVERT;
    /* A revert's reads are not counted, and a long program's allowance grows with its length. */
    if (op->write.is_revert || command.n > BATCH_OPS_ORDINARY + 1)
        op->write.cost = EXPENSIVE_READS;
    bool is_next = has_waited || op->write.charge == 0 || TAILQ_EMPTY(&w->queues[NO_SPACE]);
    if (is_next && charge_limit_admits(node, op, w->pending_charge))
        enqueue(node, op);
    else
        TAILQ_INSERT_TAIL(&w->queues[NO_SPACE], op, link);
}

/* For a write that was admitted already.  It ends with `refusal` if no space can be found. */
static void wait_for_space(struct node *node, struct op *op, uint64_t needed_bytes,
                           enum err refusal)
{
    release_charge(node, op);
    op->write.charge = max_u64(op->write.charge, needed_bytes);
    op->write.space_err = refusal;
    TAILQ_INSERT_TAIL(&node->writes->queues[NO_SPACE], op, link);
    node_wake(node);
}

/* The log must not get these. */
static bool is_keepalive(const struct op *op)
{
    return command_has_type(blob_slice(op->write.command), COMMAND_KEEP_LEASE);
}

/* For a later iteration, which forwards or admits it. */
static void defer(struct node *node, struct op *op)
{
    struct op_list *queue = &node->writes->queues[is_keepalive(op) ? KEEPALIVES : NOT_ADMITTED];
    release_charge(node, op);
    TAILQ_INSERT_TAIL(queue, op, link);
}

void writes_submit(struct node *node, struct op *op)
{
    enum err err = check(node, op);
    op->write.resent = false;
    op->write.charge = 0;
    op->write.space_err = ERR_NO_SPACE;
    op->write.cost = NOT_EXPENSIVE;
    op->write.is_admitted = false;
    node->n_writes++;
    node->writes_bytes += op->write.command->size;
    if (err != OK) {
        done(node, op, err, OUTCOME_NOT_APPLIED);
        return;
    }
    op->write.since_us = node_now_us(node);
    if (node->role == RAFT_LEADER && !is_keepalive(op))
        admit(node, op, false);
    else
        defer(node, op);
    node_wake(node);
}

void writes_submit_own(struct node *node, struct blob *command, uint64_t deadline_ms,
                       void (*on_done)(struct op *op), void *user)
{
    struct op *op = memory_new(sizeof *op);
    bool takes_header = !command_has_type(blob_slice(command), COMMAND_TIME);
    *op = (struct op){ .type = OP_WRITE,
                       .deadline_ms = deadline_ms,
                       .write.local_only = true,
                       .write.only_term = node->term,
                       .write.command = takes_header
                                            ? command_encode_as_user(0, 0, blob_slice(command))
                                            : blob_ref(command),
                       .done = on_done != NULL ? on_done : internal_op_done,
                       .user = user };
    blob_unref(command);
    writes_submit(node, op);
}

/* ---- proposing */

static uint32_t take_batch(struct op_list *from, uint32_t max, struct op_list *batch, size_t *size)
{
    uint32_t n = 0;
    size_t bytes = 0;
    struct op *op;
    TAILQ_INIT(batch);
    while (n < max && (op = TAILQ_FIRST(from)) != NULL &&
           (n == 0 || bytes + op->write.command->size <= APPEND_BYTES_MAX)) {
        TAILQ_REMOVE(from, op, link);
        TAILQ_INSERT_TAIL(batch, op, link);
        bytes += op->write.command->size;
        n++;
    }
    *size = bytes + n * RECORD_HEADER_SIZE;
    return n;
}

/* Inserts in index order.  Ops of an earlier leadership may have higher ones: their entries were
 * erased. */
static void insert_proposed(struct op_list *list, struct op *op)
{
    struct op *before = TAILQ_LAST(list, op_list);
    while (before != NULL && before->write.proposed.index > op->write.proposed.index)
        before = TAILQ_PREV(before, op_list, link);
    if (before != NULL)
        TAILQ_INSERT_AFTER(list, before, op, link);
    else
        TAILQ_INSERT_HEAD(list, op, link);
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
    bool fits = space_take_for_log(node, size);
    if (!fits || core_step(node, &event, &(struct source){ .ops = &batch }) != RAFT_OK) {
        TAILQ_CONCAT(&batch, from, link);
        TAILQ_CONCAT(from, &batch, link);
        if (!fits && !charge_limit_admits(node, TAILQ_FIRST(from), 0)) /* the log has lost space */
            wait_for_space(node, op_list_pop(from), 0, ERR_NO_SPACE);
        return;
    }
    uint64_t now_us = node_now_us(node);
    if (cost == NOT_EXPENSIVE) {
        batching_proposed(&w->batching, in_flight(node), log_writer_us(node), now_us);
        for (int i = 0; i < NOT_EXPENSIVE; i++)
            w->expensive[i].pause.ordinary_us = now_us;
    } else {
        w->expensive[cost].index = index;
        w->expensive[cost].proposed_us = now_us;
    }
    node->stats.proposals += n;
    node->stats.proposal_batches++;
    histogram_add(&node->stats.batch_entries, n);
    for (struct op *op; (op = op_list_pop(&batch)) != NULL;) {
        op->write.timing.queue_us = now_us - op->write.since_us;
        histogram_add(&node->stats.queue_us, op->write.timing.queue_us);
        op->write.since_us = now_us;
        op->write.proposed.index = index++;
        op->write.proposed.term = node->term;
        insert_proposed(&w->proposed, op);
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

/* A forwarded command is never sent again, unless it has an idempotency key: if
 * there is no answer, its outcome is unknown. */
static void forward(struct node *node, struct op *op)
{
    op->write.forwarded = (struct forwarded){ node->leader, ++node->next_request };
    struct frame frame = { .type = FRAME_FORWARD, .request = op->write.forwarded.request };
    frame.forward.timeout_ms = op_time_left(op, node_now(node));
    frame.forward.term = node->term;
    frame.forward.trace = op->write.trace;
    frame.forward.command = blob_slice(op->write.command);
    TAILQ_INSERT_TAIL(&node->writes->forwarded, op, link);
    node->stats.forwarded_out++;
    peers_send(node, node->leader, LANE_BULK, false, &frame);
}

void writes_logged(struct node *node)
{
    uint64_t now_us = node_now_us(node);
    struct op *op = TAILQ_LAST(&node->writes->proposed, op_list);
    for (; op != NULL && op->write.timing.log_us == 0; op = TAILQ_PREV(op, op_list, link))
        if (op->write.proposed.index <= node->durable)
            op->write.timing.log_us = now_us > op->write.since_us ? now_us - op->write.since_us : 1;
}

struct op *writes_take_keepalive(struct node *node)
{
    struct op *op = op_list_pop(&node->writes->queues[KEEPALIVES]);
    if (op != NULL) {
        node->n_writes--;
        node->writes_bytes -= op->write.command->size;
    }
    return op;
}

static bool expensive_is_due(const struct node *node, enum write_cost cost)
{
    const struct writes *w = node->writes;
    const struct op *next = fair_queue_peek(&w->expensive[cost].queue);
    if (next == NULL)
        return false;
    /* Both kinds, or its pause would include the time of the other. */
    for (int i = 0; i < NOT_EXPENSIVE; i++)
        if (statemachine_applied(node->sm) < w->expensive[i].index)
            return false;
    return cost_pause_is_over(&w->expensive[cost].pause, next->write.since_us, node_now_us(node));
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

uint64_t writes_deadline(const struct node *node)
{
    const struct writes *w = node->writes;
    return w->waits_for_more ? w->batching.until_us / 1000 + 1 : UINT64_MAX;
}

static void refuse_queue(struct node *node, int queue, enum err err)
{
    for (struct op *op; (op = op_list_pop(&node->writes->queues[queue])) != NULL;)
        done(node, op, err, OUTCOME_NOT_APPLIED);
}

static void refuse_expensive(struct node *node, enum err err)
{
    for (int i = 0; i < NOT_EXPENSIVE; i++)
        for (struct op *op; (op = fair_queue_pop(&node->writes->expensive[i].queue)) != NULL;)
            done(node, op, err, OUTCOME_NOT_APPLIED);
}

static void on_limits_logged(struct op *op)
{
    struct node *node = op->user;
    node->writes->limits_ms = op->err == OK ? 0 : node_now(node) + node->config.heartbeat_ms;
    internal_op_done(op);
}

static void propose_limits(struct node *node)
{
    uint64_t now_ms = node_now(node);
    struct blob *command =
        now_ms >= node->writes->limits_ms ? charge_limit_next_command(node) : NULL;
    if (command == NULL)
        return;
    node->writes->limits_ms = UINT64_MAX;
    writes_submit_own(node, command, now_ms + node_retry_ms(node), on_limits_logged, node);
}

static void refuse_for_space(struct node *node, struct op *op)
{
    done(node, op, op->write.space_err, OUTCOME_NOT_APPLIED);
}

/* Admits or refuses the writes that wait for disk space.  They are taken in the order of arrival,
 * so that small writes cannot starve a large one. */
static void admit_as_space_allows(struct node *node)
{
    struct op_list *waiting = &node->writes->queues[NO_SPACE];
    while (!TAILQ_EMPTY(waiting) && node_spend(node, WORK_ADMISSION)) {
        enum space_outcome outcome =
            charge_limit_request_space(node, TAILQ_FIRST(waiting), node->writes->pending_charge);
        if (outcome == SPACE_AWAITED)
            return;
        if (outcome == SPACE_ADMITTED)
            admit(node, op_list_pop(waiting), true);
        else
            refuse_for_space(node, op_list_pop(waiting));
    }
}

static void run_as_leader(struct node *node)
{
    struct op_list *waiting = &node->writes->queues[NOT_ADMITTED];
    while (!TAILQ_EMPTY(waiting) && node_spend(node, WORK_ADMISSION))
        admit(node, op_list_pop(waiting), false);
    admit_as_space_allows(node);
    if (node->modes.stopping) {
        refuse_queue(node, NO_SPACE, ERR_SHUTTING_DOWN); /* it logs no more charge limits */
        refuse_expensive(node, ERR_SHUTTING_DOWN);       /* they would delay the transfer */
    } else {
        propose_limits(node);
    }
    /* Group commit: while the log writes, proposals gather, and the next batch takes them all. */
    if (node->n_log_writes > 0 || flush_limit_work(node, 1) == 0)
        return;
    /* Entries after a large delete would wait for it anyway, and linearizable reads for them. */
    if (statemachine_applied(node->sm) < node->writes->expensive[EXPENSIVE_READS].index)
        return;
    if (expensive_is_due(node, EXPENSIVE_READS))
        propose_expensive(node, EXPENSIVE_READS);
    else if (expensive_is_due(node, EXPENSIVE_RESULTS))
        propose_expensive(node, EXPENSIVE_RESULTS);
    else if (batch_is_due(node))
        propose(node, &node->writes->queues[GATHERING], NOT_EXPENSIVE);
}

void writes_run(struct node *node)
{
    struct writes *w = node->writes;
    w->waits_for_more = false;
    if (node->role == RAFT_LEADER) {
        run_as_leader(node);
        return;
    }
    const struct peer *leader = peers_find(node, node->leader);
    if (leader == NULL || leader->silent || node_now(node) < w->hold_ms)
        return;                   /* its successor will be known soon */
    if (configs_is_leaving(node)) /* the leader ignores it; soon it knows that it is removed */
        return;
    struct op_list batch = TAILQ_HEAD_INITIALIZER(batch);
    for (int i = 0; i < QUEUES; i++)
        TAILQ_CONCAT(&batch, &w->queues[i], link);
    for (struct op *op; (op = op_list_pop(&batch)) != NULL;) {
        if (op->write.local_only)
            done(node, op, ERR_NO_LEADER, OUTCOME_NOT_APPLIED);
        else
            forward(node, op);
    }
}

bool writes_are_proposed(const struct node *node)
{
    const struct op_list *queues = node->writes->queues;
    return TAILQ_EMPTY(&queues[GATHERING]) && TAILQ_EMPTY(&queues[NOT_ADMITTED]);
}

/* ---- completing writes */

/* Retries in a later iteration, so that two nodes that disagree about the leader do not bounce a
 * write back and forth. */
static void retry(struct node *node, struct op *op)
{
    if (refusal_of(node, op) != OK || op->write.local_only)
        done(node, op, ERR_NO_LEADER, OUTCOME_NOT_APPLIED);
    else
        defer(node, op);
}

static void complete_applied(struct node *node, struct op *op, const struct command_result *result)
{
    if (node_is_diverged(node)) { /* other nodes may have a different result */
        done(node, op, ERR_STATE_DIFFERS, OUTCOME_UNKNOWN);
        return;
    }
    if (result->err == ERR_OVERLOADED)
        op->write.cost = result->cost;
    if (result->err == ERR_OVERLOADED || result->needed_bytes > 0) { /* nothing was applied */
        if (result->term != node->term)
            retry(node, op);
        else if (result->needed_bytes > 0) /* the charge limit may grow */
            wait_for_space(node, op, result->needed_bytes, result->err);
        else
            defer(node, op);
        node_wake(node);
        return;
    }
    uint64_t committed_us = node->committed_us;
    if (committed_us > op->write.since_us) {
        op->write.timing.replicate_us = committed_us - op->write.since_us;
        histogram_add(&node->stats.replicate_us, op->write.timing.replicate_us);
    }
    op_set_write_result(op, result);
    done(node, op, result->err, result->err == OK ? OUTCOME_APPLIED : OUTCOME_NOT_APPLIED);
    histogram_add(&node->stats.answer_us, node_now_us(node) - committed_us);
}

/* The entry at `index` had this term and result.  Result NULL: a snapshot took the place of all
 * entries up to there, and their results are not known here. */
static void resolve_proposed(struct node *node, raft_index index, raft_term term,
                             const struct command_result *result)
{
    struct op_list *proposed = &node->writes->proposed;
    struct op *op;
    while ((op = TAILQ_FIRST(proposed)) != NULL && op->write.proposed.index <= index) {
        TAILQ_REMOVE(proposed, op, link);
        if (result == NULL)
            done(node, op, ERR_TIMEOUT, OUTCOME_UNKNOWN);
        else if (op->write.proposed.index == index && op->write.proposed.term == term)
            complete_applied(node, op, result);
        else
            retry(node, op);
    }
}

void writes_applied(struct node *node, const struct record *record,
                    const struct command_result *result)
{
    struct writes *w = node->writes;
    resolve_proposed(node, record->index, record->term, result);
    for (int i = 0; i < NOT_EXPENSIVE; i++) /* with the time that writing a large answer took */
        if (w->expensive[i].index == record->index)
            cost_pause_begin(&w->expensive[i].pause, w->expensive[i].proposed_us,
                             node->committed_us, node_now_us(node));
}

void writes_on_snapshot(struct node *node, raft_index index)
{
    resolve_proposed(node, index, 0, NULL);
}

/* ---- replies from the leader */

/* Takes the op with this request off the list; NULL: it has ended meanwhile. */
static struct op *take_forwarded(struct node *node, raft_id to, uint64_t request)
{
    struct op *op;
    TAILQ_FOREACH (op, &node->writes->forwarded, link)
        if (op->write.forwarded.request == request && op->write.forwarded.leader == to)
            break;
    if (op != NULL)
        TAILQ_REMOVE(&node->writes->forwarded, op, link);
    return op;
}

void writes_on_unsent(struct node *node, raft_id to, uint64_t request)
{
    struct op *op = take_forwarded(node, to, request);
    if (op != NULL)
        retry(node, op);
}

void writes_on_reply(struct node *node, raft_id from, const struct frame *frame)
{
    static struct kv_result results[PROGRAM_OPS_MAX];
    struct command_result result;
    enum err err = frame->forward_reply.err;
    enum outcome outcome = frame->forward_reply.outcome;
    struct op *op = take_forwarded(node, from, frame->request);
    if (op == NULL)
        return;
    if (err == ERR_SHUTTING_DOWN && from == node->leader)
        node->writes->hold_ms = node_now(node) + node->config.election_min_ms;
    if ((err == ERR_NO_LEADER || err == ERR_SHUTTING_DOWN) && outcome == OUTCOME_NOT_APPLIED) {
        retry(node, op);
        return;
    }
    if (frame->forward_reply.result.size > 0) {
        if (result_decode(frame->forward_reply.result, results, &result) == OK) {
            op_set_write_result(op, &result);
            err = result.err;
        } else {
            err = ERR_INTERNAL;
            outcome = OUTCOME_UNKNOWN;
        }
    }
    if (err != OK && outcome == OUTCOME_APPLIED) /* only a faulty leader says both */
        outcome = OUTCOME_UNKNOWN;
    done(node, op, err, outcome);
}

/* A write with an idempotency key is sent again to the next leader.  Its client sent it once, and
 * may acknowledge the key as soon as it has the answer.  So the first copy must not enter the log
 * after the second: a leader proposes a forwarded copy in the term that it names, or never. */
static bool is_outdated(const struct node *node, const struct op *op)
{
    return (op->write.only_term != 0 && op->write.only_term != node->term) ||
           (op->write.local_only && command_is_idempotent(blob_slice(op->write.command)));
}

static void resend_repeatable(struct node *node)
{
    struct writes *w = node->writes;
    struct op *op, *next;
    TAILQ_FOREACH_SAFE (op, &w->forwarded, link, next) {
        if (node->leader == 0 || op->write.forwarded.leader == node->leader ||
            !command_is_idempotent(blob_slice(op->write.command)))
            continue;
        TAILQ_REMOVE(&w->forwarded, op, link);
        defer(node, op);
        op->write.resent = true;
        node_wake(node);
    }
}

static void drop_outdated(struct node *node, struct op_list *queue)
{
    struct op *op, *next;
    TAILQ_FOREACH_SAFE (op, queue, link, next) {
        if (!is_outdated(node, op))
            continue;
        TAILQ_REMOVE(queue, op, link);
        done(node, op, ERR_NO_LEADER, OUTCOME_NOT_APPLIED);
    }
}

/* The old leader may still answer for a moment, but not later. */
void writes_new_leader(struct node *node)
{
    for (int i = 0; i < NOT_EXPENSIVE; i++) {
        node->writes->expensive[i].index = 0;
        for (struct op *op; (op = fair_queue_pop(&node->writes->expensive[i].queue)) != NULL;)
            defer(node, op);
    }
    for (int i = 0; i < KEEPALIVES; i++)
        drop_outdated(node, &node->writes->queues[i]);
    resend_repeatable(node);
    node->writes->hold_ms = 0;
    node->writes->give_up_ms = node_now(node) + node->config.election_min_ms;
}

/* ---- timeouts */

/* What has not been proposed or sent is certainly not applied; the outcome of the others is
 * unknown. */
static void expire(struct node *node, struct op_list *list, uint64_t now_ms, enum outcome outcome)
{
    struct op_list over;
    enum err err = ERR_TIMEOUT;
    if (node->modes.stopping)
        err = ERR_SHUTTING_DOWN;
    else if (outcome == OUTCOME_NOT_APPLIED && node->leader == 0)
        err = ERR_NO_LEADER;
    else if (outcome == OUTCOME_NOT_APPLIED && list != &node->writes->queues[NO_SPACE])
        err = ERR_OVERLOADED; /* in NO_SPACE they have waited for the members, not their turn */
    op_list_expire(list, now_ms, outcome == OUTCOME_NOT_APPLIED, &over);
    for (struct op *op; (op = op_list_pop(&over)) != NULL;)
        done(node, op, err, outcome);
}

void writes_expire(struct node *node, uint64_t now_ms)
{
    struct writes *w = node->writes;
    struct op *op;
    TAILQ_FOREACH (op, &w->forwarded, link)
        if (now_ms >= w->give_up_ms && node->leader != 0 &&
            op->write.forwarded.leader != node->leader)
            op->deadline_ms = 0;
    for (int i = 0; i < QUEUES; i++)
        expire(node, &w->queues[i], now_ms, OUTCOME_NOT_APPLIED);
    for (int i = 0; i < NOT_EXPENSIVE; i++) {
        struct op_list over;
        fair_queue_expire(&w->expensive[i].queue, now_ms, &over);
        expire(node, &over, UINT64_MAX, OUTCOME_NOT_APPLIED);
    }
    expire(node, &w->proposed, now_ms, OUTCOME_UNKNOWN);
    expire(node, &w->forwarded, now_ms, OUTCOME_UNKNOWN);
}

void writes_refuse_all(struct node *node, enum err err)
{
    for (int i = 0; i < QUEUES; i++)
        refuse_queue(node, i, err);
    refuse_expensive(node, err);
}
