/* kv_model.c - the model, random commands and queries, and the comparison. */
#include "kv_model.h"

#include <check.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

void model_init(struct model *model)
{
    memset(model, 0, sizeof *model);
    model->revision = 1;
}

/* ---- the model */

static struct slice row_key(const struct model_row *row)
{
    return slice_of(row->key, row->key_size);
}

/* Place of the first row whose key is not below `key`. */
static size_t model_index(const struct model *model, struct slice key)
{
    size_t i = 0;
    while (i < model->n && slice_compare(row_key(&model->rows[i]), key) < 0)
        i++;
    return i;
}

static bool model_has(const struct model *model, size_t slot, struct slice key)
{
    return slot < model->n && slice_equal(row_key(&model->rows[slot]), key);
}

static void model_remove(struct model *model, size_t slot)
{
    model->n--;
    memmove(&model->rows[slot], &model->rows[slot + 1],
            (model->n - slot) * sizeof model->rows[0]);
}

static void model_set(struct model *model, const struct kv_op *op, struct kv_result *result)
{
    size_t i = model_index(model, op->key);
    struct model_row *row = &model->rows[i];
    result->created = !model_has(model, i, op->key);
    if (result->created) {
        ck_assert_uint_lt(model->n, MODEL_KEYS_MAX);
        memmove(row + 1, row, (model->n - i) * sizeof *row);
        model->n++;
        memset(row, 0, sizeof *row);
        memcpy(row->key, op->key.data, op->key.size);
        row->key_size = op->key.size;
        row->create_revision = model->revision + 1;
    }
    row->revision = model->revision + 1;
    row->version++;
    row->value = op->value;
    row->sum[0] = '\0';
    result->revision = row->revision;
    result->create_revision = row->create_revision;
    result->version = row->version;
}

/* Also a value that an add has put there moves with its row. */
static struct slice row_value(const struct model_row *row)
{
    return row->sum[0] != '\0' ? slice_text(row->sum) : row->value;
}

__extension__ typedef __int128 wide; /* a sum that cannot overflow */

/* By a long way round: what is written as it was read is an integer, unless it is too large. */
static enum err model_add(struct model *model, const struct kv_op *op, struct kv_result *result)
{
    size_t i = model_index(model, op->key);
    wide sum = (int64_t)op->number;
    char *text = model->sums[result - model->results];
    if (model_has(model, i, op->key)) {
        struct slice value = row_value(&model->rows[i]);
        char before[24] = "", again[24];
        if (value.size < sizeof before && value.size > 0)
            memcpy(before, value.data, value.size);
        long long number = strtoll(before, NULL, 10);
        snprintf(again, sizeof again, "%lld", number);
        if (!slice_equal(value, slice_text(again)))
            return ERR_NO_INTEGER;
        sum += number;
    }
    if (sum > INT64_MAX || sum < INT64_MIN)
        return ERR_OUT_OF_RANGE;
    model_set(model, op, result);
    snprintf(text, 24, "%" PRId64, (int64_t)sum);
    memcpy(model->rows[i].sum, text, 24);
    result->value = slice_text(text);
    return OK;
}

static void model_list(struct model *model, const struct kv_op *op, struct kv_result *result)
{
    unsigned char *out = model->listed[result - model->results];
    size_t used = 0, i = model_index(model, op->key);
    ck_assert_uint_le(op->number, MODEL_LISTED_MAX);
    for (uint64_t n = 0; i < model->n && slice_has_prefix(row_key(&model->rows[i]), op->key); i++) {
        const struct model_row *row = &model->rows[i];
        struct kv_item item = { row_key(row), row_value(row), row->revision, row->create_revision, row->version, 0 };
        result->more = n++ == op->number;
        if (result->more)
            break;
        ck_assert_uint_le(used + kv_items_size(&item), MODEL_LIST_MAX);
        kv_items_write(&item, out + used);
        used += kv_items_size(&item);
    }
    result->value = slice_of(out, used);
}

/* `row`: NULL, it is absent. */
static bool model_holds(const struct kv_op *op, const struct model_row *row)
{
    uint64_t number = op->aspect == ASPECT_EXISTS ? row != NULL : row == NULL ? 0
                      : op->aspect == ASPECT_REVISION        ? row->revision
                      : op->aspect == ASPECT_CREATE_REVISION ? row->create_revision
                                                             : row->version;
    int order = number < op->number ? -1 : number > op->number;
    if (op->aspect == ASPECT_VALUE && row == NULL)
        return false;
    if (op->aspect == ASPECT_VALUE)
        order = slice_compare(row_value(row), op->value);
    bool less = op->relation == RELATION_LT || op->relation == RELATION_LTE || op->relation == RELATION_NE;
    bool same = op->relation == RELATION_EQ || op->relation == RELATION_LTE || op->relation == RELATION_GTE;
    bool greater = op->relation == RELATION_GT || op->relation == RELATION_GTE || op->relation == RELATION_NE;
    return order < 0 ? less : order > 0 ? greater : same;
}

static bool model_compare(const struct model *model, const struct kv_op *op)
{
    size_t i = model_index(model, op->key);
    if (op->type == KV_COMPARE)
        return model_holds(op, model_has(model, i, op->key) ? &model->rows[i] : NULL);
    for (; i < model->n && slice_has_prefix(row_key(&model->rows[i]), op->key); i++)
        if (!model_holds(op, &model->rows[i]))
            return false;
    return true;
}

/* ERR_CONDITION_FAILED: the operation's condition does not hold. */
static enum err model_op(struct model *model, const struct kv_op *op, struct kv_result *result,
                         uint64_t *failed_revision)
{
    size_t i = model_index(model, op->key);
    bool found = model_has(model, i, op->key);
    uint64_t revision = found ? model->rows[i].revision : 0;
    *result = (struct kv_result){ .type = op->type };
    *failed_revision = revision;
    if ((op->condition == CONDITION_REVISION && op->revision != revision) ||
        (op->condition == CONDITION_EXISTS && !found))
        return ERR_CONDITION_FAILED;
    *failed_revision = 0;
    if (op->type == KV_ADD)
        return model_add(model, op, result);
    if (op->type == KV_LIST) {
        model_list(model, op, result);
    } else if (op->type == KV_SET) {
        model_set(model, op, result);
    } else if (op->type == KV_DELETE && found) {
        result->found = true;
        result->deleted = 1;
        model_remove(model, i);
    } else if (op->type == KV_GET && found) {
        const struct model_row *row = &model->rows[i];
        *result = (struct kv_result){ .type = KV_GET, .found = true, .revision = row->revision,
                                      .create_revision = row->create_revision,
                                      .version = row->version, .value = row->value };
        if (row->sum[0] != '\0') { /* the row may move before the result is looked at */
            ck_assert_int_lt(result - model->results, MODEL_OPS_MAX);
            result->value = slice_text(memcpy(model->sums[result - model->results], row->sum, sizeof row->sum));
        }
    } else if (op->type == KV_DELETE_PREFIX) {
        while (i < model->n && slice_has_prefix(row_key(&model->rows[i]), op->key)) {
            model_remove(model, i);
            result->deleted++;
        }
    }
    return OK;
}

struct command_result model_apply(struct model *model, struct slice payload)
{
    static struct kv_op ops[BATCH_OPS_MAX];
    static struct model_row before[MODEL_KEYS_MAX];
    struct command command;
    size_t n_before = model->n;
    bool changed = false;
    struct command_result result = { .results = model->results };
    ck_assert_int_eq(command_decode(payload, ops, &command), OK);
    memcpy(before, model->rows, n_before * sizeof before[0]);
    for (uint32_t i = 0; i < command.n_if; i++)
        result.otherwise |= !model_compare(model, &ops[i]);
    uint32_t behind_then = command.n_if + command.n_then;
    uint32_t first = result.otherwise ? behind_then : command.n_if, end = result.otherwise ? command.n : behind_then;
    for (uint32_t i = first; i < end; i++) {
        struct kv_result *one = &model->results[i - first];
        result.err = model_op(model, &ops[i], one, &result.failed_revision);
        if (result.err != OK) {
            memcpy(model->rows, before, n_before * sizeof before[0]);
            model->n = n_before;
            result.otherwise = false;
            result.failed_op = i;
            result.revision = model->revision;
            return result;
        }
        changed |= ops[i].type == KV_SET || ops[i].type == KV_ADD || one->deleted > 0;
    }
    result.n = end - first;
    model->revision += changed;
    result.revision = model->revision;
    return result;
}

/* ---- random commands and queries */

uint64_t model_random(uint64_t *state)
{
    uint64_t z = *state += 0x9e3779b97f4a7c15u;
    z = (z ^ (z >> 30)) * 0xbf58476d1ce4e5b9u;
    z = (z ^ (z >> 27)) * 0x94d049bb133111ebu;
    return z ^ (z >> 31);
}

static size_t random_key(uint64_t *seed, size_t size_min, unsigned char key[MODEL_KEY_SIZE_MAX])
{
    static const unsigned char alphabet[] = { 0x00, 'a', 'b', 0xff };
    size_t size = size_min + model_random(seed) % (MODEL_KEY_SIZE_MAX + 1 - size_min);
    for (size_t i = 0; i < size; i++)
        key[i] = alphabet[model_random(seed) % sizeof alphabet];
    return size;
}

static struct kv_op random_op(uint64_t *seed, const struct model *model, bool txn, unsigned char key[MODEL_KEY_SIZE_MAX])
{
    static const enum kv_op_type types[] = { KV_SET, KV_SET, KV_SET, KV_SET, KV_SET, KV_DELETE, KV_DELETE, KV_GET,
                                             KV_DELETE_PREFIX, KV_ADD, KV_ADD, KV_ADD, KV_LIST, KV_LIST };
    static const char *const numbers[] = { "0", "-7", "9223372036854775807", "08" };
    static unsigned char value[300];
    struct kv_op op = { .type = types[model_random(seed) % (txn ? 14 : 9)] };
    op.key = slice_of(key, random_key(seed, kv_op_has_prefix(&op) ? model_random(seed) % 2 : 1, key));
    if (op.type == KV_SET) {
        memset(value, (int)model_random(seed), sizeof value);
        op.value = slice_of(value, model_random(seed) % 4 ? model_random(seed) % 30 : model_random(seed) % 300);
        if (model_random(seed) % 4 == 0)
            op.value = slice_text(numbers[model_random(seed) % 4]);
    }
    if (op.type == KV_ADD)
        op.number = model_random(seed) % 8 ? model_random(seed) % 20 - 10 : model_random(seed);
    if (op.type == KV_LIST)
        op.number = 1 + model_random(seed) % MODEL_LISTED_MAX;
    if (kv_op_has_prefix(&op) || model_random(seed) % 3 > 0)
        return op;
    size_t slot = model_index(model, op.key);
    bool found = model_has(model, slot, op.key);
    op.condition = model_random(seed) % 3 ? CONDITION_REVISION : CONDITION_EXISTS;
    if (op.condition == CONDITION_REVISION) /* mostly right */
        op.revision = model_random(seed) % 8 == 0 ? model_random(seed) % 4 : found ? model->rows[slot].revision : 0;
    return op;
}

/* About as often right as wrong. */
static struct kv_op random_comparison(uint64_t *seed, const struct model *model, unsigned char key[MODEL_KEY_SIZE_MAX])
{
    bool prefix = model_random(seed) % 3 == 0;
    struct kv_op op = { .type = prefix ? KV_COMPARE_PREFIX : KV_COMPARE };
    op.key = slice_of(key, random_key(seed, prefix ? model_random(seed) % 3 : 1, key));
    op.aspect = (enum kv_aspect)(ASPECT_EXISTS + model_random(seed) % 5);
    op.relation = (enum kv_relation)(RELATION_EQ + model_random(seed) % 6);
    op.number = model->revision - model_random(seed) % model->revision;
    if (op.aspect == ASPECT_VERSION)
        op.number = model_random(seed) % 3;
    if (op.aspect == ASPECT_VALUE)
        op.value = slice_text(model_random(seed) % 2 ? "0" : "zz");
    if (op.aspect == ASPECT_EXISTS) {
        op.relation = RELATION_EQ;
        op.number = model_random(seed) % 2;
    }
    return op;
}

static struct blob *random_txn(uint64_t *seed, const struct model *model)
{
    unsigned char keys[MODEL_OPS_MAX][MODEL_KEY_SIZE_MAX];
    struct kv_op ops[MODEL_OPS_MAX];
    uint32_t n_if = (uint32_t)(model_random(seed) % 3), n_then = (uint32_t)(model_random(seed) % 6);
    uint32_t n_else = (uint32_t)(model_random(seed) % 6), n = n_if + n_then + n_else;
    for (uint32_t i = 0; i < n; i++)
        ops[i] = i < n_if ? random_comparison(seed, model, keys[i]) : random_op(seed, model, true, keys[i]);
    struct blob *blob = blob_new(command_txn_size(ops, n));
    command_encode_txn(ops, n_if, n_then, n_else, blob->data);
    return blob;
}

struct blob *model_random_batch(uint64_t *seed, const struct model *model)
{
    unsigned char keys[8][MODEL_KEY_SIZE_MAX];
    struct kv_op ops[8];
    if (model_random(seed) % 3 == 0)
        return random_txn(seed, model);
    uint32_t n = model_random(seed) % 2 ? 1 : 1 + (uint32_t)(model_random(seed) % 8);
    for (uint32_t i = 0; i < n; i++)
        ops[i] = random_op(seed, model, false, keys[i]);
    struct blob *blob = blob_new(command_batch_size(ops, n));
    command_encode_batch(ops, n, blob->data);
    return blob;
}

void model_random_query(uint64_t *seed, struct random_query *out)
{
    struct list_query *query = &out->query;
    memset(out, 0, sizeof *out);
    if (model_random(seed) % 2)
        query->start = slice_of(out->start, random_key(seed, 0, out->start));
    if (model_random(seed) % 2)
        query->end = slice_of(out->end, random_key(seed, 0, out->end));
    if (model_random(seed) % 2)
        query->prefix = slice_of(out->prefix, random_key(seed, 0, out->prefix));
    if (model_random(seed) % 2)
        query->after = slice_of(out->after, random_key(seed, 0, out->after));
    query->descending = model_random(seed) % 2;
    query->keys_only = model_random(seed) % 4 == 0;
    query->count_only = model_random(seed) % 8 == 0;
    query->limit = 1 + (uint32_t)(model_random(seed) % (model_random(seed) % 2 ? 5 : PAGE_KEYS_MAX));
}

/* ---- comparing */

static bool model_wants(const struct list_query *query, struct slice key)
{
    if (!slice_has_prefix(key, query->prefix) || slice_compare(key, query->start) < 0)
        return false;
    if (query->end.size > 0 && slice_compare(key, query->end) >= 0)
        return false;
    if (query->after.size == 0)
        return true;
    int order = slice_compare(key, query->after);
    return query->descending ? order < 0 : order > 0;
}

struct checker {
    const struct model *model;
    const struct list_query *query;
    size_t at; /* place of the next row to look at, counted in the query's direction */
};

/* The next row that the query wants, or NULL. */
static const struct model_row *checker_next(struct checker *checker)
{
    const struct model *model = checker->model;
    while (checker->at < model->n) {
        size_t slot = checker->query->descending ? model->n - 1 - checker->at : checker->at;
        checker->at++;
        if (model_wants(checker->query, row_key(&model->rows[slot])))
            return &model->rows[slot];
    }
    return NULL;
}

static void check_item(void *arg, const struct kv_item *item)
{
    struct checker *checker = arg;
    const struct model_row *row = checker_next(checker);
    ck_assert_ptr_nonnull(row);
    ck_assert(slice_equal(item->key, row_key(row)));
    ck_assert_uint_eq(item->revision, row->revision);
    ck_assert_uint_eq(item->create_revision, row->create_revision);
    ck_assert_uint_eq(item->version, row->version);
    ck_assert(slice_equal(item->value, checker->query->keys_only ? slice_of(NULL, 0) : row_value(row)));
}

void model_check_list(const struct model *model, struct statemachine *sm,
                      const struct list_query *query)
{
    struct checker checker = { model, query, 0 };
    struct list_result result;
    ck_assert_int_eq(statemachine_read_begin(sm), OK);
    ck_assert_int_eq(statemachine_list(sm, query, check_item, &checker, &result), OK);
    statemachine_read_end(sm);
    if (query->count_only) {
        uint64_t count = 0;
        while (checker_next(&checker) != NULL)
            count++;
        ck_assert_uint_eq(result.count, count);
        ck_assert(!result.more);
    } else {
        ck_assert(result.count == query->limit || !result.more);
        ck_assert_int_eq(result.more, checker_next(&checker) != NULL);
    }
}

void model_check_gets(const struct model *model, struct statemachine *sm, uint64_t *seed)
{
    ck_assert_int_eq(statemachine_read_begin(sm), OK);
    for (int i = 0; i < 4; i++) {
        unsigned char bytes[MODEL_KEY_SIZE_MAX];
        struct slice key = slice_of(bytes, random_key(seed, 1, bytes));
        struct kv_item item;
        size_t slot = model_index(model, key);
        enum err err = statemachine_get(sm, key, &item);
        ck_assert_int_eq(err, model_has(model, slot, key) ? OK : ERR_KEY_NOT_FOUND);
        if (err == OK) {
            ck_assert_uint_eq(item.version, model->rows[slot].version);
            ck_assert_uint_eq(item.revision, model->rows[slot].revision);
            ck_assert(slice_equal(item.value, row_value(&model->rows[slot])));
        }
    }
    statemachine_read_end(sm);
}

void model_check_all(const struct model *model, struct statemachine *sm)
{
    for (int descending = 0; descending < 2; descending++)
        model_check_list(model, sm, &(struct list_query){ .limit = PAGE_KEYS_MAX,
                                                          .descending = descending });
    ck_assert_uint_eq(statemachine_revision(sm), model->revision);
    ck_assert_uint_eq(statemachine_keys(sm), model->n);
}
