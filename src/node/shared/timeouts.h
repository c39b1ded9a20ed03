/* timeouts.h - how long the node's modules wait for the cluster.
 *
 * The values derive from the Raft core's timeouts, which grow with the measured latency of the
 * cluster's disks and links (health/latency.h). */
#ifndef NODE_SHARED_TIMEOUTS_H
#define NODE_SHARED_TIMEOUTS_H

#include <base/arithmetic.h>
#include <node/shared/node_private.h>
#include <raft/raft.h>

enum { RETRY_MIN_MS = 1000 };

/* Returns how long a running peer may take to answer a message that needs no disk write.  That is
 * two network timeouts, so one late message does not make the peer count as down. */
static inline uint64_t node_reply_timeout_ms(const struct node *node)
{
    return 2 * raft_network_timeout(node->raft);
}

/* Converts `n` election timeouts to milliseconds.  The peer may have to finish a disk write before
 * it answers, so one of the `n` timeouts includes the disk latency. */
static inline uint64_t node_timeouts_ms(const struct node *node, uint32_t n)
{
    return (n - 1) * raft_network_timeout(node->raft) + raft_commit_timeout(node->raft);
}

/* Returns the timeout after which the node resubmits an internal write (one that no client
 * requested). */
static inline uint64_t node_retry_ms(const struct node *node)
{
    return max_u64(RETRY_MIN_MS, raft_commit_timeout(node->raft));
}

/* Returns how long an ordinary election may take, including a second round after a split vote. */
static inline uint64_t node_election_ms(const struct node *node)
{
    return 2 * node_retry_ms(node);
}

/* Returns the time within which an election should give this node the leader that it has just lost.
 * Returns 0 if it has a leader, has never had one, or has waited longer. */
static inline uint64_t node_election_due_ms(const struct node *node, uint64_t now_ms)
{
    if (node->leader != 0 || node->leader_lost_ms == 0)
        return 0;
    return saturating_sub(node->leader_lost_ms + node_election_ms(node), now_ms);
}

/* Returns false if the node has been without a leader for longer than an election takes.  Stale
 * reads then get what it has, because that is all that an operator can get. */
static inline bool node_can_catch_up(const struct node *node)
{
    return node->leader != 0 || node_election_due_ms(node, node_now(node)) > 0;
}

/* Returns how long a node that cannot serve keeps the clients that are waiting on it.  Ordinary
 * interruptions, such as an election or catching up after a pause, take less time. */
static inline uint64_t node_fault_grace_ms(const struct node *node)
{
    return 3 * node_retry_ms(node);
}

#endif
