/* waiters.c - queues the writes that wait for a condition, and decides when to submit each of them.
 *
 * The condition may be false again when an attempt is applied.  The write then continues to wait.
 *
 * While the condition keeps holding, the writes are submitted in *rounds*: first 1 write, then 2,
 * then 4, and so on.  A round begins when the previous one has ended.  If only one write can
 * succeed, this wastes few attempts.  If a thousand can succeed, they need only ten rounds.
 *
 * Reads and writes complete while their modules iterate over their own lists.  So their callbacks
 * must not submit a request or free a queue.  They leave that to waiters_run. */
#include <node/requests/waiting/waiters.h>

#include <base/arithmetic.h>
#include <base/blob.h>
#include <base/err.h>
#include <base/limits.h>
#include <base/os/memory_limit.h>
#include <base/rb_tree.h>
#include <base/slice.h>
#include <node/requests/parking.h>
#include <node/requests/reads/reads.h>
#include <node/requests/waiting/turns.h>
#include <node/requests/waiting/wait_condition.h>
#include <node/requests/waiting/wait_monitor.h>
#include <node/requests/writes/writes.h>
#include <node/shared/peers.h>
#include <peer/peer.h>
#include <statemachine/statemachine.h>
#include <statemachine/statemachine_auth.h>
#include <wire/checksum.h>
#include <wire/command/command.h>
#include <wire/command/command_program.h>
#include <wire/command/command_result.h>

#include <bsd/sys/tree.h>
#include <stdlib.h>

enum {
    /* A follower that applies several entries at once may never see that a condition was true.  So
     * after a change, it asks the leader for a turn.  A queue that was not served then waits this
     * long before it asks again. */
    ASK_FOR_TURN_MS = 1000,
    /* When a condition comes true, the writes that waited for it wake up and are executed.  There
     * may be far more of them than the node's write queues can hold.  So limit the number and total
     * size of those that execute at the same time. */
    IN_FLIGHT_MAX = PROPOSALS_MAX / 16,
    IN_FLIGHT_BYTES_MAX = PROPOSALS_BYTES_MAX / 16,

    /* The following are estimates of processor time, in the units of node->work. */
    WORK_SCAN = 16,     /* The cost of looking at one waiter, without decoding its command. */
    WORK_REQUEST = 256, /* The cost of submitting or completing one request. */
    WORK_PER_OP = 32,   /* The cost of decoding and examining one operation of a command. */
    /* Copying n bytes costs n / BYTES_COPIED_PER_WORK units of processor time. */
    BYTES_COPIED_PER_WORK = 64,
    /* Comparing n bytes of keys costs n / BYTES_COMPARED_PER_WORK units of processor time. */
    BYTES_COMPARED_PER_WORK = 1024,
};

enum waiter_state {
    /* The write has not been sorted into a queue yet.  It is in the list `arrived`. */
    WAITER_ARRIVED,
    /* The write waits for its condition or its timeout.  It is in the queue for that
     * condition, and is parked. */
    WAITER_WAITING,
    /* The write is being executed.  If it was in a queue, it stays there, so that it keeps its
     * position if it has to wait again. */
    WAITER_ATTEMPTING,
};

struct waiter {
    struct node *node;
    struct op *op;
    /* The submitter's original op->done and op->user, which are restored when the request ends.
     * Until then, on_attempt_done intercepts the write's completion.  If the write failed because
     * the condition that it waits for was false, on_attempt_done makes it wait again, and the
     * submitter sees no failure. */
    void (*done)(struct op *op);
    void *user;
    enum waiter_state state;
    struct wait_queue *queue;
    TAILQ_ENTRY(waiter) arrived_link;
    RB_ENTRY(waiter) by_place;
    struct parked parked;
    uint64_t since_us;
    int64_t began_ms; /* When the client began to wait, perhaps in a poll at another node. */
    /* The bytes that this write counts against IN_FLIGHT_BYTES_MAX. */
    uint64_t charged_bytes;

    struct write_name name;
    bool has_attempted;
    bool is_readonly; /* Its attempts are reads on this node.  Set when it is admitted. */
};

/* The writes that wait for the same condition, with the longest wait first. */
struct wait_queue {
    /* This field must come first, because on_monitor_change casts a monitor to its queue. */
    struct wait_monitor monitor;
    RB_ENTRY(wait_queue) by_condition;
    TAILQ_ENTRY(wait_queue) due_link;
    bool is_due;
    RB_HEAD(place_tree, waiter) waiters;
    /* How many of `waiters` are writes that followers have forwarded to this leader. */
    uint32_t n_forwarded;
    uint32_t n_writers;    /* How many of `waiters` are not `is_readonly`. */
    uint32_t n_attempting; /* How many of `waiters` are submitted and have not completed yet. */
    /* How many writes of the current round have completed. */
    uint32_t n_completed;
    /* The highest revision in the results of this queue's completed writes.  This node must
     * reach that revision before it evaluates `monitor.condition` again.  Otherwise it could still
     * see a job that one of those writes has taken, and submit the next write in vain. */
    uint64_t min_revision;

    uint64_t checksum; /* Names the condition in `turns`. */
    /* False until the first test of the condition has been acted on.  Before that, this node has
     * missed no change, and asking for a turn would cost a forwarded write for every idle poll. */
    bool may_have_missed;
    /* On a follower, the time from which it asks for a turn even if the condition seems false. */
    uint64_t ask_ms;
    /* On the leader, the time until which it waits for the follower whose turn it is, or 0.  The
     * queue is in the list `holding` meanwhile. */
    uint64_t hold_until_ms;
    TAILQ_ENTRY(wait_queue) holding_link;
};

struct waiters {
    TAILQ_HEAD(, waiter) arrived;
    RB_HEAD(queue_tree, wait_queue) queues;
    /* The queues that waiters_run must look at, because something about them has changed. */
    TAILQ_HEAD(, wait_queue) due;
    TAILQ_HEAD(, wait_queue) holding; /* In the order in which they began to hold a turn. */
    struct turns *turns;
    /* The sum of `charged_bytes` over the waiters in the state WAITER_ATTEMPTING. */
    uint64_t in_flight_bytes;
    /* The sum of `charged_bytes` over the writes that followers have forwarded to this node. */
    uint64_t forwarded_bytes;
};

static int compare_queues(const struct wait_queue *a, const struct wait_queue *b)
{
    if (a->checksum != b->checksum)
        return a->checksum < b->checksum ? -1 : 1;
    return wait_condition_compare(&a->monitor.condition, &b->monitor.condition);
}

static int compare_places(const struct waiter *a, const struct waiter *b)
{
    if (a->began_ms != b->began_ms)
        return a->began_ms < b->began_ms ? -1 : 1;
    return (a->parked.sequence > b->parked.sequence) - (a->parked.sequence < b->parked.sequence);
}

RB_GENERATE_PRIVATE(place_tree, waiter, by_place, compare_places)
RB_GENERATE_PRIVATE(queue_tree, wait_queue, by_condition, compare_queues)

void waiters_start(struct node *node)
{
    struct waiters *all = node->waiters = node_alloc(node, sizeof *node->waiters);
    TAILQ_INIT(&all->arrived);
    TAILQ_INIT(&all->due);
    TAILQ_INIT(&all->holding);
    all->turns = turns_new();
}

/* Returns the follower that has forwarded the waiter's write, or 0. */
static raft_id follower_of(const struct waiter *waiter)
{
    return waiter->op->write.origin.follower;
}

static bool is_forwarded(const struct waiter *waiter)
{
    return follower_of(waiter) != 0;
}

/* ---- joining and leaving a queue */

/* Schedules `queue` to be handled by the next waiters_run.  This function neither submits nor frees
 * anything, so it is safe to call from any callback. */
static void make_due(struct wait_queue *queue)
{
    struct node *node = queue->monitor.node;
    if (queue->is_due)
        return;
    queue->is_due = true;
    TAILQ_INSERT_TAIL(&node->waiters->due, queue, due_link);
    node_wake(node);
}

static void on_monitor_change(struct wait_monitor *monitor)
{
    make_due((struct wait_queue *)(void *)monitor);
}

/* Returns the queue for `condition`, and creates it if needed.  Takes ownership of
 * `condition`. */
static struct wait_queue *queue_for(struct node *node, struct wait_condition condition)
{
    struct wait_queue *queue = memory_new(sizeof *queue);
    queue->monitor.node = node;
    queue->monitor.condition = condition;
    queue->monitor.on_change = on_monitor_change;
    queue->checksum = checksum(condition.write_checksum, blob_slice(condition.query));
    struct wait_queue *existing = RB_INSERT(queue_tree, &node->waiters->queues, queue);
    if (existing == NULL)
        return queue;
    wait_monitor_fini(&queue->monitor);
    free(queue);
    return existing;
}

static struct wait_queue *find_queue(struct waiters *all, uint64_t sum)
{
    struct wait_queue *queue = RB_ROOT(&all->queues);
    while (queue != NULL && queue->checksum != sum)
        queue =
            sum < queue->checksum ? RB_LEFT(queue, by_condition) : RB_RIGHT(queue, by_condition);
    return queue;
}

static void stop_holding(struct waiters *all, struct wait_queue *queue)
{
    if (queue->hold_until_ms != 0)
        TAILQ_REMOVE(&all->holding, queue, holding_link);
    queue->hold_until_ms = 0;
}

static void queue_free(struct waiters *all, struct wait_queue *queue)
{
    stop_holding(all, queue);
    RB_REMOVE(queue_tree, &all->queues, queue);
    wait_monitor_fini(&queue->monitor);
    free(queue);
}

/* Takes the waiter out of the list or the parking, according to its state. */
static void leave_state(struct waiter *waiter)
{
    struct waiters *all = waiter->node->waiters;
    if (waiter->state == WAITER_ARRIVED)
        TAILQ_REMOVE(&all->arrived, waiter, arrived_link);
    else if (waiter->state == WAITER_WAITING)
        parking_remove(waiter->node, &waiter->parked);
}

static void set_state(struct waiter *waiter, enum waiter_state state)
{
    struct waiters *all = waiter->node->waiters;
    leave_state(waiter);
    waiter->state = state;
    if (state == WAITER_ARRIVED)
        TAILQ_INSERT_TAIL(&all->arrived, waiter, arrived_link);
    else if (state == WAITER_WAITING)
        parking_add(waiter->node, &waiter->parked);
}

static void join_queue(struct waiter *waiter, struct wait_queue *queue)
{
    set_state(waiter, WAITER_WAITING);
    waiter->queue = queue;
    RB_INSERT(place_tree, &queue->waiters, waiter);
    queue->n_forwarded += is_forwarded(waiter);
    queue->n_writers += !waiter->is_readonly;
    make_due(queue);
}

static void leave_queue(struct waiter *waiter)
{
    struct wait_queue *queue = waiter->queue;
    if (queue == NULL)
        return;
    waiter->queue = NULL;
    RB_REMOVE(place_tree, &queue->waiters, waiter);
    queue->n_forwarded -= is_forwarded(waiter);
    queue->n_writers -= !waiter->is_readonly;
    make_due(queue);
}

/* ---- ending a request */

/* Frees the waiter, and completes its op with the status `err`.  The caller has already set or
 * cleared op->write.result. */
static void finish(struct waiter *waiter, enum err err)
{
    struct node *node = waiter->node;
    struct waiters *all = node->waiters;
    struct op *op = waiter->op;
    if (waiter->state != WAITER_ATTEMPTING)
        op->write.waited_us = node_now_us(node) - waiter->since_us;
    leave_state(waiter);
    leave_queue(waiter);
    if (is_forwarded(waiter))
        all->forwarded_bytes -= waiter->charged_bytes;
    else
        node->n_waiters--;
    op->done = waiter->done;
    op->user = waiter->user;
    free(waiter);
    node_complete(node, op, err);
}

/* Fails the waiter's write with `err`.  The write must not be in progress in writes.c or
 * reads.c. */
static void fail(struct waiter *waiter, enum err err)
{
    node_spend(waiter->node, WORK_REQUEST);
    op_clear_result(waiter->op);
    waiter->op->outcome = OUTCOME_NOT_APPLIED;
    finish(waiter, err);
}

/* ---- attempts */

/* Returns how many bytes a write counts against IN_FLIGHT_BYTES_MAX.  A small write counts more
 * than its size, so that the limit on bytes also limits the number of writes to IN_FLIGHT_MAX. */
static uint64_t charged_bytes_of(const struct op *op)
{
    return max_u64(op->write.command->size, memory_budget(IN_FLIGHT_BYTES_MAX) / IN_FLIGHT_MAX);
}

static bool may_attempt(const struct waiters *all)
{
    return all->in_flight_bytes < memory_budget(IN_FLIGHT_BYTES_MAX);
}

/* Updates `queue` when an attempt to execute the write of `waiter` has ended.  `lost_race` means
 * that the condition was false again when the write ran, for example because another client took
 * the key first. */
static void queue_on_attempt_done(struct wait_queue *queue, const struct waiter *waiter,
                                  bool lost_race)
{
    const struct op *op = waiter->op;
    queue->n_attempting--;
    if (op->write.result != NULL)
        queue->min_revision = max_u64(queue->min_revision, op->write.result->revision);
    if (lost_race)
        wait_monitor_set_not_ready(&queue->monitor, op->write.result);
    else
        queue->n_completed++;
    /* A node that has been served has left the leader's line.  A refused write has joined the
     * line, but a read has not.  After an error, asking again at once would fail the next waiter
     * too. */
    if (!lost_race && op->write.result != NULL)
        queue->ask_ms = 0;
    else if (!waiter->is_readonly)
        queue->ask_ms = node_now(queue->monitor.node) + ASK_FOR_TURN_MS;
    make_due(queue);
}

static void on_attempt_done(struct op *op)
{
    struct waiter *waiter = op->user;
    struct node *node = waiter->node;
    bool lost_race = op->err == ERR_NOT_READY && op->write.result != NULL &&
                     command_must_be_ready(blob_slice(op->write.command));
    node->waiters->in_flight_bytes -= waiter->charged_bytes;
    node_wake(node);
    if (waiter->queue != NULL)
        queue_on_attempt_done(waiter->queue, waiter, lost_race);
    if (!lost_race || is_forwarded(waiter)) {
        finish(waiter, op->err);
        return;
    }
    node->stats.wait_attempts_lost++;
    set_state(waiter, waiter->queue != NULL ? WAITER_WAITING : WAITER_ARRIVED);
}

/* Submits the waiter's command.  The waiter may be freed before this function returns. */
static void attempt(struct waiter *waiter)
{
    struct node *node = waiter->node;
    struct op *op = waiter->op;
    if (op->cancelled) {
        fail(waiter, ERR_OVERLOADED);
        return;
    }
    node_spend(node, WORK_REQUEST + op->write.command->size / BYTES_COPIED_PER_WORK);
    set_state(waiter, WAITER_ATTEMPTING);
    waiter->has_attempted = true;
    node->waiters->in_flight_bytes += waiter->charged_bytes;
    if (waiter->queue != NULL)
        waiter->queue->n_attempting++;
    op_clear_result(op);
    op->outcome = OUTCOME_NOT_APPLIED;
    op->write.waited_us = node_now_us(node) - waiter->since_us;
    if (!is_forwarded(waiter))
        op->deadline_ms = node_now(node) + op->write.attempt_ms;
    if (!is_forwarded(waiter) && command_is_readonly(blob_slice(op->write.command)))
        reads_submit(node, op);
    else
        writes_submit(node, op);
}

/* ---- advancing a queue */

/* Returns the first waiter in `queue` that has come from the node `id`, or NULL. */
static struct waiter *first_from(struct wait_queue *queue, raft_id id)
{
    struct waiter *waiter, *first = NULL;
    if (id == queue->monitor.node->config.identity.id) {
        RB_FOREACH (waiter, place_tree, &queue->waiters)
            if (!is_forwarded(waiter))
                return waiter;
        return NULL;
    }
    /* Search from the tail: forwarded writes never stay long, so they are among the newest. */
    waiter = RB_MAX(place_tree, &queue->waiters);
    for (uint32_t left = queue->n_forwarded; left > 0;) {
        left -= is_forwarded(waiter);
        if (follower_of(waiter) == id)
            first = waiter;
        waiter = RB_PREV(place_tree, &queue->waiters, waiter);
    }
    return first;
}

/* Returns how long the follower `id` may need to learn of a commit and to forward a write: two
 * round trips, and a heartbeat interval for a busy event loop.  Returns 0 if it is unreachable. */
static uint64_t turn_ms(const struct node *node, raft_id id)
{
    const struct peer *peer = peers_find(node, id);
    if (peer == NULL || peer->silent)
        return 0;
    return node->config.heartbeat_ms + 2 * (uint64_t)peer->probe.round_trip_us / 1000;
}

/* Uses the lane of forwarded writes, so that a turn is never returned ahead of such a write. */
static void send_turn(struct node *node, raft_id to, uint64_t sum)
{
    peers_send(node, to, LANE_BULK, &(struct frame){ .type = FRAME_TURN, .request = sum });
}

/* Keeps the turn open for a moment, so that the follower `id` can forward a write.  Returns false
 * when that moment is over. */
static bool hold_turn(struct node *node, struct wait_queue *queue, raft_id id)
{
    if (queue->hold_until_ms == 0) {
        queue->hold_until_ms = node_now(node) + turn_ms(node, id);
        TAILQ_INSERT_TAIL(&node->waiters->holding, queue, holding_link);
        send_turn(node, id, queue->checksum);
    }
    return node_now(node) < queue->hold_until_ms;
}

static void skip_turn(struct waiters *all, struct wait_queue *queue)
{
    stop_holding(all, queue);
    turns_advance(all->turns, queue->checksum);
    make_due(queue);
}

void waiters_on_turn(struct node *node, raft_id from, const struct frame *frame)
{
    struct waiters *all = node->waiters;
    struct wait_queue *queue = find_queue(all, frame->request);
    if (from == node->leader && (queue == NULL || queue->n_writers == 0))
        send_turn(node, from, frame->request);
    else if (queue != NULL && queue->hold_until_ms != 0 &&
             turns_first(all->turns, queue->checksum) == from)
        skip_turn(all, queue);
}

/* Returns the waiter with which the next round begins, or NULL if the round must wait for the
 * follower whose turn it is. */
static struct waiter *take_turn(struct node *node, struct wait_queue *queue)
{
    struct waiters *all = node->waiters;
    for (raft_id id;
         node->role == RAFT_LEADER && (id = turns_first(all->turns, queue->checksum)) != 0;) {
        struct waiter *waiter = first_from(queue, id);
        if (waiter == NULL && id != node->config.identity.id && hold_turn(node, queue, id))
            return NULL;
        stop_holding(all, queue);
        turns_advance(all->turns, queue->checksum);
        if (waiter != NULL) {
            queue->n_completed = 0; /* One write, so that the next node's turn is not used up. */
            return waiter;
        }
    }
    return RB_MIN(place_tree, &queue->waiters);
}

static void begin_round(struct node *node, struct wait_queue *queue)
{
    struct waiter *waiter = take_turn(node, queue), *next;
    uint32_t n_to_submit = queue->n_completed > 0 ? 2 * queue->n_completed : 1;
    queue->n_completed = 0;
    wait_monitor_forget(&queue->monitor);
    for (; waiter != NULL; waiter = next) {
        next = RB_NEXT(place_tree, &queue->waiters, waiter);
        /* Count consecutive writes from the same follower as one write.  The follower runs this
         * function too, so its own `n_to_submit` has already limited how many writes it
         * forwarded. */
        bool is_next_from_same_follower =
            next != NULL && is_forwarded(waiter) && follower_of(next) == follower_of(waiter);
        if (!is_next_from_same_follower)
            n_to_submit--;
        attempt(waiter);
        if (n_to_submit == 0 || node->work == 0 || !may_attempt(node->waiters))
            return;
    }
}

/* Call on the leader, when the ?wait= condition that the writes in `queue` share was found false.
 *
 * Replies ERR_NOT_READY to the writes that followers have forwarded, instead of proposing them.
 * Each follower then waits for the condition locally, and retries.  The leader's own writes stay
 * queued.  All these nodes join the line for the next turns. */
static void refuse_forwarded(struct node *node, struct wait_queue *queue)
{
    const struct command_result result = { .err = ERR_NOT_READY,
                                           .revision = queue->monitor.revision,
                                           .failed_op = queue->monitor.failed_op };
    struct turns *turns = node->waiters->turns;
    struct waiter *waiter = RB_MAX(place_tree, &queue->waiters);
    while (queue->n_forwarded > 0) {
        struct waiter *previous = RB_PREV(place_tree, &queue->waiters, waiter);
        if (is_forwarded(waiter)) {
            node_spend(node, WORK_REQUEST);
            turns_join(turns, queue->checksum, follower_of(waiter));
            op_set_write_result(waiter->op, &result);
            waiter->op->outcome = OUTCOME_NOT_APPLIED;
            finish(waiter, ERR_NOT_READY);
        }
        waiter = previous;
    }
    if (!RB_EMPTY(&queue->waiters) && turns_first(turns, queue->checksum) != 0)
        turns_join(turns, queue->checksum, node->config.identity.id);
}

/* Returns true if this node is a follower, and should forward a write of `queue` although the
 * condition seems false.  The leader refuses the write, and gives this node a later turn. */
static bool should_ask_for_turn(struct node *node, struct wait_queue *queue)
{
    return node->role != RAFT_LEADER && node->leader != 0 && queue->may_have_missed &&
           node_now(node) >= queue->ask_ms && queue->n_writers > 0;
}

/* Skips the waiters that only read, because their attempts never reach the leader's queue. */
static void ask_for_turn(struct node *node, struct wait_queue *queue)
{
    struct waiter *waiter = RB_MIN(place_tree, &queue->waiters);
    while (waiter->is_readonly) {
        node_spend(node, WORK_SCAN);
        waiter = RB_NEXT(place_tree, &queue->waiters, waiter);
    }
    wait_monitor_forget(&queue->monitor);
    attempt(waiter);
}

static void advance_queue(struct node *node, struct wait_queue *queue)
{
    struct wait_monitor *monitor = &queue->monitor;
    struct waiter *first = RB_MIN(place_tree, &queue->waiters);
    /* No write waits in this queue any more, so cancel the read that is still testing the queue's
     * condition.  Such reads count against no client's limits, so they could otherwise pile up. */
    if (monitor->state == MONITOR_TESTING && first == NULL)
        wait_monitor_cancel_test(monitor);
    if (monitor->state == MONITOR_TESTING || queue->n_attempting > 0)
        return;
    /* On the leader, a write that a follower has forwarded needs a prompt reply, so it cannot wait
     * for the watch to see a change.  The last test of the condition may be out of date, so test
     * again now.  If the condition is false, the follower gets ERR_NOT_READY, and does the waiting
     * itself. */
    bool follower_awaits_reply = queue->n_forwarded > 0;
    bool needs_test = monitor->state == MONITOR_UNKNOWN ||
                      (monitor->state == MONITOR_WATCHING && follower_awaits_reply);
    if (first != NULL && !needs_test && monitor->state == MONITOR_WATCHING)
        return;
    node_spend(node, WORK_REQUEST + monitor->condition.query->size / BYTES_COPIED_PER_WORK);
    if (first == NULL) {
        queue_free(node->waiters, queue);
    } else if (needs_test) {
        wait_monitor_test(monitor, queue->min_revision, first->op->client);
    } else if (monitor->state == MONITOR_READY) {
        begin_round(node, queue);
        queue->may_have_missed = true;
    } else if (monitor->state == MONITOR_NOT_READY) {
        queue->n_completed = 0;
        stop_holding(node->waiters, queue);
        refuse_forwarded(node, queue);
        if (should_ask_for_turn(node, queue))
            ask_for_turn(node, queue);
        else if (!RB_EMPTY(&queue->waiters))
            wait_monitor_watch(monitor);
        queue->may_have_missed = true;
    } else {
        fail(first, monitor->err);
    }
}

/* ---- admitting */

/* Decodes the waiter's command.  Returns false if the command is invalid, or has more operations
 * than a waiting command may have. */
static bool decode(struct waiter *waiter, struct command *command)
{
    static struct kv_op ops[PROGRAM_OPS_MAX];
    struct slice bytes = blob_slice(waiter->op->write.command);
    bool is_valid = command_decode(bytes, ops, command) == OK;
    uint64_t n_ops = is_valid ? command->n : 0;
    node_spend(waiter->node,
               WORK_REQUEST + n_ops * WORK_PER_OP + bytes.size / BYTES_COPIED_PER_WORK);
    return is_valid && n_ops <= CONDITION_OPS_MAX;
}

static bool has_stored_result(const struct waiter *waiter)
{
    return statemachine_has_result(waiter->node->sm, waiter->name);
}

/* Puts a newly arrived write into the queue of the writes that wait for the same condition.  If
 * waiting cannot change the answer, for example because the client lacks permission, executes the
 * write at once instead. */
static void admit(struct node *node, struct waiter *waiter)
{
    struct command command;
    if (!decode(waiter, &command)) {
        attempt(waiter);
        return;
    }
    waiter->is_readonly = command_is_readonly(blob_slice(waiter->op->write.command));
    waiter->name = statemachine_write_name(&command);
    /* Waiting is pointless if the client lacks permission, or if the write is a retry whose result
     * is already stored. */
    if (!waiter->has_attempted &&
        (!statemachine_permits(node->sm, &command) || has_stored_result(waiter))) {
        attempt(waiter);
        return;
    }
    struct slice bytes = blob_slice(waiter->op->write.command);
    /* If the write waits to pop keys, wait_condition_of below takes quadratic time: it checks each
     * pop against every earlier operation, which might touch the same keys.  Subtract the worst
     * case, `command.n` pops, from the remaining time budget `node->work`. */
    uint64_t work_per_pop = command.n + bytes.size / BYTES_COMPARED_PER_WORK;
    if (program_awaited_type(command.ops, command.n) == KV_POP)
        node_spend(node, command.n * work_per_pop);
    join_queue(waiter, queue_for(node, wait_condition_of(&command, bytes)));
}

/* ---- the end of the wait, and the periodic check */

/* Ends the wait of a write whose time is up. */
static void time_out(struct node *node, struct waiter *waiter)
{
    struct write_op *write = &waiter->op->write;
    /* For a forwarded write, the follower keeps track of the client's waiting time.  What has
     * expired here on the leader is the deadline for answering the follower.  The leader did not
     * get to the write in time, so report overload. */
    if (is_forwarded(waiter)) {
        fail(waiter, ERR_OVERLOADED);
        return;
    }
    if (write->is_poll) {
        fail(waiter, ERR_NOT_READY);
        return;
    }
    /* The wait has timed out, so clear the command's flag `must_be_ready` and submit it anyway.  If
     * the awaited condition is still false, a transaction takes its "else" branch. */
    struct blob *flagged = write->command;
    write->command = command_encode_must_be_ready(blob_slice(flagged), false);
    waiter->name = (struct write_name){ 0 };
    blob_unref(flagged);
    node->stats.waits_timed_out++;
    leave_queue(waiter);
    attempt(waiter);
}

static bool has_lost_permission(struct node *node, struct waiter *waiter)
{
    struct command command;
    return parking_take_auth_change(node, &waiter->parked) &&
           (!decode(waiter, &command) || !statemachine_permits(node->sm, &command));
}

static void on_scan(struct node *node, struct op *op)
{
    struct waiter *waiter = op->user;
    if (!is_forwarded(waiter) && may_attempt(node->waiters) &&
        (has_stored_result(waiter) || has_lost_permission(node, waiter))) {
        /* The request need not wait any longer, because its answer is already decided.  Either the
         * client has lost its permission, or the client also sent the request to another node, and
         * the result is now stored under the idempotency key.  Attempting the write gets the client
         * that refusal or that result. */
        leave_queue(waiter);
        attempt(waiter);
    }
}

/* At shutdown, this is a fallback.  Most queues are watching their keys, and fail their writes when
 * the shutdown ends that watch.  But a queue stops watching while it tests its condition. */
static void on_woken(struct node *, struct op *op, enum err err, bool)
{
    if (!is_forwarded(op->user))
        fail(op->user, err != OK ? err : ERR_OVERLOADED);
}

/* ---- submitting */

static void add_waiter(struct node *node, struct op *op, uint64_t until_ms)
{
    struct waiters *all = node->waiters;
    struct waiter *waiter = memory_new(sizeof *waiter);
    *waiter = (struct waiter){ .node = node,
                               .op = op,
                               .done = op->done,
                               .user = op->user,
                               .state = WAITER_ARRIVED,
                               .parked = { op, on_woken, on_scan, .until_ms = until_ms },
                               .since_us = node_now_us(node),
                               .charged_bytes = charged_bytes_of(op) };
    uint64_t waited_ms = min_u64(op->write.waited_before_ms, INT64_MAX);
    waiter->began_ms = (int64_t)node_now(node) - (int64_t)waited_ms;
    op->done = on_attempt_done;
    op->user = waiter;
    TAILQ_INSERT_TAIL(&all->arrived, waiter, arrived_link);
    if (is_forwarded(waiter))
        all->forwarded_bytes += waiter->charged_bytes;
    else
        node->n_waiters++;
    node_wake(node);
}

void waiters_submit(struct node *node, struct op *op)
{
    if (node->n_waiters + node->n_watches >= WATCHES_MAX)
        node_complete(node, op, ERR_OVERLOADED);
    else
        add_waiter(node, op, op->write.wait_until_ms);
}

void waiters_submit_forwarded(struct node *node, struct op *op)
{
    /* Normally the leader holds `op` as a waiter and tests the condition first, to save a log
     * entry.  Skip that if forwarded waiters already use too much memory.  Applying the write tests
     * the condition too, and the follower does the waiting if it is false. */
    if (node->waiters->forwarded_bytes >= memory_budget(IN_FLIGHT_BYTES_MAX))
        writes_submit(node, op);
    else
        add_waiter(node, op, op->deadline_ms);
}

/* ---- the task */

/* Continues the queues that have held a turn for long enough. */
static void end_holds(struct node *node)
{
    struct waiters *all = node->waiters;
    struct wait_queue *queue;
    while ((queue = TAILQ_FIRST(&all->holding)) != NULL && queue->hold_until_ms <= node->now_ms)
        skip_turn(all, queue);
}

/* Admits one newly arrived write, ends the wait of one write that has timed out, and advances one
 * queue in which something has changed.  Taking only one of each keeps any of the three from
 * starving the others.  Returns false if there was nothing to do. */
static bool advance_queues(struct node *node)
{
    struct waiters *all = node->waiters;
    struct waiter *arrived = TAILQ_FIRST(&all->arrived);
    if (arrived != NULL)
        admit(node, arrived);
    const struct parked *earliest = parking_earliest(node);
    bool has_timed_out = earliest != NULL && earliest->until_ms <= node->now_ms;
    if (has_timed_out)
        time_out(node, earliest->op->user);
    struct wait_queue *queue = TAILQ_FIRST(&all->due);
    if (queue != NULL) {
        TAILQ_REMOVE(&all->due, queue, due_link);
        queue->is_due = false;
        advance_queue(node, queue);
    }
    return arrived != NULL || has_timed_out || queue != NULL;
}

void waiters_run(struct node *node)
{
    end_holds(node);
    while (may_attempt(node->waiters) && advance_queues(node) && node_spend(node, 1))
        continue;
}

uint64_t waiters_deadline(const struct node *node)
{
    struct waiters *all = node->waiters;
    /* Ignore the writes' timeouts (`until_ms`) while the limit on writes in flight is reached.  A
     * write whose wait times out must still be submitted, to get its result, and there is no space
     * for that now.  The next write that completes wakes the node. */
    if (!may_attempt(all))
        return UINT64_MAX;
    const struct parked *first = parking_earliest(node);
    const struct wait_queue *holding = TAILQ_FIRST(&all->holding);
    uint64_t due_ms = first != NULL ? first->until_ms : UINT64_MAX;
    return holding != NULL ? min_u64(due_ms, holding->hold_until_ms) : due_ms;
}

void waiters_fini(struct node *node)
{
    struct waiters *all = node->waiters;
    while (!TAILQ_EMPTY(&all->arrived))
        fail(TAILQ_FIRST(&all->arrived), ERR_SHUTTING_DOWN);
    while (parking_earliest(node) != NULL)
        fail(parking_earliest(node)->op->user, ERR_SHUTTING_DOWN);
    while (!RB_EMPTY(&all->queues))
        queue_free(all, RB_ROOT(&all->queues));
    turns_free(all->turns);
}
