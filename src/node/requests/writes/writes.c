/* writes.c - proposes client writes on the leader, forwards them on a follower, and tracks their
 * outcome.
 *
 * On the leader, a write passes through these steps:
 *
 *   1. `admit` decodes the command, and checks that a majority has disk space for it.
 *   2. The write waits for the next batch.  An expensive write waits in a queue of its own.
 *   3. `propose` passes the batch to the Raft core, and notes each write's index and term.
 *   4. The write completes when that entry is applied.
 *
 * A follower forwards the write for one term, and the leader proposes it in that term or never.
 * The write completes when the leader's reply arrives, or when the follower applies an entry that
 * names the write as its `origin`.
 *
 * If the leader fails, the log decides.  Terms never decrease along the log.  So once a node has
 * applied an entry of a later term without having seen the write's entry, that write will never be
 * applied, and the node sends it again.  Before that, a timeout must report an unknown outcome, not
 * a failure (pitfall B48 in docs/internals/TESTING.md). */
#include <node/requests/writes/writes.h>

#include <base/arithmetic.h>
#include <base/budget.h>
#include <base/histogram.h>
#include <base/limits.h>
#include <base/os/memory_limit.h>
#include <base/panic.h>
#include <node/apply/flush_policy.h>
#include <node/fair_queue.h>
#include <node/health/serving.h>
#include <node/log/log_writer.h>
#include <node/op_list.h>
#include <node/replication/lease_clock.h>
#include <node/replication/outbox.h>
#include <node/replication/raft_core.h>
#include <node/requests/access.h>
#include <node/requests/writes/batching.h>
#include <node/requests/writes/charge_limit.h>
#include <node/requests/writes/write_cost.h>
#include <node/shared/configs.h>
#include <node/shared/modes.h>
#include <node/shared/peers.h>
#include <node/shared/timeouts.h>
#include <node/space/space.h>
#include <peer/peer.h>
#include <statemachine/statemachine.h>
#include <statemachine/statemachine_auth.h>
#include <statemachine/statemachine_charges.h>
#include <statemachine/statemachine_leases.h>
#include <wire/command/command.h>
#include <wire/command/command_header.h>
#include <wire/command/command_program.h>

enum {
    /* The size in bytes up to which the leader may delay a batch, so that more writes can join it.
     * Up to this size, a Raft commit takes about the same time however many writes the batch
     * has. */
    SMALL_BATCH_BYTES = 128 * 1024,
    /* The estimated processor time to decide whether one waiting write can be admitted, in units of
     * work.  The decision may have to read from the state. */
    WORK_ADMISSION = 1024,
    /* A forwarded keepalive is repeated after this time, and then whenever its age has doubled. */
    KEEPALIVE_REPEAT_MS = 250,
};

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
    struct batching batching;
    bool waits_for_more;
    /* The disk space in bytes that is reserved for the writes that were admitted, but are not
     * applied yet. */
    uint64_t reserved_bytes;
    /* The leader does not propose a new limit on disk usage (COMMAND_LIMITS) before this time. */
    uint64_t next_limits_ms;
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
};

void writes_start(struct node *node)
{
    struct writes *w = node->writes = memory_new(sizeof *w);
    for (int i = 0; i < QUEUES; i++)
        TAILQ_INIT(&w->queues[i]);
    for (int i = 0; i < NOT_EXPENSIVE; i++) {
        fair_queue_init(&w->expensive[i].queue);
        budget_init(&w->expensive[i].budget, BUDGET_LIMIT_FOR(EXPENSIVE_WRITES_BYTES_MAX));
    }
    TAILQ_INIT(&w->proposed);
    TAILQ_INIT(&w->forwarded);
}

/* Returns how many bytes an expensive write counts against its queue's limit.  Small writes are
 * rounded up, so that the byte limit also limits the number of queued writes. */
static uint32_t budgeted_bytes(const struct op *op)
{
    /* Cap the size, so that even the largest command is accepted into an empty queue. */
    uint64_t size = min_u64(op->write.command->size, BUDGET_LIMIT_FOR(EXPENSIVE_WRITES_BYTES_MAX));
    return (uint32_t)max_u64(size, EXPENSIVE_WRITES_BYTES_MAX / EXPENSIVE_WRITES_MAX);
}

static void release_reservations(struct node *node, struct op *op)
{
    if (op->write.budget != NULL)
        budget_add(op->write.budget, CLIENT_AUTHENTICATED_BIT | op->client,
                   -(int64_t)budgeted_bytes(op));
    op->write.budget = NULL;
    if (op->write.is_admitted)
        node->writes->reserved_bytes -= op->write.charge;
    op->write.is_admitted = false;
}

/* Returns true if `op` is a lease keepalive.  A keepalive's command is never proposed.  The request
 * passes through this module only to reach the leader, which answers it directly (leases.h). */
static bool is_keepalive(const struct op *op)
{
    return command_has_type(blob_slice(op->write.command), COMMAND_KEEP_LEASE);
}

static void done(struct node *node, struct op *op, enum err err, enum outcome outcome)
{
    node->n_writes--;
    node->writes_bytes -= op->write.command->size;
    release_reservations(node, op);
    /* An earlier copy of a forwarded keepalive may have renewed the lease. */
    if (err_retryable(err) && op->write.forwarded.request != 0 && is_keepalive(op))
        outcome = OUTCOME_UNKNOWN;
    if (err == ERR_TIMEOUT || err == ERR_NO_LEADER || err == ERR_OVERLOADED)
        node->stats.proposals_failed++;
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
    if (op->write.is_cleanup)
        return serving_refusal(node, GATE_CLEANUP);
    /* A client that can renew its lease here but cannot watch would keep its place in a lock's
     * queue, and never learn that it has the lock. */
    bool needs_own_state = op->write.precedes_read || is_keepalive(op);
    return serving_refusal(node, needs_own_state ? GATE_DATA | GATE_WAIT : GATE_DATA);
}

static bool is_own_limits_command(const struct op *op)
{
    return op->write.only_term != 0 &&
           command_has_type(blob_slice(op->write.command), COMMAND_LIMITS);
}

/* Returns true if the write is only for a term in which this node does not lead any more. */
static bool is_outdated(const struct node *node, const struct op *op)
{
    return op->write.only_term != 0 &&
           (op->write.only_term != node->term || node->role != RAFT_LEADER);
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
    /* Accept a COMMAND_LIMITS write that this node has generated, even if the write queues are
     * full.  That command raises the limit on disk usage, and all the queued writes may be waiting
     * for the higher limit. */
    if (at_limit && !is_own_limits_command(op))
        return ERR_OVERLOADED;
    return is_outdated(node, op) ? ERR_NO_LEADER : OK;
}

static void enqueue(struct node *node, struct op *op)
{
    enum write_cost cost = op->write.cost;
    struct writes *w = node->writes;
    uint64_t client = CLIENT_AUTHENTICATED_BIT | op->client;
    op->write.is_admitted = true;
    w->reserved_bytes += op->write.charge;
    if (cost == NOT_EXPENSIVE || cost == MODERATELY_EXPENSIVE)
        batching_arrived(&w->batching, in_flight(node));
    if (cost == NOT_EXPENSIVE) {
        TAILQ_INSERT_TAIL(&w->queues[GATHERING], op, link);
    } else if (budget_allows(&w->expensive[cost].budget, client, budgeted_bytes(op))) {
        op->write.budget = &w->expensive[cost].budget;
        budget_add(op->write.budget, client, budgeted_bytes(op));
        fair_queue_add(&w->expensive[cost].queue, op, FAIR_LAST);
    } else {
        done(node, op, ERR_OVERLOADED, OUTCOME_NOT_APPLIED);
    }
}

/* Marks a write as expensive if that is evident from the command alone.  This is so for a
 * transaction with many operations, and for a revert.  Applying either may read much data.  Whether
 * any other write is expensive shows only when it is applied. */
static void classify_cost(struct op *op, const struct command *command)
{
    /* An encoded transaction has one extra operation, which jumps over its "else" branch. */
    enum { JUMP_OPS = 1 };
    if (op->write.is_revert || command->n > BATCH_OPS_MODERATE + JUMP_OPS)
        op->write.cost = EXPENSIVE_READS;
    else if (command->n > BATCH_OPS_ORDINARY + JUMP_OPS && op->write.cost == NOT_EXPENSIVE)
        op->write.cost = MODERATELY_EXPENSIVE;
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
        done(node, op, ERR_BAD_REQUEST, OUTCOME_NOT_APPLIED);
        return;
    }
    if (command.version > configs_current(node)->members.version) {
        done(node, op, ERR_NOT_FINALIZED, OUTCOME_NOT_APPLIED);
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
    classify_cost(op, &command);
    bool is_next = has_waited || op->write.charge == 0 || TAILQ_EMPTY(&w->queues[NO_SPACE]);
    if (is_next && charge_limit_admits(node, op, w->reserved_bytes))
        enqueue(node, op);
    else
        TAILQ_INSERT_TAIL(&w->queues[NO_SPACE], op, link);
}

/* Makes a write wait for disk space, after it was admitted but turned out not to fit.  `refusal` is
 * the error that the client will get if no space can be found. */
static void wait_for_space(struct node *node, struct op *op, uint64_t needed_bytes,
                           enum err refusal)
{
    release_reservations(node, op);
    op->write.charge = max_u64(op->write.charge, needed_bytes);
    op->write.space_err = refusal;
    TAILQ_INSERT_TAIL(&node->writes->queues[NO_SPACE], op, link);
    node_wake(node);
}

/* Puts the write aside until the next writes_run.  This node then treats it like a new write: a
 * leader checks the write, and a follower forwards it to the leader.  Because the write starts
 * over, any disk space and queue capacity that were reserved for it are released. */
static void defer(struct node *node, struct op *op)
{
    struct op_list *queue = &node->writes->queues[is_keepalive(op) ? KEEPALIVES : NOT_ADMITTED];
    release_reservations(node, op);
    TAILQ_INSERT_TAIL(queue, op, link);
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
            wait_for_space(node, op_list_pop(from), 0, ERR_NO_SPACE);
        return;
    }
    uint64_t now_us = node_now_us(node);
    if (cost == NOT_EXPENSIVE) {
        batching_proposed(&w->batching, in_flight(node), log_writer_us(node), now_us);
        for (int i = 0; i < NOT_EXPENSIVE; i++)
            w->expensive[i].pause.ordinary_us = now_us;
    } else {
        w->expensive[cost].proposed_us = now_us;
    }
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

static void send_forwarded(struct node *node, struct op *op)
{
    const struct forwarded *forwarded = &op->write.forwarded;
    struct frame frame = { .type = FRAME_FORWARD, .request = forwarded->request };
    uint64_t now_ms = node_now(node), age_ms = saturating_sub(now_ms, op->write.since_us / 1000);
    op->write.repeat_ms =
        is_keepalive(op) ? now_ms + max_u64(age_ms, KEEPALIVE_REPEAT_MS) : UINT64_MAX;
    frame.forward.timeout_ms = op_time_left(op, now_ms);
    frame.forward.term = forwarded->term;
    frame.forward.trace = op->write.trace;
    frame.forward.command = blob_slice(op->write.command);
    peers_send(node, forwarded->leader, LANE_BULK, &frame);
}

static void forward(struct node *node, struct op *op)
{
    ASSERT(op->write.only_term == 0);
    op->write.forwarded = (struct forwarded){ node->leader, node->term, ++node->next_request };
    TAILQ_INSERT_TAIL(&node->writes->forwarded, op, link);
    node->stats.forwarded_out++;
    send_forwarded(node, op);
}

void writes_logged(struct node *node)
{
    uint64_t now_us = node_now_us(node);
    struct op *op = TAILQ_LAST(&node->writes->proposed, op_list);
    for (; op != NULL && op->write.timing.log_us == 0; op = TAILQ_PREV(op, op_list, link))
        if (op->write.proposed.index <= node->durable)
            op->write.timing.log_us = max_u64(saturating_sub(now_us, op->write.since_us), 1);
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

/* Returns true if every expensive write proposed so far has been applied.  The leader waits for
 * that before it proposes the next one.
 *
 * The reason is that the leader times each expensive write, and delays the following one in
 * proportion.  If an earlier write were still being applied, its time would be counted too, and
 * make the delay too long. */
static bool expensive_are_applied(const struct node *node)
{
    for (int i = 0; i < NOT_EXPENSIVE; i++)
        if (statemachine_applied(node->sm) < node->writes->expensive[i].index)
            return false;
    return true;
}

static bool expensive_is_due(const struct node *node, enum write_cost cost)
{
    const struct writes *w = node->writes;
    const struct op *next = fair_queue_peek(&w->expensive[cost].queue);
    return next != NULL && expensive_are_applied(node) &&
           cost_pause_is_over(&w->expensive[cost].pause, next->write.since_us, node_now_us(node));
}

/* Moves several queued MODERATELY_EXPENSIVE writes (a *group*) to the front of queues[GATHERING],
 * so that the leader proposes them next.  Groups are spaced out to leave time for ordinary writes.
 * So this function does nothing until all earlier expensive writes are applied, and the time
 * `groups.due_ms` has come. */
static void gather_group(struct node *node)
{
    struct writes *w = node->writes;
    struct fair_queue *queue = &w->expensive[MODERATELY_EXPENSIVE].queue;
    struct op_list group = TAILQ_HEAD_INITIALIZER(group);
    const struct op *first = TAILQ_FIRST(&w->queues[GATHERING]);
    bool has_group = first != NULL && first->write.cost == MODERATELY_EXPENSIVE;
    if (has_group || fair_queue_is_empty(queue) || !expensive_are_applied(node))
        return;
    w->waits_for_group = node_now(node) < w->groups.due_ms;
    if (w->waits_for_group)
        return;
    w->groups.size = 0;
    while (w->groups.size < cost_groups_size(&w->groups) && !fair_queue_is_empty(queue)) {
        struct op *op = fair_queue_pop(queue);
        TAILQ_INSERT_TAIL(&group, op, link);
        w->groups.size++;
    }
    TAILQ_CONCAT(&group, &w->queues[GATHERING], link);
    TAILQ_CONCAT(&w->queues[GATHERING], &group, link);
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
    uint64_t batch_ms = w->waits_for_more ? w->batching.until_us / 1000 + 1 : UINT64_MAX;
    return w->waits_for_group ? min_u64(batch_ms, w->groups.due_ms) : batch_ms;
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
            charge_limit_request_space(node, TAILQ_FIRST(waiting), node->writes->reserved_bytes);
        if (outcome == SPACE_AWAITED)
            return;
        if (outcome == SPACE_ADMITTED)
            admit(node, op_list_pop(waiting), true);
        else
            refuse_for_space(node, op_list_pop(waiting));
    }
}

/* Admits each write whose ranges have no key left that was overdue when its search began. */
static void admit_as_keys_expire(struct node *node)
{
    struct op_list *waiting = &node->writes->queues[OVERDUE];
    if (TAILQ_EMPTY(waiting) || statemachine_applied_term(node->sm) != node->term ||
        statemachine_is_applying(node->sm))
        return;
    while (!TAILQ_EMPTY(waiting) && node_spend(node, WORK_ADMISSION)) {
        struct op *op = TAILQ_FIRST(waiting);
        if (op->read.lease_clock_ms == 0)
            op->read.lease_clock_ms = lease_clock_at(node, node_now(node));
        enum err err =
            statemachine_refuse_overdue_in_txn(node->sm, op->read.lease_clock_ms, &op->read.due,
                                               blob_slice(op->write.command), &node->work);
        if (err == ERR_OVERDUE)
            return;
        if (err != OK)
            done(node, op_list_pop(waiting), err, OUTCOME_NOT_APPLIED);
        else if (op->read.due.has_ended)
            admit(node, op_list_pop(waiting), false);
    }
}

static void run_as_leader(struct node *node)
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
        refuse_queue(node, OVERDUE, ERR_SHUTTING_DOWN);
        refuse_queue(node, NO_SPACE, ERR_SHUTTING_DOWN);
        refuse_expensive(node, ERR_SHUTTING_DOWN);
    } else {
        propose_limits(node);
    }
    /* Group commit: while a write to the log is in progress, propose nothing.  Clients' writes then
     * accumulate, and go into the next batch together.  Also propose nothing while the state's
     * write buffer is full. */
    if (node->n_log_writes > 0 || flush_limit_work(node, 1) == 0)
        return;
    /* EXPENSIVE_READS is the class of writes that have to read much data when they are applied. */
    raft_index slow_entry = node->writes->expensive[EXPENSIVE_READS].index;
    /* Propose nothing until `slow_entry` is fully applied.  This matters if it is a large delete.
     * Reads can run during such a delete, because they treat its keys as already gone
     * (statemachine_readable_index).  But if a later entry were committed, linearizable reads would
     * have to wait for that entry, and so for the whole delete. */
    if (statemachine_applied(node->sm) < slow_entry)
        return;
    if (expensive_is_due(node, EXPENSIVE_READS)) {
        propose_expensive(node, EXPENSIVE_READS);
    } else if (expensive_is_due(node, EXPENSIVE_RESULTS)) {
        propose_expensive(node, EXPENSIVE_RESULTS);
    } else {
        gather_group(node);
        if (batch_is_due(node))
            propose(node, &node->writes->queues[GATHERING], NOT_EXPENSIVE);
    }
}

void writes_run(struct node *node)
{
    struct writes *w = node->writes;
    w->waits_for_more = w->waits_for_group = false;
    if (node->role == RAFT_LEADER) {
        run_as_leader(node);
        return;
    }
    if (!peers_can_forward(node))
        return;
    /* If this node is being removed, the leader ignores its messages, so do not forward the writes.
     * This node will fail them once it learns that it has been removed. */
    if (configs_is_leaving(node))
        return;
    struct op_list batch = TAILQ_HEAD_INITIALIZER(batch);
    for (int i = 0; i < QUEUES; i++)
        TAILQ_CONCAT(&batch, &w->queues[i], link);
    for (struct op *op; (op = op_list_pop(&batch)) != NULL;)
        forward(node, op);
}

bool writes_none_await_proposal(const struct node *node)
{
    const struct op_list *queues = node->writes->queues;
    return TAILQ_EMPTY(&queues[GATHERING]) && TAILQ_EMPTY(&queues[NOT_ADMITTED]);
}

/* ---- completing writes */

/* Queues a write for another attempt, or fails it with ERR_NO_LEADER if this node may not retry it.
 * The caller must be certain that the write was not applied, or that repeating it is harmless. */
static void retry(struct node *node, struct op *op)
{
    if (refusal_of(node, op) != OK || is_outdated(node, op)) {
        done(node, op, ERR_NO_LEADER, OUTCOME_NOT_APPLIED);
    } else {
        defer(node, op);
        node_wake(node);
    }
}

/* Returns true if `result` is not the write's result, because the leader proposes the write again.
 * The entry needed more processor time (ERR_OVERLOADED) or more disk space (`needed_bytes`) than
 * the leader had allowed for it, or it met an overdue key. */
static bool is_proposed_again(const struct command_result *result)
{
    return result->err == ERR_OVERLOADED || result->needed_bytes > 0 || result->err == ERR_OVERDUE;
}

static void propose_again(struct node *node, struct op *op, const struct command_result *result)
{
    if (result->err == ERR_OVERLOADED)
        op->write.cost = result->cost;
    if (result->err == ERR_OVERDUE && op->write.met_overdue_ms == 0)
        op->write.met_overdue_ms = statemachine_lease_clock(node->sm);
    if (result->needed_bytes > 0 && result->term == node->term && node->role == RAFT_LEADER)
        wait_for_space(node, op, result->needed_bytes, result->err);
    else
        retry(node, op);
}

static void complete_applied(struct node *node, struct op *op, const struct command_result *result)
{
    /* If this node's data has diverged, the other members may have got a different result for this
     * write.  So report the outcome as unknown. */
    if (node_is_diverged(node)) {
        done(node, op, ERR_STATE_DIFFERS, OUTCOME_UNKNOWN);
        return;
    }
    op_set_write_result(op, result);
    done(node, op, result->err, result->err == OK ? OUTCOME_APPLIED : OUTCOME_NOT_APPLIED);
}

static void on_proposal_applied(struct node *node, struct op *op,
                                const struct command_result *result)
{
    uint64_t committed_us = node->committed_us;
    if (is_proposed_again(result) && !node_is_diverged(node)) {
        propose_again(node, op, result);
        return;
    }
    if (committed_us > op->write.since_us) {
        op->write.timing.replicate_us = committed_us - op->write.since_us;
        histogram_add(&node->stats.replicate_us, op->write.timing.replicate_us);
    }
    complete_applied(node, op, result);
    histogram_add(&node->stats.answer_us, node_now_us(node) - committed_us);
}

/* Completes or retries the proposed writes whose fate is decided once the entry `applied` is
 * applied.  `result` is that entry's result, or NULL if a snapshot ends with the entry. */
static void resolve_proposed(struct node *node, struct raft_position applied,
                             const struct command_result *result)
{
    struct op_list *proposed = &node->writes->proposed;
    struct op *op;
    while ((op = TAILQ_FIRST(proposed)) != NULL && !raft_is_before(applied, op->write.proposed)) {
        TAILQ_REMOVE(proposed, op, link);
        if (result == NULL && op->write.proposed.index <= applied.index)
            done(node, op, ERR_TIMEOUT, OUTCOME_UNKNOWN);
        else if (raft_is_before(op->write.proposed, applied))
            retry(node, op);
        else
            on_proposal_applied(node, op, result);
    }
}

/* Returns the write that was forwarded with the id `request`, or NULL if that write has ended or
 * was sent again. */
static struct op *find_forwarded(const struct node *node, uint64_t request)
{
    struct op *op;
    TAILQ_FOREACH (op, &node->writes->forwarded, link)
        if (op->write.forwarded.request >= request)
            return op->write.forwarded.request == request ? op : NULL;
    return NULL;
}

/* Completes the forwarded write that `record` names as its origin, if the write is still open. */
static void complete_forwarded(struct node *node, const struct record *record,
                               const struct command_result *result)
{
    if (record->origin.follower != node->config.identity.id || is_proposed_again(result))
        return;
    struct op *op = find_forwarded(node, record->origin.request);
    if (op == NULL || op->write.forwarded.term != record->term)
        return;
    TAILQ_REMOVE(&node->writes->forwarded, op, link);
    complete_applied(node, op, result);
}

/* Retries the open writes that were forwarded for a term before `applied_term`, the term of the
 * last applied entry. */
static void resolve_forwarded(struct node *node, raft_term applied_term)
{
    struct writes *w = node->writes;
    struct op *op;
    while ((op = TAILQ_FIRST(&w->forwarded)) != NULL && op->write.forwarded.term < applied_term) {
        TAILQ_REMOVE(&w->forwarded, op, link);
        if (op->write.forwarded.request <= w->last_request_before_snapshot)
            done(node, op, ERR_TIMEOUT, OUTCOME_UNKNOWN);
        else
            retry(node, op);
    }
}

void writes_applied(struct node *node, const struct record *record,
                    const struct command_result *result)
{
    struct writes *w = node->writes;
    resolve_proposed(node, (struct raft_position){ record->index, record->term }, result);
    complete_forwarded(node, record, result);
    resolve_forwarded(node, record->term);
    if (!TAILQ_EMPTY(&w->queues[OVERDUE]))
        node_wake(node);
    if (record->index + w->groups.size == w->expensive[MODERATELY_EXPENSIVE].index)
        w->group_earliest_start_us = node_now_us(node);
    /* If `record` is the last proposed write of an expensive class, start the pause before the next
     * write of that class.  The pause is proportional to the time that `record` took.
     * (MODERATELY_EXPENSIVE writes are proposed and timed several at once, as a group.)
     *
     * Keep this loop after resolve_proposed, so that the time includes formatting the response. */
    for (int i = 0; i < NOT_EXPENSIVE; i++) {
        if (w->expensive[i].index != record->index)
            continue;
        if (i == MODERATELY_EXPENSIVE)
            cost_groups_applied(&w->groups, max_u64(node->committed_us, w->group_earliest_start_us),
                                node_now_us(node));
        else
            cost_pause_begin(&w->expensive[i].pause, w->expensive[i].proposed_us,
                             node->committed_us, node_now_us(node));
    }
}

void writes_on_snapshot(struct node *node)
{
    const struct raft_position last = { statemachine_applied(node->sm),
                                        statemachine_applied_term(node->sm) };
    node->writes->last_request_before_snapshot = node->next_request;
    resolve_proposed(node, last, NULL);
    resolve_forwarded(node, last.term);
}

/* ---- replies from the leader */

static struct op *find_forwarded_to(const struct node *node, raft_id leader, uint64_t request)
{
    struct op *op = find_forwarded(node, request);
    return op != NULL && op->write.forwarded.leader == leader ? op : NULL;
}

void writes_on_unsent(struct node *node, raft_id to, uint64_t request)
{
    struct op *op = find_forwarded_to(node, to, request);
    if (op == NULL)
        return;
    TAILQ_REMOVE(&node->writes->forwarded, op, link);
    retry(node, op);
}

static void complete_with_reply(struct node *node, struct op *op, const struct frame *frame)
{
    static struct kv_result results[PROGRAM_OPS_MAX];
    struct command_result result;
    enum err err = frame->forward_reply.err;
    enum outcome outcome = frame->forward_reply.outcome;
    if (frame->forward_reply.result.size > 0) {
        if (result_decode(frame->forward_reply.result, results, &result) == OK) {
            op_set_write_result(op, &result);
            node->confirmed_revision = max_u64(node->confirmed_revision, result.revision);
            err = result.err;
        } else {
            err = ERR_INTERNAL;
            outcome = OUTCOME_UNKNOWN;
        }
    }
    /* A reply that says both "failed" and "applied" contradicts itself, and can only come from a
     * faulty leader.  Report the outcome as unknown. */
    if (err != OK && outcome == OUTCOME_APPLIED)
        outcome = OUTCOME_UNKNOWN;
    done(node, op, err, outcome);
}

static void take_reply(struct node *node, struct op *op, raft_id from, const struct frame *frame)
{
    enum err err = frame->forward_reply.err;
    TAILQ_REMOVE(&node->writes->forwarded, op, link);
    bool is_refused = err == ERR_NO_LEADER || err == ERR_SHUTTING_DOWN;
    if (is_refused)
        peers_pause_forwarding(node, from, op->write.forwarded.term, err);
    if (is_refused && frame->forward_reply.outcome == OUTCOME_NOT_APPLIED)
        retry(node, op);
    else
        complete_with_reply(node, op, frame);
}

void writes_on_reply(struct node *node, raft_id from, const struct frame *frame)
{
    struct op *op = find_forwarded_to(node, from, frame->request);
    /* If the leader does not know the outcome, for example because it stops, the log will. */
    if (op != NULL && frame->forward_reply.outcome != OUTCOME_UNKNOWN)
        take_reply(node, op, from, frame);
}

/* ---- a change of leader */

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

/* The log does not show the fate of a keepalive, but repeating one is harmless. */
static void resend_keepalives(struct node *node)
{
    struct op *op, *next;
    TAILQ_FOREACH_SAFE (op, &node->writes->forwarded, link, next) {
        if (!is_keepalive(op))
            continue;
        TAILQ_REMOVE(&node->writes->forwarded, op, link);
        retry(node, op);
    }
}

void writes_new_leader(struct node *node)
{
    for (int i = 0; i < NOT_EXPENSIVE; i++) {
        node->writes->expensive[i].index = 0;
        for (struct op *op; (op = fair_queue_pop(&node->writes->expensive[i].queue)) != NULL;)
            defer(node, op);
    }
    for (int i = 0; i < QUEUES; i++)
        drop_outdated(node, &node->writes->queues[i]);
    resend_keepalives(node);
}

/* ---- timeouts */

/* Fails the writes in `list` whose deadline has passed, and reports `outcome` to their clients.
 * `outcome` must be OUTCOME_UNKNOWN if the writes were already proposed or forwarded, and
 * OUTCOME_NOT_APPLIED otherwise.  With OUTCOME_NOT_APPLIED, cancelled writes fail too, even before
 * their deadline. */
static void expire(struct node *node, struct op_list *list, uint64_t now_ms, enum outcome outcome)
{
    struct op_list over;
    enum err err = ERR_TIMEOUT;
    if (node->modes.stopping)
        err = ERR_SHUTTING_DOWN;
    else if (outcome == OUTCOME_NOT_APPLIED && node->leader == 0)
        err = ERR_NO_LEADER;
    else if (outcome == OUTCOME_NOT_APPLIED && list != &node->writes->queues[NO_SPACE])
        /* The write timed out in a queue, before it was proposed or forwarded, so the node is
         * overloaded.  A wait for disk space (NO_SPACE) is no sign of overload, and keeps
         * ERR_TIMEOUT. */
        err = ERR_OVERLOADED;
    op_list_expire(list, now_ms, outcome == OUTCOME_NOT_APPLIED, &over);
    for (struct op *op; (op = op_list_pop(&over)) != NULL;)
        done(node, op, err, outcome);
}

/* Only the log shows what has become of a write from an earlier term.  If this node cannot apply
 * the log, the client had better go to another node than wait for its deadline. */
static void abandon_earlier_terms(struct node *node, enum err err)
{
    struct op_list *proposed = &node->writes->proposed, *forwarded = &node->writes->forwarded;
    while (!TAILQ_EMPTY(proposed) && TAILQ_FIRST(proposed)->write.proposed.term < node->term)
        done(node, op_list_pop(proposed), err, OUTCOME_UNKNOWN);
    while (!TAILQ_EMPTY(forwarded) && TAILQ_FIRST(forwarded)->write.forwarded.term < node->term)
        done(node, op_list_pop(forwarded), err, OUTCOME_UNKNOWN);
}

/* A client that waits for a lost keepalive sends no other, and so would lose its lease.  This node
 * cannot tell when a reply is lost, so it goes by time. */
static void repeat_keepalives(struct node *node, uint64_t now_ms)
{
    struct op *op;
    TAILQ_FOREACH (op, &node->writes->forwarded, link)
        if (now_ms >= op->write.repeat_ms && peers_can_forward(node))
            send_forwarded(node, op);
}

void writes_expire(struct node *node, uint64_t now_ms)
{
    struct writes *w = node->writes;
    enum err refusal = serving_refusal(node, GATE_WAIT);
    if (refusal != OK)
        abandon_earlier_terms(node, refusal);
    for (int i = 0; i < QUEUES; i++)
        expire(node, &w->queues[i], now_ms, OUTCOME_NOT_APPLIED);
    for (int i = 0; i < NOT_EXPENSIVE; i++) {
        struct op_list over;
        fair_queue_expire(&w->expensive[i].queue, now_ms, &over);
        expire(node, &over, UINT64_MAX, OUTCOME_NOT_APPLIED);
    }
    expire(node, &w->proposed, now_ms, OUTCOME_UNKNOWN);
    expire(node, &w->forwarded, now_ms, OUTCOME_UNKNOWN);
    repeat_keepalives(node, now_ms);
}

void writes_refuse_all(struct node *node, enum err err)
{
    for (int i = 0; i < QUEUES; i++)
        refuse_queue(node, i, err);
    refuse_expensive(node, err);
}
