/* quota_count.c - the leader proposes COMMAND_COUNT_QUOTA. */
#include <node/requests/writes/quota_count.h>

#include <base/err.h>
#include <node/op.h>
#include <node/requests/writes/writes.h>
#include <node/shared/modes.h>
#include <node/shared/timeouts.h>
#include <raft/raft.h>
#include <statemachine/statemachine_quotas.h>
#include <wire/command/command_quota.h>

uint64_t quota_count_deadline(const struct node *node)
{
    if (node->role != RAFT_LEADER || !statemachine_is_counting_quota(node->sm) ||
        !modes_can_begin_background_work(node))
        return UINT64_MAX;
    return node->timers.count_ms;
}

static void on_quota_counted(struct op *op)
{
    struct node *node = op->user;
    node->timers.count_ms = op->err == OK ? 0 : node_now(node) + node->config.heartbeat_ms;
    internal_op_done(op);
}

void quota_count_run(struct node *node)
{
    if (node->now_ms < quota_count_deadline(node))
        return;
    node->timers.count_ms = UINT64_MAX;
    writes_submit_own(node, command_encode_count_quota(), node->now_ms + node_retry_ms(node),
                      on_quota_counted, node);
}
