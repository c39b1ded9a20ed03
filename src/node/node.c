/* node.c - creates a node, runs its loop iterations, and shuts it down.
 *
 * The node's modules are layered, and a module may call only lower layers (node_private.h lists
 * them).  So an event that concerns several modules, such as a new leader or an applied entry,
 * comes to this file, which passes it to each of those modules.  A client's request enters through
 * node_submit, as a `struct op`.  The table TASKS lists everything that runs in one iteration of
 * the event loop. */
#include <node/node.h>

#include <base/arithmetic.h>
#include <base/blob.h>
#include <base/log.h>
#include <base/panic.h>
#include <base/slice.h>
#include <node/apply/apply_log.h>
#include <node/forwarded_requests.h>
#include <node/health/backup_end.h>
#include <node/health/health_reports.h>
#include <node/health/latency.h>
#include <node/health/leadership.h>
#include <node/health/probation.h>
#include <node/health/repair.h>
#include <node/health/scrub_schedule.h>
#include <node/health/serving.h>
#include <node/identity/digest_check.h>
#include <node/identity/founding.h>
#include <node/identity/lost_writes.h>
#include <node/identity/refusals.h>
#include <node/identity/split.h>
#include <node/identity/survivors.h>
#include <node/identity/verdict.h>
#include <node/inbox.h>
#include <node/log/leader_promise.h>
#include <node/log/log_writer.h>
#include <node/membership/change_requests.h>
#include <node/membership/leader_info.h>
#include <node/membership/learner_promotion.h>
#include <node/replication/cluster_clock.h>
#include <node/replication/outbox.h>
#include <node/replication/raft_core.h>
#include <node/requests/access.h>
#include <node/requests/leases/leases.h>
#include <node/requests/locks/lock_views.h>
#include <node/requests/reads/reads.h>
#include <node/requests/waiting/waiters.h>
#include <node/requests/watches/watches.h>
#include <node/requests/writes/charge_limit.h>
#include <node/requests/writes/history_retention.h>
#include <node/requests/writes/revision_floor.h>
#include <node/requests/writes/writes.h>
#include <node/shared/configs.h>
#include <node/shared/modes.h>
#include <node/shared/node_private.h>
#include <node/shared/peers.h>
#include <node/shared/timeouts.h>
#include <node/snapshot/defragmenter.h>
#include <node/snapshot/log_compaction.h>
#include <node/snapshot/snapshot_fetch.h>
#include <node/snapshot/snapshot_send.h>
#include <node/space/space.h>
#include <node/status.h>
#include <statemachine/statemachine_auth.h>
#include <statemachine/statemachine_members.h>
#include <statemachine/statemachine_quotas.h>
#include <statemachine/statemachine_reads.h>
#include <storage/snapshot_store.h>
#include <wire/command/command.h>
#include <wire/command/command_quota.h>
#include <wire/command/command_result.h>
#include <wire/log_record.h>
#include <wire/node_identity.h>

#include <inttypes.h>
#include <stdlib.h>

enum {
    MAX_INFLIGHT = 64, /* A leader sends a follower at most this many unacknowledged appends. */
    TICK_MS = 20,      /* Pending requests are checked for timeouts at this interval. */
};

#define ALREADY_ANNOUNCED UINT64_MAX
/* A time that is later than every deadline, so that all pending requests count as timed out. */
#define EXPIRE_ALL UINT64_MAX

struct timers {
    /* The earliest time of the next check for timeouts. */
    uint64_t tick_ms;
    /* The earliest time at which the node may again propose a log entry that publishes its name and
     * addresses, or ALREADY_ANNOUNCED if the cluster knows them. */
    uint64_t announce_ms;
    /* The earliest time at which a non-voter contacts the members again, to find the leader. */
    uint64_t greet_ms;
    /* The earliest time at which the leader may propose another COMMAND_TIME.  That entry carries
     * only a time stamp. */
    uint64_t clock_ms;
    /* The earliest time at which the leader may propose another COMMAND_COUNT_QUOTA, or UINT64_MAX
     * while one is in flight. */
    uint64_t count_ms;
    uint64_t stop_ms; /* A shutdown waits for pending requests until this time. */
    bool out_of_time; /* True once `stop_ms` has passed, and all pending requests were failed. */
};

/* ---- events that concern several modules */

static const char REMOVED_ROW[] = "removed";

/* Fails the pending reads, writes and watches if this node may no longer answer them, for example
 * because its data has diverged. health/serving.c lists those conditions. */
static void end_refused_requests(struct node *node)
{
    enum err refusal = serving_refusal(node, GATE_IN_FLIGHT);
    if (refusal == OK)
        return;
    reads_refuse_all(node, refusal);
    writes_refuse_all(node, refusal);
    watches_refuse_all(node, refusal);
}

static void note_removed(struct node *node, enum removal cause)
{
    if (node->modes.removed)
        return;
    node->modes.removed = true;
    log_warn("this node was removed from the cluster", "cause=%s", removal_name(cause));
    log_writer_save_row(node, REMOVED_ROW, removal_name(cause));
    end_refused_requests(node);
}

/* A witness lacks the cause, so it waits for the refusals of the others. */
static void check_removed(struct node *node)
{
    enum removal cause = statemachine_removal(node->sm, node->config.identity.id);
    if (cause < REMOVAL_UNKNOWN)
        note_removed(node, cause);
}

static void on_update(struct node *node, const struct raft_update *update, bool new_leader)
{
    reports_accompany_votes(node, update);
    node->vote = update->vote;
    if (update->what & RAFT_FETCH_SNAPSHOT)
        inbox_want_snapshot(node);
    if (update->what & RAFT_CONTRADICTED) {
        lost_on_contradiction(node, update);
        verdict_run(node);
    }
    for (uint32_t i = 0; i < update->n_reads; i++)
        reads_on_index(node, update->reads[i].tag, update->reads[i].ok, update->reads[i].index);
    if (!new_leader)
        return;
    if (node->leader != 0 && node->unknown.index != 0) {
        log_info("the leader that sent an unknown entry has been replaced", "index=%" PRIu64,
                 node->unknown.index);
        node->unknown.index = 0;
    }
    writes_new_leader(node);
    change_new_leader(node);
    reads_new_leader(node);
}

static void on_applied(struct node *node, const struct record *record,
                       const struct command_result *result)
{
    digest_applied(node);
    configs_applied(node, record->index);
    if (record->kind == RAFT_MEMBERS)
        check_removed(node);
    space_on_applied(node, result);
    writes_applied(node, record, result);
}

/* Called when a snapshot has replaced the state's file. Every module that remembers something about
 * the old state starts afresh. */
static void on_installed(void *arg)
{
    struct node *node = arg;
    fetch_installed(node);
    configs_installed(node);
    check_removed(node);
    cluster_clock_on_new_state(node);
    digest_start(node);
    apply_start(node);
    space_start(node);
    compact_start(node, raft_first_index(node->raft) - 1);
    writes_on_snapshot(node);
    reads_applied(node);
    watches_on_snapshot(node);
    waiters_on_snapshot(node);
    node_wake(node);
}

/* Called when `peer` has rejected a message from this node.  The refusal may reveal that this
 * node was removed from its cluster or replaced by another node, or that the whole cluster was
 * replaced by a newer one. */
static void on_refused(void *arg, raft_id peer, const struct refusal *refusal)
{
    struct node *node = arg;
    split_on_refused(node, peer, refusal);
    enum refusal_outcome outcome = refusals_evaluate(node, peer, refusal);
    verdict_run(node);
    if (outcome == REFUSAL_PROVES_REPLACEMENT)
        node->host.refused(node->host.arg, refusal);
    else if (outcome == REFUSAL_PROVES_REMOVAL)
        note_removed(node, refusals_removal(node));
}

struct network_events node_network_events(struct node *node)
{
    return (struct network_events){ .on_body = inbox_body,
                                    .on_unreachable = inbox_unreachable,
                                    .on_unsent = inbox_unsent,
                                    .on_refused = on_refused,
                                    .on_turned_away = founding_on_turned_away,
                                    .arg = node };
}

/* ---- client requests */

/* True for /status and /metrics, which pass a buffer for the member list in `op->cluster`. */
static bool wants_full_status(const struct op *op)
{
    return op->cluster != NULL;
}

static void dispatch(struct node *node, struct op *op)
{
    switch (op->type) {
    case OP_WRITE:
    case OP_KEEPALIVE:
        if (op_waits_for_condition(op))
            waiters_submit(node, op);
        else if (command_is_readonly(blob_slice(op->write.command)))
            reads_submit(node, op);
        else
            writes_submit(node, op);
        break;
    case OP_BARRIER:
    case OP_GET:
    case OP_LIST:
    case OP_HISTORY:
    case OP_RESOLVE:
    case OP_ENTRIES:
    case OP_AUTH_LIST:
    case OP_QUOTA_LIST:
    case OP_LEASE_GET:
    case OP_LEASE_LIST:
        reads_submit(node, op);
        break;
    case OP_WATCH:
        if (op->watch.turn != NULL)
            lock_views_submit(node, op);
        else
            watches_submit(node, op);
        break;
    case OP_SCAN_WATCHES:
        watches_scan_soon(node);
        status_complete(node, op);
        break;
    case OP_STATUS:
        /* Measure the disk space only for a full status, not for frequent checks such as
         * /readyz. */
        if (wants_full_status(op))
            space_refresh(node);
        status_complete(node, op);
        break;
    case OP_INFO:
        info_submit(node, op);
        break;
    case OP_CHANGE:
        change_submit(node, op);
        break;
    case OP_BACKUP_OPEN:
    case OP_BACKUP_READ:
    case OP_BACKUP_CLOSE:
        sender_submit_backup(node, op);
        break;
    case OP_DEFRAG:
        defrag_submit(node, op);
        break;
    }
}

/* Continues a request that was waiting for this node to apply everything that was committed when
 * the request arrived.  Lease keepalives wait like this, and so do requests whose permissions must
 * be checked against the latest state. */
static void on_barrier_passed(struct node *node, struct op *op)
{
    if (leases_confirmed(node, op))
        return;
    if (access_admit(node, op))
        dispatch(node, op);
    else
        status_complete(node, op);
}

/* Returns an error if the node must refuse this request at once, and otherwise OK.  Status requests
 * pass, because clients need them to learn why other requests fail. */
static enum err client_refusal(const struct node *node, const struct op *op)
{
    if (op->type == OP_STATUS || op->type == OP_INFO || op->type == OP_SCAN_WATCHES)
        return OK;
    return serving_refusal(node, op->type == OP_CHANGE ? GATE_MEMBER_CHANGE : GATE_CLIENT);
}

static void authorize(struct node *node, struct op *op, bool catching_up)
{
    enum access access = access_submit(node, op);
    /* A node that is catching up after a restart may lack changes that the client has already seen.
     * So delay a new watch, unless the client accepts stale data.  ACCESS_RECHECK provides the
     * delay: the request waits until the node has caught up, and fails if that takes too long. */
    if (access == ACCESS_GRANTED && op->type == OP_WATCH && catching_up &&
        op->read.consistency != CONSISTENCY_STALE)
        access = ACCESS_RECHECK;
    /* A write with ?wait= blocks until its condition is true, which may take long.  Before that
     * wait, catch up with the leader and check the permissions again (ACCESS_LATER).  Otherwise a
     * lagging node might make the client wait for a write that is forbidden, or that an earlier
     * attempt has already applied. */
    if (access == ACCESS_GRANTED && op_waits_for_condition(op))
        access = ACCESS_LATER;
    if (access == ACCESS_GRANTED)
        dispatch(node, op);
    else if (access == ACCESS_LATER)
        reads_submit_barrier(node, op);
    else if (access == ACCESS_RECHECK)
        reads_submit_auth_recheck(node, op);
    else
        status_complete(node, op);
}

/* Chooses the consistency level at which a read is served.  Two kinds of read normally use the
 * local state (CONSISTENCY_STALE): CONSISTENCY_SERIALIZABLE, and CONSISTENCY_AVAILABLE while there
 * is no leader.
 *
 * Those reads become linearizable while the node is catching up after a restart, because its state
 * may be older than what clients have already seen.
 *
 * Until the node has applied the jump with which a restored or recovered cluster begins, every read
 * is linearizable.  So is every read of a founder that may have lost its data. */
static enum consistency choose_consistency(const struct node *node, enum consistency requested,
                                           bool catching_up)
{
    if (node_awaits_revision_jump(node) || node->modes.listening)
        return CONSISTENCY_LINEARIZABLE;
    bool may_read_locally = requested == CONSISTENCY_SERIALIZABLE ||
                            (requested == CONSISTENCY_AVAILABLE && node->leader == 0);
    if (!may_read_locally)
        return requested;
    return catching_up ? CONSISTENCY_LINEARIZABLE : CONSISTENCY_STALE;
}

void node_submit(struct node *node, struct op *op)
{
    bool catching_up = node_is_catching_up(node);
    enum err refusal = client_refusal(node, op);
    op_clear_result(op);
    op->err = OK;
    op->outcome = OUTCOME_NOT_APPLIED;
    op->elsewhere = op->is_unverified = false;
    if (op->type == OP_KEEPALIVE)
        leases_encode_keepalive(op);
    if (op->read.consistency == CONSISTENCY_SERIALIZABLE && node_can_catch_up(node))
        op->read.min_revision = max_u64(op->read.min_revision, node->confirmed_revision);
    op->read.consistency = choose_consistency(node, op->read.consistency, catching_up);
    if (refusal != OK)
        node_complete(node, op, refusal);
    else if (op->at_leader && status_redirect_to_leader(node, op))
        return;
    else if (op_is_write(op) && op->write.command == NULL)
        node_complete(node, op, ERR_TOO_LARGE);
    else
        authorize(node, op, catching_up);
}

struct statemachine *node_statemachine(struct node *node)
{
    return node->sm;
}

bool node_auth_enabled(const struct node *node)
{
    return node->auth_enabled;
}

uint32_t node_request_timeout_ms(const struct node *node)
{
    return atomic_load_explicit(&node->request_timeout_ms, memory_order_relaxed);
}

const struct identity *node_identity(const struct node *node)
{
    return &node->config.identity;
}

/* ---- each member publishes its name and addresses to the cluster in a log entry */

static bool is_announced(struct node *node)
{
    const struct identity *own = &node->config.identity;
    const struct member_info *member = statemachine_member(node->sm, own->id);
    return member != NULL && slice_equal(member->name, slice_text(own->name)) &&
           slice_equal(member->raft_addr, slice_text(own->raft_addr)) &&
           slice_equal(member->http_addr, slice_text(node->config.http_addr));
}

static uint64_t announce_deadline(const struct node *node)
{
    if (node->leader == 0 || !modes_can_announce(node))
        return UINT64_MAX;
    return node->timers->announce_ms;
}

static void announce(struct node *node)
{
    if (node->now_ms < announce_deadline(node))
        return;
    node->timers->announce_ms = node->now_ms + node_retry_ms(node);
    if (is_announced(node)) {
        node->timers->announce_ms = ALREADY_ANNOUNCED;
        return;
    }
    const struct identity *own = &node->config.identity;
    struct member_info member = { own->id, slice_text(own->name), slice_text(own->raft_addr),
                                  slice_text(node->config.http_addr) };
    struct op *op = memory_new(sizeof *op);
    *op = (struct op){ .type = OP_WRITE,
                       .deadline_ms = node->timers->announce_ms,
                       .write.command = command_encode_announce(&member),
                       .done = internal_op_done };
    writes_submit(node, op);
}

/* ---- the replicated clock
 *
 * Tokens expire by the time stamp of the latest applied entry, so that all nodes agree. In an idle
 * cluster that time stands still. So when a token is due to expire, the leader proposes an entry
 * that only carries the time. It does the same to record a step of the cluster's clock. */

static uint64_t clock_deadline(const struct node *node)
{
    if (node->role != RAFT_LEADER || !modes_can_begin_background_work(node))
        return UINT64_MAX;
    if (cluster_clock_wants_step(node))
        return node->timers->clock_ms;
    uint64_t expiry_ms = statemachine_next_token_expiry(node->sm);
    if (expiry_ms == 0)
        return UINT64_MAX;
    uint64_t stamp_ms = cluster_clock_now(node);
    if (stamp_ms < expiry_ms)
        return node_now(node) + min_u64(expiry_ms - stamp_ms, UINT32_MAX);
    return node->timers->clock_ms;
}

static void advance_state_clock(struct node *node)
{
    if (node->now_ms < clock_deadline(node))
        return;
    node->timers->clock_ms = node->now_ms + node_retry_ms(node);
    writes_submit_own(node, command_encode_time(), node->timers->clock_ms, NULL, NULL);
}

/* ---- the first count of a quota
 *
 * The state records how far the count has come, so whichever node leads continues it. */

static uint64_t count_deadline(const struct node *node)
{
    if (node->role != RAFT_LEADER || !statemachine_is_counting_quota(node->sm) ||
        !modes_can_begin_background_work(node))
        return UINT64_MAX;
    return node->timers->count_ms;
}

static void on_quota_counted(struct op *op)
{
    struct node *node = op->user;
    node->timers->count_ms = op->err == OK ? 0 : node_now(node) + node->config.heartbeat_ms;
    internal_op_done(op);
}

static void count_quota(struct node *node)
{
    if (node->now_ms < count_deadline(node))
        return;
    node->timers->count_ms = UINT64_MAX;
    writes_submit_own(node, command_encode_count_quota(), node->now_ms + node_retry_ms(node),
                      on_quota_counted, node);
}

void node_member_moved(struct node *node, raft_id id, const char *raft_addr)
{
    struct peer *peer = peers_find(node, id);
    if (peer == NULL)
        return;
    peers_note_address(node, peer, raft_addr);
    peers_greet(node, id);
}

void node_greet_if_unknown(struct node *node, raft_id id, const char *raft_addr)
{
    const struct peer *peer = peers_find(node, id);
    if (id == 0 || id == node->config.identity.id)
        return;
    if (peer == NULL)
        peer = peers_add(node, id, raft_addr);
    if (peer != NULL && !peer->member)
        peers_greet(node, id);
}

/* Returns the time at which this node should next contact the other members to look for a leader,
 * or UINT64_MAX if it need not.  Only a learner or a removed node has to look, because it never
 * starts an election and would otherwise stay silent forever.  From the replies, it learns which
 * node is the leader, or that it was removed. */
static uint64_t find_leader_deadline(const struct node *node)
{
    if (node->leader != 0 || !modes_can_begin_background_work(node) ||
        configs_is_voter(node, node->config.identity.id))
        return UINT64_MAX;
    return node->timers->greet_ms;
}

static void find_leader(struct node *node)
{
    if (node->now_ms < find_leader_deadline(node))
        return;
    node->timers->greet_ms = node->now_ms + REPORT_MS;
    peers_greet_all(node);
}

/* ---- work per loop iteration */

/* Fails the requests whose deadline has passed at `now_ms`.  Pass EXPIRE_ALL to fail every request.
 * A write that was already proposed ends with the outcome "unknown". */
static void end_requests(struct node *node, uint64_t now_ms)
{
    writes_expire(node, now_ms);
    reads_expire(node, now_ms);
    info_expire(node, now_ms);
    change_expire(node, now_ms);
}

static void tick(struct node *node)
{
    watches_scan(node, node->now_ms);
    if (node->now_ms < node->timers->tick_ms)
        return;
    node->timers->tick_ms = node->now_ms + TICK_MS;
    end_requests(node, node->now_ms);
    peers_expire(node, node->now_ms);
    promise_update_longest(node, node->now_ms);
    repair_tick(node);
    serving_tick(node);
    /* Update the time up to which this node's data is known to be current.  A follower does so on
     * each heartbeat, but a leader receives no heartbeats and needs this periodic call. */
    reads_update_freshness(node);
    /* An announcement from before a restart may be applied late, and overwrite the current
     * addresses in the state with former ones.  If that has happened, announce the current
     * addresses again. */
    if (node->timers->announce_ms == ALREADY_ANNOUNCED && !is_announced(node))
        node->timers->announce_ms = node->now_ms;
}

static void stop(struct node *node)
{
    if (!node->modes.stopping || node->timers->out_of_time)
        return;
    if (node->now_ms >= node->timers->stop_ms) {
        node->timers->out_of_time = true;
        end_requests(node, EXPIRE_ALL);
        sender_refuse_waiting(node);
    } else if (writes_none_await_proposal(node)) {
        leadership_yield(node, (struct yield){ .reason = YIELD_STOPPING });
    }
}

void node_reconfigure(struct node *node, const struct node_config *config)
{
    node->config.degraded_after_ms = config->degraded_after_ms;
    node->config.remove_dead_after_ms = config->remove_dead_after_ms;
    node->config.min_voters = config->min_voters;
    node->config.flush_ms = config->flush_ms;
    node->config.scrub_ms = config->scrub_ms;
    node->config.log_keep = config->log_keep;
    node->config.quota = config->quota;
    node->config.leader_priority = config->leader_priority;
    node->config.snapshot_rate = config->snapshot_rate;
    node->config.write_buffer_bytes = config->write_buffer_bytes;
    node->config.history_bytes = config->history_bytes;
    node->config.history_age_ms = config->history_age_ms;
    node_wake(node);
}

static void apply(struct node *node)
{
    statemachine_begin_batch(node->sm);
    if (apply_run(node, on_applied)) {
        reads_applied(node);
        info_applied(node);
    }
    statemachine_end_batch(node->sm);
}

static void compare_digests(struct node *node)
{
    if (digest_run(node, node->now_ms))
        end_refused_requests(node);
}

static void fetch(struct node *node)
{
    if (fetch_begins_install(node))
        node->state->ops->install(node->state, on_installed, node);
    fetch_run(node);
    /* `snapshot_too_large` says that the node needs a snapshot and has no disk space for it.  Clear
     * the flag if the node has caught up from the log instead, and so needs no snapshot any
     * more. */
    if (!node->modes.stateless && statemachine_applied(node->sm) >= node->missed_index)
        node->modes.snapshot_too_large = false;
}

static bool has_requests(const struct node *node)
{
    return node->n_writes > 0 || node->n_reads > 0 || !TAILQ_EMPTY(&node->infos) ||
           node->n_changes > 0;
}

static uint64_t tick_deadline(const struct node *node)
{
    return has_requests(node) ? node->timers->tick_ms : UINT64_MAX;
}

static uint64_t stop_deadline(const struct node *node)
{
    return node->modes.stopping && !node->timers->out_of_time ? node->timers->stop_ms : UINT64_MAX;
}

static uint64_t every_second(const struct node *node)
{
    return node->now_ms + 1000;
}

/* The callbacks through which the node starts, runs and stops one module.  Every field is
 * optional. */
struct node_task {
    /* Called once by node_new, after the Raft core has started. */
    void (*start)(struct node *node);
    /* Called in every iteration of the event loop. */
    void (*run)(struct node *node);
    /* Returns the time at which `run` must be called even if no event arrives, or UINT64_MAX. */
    uint64_t (*deadline)(const struct node *node);
    /* Called once by node_free, while the state of all modules still exists. */
    void (*fini)(struct node *node);
    /* Limits the processor time of a task whose work grows with the amount of data.  Each iteration
     * of the event loop has a time budget.  With a divisor of 4, for example, `node->work` is set
     * to a quarter of the remaining budget before `run` is called.  0 for tasks that need no
     * budget. */
    unsigned budget_divisor;
    /* True if the task also runs on a witness.  Otherwise a witness calls neither `run` nor
     * `deadline`. */
    bool runs_on_witness;
};

/* The tasks start, run and end in this order ("Sharing the event loop" in
 * docs/internals/PROCESS.md).
 *
 * Each task comes after the tasks that produce its input, so that a request gets as far as it can
 * in one iteration of the event loop.  A task that ran before its producer would not see the input
 * until the next iteration, which may not happen until another event arrives. */
static const struct node_task TASKS[] = {
    /* The outbox must start before the Raft core handles an event, which may send a message. */
    { .start = outbox_start },

    /* Measure the latencies before Raft runs, because Raft derives its timeouts from them. */
    { .start = latency_start, .run = latency_run, .runs_on_witness = true },
    { .start = founding_start, .run = founding_run, .deadline = founding_deadline },
    /* Run Raft.  All later tasks see the resulting role and commit index. */
    { .run = core_run, .deadline = core_deadline, .runs_on_witness = true },

    /* These tasks decide whether this node may still serve clients and lead.  They run before the
     * tasks that answer requests. */
    { .start = split_start, .run = split_run, .runs_on_witness = true },
    { .run = refusals_run },
    { .run = survivors_run, .runs_on_witness = true },
    { .start = verdict_start, .run = verdict_run, .runs_on_witness = true },
    { .run = end_refused_requests, .runs_on_witness = true },
    { .start = leadership_start, .run = leadership_run },

    /* Apply committed entries, and then notify the watchers.  Clients are waiting for both tasks,
     * so each may use half of the processor time that is left in this iteration. */
    { .start = apply_start, .run = apply, .budget_divisor = 2 },
    { .start = watches_start,
      .run = watches_run,
      .deadline = watches_deadline,
      .fini = watches_fini,
      .budget_divisor = 2 },
    /* `tick` fails the requests that have timed out.  It runs after entries are applied, because
     * applying may still complete those requests. */
    { .run = tick, .deadline = tick_deadline, .runs_on_witness = true },
    /* waiters_run continues the writes that wait for a condition.  Each such write waits on an
     * internal watch, which watches_run or `tick` can end.  So waiters_run comes after both, and
     * sees an ended watch in the same iteration. */
    { .start = waiters_start,
      .run = waiters_run,
      .deadline = waiters_deadline,
      .fini = waiters_fini,
      .budget_divisor = 4 },
    /* The same holds for the views of the locks' queues. */
    { .start = lock_views_start,
      .run = lock_views_run,
      .fini = lock_views_fini,
      .budget_divisor = 4 },

    /* These tasks check the disk space and compare the members' data.  They run after the committed
     * entries have been applied, so that they see the resulting state. */
    { .start = space_start, .run = space_run, .deadline = space_deadline },
    { .start = digest_start, .run = compare_digests, .deadline = digest_deadline },

    /* These tasks submit the writes that the node makes on its own behalf.  The task writes_run,
     * later in this table, proposes them. */
    { .run = announce, .deadline = announce_deadline, .runs_on_witness = true },
    { .run = advance_state_clock, .deadline = clock_deadline },
    { .start = revision_floor_start, .run = revision_floor_run },
    { .run = count_quota, .deadline = count_deadline },
    { .start = leases_start,
      .run = leases_run,
      .deadline = leases_deadline,
      .fini = leases_stop,
      .budget_divisor = 8 },
    { .start = retention_start,
      .run = retention_run,
      .deadline = every_second,
      .budget_divisor = 8 },

    /* The tasks from here to repair_start maintain the log and the state's file. */
    { .run = log_writer_upgrade },
    { .run = compact_run },
    { .start = fetch_start, .run = fetch, .deadline = fetch_deadline, .fini = fetch_fini },
    { .start = sender_start, .run = sender_run, .deadline = sender_deadline, .fini = sender_fini },
    { .start = defrag_start, .run = defrag_run, .deadline = every_second, .fini = defrag_fini },
    { .start = scrub_start, .run = scrub_run, .deadline = scrub_deadline },
    /* repair_start must run after apply_start, because both set node->auth_enabled.  apply_start
     * reads the setting from the state.  A node whose state was damaged starts with an empty state,
     * so repair_start then overwrites the setting with a copy kept in the log store. */
    { .start = repair_start, .run = repair_run, .deadline = repair_deadline },

    { .run = find_leader, .deadline = find_leader_deadline, .runs_on_witness = true },
    /* Carry out the membership changes that clients have requested. */
    { .run = change_run, .runs_on_witness = true },
    /* Make the automatic membership changes: promote learners, and remove dead members. */
    { .start = promotion_start, .run = promotion_run, .deadline = promotion_deadline },

    /* After a disk problem, probation_run can make this node report itself as unhealthy until the
     * disk has proved reliable.  This task must come before reports_run, which sends the report to
     * the other members. */
    { .start = probation_start, .run = probation_run },
    { .start = reports_start,
      .run = reports_run,
      .deadline = reports_deadline,
      .runs_on_witness = true },

    /* Lease keepalives arrive in the write queue, but are answered like reads.  Take them out
     * before writes_run sees them. */
    { .run = leases_take_keepalives },
    /* Update the disk space limit before writes_run checks writes against it. */
    { .start = charge_limit_start, .run = charge_limit_run },
    /* Propose all writes of this iteration as one batch. */
    { .start = writes_start,
      .run = writes_run,
      .deadline = writes_deadline,
      .budget_divisor = 4,
      .runs_on_witness = true },
    /* Confirm all reads of this iteration with one round of heartbeats. */
    { .start = reads_start, .run = reads_run },
    /* During a shutdown, stop() hands over the leadership.  This task must run after writes_run, so
     * that the leader proposes its last writes first. */
    { .run = stop, .deadline = stop_deadline, .runs_on_witness = true },

    /* apply_flush comes after the tasks above, because any of them may ask for a flush of the
     * state. */
    { .run = apply_flush, .deadline = apply_deadline, .runs_on_witness = true },
    /* Submit the pending deletion of compacted log entries, unless the deletion can share the LMDB
     * transaction of an append.  This task comes after writes_run, which may start such an
     * append. */
    { .run = log_writer_flush, .fini = log_writer_stop },

    /* These tasks prefetch pages of the state file and serve large reads while the disk writes and
     * messages started above are in flight.  `budget_divisor` gives them little processor time,
     * because a long iteration would delay the handling of finished disk writes. */
    { .run = apply_prefetch, .budget_divisor = 4 },
    { .run = reads_run_large, .budget_divisor = 16 },
    /* The tasks above may have changed this node's health, or the longest disk stall that the node
     * expects (`pause_ms`).  If so, report the new values to the peers now. */
    { .run = reports_report_changes, .runs_on_witness = true },
};
enum { N_TASKS = sizeof TASKS / sizeof TASKS[0] };
static_assert(N_TASKS <= 64, "raise the count in the pragmas that unroll the loops over TASKS");

void node_run(struct node *node)
{
    uint64_t budget = WORK_PER_ITERATION;
    bool has_data = !node_is_witness(node);
    node->now_ms = node_now(node);
    node->state_waited_us = node->state->waited_us;
    node->log_waited_us = node->log->waited_us;
    node->past_lookups_work = 0;
    /* Unrolling lets the compiler replace the table by a sequence of direct calls. */
#pragma GCC unroll 64
    for (const struct node_task *task = TASKS; task != TASKS + N_TASKS; task++) {
        bool has_budget = task->budget_divisor > 0;
        if (has_budget) {
            node->work = budget / task->budget_divisor;
            budget -= node->work;
        }
        if (task->run != NULL && (task->runs_on_witness || has_data))
            task->run(node);
        if (has_budget)
            budget += node->work; /* Later tasks get what this task has not spent. */
    }
    node->work_done += WORK_PER_ITERATION - budget;
}

uint64_t node_deadline(const struct node *node)
{
    uint64_t due = UINT64_MAX;
    bool has_data = !node_is_witness(node);
#pragma GCC unroll 64
    for (const struct node_task *task = TASKS; task != TASKS + N_TASKS; task++)
        if (task->deadline != NULL && (task->runs_on_witness || has_data))
            due = min_u64(due, task->deadline(node));
    return due;
}

/* ---- jobs that the storage threads have finished */

static void log_done(void *arg, struct log_job *job)
{
    struct node *node = arg;
    const char *removed = log_writer_saved_row(job, REMOVED_ROW);
    log_writer_done(node, job);
    if (!node_is_witness(node))
        probation_on_write(node);
    writes_logged(node);
    lost_saved(node, job);
    promise_saved(node, job);
    repair_saved(node, job);
    defrag_saved(node, job);
    if (removed != NULL)
        node->host.removed(node->host.arg, removed);
    log_job_free(job);
}

static void state_done(void *arg, struct state_job *job)
{
    apply_flushed(arg, job);
}

static void snapshot_done(void *arg, struct snapshot_job *job)
{
    bool is_for_sender = job->type <= SNAPSHOT_DROP;
    if (is_for_sender)
        sender_job_done(arg, job);
    else if (job->type == SNAPSHOT_SCRUB || job->type == SNAPSHOT_END_SCRUB)
        scrub_done(arg, job);
    else if (job->type == SNAPSHOT_REWRITE)
        defrag_job_done(arg, job);
    else
        fetch_done(arg, job);
}

void node_on_storage(struct node *node)
{
    node->log->ops->drain(node->log, log_done, node);
    outbox_release(node);
    node->state->ops->drain(node->state, state_done, node);
    if (node->snapshots != NULL)
        node->snapshots->ops->drain(node->snapshots, snapshot_done, node);
    space_on_storage(node);
    if (!node_is_witness(node))
        reads_on_pages(node);
    node_wake(node);
}

/* ---- startup */

static void trace(void *arg, uint32_t what, const uint64_t v[4])
{
    (void)arg;
    log_debug("raft", "event=%s a=%" PRIu64 " b=%" PRIu64 " c=%" PRIu64 " d=%" PRIu64,
              raft_trace_name(what), v[0], v[1], v[2], v[3]);
}

static void start_raft(struct node *node, const struct log_boot *log)
{
    const struct node_config *config = &node->config;
    struct raft_config raft_config = {
        .self = config->identity.id,
        .incarnation = raft_incarnation_of(config->identity.incarnation),
        .election_min_ms = config->election_min_ms,
        .election_max_ms = config->election_max_ms,
        .heartbeat_ms = config->heartbeat_ms,
        .batch_entries = RAFT_BATCH_MAX,
        .max_inflight = MAX_INFLIGHT,
        .witness = config->identity.witness,
        .pre_vote = config->pre_vote,
        .check_quorum = config->check_quorum,
        .seed = config->seed,
        .trace = log_get_level() >= LOG_LEVEL_DEBUG ? trace : NULL,
    };
    struct raft_boot boot = {
        .term = log->term,
        .vote = log->vote,
        .base_index = log->base,
        .base_term = log->base_term,
        .last_index = log->last,
        .commit = node->modes.stateless ? log->base : statemachine_applied(node->sm),
        .stateless = node->modes.stateless,
        .promised_ms = promise_longest_ms(node),
        .ranges = log->ranges,
        .n_ranges = log->n_ranges,
    };
    struct raft_config_at *configs = configs_for_boot(node, &boot.n_configs);
    boot.members = node->configs->at[0].configuration.members;
    boot.configs = configs;
    core_start(node, &raft_config, &boot);
    free(configs);
}

static void start_modules(struct node *node, const struct log_boot *log)
{
    node->timers = memory_new(sizeof *node->timers);
    serving_start(node);
    backup_end_start(node);
    log_writer_start(node, log);
    promise_start(node);
    start_raft(node, log);
    cluster_clock_start(node);
    forwarded_start(node);
    compact_start(node, log->base);
    for (const struct node_task *task = TASKS; task != TASKS + N_TASKS; task++)
        if (task->start != NULL)
            task->start(node);
    TAILQ_INIT(&node->infos);
    TAILQ_INIT(&node->changes);
}

static enum err boot_stores(struct node *node, struct error_text *why)
{
    struct log_boot log = { 0 };
    enum err err = node->log->ops->boot(node->log, &log);
    if (err != OK) {
        error_text_set(why, "the log cannot be read: %s", err_text(err));
        return err;
    }
    err = statemachine_new(node->state, &node->sm);
    if (err != OK) {
        error_text_set(why, "the state cannot be read: %s", err_text(err));
    } else if (statemachine_applied(node->sm) > log.last) {
        err = ERR_CORRUPT;
        error_text_set(why,
                       "the state is newer (entry %" PRIu64 ") than the log (entry %" PRIu64
                       "): the log directory was lost or replaced",
                       statemachine_applied(node->sm), log.last);
    } else if (statemachine_applied(node->sm) < log.base && !node->modes.stateless) {
        err = ERR_CORRUPT;
        error_text_set(why,
                       "the log begins after entry %" PRIu64 ", the state ends at entry %" PRIu64
                       ": "
                       "the state directory was lost or replaced",
                       log.base, statemachine_applied(node->sm));
    } else {
        err = configs_boot(node, log.first, log.last, why);
        if (err == OK)
            err = repair_boot(node, why);
        if (err == OK)
            start_modules(node, &log);
    }
    free(log.ranges);
    return err;
}

/* Frees the node and each module's struct.  A module that has not started has a NULL pointer in
 * `node`.  Whatever those structs own has already been freed by the modules' `fini` functions. */
static void free_memory(struct node *node)
{
    free(node->applying);
    free(node->backup_end);
    free(node->charge_limit);
    cluster_clock_stop(node);
    free(node->compaction);
    free(node->core);
    free(node->defrag);
    free(node->digests);
    free(node->expiry);
    free(node->fetch);
    free(node->latency);
    free(node->leadership);
    free(node->lease_clock);
    free(node->log_writer);
    free(node->open_keepalives);
    free(node->outbox);
    free(node->probation);
    free(node->reports);
    free(node->promise);
    free(node->promotion);
    free(node->reads);
    free(node->repair);
    free(node->retention);
    free(node->scrub);
    free(node->sender);
    free(node->serving);
    free(node->space);
    free(node->split);
    free(node->survivors);
    free(node->timers);
    free(node->waiters);
    free(node->lock_views);
    free(node->watches);
    free(node->writes);

    configs_fini(node);
    statemachine_free(node->sm);
    free(node->raft);
    free(node->peers);
    free(node);
}

enum err node_new(const struct node_config *config, const struct node_host *host,
                  struct log_store *log, struct state_store *state,
                  struct snapshot_store *snapshots, struct network *network, struct node **out,
                  struct error_text *why)
{
    ASSERT(config->n_members <= MEMBERS_MAX);
    struct node *node = memory_new(sizeof *node);
    node->config = *config;
    node->host = *host;
    node->log = log;
    node->state = state;
    node->modes.stateless = state->damaged;
    node->snapshots = snapshots;
    node->network = network;
    node->peers = memory_new_array(PEERS_MAX, sizeof *node->peers);
    node->on_update = on_update;
    node->complete = status_complete;
    node->on_barrier_passed = on_barrier_passed;
    /* A late reply to a request from before a restart must not match a new request.  So the high 32
     * bits of the request ids are random, and never zero. */
    node->next_request = (node->config.seed | 1) << 32;

    enum err err = boot_stores(node, why);
    if (err != OK) {
        free_memory(node);
        return err;
    }
    lost_load(node);
    peers_greet_all(node);
    check_removed(node);
    log_info("started",
             "id=%016" PRIx64 " cluster=%016" PRIx64 " term=%" PRIu64 " last_index=%" PRIu64
             " applied=%" PRIu64 " members=%u",
             config->identity.id, config->identity.cluster, node->term, raft_last_index(node->raft),
             statemachine_applied(node->sm), configs_current(node)->members.n);
    *out = node;
    return OK;
}

/* ---- shutdown */

void node_stop(struct node *node, uint32_t timeout_ms)
{
    node->modes.stopping = true;
    node->timers->stop_ms = node_now(node) + timeout_ms;
    node_wake(node);
}

bool node_stopped(const struct node *node)
{
    if (!node->modes.stopping)
        return false;
    if (node_now(node) >= node->timers->stop_ms)
        return true;
    bool awaits_handover = node->role == RAFT_LEADER && leadership_has_successor(node);
    bool is_flushed = statemachine_applied(node->sm) == statemachine_durable_index(node->sm) &&
                      !statemachine_needs_flush_now(node->sm);
    return !awaits_handover && !has_requests(node) && waiters_count(node) == 0 && is_flushed;
}

void node_free(struct node *node)
{
    if (node == NULL)
        return;
    node->modes.stopping = true;
    end_requests(node, EXPIRE_ALL);
    for (const struct node_task *task = TASKS; task != TASKS + N_TASKS; task++)
        if (task->fini != NULL)
            task->fini(node);
    free_memory(node);
}
