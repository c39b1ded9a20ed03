/* member_health.c - determines each member's health, from the health that the member reports and
 * from its replication progress in the Raft core.
 *
 * Lag is measured in rounds, as in section 4.2.1 of the Raft thesis.  A round ends when the member
 * has stored all entries that the leader had at the start of the round.  The member *keeps up* if a
 * round takes less than raft_commit_timeout(). */
#include <node/health/member_health.h>

#include <node/replication/raft_core.h>
#include <node/shared/modes.h>
#include <node/shared/peers.h>
#include <node/shared/timeouts.h>
#include <node/space/space.h>
#include <node/space/space_sample.h>

enum health health_own(const struct node *node)
{
    const struct space_sample *space = space_last_sample(node);
    if (node->modes.stateless)
        return HEALTH_DAMAGED;
    if (node->modes.disk_stall_warning)
        return HEALTH_HUNG;
    if (node_is_out_of_space(node))
        return HEALTH_NO_SPACE;
    if (node_is_diverged(node))
        return HEALTH_DIVERGED;
    if (node_is_exiting(node))
        return HEALTH_STOPPING;
    if (node_is_behind(node))
        return HEALTH_BEHIND;
    if (space->report.free_bytes < space->granule_bytes ||
        node->best_reportable_health == HEALTH_FULL)
        return HEALTH_FULL;
    if (node->modes.rewriting)
        return HEALTH_DEFRAGMENTING;
    /* Otherwise its --leader-priority could bring back the leadership that it has handed over. */
    if (node->modes.duplicated)
        return HEALTH_SLOW;
    return node->symptoms != 0 || node->degraded != 0 ? HEALTH_SLOW : node->best_reportable_health;
}

static bool is_recent(const struct node *node, const struct peer *peer, uint64_t contact_ms)
{
    uint64_t timeout_ms = node_reply_timeout_ms(node) + peer->report.pause_ms;
    return contact_ms > node_ms_ago(node, timeout_ms);
}

/* Returns the log index that the peer must have acknowledged to be up to date.  For a witness, that
 * is the last no-op or configuration entry, because the leader asks a witness to acknowledge other
 * entries only when a commit depends on it. */
static raft_index expected_index(const struct node *node, const struct peer *peer)
{
    return peer->witness ? raft_last_noop_or_config(node->raft) : raft_last_index(node->raft);
}

enum health health_of(const struct node *node, raft_id id)
{
    const struct peer *peer = peers_find(node, id);
    struct raft_progress progress;
    if (id == node->config.identity.id)
        return health_own(node);
    if (peer == NULL || peer->silent || !core_progress(node, id, &progress))
        return HEALTH_DOWN;
    enum health reported = peer->report.health;
    if (node->role != RAFT_LEADER)
        return node_now(node) < peer->report_valid_until_ms ? reported : HEALTH_DOWN;
    /* A member with a hung disk or a damaged state may not answer heartbeats, but still sends
     * status reports.  As long as those arrive, return the health that the member reports instead
     * of HEALTH_DOWN. */
    if (reported >= HEALTH_HUNG && node_now(node) < peer->report_valid_until_ms)
        return reported;
    if (!is_recent(node, peer, progress.last_contact))
        return HEALTH_DOWN;
    bool is_bypassed = node->fewer_copies_since_ms != 0 && progress.voter && !peer->witness &&
                       progress.match < node->commit;
    bool has_timely_rounds = peer->health.term == node->term && peer->health.keeps_up;
    bool is_close_behind = has_timely_rounds && !progress.snapshot && !is_bypassed;
    bool keeps_up = is_close_behind || progress.match >= expected_index(node, peer);
    return keeps_up || reported > HEALTH_BEHIND ? reported : HEALTH_BEHIND;
}

uint64_t health_age_ms(const struct node *node, raft_id id)
{
    const struct health_record *record = &peers_find(node, id)->health;
    bool is_same = record->term == node->term && record->verdict == health_of(node, id);
    return is_same ? node_now(node) - record->verdict_ms : 0;
}

enum health health_of_majority(const struct node *node, const struct raft_members *members)
{
    uint32_t count[HEALTH_COUNT] = { 0 };
    uint32_t voters = 0;
    for (uint32_t i = 0; i < members->n; i++) {
        if (!members->at[i].voter)
            continue;
        voters++;
        count[health_of(node, members->at[i].id)]++;
    }
    uint32_t at_least_as_healthy = 0;
    for (enum health health = HEALTH_OK; health < HEALTH_DOWN; health++) {
        at_least_as_healthy += count[health];
        if (at_least_as_healthy > voters / 2)
            return health;
    }
    return HEALTH_DOWN;
}

static bool was_heard_since(const struct node *node, const struct peer *peer, uint64_t since_ms)
{
    for (const struct peer *other = node->peers; other < node->peers + node->n_peers; other++) {
        /* Ignore the last status report from `other` if it was already outdated at `since_ms`. */
        bool had_report_expired = other->report_valid_until_ms <= since_ms;
        if (!other->member || had_report_expired)
            continue;
        /* If `other` reports a round-trip time to `peer`, then `peer` has answered `other`. */
        bool reaches_peer = measured_round_trip_us(&other->report.measured, peer->id) > 0;
        if (reaches_peer)
            return true;
    }
    return peer->last_contact_ms >= since_ms;
}

/* Adds the interval since the last check to the downtime of `peer`, or resets the downtime if the
 * peer is up.
 *
 * The interval does not count if the fault may be the leader's own.  A long gap between two checks
 * means that the leader was stalled, and may not have read the peer's messages yet.  And a leader
 * that hears no majority may itself be cut off. */
static void count_down_time(const struct node *node, struct peer *peer, uint64_t now_ms)
{
    struct health_record *record = &peer->health;
    uint64_t gap_ms = now_ms - record->checked_ms;
    if (record->verdict != HEALTH_DOWN || was_heard_since(node, peer, record->checked_ms))
        record->down_ms = 0;
    else if (gap_ms <= node_reply_timeout_ms(node) &&
             health_of_majority(node, raft_members(node->raft, NULL, NULL)) != HEALTH_DOWN)
        record->down_ms += gap_ms;
    record->checked_ms = now_ms;
}

uint64_t health_down_ms(const struct node *node, raft_id id)
{
    const struct peer *peer = peers_find(node, id);
    if (peer == NULL || peer->health.term != node->term)
        return 0;
    return was_heard_since(node, peer, peer->health.checked_ms) ? 0 : peer->health.down_ms;
}

static void update_record(struct node *node, struct peer *peer, uint64_t now_ms)
{
    struct health_record *record = &peer->health;
    struct raft_progress progress = { 0 };
    core_progress(node, peer->id, &progress);
    if (record->term != node->term)
        *record = (struct health_record){
            .term = node->term, .is_late = true, .verdict = HEALTH_COUNT, .checked_ms = now_ms
        };
    if (progress.match >= record->round_index) {
        record->keeps_up = !record->is_late;
        record->is_late = false;
        record->round_index = expected_index(node, peer);
        record->round_ms = now_ms;
    } else if (now_ms > record->round_ms + raft_commit_timeout(node->raft)) {
        record->keeps_up = false;
        record->is_late = true;
    }
    enum health verdict = health_of(node, peer->id);
    if (verdict != record->verdict)
        record->verdict_ms = now_ms;
    record->verdict = verdict;
    count_down_time(node, peer, now_ms);
    /* The next check should run when the leader wakes up for its next heartbeat.  That wakeup can
     * come slightly early, so make the check due after only half of `heartbeat_ms`. */
    record->check_ms = now_ms + node->config.heartbeat_ms / 2;
}

void health_run(struct node *node)
{
    if (node->role != RAFT_LEADER)
        return;
    for (uint32_t i = 0; i < node->n_peers; i++)
        if (node->now_ms >= node->peers[i].health.check_ms)
            update_record(node, &node->peers[i], node->now_ms);
}
