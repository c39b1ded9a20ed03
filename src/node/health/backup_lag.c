/* backup_lag.c - keeps the latest time up to which a continuous backup is known to be complete. */
#include <node/health/backup_lag.h>

#include <base/arithmetic.h>
#include <node/health/backup_end.h>
#include <node/replication/cluster_clock.h>

/* The members' readings of the cluster's clock may differ by this much. */
enum { CLOCK_AHEAD_MAX_MS = 60 * 1000 };

static bool is_switched_off(const struct node *node)
{
    return node->backed_up_ms != 0 && backup_end_position(node).index == 0;
}

void backup_lag_note(struct node *node, uint64_t time_ms, struct raft_position end)
{
    uint64_t now_ms = cluster_clock_now(node);
    /* Ignore a time far in the future, which could make a stopped backup look current.  Treat one
     * slightly in the future as now, or a working backup would seem to fall behind. */
    bool is_plausible =
        cluster_clock_is_known(node) && saturating_sub(time_ms, now_ms) <= CLOCK_AHEAD_MAX_MS;
    time_ms = is_plausible ? min_u64(time_ms, now_ms) : 0;
    /* The members repeat what they know, so only the later of two reports switches on or off. */
    bool switches_off = end.index == 0 && time_ms != 0 && time_ms >= node->backed_up_ms;
    bool is_on = !is_switched_off(node) || time_ms > node->backed_up_ms;
    if (switches_off || (is_on && raft_is_before(backup_end_position(node), end)))
        backup_end_set(node, end);
    node->backed_up_ms = max_u64(node->backed_up_ms, time_ms);
    backup_lag_check(node);
}

void backup_lag_check(struct node *node)
{
    /* After the clock was set back, the lag must grow from now on. */
    if (cluster_clock_is_known(node))
        node->backed_up_ms = min_u64(node->backed_up_ms, cluster_clock_now(node));
    backup_end_save(node);
}

uint64_t backup_lag_ms(const struct node *node)
{
    if (node->backed_up_ms == 0 || is_switched_off(node))
        return 0;
    return max_u64(saturating_sub(cluster_clock_now(node), node->backed_up_ms), 1);
}
