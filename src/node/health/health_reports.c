/* health_reports.c - exchanges status reports between the members, and measures the disk, the links
 * and the clocks.
 *
 * The latency of a disk or link is measured as the minimum of the last few samples.  A burst of
 * load delays only some samples, so it does not raise the minimum.  A faulty disk or link delays
 * all samples, so it does. */

#include <node/health/health_reports.h>

#include <base/arithmetic.h>
#include <base/blob.h>
#include <base/histogram.h>
#include <base/limits.h>
#include <base/log.h>
#include <node/health/backup_lag.h>
#include <node/health/diagnosis.h>
#include <node/health/latency.h>
#include <node/health/member_health.h>
#include <node/identity/split.h>
#include <node/log/log_writer.h>
#include <node/replication/cluster_clock.h>
#include <node/shared/configs.h>
#include <node/shared/modes.h>
#include <node/shared/peers.h>
#include <node/shared/roster.h>
#include <node/space/space.h>
#include <node/space/space_sample.h>
#include <peer/peer.h>
#include <wire/configuration.h>
#include <wire/member_report.h>

#include <inttypes.h>

enum {
    CHECK_MIN_MS = 50,
    /* A node counts as degraded only after at least this many bad health checks.  If
     * --degraded-after is short, the checks run more often, so that this many fit into that
     * time. */
    ONSET_CHECKS = 20,
    SILENT_MS = 3000, /* A peer's report or reply counts as outdated after this time. */
    /* After this many checks without a write to the log, the disk's latency counts as unknown. */
    DISK_IDLE_CHECKS = 10,
};
static_assert((CHECK_MIN_MS * ONSET_CHECKS) == DEGRADED_AFTER_MIN_MS,
              "the option is not rounded up");
/* The measured difference between a peer's wall clock and ours is capped at this value, so that
 * arithmetic on it cannot overflow. */
#define CLOCK_APART_MAX_MS (1ULL << 50)

struct reports {
    /* The time of this node's next health check and status report to the other members. */
    uint64_t check_ms;
    uint64_t started_us;
    /* A copy of the counter space_sample.changes, taken when this node last reported its free
     * space.  If the counter has moved on, the free space has changed enough to need a new report
     * at once. */
    uint32_t space_changes;
    /* The leader to which this node last reported its free space.  A new leader does not know that
     * figure yet, so a change of leader triggers a report. */
    raft_id space_leader;
    /* How long a disk read might block this node's event loop, as last reported to all members. */
    uint32_t pause_ms;
    enum health health; /* This node's health in the last report to all members. */
    struct timings disk;
    /* The count and the total duration of all log writes, as they were when the disk's latency was
     * last sampled. */
    uint64_t log_writes, log_total_us;
    uint32_t disk_idle_checks;
    struct measurements own;
    struct cluster_sample all;
    struct degradation_tracker tracker;
    uint32_t majority_us;
    int64_t clock_ms;
};

static void add_sample(struct timings *samples, uint64_t us)
{
    uint64_t nonzero_us = max_u64(us, 1); /* A sample of 0 would mark the slot as unused. */
    samples->us[samples->next] = (uint32_t)min_u64(nonzero_us, UINT32_MAX);
    samples->next = (samples->next + 1) % TIMINGS;
}

static uint32_t best_sample(const struct timings *samples)
{
    uint32_t best = 0;
    for (int i = 0; i < TIMINGS; i++)
        if (samples->us[i] != 0 && (best == 0 || samples->us[i] < best))
            best = samples->us[i];
    return best;
}

void reports_start(struct node *node)
{
    node->reports = node_alloc(node, sizeof *node->reports);
    node->reports->started_us = node_now_us(node);
}

/* ---- reports and their replies
 *
 * The `request` field of a report holds the time at which it was sent, which the reply echoes. The
 * value 0 asks for no reply. */

void reports_on_report(struct node *node, raft_id from, const struct frame *frame)
{
    struct peer *peer = peers_find(node, from);
    peer->report = frame->report;
    peer->report_ms = node_now(node);
    node->revision_floor = max_u64(node->revision_floor, frame->report.revision_floor);
    if (frame->report.backed_up_ms != 0)
        backup_lag_note(node, frame->report.backed_up_ms, frame->report.backup_end);
    bool is_for_this_or_next_term = frame->report.chosen_leader_term == node->term ||
                                    frame->report.chosen_leader_term == node->term + 1;
    if (is_for_this_or_next_term)
        node->chosen_leader_term = frame->report.chosen_leader_term;
    peer->report_valid_until_ms =
        node_now(node) + max_u64(SILENT_MS, raft_commit_timeout(node->raft));
    if (frame->request == 0)
        return;
    struct frame reply = { .type = FRAME_REPORT_REPLY, .request = frame->request };
    reply.report_reply.wall_ms = node->host.wall_ms(node->host.arg);
    reply.report_reply.cluster = cluster_clock_read(node);
    struct blob *roster = roster_for(node, &frame->report);
    if (roster != NULL)
        reply.report_reply.roster = blob_slice(roster);
    peers_send(node, from, LANE_CONTROL, &reply);
    blob_unref(roster);
}

void reports_peer_lost(struct node *node, raft_id id)
{
    struct peer *peer = peers_find(node, id);
    if (peer == NULL)
        return;
    bool has_witness =
        configs_data_voters(configs_current(node)) < configs_voters(configs_current(node));
    /* Raft's timeouts depend on how long this node needs to reach a majority of the voters.  With
     * `peer` lost, a majority may need the witness, which can be much farther away.  So stop using
     * the measured round trip to `peer`, or the timeouts would stay too short. */
    if (has_witness)
        peer->probe.valid_until_ms = 0;
    /* The peer has reported that its disk may block it for `pause_ms`, and this node has added that
     * time to its timeouts.  But the connection to the peer has just failed, which a slow disk does
     * not cause.  So drop the extra time. */
    if (peer->report.pause_ms == 0)
        return;
    peer->report.pause_ms = 0;
    node_wake(node);
}

/* Returns how far the peer's wall clock is ahead of this node's, or a negative number if it is
 * behind.  `theirs_ms` is the time in the peer's reply, and `ours_ms` is this node's time when the
 * reply arrived.  The reply may be up to `trip_ms` old, so a clock that seems behind is forgiven
 * that much.  With a round trip of 30 ms, a clock that seems 100 ms behind counts as 70 ms
 * behind. */
static int64_t clock_ahead_ms(uint64_t theirs_ms, uint64_t ours_ms, uint64_t trip_ms)
{
    if (theirs_ms >= ours_ms)
        return (int64_t)min_u64(theirs_ms - ours_ms, CLOCK_APART_MAX_MS);
    uint64_t behind_ms = min_u64(ours_ms - theirs_ms, CLOCK_APART_MAX_MS);
    return behind_ms > trip_ms ? -(int64_t)(behind_ms - trip_ms) : 0;
}

void reports_on_reply(struct node *node, raft_id from, const struct frame *frame)
{
    struct peer *peer = peers_find(node, from);
    uint64_t sent_us = frame->request;
    uint64_t wall_ms = node->host.wall_ms(node->host.arg);
    if (sent_us < node->reports->started_us || sent_us <= peer->probe.answered_us ||
        sent_us > peer->probe.sent_us)
        return;
    uint64_t trip_us = node_now_us(node) - sent_us;
    histogram_add(&node->stats.round_trip_us, trip_us);
    add_sample(&peer->probe.trips, trip_us);
    peer->probe.round_trip_us = best_sample(&peer->probe.trips);
    peer->probe.answered_us = sent_us;
    peer->probe.valid_until_ms = node_now(node) + SILENT_MS;
    peer->probe.clock_ahead_ms =
        clock_ahead_ms(frame->report_reply.wall_ms, wall_ms, trip_us / 1000 + 1);
    cluster_clock_on_reply(node, from, frame, sent_us / 1000);
    roster_adopt(node, from, frame->report_reply.roster);
}

static void send_report(struct node *node, raft_id to, bool measure)
{
    struct peer *peer = peers_find(node, to);
    struct frame frame = { .type = FRAME_REPORT };
    if (peer == NULL)
        return;
    if (measure && peer->probe.answered_us < peer->probe.sent_us &&
        node_now(node) >= peer->probe.valid_until_ms)
        peer->probe.unanswered++;
    if (measure) {
        peer->probe.sent_us = node_now_us(node);
        frame.request = peer->probe.sent_us;
    }
    frame.report.health = health_own(node);
    frame.report.space = space_last_sample(node)->report;
    frame.report.write_ms =
        (uint32_t)min_u64(log_writer_latest_ms(node, node_now(node)), UINT32_MAX);
    frame.report.pause_ms = latency_pause_ms(node);
    frame.report.measured = node->reports->own;
    frame.report.priority = node->config.leader_priority;
    frame.report.chosen_leader_term = peer->chosen_leader_term;
    frame.report.has_lasting_leader = split_has_lasting_leader(node);
    frame.report.backed_up_ms = node->backed_up_ms;
    frame.report.backup_end = backup_lag_end(node);
    if (node_is_below_floor(node) && peer->cluster_version >= REPORT_FLOOR_VERSION)
        frame.report.revision_floor = node->revision_floor;
    frame.report.witness = node_is_witness(node);
    if (frame.report.witness) {
        frame.report.mark = raft_last_position(node->raft);
        frame.report.roster_checksum = roster_checksum(node);
    }
    peers_send(node, to, LANE_CONTROL, &frame);
}

void reports_notify_chosen_leader(struct node *node, raft_id successor)
{
    peers_find(node, successor)->chosen_leader_term = node->term + 1;
    send_report(node, successor, false);
}

void reports_accompany_votes(struct node *node, const struct raft_update *update)
{
    for (uint32_t i = 0; i < update->n_msgs; i++) {
        const struct raft_msg *msg = &update->msgs[i];
        if (msg->type == RAFT_VOTE && node->leader == 0 && cluster_clock_wants_reading(node))
            send_report(node, msg->to, true);
        else if (msg->type == RAFT_VOTE_REPLY && node_is_below_floor(node))
            send_report(node, msg->to, false);
    }
}

static void report_to_all(struct node *node, bool measure)
{
    for (uint32_t i = 0; i < node->n_peers; i++)
        if (node->peers[i].member && (measure || !node->peers[i].witness))
            send_report(node, node->peers[i].id, measure);
    node->reports->pause_ms = latency_pause_ms(node);
    node->reports->health = health_own(node);
}

/* ---- measuring this node, and comparing it with the others */

static uint32_t measure_disk(struct reports *reports, const struct histogram *log_us)
{
    uint64_t writes = log_us->count - reports->log_writes;
    reports->disk_idle_checks = writes > 0 ? 0 : reports->disk_idle_checks + 1;
    if (writes > 0)
        add_sample(&reports->disk, (log_us->total - reports->log_total_us) / writes);
    else if (reports->disk_idle_checks >= DISK_IDLE_CHECKS)
        reports->disk = (struct timings){ 0 };
    reports->log_writes = log_us->count;
    reports->log_total_us = log_us->total;
    return best_sample(&reports->disk);
}

static void measure_links(struct node *node, uint64_t now_ms)
{
    const struct raft_members *members = &configs_current(node)->members;
    struct measurements *own = &node->reports->own;
    *own = (struct measurements){ 0 };
    for (uint32_t i = 0; i < members->n; i++) {
        const struct peer *peer = peers_find(node, members->at[i].id);
        if (peer == NULL || now_ms >= peer->probe.valid_until_ms)
            continue;
        own->peer[own->n] = peer->id;
        own->round_trip_us[own->n] = peer->probe.round_trip_us;
        own->n++;
    }
}

static void collect_samples(struct node *node, uint32_t self, uint64_t now_ms)
{
    const struct raft_members *members = &configs_current(node)->members;
    struct reports *reports = node->reports;
    struct cluster_sample *all = &reports->all;
    struct measurements *own = &reports->own;
    own->log_write_us = measure_disk(reports, &node->stats.log_us);
    *all = (struct cluster_sample){ .n = members->n,
                                    .self = self,
                                    .election_min_ms = node->config.election_min_ms };
    for (uint32_t i = 0; i < members->n; i++) {
        const struct peer *peer = peers_find(node, members->at[i].id);
        all->at[i].id = members->at[i].id;
        all->at[i].voter = members->at[i].voter;
        if (peer == NULL || now_ms >= peer->probe.valid_until_ms)
            continue;
        all->at[i].measured = peer->report.measured;
        all->at[i].clock_ahead_ms = peer->probe.clock_ahead_ms;
    }
    all->at[self].measured = *own;
}

static void diagnose(struct node *node, uint32_t onset_checks)
{
    struct reports *reports = node->reports;
    struct measurements *own = &reports->own;
    uint8_t before = reports->tracker.degraded;
    reports->majority_us = diagnosis_majority_us(&reports->all, reports->all.self);
    reports->clock_ms = diagnosis_clock_ms(&reports->all);
    node->symptoms = diagnosis_symptoms(&reports->all);
    diagnosis_advance(&reports->tracker, node->symptoms, onset_checks);
    node->degraded = reports->tracker.degraded;
    own->degraded = reports->tracker.degraded;
    reports->all.at[reports->all.self].measured = *own;
    for (int i = 0; i < DEGRADATIONS; i++) {
        unsigned bit = 1U << i;
        bool degraded = own->degraded & bit;
        bool has_changed = (own->degraded ^ before) & bit;
        if (has_changed)
            log_write(degraded ? LOG_LEVEL_WARN : LOG_LEVEL_INFO,
                      degraded ? "this node is degraded" : "this node has recovered",
                      "cause=%s log_write_us=%u majority_round_trip_us=%u clock_ahead_ms=%" PRId64,
                      degradation_name((enum degradation)i), own->log_write_us,
                      reports->majority_us, reports->clock_ms);
    }
}

uint32_t reports_majority_us(const struct node *node, raft_id id)
{
    const struct cluster_sample *all = &node->reports->all;
    uint32_t us = 0;
    for (uint32_t i = 0; i < all->n; i++)
        if (all->at[i].id == id)
            us = diagnosis_majority_us(all, i);
    return us > 0 ? us : UINT32_MAX;
}

/* Reports this node's disk space to other nodes, if the space or the leader has changed. */
static void report_space(struct node *node)
{
    struct reports *reports = node->reports;
    const struct space_sample *space = space_last_sample(node);
    if (reports->space_changes == space->changes && reports->space_leader == node->leader)
        return;
    reports->space_changes = space->changes;
    reports->space_leader = node->leader;
    if (node->role == RAFT_LEADER && space->report.wanted_bytes > 0) {
        /* A write is waiting for disk space, so ask all followers to allocate `wanted_bytes`. */
        report_to_all(node, false);
        return;
    }
    /* The leader needs each follower's free space before it accepts writes, so a follower sends its
     * report to the leader.  The reply of a new leader also brings its reading of the clock.  On
     * the leader itself, send_report does nothing. */
    send_report(node, node->leader, cluster_clock_wants_reading(node));
}

void reports_run(struct node *node)
{
    uint64_t now_ms = node->now_ms;
    struct reports *reports = node->reports;
    uint32_t degraded_after_ms = node->config.degraded_after_ms;
    /* A witness may be far away by design, so it is never diagnosed as degraded. */
    bool diagnoses = degraded_after_ms > 0 && !node_is_witness(node);
    /* If a configuration reload has just switched off the detection of slow members, forget the
     * earlier results. */
    if (!diagnoses && reports->all.n > 0) {
        *reports = (struct reports){ .started_us = node_now_us(node) };
        node->symptoms = 0;
        node->degraded = 0;
    }
    report_space(node);
    if (now_ms < reports_deadline(node))
        return;
    const struct configuration *current = configs_current(node);
    int self = configuration_slot(current, node->config.identity.id);
    uint32_t every_ms =
        diagnoses ? (uint32_t)min_u64(degraded_after_ms / ONSET_CHECKS, REPORT_MS) : REPORT_MS;
    every_ms = (uint32_t)max_u64(every_ms, CHECK_MIN_MS);
    reports->check_ms = now_ms + every_ms;
    cluster_clock_check(node);
    backup_lag_check(node);
    bool campaigns = node->role == RAFT_PRECANDIDATE || node->role == RAFT_CANDIDATE;
    bool is_non_member = self < 0 && !node->modes.stateless && !node_is_witness(node);
    /* A non-member sends no status reports, unless it is campaigning.  (A node that is being
     * removed can campaign until its removal is committed.)  A candidate needs the replies to its
     * reports, to measure the round-trip times on which its election timeout depends. */
    if (is_non_member && !campaigns)
        return;
    bool measures = self >= 0 && !configs_bootstrapping(node) && !node_is_witness(node);
    /* Measure the links to the peers even if health diagnosis is turned off, because the leader
     * uses the measurements to choose a successor. */
    if (measures)
        measure_links(node, now_ms);
    if (measures && diagnoses) {
        collect_samples(node, (uint32_t)self, now_ms);
        diagnose(node, (uint32_t)max_u64(degraded_after_ms / every_ms, ONSET_CHECKS));
    }
    report_to_all(node, true);
    /* report_to_all sends only to the members in this node's configuration.  A witness learns the
     * configuration from the leader's replies, so its copy may be too old to include the current
     * leader.  In that case, send the leader a report separately. */
    if (node_is_witness(node) && configuration_slot(current, node->leader) < 0)
        send_report(node, node->leader, true);
}

void reports_report_changes(struct node *node)
{
    if (latency_pause_ms(node) != node->reports->pause_ms ||
        health_own(node) != node->reports->health)
        report_to_all(node, false);
}

uint64_t reports_deadline(const struct node *node)
{
    return node_is_exiting(node) ? UINT64_MAX : node->reports->check_ms;
}

void reports_status(const struct node *node, struct node_status *out)
{
    out->degraded = node->reports->own.degraded;
    out->majority_round_trip_us = node->reports->majority_us;
    out->clock_ahead_ms = node->reports->clock_ms;
}

void reports_member(const struct node *node, struct node_member *member)
{
    const struct cluster_sample *all = &node->reports->all;
    const struct peer *peer = peers_find(node, member->id);
    member->reports_unanswered = peer != NULL ? peer->probe.unanswered : 0;
    member->round_trip_us = measured_round_trip_us(&node->reports->own, member->id);
    for (uint32_t i = 0; i < all->n; i++) {
        if (all->at[i].id != member->id)
            continue;
        member->is_measured = i == all->self || member->round_trip_us > 0;
        member->measured = all->at[i].measured;
        member->clock_ahead_ms = all->at[i].clock_ahead_ms;
    }
}
