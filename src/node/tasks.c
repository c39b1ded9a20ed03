/* tasks.c - the table TASKS lists everything that runs in one iteration of the event loop. */
#include <node/tasks.h>

#include <base/arithmetic.h>
#include <node/apply/apply_log.h>
#include <node/draining.h>
#include <node/events.h>
#include <node/health/health_reports.h>
#include <node/health/latency.h>
#include <node/health/leadership.h>
#include <node/health/probation.h>
#include <node/health/repair.h>
#include <node/health/scrub_schedule.h>
#include <node/health/serving.h>
#include <node/identity/digest_check.h>
#include <node/identity/founding.h>
#include <node/identity/refusals.h>
#include <node/identity/split.h>
#include <node/identity/survivors.h>
#include <node/identity/verdict.h>
#include <node/log/leader_promise.h>
#include <node/log/log_writer.h>
#include <node/membership/change_requests.h>
#include <node/membership/greetings.h>
#include <node/membership/leader_info.h>
#include <node/membership/learner_promotion.h>
#include <node/node.h>
#include <node/op_dispatch.h>
#include <node/replication/outbox.h>
#include <node/replication/raft_core.h>
#include <node/requests/leases/leases.h>
#include <node/requests/locks/lock_views.h>
#include <node/requests/parking.h>
#include <node/requests/reads/reads.h>
#include <node/requests/waiting/waiters.h>
#include <node/requests/watches/watches.h>
#include <node/requests/writes/announcement.h>
#include <node/requests/writes/charge_limit.h>
#include <node/requests/writes/history_retention.h>
#include <node/requests/writes/quota_count.h>
#include <node/requests/writes/revision_floor.h>
#include <node/requests/writes/state_clock.h>
#include <node/requests/writes/writes.h>
#include <node/shared/peers.h>
#include <node/snapshot/defragmenter.h>
#include <node/snapshot/log_compaction.h>
#include <node/snapshot/snapshot_fetch.h>
#include <node/snapshot/snapshot_send.h>
#include <node/space/space.h>
#include <statemachine/statemachine.h>
#include <statemachine/statemachine_reads.h>

/* Pending requests are checked for timeouts at this interval. */
enum { TICK_MS = 20 };

static void tick(struct node *node)
{
    if (node->now_ms < node->timers.tick_ms)
        return;
    node->timers.tick_ms = node->now_ms + TICK_MS;
    op_dispatch_expire(node, node->now_ms);
    peers_expire(node, node->now_ms);
    promise_update_longest(node, node->now_ms);
    repair_tick(node);
    serving_tick(node);
    /* Update the time up to which this node's data is known to be current.  A follower does so on
     * each heartbeat, but a leader receives no heartbeats and needs this periodic call. */
    reads_update_freshness(node);
    announcement_tick(node);
}

static void apply(struct node *node)
{
    statemachine_begin_batch(node->sm);
    if (apply_run(node, events_on_applied)) {
        reads_applied(node);
        info_applied(node);
    }
    statemachine_end_batch(node->sm);
}

static void compare_digests(struct node *node)
{
    if (digest_run(node, node->now_ms))
        events_end_refused_requests(node);
}

static void fetch(struct node *node)
{
    if (fetch_begins_install(node))
        node->state->ops->install(node->state, events_on_installed, node);
    fetch_run(node);
    /* `snapshot_too_large` says that the node needs a snapshot and has no disk space for it.  Clear
     * the flag if the node has caught up from the log instead, and so needs no snapshot any
     * more. */
    if (!node->modes.stateless && statemachine_applied(node->sm) >= node->missed_index)
        node->modes.snapshot_too_large = false;
}

static uint64_t tick_deadline(const struct node *node)
{
    return op_dispatch_has_requests(node) ? node->timers.tick_ms : UINT64_MAX;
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
    { .run = events_end_refused_requests, .runs_on_witness = true },
    { .start = leadership_start, .run = leadership_run },

    /* Apply committed entries, and then notify the watchers.  Clients are waiting for both tasks,
     * so each may use half of the processor time that is left in this iteration. */
    { .start = apply_start, .run = apply, .budget_divisor = 2 },
    { .start = watches_start, .run = watches_run, .fini = watches_fini, .budget_divisor = 2 },
    /* End the parked requests that were cancelled, have timed out, or have lost permission. */
    { .start = parking_start,
      .run = parking_run,
      .deadline = parking_deadline,
      .budget_divisor = 8 },
    /* `tick` fails the requests that have timed out.  It runs after entries are applied, because
     * applying may still complete those requests. */
    { .run = tick, .deadline = tick_deadline, .runs_on_witness = true },
    /* waiters_run continues the writes that wait for a condition.  Each such write waits on an
     * internal watch, which watches_run or parking_run can end.  So waiters_run comes after both,
     * and sees an ended watch in the same iteration. */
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
    { .run = announcement_run, .deadline = announcement_deadline, .runs_on_witness = true },
    { .run = state_clock_run, .deadline = state_clock_deadline },
    { .start = revision_floor_start, .run = revision_floor_run },
    { .run = quota_count_run, .deadline = quota_count_deadline },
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

    { .run = greetings_run, .deadline = greetings_deadline, .runs_on_witness = true },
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
    /* A shutdown hands over the leadership.  This task must run after writes_run, so that
     * the leader proposes its last writes first. */
    { .run = draining_run, .deadline = draining_deadline, .runs_on_witness = true },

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

void tasks_start(struct node *node)
{
    for (const struct node_task *task = TASKS; task != TASKS + N_TASKS; task++)
        if (task->start != nullptr)
            task->start(node);
}

void tasks_fini(struct node *node)
{
    for (const struct node_task *task = TASKS; task != TASKS + N_TASKS; task++)
        if (task->fini != nullptr)
            task->fini(node);
}
