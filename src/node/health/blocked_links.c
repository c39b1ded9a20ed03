/* blocked_links.c - works out which members could replicate entries to a majority while some
 * network links are blocked.  A leader steps down if blocked links keep its entries from reaching a
 * majority, while another voter's entries could reach one.
 *
 * A member may discover its blocked links only when it becomes leader and sends large messages.  So
 * several leaders may step down in a row, but only until all blocked links are known. */
#include <node/health/blocked_links.h>

#include <base/log.h>
#include <node/shared/configs.h>
#include <node/shared/peers.h>
#include <wire/member_report.h>

#include <inttypes.h>

/* Updates each peer's `is_blocked`, and returns true if this node has a blocked link, or if a peer
 * reports one.
 *
 * A link counts as blocked once large messages have stalled on it for longer than
 * raft_commit_timeout.  A shorter stall is ignored, because the transport reconnects after a stall,
 * and reconnecting usually helps. */
bool blocked_links_update(struct node *node)
{
    bool has_any = false;
    for (struct peer *peer = node->peers; peer < node->peers + node->n_peers; peer++) {
        bool is_blocked =
            peers_link_status(node, peer->id).blocked_ms > raft_commit_timeout(node->raft);
        if (is_blocked && !peer->is_blocked)
            log_warn("only small messages reach a peer: check the MTU, and any firewall or proxy",
                     "peer=%016" PRIx64 " address=%s", peer->id, peer->raft_addr);
        else if (!is_blocked && peer->is_blocked)
            log_info("large messages to a peer are no longer held up",
                     "peer=%016" PRIx64 " address=%s", peer->id, peer->raft_addr);
        peer->is_blocked = is_blocked;
        has_any = has_any || is_blocked || peer->report.measured.blocked != 0;
    }
    return has_any;
}

/* Returns the member's last status report. Returns NULL if that report is outdated, or if `id` is
 * this node. */
static const struct member_report *report_of(const struct node *node, raft_id id)
{
    const struct peer *peer = peers_find(node, id);
    return peer != NULL && node->now_ms < peer->report_valid_until_ms ? &peer->report : NULL;
}

static bool reports_blocked(const struct node *node, raft_id from, raft_id to)
{
    const struct member_report *report = report_of(node, from);
    if (from == node->config.identity.id)
        return peers_find(node, to) != NULL && peers_find(node, to)->is_blocked;
    return report != NULL && measured_is_blocked(&report->measured, to);
}

bool blocked_between(const struct node *node, raft_id a, raft_id b)
{
    return reports_blocked(node, a, b) || reports_blocked(node, b, a);
}

/* Returns true if the member `asker` has recently heard from the member `id`. */
static bool has_heard_from(const struct node *node, raft_id asker, raft_id id)
{
    const struct member_report *report = report_of(node, asker);
    if (asker == node->config.identity.id)
        return report_of(node, id) != NULL;
    return report != NULL && measured_round_trip_us(&report->measured, id) > 0;
}

static bool could_commit(const struct node *node, raft_id leader)
{
    const struct raft_members *members = raft_members(node->raft, NULL, NULL);
    uint64_t is_missing[RAFT_MEMBERS_MAX];
    for (uint32_t i = 0; i < members->n; i++) {
        raft_id id = members->at[i].id;
        const struct member_report *report = report_of(node, id);
        bool can_store = report == NULL || report->health < HEALTH_NO_SPACE;
        bool is_reached = has_heard_from(node, leader, id) && !blocked_between(node, leader, id);
        is_missing[i] = !can_store || (id != leader && !is_reached);
    }
    return raft_majority_bound(node->raft, is_missing) == 0;
}

bool blocked_from_majority(const struct node *node, raft_id id)
{
    const struct raft_members *members = raft_members(node->raft, NULL, NULL);
    for (uint32_t i = 0; i < members->n; i++)
        if (blocked_between(node, id, members->at[i].id))
            return !could_commit(node, id);
    return false;
}

bool blocked_has_successor(const struct node *node)
{
    if (!blocked_from_majority(node, node->config.identity.id))
        return false;
    for (const struct peer *peer = node->peers; peer < node->peers + node->n_peers; peer++)
        if (configs_is_voter(node, peer->id) && !peer->witness &&
            peer->report.health <= HEALTH_BEHIND && could_commit(node, peer->id))
            return true;
    return false;
}
