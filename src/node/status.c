/* status.c - collects the node's status, statistics and member list from all modules. /status,
 * /metrics and `holdfast doctor` show them. */

#include <node/status.h>

#include <base/arithmetic.h>
#include <base/encoding/text.h>
#include <base/err.h>
#include <base/limits.h>
#include <base/panic.h>
#include <base/slice.h>
#include <node/health/backup_lag.h>
#include <node/health/health_reports.h>
#include <node/health/latency.h>
#include <node/health/member_health.h>
#include <node/health/repair.h>
#include <node/health/scrub_schedule.h>
#include <node/health/serving.h>
#include <node/identity/split.h>
#include <node/identity/survivors.h>
#include <node/identity/verdict.h>
#include <node/log/log_writer.h>
#include <node/node.h>
#include <node/replication/cluster_clock.h>
#include <node/requests/access.h>
#include <node/requests/leases/leases.h>
#include <node/requests/writes/history_retention.h>
#include <node/shared/configs.h>
#include <node/shared/modes.h>
#include <node/shared/peers.h>
#include <node/shared/timeouts.h>
#include <node/situation.h>
#include <node/snapshot/defragmenter.h>
#include <node/snapshot/snapshot_fetch.h>
#include <node/snapshot/snapshot_send.h>
#include <node/space/space.h>
#include <peer/peer.h>
#include <raft/raft.h>
#include <statemachine/statemachine.h>
#include <statemachine/statemachine_auth.h>
#include <statemachine/statemachine_compaction.h>
#include <statemachine/statemachine_import.h>
#include <statemachine/statemachine_leases.h>
#include <statemachine/statemachine_members.h>
#include <statemachine/statemachine_quotas.h>
#include <statemachine/statemachine_reads.h>
#include <wire/command/command.h>
#include <wire/command/command_quota.h>
#include <wire/configuration.h>
#include <wire/member_report.h>

#include <stdio.h>
#include <string.h>

static void leader_http(const struct node *node, char out[ADDRESS_MAX + 1])
{
    const struct member_info *leader = statemachine_member(node->sm, node->leader);
    if (node->leader == node->config.identity.id)
        memcpy(out, node->config.http_addr, ADDRESS_MAX + 1);
    else
        text_copy(out, ADDRESS_MAX + 1, leader != NULL ? leader->http_addr : slice_text(""));
}

/* Lists in `out->waits_for` the unavailable voters whose return would let the cluster elect a
 * leader.
 *
 * Call when the witness refuses to vote for this node, because this node's log ends before the
 * index `mark`.  Only another voter can have the missing entries. */
static void note_witness_refusal(const struct node *node, raft_index mark, struct node_status *out)
{
    struct node_member members[MEMBERS_MAX];
    uint32_t n = node_members(node, members);
    for (const struct node_member *at = members; at < members + n; at++) {
        if (!at->voter || at->witness || at->id == out->id)
            continue;
        /* `enum health` is ordered from best to worst.  Even a member that is shutting down counts
         * as available, because it can still win an election. */
        bool is_available = health_of(node, at->id) <= HEALTH_STOPPING;
        if (is_available)
            continue;
        out->refused_by_mark = mark;
        text_append(out->waits_for, sizeof out->waits_for, ",",
                    at->name[0] != '\0' ? at->name : at->raft_addr);
    }
}

static void witness_status(const struct node *node, struct node_status *out)
{
    out->witness = node_is_witness(node);
    /* A witness stores no data, so its free space means nothing, and is reported as 0.  It also
     * applies no entries, so its lag (`leader_commit` minus `applied`) would grow forever.  Report
     * `leader_commit` as 0 too, so that the witness does not appear to lag. */
    if (out->witness)
        out->leader_commit = out->free_bytes = 0;
    out->bypassed = node->modes.bypassed;
    if (node->fewer_copies_since_ms != 0)
        out->fewer_copies_ms = node_now(node) - node->fewer_copies_since_ms + 1;
    if (node->leader != 0)
        return;
    for (uint32_t i = 0; i < node->n_peers && out->refused_by_mark == 0; i++)
        if (raft_is_before(raft_last_position(node->raft), node->peers[i].report.mark))
            note_witness_refusal(node, node->peers[i].report.mark.index, out);
}

/* A restored or recovered state still has the time of the earlier cluster's last backup.  If the
 * founder's clock was ahead, the two times cannot be compared yet. */
static uint64_t own_last_backup_ms(const struct node *node)
{
    uint64_t backup_ms = statemachine_last_backup_ms(node->sm);
    uint64_t founded_ms = node->config.identity.lineage.founded_ms;
    return backup_ms < founded_ms && founded_ms <= cluster_clock_now(node) ? 0 : backup_ms;
}

void node_status(const struct node *node, struct node_status *out)
{
    uint64_t now_ms = node_now(node);
    *out = (struct node_status){
        .id = node->config.identity.id,
        .leader = node->leader,
        .vote = node->vote,
        .role = node->role,
        .term = node->term,
        .commit = node->commit,
        .applied = statemachine_applied(node->sm),
        .first = raft_first_index(node->raft),
        .last = raft_last_position(node->raft).index,
        .durable = statemachine_durable_index(node->sm),
        .revision = statemachine_revision(node->sm),
        .confirmed_revision = node->confirmed_revision,
        .leader_changes = node->stats.leader_changes,
        .keys = statemachine_keys(node->sm),
        .timeline = statemachine_timeline(node->sm),
        .catching_up = node_is_catching_up(node),
        .digest = statemachine_digest(node->sm),
        .divergence = statemachine_divergence(node->sm),
        .auth_enabled = node->auth_enabled,
        .has_identities = statemachine_has_identities(node->sm),
        .importing = statemachine_is_importing(node->sm),
        .situations = verdict_situations(node),
        .heartbeat_ms = node->config.heartbeat_ms,
        .wall_ms = node->host.wall_ms(node->host.arg),
        .clock_ms = cluster_clock_now(node),
        .log_write_us = log_writer_us(node),
        .disk_stalled = node->modes.disk_stalled,
        .stopping = node->modes.stopping,
        .unknown_entry = node->unknown.index,
        .defragmenting = defrag_is_running(node),
        .own_quota = node->config.quota,
        .last_backup_ms = own_last_backup_ms(node),
        .backup_lag_ms = backup_lag_ms(node),
        .backup_end = backup_lag_end(node),
    };
    out->split = situations_raise(out->situations, "split");
    space_status(node, out);
    fetch_status(node, out);
    reports_status(node, out);
    repair_status(node, out);
    scrub_status(node, out);
    if (node->role != RAFT_LEADER)
        out->leader_silence_ms =
            node->leader_contact_ms == 0 ? UINT64_MAX : now_ms - node->leader_contact_ms;
    out->election_due_ms = node_election_due_ms(node, now_ms);
    out->leader_commit = node->role == RAFT_LEADER ? node->commit : node->leader_commit;
    out->compacted = statemachine_compacted(node->sm);
    out->compacted_early = retention_compacted_early(node);
    /* Report the version in the applied configuration, at[0], and not in the newest one.  The
     * newest one may be uncommitted.  If a new leader discarded it, the reported version could go
     * down again. */
    out->cluster_version = node->configs->at[0].configuration.members.version;
    out->bootstrapping = configs_bootstrapping(node);
    out->voter = configs_is_voter(node, out->id);
    out->learner = !out->voter && configuration_slot(configs_current(node), out->id) >= 0;
    serving_obstacles(node, &out->obstacles);
    leader_http(node, out->leader_http);
    witness_status(node, out);
}

static uint64_t fullest_quota_percent(const struct node *node)
{
    uint64_t percent = 0;
    for (uint32_t i = 0; i < statemachine_n_quotas(node->sm); i++) {
        struct quota_info quota = statemachine_quota(node->sm, i);
        percent = max_u64(percent, quota_percent(&quota));
    }
    return percent;
}

void node_stats(struct node *node, struct node_stats *out)
{
    *out = node->stats;
    out->reads_waiting = node->n_reads;
    out->idempotency_keys = statemachine_idempotency_keys(node->sm);
    out->proposals_waiting = node->n_writes;
    out->proposals_waiting_bytes = node->writes_bytes;
    out->pending_bytes = statemachine_unsaved_bytes(node->sm);
    out->watches = node->n_watches;
    out->waiters = node->n_waiters;
    out->leases = statemachine_count_leases(node->sm, &out->leased_keys);
    out->history_revisions =
        statemachine_revision(node->sm) - statemachine_oldest(node->sm).revision;
    out->history_bytes = statemachine_history_bytes(node->sm);
    out->quotas = statemachine_n_quotas(node->sm);
    out->fullest_quota_percent = fullest_quota_percent(node);
    out->page_wait_us = latency_page_wait_us(node);
    out->pause_us = 1000 * (uint64_t)latency_pause_ms(node);
    node->log->ops->stats(node->log, &out->log);
    node->state->ops->stats(node->state, &out->state);
}

static uint64_t silence_of(const struct node *node, raft_id id)
{
    const struct peer *peer = peers_find(node, id);
    if (peer == NULL)
        return id == node->config.identity.id ? 0 : UINT64_MAX;
    return peer->last_contact_ms == 0 ? UINT64_MAX : node_now(node) - peer->last_contact_ms;
}

static bool find_announcement(const struct node *node, raft_id id, struct member_info *out)
{
    const struct member_info *applied = statemachine_member(node->sm, id);
    if (applied != NULL)
        *out = *applied;
    return applied != NULL || configs_find_announcement(node, id, out);
}

uint32_t node_members(const struct node *node, struct node_member *out)
{
    const struct configuration *current = configs_current(node);
    for (uint32_t i = 0; i < current->members.n; i++) {
        const struct raft_member *at = &current->members.at[i];
        struct node_member *member = &out[i];
        *member = (struct node_member){ .id = at->id,
                                        .voter = at->voter || at->old_voter,
                                        .leaving = at->leaving,
                                        .stays = current->stays[i],
                                        .replaces = current->replaces[i],
                                        .silence_ms = silence_of(node, at->id) };
        reports_member(node, member);
        struct link_status link = peers_link_status(node, at->id);
        member->receiving = link.receiving;
        member->auth_stance = link.auth_stance;
        if (link.failure != NULL)
            member->link = *link.failure;
        snprintf(member->raft_addr, sizeof member->raft_addr, "%s", current->raft_addr[i]);
        struct member_info info;
        if (find_announcement(node, at->id, &info)) {
            text_copy(member->raft_addr, sizeof member->raft_addr, info.raft_addr);
            text_copy(member->name, sizeof member->name, info.name);
            text_copy(member->http_addr, sizeof member->http_addr, info.http_addr);
        }
        const struct peer *peer = peers_find(node, at->id);
        /* The initial configuration does not say which members are witnesses.  So a member also
         * counts as a witness if its own status report says so. */
        member->witness =
            at->witness || (peer != NULL ? peer->report.witness : node_is_witness(node));
        member->can_lead = at->voter && !member->witness && health_of(node, at->id) <= HEALTH_FULL;
        member->priority = peer != NULL ? peer->report.priority : node->config.leader_priority;
        /* If the member has notified this node directly that it has moved, report that address
         * instead of the one from the log.  The log may be out of date: the member may be unable to
         * commit its new address as long as the others look for it at the old one. */
        if (peer != NULL && peer->moved)
            memcpy(member->raft_addr, peer->raft_addr, sizeof member->raft_addr);
    }
    return current->members.n;
}

const char *node_address(const struct node *node, raft_id id)
{
    const struct peer *peer = peers_find(node, id);
    return peer != NULL ? peer->raft_addr : NULL;
}

static uint32_t list_transfers(const struct node *node, struct node_transfer *out)
{
    uint32_t n = 0;
    if (fetch_transfer(node, &out[n]))
        n++;
    if (defrag_transfer(node, &out[n]))
        n++;
    return n + sender_transfers(node, out + n, NODE_TRANSFERS_MAX - n);
}

/* Returns the index of the first log entry that has `term`.  `last` is the index of the last entry
 * that has it.  Terms never decrease along the log, so a binary search works. */
static raft_index first_index_of_term(const struct raft *raft, raft_term term, raft_index last)
{
    raft_index low = raft_first_index(raft);
    raft_index high = last;
    while (low < high) {
        raft_index middle = low + (high - low) / 2;
        if (raft_term_at(raft, middle) == term)
            high = middle;
        else
            low = middle + 1;
    }
    return high;
}

static uint32_t newest_log_terms(const struct raft *raft, struct raft_term_range *out)
{
    uint32_t n = 0;
    raft_index last = raft_last_index(raft);
    while (last >= raft_first_index(raft) && n < NODE_LOG_TERMS_MAX) {
        raft_term term = raft_term_at(raft, last);
        raft_index first = first_index_of_term(raft, term, last);
        out[n++] = (struct raft_term_range){ .first = first, .term = term };
        last = first - 1;
    }
    return n;
}

/* ---- completing a client request */

void status_complete(struct node *node, struct op *op)
{
    if (op->type == OP_KEEPALIVE)
        leases_decode_keepalive(op);
    if (op->err == ERR_QUOTA_EXCEEDED)
        access_hide_quota(node, op);
    if (op->status != NULL)
        node_status(node, op->status);
    if (op->cluster != NULL) {
        const struct other_cluster *other = split_other_cluster(node);
        op->cluster->other = other != NULL ? *other : (struct other_cluster){ 0 };
        op->cluster->n_survivors = survivors_list(node, op->cluster->survivors);
        op->cluster->last_term = raft_last_position(node->raft).term;
        op->cluster->n = node_members(node, op->cluster->at);
        op->cluster->knows_first = statemachine_first_configuration(node->sm, &op->cluster->first);
        op->cluster->n_transfers = list_transfers(node, op->cluster->transfers);
        op->cluster->n_log_terms = newest_log_terms(node->raft, op->cluster->log_terms);
        op->cluster->may_operate = op->err != ERR_UNAUTHENTICATED && access_may_operate(node, op);
        statemachine_token_warnings(node->sm, cluster_clock_now(node), op->cluster->may_operate,
                                    &op->cluster->tokens);
    }
    if (op->stats != NULL)
        node_stats(node, op->stats);
    enum err err = op->err;
    op->done(op);
    /* Every request completes through this function, so this single check reports any corruption
     * that a request has found. */
    if (err == ERR_CORRUPT)
        node_damaged(node, err);
}

bool status_redirect_to_leader(struct node *node, struct op *op)
{
    struct node_status status;
    ASSERT(op->status != NULL);
    node_status(node, &status);
    if (status.role == RAFT_LEADER || status.leader_http[0] == '\0')
        return false;
    op->elsewhere = true;
    node_complete(node, op, ERR_NO_LEADER);
    return true;
}
