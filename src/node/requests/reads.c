/* reads.c - serves client reads.  A linearizable read needs an index that was committed when it
 * arrived (ReadIndex, thesis 6.4), and is served once that index is applied.  The reads of one loop
 * iteration share one request to the Raft core, or to the leader. */
#include "reads.h"

#include "../health/serving.h"
#include "../modes.h"
#include "../op_list.h"
#include "../peers.h"
#include "../replication/apply_log.h"
#include "../replication/raft_core.h"
#include "../space/space.h"
#include "../timeouts.h"
#include "access.h"
#include "fair_queue.h"
#include "queries.h"

#include <holdfast/arithmetic.h>
#include <holdfast/auth.h>
#include <holdfast/blob.h>
#include <holdfast/limits.h>
#include <holdfast/node.h>
#include <holdfast/peer.h>
#include <holdfast/statemachine.h>

enum {
    ROUNDS_MAX = 2,               /* in flight; reads that come meanwhile share the next */
    RETRY_MS = 20,                /* after a leader that cannot be reached, or does not lead */
    RESULT_BYTES_MAX = 64 * 1024, /* of an unfinished read that goes to the back of the queue */
    LARGE_RESULTS_MAX = 4,        /* unfinished reads with more than that, which take turns */
    WORK_PER_READ = 2048,         /* to complete a large read, besides reading the state */
    EVICTIONS_PER_TICK = 16,      /* in each tick, while more than WAITS_MAX wait */
};

/* One read index request to the core (or to the leader) that many reads share. */
struct round {
    uint64_t tag;
    uint64_t begun_ms;
    raft_id asked; /* the leader that was asked; 0: the local core */
    bool active;
    struct op_list ops;
};

struct reads {
    struct op_list asking; /* wait for a round */
    struct round rounds[ROUNDS_MAX];
    struct op_list applying; /* have their index, wait until it is applied */
    struct op_list behind;   /* wait for a revision, or for a sweep */
    struct op_list cold;     /* wait for pages; ordered by awaited_pages */
    uint32_t n_behind;
    uint32_t n_rechecks;      /* ops in READ_AUTH_RECHECK, in any list */
    struct fair_queue large;  /* large reads waiting for their turn */
    uint32_t n_large_results; /* those of them above RESULT_BYTES_MAX */
    uint64_t ask_ms;          /* the leader is not asked before this */

    /* node->fresh_ms becomes `fresh_next_ms` once `fresh_next_commit` is applied; 0: none. */
    uint64_t fresh_next_ms;
    raft_index fresh_next_commit;
};

void reads_start(struct node *node)
{
    struct reads *r = node->reads = memory_new(sizeof *r);
    node->catch_up_index = UINT64_MAX;
    TAILQ_INIT(&r->asking);
    TAILQ_INIT(&r->applying);
    TAILQ_INIT(&r->behind);
    TAILQ_INIT(&r->cold);
    fair_queue_init(&r->large);
    for (int i = 0; i < ROUNDS_MAX; i++)
        TAILQ_INIT(&r->rounds[i].ops);
}

static void leave(struct node *node, struct op *op)
{
    node->n_reads--;
    if (op->read.stage != READ_AUTH_RECHECK)
        return;
    node->reads->n_rechecks--;
    op->deadline_ms = op->read.saved_deadline_ms;
}

static void done(struct node *node, struct op *op, enum err err, uint64_t staleness_ms)
{
    leave(node, op);
    op->read.staleness_ms = staleness_ms;
    node_complete(node, op, err);
    node_damaged(node, err);
}

/* ---- freshness */

/* The applied state holds all that was committed anywhere before `fresh_ms`, once `commit` is
 * applied. */
static void note_fresh(struct node *node, uint64_t fresh_ms, raft_index commit)
{
    if (fresh_ms <= node->fresh_ms)
        return;
    if (commit <= statemachine_applied(node->sm)) {
        node->fresh_ms = fresh_ms;
        node->reads->fresh_next_ms = 0;
    } else if (node->reads->fresh_next_ms == 0) {
        node->reads->fresh_next_ms = fresh_ms;
        node->reads->fresh_next_commit = commit;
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
        return UINT64_MAX; /* has never heard of a leader */
    return excess(node_now(node), node->fresh_ms);
}

/* ---- serving */

static bool is_behind(const struct node *node, const struct op *op)
{
    return op->read.min_revision > statemachine_revision(node->sm) ||
           op->read.min_swept > statemachine_durable_swept(node->sm);
}

static void stop_revision_wait(struct node *node, struct op *op)
{
    TAILQ_REMOVE(&node->reads->behind, op, link);
    node->reads->n_behind--;
}

/* Of the entries that a read has to see, the last may still be deleting many keys.  Only reads of
 * leases, the history, the digest and backups have to wait for that. */
static raft_index visible_index(const struct node *node, const struct op *op)
{
    bool needs_all = op->type == OP_LEASE_GET || op->type == OP_LEASE_LIST ||
                     op->type == OP_HISTORY || (op->need.areas & AREA_BACKUP) != 0;
    return needs_all ? statemachine_applied(node->sm) : statemachine_readable(node->sm);
}

/* A lease has no view.  The history lacks a revision that is visible, but still deleting keys. */
static bool waits_for_unfinished_entry(const struct node *node, const struct op *op)
{
    if (op->type == OP_HISTORY)
        return statemachine_readable(node->sm) > statemachine_applied(node->sm);
    return op->type == OP_LEASE_GET && statemachine_is_applying(node->sm);
}

static bool has_large_result(const struct op *op)
{
    return query_bytes(op) > RESULT_BYTES_MAX;
}

/* Clients take turns, and so do the reads of each.  But those that hold much memory finish first,
 * at most two at a time for a client.  One too many in the node keeps its turn until it ends. */
static void queue_large(struct node *node, struct op *op)
{
    struct reads *r = node->reads;
    enum fair_place place = FAIR_LAST;
    if (fair_queue_is_empty(&r->large) && op->read.stage != READ_LARGE)
        node_wake(node);
    if (has_large_result(op))
        place = ++r->n_large_results > LARGE_RESULTS_MAX ? FAIR_NEXT : FAIR_SECOND;
    fair_queue_add(&r->large, op, place);
}

static void serve(struct node *node, struct op *op)
{
    enum err refusal = serving_refusal(node, GATE_IN_FLIGHT);
    if (refusal != OK) {
        done(node, op, refusal, 0);
        return;
    }
    if (op->read.stage == READ_ADMISSION || op->read.stage == READ_AUTH_RECHECK) {
        leave(node, op);
        node->on_admission(node, op);
        return;
    }
    if (is_behind(node, op)) {
        if (op->read.min_swept > 0)
            node_demand_flush(node, 0, op->read.min_swept);
        TAILQ_INSERT_TAIL(&node->reads->behind, op, link);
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
        TAILQ_INSERT_TAIL(&node->reads->applying, op, link);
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
    if (query_state(node, op, op->read.stage == READ_LARGE ? &node->work : NULL, &err))
        done(node, op, err, staleness);
    else if (op->read.awaited_pages != 0)
        TAILQ_INSERT_TAIL(&node->reads->cold, op, link);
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
    for (struct op *op; node->work > 0 && (op = fair_queue_pop(&r->large)) != NULL;
         node_spend(node, WORK_PER_READ)) {
        r->n_large_results -= has_large_result(op);
        op->read.stage = READ_LARGE;
        if (node_now(node) >= op->deadline_ms)
            done(node, op, ERR_TIMEOUT, 0);
        else if (atomic_load_explicit(&op->cancelled, memory_order_relaxed))
            done(node, op, ERR_OVERLOADED, 0);
        else
            serve(node, op);
    }
}

static void gather(struct node *node, struct op *op)
{
    TAILQ_INSERT_TAIL(&node->reads->asking, op, link);
    node_wake(node);
}

void reads_submit(struct node *node, struct op *op)
{
    node->n_reads++;
    node->stats.reads++;
    op->read.stage = READ_STATE;
    op->read.view.revision = op->read.awaited_pages = op->read.page_waits = 0;
    op->read.min_revision = max_u64(op->read.min_revision, op->read.revision + (op->read.sub > 0));
    enum err refusal = serving_refusal(node, GATE_DATA);
    if (refusal != OK)
        done(node, op, refusal, 0);
    else if (node->n_reads > READS_MAX)
        done(node, op, ERR_OVERLOADED, 0);
    else if (op->read.consistency == CONSISTENCY_STALE)
        serve(node, op);
    else if (op->read.consistency == CONSISTENCY_LEASE && node_now(node) < raft_lease(node->raft) &&
             statemachine_applied(node->sm) >= node->commit)
        serve(node, op);
    else
        gather(node, op);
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
        gather(node, op);
}

void reads_submit_admission(struct node *node, struct op *op)
{
    op->read.stage = READ_ADMISSION;
    submit_for_admission(node, op, false);
}

void reads_submit_auth_recheck(struct node *node, struct op *op)
{
    uint64_t until = node_now(node) + node_answer_ms(node);
    op->read.stage = READ_AUTH_RECHECK;
    op->read.saved_deadline_ms = op->deadline_ms;
    op->deadline_ms = min_u64(op->deadline_ms, until);
    submit_for_admission(node, op, ++node->reads->n_rechecks > AUTH_RECHECKS_MAX);
}

void reads_submit_index_only(struct node *node, struct op *op)
{
    node->n_reads++;
    op->read.stage = READ_INDEX_ONLY;
    if (node->n_reads > READS_MAX || serving_refusal(node, GATE_DATA) != OK)
        done(node, op, ERR_OVERLOADED, 0);
    else
        gather(node, op);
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
    TAILQ_CONCAT(&round->ops, &node->reads->asking, link); /* oldest first */
    TAILQ_CONCAT(&node->reads->asking, &round->ops, link);
}

/* The node that was asked cannot be reached, or does not lead.  Delay the retry, or a refused
 * connection would cause a busy loop. */
static void retry_later(struct node *node, struct round *round)
{
    requeue_round(node, round);
    node->reads->ask_ms = node_now(node) + RETRY_MS;
}

/* A node that has just started needs one index for itself (node_is_catching_up). */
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
        peers_send(node, round->asked, LANE_CONTROL, false, &frame);
        return;
    }
    struct raft_event event = { .type = RAFT_READ, .read.tag = round->tag };
    if (core_step(node, &event, NULL) != RAFT_OK)
        requeue_round(node, round); /* for the next iteration */
}

static void set_read_index(struct node *node, struct op *op, raft_index index)
{
    op->read.index = index;
    if (op->read.stage == READ_INDEX_ONLY || index <= visible_index(node, op))
        serve(node, op);
    else
        TAILQ_INSERT_TAIL(&node->reads->applying, op, link);
}

void reads_on_index(struct node *node, uint64_t tag, bool ok, raft_index index)
{
    struct round *round = NULL;
    for (int i = 0; i < ROUNDS_MAX; i++)
        if (node->reads->rounds[i].active && node->reads->rounds[i].tag == tag)
            round = &node->reads->rounds[i];
    if (round == NULL)
        return; /* abandoned; its reads were retried under another tag (B40) */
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
    (void)from; /* no two rounds have the same tag */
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
    if (node->reads->fresh_next_ms != 0 && applied >= node->reads->fresh_next_commit) {
        node->fresh_ms = node->reads->fresh_next_ms;
        node->reads->fresh_next_ms = 0;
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

/* Requests to the old leader are sent to the new one. */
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
        node->reads->n_behind -= list == &node->reads->behind;
        done(node, op, cancelled && !node->modes.stopping ? ERR_OVERLOADED : err, 0);
    }
}

static void expire_large(struct node *node, uint64_t now_ms, enum err err)
{
    struct op_list over;
    struct op *op;
    fair_queue_expire(&node->reads->large, now_ms, &over);
    TAILQ_FOREACH (op, &over, link)
        node->reads->n_large_results -= has_large_result(op);
    expire(node, &over, now_ms, err);
}

/* Evicts the longest waiters, since the newer ones will usually get their revision soon.  Only a
 * few at a time, because a refused client may retry immediately. */
static void evict_oldest_waiters(struct node *node)
{
    for (int n = 0; n < EVICTIONS_PER_TICK && node->reads->n_behind > WAITS_MAX; n++) {
        struct op *op = TAILQ_FIRST(&node->reads->behind);
        stop_revision_wait(node, op);
        done(node, op, ERR_OVERLOADED, 0);
    }
}

/* The leader was lost while these reads waited for it. */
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
    enum err waiting = node->modes.stopping ? ERR_SHUTTING_DOWN : ERR_TIMEOUT;
    enum err asking = node->leader == 0 && !node->modes.stopping ? ERR_NO_LEADER : waiting;
    if (asking == ERR_NO_LEADER && now_ms != UINT64_MAX && !node_is_catching_up(node)) {
        serve_available(node, &r->asking);
        serve_available(node, &r->applying);
    }
    expire(node, &r->asking, now_ms, asking);
    for (int i = 0; i < ROUNDS_MAX; i++) {
        struct round *round = &r->rounds[i];
        expire(node, &round->ops, now_ms, asking);
        /* Retry a request that the leader has not answered. */
        if (round->active && round->asked != 0 && now_ms != UINT64_MAX &&
            now_ms >= round->begun_ms + raft_network_timeout(node->raft)) {
            requeue_round(node, round);
            node_wake(node);
        }
    }
    bool stuck = space_is_stalled(node);
    expire(node, &r->applying, stuck ? UINT64_MAX : now_ms, stuck ? ERR_NO_SPACE : waiting);
    if (now_ms != UINT64_MAX)
        serve_caught_up(node);
    expire(node, &r->behind, now_ms, waiting);
    expire(node, &r->cold, now_ms, waiting);
    expire_large(node, now_ms, waiting);
    evict_oldest_waiters(node);
}

void reads_refuse_all(struct node *node, enum err err)
{
    struct reads *r = node->reads;
    expire(node, &r->asking, UINT64_MAX, err);
    for (int i = 0; i < ROUNDS_MAX; i++)
        expire(node, &r->rounds[i].ops, UINT64_MAX, err); /* leaves the round empty */
    expire(node, &r->applying, UINT64_MAX, err);
    expire(node, &r->behind, UINT64_MAX, err);
    expire(node, &r->cold, UINT64_MAX, err);
    expire_large(node, UINT64_MAX, err);
}
