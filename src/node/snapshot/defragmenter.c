/* defragmenter.c - replaces the log file and the state file by copies without free pages, while the
 * node keeps serving.  A defragmentation has these steps:
 *
 *   1. The state machine deletes the key versions that compaction has discarded, and flushes its
 *      changes to the state file.  The log then drops all entries that the state file includes.
 *      So neither copy will contain a discarded value.
 *   2. The log file is copied.  It goes first because its copy is small, and replacing the old
 *      log file frees disk space for the next step.
 *   3. The state file is copied, and the copy is installed like a snapshot from the leader.  The
 *      copy has the same rows as the old file, so the state machine can keep its buffer of
 *      unflushed changes. */
#include <node/snapshot/defragmenter.h>

#include <base/encoding/text.h>
#include <base/err.h>
#include <base/log.h>
#include <base/os/shortage.h>
#include <base/panic.h>
#include <base/progress_report.h>
#include <node/apply/apply_log.h>
#include <node/log/log_writer.h>
#include <node/op_list.h>
#include <node/snapshot/log_compaction.h>
#include <node/snapshot/snapshot_fetch.h>
#include <node/snapshot/snapshot_send.h>
#include <node/space/space.h>
#include <node/space/space_budget.h>
#include <node/space/space_sample.h>
#include <raft/raft.h>
#include <statemachine/statemachine.h>
#include <statemachine/statemachine_checks.h>
#include <statemachine/statemachine_compaction.h>
#include <storage/meta_table.h>

#include <inttypes.h>
#include <stdio.h>

enum {
    /* Before it drops log entries, a defragmentation waits up to this long for followers that still
     * need them.  A follower that is still behind after that gets a snapshot. */
    FOLLOWER_WAIT_MS = 5000,
    /* If a full disk keeps the state from being flushed, a defragmentation waits this long and then
     * fails. */
    STALL_MS = 30 * 1000,
    /* Writes must wait while the log is copied, so a defragmentation first shortens the log.  It
     * flushes the state, and drops the entries that the flush covers.  It repeats these steps until
     * at most FEW_ENTRIES entries are left, or for at most ROUNDS_MAX rounds. */
    FEW_ENTRIES = 1000,
    ROUNDS_MAX = 3,
};

static const char INSTALL_ROW[] = "install";

enum phase {
    IDLE,
    /* Waits until the state is flushed to its file.  The flush must include the deletion of all
     * compacted key versions. */
    FLUSHING,
    /* Waits until the log has dropped the entries that the flushed state covers. */
    DROPPING,
    REWRITING_LOG,
    /* Waits until any running flush of the state has finished.  From this phase on,
     * node->modes.rewriting prevents new flushes. */
    PAUSING,
    REWRITING_STATE,
    /* Waits until the decision to install the rewritten state file is durable in the log store.
     * After a crash, the node finds that decision and finishes the installation. */
    SAVING,
    INSTALLING,
};

struct defrag {
    enum phase phase;
    /* The requests that the current defragmentation will complete, and the requests that wait for
     * the next one. */
    struct op_list running, waiting;
    struct defrag_op sizes;
    /* Before the files are copied, the state must be flushed up to this log index, and the log must
     * drop its entries up to this index. */
    raft_index index;
    /* The revision up to which the history was compacted when the defragmentation began.  The state
     * is not copied until the old key versions from that compaction have been deleted. */
    uint64_t compacted;
    unsigned round;
    uint64_t begun_ms, dropping_ms, copying_ms;
    /* These two fields let abort_if_needed detect a stuck defragmentation.  Before copying the
     * files, a defragmentation waits for state flushes and log compactions.  `writes` is the last
     * seen total of both, and `progress_ms` is when that total last changed. */
    uint64_t writes, progress_ms;
    struct snapshot_job job;
};

void defrag_start(struct node *node)
{
    node->defrag = node_alloc(node, sizeof *node->defrag);
    TAILQ_INIT(&node->defrag->running);
    TAILQ_INIT(&node->defrag->waiting);
}

bool defrag_is_running(const struct node *node)
{
    return node->defrag->phase != IDLE;
}

bool defrag_transfer(const struct node *node, struct node_transfer *out)
{
    struct defrag *defrag = node->defrag;
    uint64_t done = defrag->job.done_bytes;
    *out = (struct node_transfer){ .kind = TRANSFER_DEFRAG };
    if (defrag->phase >= REWRITING_STATE)
        out->progress = (struct task_progress){ PROGRESS_BYTES, done, defrag->job.total_bytes, done,
                                                node_now(node) - defrag->copying_ms };
    return defrag_is_running(node);
}

static void complete(struct node *node, struct op_list *ops, enum err err, const char *why)
{
    for (struct op *op; (op = op_list_pop(ops)) != NULL;) {
        op->defrag = node->defrag->sizes;
        op_set_why(op, why);
        node_complete(node, op, err);
    }
}

static uint64_t file_bytes(struct node *node)
{
    const struct space_sample *sample = space_sample_now(node);
    return sample->log.space.file_bytes + sample->state.space.file_bytes;
}

static void finish(struct node *node, enum err err, const char *why)
{
    struct defrag *defrag = node->defrag;
    if (err == OK)
        log_info("defragmented", "bytes_before=%" PRIu64 " bytes_after=%" PRIu64 " ms=%" PRIu64,
                 defrag->sizes.bytes_before, defrag->sizes.bytes_after,
                 node_now(node) - defrag->begun_ms);
    else if (err != ERR_SHUTTING_DOWN)
        log_warn("the defragmentation failed", "why=\"%s\"", why != NULL ? why : err_text(err));
    defrag->phase = IDLE;
    node->modes.rewriting = false;
    node_wake(node);
    complete(node, &defrag->running, err, why);
}

static void fail_to_copy(struct node *node, enum err err, enum shortage shortage, const char *what,
                         uint64_t bytes)
{
    char size[TEXT_SIZE_MAX], why[160];
    text_size(bytes, size);
    if (shortage == SHORTAGE_BLOCKS)
        snprintf(
            why, sizeof why,
            "this node's disk has no space for a copy of its %s, which takes %s with its reserve",
            what, size);
    else
        snprintf(why, sizeof why, "this node cannot copy its %s: %s", what,
                 shortage_cause(shortage));
    node->defrag->sizes.shortage = shortage;
    finish(node, err, err == ERR_NO_SPACE ? why : NULL);
}

static void fail_to_flush(struct node *node)
{
    char why[160];
    node->defrag->sizes.shortage = space_last_sample(node)->state.space.shortage;
    snprintf(why, sizeof why, "this node cannot flush its state: %s",
             shortage_cause(node->defrag->sizes.shortage));
    finish(node, ERR_NO_SPACE, why);
}

/* ---- shortening and copying the log */

static void begin_round(struct node *node)
{
    struct defrag *defrag = node->defrag;
    defrag->phase = FLUSHING;
    defrag->round++;
    defrag->index = statemachine_readable_index(node->sm);
    apply_demand_flush(node, defrag->index, defrag->compacted);
}

static void serve_waiting(struct node *node)
{
    struct defrag *defrag = node->defrag;
    struct op_list cancelled;
    op_list_expire(&defrag->waiting, 0, true, &cancelled);
    complete(node, &cancelled, ERR_OVERLOADED, NULL);
    if (node->modes.stopping || node->log->ops->rewrite == NULL || node->snapshots == NULL)
        complete(node, &defrag->waiting, node->modes.stopping ? ERR_SHUTTING_DOWN : OK, NULL);
    if (TAILQ_EMPTY(&defrag->waiting) || defrag->phase != IDLE || !fetch_is_idle(node))
        return;
    TAILQ_CONCAT(&defrag->running, &defrag->waiting, link);
    defrag->compacted = statemachine_compacted(node->sm);
    defrag->begun_ms = defrag->progress_ms = node_now(node);
    defrag->sizes = (struct defrag_op){ .bytes_before = file_bytes(node) };
    defrag->round = 0;
    begin_round(node);
}

void defrag_submit(struct node *node, struct op *op)
{
    op->deadline_ms = UINT64_MAX;
    TAILQ_INSERT_TAIL(&node->defrag->waiting, op, link);
    serve_waiting(node);
}

static void on_log_rewritten(void *arg, enum err err, enum shortage shortage)
{
    struct node *node = arg;
    if (err != OK) {
        fail_to_copy(node, err, shortage, "log",
                     space_sample_now(node)->log.used_bytes + LOG_LEAVES_DISK_BYTES);
        return;
    }
    node->defrag->phase = PAUSING;
    node->defrag->progress_ms = node_now(node);
    node->modes.rewriting = true;
}

static void drop_entries(struct node *node, uint64_t now_ms)
{
    struct defrag *defrag = node->defrag;
    bool waits = now_ms < defrag->dropping_ms + FOLLOWER_WAIT_MS &&
                 compact_is_needed_by_followers(node, defrag->index);
    if (waits || !compact_through(node, defrag->index))
        return;
    if (raft_last_index(node->raft) > defrag->index + FEW_ENTRIES && defrag->round < ROUNDS_MAX) {
        begin_round(node);
        return;
    }
    defrag->phase = REWRITING_LOG;
    node->log->ops->rewrite(node->log, on_log_rewritten, node);
}

/* ---- installing the copy of the state */

void defrag_job_done(struct node *node, const struct snapshot_job *job)
{
    char row[META_TEXT_MAX];
    if (job->err != OK) {
        fail_to_copy(node, job->err, job->shortage, "data", job->info.space + job->size);
        return;
    }
    ASSERT(job->info.index == statemachine_durable_index(node->sm));
    snprintf(row, sizeof row, "%" PRIu64 " %" PRIu64, job->info.index, job->info.term);
    node->defrag->phase = SAVING;
    log_writer_save_row(node, INSTALL_ROW, row);
}

static void on_installed(void *arg)
{
    struct node *node = arg;
    node->stats.defrags++;
    node->defrag->sizes.bytes_after = file_bytes(node);
    finish(node, OK, NULL);
}

void defrag_saved(struct node *node, const struct log_job *job)
{
    if (node->defrag->phase != SAVING || log_writer_saved_row(job, INSTALL_ROW) == NULL)
        return;
    node->defrag->phase = INSTALLING;
    node->state->ops->install(node->state, on_installed, node);
}

/* ---- work per loop iteration */

/* Checks whether the defragmentation must be given up.  If so, ends it and returns true.  It is
 * given up if the node is stopping, has begun to fetch a snapshot, or lacks the disk space to flush
 * its state.  Do not call this while the defragmented copy of a file is being written or
 * installed. */
static bool abort_if_needed(struct node *node, uint64_t now_ms)
{
    struct defrag *defrag = node->defrag;
    uint64_t writes = node->stats.flushes + node->stats.compactions;
    if (writes != defrag->writes)
        defrag->progress_ms = now_ms;
    defrag->writes = writes;
    /* A snapshot that this node is fetching will replace the state, so the defragmentation must
     * start over afterwards.  Move the clients' requests from `running` back to `waiting`.  The
     * empty `running` makes the code below end this defragmentation, without sending an error to
     * any client. */
    if (!fetch_is_idle(node))
        TAILQ_CONCAT(&defrag->waiting, &defrag->running, link);
    if (node->modes.stopping || TAILQ_EMPTY(&defrag->running))
        finish(node, ERR_SHUTTING_DOWN, NULL);
    else if (now_ms >= defrag->progress_ms + STALL_MS && node->modes.space_stalled)
        fail_to_flush(node);
    return defrag->phase == IDLE;
}

void defrag_run(struct node *node)
{
    uint64_t now_ms = node->now_ms;
    struct defrag *defrag = node->defrag;
    if (!TAILQ_EMPTY(&defrag->waiting))
        serve_waiting(node);
    if (defrag->phase < REWRITING_STATE || defrag->job.total_bytes == 0)
        /* The copying has not begun. Keep resetting its start time, so that the reported speed does
         * not include the preparation. */
        defrag->copying_ms = now_ms;
    bool is_preparing =
        defrag->phase == FLUSHING || defrag->phase == DROPPING || defrag->phase == PAUSING;
    if (!is_preparing || abort_if_needed(node, now_ms))
        return;
    if (defrag->phase == FLUSHING && apply_has_flushed(node, defrag->index, defrag->compacted)) {
        defrag->phase = DROPPING;
        defrag->dropping_ms = now_ms;
    }
    if (defrag->phase == DROPPING)
        drop_entries(node, now_ms);
    if (defrag->phase == PAUSING && !apply_is_flushing(node)) {
        sender_drop_unused(node);
        defrag->phase = REWRITING_STATE;
        defrag->job = (struct snapshot_job){ .type = SNAPSHOT_REWRITE,
                                             .size = space_last_sample(node)->reserve_bytes,
                                             .checks = &statemachine_checks };
        node->snapshots->ops->submit(node->snapshots, &defrag->job);
    }
}

void defrag_fini(struct node *node)
{
    complete(node, &node->defrag->running, ERR_SHUTTING_DOWN, NULL);
    complete(node, &node->defrag->waiting, ERR_SHUTTING_DOWN, NULL);
}
