/* space_measure.c - asks the stores and the state machine for their sizes, and makes sure that the
 * answers describe the same moment. */
#include <node/space/space_measure.h>

#include <base/arithmetic.h>
#include <node/log/log_writer.h>
#include <node/replication/outbox.h>
#include <statemachine/statemachine.h>
#include <statemachine/statemachine_charges.h>

struct log_facts space_measure_log(const struct node *node, struct log_stats *stats,
                                   struct store_demand demand)
{
    node->log->ops->stats(node->log, stats);
    return (struct log_facts){ .file = stats->space,
                               .used_bytes = stats->used_bytes,
                               .unwritten_bytes = log_writer_bytes_after(node, node->durable),
                               .batch_bytes = APPEND_BYTES_MAX,
                               .demand = demand };
}

/* Returns how many bytes of the state file to count as used while a flush is in progress.
 * `used_before` is the count from before the flush. */
static uint64_t used_bytes_during_flush(const struct state_stats *now, uint64_t used_before)
{
    /* The free space is later computed as `allocated_bytes - used_bytes`.  On a copy-on-write file
     * system, both figures fall when the flush frees pages.  Subtracting the old `used_before` from
     * the new `allocated_bytes` would then give too little free space. */
    bool has_shrunk = now->used_bytes < used_before;
    if (now->space.copies_on_write && has_shrunk)
        return now->used_bytes;
    /* `now->used_bytes` may already include the writes that are being flushed.  But until the flush
     * ends, space_budget_state adds those writes separately.  So return the count from before the
     * flush, to avoid counting them twice. */
    return used_before;
}

struct state_facts space_measure_state(const struct node *node, struct state_stats *stats,
                                       struct store_demand demand)
{
    uint64_t used_before = stats->used_bytes;
    node->state->ops->stats(node->state, stats);
    if (statemachine_is_flushing(node->sm))
        stats->used_bytes = used_bytes_during_flush(stats, used_before);
    struct buffer_facts buffer = space_measure_buffer(node);
    return (struct state_facts){ .file = stats->space,
                                 .used_bytes = stats->used_bytes,
                                 .flushed = statemachine_account(node->sm).durable,
                                 .unflushed_charge = space_measure_unflushed_charge(node),
                                 .rewritten_bytes = buffer_rewritten_bytes(&buffer.open, stats),
                                 .demand = demand };
}

struct buffer_facts space_measure_buffer(const struct node *node)
{
    struct state_account account = statemachine_account(node->sm);
    struct buffer_facts facts;
    statemachine_buffer_usage(node->sm, &facts.open, &facts.sealed);
    facts.chargeable_bytes = saturating_sub(account.charge_limit, account.charged);
    return facts;
}

uint64_t space_measure_unflushed_charge(const struct node *node)
{
    struct state_account account = statemachine_account(node->sm);
    return saturating_sub(account.charged, account.durable.charged);
}
