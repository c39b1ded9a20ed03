/* serving.c - the one list of reasons why a node cannot serve clients.
 *
 * To add a reason, write its predicate and add a row to RULES. The health endpoints, the metrics,
 * the report to systemd and the refusal of requests all follow that table. The predicates run for
 * every request, so they must be cheap. */
#include <node/health/serving.h>

#include <base/arithmetic.h>
#include <node/health/repair.h>
#include <node/shared/modes.h>
#include <node/shared/timeouts.h>
#include <raft/raft.h>

enum {
    /* A node reports that it is not ready if its state lags too far behind the leader's.  The
     * tolerated lag is node->request_timeout_ms, but at least this minimum, which matches the
     * client's default --timeout. */
    LAG_TOLERATED_MIN_MS = 5000,
    /* A follower learns that its data is current only by exchanging heartbeats and replies with the
     * leader, so even a healthy follower seems to lag a little.  To allow for that, is_lagging
     * tolerates an extra lag of this many times raft_network_timeout(). */
    LAG_MARGIN_TIMEOUTS = 4,
};

static bool has_unknown_entry(const struct node *node)
{
    return node->unknown.index != 0;
}

static bool is_removed(const struct node *node)
{
    return node->modes.removed;
}

static bool is_fenced(const struct node *node)
{
    return node->modes.fenced;
}

static bool is_disputed(const struct node *node)
{
    return node->modes.disputed;
}

static bool is_stopping(const struct node *node)
{
    return node->modes.stopping;
}

static bool has_stalled_disk(const struct node *node)
{
    return node->modes.disk_stalled;
}

static bool has_no_leader(const struct node *node)
{
    return node->leader == 0;
}

/* Returns true if too much time has passed since this node last knew its state to be up to date.
 *
 * This check catches any fault that keeps committed entries from being applied here, such as a link
 * that works in only one direction. */
static bool is_lagging(const struct node *node)
{
    if (node_is_witness(node) || has_no_leader(node) || node_is_behind(node))
        return false;
    uint64_t read_timeout_ms = max_u64(LAG_TOLERATED_MIN_MS, node->request_timeout_ms);
    uint64_t exchange_ms = LAG_MARGIN_TIMEOUTS * raft_network_timeout(node->raft);
    return node->fresh_ms < node_ms_ago(node, read_timeout_ms + exchange_ms);
}

static const struct serving_rule {
    bool (*applies)(const struct node *node);
    struct obstacle obstacle;
    /* The kinds of request that the node refuses while this rule applies, as a mask of GATE_* bits.
     * Those requests fail with the error `obstacle.refusal`. */
    unsigned closes;
} RULES[] = {
    { .applies = node_is_witness,
      .obstacle = { "witness", "witness without data", "this node is a witness, and has no data",
                    PART_NODE, .refusal = ERR_WITNESS, .etcd_check = "serializable_read",
                    .is_permanent = true },
      .closes = GATE_CLIENT },
    { .applies = has_unknown_entry,
      .obstacle = { "unknown_entry", "node too old",
                    "this node needs the version that the leader runs", PART_NODE,
                    .refusal = ERR_SHUTTING_DOWN },
      .closes = GATE_CLIENT | GATE_MEMBER_CHANGE | GATE_IN_FLIGHT },
    { .applies = is_removed,
      .obstacle = { "removed", "node removed", "this node was removed from the cluster", PART_NODE,
                    .refusal = ERR_SHUTTING_DOWN },
      .closes = GATE_DATA | GATE_CLEANUP | GATE_IN_FLIGHT },
    { .applies = is_fenced,
      .obstacle = { "fenced", "node fenced",
                    "this node is fenced, because it has met a cluster that was recovered or "
                    "restored from its own",
                    PART_NODE, .refusal = ERR_NO_LEADER, .is_waiting = true },
      .closes = GATE_CLIENT | GATE_MEMBER_CHANGE | GATE_DATA | GATE_CLEANUP | GATE_IN_FLIGHT },
    { .applies = is_disputed,
      .obstacle = { "disputed", "node disputed",
                    "another cluster lists this node with another data directory", PART_NODE,
                    .refusal = ERR_NO_LEADER, .is_waiting = true },
      .closes = GATE_CLIENT | GATE_MEMBER_CHANGE | GATE_WAIT },
    { .applies = is_stopping,
      .obstacle = { "shutting_down", "node stopping", "this node is stopping", PART_NODE,
                    .refusal = ERR_SHUTTING_DOWN },
      .closes = GATE_DATA },
    { .applies = repair_is_in_progress,
      .obstacle = { "state_damaged", "state damaged", "this node is repairing its damaged state",
                    PART_STATE, .refusal = ERR_SHUTTING_DOWN, .etcd_check = "data_corruption",
                    .etcd_alarm = "CORRUPT" },
      .closes = GATE_CLIENT | GATE_MEMBER_CHANGE },
    { .applies = node_is_diverged,
      .obstacle = { "state_differs", "state differs",
                    "this node's data differs from the other members'", PART_STATE,
                    .refusal = ERR_STATE_DIFFERS, .etcd_check = "data_corruption",
                    .etcd_alarm = "CORRUPT" },
      .closes = GATE_DATA | GATE_CLEANUP | GATE_IN_FLIGHT },
    { .applies = has_no_leader,
      .obstacle = { "no_leader", "leader unknown", "this node knows no leader", PART_LEADER,
                    .etcd_check = "linearizable_read", .is_waiting = true } },
    { .applies = has_stalled_disk,
      .obstacle = { "disk_stalled", "disk stalled", "the disk of this node has stalled", PART_DISK,
                    .etcd_check = "serializable_read" } },
    { .applies = node_is_out_of_space,
      .obstacle = { "no_space", "disk full",
                    "the storage of this node is too full for the writes that are committed",
                    PART_DISK, .etcd_check = "serializable_read", .etcd_alarm = "NOSPACE" } },
    { .applies = node_is_behind,
      .obstacle = { "catching_up", "state catching up", "this node is catching up", PART_STATE,
                    .etcd_check = "serializable_read", .is_waiting = true } },
    { .applies = is_lagging,
      .obstacle = { "lagging", "state lagging",
                    "this node is behind the leader, or cannot confirm that it is not", PART_STATE,
                    .etcd_check = "linearizable_read", .is_waiting = true } },
};
enum { N_RULES = sizeof RULES / sizeof RULES[0] };
static_assert((int)N_RULES <= (int)OBSTACLES_MAX, "all obstacles may apply at once");

/* The pragma unrolls the loop over RULES, so that the compiler can call each rule's `applies`
 * function directly. */
const struct obstacle *serving_obstacle_at(const struct node *node, unsigned gates)
{
#pragma GCC unroll 16
    for (const struct serving_rule *rule = RULES; rule != RULES + N_RULES; rule++)
        if ((rule->closes & gates) != 0 && rule->applies(node))
            return &rule->obstacle;
    return NULL;
}

enum err serving_refusal(const struct node *node, unsigned gates)
{
    const struct obstacle *obstacle = serving_obstacle_at(node, gates);
    if (obstacle != NULL)
        return obstacle->refusal;
    return (gates & GATE_WAIT) != 0 && node->modes.has_lasting_fault ? ERR_SHUTTING_DOWN : OK;
}

/* Returns true if this node cannot serve, although another node probably can.  That is not so for
 * a leader, which hands over as soon as another member is fit to lead.  Nor does the lack of a
 * leader count, because the whole cluster may lack one. */
static bool has_own_fault(const struct node *node)
{
    if (node->role == RAFT_LEADER)
        return false;
    for (const struct serving_rule *rule = RULES; rule != RULES + N_RULES; rule++) {
        bool awaits_leader = rule->obstacle.is_waiting && node->leader == 0;
        if (!awaits_leader && !rule->obstacle.is_permanent && rule->applies(node))
            return true;
    }
    return false;
}

void serving_tick(struct node *node)
{
    if (!has_own_fault(node))
        node->fault_since_ms = 0;
    else if (node->fault_since_ms == 0)
        node->fault_since_ms = node->now_ms;
    node->modes.has_lasting_fault =
        node->fault_since_ms != 0 &&
        node->now_ms - node->fault_since_ms >= node_fault_grace_ms(node);
}

void serving_obstacles(const struct node *node, struct obstacles *out)
{
    out->n = 0;
#pragma GCC unroll 16
    for (const struct serving_rule *rule = RULES; rule != RULES + N_RULES; rule++)
        if (rule->applies(node))
            out->at[out->n++] = &rule->obstacle;
}
