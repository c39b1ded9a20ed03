/* write_cost.c - estimates the cost of a write from the current state, and computes the pause
 * that follows an expensive one. */
#include "write_cost.h"

#include "../node_private.h"

enum {
    ORDINARY_WORK = WORK_SLICE / 4, /* about 1,000 keys or 1 MiB */
    WORK_KEY = 4,                   /* to list a key, and again to use it */
    BYTES_PER_WORK = 128,
    ORDINARY_RESULT_BYTES = 64 * 1024,
    READS_PER_UPDATE = 3, /* of a value: compare it, then replace it or else return it */
    PAUSE_FACTOR = 3,
    BUSY_PAUSE_FACTOR = 30,
    BUSY_WAIT_US_MAX = 1000 * 1000, /* well below a request's default timeout */
    PAUSE_US_MAX = 3 * 1000 * 1000, /* the next one must get its turn before that timeout */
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

static uint64_t range_bytes(struct statemachine *sm, const struct kv_op *op, uint64_t *work)
{
    struct list_query query = list_query_of(op);
    struct list_result page = { 0 };
    struct kv_item item;
    uint64_t bytes = 0;
    query.keys_only = true;
    query.limit = op->type == KV_GET ? (uint32_t)op->number : 0;
    enum err err =
        statemachine_list(sm, kv_view_at(statemachine_revision(sm)), &query, &page, work);
    for (size_t at = 0; kv_page_next(&page.items, &at, &item);)
        bytes += KV_ITEM_OVERHEAD + item.key.size + item.value_size;
    *work = err == OK ? excess(*work, WORK_KEY * page.n) : 0;
    list_result_clear(&page);
    return bytes;
}

bool write_is_revert(const struct command *command)
{
    return command->n > 0 && command->ops[0].type == KV_REVERT;
}

enum write_cost write_cost_of(struct statemachine *sm, const struct command *command)
{
    uint64_t work = ORDINARY_WORK, read = 0, returned = 0, carried = 0, largest = 0;
    if (write_is_revert(command)) /* the present keys say nothing about its size */
        return EXPENSIVE_READS;
    if (command->type == COMMAND_END_LEASE) {
        const struct lease *lease = statemachine_lease(sm, command->lease.id);
        if (lease != NULL && statemachine_authorize_lease(sm, lease->info.id, command->as,
                                                          ACCESS_WRITE, &work) == OK)
            work = excess(work, 2 * WORK_KEY * lease->n_keys);
    }
    for (uint32_t i = 0; i < command->n && work > 0; i++) { /* in whichever branch */
        const struct kv_op *op = &command->ops[i];
        uint64_t *total = op->type == KV_GET ? &returned : &read;
        carried += op->value.size; /* later operations may read these values */
        largest = max_u64(largest, op->value.size);
        if (op->scope != SCOPE_KEY && !op->deferrable)
            *total += reads_values(op) * max_u64(range_bytes(sm, op, &work), carried);
        else if (reads_values(op))
            *total += max_u64(key_bytes(sm, op), largest);
    }
    if (work <= excess(read, READS_PER_UPDATE * carried) / BYTES_PER_WORK)
        return EXPENSIVE_READS;
    return returned > ORDINARY_RESULT_BYTES ? EXPENSIVE_RESULTS : NOT_EXPENSIVE;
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
    bool extended = now_us - pause->ordinary_us < pause->base_us && paused_us < pause->longest_us &&
                    now_us - submitted_us < BUSY_WAIT_US_MAX;
    return paused_us >= pause->base_us && !extended;
}
