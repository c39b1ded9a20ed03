/* slow_entry.c - reads the slow entry from the log, and looks at its command. */
#include <node/requests/leases/slow_entry.h>

#include <base/limits.h>
#include <node/log/log_writer.h>
#include <node/requests/writes/writes.h>
#include <raft/raft.h>
#include <statemachine/statemachine.h>
#include <statemachine/statemachine_leases.h>
#include <wire/command/command.h>
#include <wire/command/command_program.h>
#include <wire/log_record.h>

/* Either a lease or a lock's key, and whether the entry may affect it. */
struct subject {
    uint64_t lease;
    struct slice key;
    bool is_affected;
};

static bool may_change_lock(const struct kv_op *op, struct slice key)
{
    /* A revert skips the keys of locks. */
    return kv_op_writes(op) && op->type != KV_REVERT && kv_op_covers(op, key);
}

static bool examine(void *arg, raft_index index, struct slice bytes)
{
    static struct kv_op ops[PROGRAM_OPS_MAX];
    struct subject *subject = arg;
    struct command command;
    if (!command_decode_entry(record_parse(index, bytes).payload, ops, &command))
        return false;
    if (command.type == COMMAND_END_LEASE)
        subject->is_affected = command.lease.id == subject->lease;
    if (command.type != COMMAND_PROGRAM)
        return false;
    subject->is_affected = false;
    for (uint32_t i = 0; subject->key.size > 0 && i < command.n; i++)
        subject->is_affected = subject->is_affected || may_change_lock(&ops[i], subject->key);
    return false;
}

static bool is_next(const struct node *node)
{
    return writes_slow_entry(node) == statemachine_applied(node->sm) + 1;
}

static bool may_affect(struct node *node, struct subject subject)
{
    subject.is_affected = true;
    log_writer_read(node, writes_slow_entry(node), examine, &subject);
    return subject.is_affected;
}

bool slow_entry_may_end_lease(struct node *node, uint64_t lease)
{
    /* An own lease ends with its key, and is not found here. */
    return is_next(node) && (statemachine_lease(node->sm, lease) == nullptr ||
                             may_affect(node, (struct subject){ .lease = lease }));
}

bool slow_entry_may_change_lock(struct node *node, struct slice key)
{
    return is_next(node) && may_affect(node, (struct subject){ .key = key });
}
