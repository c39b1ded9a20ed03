/* revision_floor.c - loads the floor, and submits the jump to it. */
#include <node/requests/writes/revision_floor.h>

#include <base/encoding/text.h>
#include <base/err.h>
#include <base/limits.h>
#include <base/log.h>
#include <base/slice.h>
#include <node/op.h>
#include <node/requests/writes/pending_writes.h>
#include <node/requests/writes/writes.h>
#include <node/shared/modes.h>
#include <node/shared/timeouts.h>
#include <raft/raft.h>
#include <statemachine/statemachine.h>
#include <storage/meta_table.h>
#include <wire/command/command.h>

#include <inttypes.h>

void revision_floor_start(struct node *node)
{
    char text[META_TEXT_MAX];
    uint64_t floor;
    if (node->log->ops->meta_get(node->log, REVISION_FLOOR_ROW, text) == OK &&
        text_read_number(slice_text(text), &floor) && floor <= JUMP_REVISION_MAX)
        node->revision_floor = floor;
}

static void on_jump_ended(struct op *op)
{
    struct node *node = op->user;
    node->writes->next_jump_ms = op->err == OK ? 0 : node_now(node) + node->config.heartbeat_ms;
    if (op->err == OK)
        log_info("the revision has jumped ahead, above those of an abandoned newer cluster",
                 "revision=%" PRIu64, statemachine_revision(node->sm));
    internal_op_done(op);
}

void revision_floor_run(struct node *node)
{
    /* A new leader's log may already have the jump, so it first applies the earlier terms. */
    if (node->role != RAFT_LEADER || !node_is_below_floor(node) ||
        statemachine_applied_term(node->sm) != node->term ||
        node->now_ms < node->writes->next_jump_ms || !modes_can_begin_background_work(node))
        return;
    node->writes->next_jump_ms = UINT64_MAX;
    writes_submit_own(node, command_encode_jump(node->revision_floor),
                      node->now_ms + node_retry_ms(node), on_jump_ended, node);
}
