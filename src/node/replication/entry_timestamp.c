/* entry_timestamp.c - the time that a leader writes into its entries, by which tokens expire.
 *
 * It begins with the wall clock.  While the node leads, it advances steadily, and slews toward the
 * wall clock by at most a tenth of the elapsed time: a clock that is wrong for a moment neither
 * ends a token early nor extends one. */
#include "entry_timestamp.h"

enum { SLEW_DIVISOR = 10, ADJUST_MS = 1000 };

struct stamp {
    raft_term term; /* of the leadership that it is for */
    uint64_t offset_ms, adjusted_ms;
};

void timestamp_start(struct node *node)
{
    node->stamp = memory_new(sizeof *node->stamp);
}

/* How far the wall clock is ahead of the monotonic one; modulo 2^64. */
static uint64_t offset_at(const struct node *node, uint64_t now_ms)
{
    const struct stamp *stamp = node->stamp;
    uint64_t offset = node->host.wall_ms(node->host.arg) - now_ms;
    if (stamp->term != node->term)
        return offset;
    int64_t off = (int64_t)(offset - stamp->offset_ms);
    int64_t most = (int64_t)((now_ms - stamp->adjusted_ms) / SLEW_DIVISOR);
    return stamp->offset_ms + (uint64_t)(off > most ? most : off < -most ? -most : off);
}

uint64_t timestamp_now(const struct node *node)
{
    uint64_t now_ms = node_now(node);
    return now_ms + offset_at(node, now_ms);
}

uint64_t timestamp_take(struct node *node)
{
    struct stamp *stamp = node->stamp;
    uint64_t now_ms = node_now(node), offset = offset_at(node, now_ms);
    if (stamp->term != node->term || now_ms - stamp->adjusted_ms >= ADJUST_MS)
        *stamp = (struct stamp){ node->term, offset, now_ms };
    return now_ms + offset;
}
