/* reads.c - makes each client read wait until this node's state is recent enough, and then has
 * queries.c perform it.
 *
 * A linearizable read needs a read index, which covers everything committed before the read arrived
 * (ReadIndex, thesis 6.4).  The leader gets the index from its Raft core, and a follower gets it
 * from the leader.  All reads of one iteration of the event loop share one request for a read
 * index, called a *round*.  A follower's request needs no round at the leader if the request itself
 * confirms the leadership.
 *
 * A read passes through these lists of `struct reads` in order, and skips those that it does not
 * need:
 *
 *   asking     waits for the next round to begin
 *   rounds     waits for the read index
 *   applying   waits until the read index is applied, or until an overdue key is deleted
 *   behind     waits for a revision that the client has asked for, a compaction or the clock
 *   cold       waits for pages from the disk
 *   large      is too large to serve at once, and is served in several steps */
#include <node/requests/reads/reads.h>

#include <auth/auth.h>
#include <base/arithmetic.h>
#include <base/limits.h>
#include <node/apply/apply_log.h>
#include <node/fair_queue.h>
#include <node/health/serving.h>
#include <node/obstacle.h>
#include <node/op_list.h>
#include <node/replication/raft_core.h>
#include <node/requests/access.h>
#include <node/requests/reads/queries.h>
#include <node/requests/writes/writes.h>
#include <node/shared/modes.h>
#include <node/shared/peers.h>
#include <node/shared/timeouts.h>
#include <peer/peer.h>
#include <statemachine/statemachine.h>
#include <statemachine/statemachine_auth.h>
#include <statemachine/statemachine_compaction.h>
#include <statemachine/statemachine_leases.h>
#include <statemachine/statemachine_reads.h>

enum {
    /* At most this many requests for a read index are in flight. Reads that arrive meanwhile share
     * the next request. */
    ROUNDS_MAX = 2,
    /* If a follower's request for a read index was refused or did not reach the leader, the
     * follower waits this long before it asks again. */
    RETRY_MS = 20,
    /* An unfinished read keeps its partial result in memory.  A result above this size counts as
     * large, and its read gets priority so that the memory is freed soon. */
    RESULT_BYTES_MAX = 64 * 1024,
    /* Bounds the memory for partial results.  If this many queued reads already have a result above
     * RESULT_BYTES_MAX, the next read to exceed that size stops taking turns with the others.  It
     * goes ahead of all queued reads until it is complete. */
    LARGE_RESULTS_MAX = 4,
    /* A large read runs in slices.  This is the estimated overhead of one slice, in units of work.
     * It is subtracted from `node->work`. */
    WORK_TURN_OVERHEAD = 2048,
    /* While more than REVISION_WAITS_MAX reads wait for a future revision, a periodic check fails
     * the oldest ones with ERR_OVERLOADED.  One check fails at most this many. */
    EVICTIONS_PER_TICK = 16,
};

/* One round.  All reads in `ops` share the answer. */
struct round {
    uint64_t tag;
    uint64_t begun_ms;
    raft_id asked; /* The leader that was asked, or 0 if this node has asked its own Raft core. */
    bool active;
    struct op_list ops;
};

struct reads {
    /* These reads need a read index, and wait until this node next asks for one. */
    struct op_list asking;
    struct round rounds[ROUNDS_MAX];
    struct op_list applying; /* These reads have their read index, and wait until it is applied. */
    /* These reads wait for one or more of the following:
     *   - This node reaches the revision op->read.min_revision.
     *   - The removal of compacted history from disk reaches op->read.min_swept_revision.
     *   - The cluster's clock fits the state. */
    struct op_list behind;
    /* These reads wait for disk pages that are being fetched in the background.  They are listed in
     * the order in which their pages will arrive. */
    struct op_list cold;
    uint32_t n_behind;
    /* The number of requests in the stage READ_AUTH_RECHECK, whichever list they are in. */
    uint32_t n_rechecks;
    /* The reads that are too large to serve at once.  They are served round-robin, in slices of
     * limited processor time. */
    struct fair_queue large;
    /* The number of reads in `large` whose results so far exceed RESULT_BYTES_MAX. */
    uint32_t n_large_results;
    uint64_t ask_ms; /* A follower does not ask the leader for a read index before this time. */

    /* This node has applied every write that was committed before the time `node->fresh_ms`.  These
     * two fields hold a pending update of that time: once the entry at index `pending_fresh_index`
     * is applied, `node->fresh_ms` advances to `pending_fresh_ms`.  If no update is pending,
     * `pending_fresh_ms` is 0. */
    uint64_t pending_fresh_ms;
    raft_index pending_fresh_index;
};

void reads_start(struct node *node)
{
    struct reads *r = node->reads = node_alloc(node, sizeof *r);
    node->catch_up_index = UINT64_MAX;
    TAILQ_INIT(&r->asking);
    TAILQ_INIT(&r->applying);
    TAILQ_INIT(&r->behind);
    TAILQ_INIT(&r->cold);
    fair_queue_init(&r->large);
    for (int i = 0; i < ROUNDS_MAX; i++)
        TAILQ_INIT(&r->rounds[i].ops);
}

/* Adds the time from now on to `field` of op->read.timing, or to none if `field` is NULL. */
static void count_time_as(struct node *node, struct op *op, uint64_t *field)
{
    if (field == op->read.timed)
        return;
    uint64_t now_us = node_now_us(node);
    if (op->read.timed != NULL)
        *op->read.timed += saturating_sub(now_us, op->read.timed_us);
    op->read.timed = field;
    op->read.timed_us = now_us;
}

/* Puts a read into a list in which it waits for a more recent state. */
static void wait_to_catch_up(struct node *node, struct op *op, struct op_list *list)
{
    count_time_as(node, op, &op->read.timing.catch_up_us);
    TAILQ_INSERT_TAIL(list, op, link);
}

static void leave(struct node *node, struct op *op)
{
    count_time_as(node, op, NULL);
    node->n_reads--;
    if (op->read.stage != READ_AUTH_RECHECK)
        return;
    node->reads->n_rechecks--;
    op->deadline_ms = op->read.saved_deadline_ms;
}

/* Records in `op` why its recheck could not catch up, and returns the error for the client. */
static enum err give_up_recheck(struct node *node, struct op *op, enum err err)
{
    struct obstacles obstacles;
    enum credential_kind kind = op->credential.kind;
    serving_obstacles(node, &obstacles);
    const struct obstacle *fault = obstacles_first_fault(&obstacles);
    op_set_why(op,
               fault != NULL ? fault->why : "this node could not catch up with the leader in time");
    op->is_unverified =
        (kind == CREDENTIAL_TOKEN || kind == CREDENTIAL_CERTIFICATE) && op->identity[0] == '\0';
    /* A recheck has a short deadline of its own, which the client cannot extend.  So send the
     * client to another node. */
    return err == ERR_TIMEOUT ? ERR_SHUTTING_DOWN : err;
}

static void done(struct node *node, struct op *op, enum err err, uint64_t staleness_ms)
{
    if (op->read.stage == READ_AUTH_RECHECK &&
        (err == ERR_TIMEOUT || err == ERR_NO_LEADER || err == ERR_SHUTTING_DOWN))
        err = give_up_recheck(node, op, err);
    leave(node, op);
    op->read.staleness_ms = staleness_ms;
    node_complete(node, op, err);
    node_damaged(node, err);
}

/* ---- tracking how stale the applied state may be */

/* Advances `node->fresh_ms` to the argument `fresh_ms`.  If the entry `commit` is not applied yet,
 * the update is postponed until it is.  Every write committed before `fresh_ms` must have a log
 * index of at most `commit`. */
static void note_fresh(struct node *node, uint64_t fresh_ms, raft_index commit)
{
    if (fresh_ms <= node->fresh_ms)
        return;
    if (commit <= statemachine_applied(node->sm)) {
        node->fresh_ms = fresh_ms;
        node->reads->pending_fresh_ms = 0;
    } else if (node->reads->pending_fresh_ms == 0) {
        node->reads->pending_fresh_ms = fresh_ms;
        node->reads->pending_fresh_index = commit;
    }
}

void reads_update_freshness(struct node *node)
{
    raft_index commit;
    uint64_t fresh_ms = raft_freshness(node->raft, node_now(node), &commit);
    note_fresh(node, fresh_ms, commit);
}

static uint64_t staleness_of(struct node *node)
{
    reads_update_freshness(node);
    if (node->fresh_ms == 0)
        /* No leader has confirmed this node's state since the node started, so the state may be
         * arbitrarily old. */
        return UINT64_MAX;
    return saturating_sub(node_now(node), node->fresh_ms);
}

/* ---- serving */

static bool is_behind(const struct node *node, const struct op *op)
{
    return op->read.min_revision > statemachine_revision(node->sm) ||
           op->read.min_swept_revision > statemachine_durable_swept(node->sm) ||
           query_waits_for_clock(node, op);
}

static void stop_revision_wait(struct node *node, struct op *op)
{
    TAILQ_REMOVE(&node->reads->behind, op, link);
    node->reads->n_behind--;
}

/* Returns the last log index whose effects the read `op` can see. */
static raft_index visible_index(const struct node *node, const struct op *op)
{
    bool reads_leases =
        op->type == OP_LEASE_GET || op->type == OP_LEASE_LIST || op_is_confirming_keepalive(op);
    bool is_for_backup_or_digest = op->type == OP_ENTRIES || (op->need.areas & AREA_BACKUP) != 0;
    if (reads_leases || op->type == OP_QUOTA_LIST || op->type == OP_HISTORY ||
        is_for_backup_or_digest)
        return statemachine_applied(node->sm);
    /* All other kinds of read see a large delete as complete while it is still being applied in
     * steps.  So while such an entry is being applied, this index can be the applied index + 1. */
    return statemachine_readable_index(node->sm);
}

static bool is_midway_through_delete(const struct node *node)
{
    return statemachine_readable_index(node->sm) > statemachine_applied(node->sm);
}

/* A large log entry is applied in steps, and reads may run between the steps.  Returns true if the
 * read `op` must wait until the current entry is fully applied. */
static bool waits_for_unfinished_entry(const struct node *node, const struct op *op)
{
    /* A large delete hides all of its keys from gets and lists at once, and then deletes the keys
     * in steps.  If OP_HISTORY ran between the steps, it would report only some of the deletions,
     * and so contradict the gets and lists. */
    if (op->type == OP_HISTORY)
        return is_midway_through_delete(node);
    /* Leases have no older versions to read from, so the read would see a half-applied entry. */
    return op->type == OP_LEASE_GET && statemachine_is_applying(node->sm);
}

static bool has_large_result(const struct op *op)
{
    return query_bytes(op) > RESULT_BYTES_MAX;
}

/* Queues a read that needs more processor time.  Clients are served round-robin, and so are the
 * reads of each client. */
static void queue_large(struct node *node, struct op *op)
{
    struct reads *r = node->reads;
    enum fair_place place = FAIR_LAST;
    if (fair_queue_is_empty(&r->large) && op->read.stage != READ_LARGE)
        node_wake(node);
    /* If all reads advanced evenly, many would hold large partial results at once.  So a read whose
     * result is already large jumps the queue, to finish and free its memory sooner. */
    if (has_large_result(op)) {
        r->n_large_results++;
        place = r->n_large_results > LARGE_RESULTS_MAX ? FAIR_NEXT : FAIR_SECOND;
    }
    op->team = statemachine_team(node->sm, op->credential.id);
    count_time_as(node, op, &op->read.timing.turn_us);
    fair_queue_add(&r->large, op, place);
}

/* Makes a read begin again, with a new view.  While a key is overdue, the read first waits for the
 * next entry, which may be the one that deletes the key. */
static void begin_again(struct node *node, struct op *op)
{
    op_clear_result(op);
    op->read.view.revision = 0;
    if (!query_has_overdue_keys(node, op)) {
        queue_large(node, op);
        return;
    }
    op->read.stage = READ_STATE;
    op->read.index = visible_index(node, op) + 1;
    wait_to_catch_up(node, op, &node->reads->applying);
}

/* Returns true if a stale read may have failed with `err` only because this node lags.  The client
 * may have got the revision, or a permission that its transaction needs, from another node. */
static bool may_be_refused_for_lag(const struct node *node, const struct op *op, enum err err)
{
    if (op->read.consistency != CONSISTENCY_STALE)
        return false;
    return err == ERR_FORBIDDEN ? node->leader != 0
                                : err == ERR_OUT_OF_RANGE && node_can_catch_up(node);
}

static void repeat_as_linearizable(struct node *node, struct op *op)
{
    op_clear_result(op);
    op->read.stage = READ_STATE;
    op->read.consistency = CONSISTENCY_LINEARIZABLE;
    wait_to_catch_up(node, op, &node->reads->asking);
    node_wake(node);
}

static void wait_for_pages(struct node *node, struct op *op)
{
    count_time_as(node, op, &op->read.timing.disk_us);
    TAILQ_INSERT_TAIL(&node->reads->cold, op, link);
}

static void serve(struct node *node, struct op *op)
{
    enum err refusal = serving_refusal(node, GATE_IN_FLIGHT);
    if (refusal != OK) {
        done(node, op, refusal, 0);
        return;
    }
    if (op->read.stage == READ_BARRIER || op->read.stage == READ_AUTH_RECHECK) {
        leave(node, op);
        node->on_barrier_passed(node, op);
        return;
    }
    if (is_behind(node, op)) {
        if (op->read.min_swept_revision > 0)
            apply_demand_flush(node, 0, op->read.min_swept_revision);
        wait_to_catch_up(node, op, &node->reads->behind);
        node->reads->n_behind++;
        return;
    }
    enum err err = access_check(node, op);
    if (err != OK) {
        done(node, op, err, 0);
        return;
    }
    if (waits_for_unfinished_entry(node, op)) {
        op->read.stage = READ_STATE;
        op->read.index = statemachine_applied(node->sm) + 1;
        wait_to_catch_up(node, op, &node->reads->applying);
        return;
    }
    uint64_t staleness = 0;
    if (op->read.consistency == CONSISTENCY_STALE) {
        staleness = staleness_of(node);
        if (staleness > op->read.max_stale_ms) {
            done(node, op, ERR_TOO_STALE, staleness);
            return;
        }
    }
    uint64_t work_before = node->work;
    count_time_as(node, op, op->read.stage == READ_LARGE ? &op->read.timing.scan_us : NULL);
    bool has_ended = query_state(node, op, op->read.stage == READ_LARGE ? &node->work : NULL, &err);
    op->work += saturating_sub(work_before, node->work);
    if (has_ended && query_must_begin_again(op, err))
        begin_again(node, op);
    else if (has_ended && may_be_refused_for_lag(node, op, err))
        repeat_as_linearizable(node, op);
    else if (has_ended)
        done(node, op, err, staleness);
    else if (op->read.awaited_pages != 0)
        wait_for_pages(node, op);
    else
        queue_large(node, op);
}

void reads_on_pages(struct node *node)
{
    struct op_list *cold = &node->reads->cold;
    struct op *op;
    while ((op = TAILQ_FIRST(cold)) != NULL &&
           op->read.awaited_pages <= node->state->pages_fetched) {
        TAILQ_REMOVE(cold, op, link);
        op->read.awaited_pages = 0;
        serve(node, op);
    }
}

void reads_run_large(struct node *node)
{
    struct reads *r = node->reads;
    while (node->work > 0 && !fair_queue_is_empty(&r->large)) {
        struct op *op = fair_queue_pop(&r->large);
        if (has_large_result(op))
            r->n_large_results--;
        op->read.stage = READ_LARGE;
        if (node_now(node) >= op->deadline_ms)
            done(node, op, ERR_TIMEOUT, 0);
        else if (atomic_load_explicit(&op->cancelled, memory_order_relaxed))
            done(node, op, ERR_OVERLOADED, 0);
        else
            serve(node, op);
        node_spend(node, WORK_TURN_OVERHEAD);
    }
}

static void set_read_index(struct node *node, struct op *op, raft_index index)
{
    /* A keepalive looks at a slow entry itself, instead of waiting for it (slow_entry.h). */
    raft_index slow = writes_slow_entry(node);
    if (op_is_confirming_keepalive(op) && slow != 0)
        index = min_u64(index, slow - 1);
    else if (writes_end_with_slow_entry(node, index))
        index = slow;
    op->read.index = index;
    if (op->read.stage == READ_INDEX_ONLY || index <= visible_index(node, op))
        serve(node, op);
    else
        wait_to_catch_up(node, op, &node->reads->applying);
}

static void get_read_index(struct node *node, struct op *op)
{
    raft_index index = raft_read_index_for(node->raft, op->read.question);
    if (index != 0) {
        set_read_index(node, op, index);
    } else {
        wait_to_catch_up(node, op, &node->reads->asking);
        node_wake(node);
    }
}

void reads_submit(struct node *node, struct op *op)
{
    node->n_reads++;
    node->stats.reads++;
    op->read.stage = READ_STATE;
    op->read.view.revision = 0;
    op->read.lease_clock_ms = 0;
    op->read.searches_overdue = op->type == OP_LIST && op->list.query.count_only;
    op->read.due = (struct due_cursor){ 0 };
    op->read.awaited_pages = 0;
    op->read.page_waits = 0;
    /* A read can ask for the state in the middle of a transaction.  For example, revision 7 with a
     * `sub` of 2 means revision 7 plus the first two changes of revision 8.  That read must wait
     * until revision 8 is applied. */
    uint64_t last_revision = op->read.sub > 0 ? op->read.revision + 1 : op->read.revision;
    op->read.min_revision = max_u64(op->read.min_revision, last_revision);
    enum err refusal = serving_refusal(node, op->read.resumed ? GATE_CLEANUP : GATE_DATA);
    if (refusal != OK)
        done(node, op, refusal, 0);
    else if (node->n_reads > READS_MAX)
        done(node, op, ERR_OVERLOADED, 0);
    else if (op->read.consistency == CONSISTENCY_STALE || op->read.resumed)
        serve(node, op);
    else if (op->read.consistency == CONSISTENCY_LEASE && node_now(node) < raft_lease(node->raft) &&
             statemachine_applied(node->sm) >= node->commit)
        serve(node, op);
    else
        get_read_index(node, op);
}

static void submit_for_admission(struct node *node, struct op *op, bool is_over_limit)
{
    node->n_reads++;
    enum err refusal = serving_refusal(node, GATE_DATA);
    if (refusal != OK)
        done(node, op, refusal, 0);
    else if (is_over_limit || node->n_reads > READS_MAX)
        done(node, op, ERR_OVERLOADED, 0);
    else
        get_read_index(node, op);
}

void reads_submit_barrier(struct node *node, struct op *op)
{
    op->read.stage = READ_BARRIER;
    submit_for_admission(node, op, false);
}

void reads_await_next_entry(struct node *node, struct op *op)
{
    node->n_reads++;
    op->read.stage = READ_BARRIER;
    op->read.index = visible_index(node, op) + 1;
    wait_to_catch_up(node, op, &node->reads->applying);
}

void reads_submit_auth_recheck(struct node *node, struct op *op)
{
    uint64_t until = node_now(node) + node_reply_timeout_ms(node);
    op->read.stage = READ_AUTH_RECHECK;
    op->read.saved_deadline_ms = op->deadline_ms;
    op->deadline_ms = min_u64(op->deadline_ms, until);
    node->reads->n_rechecks++;
    submit_for_admission(node, op, node->reads->n_rechecks > AUTH_RECHECKS_MAX);
}

void reads_submit_index_only(struct node *node, struct op *op)
{
    node->n_reads++;
    op->read.stage = READ_INDEX_ONLY;
    if (node->n_reads > READS_MAX || serving_refusal(node, GATE_DATA) != OK)
        done(node, op, ERR_OVERLOADED, 0);
    else
        get_read_index(node, op);
}

/* ---- rounds */

static struct round *free_round(struct node *node)
{
    for (int i = 0; i < ROUNDS_MAX; i++)
        if (!node->reads->rounds[i].active)
            return &node->reads->rounds[i];
    return NULL;
}

static void requeue_round(struct node *node, struct round *round)
{
    round->active = false;
    /* Put the reads that were waiting for this round's read index back into `asking`.  They go to
     * the front, because they are older than the reads already there.  TAILQ cannot prepend a list,
     * so concatenate twice. */
    TAILQ_CONCAT(&round->ops, &node->reads->asking, link);
    TAILQ_CONCAT(&node->reads->asking, &round->ops, link);
}

/* Call when the node that was asked for a read index is unreachable, or does not lead. The retry is
 * delayed, because a refused connection would otherwise cause a busy loop. */
static void retry_later(struct node *node, struct round *round)
{
    requeue_round(node, round);
    node->reads->ask_ms = node_now(node) + RETRY_MS;
}

/* Whether a read index should be requested. A node that has just started needs one even without any
 * client reads, to learn up to which index it must catch up. */
static bool wants_round(const struct node *node)
{
    const struct reads *r = node->reads;
    return !TAILQ_EMPTY(&r->asking) || (node->catch_up_index == UINT64_MAX && !r->rounds[0].active);
}

void reads_run(struct node *node)
{
    bool leader = node->role == RAFT_LEADER;
    bool may_ask = node->leader != 0 && node->leader != node->config.identity.id;
    if (!wants_round(node) || (!leader && (!may_ask || node_now(node) < node->reads->ask_ms)))
        return;
    struct round *round = free_round(node);
    if (round == NULL)
        return;

    uint64_t now = node_now(node);
    round->active = true;
    round->tag = ++node->next_request;
    round->begun_ms = now;
    round->asked = leader ? 0 : node->leader;
    TAILQ_CONCAT(&round->ops, &node->reads->asking, link);
    node->stats.read_rounds++;
    if (!leader) {
        struct frame frame = { .type = FRAME_READ_INDEX, .request = round->tag };
        frame.read_index.term = node->term;
        peers_send(node, round->asked, LANE_CONTROL, &frame);
        return;
    }
    struct raft_event event = { .type = RAFT_READ, .read.tag = round->tag };
    if (core_handle(node, &event, NULL) != RAFT_OK)
        requeue_round(node, round); /* The next event loop iteration retries the reads. */
}

void reads_on_index(struct node *node, uint64_t tag, bool ok, raft_index index)
{
    struct round *round = NULL;
    for (int i = 0; i < ROUNDS_MAX; i++)
        if (node->reads->rounds[i].active && node->reads->rounds[i].tag == tag)
            round = &node->reads->rounds[i];
    if (round == NULL)
        /* This is a late answer to an abandoned request for a read index.  The reads that waited
         * for it were retried under a new tag, and must not use this outdated index (pitfall B40
         * in tests/raft/pitfalls.md). */
        return;
    if (!ok) {
        retry_later(node, round);
        return;
    }
    node->catch_up_index = min_u64(node->catch_up_index, index);
    note_fresh(node, round->begun_ms, index);
    round->active = false;
    struct op_list ready = TAILQ_HEAD_INITIALIZER(ready);
    TAILQ_CONCAT(&ready, &round->ops, link);
    statemachine_begin_batch(node->sm);
    for (struct op *op; (op = op_list_pop(&ready)) != NULL;)
        set_read_index(node, op, index);
    statemachine_end_batch(node->sm);
    if (!TAILQ_EMPTY(&node->reads->asking))
        node_wake(node);
}

void reads_on_reply(struct node *node, raft_id from, const struct frame *frame)
{
    /* The sender need not be checked, because each request number is sent to only one node. */
    (void)from;
    reads_on_index(node, frame->request, frame->read_index_reply.ok, frame->read_index_reply.index);
}

static void serve_caught_up(struct node *node)
{
    struct op *op, *next;
    TAILQ_FOREACH_SAFE (op, &node->reads->behind, link, next) {
        if (is_behind(node, op))
            continue;
        stop_revision_wait(node, op);
        serve(node, op);
    }
}

void reads_applied(struct node *node)
{
    raft_index applied = statemachine_applied(node->sm);
    if (node->reads->pending_fresh_ms != 0 && applied >= node->reads->pending_fresh_index) {
        node->fresh_ms = node->reads->pending_fresh_ms;
        node->reads->pending_fresh_ms = 0;
    }
    struct op *op, *next;
    TAILQ_FOREACH_SAFE (op, &node->reads->applying, link, next) {
        if (op->read.index > visible_index(node, op))
            continue;
        TAILQ_REMOVE(&node->reads->applying, op, link);
        serve(node, op);
    }
    serve_caught_up(node);
}

void reads_new_leader(struct node *node)
{
    node->reads->ask_ms = 0;
    for (int i = 0; i < ROUNDS_MAX; i++) {
        struct round *round = &node->reads->rounds[i];
        if (round->active && round->asked != 0 && round->asked != node->leader)
            requeue_round(node, round);
    }
    node_wake(node);
}

void reads_peer_lost(struct node *node, raft_id peer)
{
    for (int i = 0; i < ROUNDS_MAX; i++)
        if (node->reads->rounds[i].active && node->reads->rounds[i].asked == peer)
            retry_later(node, &node->reads->rounds[i]);
}

/* ---- timeouts */

static void expire(struct node *node, struct op_list *list, uint64_t now_ms, enum err err)
{
    struct op_list over;
    op_list_expire(list, now_ms, true, &over);
    for (struct op *op; (op = op_list_pop(&over)) != NULL;) {
        bool cancelled = atomic_load_explicit(&op->cancelled, memory_order_relaxed);
        if (list == &node->reads->behind)
            node->reads->n_behind--;
        done(node, op, cancelled && !node->modes.stopping ? ERR_OVERLOADED : err, 0);
    }
}

static void expire_large(struct node *node, uint64_t now_ms, enum err err)
{
    struct op_list over;
    struct op *op;
    fair_queue_expire(&node->reads->large, now_ms, &over);
    TAILQ_FOREACH (op, &over, link)
        if (has_large_result(op))
            node->reads->n_large_results--;
    expire(node, &over, now_ms, err);
}

/* If too many reads are waiting for a future revision, fails those that have waited longest.  The
 * newer reads are kept because they will usually get their revision soon.
 *
 * A refused client may retry at once, so failing many reads together could bring them all straight
 * back.  Each call therefore fails at most EVICTIONS_PER_TICK reads. */
static void evict_oldest_waiters(struct node *node)
{
    for (int n = 0; n < EVICTIONS_PER_TICK && node->reads->n_behind > REVISION_WAITS_MAX; n++) {
        struct op *op = TAILQ_FIRST(&node->reads->behind);
        stop_revision_wait(node, op);
        done(node, op, ERR_OVERLOADED, 0);
    }
}

/* Call when the leader is lost. Reads in `list` that asked for CONSISTENCY_AVAILABLE stop waiting
 * for a leader, and are served from this node's state as stale reads. */
static void serve_available(struct node *node, struct op_list *list)
{
    struct op *op, *next;
    TAILQ_FOREACH_SAFE (op, list, link, next) {
        if (op->read.stage != READ_STATE || op->read.consistency != CONSISTENCY_AVAILABLE)
            continue;
        TAILQ_REMOVE(list, op, link);
        op->read.consistency = CONSISTENCY_STALE;
        serve(node, op);
    }
}

void reads_expire(struct node *node, uint64_t now_ms)
{
    struct reads *r = node->reads;
    bool expires_all = now_ms == UINT64_MAX;
    enum err waiting = node->modes.stopping ? ERR_SHUTTING_DOWN : ERR_TIMEOUT;
    enum err asking = node->leader == 0 && !node->modes.stopping ? ERR_NO_LEADER : waiting;
    if (asking == ERR_NO_LEADER && !expires_all && !node_is_catching_up(node)) {
        serve_available(node, &r->asking);
        serve_available(node, &r->applying);
    }
    expire(node, &r->asking, now_ms, asking);
    for (int i = 0; i < ROUNDS_MAX; i++) {
        struct round *round = &r->rounds[i];
        expire(node, &round->ops, now_ms, asking);
        /* If the leader has not answered the request for a read index in time, ask again. */
        if (round->active && round->asked != 0 && !expires_all &&
            now_ms >= round->begun_ms + raft_network_timeout(node->raft)) {
            requeue_round(node, round);
            node_wake(node);
        }
    }
    if (!expires_all)
        serve_caught_up(node);
    /* These reads wait for this node to apply entries.  If it cannot, fail them all. */
    enum err stuck = node->modes.space_stalled ? ERR_NO_SPACE : serving_refusal(node, GATE_WAIT);
    expire(node, &r->applying, stuck != OK ? UINT64_MAX : now_ms, stuck != OK ? stuck : waiting);
    expire(node, &r->behind, stuck != OK ? UINT64_MAX : now_ms, stuck != OK ? stuck : waiting);
    expire(node, &r->cold, now_ms, waiting);
    expire_large(node, now_ms, waiting);
    evict_oldest_waiters(node);
}

void reads_refuse_all(struct node *node, enum err err)
{
    struct reads *r = node->reads;
    expire(node, &r->asking, UINT64_MAX, err);
    for (int i = 0; i < ROUNDS_MAX; i++)
        expire(node, &r->rounds[i].ops, UINT64_MAX, err);
    expire(node, &r->applying, UINT64_MAX, err);
    expire(node, &r->behind, UINT64_MAX, err);
    expire(node, &r->cold, UINT64_MAX, err);
    expire_large(node, UINT64_MAX, err);
}
