/* backup_lag.c - keeps the latest time up to which a continuous backup is known to be complete. */
#include "backup_lag.h"

#include <holdfast/arithmetic.h>

/* A backup that has been silent for this long counts as switched off.  Otherwise a cluster would
 * report its lag for ever.  After the same time, the age of the last full backup raises a warning
 * instead, unless another job makes backups. */
enum { FORGET_AFTER_MS = 48 * 3600 * 1000 };

/* The members' clocks may differ by this much. */
enum { CLOCK_AHEAD_MAX_MS = 60 * 1000 };

/* A time in the near future comes from a member whose clock is ahead of this node's, and counts as
 * now.  Ignoring such times would make the lag grow although the backup is running.  A time in the
 * far future is ignored, because it would hide the real lag for too long. */
void backup_lag_note(struct node *node, uint64_t time_ms)
{
    uint64_t now_ms = node->host.wall_ms(node->host.arg);
    if (node->backed_up_ms > now_ms)
        node->backed_up_ms = now_ms;
    if (excess(time_ms, now_ms) <= CLOCK_AHEAD_MAX_MS)
        node->backed_up_ms = max_u64(node->backed_up_ms, min_u64(time_ms, now_ms));
}

uint64_t backup_lag_ms(const struct node *node)
{
    if (node->backed_up_ms == 0)
        return 0;
    uint64_t lag_ms = excess(node->host.wall_ms(node->host.arg), node->backed_up_ms);
    return lag_ms < FORGET_AFTER_MS ? max_u64(lag_ms, 1) : 0;
}
