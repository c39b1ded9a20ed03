/* probation.c - keeps a node whose disk was faulty from becoming the leader, until the disk has
 * proved to be healthy again.
 *
 * A slow or nearly full disk looks healthy while it is idle.  A node with such a disk and a high
 * --leader-priority could take the leadership, give it up at the next write, and take it again,
 * over and over.
 *
 * So a disk that was full must first have enough free space again.  A disk that was slow must first
 * complete several quick writes in a row.  If clients make no writes, the node makes test writes.
 *
 * Faults of the network or the clock need no probation, because the node measures those all the
 * time. */
#include <node/health/probation.h>

#include <base/arithmetic.h>
#include <node/health/diagnosis.h>
#include <node/health/latency.h>
#include <node/log/leader_promise.h>
#include <node/log/log_writer.h>
#include <node/shared/modes.h>
#include <node/shared/peers.h>
#include <node/space/space.h>
#include <wire/member_report.h>

struct probation {
    /* The number of quick writes in a row that the disk must still complete, or 0 if the disk is
     * not suspect. */
    uint32_t fast_writes_needed;
    uint64_t next_test_ms; /* The earliest time of the next test write. */
    /* The required free space, set when this node hands over the leadership for lack of space.  0
     * means that there is no such requirement. */
    uint64_t free_bytes;
};

void probation_start(struct node *node)
{
    node->probation = node_alloc(node, sizeof *node->probation);
}

void probation_require_space(struct node *node, uint64_t free_bytes)
{
    node->probation->free_bytes = max_u64(node->probation->free_bytes, free_bytes);
}

static bool is_slower_than_majority(const struct node *node, uint64_t write_ms)
{
    return node->config.degraded_after_ms > 0 &&
           diagnosis_is_slow(1000 * (int64_t)write_ms,
                             1000 * (int64_t)latency_majority_write_ms(node));
}

/* Updates the number of fast log writes that the disk must still complete before it counts as
 * healthy again. */
void probation_on_write(struct node *node)
{
    struct probation *p = node->probation;
    uint64_t now_ms = node_now(node);
    uint64_t write_ms = log_writer_latest_ms(node, now_ms);
    bool is_recovering = p->fast_writes_needed > 0;
    /* A write is slow if it took at least half of the stall timeout.  While the disk is recovering
     * from a fault, a write is also slow if it took much longer than the log writes of a majority
     * of the voters.  Even a healthy disk does that now and then, so it is ignored at other
     * times. */
    bool is_slow = latency_is_near_stall(node, write_ms) ||
                   (is_recovering && is_slower_than_majority(node, write_ms));
    p->fast_writes_needed =
        is_slow ? RECOVERY_CHECKS : (uint32_t)saturating_sub(p->fast_writes_needed, 1);
    p->next_test_ms = now_ms + (is_slow ? PREFERRED_AFTER_MS : node->config.heartbeat_ms);
}

void probation_run(struct node *node)
{
    struct probation *p = node->probation;
    const struct peer *leader = peers_find(node, node->leader);
    if (node->degraded & (1 << DEGRADED_DISK))
        p->fast_writes_needed = RECOVERY_CHECKS;
    if (p->free_bytes > 0 && space_last_sample(node)->report.free_bytes >= p->free_bytes)
        p->free_bytes = 0;
    bool is_preferred = leader != NULL && leader->report_valid_until_ms != 0 &&
                        leader->report.priority < node->config.leader_priority;
    if (is_preferred && p->free_bytes > 0)
        node->best_reportable_health = HEALTH_FULL;
    else if (is_preferred && p->fast_writes_needed > 0)
        node->best_reportable_health = HEALTH_SLOW;
    else
        node->best_reportable_health = HEALTH_OK;
    bool is_test_due =
        node->best_reportable_health == HEALTH_SLOW && node->now_ms >= p->next_test_ms;
    if (is_test_due && node->n_log_writes == 0 && modes_can_begin_background_work(node)) {
        p->next_test_ms = UINT64_MAX;
        promise_save_again(node);
    }
}
