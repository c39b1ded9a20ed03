/* writes.c - a write completes when the entry at its index is applied.  If that entry has the
 * write's term, the write was applied; otherwise it never will be.  Until then its outcome is
 * unknown, and a timeout reports that (B48).  A write that was certainly not applied is retried
 * until its deadline. */
#include "clients.h"

#include "access.h"
#include "batching.h"
#include "configs.h"
#include "core.h"
#include "log_writer.h"
#include "outbox.h"
#include "peers.h"
#include "space.h"
#include "wide.h"

enum { SMALL_BATCH_BYTES = 128 * 1024 }; /* up to here, a commit's time hardly grows with size */

/* op->node_a, op->node_b: index and term, once proposed; leader and request, once forwarded. */
struct writes {
    struct op_list gathering;   /* not yet proposed */
    struct batching batching;   /* when they will be */
    bool waits_for_more;
    struct op_list wide;        /* wide writes not yet proposed (leader only) */
    raft_index wide_index;      /* the last of them that was proposed */
    uint64_t wide_since_us;     /* when it was */
    struct wide_pause wide_pause;
    struct op_list proposed;    /* by index; in this leadership or in an earlier one */
    struct op_list keeping;     /* keepalives of leases: for the leader, not for the log */
    struct op_list forwarded;   /* sent to the leader, not answered yet */
};

void writes_start(struct node *node)
{
    struct writes *w = node->writes = memory_new(sizeof *w);
    TAILQ_INIT(&w->gathering);
    TAILQ_INIT(&w->wide);
    TAILQ_INIT(&w->proposed);
    TAILQ_INIT(&w->keeping);
    TAILQ_INIT(&w->forwarded);
}

static void done(struct node *node, struct op *op, enum err err, enum outcome outcome)
{
    node->n_writes--;
    node->writes_bytes -= op->command->size;
    node->answers_bytes -= op->node_answer_bytes;
    /* Only the table of answers knows what became of the earlier copy. */
    if (op->node_resent && (op->result == NULL || err == ERR_UNAUTHENTICATED)) {
        op->result = NULL;
        err = node->stopping ? ERR_SHUTTING_DOWN : ERR_TIMEOUT;
        outcome = OUTCOME_UNKNOWN;
    }
    op->err = err;
    op->outcome = outcome;
    if (err == ERR_FORBIDDEN && op->result != NULL)
        access_explain(op, op->result->failed_op);
    node->complete(node, op);
}

/* ---- submitting */

static uint64_t in_flight(const struct node *node)
{
    return raft_last_index(node->raft) - statemachine_applied(node->sm);
}

/* Also true for revoking permissions, which must work when the storage is full. */
static bool only_deletes(const struct command *command)
{
    struct auth_edit edit;
    if (command->type == COMMAND_EDIT_AUTH && edit_decode(command->subject, &edit))
        return edit.kind != EDIT_ADD_ROLE && edit.kind != EDIT_GRANT_ROLE &&
               edit.kind != EDIT_GRANT_PERMISSION;
    for (uint32_t i = 0; i < command->n; i++)
        if (command->ops[i].type == KV_SET || command->ops[i].type == KV_ADD)
            return false;
    return command_has_ops(command) || command->type == COMMAND_DELETE_ROLE ||
           command->type == COMMAND_DELETE_TOKEN || command->type == COMMAND_TIME ||
           command->type == COMMAND_END_LEASE || command->type == COMMAND_COMPACT;
}

static enum err check(const struct node *node, const struct op *op)
{
    if (node->stopping || node->removed)
        return ERR_SHUTTING_DOWN;
    if (node_is_doubted(node))
        return ERR_STATE_DIFFERS;
    if (op->command->size > COMMAND_SIZE_MAX)
        return ERR_TOO_LARGE;
    if (node->n_writes >= PROPOSALS_MAX || node->writes_bytes >= PROPOSALS_BYTES_MAX)
        return ERR_OVERLOADED;
    return op->local_only && node->role != RAFT_LEADER ? ERR_NO_LEADER : OK;
}

void writes_submit(struct node *node, struct op *op)
{
    static struct kv_op steps[BATCH_OPS_MAX];
    struct command command;
    bool batch = false, keeps = leases_is_kept(op);
    op->result = NULL;
    op->node_resent = false;
    op->node_answer_bytes = 0;
    enum err err = check(node, op);
    if (err == OK && node->role == RAFT_LEADER && !keeps) {
        bool known = command_decode(blob_slice(op->command), steps, &command) == OK;
        batch = known && command_has_ops(&command);
        op->node_answer_bytes = batch ? wide_answer_bytes(node->sm, &command) : 0;
        node->answers_bytes += op->node_answer_bytes;
        enum space_for space =
            space_for_write(node, op->command->size + least(op->node_answer_bytes, WIDE_BYTES));
        if (space == SPACE_FOR_NONE ||
            (space == SPACE_FOR_DELETES && !(known && only_deletes(&command))))
            err = ERR_NO_SPACE;
    }
    node->n_writes++;
    node->writes_bytes += op->command->size;
    if (err != OK) {
        done(node, op, err, OUTCOME_NOT_APPLIED);
        return;
    }
    op->node_us = node_now_us(node);
    struct writes *w = node->writes;
    if (keeps) {
        TAILQ_INSERT_TAIL(&w->keeping, op, link);
    } else if (batch && write_is_wide(node->sm, &command)) {
        TAILQ_INSERT_TAIL(&w->wide, op, link);
    } else {
        TAILQ_INSERT_TAIL(&w->gathering, op, link);
        batching_arrived(&w->batching, in_flight(node));
    }
    node_wake(node);
}

/* ---- proposing */

static bool wide_is_due(const struct node *node)
{
    const struct writes *w = node->writes;
    return !TAILQ_EMPTY(&w->wide) && statemachine_applied(node->sm) >= w->wide_index &&
           (node->stopping ||
            wide_pause_is_over(&w->wide_pause, TAILQ_FIRST(&w->wide)->node_us, node_now_us(node)));
}

static uint32_t take_batch(struct op_list *from, uint32_t max, struct op_list *batch)
{
    uint32_t n = 0;
    size_t bytes = 0;
    struct op *op;
    TAILQ_INIT(batch);
    while (n < max && (op = TAILQ_FIRST(from)) != NULL &&
           (n == 0 || bytes + op->command->size <= APPEND_BYTES_MAX)) {
        TAILQ_REMOVE(from, op, link);
        TAILQ_INSERT_TAIL(batch, op, link);
        bytes += op->command->size;
        n++;
    }
    return n;
}

/* Inserts in index order.  Ops of an earlier leadership may have higher ones: their entries were
 * erased. */
static void insert_proposed(struct op_list *list, struct op *op)
{
    struct op *before = TAILQ_LAST(list, op_list);
    while (before != NULL && before->node_a > op->node_a)
        before = TAILQ_PREV(before, op_list, link);
    if (before != NULL)
        TAILQ_INSERT_AFTER(list, before, op, link);
    else
        TAILQ_INSERT_HEAD(list, op, link);
}

static void propose(struct node *node)
{
    static enum raft_kind kinds[RAFT_BATCH_MAX];
    struct writes *w = node->writes;
    struct op_list batch;
    bool wide = wide_is_due(node);
    struct op_list *from = wide ? &w->wide : &w->gathering;
    uint32_t n = take_batch(from, wide ? 1 : RAFT_BATCH_MAX, &batch);
    for (uint32_t i = 0; i < n; i++)
        kinds[i] = RAFT_DATA;
    raft_index index = raft_last_index(node->raft) + 1;
    struct raft_event event = { .type = RAFT_PROPOSE, .propose = { kinds, n } };
    if (core_step(node, &event, &(struct source){ .ops = &batch }) != RAFT_OK) {
        TAILQ_CONCAT(&batch, from, link);
        TAILQ_CONCAT(from, &batch, link);
        return;
    }
    uint64_t now_us = node_now_us(node);
    batching_proposed(&w->batching, in_flight(node), log_writer_us(node), now_us);
    if (wide) {
        w->wide_index = index;
        w->wide_since_us = now_us;
    } else {
        w->wide_pause.ordinary_us = now_us;
    }
    node->stats.proposals += n;
    node->stats.proposal_batches++;
    histogram_add(&node->stats.batch_entries, n);
    for (struct op *op; (op = op_list_pop(&batch)) != NULL;) {
        op->queue_us = now_us - op->node_us;
        op->log_us = 0;
        histogram_add(&node->stats.queue_us, op->queue_us);
        op->node_us = now_us;
        op->node_a = index++;
        op->node_b = node->term;
        insert_proposed(&w->proposed, op);
    }
}

/* A forwarded command is never sent again, unless it has an idempotency key (RULE: reads and
 * retries): if there is no answer, its outcome is unknown. */
static void forward(struct node *node, struct op *op)
{
    op->node_a = node->leader;
    op->node_b = ++node->next_request;
    struct frame frame = { .type = FRAME_FORWARD, .request = op->node_b };
    frame.forward.timeout_ms = op_time_left(op, node_now(node));
    frame.forward.term = node->term;
    if (configs_current(node)->members.level >= LEVEL_TRACE)
        frame.forward.trace = op->trace;
    frame.forward.command = blob_slice(op->command);
    TAILQ_INSERT_TAIL(&node->writes->forwarded, op, link);
    node->stats.forwarded_out++;
    peers_send(node, node->leader, LANE_BULK, false, &frame);
}

void writes_logged(struct node *node)
{
    uint64_t now_us = node_now_us(node);
    struct op *op = TAILQ_LAST(&node->writes->proposed, op_list);
    for (; op != NULL && op->log_us == 0; op = TAILQ_PREV(op, op_list, link))
        if (op->node_a <= node->durable)
            op->log_us = now_us > op->node_us ? now_us - op->node_us : 1;
}

/* This node leads: it answers keepalives itself. */
static void keep_leases(struct node *node)
{
    for (struct op *op; (op = op_list_pop(&node->writes->keeping)) != NULL;) {
        node->n_writes--;
        node->writes_bytes -= op->command->size;
        leases_keep(node, op);
    }
}

/* Group commit: while the log writes, proposals gather, and the next batch takes them all. */
static bool batch_is_due(struct node *node)
{
    struct writes *w = node->writes;
    if (node->n_log_writes > 0 || statemachine_unsaved_bytes(node->sm) >= node->config.cache_bytes)
        return false;
    if (wide_is_due(node))
        return true;
    if (TAILQ_EMPTY(&w->gathering))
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

void writes_run(struct node *node)
{
    struct writes *w = node->writes;
    w->waits_for_more = false;
    if (node->role == RAFT_LEADER) {
        keep_leases(node);
        if (batch_is_due(node))
            propose(node);
        return;
    }
    const struct peer *leader = peers_find(node, node->leader);
    if (leader == NULL || leader->silent) /* a dead leader's successor will be known soon */
        return;
    if (configs_is_leaving(node)) /* the leader ignores it; soon it knows that it is removed */
        return;
    struct op_list batch;
    TAILQ_INIT(&batch);
    TAILQ_CONCAT(&batch, &w->gathering, link);
    TAILQ_CONCAT(&batch, &w->wide, link);
    TAILQ_CONCAT(&batch, &w->keeping, link);
    for (struct op *op; (op = op_list_pop(&batch)) != NULL;) {
        if (op->local_only)
            done(node, op, ERR_NO_LEADER, OUTCOME_NOT_APPLIED);
        else
            forward(node, op);
    }
}

bool writes_are_proposed(const struct node *node)
{
    return TAILQ_EMPTY(&node->writes->gathering) && TAILQ_EMPTY(&node->writes->wide);
}

/* ---- the end of a write */

/* Retries in a later turn, so that two nodes that disagree about the leader do not bounce a write
 * back and forth. */
static void retry(struct node *node, struct op *op)
{
    if (node->stopping || node->removed || op->local_only)
        done(node, op, ERR_NO_LEADER, OUTCOME_NOT_APPLIED);
    else
        TAILQ_INSERT_TAIL(leases_is_kept(op) ? &node->writes->keeping : &node->writes->gathering,
                          op, link);
}

static void answer(struct node *node, struct op *op, const struct command_result *result)
{
    if (node_is_doubted(node)) { /* other nodes may have a different result */
        done(node, op, ERR_STATE_DIFFERS, OUTCOME_UNKNOWN);
        return;
    }
    uint64_t committed_us = node->committed_us;
    if (committed_us > op->node_us) {
        op->replicate_us = committed_us - op->node_us;
        histogram_add(&node->stats.replicate_us, op->replicate_us);
    }
    op->result = result;
    done(node, op, result->err, result->err == OK ? OUTCOME_APPLIED : OUTCOME_NOT_APPLIED);
    histogram_add(&node->stats.answer_us, node_now_us(node) - committed_us);
}

/* The entry at `index` had this term and result.  Result NULL: a snapshot took the place of all
 * entries up to there, and their results are not known here. */
static void settle(struct node *node, raft_index index, raft_term term,
                   const struct command_result *result)
{
    struct op_list *proposed = &node->writes->proposed;
    struct op *op;
    while ((op = TAILQ_FIRST(proposed)) != NULL && op->node_a <= index) {
        TAILQ_REMOVE(proposed, op, link);
        if (result == NULL)
            done(node, op, ERR_TIMEOUT, OUTCOME_UNKNOWN);
        else if (op->node_a == index && op->node_b == term)
            answer(node, op, result);
        else
            retry(node, op);
    }
}

void writes_applied(struct node *node, const struct record *record,
                    const struct command_result *result)
{
    struct writes *w = node->writes;
    settle(node, record->index, record->term, result);
    if (w->wide_index == record->index) /* with the time that writing a large answer took */
        wide_pause_begin(&w->wide_pause, result, w->wide_since_us, node->committed_us,
                         node_now_us(node));
}

void writes_jumped(struct node *node, raft_index index)
{
    settle(node, index, 0, NULL);
}

/* ---- answers of the leader */

/* Takes the op with this request off the list; NULL: it has ended meanwhile. */
static struct op *take_forwarded(struct node *node, raft_id to, uint64_t request)
{
    struct op *op;
    TAILQ_FOREACH (op, &node->writes->forwarded, link)
        if (op->node_b == request && op->node_a == to)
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
    static struct kv_result results[BATCH_OPS_MAX];
    struct command_result result;
    enum err err = frame->forward_reply.err;
    enum outcome outcome = frame->forward_reply.outcome;
    struct op *op = take_forwarded(node, from, frame->request);
    if (op == NULL)
        return;
    if (err == ERR_NO_LEADER && outcome == OUTCOME_NOT_APPLIED) {
        retry(node, op);
        return;
    }
    if (frame->forward_reply.result.size > 0) {
        if (result_decode(frame->forward_reply.result, results, &result) == OK) {
            op->result = &result;
            err = result.err;
        } else {
            err = ERR_INTERNAL;
            outcome = OUTCOME_UNKNOWN;
        }
    }
    done(node, op, err, outcome);
}

/* A write with an idempotency key is sent again to the next leader.  Its client sent it once, and
 * may acknowledge the key as soon as it has the answer.  So the first copy must not enter the log
 * after the second: a leader proposes a forwarded copy in the term that it names, or never. */
static void resend_repeatable(struct node *node)
{
    struct writes *w = node->writes;
    struct op_list *waiting[] = { &w->gathering, &w->wide };
    struct op *op, *next;
    for (size_t i = 0; i < 2; i++)
        TAILQ_FOREACH_SAFE (op, waiting[i], link, next) {
            if (!op->local_only || !command_is_repeatable(blob_slice(op->command)))
                continue;
            TAILQ_REMOVE(waiting[i], op, link);
            done(node, op, ERR_NO_LEADER, OUTCOME_NOT_APPLIED);
        }
    TAILQ_FOREACH_SAFE (op, &w->forwarded, link, next) {
        if (node->leader == 0 || op->node_a == node->leader ||
            !command_is_repeatable(blob_slice(op->command)))
            continue;
        TAILQ_REMOVE(&w->forwarded, op, link);
        TAILQ_INSERT_TAIL(&w->gathering, op, link);
        op->node_resent = true;
        node_wake(node);
    }
}

static void drop_outdated(struct node *node)
{
    struct op *op, *next;
    TAILQ_FOREACH_SAFE (op, &node->writes->gathering, link, next) {
        if (op->only_term == 0 || op->only_term == node->term)
            continue;
        TAILQ_REMOVE(&node->writes->gathering, op, link);
        done(node, op, ERR_NO_LEADER, OUTCOME_NOT_APPLIED);
    }
}

/* The old leader may still answer for a moment, but not later. */
void writes_new_leader(struct node *node)
{
    node->writes->wide_index = 0;
    drop_outdated(node);
    resend_repeatable(node);
    uint64_t soon = node_now(node) + node->config.election_min_ms;
    struct op *op;
    TAILQ_FOREACH (op, &node->writes->forwarded, link)
        if (op->node_a != node->leader && node->leader != 0)
            op->deadline_ms = least(op->deadline_ms, soon);
}

/* ---- giving up */

/* What has not been proposed or sent is certainly not applied; the outcome of the others is
 * unknown. */
static void expire(struct node *node, struct op_list *list, uint64_t now_ms, enum outcome outcome)
{
    struct op_list over;
    enum err err = ERR_TIMEOUT;
    if (node->stopping)
        err = ERR_SHUTTING_DOWN;
    else if (outcome == OUTCOME_NOT_APPLIED)
        err = node->leader == 0 ? ERR_NO_LEADER : ERR_OVERLOADED;
    op_list_expire(list, now_ms, outcome == OUTCOME_NOT_APPLIED, &over);
    for (struct op *op; (op = op_list_pop(&over)) != NULL;)
        done(node, op, err, outcome);
}

void writes_sweep(struct node *node, uint64_t now_ms)
{
    struct writes *w = node->writes;
    expire(node, &w->gathering, now_ms, OUTCOME_NOT_APPLIED);
    expire(node, &w->wide, now_ms, OUTCOME_NOT_APPLIED);
    expire(node, &w->keeping, now_ms, OUTCOME_NOT_APPLIED);
    expire(node, &w->proposed, now_ms, OUTCOME_UNKNOWN);
    expire(node, &w->forwarded, now_ms, OUTCOME_UNKNOWN);
}

void writes_refuse_all(struct node *node, enum err err)
{
    struct writes *w = node->writes;
    struct op *op;
    while ((op = op_list_pop(&w->gathering)) != NULL || (op = op_list_pop(&w->wide)) != NULL ||
           (op = op_list_pop(&w->keeping)) != NULL)
        done(node, op, err, OUTCOME_NOT_APPLIED);
}
