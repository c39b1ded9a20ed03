/* backup_lag.c - keeps the latest time up to which a continuous backup is known to be complete. */
#include <node/health/backup_lag.h>

#include <base/arithmetic.h>
#include <node/replication/cluster_clock.h>

/* A continuous backup that is this far behind is assumed to be switched off, and its lag is no
 * longer reported.  If it has failed instead, `holdfast doctor` still warns about the age of the
 * last full backup. */
enum { ASSUME_OFF_AFTER_MS = 48 * 3600 * 1000 };

/* The members' readings of the cluster's clock may differ by this much. */
enum { CLOCK_AHEAD_MAX_MS = 60 * 1000 };

/* Records that the backup has every write up to the cluster's time `time_ms`.  That time may come
 * from another member, and so lie in this node's future. */
void backup_lag_note(struct node *node, uint64_t time_ms)
{
    uint64_t now_ms = cluster_clock_now(node);
    if (!cluster_clock_is_known(node))
        return;
    if (node->backed_up_ms > now_ms)
        node->backed_up_ms = now_ms;
    /* Ignore a time far in the future, which could make a stopped backup look current. */
    if (saturating_sub(time_ms, now_ms) > CLOCK_AHEAD_MAX_MS)
        return;
    /* Treat a time slightly in the future as now.  Ignoring it would make a working backup seem to
     * fall behind. */
    node->backed_up_ms = max_u64(node->backed_up_ms, min_u64(time_ms, now_ms));
}

uint64_t backup_lag_ms(const struct node *node)
{
    if (node->backed_up_ms == 0)
        return 0;
    uint64_t lag_ms = saturating_sub(cluster_clock_now(node), node->backed_up_ms);
    return lag_ms < ASSUME_OFF_AFTER_MS ? max_u64(lag_ms, 1) : 0;
}
