/* state_clock.c - the leader proposes COMMAND_TIME. */
#include <node/requests/writes/state_clock.h>

#include <base/arithmetic.h>
#include <node/replication/cluster_clock.h>
#include <node/requests/writes/writes.h>
#include <node/shared/modes.h>
#include <node/shared/timeouts.h>
#include <raft/raft.h>
#include <statemachine/statemachine_auth.h>
#include <wire/command/command.h>

uint64_t state_clock_deadline(const struct node *node)
{
    if (node->role != RAFT_LEADER || !modes_can_begin_background_work(node))
        return UINT64_MAX;
    if (cluster_clock_wants_step(node))
        return node->timers.clock_ms;
    uint64_t expiry_ms = statemachine_next_token_expiry(node->sm);
    if (expiry_ms == 0)
        return UINT64_MAX;
    uint64_t stamp_ms = cluster_clock_now(node);
    if (stamp_ms < expiry_ms)
        return node_now(node) + min_u64(expiry_ms - stamp_ms, UINT32_MAX);
    return node->timers.clock_ms;
}

void state_clock_run(struct node *node)
{
    if (node->now_ms < state_clock_deadline(node))
        return;
    node->timers.clock_ms = node->now_ms + node_retry_ms(node);
    writes_submit_own(node, command_encode_time(), node->timers.clock_ms, NULL, NULL);
}
