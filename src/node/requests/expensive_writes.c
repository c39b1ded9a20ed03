/* expensive_writes.c - estimates the cost of a write from the current state, and computes the pause
 * that follows an expensive one. */
#include "expensive_writes.h"

#include "../node_private.h"

enum {
    READS_PER_UPDATE = 3, /* of a value: compare it, then replace it or else return it */
    PAUSE_FACTOR = 3,
    BUSY_PAUSE_FACTOR = 30,
    BUSY_WAIT_US_MAX = 1000 * 1000, /* well below a request's default timeout */
    PAUSE_US_MAX = 3 * 1000 * 1000, /* the next one must get its turn before that timeout */
};

/* What a program may touch, in whichever branch. */
struct totals {
    uint64_t keys;              /* in ranges */
    uint64_t read_bytes, returned_bytes;
    uint64_t set_bytes, largest_set; /* of the values that it carries */
    uint64_t work;              /* left for the estimate */
};

static bool reads_values(const struct kv_op *op)
{
    return (op->type == KV_GET && !op->deferrable) || op->keep_value ||
           (op->type == KV_GUARD && op->aspect == ASPECT_VALUE);
}

static uint64_t key_bytes(struct statemachine *sm, const struct kv_op *op)
{
    struct kv_item item;
    struct blob *buffer;
    enum err err =
        statemachine_get(sm, kv_view_at(statemachine_revision(sm)), op->key, 0, &item, &buffer);
    blob_unref(buffer);
    return err == OK ? op->key.size + item.value_size : 0;
}

static uint64_t range_bytes(struct statemachine *sm, const struct kv_op *op, struct totals *totals)
{
    struct list_query query = list_query_of(op);
    struct list_result page = { 0 };
    struct kv_item item;
    uint64_t bytes = 0;
    query.keys_only = true;
    query.limit = op->type == KV_GET ? (uint32_t)op->number : EXPENSIVE_KEYS;
    enum err err = statemachine_list(sm, kv_view_at(statemachine_revision(sm)), &query, &page,
                                     &totals->work);
    for (size_t at = 0; kv_page_next(&page.items, &at, &item);)
        bytes += KV_ITEM_OVERHEAD + item.key.size + item.value_size;
    if (err != OK || !page.complete || (page.more && op->type != KV_GET))
        totals->keys += EXPENSIVE_KEYS + 1;
    totals->keys += op->type != KV_GET ? page.n : 0;
    list_result_clear(&page);
    return op->type == KV_GET ? min_u64(bytes, PAGE_BYTES_MAX) : bytes;
}

static void add_operation(struct statemachine *sm, const struct kv_op *op, struct totals *totals)
{
    bool is_range = op->scope != SCOPE_KEY && !op->deferrable;
    totals->set_bytes += op->value.size;
    if (op->value.size > totals->largest_set)
        totals->largest_set = op->value.size;
    if (!is_range && !reads_values(op))
        return;
    uint64_t bytes = is_range ? range_bytes(sm, op, totals) : key_bytes(sm, op);
    uint64_t own = is_range ? totals->set_bytes : totals->largest_set; /* it may read those */
    if (op->type == KV_GET)
        totals->returned_bytes += bytes > own ? bytes : own;
    else if (reads_values(op))
        totals->read_bytes += bytes > own ? bytes : own;
}

static bool reads_much(const struct totals *totals)
{
    return totals->keys > EXPENSIVE_KEYS || totals->work == 0 ||
           totals->read_bytes > EXPENSIVE_READ_BYTES + READS_PER_UPDATE * totals->set_bytes;
}

bool write_is_revert(const struct command *command)
{
    return command->n > 0 && command->ops[0].type == KV_REVERT;
}

enum write_cost write_cost_of(struct statemachine *sm, const struct command *command)
{
    struct totals totals = { .work = WORK_SLICE / 4 };
    if (write_is_revert(command)) /* the present keys say nothing about its size */
        return EXPENSIVE_READS;
    if (command->type == COMMAND_END_LEASE) {
        const struct lease *lease = statemachine_lease(sm, command->lease.id);
        if (lease != NULL && statemachine_authorize_lease(sm, lease->info.id, command->as,
                                                          ACCESS_WRITE, &totals.work) == OK)
            totals.keys = lease->n_keys;
    }
    for (uint32_t i = 0; i < command->n && !reads_much(&totals); i++)
        add_operation(sm, &command->ops[i], &totals);
    if (reads_much(&totals))
        return EXPENSIVE_READS;
    return totals.returned_bytes > EXPENSIVE_RESULT_BYTES ? EXPENSIVE_RESULTS : NOT_EXPENSIVE;
}

void cost_pause_begin(struct cost_pause *pause, uint64_t proposed_us, uint64_t committed_us,
                      uint64_t now_us)
{
    pause->ended_us = now_us;
    pause->base_us = min_u64(PAUSE_FACTOR * (now_us - proposed_us), PAUSE_US_MAX);
    pause->longest_us = BUSY_PAUSE_FACTOR * (now_us - committed_us);
}

bool cost_pause_is_over(const struct cost_pause *pause, uint64_t submitted_us, uint64_t now_us)
{
    uint64_t paused_us = now_us - pause->ended_us;
    bool extended = now_us - pause->ordinary_us < pause->base_us &&
                    paused_us < pause->longest_us && now_us - submitted_us < BUSY_WAIT_US_MAX;
    return paused_us >= pause->base_us && !extended;
}
