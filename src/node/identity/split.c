/* split.c - a member of the old cluster may be fenced; one of the new only reports the conflict. */
#include <node/identity/split.h>

#include <base/arithmetic.h>
#include <base/err.h>
#include <base/limits.h>
#include <base/log.h>
#include <base/slice.h>
#include <node/log/log_writer.h>
#include <node/shared/configs.h>
#include <node/shared/peers.h>
#include <node/shared/timeouts.h>
#include <statemachine/statemachine.h>
#include <statemachine/statemachine_members.h>
#include <statemachine/statemachine_restore.h>
#include <storage/directory_identity.h>
#include <storage/meta_table.h>
#include <wire/command/command.h>
#include <wire/configuration.h>
#include <wire/node_identity.h>

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

struct split {
    /* The time at which this node last resumed serving after being fenced (split.h), or else
     * the time at which the process started.  When the node measures how long it has had no leader,
     * it ignores the time before this moment. */
    uint64_t counting_from_ms;
    /* The time since which our cluster has had a leader, ignoring gaps that are shorter than
     * node_election_ms().  0 before the first leader, and during a longer gap. */
    uint64_t serving_since_ms;
    /* The related cluster that this node last had contact with.  `other.is_newer` is true if that
     * cluster was restored or recovered from ours, and false if ours was made from that one. */
    struct other_cluster other;
    uint64_t other_ms; /* The time of the last contact with `other`, or 0 if there has been none. */
    /* The address at which this node has found a newer cluster.  The string is empty if the node
     * has found none, or has since concluded that it may keep serving. */
    char newer_addr[ADDRESS_MAX + 1];
    /* The time at which this node was fenced.  If the node has restarted since then, this is the
     * time of the restart. */
    uint64_t fenced_ms;
    /* The last time that any node of a newer cluster answered a message from this node.  Until the
     * first answer, this is the time at which this process started. */
    uint64_t newer_last_heard_us;
};

static void note_other(struct node *node, const char *raft_addr, bool is_newer)
{
    struct split *split = node->split;
    split->other.is_newer = is_newer;
    snprintf(split->other.raft_addr, sizeof split->other.raft_addr, "%s", raft_addr);
    split->other_ms = node_now(node);
}

const struct other_cluster *split_other_cluster(const struct node *node)
{
    const struct split *split = node->split;
    if (node->evidence.has_fence_record)
        return &split->other;
    if (split->other_ms == 0 || node_now(node) >= split->other_ms + REFUSAL_VALID_MS)
        return NULL;
    /* The other cluster is gone if one of our own peers has since been heard from at
     * `other.raft_addr`. */
    for (const struct peer *peer = node->peers; peer != node->peers + node->n_peers; peer++)
        if (peer->last_contact_ms > split->other_ms &&
            strcmp(peer->raft_addr, split->other.raft_addr) == 0)
            return NULL;
    return &split->other;
}

/* ---- on a member of the new cluster */

/* Nothing is added while our cluster still waits for its initial members.  Our cluster cannot
 * serve yet, so the old cluster has no reason to stop.  Nor has it one if ours is only a copy. */
void split_refuse(struct node *node, const struct envelope *envelope, struct refusal *refusal)
{
    const struct lineage *lineage = &node->config.identity.lineage;
    if (lineage->founded_ms == 0 || lineage->purpose == PURPOSE_COPY || configs_bootstrapping(node))
        return;
    refusal->lineage = *lineage;
    snprintf(refusal->raft_addr, sizeof refusal->raft_addr, "%s", node->config.identity.raft_addr);
    const struct other_cluster *known = split_other_cluster(node);
    if (envelope->raft_addr != NULL && (known == NULL || !known->is_newer))
        note_other(node, envelope->raft_addr, false);
}

/* ---- on a member of the old cluster */

/* Returns true if the peer is a member, and `peer->raft_addr` is the address that the cluster has
 * on record for that member: the one that the member has announced in a log entry or, failing that,
 * the one in the Raft configuration.  `peer->raft_addr` alone cannot be trusted: it comes from the
 * peer's own messages, which could come from a copy of the member's data directory on another
 * machine. */
static bool is_member_at_configured_address(const struct node *node, const struct peer *peer)
{
    const struct configuration *current = configs_current(node);
    const struct member_info *announced = statemachine_member(node->sm, peer->id);
    if (configuration_slot(current, peer->id) < 0)
        return false;
    if (announced != NULL)
        return slice_equal(announced->raft_addr, slice_text(peer->raft_addr));
    return strcmp(current->raft_addr[configuration_slot(current, peer->id)], peer->raft_addr) == 0;
}

/* A learner is where operators make copies, so its address counts only after a take-over. */
static bool may_replace_us_at(const struct node *node, raft_id id, struct lineage newer)
{
    return configs_is_voter(node, id) || newer.purpose == PURPOSE_TAKE_OVER;
}

void split_on_refused(struct node *node, raft_id by, const struct refusal *refusal)
{
    struct split *split = node->split;
    const struct peer *peer = peers_find(node, by);
    if (peer == NULL || configs_bootstrapping(node) ||
        !is_member_at_configured_address(node, peer) ||
        !may_replace_us_at(node, by, refusal->lineage) ||
        !lineage_supersedes(refusal->lineage, identity_lineage(&node->config.identity)))
        return;
    const struct other_cluster *known = split_other_cluster(node);
    if (known == NULL || !known->is_newer)
        node->evidence.is_take_over = false;
    node->evidence.is_take_over |= refusal->lineage.purpose == PURPOSE_TAKE_OVER;
    note_other(node, peer->raft_addr, true);
    /* Anyone can relay a port to a copy elsewhere, but cannot change the address that the copy
     * names as its own. */
    if (strcmp(refusal->raft_addr, peer->raft_addr) != 0)
        return;
    split->newer_last_heard_us = node_now_us(node);
    if (node->evidence.has_fence_record)
        return;
    memcpy(split->newer_addr, peer->raft_addr, sizeof split->newer_addr);
    split_run(node);
}

bool split_has_lasting_leader(const struct node *node)
{
    const struct split *split = node->split;
    return node->leader != 0 && !node->evidence.has_fence_record && split->serving_since_ms != 0 &&
           node_now(node) >= split->serving_since_ms + node_election_ms(node);
}

/* ---- fencing */

static void begin_fence(struct node *node)
{
    struct split *split = node->split;
    node->evidence.has_fence_record = node->evidence.lacks_lasting_leader = true;
    split->fenced_ms = node_now(node);
    note_other(node, split->newer_addr, true);
    node_wake(node);
}

static void end_fence(struct node *node, const char *reason)
{
    node->evidence.has_fence_record = false;
    node->split->counting_from_ms = node_now(node);
    node->split->serving_since_ms = 0;
    log_writer_save_row(node, SUPERSEDED_ROW, "");
    log_info("this node is no longer fenced", "why=\"%s\"", reason);
}

/* This node stopped serving because a newer cluster answered at `split->newer_addr`, the address of
 * one of our members.  Returns true if the newer cluster has gone silent, and our own member
 * answers at that address again. */
static bool has_voter_returned(const struct node *node)
{
    const struct split *split = node->split;
    /* The whole newer cluster must be silent, not just its node at `newer_addr`.  So an answer from
     * that address counts only if it came more than node_election_ms() after the last answer from
     * any node of the newer cluster. */
    uint64_t silent_from_us = split->newer_last_heard_us + 1000 * node_election_ms(node);
    for (const struct peer *peer = node->peers; peer != node->peers + node->n_peers; peer++)
        if (strcmp(peer->raft_addr, split->newer_addr) == 0 &&
            is_member_at_configured_address(node, peer)) {
            /* Require that the peer has answered a message that this node sent to `newer_addr`.  An
             * incoming connection would not prove that the peer runs there, because its sender can
             * claim any address. */
            return peer->probe.answered_us > silent_from_us &&
                   peers_link_status(node, peer->id).failure == NULL;
        }
    return false;
}

/* Returns true if our cluster is serving without this node: since this node stopped serving
 * (`fenced_ms`), a majority of our voters has reported a stable leader.
 *
 * A heartbeat from a leader would not show that the cluster is serving.  It may come from an old
 * leader whose machine was only suspended. */
static bool does_majority_serve(const struct node *node)
{
    const struct raft_members *members = &configs_current(node)->members;
    uint32_t serving = 0;
    for (uint32_t i = 0; i < members->n; i++) {
        const struct peer *peer = peers_find(node, members->at[i].id);
        bool is_recent = peer != NULL && peer->report_ms > node->split->fenced_ms &&
                         node_now(node) < peer->report_valid_until_ms;
        if (members->at[i].voter && is_recent && peer->report.has_lasting_leader)
            serving++;
    }
    return serving > configs_voters(configs_current(node)) / 2;
}

/* Does what `holdfast resume` does for the fencing tokens (requests/writes/revision_floor.h). */
static void raise_floor(struct node *node)
{
    const struct jump jump = { statemachine_applied_moment(node->sm),
                               node->host.wall_ms(node->host.arg), node->revision_floor };
    enum jump_fault fault;
    char text[META_TEXT_MAX];
    node->revision_floor = min_u64(jump_target(&jump, &fault), JUMP_REVISION_MAX);
    snprintf(text, sizeof text, "%" PRIu64, node->revision_floor);
    log_writer_save_row(node, REVISION_FLOOR_ROW, text);
}

static void review_fence(struct node *node)
{
    if (has_voter_returned(node)) {
        raise_floor(node); /* First, so that no crash ends the fence without a floor. */
        end_fence(node, "a member of its own cluster answers at that address again");
        node->split->newer_addr[0] = '\0';
        node->evidence.lacks_lasting_leader = false;
    } else if (does_majority_serve(node)) {
        /* Our cluster serves with or without this node, so it does no harm to let the node serve
         * too.  But the node must not vote yet.  If our leader
         * fails, our cluster might stay down, and this node's vote must not revive it alongside the
         * newer cluster.  split_run decides when the node may vote again.
         *
         * Set no floor: the newer cluster may be the one to stay, and our tokens would pass its. */
        end_fence(node, "a majority of the voters serves without it");
    }
}

void split_run(struct node *node)
{
    struct split *split = node->split;
    if (node->evidence.has_fence_record) {
        review_fence(node);
        return;
    }
    if (node->leader != 0 && split->serving_since_ms != 0 && split->newer_addr[0] == '\0')
        return;
    uint64_t now_ms = node_now(node), election_ms = node_election_ms(node);
    uint64_t had_leader_ms =
        node->leader != 0 ? now_ms : max_u64(node->leader_lost_ms, split->counting_from_ms);
    bool is_overdue = now_ms >= had_leader_ms + election_ms;
    if (is_overdue)
        split->serving_since_ms = 0;
    else if (node->leader != 0 && split->serving_since_ms == 0)
        split->serving_since_ms = now_ms;
    if (split->newer_addr[0] == '\0')
        return;
    /* A restored or recovered copy of our cluster is running.  Stop voting, so that our cluster
     * does not come back into service alongside the copy.  But keep voting if we have had a
     * leader for at least `election_ms`, because clients may already depend on our cluster.  A more
     * recent leader may have been elected just before our members noticed the copy. */
    bool has_lasted =
        split->serving_since_ms != 0 && had_leader_ms >= split->serving_since_ms + election_ms;
    node->evidence.lacks_lasting_leader = !has_lasted;
    if (is_overdue || (node->role == RAFT_LEADER && !has_lasted)) {
        log_writer_save_row(node, SUPERSEDED_ROW, split->newer_addr);
        begin_fence(node);
    } else if (has_lasted && node->leader != 0) {
        split->newer_addr[0] = '\0'; /* The copy's next refusal raises the question again. */
    }
}

void split_start(struct node *node)
{
    struct split *split = node->split = node_alloc(node, sizeof *split);
    char text[META_TEXT_MAX];
    split->counting_from_ms = node_now(node);
    split->newer_last_heard_us = node_now_us(node);
    if (node->log->ops->meta_get(node->log, SUPERSEDED_ROW, text) != OK || text[0] == '\0')
        return;
    snprintf(split->newer_addr, sizeof split->newer_addr, "%.*s", ADDRESS_MAX, text);
    begin_fence(node);
}
