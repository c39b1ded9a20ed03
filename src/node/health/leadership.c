/* leadership.c - chooses the best successor for the leader, and starts leadership transfers.
 *
 * An unhealthy leader does not simply step down, because the cluster might be unable to elect
 * another.  For example, no election can succeed while all members' disks hang, but the existing
 * leader can still answer reads and lease keepalives.  So an unhealthy leader transfers the
 * leadership to a member that can be elected, and keeps leading if there is no such member.
 *
 * A leader steps down without a successor only if its data has diverged from the majority's. */

#include <node/health/leadership.h>

#include <base/arithmetic.h>
#include <base/log.h>
#include <node/apply/flush_policy.h>
#include <node/health/health_reports.h>
#include <node/health/member_health.h>
#include <node/health/probation.h>
#include <node/replication/raft_core.h>
#include <node/shared/configs.h>
#include <node/shared/modes.h>
#include <node/shared/peers.h>
#include <wire/member_report.h>

#include <inttypes.h>

enum {
    /* The pause between attempts to hand over the leadership doubles each time, up to this multiple
     * of raft_commit_timeout. */
    BACKOFF_MAX_TIMEOUTS = 32,
    /* If no handover has been attempted for this many commit timeouts (raft_commit_timeout), the
     * pause between attempts is reset to one timeout. */
    BACKOFF_RESET_TIMEOUTS = 2 * BACKOFF_MAX_TIMEOUTS,
    /* When candidates for the next leader are compared, their round-trip times are rounded down to
     * a multiple of this value, to ignore noise. */
    DISTANCE_UNIT_US = 10 * 1000,
};

static const struct {
    const char *name;
    /* The worst health that the successor may have when the leader hands over for this reason. */
    enum health worst_successor;
    /* True if this reason for giving up the leadership may soon apply to the successor too, for
     * example because the two nodes share storage.  A member then qualifies as successor only if
     * its health has been unchanged for an election timeout, which gives the trouble time to
     * show. */
    bool needs_stable_health;
    /* True if the successor must have working links to a majority of the voters.  Set for optional
     * handovers, such as for --leader-priority: keeping the current leader is better than getting a
     * badly connected one. */
    bool needs_majority_links;
} REASONS[] = {
    [YIELD_REQUESTED] = { .name = "requested", .worst_successor = HEALTH_FULL },
    [YIELD_REMOVED] = { .name = "removed", .worst_successor = HEALTH_FULL },
    [YIELD_PRIORITY] = { .name = "priority",
                         .worst_successor = HEALTH_OK,
                         .needs_stable_health = true,
                         .needs_majority_links = true },
    [YIELD_STOPPING] = { .name = "stopping", .worst_successor = HEALTH_BEHIND },
    [YIELD_DISK] = { .name = "disk",
                     .worst_successor = HEALTH_BEHIND,
                     .needs_stable_health = true },
    [YIELD_SPACE] = { .name = "space", .worst_successor = HEALTH_FULL },
    [YIELD_DEFRAGMENTING] = { .name = "defragmenting", .worst_successor = HEALTH_SLOW },
    [YIELD_DEGRADED] = { .name = "degraded",
                         .worst_successor = HEALTH_OK,
                         .needs_stable_health = true,
                         .needs_majority_links = true },
    [YIELD_DUPLICATED] = { .name = "duplicated", .worst_successor = HEALTH_FULL },
};

/* The pause between two attempts to give up the leadership.  The pause begins at `since_ms`, the
 * time of the last attempt.  `timeouts` is its length, in units of raft_commit_timeout(). */
struct backoff {
    uint64_t since_ms;
    uint64_t timeouts;
};

struct leadership {
    /* The last attempt to transfer the leadership: its target, its term, and when it times out. */
    struct {
        raft_id to;
        raft_term term;
        uint64_t until_ms;
    } last;
    struct backoff backoff[sizeof REASONS / sizeof REASONS[0]];
    bool is_unfit; /* True if the last report to the Raft core was that this node must not lead. */
};

void leadership_start(struct node *node)
{
    node->leadership = node_alloc(node, sizeof *node->leadership);
}

/* ---- choosing the successor */

/* Returns true if the peer should lead instead of this node, because it has a higher
 * --leader-priority.  The peer's health must also have been unchanged for PREFERRED_AFTER_MS.  A
 * leader with the lowest priority, 0, skips that wait. */
static bool is_preferred(const struct node *node, const struct peer *peer)
{
    uint8_t own = node->config.leader_priority;
    return peer->report.priority > own && !peer->witness &&
           (own == 0 || health_age_ms(node, peer->id) >= PREFERRED_AFTER_MS);
}

static bool has_higher_priority_peer(const struct node *node)
{
    for (uint32_t i = 0; i < node->n_peers; i++)
        if (is_preferred(node, &node->peers[i]))
            return true;
    return false;
}

/* Returns true if the peer `id` can reach a majority of the voters.  Uses the connectivity that the
 * peer has reported, which may differ from this node's own connectivity. */
static bool reaches_majority(const struct node *node, raft_id id)
{
    const struct measurements *links = &peers_find(node, id)->report.measured;
    struct raft_progress members[RAFT_MEMBERS_MAX];
    uint64_t health[RAFT_MEMBERS_MAX];
    uint32_t n = raft_progress(node->raft, members);
    for (uint32_t i = 0; i < n; i++) {
        bool is_reached = members[i].id == id || measured_round_trip_us(links, members[i].id) > 0;
        health[i] = is_reached ? health_of(node, members[i].id) : HEALTH_DOWN;
    }
    return raft_majority_bound(node->raft, health) < HEALTH_HUNG;
}

static bool is_eligible(const struct node *node, const struct yield *yield, raft_id id)
{
    const struct peer *peer = peers_find(node, id);
    if (peer == NULL || peer->witness)
        return false;
    if (yield->id != 0 && yield->id != id)
        return false;
    if (yield->voter_in != NULL && !configs_has_new_voter(yield->voter_in, id))
        return false;
    if (yield->reason == YIELD_PRIORITY && !is_preferred(node, peer))
        return false;
    if (REASONS[yield->reason].needs_stable_health &&
        health_age_ms(node, id) < node->config.election_max_ms)
        return false;
    if (REASONS[yield->reason].needs_majority_links && !reaches_majority(node, id))
        return false;
    return health_of(node, id) <= REASONS[yield->reason].worst_successor &&
           peer->report.space.free_bytes >= yield->free_bytes;
}

/* A member's scores as a candidate for the next leader, with the most important criterion first.  A
 * lower score is better. */
struct rank {
    uint64_t by[7];
};

static struct rank rank_of(const struct node *node, const struct raft_progress *member)
{
    const struct leadership *l = node->leadership;
    bool has_failed = l->last.term == node->term && l->last.to == member->id;
    bool lacks_majority = !reaches_majority(node, member->id);
    uint64_t priority = peers_find(node, member->id)->report.priority;
    uint64_t distance = reports_majority_us(node, member->id) / DISTANCE_UNIT_US;
    /* In a `struct rank`, lower values are better.  But a higher priority, a longer log and a later
     * contact make a better successor, so those three are subtracted from UINT64_MAX. */
    return (struct rank){ { has_failed, health_of(node, member->id), lacks_majority,
                            UINT64_MAX - priority, distance, UINT64_MAX - member->match,
                            UINT64_MAX - member->last_contact } };
}

static bool is_better(struct rank a, struct rank b)
{
    for (size_t i = 0; i < sizeof a.by / sizeof a.by[0]; i++)
        if (a.by[i] != b.by[i])
            return a.by[i] < b.by[i];
    return false;
}

static bool is_silent_since_failed_transfer(const struct node *node,
                                            const struct raft_progress *member)
{
    const struct leadership *l = node->leadership;
    bool has_transfer_failed = l->last.term == node->term;
    return has_transfer_failed && member->id != node->config.identity.id &&
           member->last_contact < l->last.until_ms;
}

static raft_id choose_successor(const struct node *node, const struct yield *yield)
{
    struct raft_progress members[RAFT_MEMBERS_MAX];
    const struct raft_progress *best = NULL;
    uint64_t health[RAFT_MEMBERS_MAX];
    uint32_t n = raft_progress(node->raft, members);
    for (uint32_t i = 0; i < n; i++) {
        /* A leadership transfer makes members write a new term to disk.  If the transfer failed,
         * they may be stuck in that write.  So count a member as down if it has not answered since
         * the failure. */
        health[i] = is_silent_since_failed_transfer(node, &members[i])
                        ? HEALTH_DOWN
                        : health_of(node, members[i].id);
        if (!members[i].voter || health[i] == HEALTH_DOWN ||
            !is_eligible(node, yield, members[i].id))
            continue;
        if (best == NULL || is_better(rank_of(node, &members[i]), rank_of(node, best)))
            best = &members[i];
    }
    uint64_t majority_health = raft_majority_bound(node->raft, health);
    /* A majority can vote only if the health of each of its members is better than HEALTH_HUNG. */
    bool can_vote = majority_health < HEALTH_HUNG;
    /* If too few voters are responsive for an election, choose no successor, because it would lose.
     * The attempt could also do harm.  The successor must write a new term to disk, and stops
     * answering if that write stalls.  Without the successor, this leader might no longer have a
     * majority. */
    return best != NULL && can_vote ? best->id : 0;
}

bool leadership_has_successor(const struct node *node)
{
    for (uint32_t i = 0; i < node->n_peers; i++)
        if (configs_is_voter(node, node->peers[i].id) &&
            is_eligible(node, &(struct yield){ .reason = YIELD_STOPPING }, node->peers[i].id))
            return true;
    return false;
}

/* ---- handing over the leadership */

static uint64_t timeouts_since(const struct node *node, const struct backoff *backoff)
{
    return (node_now(node) - backoff->since_ms) / raft_commit_timeout(node->raft);
}

raft_id leadership_yield(struct node *node, struct yield yield)
{
    struct leadership *l = node->leadership;
    struct backoff *backoff = &l->backoff[yield.reason];
    if (node->role != RAFT_LEADER || raft_transfer_target(node->raft) != 0)
        return raft_transfer_target(node->raft);
    bool is_too_soon = timeouts_since(node, backoff) < backoff->timeouts;
    if (is_too_soon && yield.reason != YIELD_REQUESTED)
        return 0;
    raft_id to = choose_successor(node, &yield);
    struct raft_event event = { .type = RAFT_TRANSFER, .transfer.to = to };
    if (to == 0 || core_handle(node, &event, NULL) != RAFT_OK)
        return 0;
    bool is_planned = yield.reason <= YIELD_STOPPING;
    log_write(is_planned ? LOG_LEVEL_INFO : LOG_LEVEL_WARN, "handing over leadership",
              "reason=%s to=%016" PRIx64, REASONS[yield.reason].name, to);
    if (yield.id != 0)
        reports_notify_chosen_leader(node, to);
    probation_require_space(node, yield.free_bytes);
    if (yield.reason == YIELD_DEGRADED)
        node->stats.degraded_handovers++;
    /* Client writes wait during each attempt, so attempts that keep failing must become rarer. */
    bool repeats = backoff->timeouts > 0 && timeouts_since(node, backoff) < BACKOFF_RESET_TIMEOUTS;
    backoff->timeouts = repeats ? min_u64(2 * backoff->timeouts, BACKOFF_MAX_TIMEOUTS) : 1;
    backoff->since_ms = node_now(node);
    l->last.to = to;
    l->last.term = node->term;
    l->last.until_ms = node_now(node) + raft_commit_timeout(node->raft);
    return to;
}

static void check_fitness(struct node *node)
{
    bool is_unfit = !modes_is_fit_to_lead(node);
    if (is_unfit != node->leadership->is_unfit)
        core_handle(node, &(struct raft_event){ .type = RAFT_DISK, .disk.stalled = is_unfit },
                    NULL);
    node->leadership->is_unfit = is_unfit;
}

void leadership_run(struct node *node)
{
    health_run(node);
    check_fitness(node);
    if (node->modes.disk_stalled) {
        /* Hand over the leadership.  A leader with a stalled disk still sends heartbeats, so no
         * follower would start an election by itself.  etcd had this bug (its issue 13527). */
        leadership_yield(node, (struct yield){ .reason = YIELD_DISK });
    } else if (node->modes.space_stalled) {
        /* This node is too full even to apply deletes, so another member should lead. */
        leadership_yield(node, (struct yield){ .reason = YIELD_SPACE });
    } else if (node->modes.duplicated) {
        leadership_yield(node, (struct yield){ .reason = YIELD_DUPLICATED });
    } else if (node->modes.rewriting && flush_limit_work(node, 1) == 0) {
        /* The buffer of applied changes is full, and it cannot be flushed while the state is being
         * defragmented. */
        leadership_yield(node, (struct yield){ .reason = YIELD_DEFRAGMENTING });
    } else if (node->degraded & node->symptoms) {
        leadership_yield(node, (struct yield){ .reason = YIELD_DEGRADED });
    } else if (node->role == RAFT_LEADER && node->chosen_leader_term != node->term &&
               has_higher_priority_peer(node)) {
        leadership_yield(node, (struct yield){ .reason = YIELD_PRIORITY });
    }
}
