/* expensive_writes.c - estimates the cost of a write from the current state, and computes the pause
 * that follows an expensive one. */
#include "expensive_writes.h"

#include "../node_private.h"

enum {
    READS_PER_UPDATE = 3, /* of a value: compare it, then replace it or else return it */
    PAUSE_FACTOR = 3,
    BUSY_PAUSE_FACTOR = 30,
    BUSY_WAIT_US_MAX = 1000 * 1000, /* well below a request's default timeout */
};

static struct list_query query_of(const struct kv_op *op)
{
    struct list_query query = { .limit = (uint32_t)min_u64(op->number, PAGE_KEYS_MAX),
                                .end = op->end, .keys_only = op->keys_only };
    *(op->ranged ? &query.start : &query.prefix) = op->key;
    return query;
}

static bool returns_values(const struct kv_op *op)
{
    return op->type == KV_GET || op->type == KV_LIST || op->keep_value ||
           (op->type == KV_RANGE && op->number > 0);
}

static bool names_one_key(const struct kv_op *op)
{
    return !op->ranged && !kv_op_has_prefix(op);
}

/* Such a command cannot fail, so it reads a large value only once, when it replaces it. */
static bool only_replaces(const struct command *batch)
{
    for (uint32_t i = 0; i < batch->n; i++) {
        const struct kv_op *op = &batch->ops[i];
        if ((op->type != KV_SET && op->type != KV_DELETE) || op->condition != CONDITION_NONE ||
            op->lease != 0 || op->keep_value)
            return false;
    }
    return true;
}

static size_t value_size(struct statemachine *sm, struct slice key)
{
    struct kv_item item;
    return statemachine_get(sm, key, &item) == OK ? item.value.size : 0;
}

/* Applying verifies the checksum of a whole value, even if it only needs the key's version. */
static bool exceeds_read_limit(struct statemachine *sm, const struct command *batch)
{
    uint64_t keys = EXPENSIVE_KEYS, bytes = EXPENSIVE_READ_BYTES;
    for (uint32_t i = 0; i < batch->n; i++)
        bytes += READS_PER_UPDATE * batch->ops[i].value.size;
    if (statemachine_estimate_begin(sm) != OK)
        return true;
    for (uint32_t i = 0; i < batch->n && keys > 0 && bytes > 0; i++) {
        const struct kv_op *op = &batch->ops[i];
        const struct list_query query = query_of(op);
        uint64_t first = 1; /* the rest of a list counts as its result */
        if (!names_one_key(op))
            statemachine_estimate(sm, &query, op->type == KV_LIST ? &first : &keys, &bytes);
        else if (op->type != KV_SKIP)
            bytes -= min_u64(bytes, value_size(sm, op->key));
    }
    statemachine_read_end(sm);
    return keys == 0 || bytes == 0;
}

static void add_size(void *bytes, const struct kv_item *item)
{
    *(size_t *)bytes += kv_items_size(item);
}

/* Bytes that a get or a list would return in the current state. */
static size_t returned_by(struct statemachine *sm, const struct kv_op *op)
{
    struct list_query query = query_of(op);
    struct list_result list;
    size_t bytes = 0;
    if (names_one_key(op))
        return value_size(sm, op->key);
    bool read = statemachine_list(sm, &query, add_size, &bytes, &list) == OK;
    return read && (!list.more || list.count == query.limit)
               ? bytes
               : EXPENSIVE_RESULT_BYTES + 1; /* or it was much work */
}

/* True: its gets and lists return more than EXPENSIVE_RESULT_BYTES, by what the keys hold now, or
 * what the batch itself may set before. */
static bool exceeds_result_limit(struct statemachine *sm, const struct command *batch)
{
    size_t bytes = 0, largest = 0, all = 0;
    if (statemachine_estimate_begin(sm) != OK)
        return true;
    for (uint32_t i = batch->n_if; i < batch->n && bytes <= EXPENSIVE_RESULT_BYTES; i++) {
        const struct kv_op *op = &batch->ops[i];
        all += op->value.size;
        if (op->value.size > largest)
            largest = op->value.size;
        if (!returns_values(op))
            continue;
        size_t now = returned_by(sm, op), set = names_one_key(op) ? largest : all;
        bytes += now > set ? now : set;
    }
    statemachine_read_end(sm);
    return bytes > EXPENSIVE_RESULT_BYTES;
}

enum write_cost write_cost_of(struct statemachine *sm, const struct command *batch)
{
    if (only_replaces(batch))
        return NOT_EXPENSIVE;
    if (exceeds_read_limit(sm, batch))
        return EXPENSIVE_READS;
    for (uint32_t i = 0; i < batch->n; i++)
        if (returns_values(&batch->ops[i]))
            return exceeds_result_limit(sm, batch) ? EXPENSIVE_RESULTS : NOT_EXPENSIVE;
    return NOT_EXPENSIVE;
}

uint32_t idempotency_reserve_bytes(struct statemachine *sm, const struct command *batch)
{
    for (uint32_t i = 0; batch->idempotency.key.size > 0 && i < batch->n; i++)
        if (batch->ops[i].type == KV_GET || batch->ops[i].type == KV_LIST)
            return exceeds_result_limit(sm, batch) ? BATCH_RESULT_MAX : EXPENSIVE_RESULT_BYTES;
    return 0;
}

void cost_pause_begin(struct cost_pause *pause, const struct command_result *result,
                      uint64_t proposed_us, uint64_t committed_us, uint64_t now_us)
{
    /* Extensions between the parts of one request would add up to its timeout. */
    bool continues =
        result->n == 1 && result->results->type == KV_DELETE_RANGE && result->results->more;
    pause->ended_us = now_us;
    pause->base_us = PAUSE_FACTOR * (now_us - proposed_us);
    pause->longest_us = continues ? 0 : BUSY_PAUSE_FACTOR * (now_us - committed_us);
}

bool cost_pause_is_over(const struct cost_pause *pause, uint64_t submitted_us, uint64_t now_us)
{
    uint64_t paused_us = now_us - pause->ended_us;
    bool extended = now_us - pause->ordinary_us < pause->base_us &&
                    paused_us < pause->longest_us && now_us - submitted_us < BUSY_WAIT_US_MAX;
    return paused_us >= pause->base_us && !extended;
}
