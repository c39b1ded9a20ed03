/* events.c - the events of Raft, of the network and of the storage threads. */
#include <node/events.h>

#include <base/err.h>
#include <base/log.h>
#include <node/apply/apply_log.h>
#include <node/health/health_reports.h>
#include <node/health/probation.h>
#include <node/health/repair.h>
#include <node/health/scrub_schedule.h>
#include <node/health/serving.h>
#include <node/identity/digest_check.h>
#include <node/identity/founding.h>
#include <node/identity/lost_writes.h>
#include <node/identity/refusals.h>
#include <node/identity/split.h>
#include <node/identity/verdict.h>
#include <node/inbox.h>
#include <node/log/leader_promise.h>
#include <node/log/log_writer.h>
#include <node/membership/change_requests.h>
#include <node/node.h>
#include <node/replication/cluster_clock.h>
#include <node/replication/outbox.h>
#include <node/requests/parking.h>
#include <node/requests/reads/reads.h>
#include <node/requests/writes/writes.h>
#include <node/shared/configs.h>
#include <node/snapshot/defragmenter.h>
#include <node/snapshot/log_compaction.h>
#include <node/snapshot/snapshot_fetch.h>
#include <node/snapshot/snapshot_send.h>
#include <node/space/space.h>
#include <peer/peer.h>
#include <peer/refusal.h>
#include <statemachine/statemachine_members.h>
#include <storage/log_store.h>
#include <storage/snapshot_store.h>
#include <storage/state_store.h>
#include <wire/configuration.h>

#include <inttypes.h>

static const char REMOVED_ROW[] = "removed";

void events_end_refused_requests(struct node *node)
{
    enum err refusal = serving_refusal(node, GATE_IN_FLIGHT);
    if (refusal == OK)
        return;
    reads_refuse_all(node, refusal);
    writes_refuse_all(node, refusal);
    parking_refuse_all(node, refusal);
}

static void note_removed(struct node *node, enum removal cause)
{
    if (node->modes.removed)
        return;
    node->modes.removed = true;
    log_warn("this node was removed from the cluster", "cause=%s", removal_name(cause));
    log_writer_save_row(node, REMOVED_ROW, removal_name(cause));
    events_end_refused_requests(node);
}

/* A witness lacks the cause, so it waits for the refusals of the others. */
void events_check_removed(struct node *node)
{
    enum removal cause = statemachine_removal(node->sm, node->config.identity.id);
    if (cause < REMOVAL_UNKNOWN)
        note_removed(node, cause);
}

void events_on_update(struct node *node, const struct raft_update *update, bool new_leader)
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

void events_on_applied(struct node *node, const struct record *record,
                       const struct command_result *result)
{
    digest_applied(node);
    configs_applied(node, record->index);
    if (record->kind == RAFT_MEMBERS)
        events_check_removed(node);
    space_on_applied(node, result);
    writes_applied(node, record, result);
}

void events_on_installed(void *arg)
{
    struct node *node = arg;
    fetch_installed(node);
    configs_installed(node);
    events_check_removed(node);
    cluster_clock_on_new_state(node);
    digest_start(node);
    apply_start(node);
    space_start(node);
    compact_start(node, raft_first_index(node->raft) - 1);
    writes_on_snapshot(node);
    reads_applied(node);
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
