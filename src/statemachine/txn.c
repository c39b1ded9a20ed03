/* txn.c - what transactions have besides the operations of batches: comparisons, which are
 * evaluated on the state before the entry, lists, and counters.
 *
 * A list and a comparison with a prefix may be expensive.  They pause like a delete by prefix, and
 * resume after sm->passed.  Their results must not depend on where they paused, nor on deleted keys
 * that a table still holds. */
#include "statemachine_private.h"

#include <holdfast/limits.h>

#include <inttypes.h>
#include <stdio.h>

/* ---- comparisons */

/* `order`: of the stored value relative to the operand. */
static bool is_related(enum kv_relation relation, int order)
{
    switch (relation) {
    case RELATION_EQ:
        return order == 0;
    case RELATION_NE:
        return order != 0;
    case RELATION_LT:
        return order < 0;
    case RELATION_LTE:
        return order <= 0;
    case RELATION_GT:
        return order > 0;
    case RELATION_GTE:
        return order >= 0;
    }
    return false;
}

/* `row`: NULL, the key is absent. */
static bool holds(const struct kv_op *op, const struct row *row)
{
    uint64_t number = 0;
    switch (op->aspect) {
    case ASPECT_VALUE:
        return row != NULL && is_related(op->relation, slice_compare(row->value, op->value));
    case ASPECT_EXISTS:
        number = row != NULL;
        break;
    case ASPECT_REVISION:
        number = row != NULL ? row->revision : 0;
        break;
    case ASPECT_CREATE_REVISION:
        number = row != NULL ? row->create_revision : 0;
        break;
    case ASPECT_VERSION:
        number = row != NULL ? row->version : 0;
        break;
    case ASPECT_LEASE:
        number = row != NULL ? row->lease : 0;
        break;
    }
    if (op->type == KV_GUARD) { /* etcd's numbers are signed */
        int64_t is = (int64_t)number, other = (int64_t)op->number;
        return is_related(op->relation, (is > other) - (is < other));
    }
    return is_related(op->relation, (number > op->number) - (number < op->number));
}

static bool all_hold(const struct kv_op *ops, uint32_t n, const struct row *row)
{
    for (uint32_t i = 0; i < n; i++)
        if (!holds(&ops[i], row))
            return false;
    return true;
}

static enum err compare_key(struct statemachine *sm, const struct kv_op *ops, uint32_t n,
                            bool *hold)
{
    struct batch *batch = &sm->batch;
    struct row row;
    enum err err = view_get(sm, ops->key, &row);
    if (err != OK && err != ERR_KEY_NOT_FOUND)
        return err;
    spend_on(batch, err == OK ? &row : NULL);
    *hold = all_hold(ops, n, err == OK ? &row : NULL);
    return OK;
}

/* Counts the keys that it compares in batch.listed. */
static enum err compare_range(struct statemachine *sm, const struct range *range,
                              const struct kv_op *ops, uint32_t n, bool *hold)
{
    struct walk walk;
    enum err err = walk_open(&walk, sm, range);
    for (; err == OK && *hold && !walk.ended; sm->batch.listed++) {
        if (++sm->batch.prefix_keys > BATCH_PREFIX_KEYS_MAX)
            err = ERR_TOO_LARGE;
        else if (all_hold(ops, n, &walk.row))
            err = walk_next(&walk);
        else
            *hold = false;
    }
    walk_close_part(&walk);
    return err;
}

static enum err compare_prefix(struct statemachine *sm, const struct kv_op *ops, uint32_t n,
                               bool *hold)
{
    struct batch *batch = &sm->batch;
    unsigned char end[KEY_SIZE_MAX];
    struct range range = { .lower = ops->key,
                           .upper = slice_prefix_end(ops->key, end),
                           .work = batch->work,
                           .after = slice_of(sm->passed, batch->passed_size) };
    if (batch->passed_size == 0 && ++batch->prefixes > BATCH_PREFIXES_MAX)
        return ERR_TOO_LARGE;
    return compare_range(sm, &range, ops, n, hold);
}

enum err txn_compare(struct statemachine *sm, const struct command *command, bool *hold)
{
    struct batch *batch = &sm->batch;
    *hold = true;
    while (*hold && batch->next < command->n_if) {
        const struct kv_op *ops = &command->ops[batch->next];
        uint32_t n = 1; /* comparisons in a row with the same key look at it together */
        if (batch->work == 0) {
            batch->paused = true;
            return OK;
        }
        while (batch->next + n < command->n_if && ops[n].type == ops->type &&
               slice_equal(ops[n].key, ops->key))
            n++;
        enum err err = ops->type == KV_COMPARE ? compare_key(sm, ops, n, hold)
                                               : compare_prefix(sm, ops, n, hold);
        if (err != OK)
            return err;
        if (batch->passed_size == 0)
            batch->next += n;
    }
    return OK;
}

/* ---- lists */

/* The last of sm->result_blobs gathers the items. */
static void add_item(struct statemachine *sm, const struct kv_item *item, struct kv_result *result)
{
    struct blob **blob = &sm->result_blobs[sm->n_result_blobs - 1];
    size_t used = result->value.size, size = used + kv_items_size(item);
    if (size > (*blob)->size) {
        struct blob *larger = blob_new(size < 2 * (*blob)->size ? 2 * (*blob)->size : size);
        memcpy(larger->data, (*blob)->data, used);
        blob_unref(*blob);
        *blob = larger;
    }
    kv_items_write(item, (*blob)->data + used);
    result->value = slice_of((*blob)->data, size);
}

static enum err list_walked(struct statemachine *sm, struct walk *walk, const struct kv_op *op,
                            struct kv_result *result)
{
    struct batch *batch = &sm->batch;
    enum err err = OK;
    while (err == OK && !walk->ended) {
        const struct row *row = &walk->row;
        struct kv_item item = { walk->key,    row->value, row->revision, row->create_revision,
                                row->version, 0 };
        size_t size = kv_items_size(&item);
        result->more = batch->listed == op->number ||
                       (batch->listed > 0 && result->value.size + size > PAGE_BYTES_MAX);
        if (result->more)
            break;
        batch->value_bytes += size;
        if (batch->value_bytes > BATCH_RESULT_MAX)
            return ERR_TOO_LARGE;
        add_item(sm, &item, result);
        batch->listed++;
        err = walk_next(walk);
    }
    return err;
}

enum err txn_list(struct statemachine *sm, const struct kv_op *op, struct kv_result *result)
{
    struct batch *batch = &sm->batch;
    unsigned char end[KEY_SIZE_MAX];
    struct range range = { .lower = op->key,
                           .upper = slice_prefix_end(op->key, end),
                           .work = batch->work,
                           .after = slice_of(sm->passed, batch->passed_size) };
    struct walk walk;
    if (batch->passed_size == 0) {
        if (++batch->prefixes > BATCH_PREFIXES_MAX)
            return ERR_TOO_LARGE;
        sm->result_blobs[sm->n_result_blobs++] = blob_new(0);
        batch->listed = 0;
    }
    enum err err = walk_open(&walk, sm, &range);
    if (err == OK)
        err = list_walked(sm, &walk, op, result);
    if (result->more)
        walk.passed_size = 0;
    walk_close_part(&walk);
    return err;
}

/* ---- programs */

enum err txn_range_of(struct statemachine *sm, const struct kv_op *op, struct range *out)
{
    struct batch *batch = &sm->batch;
    *out = (struct range){ .lower = op->key, .upper = op->end, .work = batch->work,
                           .after = slice_of(sm->passed, batch->passed_size) };
    if (batch->passed_size > 0)
        return OK;
    batch->listed = 0;
    return ++batch->prefixes > PROGRAM_RANGES_MAX ? ERR_TOO_LARGE : OK;
}

static enum err evaluate_guard(struct statemachine *sm, const struct kv_op *op, bool *hold)
{
    struct range range;
    if (!op->ranged)
        return compare_key(sm, op, 1, hold);
    *hold = true;
    enum err err = txn_range_of(sm, op, &range);
    if (err == OK)
        err = compare_range(sm, &range, op, 1, hold);
    if (sm->batch.passed_size == 0 && sm->batch.listed == 0)
        *hold = holds(op, NULL);
    return err;
}

enum err txn_guard(struct statemachine *sm, const struct kv_op *op, struct kv_result *result)
{
    sm->applying = false; /* hides the stage, and with it what the program has changed so far */
    enum err err = op->type == KV_GUARD ? evaluate_guard(sm, op, &result->found) : OK;
    sm->applying = true;
    if (err != OK || result->found)
        return err;
    for (uint32_t i = 1; i <= op->skip; i++)
        result[i] = (struct kv_result){ .type = KV_SKIP };
    sm->batch.next += op->skip;
    return OK;
}

static enum err range_add(struct statemachine *sm, const struct kv_op *op, struct slice key,
                          const struct row *row, struct kv_result *result)
{
    const struct kv_item item = { key, op->keys_only ? slice_of(NULL, 0) : row->value,
                                  row->revision, row->create_revision, row->version, row->lease };
    if (++sm->batch.prefix_keys > BATCH_PREFIX_KEYS_MAX)
        return ERR_TOO_LARGE;
    if (result->count++ >= op->number)
        return OK;
    sm->batch.value_bytes += kv_items_size(&item);
    if (sm->batch.value_bytes > BATCH_RESULT_MAX)
        return ERR_TOO_LARGE;
    add_item(sm, &item, result);
    return OK;
}

static enum err range_of_key(struct statemachine *sm, const struct kv_op *op,
                             struct kv_result *result)
{
    struct row row;
    enum err err = view_get(sm, op->key, &row);
    spend_on(&sm->batch, err == OK ? &row : NULL);
    if (err == OK)
        return range_add(sm, op, op->key, &row, result);
    return err == ERR_KEY_NOT_FOUND ? OK : err;
}

enum err txn_range(struct statemachine *sm, const struct kv_op *op, struct kv_result *result)
{
    struct range range;
    struct walk walk;
    if (sm->batch.passed_size == 0)
        sm->result_blobs[sm->n_result_blobs++] = blob_new(0);
    if (!op->ranged)
        return range_of_key(sm, op, result);
    enum err err = txn_range_of(sm, op, &range);
    if (err != OK)
        return err;
    err = walk_open(&walk, sm, &range);
    while (err == OK && !walk.ended) {
        err = range_add(sm, op, walk.key, &walk.row, result);
        if (err == OK)
            err = walk_next(&walk);
    }
    walk_close_part(&walk);
    return err;
}

/* ---- integers */

/* Accepts only the canonical form: an optional minus, then digits without leading zeros. */
static bool read_integer(struct slice text, int64_t *out)
{
    uint64_t number;
    const char *digits = text.data;
    bool negative = text.size > 0 && digits[0] == '-';
    if (negative)
        text = slice_of(++digits, text.size - 1);
    if (!slice_number(text, &number) || (digits[0] == '0' && (negative || text.size > 1)) ||
        number > (uint64_t)INT64_MAX + negative)
        return false;
    *out = negative ? (int64_t)(0 - number) : (int64_t)number;
    return true;
}

enum err txn_add(const struct slice *value, int64_t by, char out[INTEGER_TEXT_MAX + 1])
{
    int64_t number = 0;
    if (value != NULL && !read_integer(*value, &number))
        return ERR_NO_INTEGER;
    if (__builtin_add_overflow(number, by, &number))
        return ERR_OUT_OF_RANGE;
    snprintf(out, INTEGER_TEXT_MAX + 1, "%" PRId64, number);
    return OK;
}
