/* announcement.c - repeats the announcement until the applied state agrees with it. */
#include <node/requests/writes/announcement.h>

#include <base/blob.h>
#include <base/slice.h>
#include <node/op.h>
#include <node/requests/writes/writes.h>
#include <node/shared/modes.h>
#include <node/shared/timeouts.h>
#include <statemachine/statemachine_members.h>
#include <storage/directory_identity.h>
#include <wire/command/command.h>

constexpr uint64_t ALREADY_ANNOUNCED = UINT64_MAX;

static bool is_announced(struct node *node)
{
    const struct identity *own = &node->config.identity;
    const struct member_info *member = statemachine_member(node->sm, own->id);
    return member != NULL && slice_equal(member->name, slice_text(own->name)) &&
           slice_equal(member->raft_addr, slice_text(own->raft_addr)) &&
           slice_equal(member->http_addr, slice_text(node->config.http_addr));
}

uint64_t announcement_deadline(const struct node *node)
{
    if (node->leader == 0 || !modes_can_announce(node))
        return UINT64_MAX;
    return node->timers.announce_ms;
}

void announcement_run(struct node *node)
{
    if (node->now_ms < announcement_deadline(node))
        return;
    node->timers.announce_ms = node->now_ms + node_retry_ms(node);
    if (is_announced(node)) {
        node->timers.announce_ms = ALREADY_ANNOUNCED;
        return;
    }
    const struct identity *own = &node->config.identity;
    struct member_info member = { own->id, slice_text(own->name), slice_text(own->raft_addr),
                                  slice_text(node->config.http_addr) };
    struct op *op = memory_new(sizeof *op);
    *op = (struct op){ .type = OP_WRITE,
                       .deadline_ms = node->timers.announce_ms,
                       .write.command = command_encode_announce(&member),
                       .done = internal_op_done };
    writes_submit(node, op);
}

void announcement_tick(struct node *node)
{
    /* An announcement from before a restart may be applied late, and overwrite the current
     * addresses in the state with former ones.  If that has happened, announce the current
     * addresses again. */
    if (node->timers.announce_ms == ALREADY_ANNOUNCED && !is_announced(node))
        node->timers.announce_ms = node->now_ms;
}
