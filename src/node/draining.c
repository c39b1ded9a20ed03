/* draining.c - lets the pending requests finish before the node stops. */
#include <node/draining.h>

#include <node/health/leadership.h>
#include <node/node.h>
#include <node/op_dispatch.h>
#include <node/requests/writes/writes.h>
#include <node/snapshot/snapshot_send.h>
#include <raft/raft.h>
#include <statemachine/statemachine.h>

void node_stop(struct node *node, uint32_t timeout_ms)
{
    node->modes.stopping = true;
    node->timers.stop_ms = node_now(node) + timeout_ms;
    node_wake(node);
}

bool node_stopped(const struct node *node)
{
    if (!node->modes.stopping)
        return false;
    if (node_now(node) >= node->timers.stop_ms)
        return true;
    bool awaits_handover = node->role == RAFT_LEADER && leadership_has_successor(node);
    bool is_flushed = statemachine_applied(node->sm) == statemachine_durable_index(node->sm) &&
                      !statemachine_needs_flush_now(node->sm);
    return !awaits_handover && !op_dispatch_has_requests(node) && node->n_waiters == 0 &&
           is_flushed;
}

void draining_run(struct node *node)
{
    if (!node->modes.stopping || node->timers.out_of_time)
        return;
    if (node->now_ms >= node->timers.stop_ms) {
        node->timers.out_of_time = true;
        op_dispatch_expire(node, EXPIRE_ALL);
        sender_refuse_waiting(node);
    } else if (writes_none_await_proposal(node)) {
        leadership_yield(node, (struct yield){ .reason = YIELD_STOPPING });
    }
}

uint64_t draining_deadline(const struct node *node)
{
    return node->modes.stopping && !node->timers.out_of_time ? node->timers.stop_ms : UINT64_MAX;
}
