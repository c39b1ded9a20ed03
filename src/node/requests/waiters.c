/* waiters.c - queues the writes that wait for a condition, and decides when to submit each of them.
 *
 * Writes with the same condition form a *line*.  When the condition holds, the line submits its
 * first writes.  Each submission is an *attempt*, because the condition may be false again when the
 * write is applied.
 *
 * A line makes its attempts in *rounds*.  A round ends when all its attempts have ended.  The first
 * round has one attempt.  If the condition still holds afterwards, the next round has two attempts
 * for each one that found the condition true: 1, 2, 4, and so on.  So one new job in a queue wakes
 * only one waiter, but a thousand waiters at a barrier are released with ten commits, and a busy
 * queue gets the benefit of group commit.  A round's attempts enter the log in the order of the
 * line.
 *
 * Other modules call the callbacks in this file while they iterate over their own lists.  So the
 * callbacks submit nothing and free no line.  They leave that to waiters_run. */
#include "waiters.h"

#include "access.h"
#include "reads.h"
#include "wait_condition.h"
#include "wait_monitor.h"
#include "watches.h"
#include "writes.h"

#include <holdfast/arithmetic.h>
#include <holdfast/auth.h>
#include <holdfast/blob.h>
#include <holdfast/command.h>
#include <holdfast/command_program.h>
#include <holdfast/command_result.h>
#include <holdfast/err.h>
#include <holdfast/limits.h>
#include <holdfast/memory_limit.h>
#include <holdfast/rb_tree.h>
#include <holdfast/slice.h>
#include <holdfast/statemachine.h>
#include <holdfast/statemachine_auth.h>

#include <bsd/sys/tree.h>
#include <stdlib.h>

enum {
    /* The interval between checks of all waiting writes.  A check finds the writes that were
     * cancelled, that have lost their permissions, or that were meanwhile applied through another
     * node.  The interval grows by 1 ms for every SCANNED_PER_MS waiting writes, to limit the
     * checks' share of the processor time. */
    SCAN_MS = 200,
    SCANNED_PER_MS = 64,
    /* A waiting write counts against the limit on watches, not against the limits on writes.  So if
     * all waiters woke up and submitted their writes at once, they could overflow the write queues.
     * These constants limit the number and the total size of the writes that waiters have in
     * flight. */
    ATTEMPTS_MAX = PROPOSALS_MAX / 16,
    ATTEMPTS_BYTES_MAX = PROPOSALS_BYTES_MAX / 16,

    /* The following are estimates of processor time, in the units of node->work (about 50 ns). */
    WORK_SCAN = 16,      /* Checks one waiter, without decoding its command. */
    WORK_STEP = 256,     /* Submits or completes one request. */
    WORK_PER_OP = 32,    /* Decodes one operation, checks its permissions, and encodes its test. */
    BYTES_PER_WORK = 64, /* One unit copies this many bytes of a command. */
    COMPARED_PER_WORK = 1024, /* One unit compares this many bytes of keys. */
};

enum waiter_state {
    WAITER_ARRIVED, /* The waiter is in the list `arrived`. */
    WAITER_WAITING, /* The waiter is in a line, and in the tree `by_time`. */
    /* The waiter's command has been passed to writes_submit or reads_submit, and has not completed
     * yet.  If the waiter is in a line (a queue of waiters with the same condition), it keeps its
     * place there, in case it has to wait again. */
    WAITER_ATTEMPTING,
};

struct waiter {
    struct node *node;
    struct op *op;
    /* The submitter's original op->done and op->user, which are restored when the request ends.
     * Until then, op->done is on_attempt_done and op->user is this waiter.  That lets this file
     * retry a write that was not ready, without the submitter seeing the failure. */
    void (*done)(struct op *op);
    void *user;
    enum waiter_state state;
    struct line *line;
    TAILQ_ENTRY(waiter) link; /* Links the waiter into `arrived`, or into its line. */
    TAILQ_ENTRY(waiter) scan_link;
    RB_ENTRY(waiter) by_time;
    uint64_t sequence; /* Numbers the waiters in the order of their arrival. */
    uint64_t until_ms, since_us;
    /* If a follower has forwarded this write, this node's term when the write arrived.  Otherwise
     * 0. */
    raft_term forwarded_term;
    raft_id follower; /* The follower that has forwarded the attempt, or 0. */
    uint64_t weight;  /* The bytes that this write counts against ATTEMPTS_BYTES_MAX. */

    /* The token and the idempotency key of the command.  The key points into the command. */
    uint64_t token;
    struct slice idempotency_key;
    uint64_t auth_epoch; /* The value of waiters.auth_epoch when the permissions were checked. */
    bool has_attempted;
    /* True if an earlier attempt may have been applied without this node knowing.  The attempt was
     * forwarded to a leader that never answered, and then resent to the next leader. */
    bool may_be_applied;
};
TAILQ_HEAD(waiter_list, waiter);

struct line {
    /* This field must come first, because on_monitor_change casts a monitor to its line. */
    struct wait_monitor monitor;
    RB_ENTRY(line) by_condition;
    TAILQ_ENTRY(line) due_link;
    bool is_due;
    struct waiter_list waiters;
    uint32_t n_forwarded; /* How many of `waiters` are attempts that followers have forwarded. */
    uint32_t n_attempting;
    /* A line submits its waiting writes in rounds of growing size: 1, 2, 4, and so on.  This is how
     * many writes of the last round have ended for good, and the next round submits twice as many
     * (or one, if this is 0).  It is reset when the awaited condition is found false. */
    uint32_t n_served;
    /* The newest revision in the result of any write that this line has submitted.  The node must
     * have applied this revision before it tests the line's condition again.  For example, a
     * follower can learn that its pop has taken a job before it has applied that pop.  In its own
     * state the job would still look available, and would wake the next waiter for nothing. */
    uint64_t min_revision;
};

struct waiters {
    struct waiter_list arrived;
    RB_HEAD(line_tree, line) lines;
    TAILQ_HEAD(, line) due; /* The lines that step_line must process. */
    RB_HEAD(waiter_tree, waiter) by_time;
    struct waiter_list all; /* Linked through `scan_link`.  The first waiter is checked next. */
    uint32_t n, n_forwarded;
    uint64_t next_sequence;
    uint64_t attempts_weight;  /* The total weight of the attempts in flight. */
    uint64_t forwarded_weight; /* The total weight of the forwarded attempts, in any state. */
    uint64_t scan_ms;          /* The time at which the next check of all waiters begins. */
    uint32_t n_unscanned;      /* How many waiters the current check has still to visit. */
    /* A waiter's permissions are checked again whenever `auth_epoch` has grown.  It grows when a
     * snapshot is installed, and when statemachine_auth_version no longer returns
     * `auth_version`. */
    uint64_t auth_epoch, auth_version;
};

static int compare_lines(const struct line *a, const struct line *b)
{
    return wait_condition_compare(&a->monitor.condition, &b->monitor.condition);
}

static int compare_times(const struct waiter *a, const struct waiter *b)
{
    if (a->until_ms != b->until_ms)
        return a->until_ms < b->until_ms ? -1 : 1;
    return (a->sequence > b->sequence) - (a->sequence < b->sequence);
}

RB_GENERATE_PRIVATE(line_tree, line, by_condition, compare_lines)
RB_GENERATE_PRIVATE(waiter_tree, waiter, by_time, compare_times)

void waiters_start(struct node *node)
{
    struct waiters *all = node->waiters = memory_new(sizeof *node->waiters);
    TAILQ_INIT(&all->arrived);
    TAILQ_INIT(&all->due);
    TAILQ_INIT(&all->all);
}

uint32_t waiters_count(const struct node *node)
{
    return node->waiters->n - node->waiters->n_forwarded;
}

static bool is_forwarded(const struct waiter *waiter)
{
    return waiter->follower != 0;
}

static bool is_cancelled(const struct waiter *waiter)
{
    return atomic_load_explicit(&waiter->op->cancelled, memory_order_relaxed);
}

/* ---- joining and leaving a line */

static void make_due(struct line *line)
{
    struct node *node = line->monitor.node;
    if (line->is_due)
        return;
    line->is_due = true;
    TAILQ_INSERT_TAIL(&node->waiters->due, line, due_link);
    node_wake(node);
}

static void on_monitor_change(struct wait_monitor *monitor)
{
    make_due((struct line *)(void *)monitor);
}

/* Takes ownership of `condition`, and returns its line.  Creates the line if there is none. */
static struct line *line_of(struct node *node, struct wait_condition condition)
{
    struct line *line = memory_new(sizeof *line);
    line->monitor.node = node;
    line->monitor.condition = condition;
    line->monitor.on_change = on_monitor_change;
    TAILQ_INIT(&line->waiters);
    struct line *existing = RB_INSERT(line_tree, &node->waiters->lines, line);
    if (existing == NULL)
        return line;
    wait_monitor_fini(&line->monitor);
    free(line);
    return existing;
}

static void line_free(struct waiters *all, struct line *line)
{
    RB_REMOVE(line_tree, &all->lines, line);
    wait_monitor_fini(&line->monitor);
    free(line);
}

/* Takes the waiter out of the list or tree that belongs to its state. */
static void leave_state(struct waiter *waiter)
{
    struct waiters *all = waiter->node->waiters;
    if (waiter->state == WAITER_ARRIVED)
        TAILQ_REMOVE(&all->arrived, waiter, link);
    else if (waiter->state == WAITER_WAITING)
        RB_REMOVE(waiter_tree, &all->by_time, waiter);
}

static void set_state(struct waiter *waiter, enum waiter_state state)
{
    struct waiters *all = waiter->node->waiters;
    leave_state(waiter);
    waiter->state = state;
    if (state == WAITER_ARRIVED)
        TAILQ_INSERT_TAIL(&all->arrived, waiter, link);
    else if (state == WAITER_WAITING)
        RB_INSERT(waiter_tree, &all->by_time, waiter);
}

static void join_line(struct waiter *waiter, struct line *line)
{
    set_state(waiter, WAITER_WAITING);
    waiter->line = line;
    TAILQ_INSERT_TAIL(&line->waiters, waiter, link);
    line->n_forwarded += is_forwarded(waiter);
    make_due(line);
}

static void leave_line(struct waiter *waiter)
{
    struct line *line = waiter->line;
    if (line == NULL)
        return;
    waiter->line = NULL;
    TAILQ_REMOVE(&line->waiters, waiter, link);
    line->n_forwarded -= is_forwarded(waiter);
    make_due(line);
}

/* ---- ending a request */

/* Returns the op to its submitter, with the result that the op has now. */
static void finish(struct waiter *waiter, enum err err)
{
    struct node *node = waiter->node;
    struct waiters *all = node->waiters;
    struct op *op = waiter->op;
    if (waiter->state != WAITER_ATTEMPTING)
        op->write.waited_us = node_now_us(node) - waiter->since_us;
    leave_state(waiter);
    leave_line(waiter);
    TAILQ_REMOVE(&all->all, waiter, scan_link);
    all->n--;
    if (is_forwarded(waiter)) {
        all->n_forwarded--;
        all->forwarded_weight -= waiter->weight;
    }
    /* An earlier attempt of this write may have been applied.  A result from the state machine
     * normally settles that question, because a retry gets the stored result of the earlier
     * attempt.  ERR_UNAUTHENTICATED does not, because the state machine rejects a bad token before
     * it looks for a stored result.  So with that error, or with no result at all, the outcome is
     * unknown. */
    if (waiter->may_be_applied && (op->write.result == NULL || err == ERR_UNAUTHENTICATED)) {
        op->write.result = NULL;
        op->outcome = OUTCOME_UNKNOWN;
        err = node->modes.stopping ? ERR_SHUTTING_DOWN : ERR_TIMEOUT;
    }
    op->done = waiter->done;
    op->user = waiter->user;
    free(waiter);
    node_complete(node, op, err);
}

/* Fails a waiter that has no attempt in flight. */
static void fail(struct waiter *waiter, enum err err)
{
    node_spend(waiter->node, WORK_STEP);
    op_clear_result(waiter->op);
    waiter->op->outcome = OUTCOME_NOT_APPLIED;
    finish(waiter, err);
}

/* ---- attempts */

static uint64_t weight_of(const struct op *op)
{
    return max_u64(op->write.command->size, memory_budget(ATTEMPTS_BYTES_MAX) / ATTEMPTS_MAX);
}

static bool may_attempt(const struct waiters *all)
{
    return all->attempts_weight < memory_budget(ATTEMPTS_BYTES_MAX);
}

/* Updates `line`, a queue of writes that wait for the same condition, after one of those writes
 * (`op`) was submitted and has ended.  `lost_race` is true if the write found the condition false
 * again, usually because another request was faster. */
static void line_on_attempt_done(struct line *line, const struct op *op, bool lost_race)
{
    line->n_attempting--;
    if (op->write.result != NULL)
        line->min_revision = max_u64(line->min_revision, op->write.result->revision);
    if (lost_race)
        wait_monitor_set_not_ready(&line->monitor, op->write.result);
    else
        line->n_served++;
    make_due(line);
}

static void on_attempt_done(struct op *op)
{
    struct waiter *waiter = op->user;
    struct node *node = waiter->node;
    bool lost_race = op->err == ERR_NOT_READY && op->write.result != NULL &&
                     command_must_be_ready(blob_slice(op->write.command));
    node->waiters->attempts_weight -= waiter->weight;
    node_wake(node);
    if (waiter->line != NULL)
        line_on_attempt_done(waiter->line, op, lost_race);
    if (!lost_race || is_forwarded(waiter)) {
        finish(waiter, op->err);
        return;
    }
    node->stats.wait_attempts_lost++;
    waiter->may_be_applied = waiter->may_be_applied || op->write.resent;
    set_state(waiter, waiter->line != NULL ? WAITER_WAITING : WAITER_ARRIVED);
}

/* Submits the waiter's command.  The waiter may be freed before this function returns. */
static void attempt(struct waiter *waiter)
{
    struct node *node = waiter->node;
    struct op *op = waiter->op;
    if (is_cancelled(waiter)) {
        fail(waiter, ERR_OVERLOADED);
        return;
    }
    /* A follower forwarded this write in an earlier term.  After a change of leader, the follower
     * sends the write again, so two copies exist.  Drop this old copy: if it entered the log after
     * the new copy, the write could be applied twice (see is_outdated in writes.c). */
    if (is_forwarded(waiter) && waiter->forwarded_term != node->term) {
        fail(waiter, ERR_NO_LEADER);
        return;
    }
    node_spend(node, WORK_STEP + op->write.command->size / BYTES_PER_WORK);
    set_state(waiter, WAITER_ATTEMPTING);
    waiter->has_attempted = true;
    node->waiters->attempts_weight += waiter->weight;
    if (waiter->line != NULL)
        waiter->line->n_attempting++;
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

/* ---- the steps of a line */

static void begin_round(struct node *node, struct line *line)
{
    uint32_t size = line->n_served > 0 ? 2 * line->n_served : 1;
    struct waiter *waiter, *next;
    line->n_served = 0;
    wait_monitor_forget(&line->monitor);
    TAILQ_FOREACH_SAFE (waiter, &line->waiters, link, next) {
        /* `size` is how many more waiting writes this round may submit.  Consecutive writes that
         * one follower has forwarded count as one, because that follower has already limited the
         * size of its own round. */
        if (next == NULL || !is_forwarded(waiter) || next->follower != waiter->follower)
            size--;
        attempt(waiter);
        if (size == 0 || node->work == 0 || !may_attempt(node->waiters))
            return;
    }
}

/* Call when the condition that `line` waits for has turned out to be false.  Fails the writes in
 * `line` that followers have forwarded, because such writes wait on their follower and not here.
 * Each gets the ERR_NOT_READY result that applying it would have given, but needs no log entry. */
static void refuse_forwarded(struct node *node, struct line *line)
{
    const struct command_result result = { .err = ERR_NOT_READY,
                                           .revision = line->monitor.revision,
                                           .failed_op = line->monitor.failed_op };
    struct waiter *waiter = TAILQ_LAST(&line->waiters, waiter_list);
    /* Forwarded attempts never stay in a line for long, so they are near its end. */
    while (line->n_forwarded > 0) {
        struct waiter *previous = TAILQ_PREV(waiter, waiter_list, link);
        if (is_forwarded(waiter)) {
            node_spend(node, WORK_STEP);
            op_set_write_result(waiter->op, &result);
            waiter->op->outcome = OUTCOME_NOT_APPLIED;
            finish(waiter, ERR_NOT_READY);
        }
        waiter = previous;
    }
}

static void step_line(struct node *node, struct line *line)
{
    struct wait_monitor *monitor = &line->monitor;
    struct waiter *first = TAILQ_FIRST(&line->waiters);
    /* If the last waiting request has left this line, stop testing the condition that it waited
     * for.  The test is a read, and would otherwise keep running without counting against any
     * client's limits. */
    if (monitor->state == MONITOR_TESTING && first == NULL)
        wait_monitor_cancel_test(monitor);
    if (monitor->state == MONITOR_TESTING || line->n_attempting > 0)
        return;
    /* In MONITOR_WATCHING, this node last found the awaited condition false, and is waiting for a
     * key to change.  But a follower forwards a waiting write only after it has found the condition
     * true, and needs an answer now.  So if there is such a write, test the condition again at
     * once. */
    bool needs_test = monitor->state == MONITOR_UNKNOWN ||
                      (monitor->state == MONITOR_WATCHING && line->n_forwarded > 0);
    if (first != NULL && !needs_test && monitor->state == MONITOR_WATCHING)
        return;
    node_spend(node, WORK_STEP + monitor->condition.query->size / BYTES_PER_WORK);
    if (first == NULL) {
        line_free(node->waiters, line);
    } else if (needs_test) {
        wait_monitor_test(monitor, line->min_revision, first->op->client);
    } else if (monitor->state == MONITOR_READY) {
        begin_round(node, line);
    } else if (monitor->state == MONITOR_NOT_READY) {
        line->n_served = 0;
        refuse_forwarded(node, line);
        if (!TAILQ_EMPTY(&line->waiters))
            wait_monitor_watch(monitor);
    } else {
        fail(first, monitor->err);
    }
}

/* ---- arriving */

static struct waiter *waiter_new(struct node *node, struct op *op, uint64_t until_ms)
{
    struct waiters *all = node->waiters;
    struct waiter *waiter = memory_new(sizeof *waiter);
    *waiter = (struct waiter){ .node = node,
                               .op = op,
                               .done = op->done,
                               .user = op->user,
                               .state = WAITER_ARRIVED,
                               .sequence = all->next_sequence++,
                               .until_ms = until_ms,
                               .since_us = node_now_us(node),
                               .weight = weight_of(op) };
    op->done = on_attempt_done;
    op->user = waiter;
    TAILQ_INSERT_TAIL(&all->arrived, waiter, link);
    TAILQ_INSERT_TAIL(&all->all, waiter, scan_link);
    all->n++;
    node_wake(node);
    return waiter;
}

void waiters_submit(struct node *node, struct op *op)
{
    if (waiters_count(node) + watches_count(node) >= WATCHES_MAX)
        node_complete(node, op, ERR_OVERLOADED);
    else
        waiter_new(node, op, op->write.wait_until_ms);
}

void waiters_submit_forwarded(struct node *node, raft_id follower, struct op *op)
{
    struct waiters *all = node->waiters;
    /* A write that a follower forwards normally queues here, so that the leader can reject it
     * without a log entry if its condition no longer holds.  That is only an optimization.  If the
     * queued writes already use too much memory, submit this one as an ordinary write, to which the
     * usual limits apply. */
    if (all->forwarded_weight >= memory_budget(ATTEMPTS_BYTES_MAX)) {
        writes_submit(node, op);
        return;
    }
    struct waiter *waiter = waiter_new(node, op, op->deadline_ms);
    waiter->forwarded_term = node->term;
    waiter->follower = follower;
    all->n_forwarded++;
    all->forwarded_weight += waiter->weight;
}

/* Decodes the waiter's command.  Returns false if the command is invalid, or has more operations
 * than a waiting command may have. */
static bool decode(struct waiter *waiter, struct command *command)
{
    static struct kv_op ops[PROGRAM_OPS_MAX];
    struct slice bytes = blob_slice(waiter->op->write.command);
    bool is_valid = command_decode(bytes, ops, command) == OK;
    uint64_t n_ops = is_valid ? command->n : 0;
    node_spend(waiter->node, WORK_STEP + n_ops * WORK_PER_OP + bytes.size / BYTES_PER_WORK);
    return is_valid && n_ops <= WAITING_OPS_MAX + 1;
}

static bool has_stored_result(const struct waiter *waiter)
{
    return statemachine_has_result(waiter->node->sm, waiter->token, waiter->idempotency_key);
}

/* Adds a waiting write to its line, the queue of the writes that wait for the same condition.
 *
 * A write that is invalid, is forbidden or already has a stored result has no reason to wait.  It
 * is submitted at once instead, so that the client gets the same answer as without ?wait=.  If that
 * attempt only finds that the condition does not hold (ERR_NOT_READY), the write comes here a
 * second time, and then joins its line. */
static void admit(struct node *node, struct waiter *waiter)
{
    struct command command;
    if (!decode(waiter, &command)) {
        attempt(waiter);
        return;
    }
    waiter->token = command.as;
    waiter->idempotency_key = command.idempotency.key;
    waiter->auth_epoch = node->waiters->auth_epoch;
    if (!waiter->has_attempted &&
        (!statemachine_permits(node->sm, &command) || has_stored_result(waiter))) {
        attempt(waiter);
        return;
    }
    /* wait_condition_of compares each pop with all operations before the pop. */
    struct slice bytes = blob_slice(waiter->op->write.command);
    uint64_t work_per_pop = command.n + bytes.size / COMPARED_PER_WORK;
    if (program_awaited_type(command.ops, command.n) == KV_POP)
        node_spend(node, command.n * work_per_pop);
    join_line(waiter, line_of(node, wait_condition_of(&command, bytes)));
}

/* ---- the end of the wait, and the periodic check */

/* The wait has timed out.  Submits the command without its flag `must_be_ready`, so that it runs
 * even if the awaited condition is still false.  A transaction then takes its "else" branch, and a
 * pop may find nothing.  A waiter that a follower has forwarded fails instead. */
static void time_out(struct node *node, struct waiter *waiter)
{
    struct write_op *write = &waiter->op->write;
    if (is_forwarded(waiter)) {
        fail(waiter, ERR_OVERLOADED);
        return;
    }
    struct blob *flagged = write->command;
    write->command = command_encode_must_be_ready(blob_slice(flagged), false);
    waiter->idempotency_key = slice_of(NULL, 0);
    blob_unref(flagged);
    node->stats.waits_timed_out++;
    leave_line(waiter);
    attempt(waiter);
}

static bool has_lost_permission(struct node *node, struct waiter *waiter)
{
    struct command command;
    if (waiter->auth_epoch == node->waiters->auth_epoch)
        return false;
    waiter->auth_epoch = node->waiters->auth_epoch;
    return !decode(waiter, &command) || !statemachine_permits(node->sm, &command);
}

static void check_waiter(struct node *node, struct waiter *waiter)
{
    struct op *op = waiter->op;
    if (waiter->state != WAITER_WAITING || is_forwarded(waiter))
        return;
    /* Check a root token again on every call.  has_lost_permission would not notice that a root
     * token has become invalid: it reacts only to changes of the replicated state, and the root
     * token is not stored there. */
    enum err err = op->credential.kind == CREDENTIAL_ROOT ? access_check(node, op) : OK;
    /* At shutdown, most waiting writes fail because the watch on their keys fails.  A write whose
     * condition is still being tested by a slow read has no such watch, so fail it here. */
    if (node->modes.stopping)
        err = ERR_SHUTTING_DOWN;
    if (err != OK || is_cancelled(waiter)) {
        fail(waiter, err != OK ? err : ERR_OVERLOADED);
    } else if (may_attempt(node->waiters) &&
               (has_stored_result(waiter) || has_lost_permission(node, waiter))) {
        /* The request need not wait any longer, because its answer is already decided.  Either the
         * client has lost its permission, or the client also sent the request to another node, and
         * the result is now stored under the idempotency key.  Attempting the write gets the client
         * that refusal or that result. */
        leave_line(waiter);
        attempt(waiter);
    }
}

static void scan(struct node *node)
{
    struct waiters *all = node->waiters;
    if (all->n_unscanned == 0 && node->now_ms >= all->scan_ms) {
        all->n_unscanned = all->n;
        all->scan_ms = node->now_ms + SCAN_MS + all->n / SCANNED_PER_MS;
    }
    for (; all->n_unscanned > 0 && node_spend(node, WORK_SCAN); all->n_unscanned--) {
        struct waiter *waiter = TAILQ_FIRST(&all->all);
        if (waiter == NULL)
            continue;
        TAILQ_REMOVE(&all->all, waiter, scan_link);
        TAILQ_INSERT_TAIL(&all->all, waiter, scan_link);
        check_waiter(node, waiter);
    }
}

/* ---- the task */

static struct waiter *first_timed_out(struct node *node)
{
    struct waiter *waiter = RB_MIN(waiter_tree, &node->waiters->by_time);
    return waiter != NULL && waiter->until_ms <= node->now_ms ? waiter : NULL;
}

/* Handles at most one newly arrived waiter, one waiter that has timed out, and one line of waiters
 * that needs attention.  Taking only one of each keeps any of the three from starving the others.
 * Returns false if there was nothing to do. */
static bool take_steps(struct node *node)
{
    struct waiters *all = node->waiters;
    struct waiter *arrived = TAILQ_FIRST(&all->arrived);
    if (arrived != NULL)
        admit(node, arrived);
    struct waiter *timed_out = first_timed_out(node);
    if (timed_out != NULL)
        time_out(node, timed_out);
    struct line *line = TAILQ_FIRST(&all->due);
    if (line != NULL) {
        TAILQ_REMOVE(&all->due, line, due_link);
        line->is_due = false;
        step_line(node, line);
    }
    return arrived != NULL || timed_out != NULL || line != NULL;
}

void waiters_run(struct node *node)
{
    struct waiters *all = node->waiters;
    if (all->n == 0 && TAILQ_EMPTY(&all->due))
        return;
    if (all->auth_version != statemachine_auth_version(node->sm)) {
        all->auth_version = statemachine_auth_version(node->sm);
        all->auth_epoch++;
    }
    /* Hold back half of the processor time while scan() checks all waiters.  Otherwise a long scan
     * could leave no time for the loop below, which serves them. */
    uint64_t half = node->work / 2;
    node->work -= half;
    scan(node);
    node->work += half;
    while (may_attempt(all) && node_spend(node, 1) && take_steps(node))
        continue;
}

void waiters_on_snapshot(struct node *node)
{
    node->waiters->auth_epoch++;
}

uint64_t waiters_deadline(const struct node *node)
{
    struct waiters *all = node->waiters;
    if (all->n == 0)
        return UINT64_MAX;
    /* If too many attempts are in flight, the end of one of them wakes the node. */
    const struct waiter *first = may_attempt(all) ? RB_MIN(waiter_tree, &all->by_time) : NULL;
    return min_u64(all->scan_ms, first != NULL ? first->until_ms : UINT64_MAX);
}

void waiters_fini(struct node *node)
{
    struct waiters *all = node->waiters;
    while (!TAILQ_EMPTY(&all->all))
        fail(TAILQ_FIRST(&all->all), ERR_SHUTTING_DOWN);
    while (!RB_EMPTY(&all->lines))
        line_free(all, RB_ROOT(&all->lines));
}
