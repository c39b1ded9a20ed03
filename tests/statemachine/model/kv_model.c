/* kv_model.c - the model.  It is written from the headers, and shares only the codecs and the
 * charge of a put with the state machine.  A program that fails is undone by dropping the end of
 * the list of changes. */
#include "kv_model.h"
#include "kv_model_quotas.h"
#include "kv_model_space.h"

#include <auth/auth.h>
#include <auth/permission_checks.h>
#include <base/encoding/lock_key.h>
#include <base/panic.h>
#include <statemachine/mvcc/quota_table.h>
#include <statemachine/mvcc/rows.h>
#include <statemachine/statemachine_charges.h>

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

void model_init(struct model *model)
{
    *model = (struct model){ .revision = 1, .charge_limit = CHARGE_LIMIT_UNSET };
}

void model_fini(struct model *model)
{
    for (size_t i = 0; i < model->n_changes; i++)
        blob_unref(model->changes[i].value);
    for (size_t i = 0; i < model->n_keys; i++)
        blob_unref(model->keys[i].key);
    for (size_t i = 0; i < model->n_saved; i++) {
        blob_unref(model->saved[i].key);
        blob_unref(model->saved[i].result);
    }
    for (size_t i = 0; i < model->n_quotas; i++) {
        blob_unref(model->quotas[i].prefix);
        blob_unref(model->quotas[i].cursor);
    }
    free(model->changes);
    free(model->keys);
}

/* ---- reading */

/* The index of the first key that is not below `key`. */
static size_t find_key(const struct model *model, struct slice key)
{
    size_t i = 0;
    while (i < model->n_keys && slice_compare(blob_slice(model->keys[i].key), key) < 0)
        i++;
    return i;
}

static bool has_key(const struct model *model, size_t i, struct slice key)
{
    return i < model->n_keys && slice_equal(blob_slice(model->keys[i].key), key);
}

static const struct kv_item *item_at(const struct model *model, struct kv_position view, size_t key)
{
    size_t i = model->keys[key].latest;
    while (i > 0 && !kv_position_before(model->changes[i - 1].at, view))
        i = model->changes[i - 1].previous;
    return i > 0 && !model->changes[i - 1].deleted ? &model->changes[i - 1].item : NULL;
}

const struct kv_item *model_get(const struct model *model, struct kv_position view,
                                struct slice key)
{
    size_t i = find_key(model, key);
    return has_key(model, i, key) ? item_at(model, view, i) : NULL;
}

/* ends[i]: the pattern so far matches the first i bytes. */
bool model_matches(struct slice pattern, struct slice key)
{
    const char *text = pattern.data, *bytes = key.data;
    if (pattern.size == 0)
        return true;
    bool ends[KEY_SIZE_MAX + 1] = { true };
    for (size_t at = 0; at < pattern.size; at++) {
        if (text[at] == '*') {
            bool is_double = at + 1 < pattern.size && text[at + 1] == '*';
            at += is_double;
            for (size_t i = 1; i <= key.size; i++)
                ends[i] |= ends[i - 1] && (is_double || bytes[i - 1] != '/');
            continue;
        }
        at += text[at] == '\\';
        for (size_t i = key.size; i > 0; i--)
            ends[i] = ends[i - 1] && bytes[i - 1] == text[at];
        ends[0] = false;
    }
    return ends[key.size];
}

/* The key's folder, or else the key. */
static struct slice entry_of(const struct list_query *query, struct slice key, bool *is_folder)
{
    *is_folder = query->delimiter.size > 0 && slice_has_prefix(key, query->prefix);
    for (size_t at = query->prefix.size; *is_folder && at < key.size; at++)
        if (slice_has_prefix(slice_of((const char *)key.data + at, key.size - at),
                             query->delimiter))
            return slice_of(key.data, at + query->delimiter.size);
    *is_folder = false;
    return key;
}

static bool query_selects(const struct list_query *query, struct slice key)
{
    bool is_folder;
    if (!slice_has_prefix(key, query->prefix) || !kv_range_contains(query->start, query->end, key))
        return false;
    int order =
        slice_compare(entry_of(query, key, &is_folder), entry_of(query, query->after, &is_folder));
    return (query->after.size == 0 || (query->descending ? order < 0 : order > 0)) &&
           (query->reader == NULL || auth_allows_key(query->reader, ACCESS_READ, key)) &&
           model_matches(query->match, key);
}

struct list_result model_list(const struct model *model, struct kv_position view,
                              const struct list_query *query)
{
    struct list_result result = { .complete = true };
    size_t bytes_max = query->bytes_max > 0 ? query->bytes_max : PAGE_BYTES_MAX;
    struct slice last = { 0 };
    for (size_t n = 0; n < model->n_keys && !result.more; n++) {
        size_t i = query->descending ? model->n_keys - 1 - n : n;
        if (!query_selects(query, blob_slice(model->keys[i].key)))
            continue;
        const struct kv_item *found = item_at(model, view, i);
        bool is_folder;
        struct slice entry = entry_of(query, blob_slice(model->keys[i].key), &is_folder);
        if (found == NULL || slice_equal(entry, last))
            continue;
        struct kv_item item = is_folder ? (struct kv_item){ .key = entry } : *found;
        if (query->keys_only)
            item.value = slice_of(NULL, 0);
        size_t size = result.items.size + KV_ITEM_OVERHEAD + item.key.size + item.value.size;
        result.more =
            !query->count_only && result.n > 0 && (result.n == query->limit || size > bytes_max);
        if (result.more)
            break;
        if (!query->count_only)
            encoded_items_add(&result.items, &item);
        result.n++;
        last = entry;
    }
    if (result.more)
        result.last = blob_copy(last);
    return result;
}

uint64_t model_count(const struct model *model, uint64_t revision)
{
    return model_list(model, kv_view_at(revision), &(struct list_query){ .count_only = true }).n;
}

size_t model_find_change(const struct model *model, struct kv_position at)
{
    size_t i = model->n_changes;
    while (i > 0 && !kv_position_before(model->changes[i - 1].at, at))
        i--;
    return i;
}

/* ---- leases */

static struct lease_info *find_lease(struct model *model, uint64_t id)
{
    for (size_t i = 0; i < model->leases.n; i++)
        if (model->leases.at[i].id == id)
            return &model->leases.at[i];
    return NULL;
}

static bool is_orphan(const struct model *model, uint64_t id)
{
    for (size_t i = 0; i < model->n_orphans; i++)
        if (model->orphans[i].id == id)
            return true;
    return false;
}

static void add_lease(struct model *model, struct lease_info lease)
{
    ASSERT(model->leases.n < MODEL_LEASES_MAX);
    model->leases.started_ms[model->leases.n] = model->clock_ms;
    model->leases.at[model->leases.n++] = lease;
}

static uint64_t *start_of(struct model *model, const struct lease_info *lease)
{
    return &model->leases.started_ms[lease - model->leases.at];
}

static void drop_lease(struct model *model, struct lease_info *lease)
{
    *lease = model->leases.at[--model->leases.n];
    *start_of(model, lease) = model->leases.started_ms[model->leases.n];
}

/* Returns 0 unless `id` is a key's own lease. */
static uint64_t time_left(struct model *model, uint64_t id)
{
    const struct lease_info *lease = find_lease(model, id);
    if (lease == NULL || !lease->is_implicit)
        return 0;
    uint64_t end_ms = *start_of(model, lease) + lease->ttl_ms;
    return end_ms > model->clock_ms ? end_ms - model->clock_ms : 1;
}

/* Returns when the own time to live of `item` runs out, with a margin of a thousandth.  Returns
 * UINT64_MAX if `item` is NULL or has no time to live of its own. */
static uint64_t end_of(struct model *model, const struct kv_item *item)
{
    const struct lease_info *lease = item != NULL ? find_lease(model, item->lease) : NULL;
    if (lease == NULL || !lease->is_implicit)
        return UINT64_MAX;
    return *start_of(model, lease) + lease->ttl_ms + lease->ttl_ms / 1000;
}

static void restart_lease(struct model *model, struct lease_info *lease, uint64_t ttl_ms)
{
    lease->ttl_ms = ttl_ms;
    *start_of(model, lease) = model->clock_ms;
    model->charged += deadline_charge();
}

/* The lease of a key with a time to live ends after the entry in which the key leaves it. */
static void drop_unused_leases(struct model *model)
{
    for (size_t i = model->leases.n; i-- > 0;) {
        bool used = !model->leases.at[i].is_implicit;
        for (size_t k = 0; !used && k < model->n_keys; k++) {
            const struct kv_item *item = item_at(model, kv_view_at(model->revision), k);
            used = item != NULL && item->lease == model->leases.at[i].id;
        }
        if (!used)
            drop_lease(model, &model->leases.at[i]);
    }
}

/* ---- changing */

/* One command in progress. */
struct run {
    struct model *model;
    struct kv_position before, now; /* views */
    uint64_t compacted;
    uint64_t charged, data_bytes; /* of the model before it */
    bool refuses_overdue_keys;
    struct slice overdue_key; /* after ERR_OVERDUE */
    struct command command;
    struct command_result result;
    struct kv_op ops[PROGRAM_OPS_MAX];
    struct kv_result results[PROGRAM_OPS_MAX];
    struct blob *values[PROGRAM_OPS_MAX]; /* of the results */
};

static struct model_key *intern_key(struct model *model, struct slice key)
{
    size_t i = find_key(model, key);
    if (!has_key(model, i, key)) {
        model->keys = memory_grow(model->keys, model->n_keys + 1, sizeof *model->keys);
        memmove(&model->keys[i + 1], &model->keys[i], (model->n_keys++ - i) * sizeof *model->keys);
        model->keys[i] = (struct model_key){ .key = blob_copy(key) };
    }
    return &model->keys[i];
}

/* `value` NULL: a delete. */
static const struct kv_item *change(struct run *run, struct slice name, const struct slice *value,
                                    uint64_t lease)
{
    struct model *model = run->model;
    struct model_key *key = intern_key(model, name);
    const struct kv_item *old = model_get(model, run->now, name);
    struct model_change new = { .at = run->now, .deleted = value == NULL, .previous = key->latest };
    new.item = (struct kv_item){ .key = blob_slice(key->key), .revision = run->now.revision };
    if (old != NULL)
        model->data_bytes -= KEY_OVERHEAD + name.size + old->value.size;
    if (value != NULL) {
        model->data_bytes += KEY_OVERHEAD + name.size + value->size;
        model->charged += change_row_charge(&(struct change_row){
            .key = name, .value = *value, .version = 1, .lease = lease, .replaces = old != NULL });
        new.value = blob_copy(*value);
        new.item.value = blob_slice(new.value);
        new.item.value_size = (uint32_t)value->size;
        new.item.create_revision = old != NULL ? old->create_revision : run->now.revision;
        new.item.version = old != NULL ? old->version + 1 : 1;
        new.item.lease = lease;
    }
    if (model->n_changes % 1024 == 0)
        model->changes = memory_grow(model->changes, model->n_changes + 1024, sizeof new);
    model->changes[model->n_changes++] = new;
    key->latest = model->n_changes;
    run->now.sub++;
    return &model->changes[model->n_changes - 1].item;
}

static void drop_values(struct run *run)
{
    for (uint32_t i = 0; i < run->command.n; i++) {
        blob_unref(run->values[i]);
        run->values[i] = NULL;
    }
}

static void undo(struct run *run, const struct model_leases *leases)
{
    struct model *model = run->model;
    for (; run->now.sub > 0; run->now.sub--) {
        struct model_change *last = &model->changes[--model->n_changes];
        intern_key(model, last->item.key)->latest = last->previous;
        blob_unref(last->value);
    }
    drop_values(run);
    model->leases = *leases;
    model->charged = run->charged;
    model->data_bytes = run->data_bytes;
    run->result.otherwise = false;
}

/* ---- operations */

static bool in_scope(const struct kv_op *op, struct slice key)
{
    if (op->scope == SCOPE_KEY)
        return slice_equal(key, op->key);
    return op->scope == SCOPE_PREFIX ? slice_has_prefix(key, op->key)
                                     : kv_range_contains(op->key, op->end, key);
}

/* Returns true, and notes the key, if `item` makes the operation fail with ERR_OVERDUE. */
static bool meets_overdue(struct run *run, const struct kv_item *item)
{
    if (!run->refuses_overdue_keys || end_of(run->model, item) >= run->model->clock_ms)
        return false;
    run->overdue_key = item->key;
    return true;
}

static void put(struct run *run, struct slice key, struct slice value, uint64_t lease,
                struct kv_result *result)
{
    const struct kv_item *item = change(run, key, &value, lease);
    result->created = item->version == 1;
    result->revision = item->revision;
    result->create_revision = item->create_revision;
    result->version = item->version;
    result->own_lease = lease;
}

static void return_value(struct run *run, struct slice value, struct kv_result *result)
{
    result->value = blob_slice(run->values[result - run->results] = blob_copy(value));
}

static enum err prepare_lease(struct run *run, const struct kv_op *op)
{
    const struct lease_info *lease = find_lease(run->model, op->lease);
    if (op->ttl_ms != 0 && (lease != NULL || is_orphan(run->model, op->lease)))
        return ERR_BAD_REQUEST;
    if (op->ttl_ms != 0)
        add_lease(run->model, (struct lease_info){ op->lease, op->ttl_ms, .is_implicit = true });
    else if (op->lease != 0 && (lease == NULL || lease->is_implicit))
        return ERR_NO_LEASE;
    return OK;
}

static enum err run_set(struct run *run, const struct kv_op *op, const struct kv_item *old,
                        struct kv_result *result)
{
    bool stays_bound = op->ttl_ms == 0 && old != NULL && old->lease == op->lease;
    enum err err = stays_bound ? OK : prepare_lease(run, op);
    if (err != OK)
        return err;
    result->copied_bytes = op->keep_value ? old->value.size : 0;
    put(run, op->key, op->keep_value ? old->value : op->value,
        op->keep_lease && old != NULL ? old->lease : op->lease, result);
    return OK;
}

static enum err run_touch(struct run *run, const struct kv_op *op, const struct kv_item *item,
                          struct kv_result *result)
{
    struct lease_info *lease = item != NULL ? find_lease(run->model, item->lease) : NULL;
    if (item != NULL && item->lease == 0 && op->lease != 0) {
        struct kv_op put_again = *op;
        put_again.keep_value = true;
        return run_set(run, &put_again, item, result);
    }
    if (lease == NULL || !lease->is_implicit)
        return item == NULL ? ERR_KEY_NOT_FOUND : ERR_BAD_REQUEST;
    result->own_lease = item->lease;
    result->revision = item->revision;
    result->create_revision = item->create_revision;
    result->version = item->version;
    return OK;
}

typedef _BitInt(128) wide; /* a sum that cannot overflow */

/* A value is an integer if printing what was parsed gives the same text.  An absent key is 0. */
static bool integer_of(const struct kv_item *item, wide *out)
{
    char text[24] = "";
    if (item != NULL && item->value.size < sizeof text)
        slice_copy(text, item->value);
    *out = strtoll(text, NULL, 10);
    snprintf(text, sizeof text, "%lld", (long long)*out);
    return item == NULL || slice_equal(item->value, slice_text(text));
}

static enum err run_add(struct run *run, const struct kv_op *op, const struct kv_item *old,
                        struct kv_result *result)
{
    wide sum;
    char text[24];
    if (!integer_of(old, &sum))
        return ERR_NO_INTEGER;
    sum += (int64_t)op->number;
    if (sum > (op->has_max ? op->max : INT64_MAX) || sum < (op->has_min ? op->min : INT64_MIN)) {
        run->result.failed_left_ms = old != NULL ? time_left(run->model, old->lease) : 0;
        return ERR_OUT_OF_RANGE;
    }
    bool takes_lease = old == NULL || (old->lease == 0 && op->ttl_ms != 0);
    enum err err = takes_lease ? prepare_lease(run, op) : OK;
    if (err != OK)
        return err;
    snprintf(text, sizeof text, "%" PRId64, (int64_t)sum);
    put(run, op->key, slice_text(text), takes_lease ? op->lease : old->lease, result);
    return_value(run, slice_text(text), result);
    return OK;
}

/* Puts the operation's value under a new key, and adds that key to `items`. */
static enum err create(struct run *run, const struct kv_op *op, struct slice prefix,
                       struct slice suffix, struct encoded_items *items)
{
    static char name[2 * KEY_SIZE_MAX + 48];
    struct slice key = slice_of(name, prefix.size + suffix.size);
    slice_copy(slice_copy(name, prefix), suffix);
    enum err err = key.size > KEY_SIZE_MAX                        ? ERR_TOO_LARGE
                   : model_get(run->model, run->now, key) != NULL ? ERR_CONDITION_FAILED
                                                                  : prepare_lease(run, op);
    if (err != OK)
        return err;
    const struct kv_item *item = change(run, key, &op->value, op->lease);
    encoded_items_add(items, &(struct kv_item){ key, .revision = item->revision,
                                                .create_revision = item->revision, .version = 1,
                                                .lease = op->lease });
    return OK;
}

static enum err run_append(struct run *run, const struct kv_op *op, struct encoded_items *items)
{
    static char name[KEY_SIZE_MAX + 48];
    struct slice last = slice_text("");
    for (size_t i = 0; i < run->model->n_keys; i++) {
        const struct kv_item *item = item_at(run->model, run->now, i);
        if (item != NULL && in_scope(op, item->key))
            last = slice_of((const char *)item->key.data + op->key.size,
                            item->key.size - op->key.size);
    }
    static const char *const pads[] = { "", "~", "\xf4\x8f\xbf\xbf", "\xff" };
    size_t padded = 0;
    for (int i = 1; i < 4; i++) {
        struct slice rest = slice_of((const char *)last.data + padded, last.size - padded);
        if (slice_has_prefix(rest, slice_text(pads[i]))) {
            padded += strlen(pads[i]);
            i = 0;
        }
    }
    /* Take the first of these names that sorts after the last name: without padding, with the
     * padding of the last name, and with each of the padding characters added to that. */
    for (int attempt = -1;; attempt++) {
        char *end = slice_copy(name, slice_of(last.data, attempt >= 0 ? padded : 0));
        end += sprintf(end, "%s%020" PRIu64 "-%05d", attempt >= 0 ? pads[attempt] : "",
                       run->now.revision, (int)(op - run->ops));
        if (slice_compare(slice_of(name, (size_t)(end - name)), last) > 0)
            return create(run, op, op->key, slice_of(name, (size_t)(end - name)), items);
    }
}

static bool is_job(const struct run *run, const struct kv_op *op, const struct kv_item *item)
{
    if (item == NULL || !in_scope(op, item->key))
        return false;
    const struct lease_info *named = find_lease(run->model, lock_key_lease(item->key));
    return named == NULL || named->is_implicit ||
           (item->lease != named->id && named->id <= UINT32_MAX);
}

static bool is_unclaimed(const struct run *run, const struct kv_op *op, struct slice job)
{
    static char name[2 * KEY_SIZE_MAX];
    struct slice claim = slice_of(name, op->to.size + job.size);
    slice_copy(slice_copy(name, op->to), job);
    return op->to.size == 0 ||
           (claim.size <= KEY_SIZE_MAX && model_get(run->model, run->now, claim) == NULL);
}

static enum err run_pop(struct run *run, const struct kv_op *op, struct encoded_items *items)
{
    for (size_t i = 0; i < run->model->n_keys; i++) {
        const struct kv_item *found = item_at(run->model, run->now, i);
        if (!is_job(run, op, found))
            continue;
        const struct kv_item item = *found;
        if (!is_unclaimed(run, op, item.key))
            continue;
        if (meets_overdue(run, &item))
            return ERR_OVERDUE;
        enum err err = op->to.size > 0 ? create(run, op, op->to, item.key, items) : OK;
        if (op->to.size == 0)
            change(run, item.key, NULL, 0);
        encoded_items_add(items, &item);
        return err;
    }
    return OK;
}

/* Whether a pop with `dry_run` finds its number of jobs without a claim. */
static bool has_free_jobs(const struct run *run, const struct kv_op *op)
{
    uint64_t n = 0;
    for (size_t i = 0; i < run->model->n_keys; i++) {
        const struct kv_item *job = item_at(run->model, run->now, i);
        n += is_job(run, op, job) && is_unclaimed(run, op, job->key);
    }
    return n >= op->number;
}

static enum err run_queue_op(struct run *run, const struct kv_op *op, struct kv_result *result)
{
    if (op->dry_run) {
        result->holds = has_free_jobs(run, op);
        return OK;
    }
    struct encoded_items items = { 0 };
    enum err err = op->type == KV_APPEND ? run_append(run, op, &items) : run_pop(run, op, &items);
    return_value(run, encoded_items_slice(&items), result);
    encoded_items_clear(&items);
    return err;
}

static void run_delete(struct run *run, const struct kv_op *op, struct kv_result *result)
{
    for (size_t i = 0; i < run->model->n_keys; i++) {
        struct slice key = blob_slice(run->model->keys[i].key);
        if (in_scope(op, key) && item_at(run->model, run->now, i) != NULL) {
            change(run, key, NULL, 0);
            result->deleted++;
        }
    }
}

/* A list meets the first key of each of its entries, and of the entry that does not fit. */
static bool list_meets_overdue(struct run *run, const struct list_query *query, uint64_t n_entries)
{
    struct slice last = { 0 };
    for (size_t i = 0; i < run->model->n_keys && n_entries > 0; i++) {
        const struct kv_item *item = item_at(run->model, run->now, i);
        if (item == NULL || !query_selects(query, item->key))
            continue;
        struct slice entry = entry_of(query, item->key, &(bool){ false });
        if (slice_equal(entry, last))
            continue;
        if (meets_overdue(run, item))
            return true;
        last = entry;
        n_entries--;
    }
    return false;
}

static enum err run_get(struct run *run, const struct kv_op *op, const struct kv_item *item,
                        struct kv_result *result)
{
    if (op->as_of >= run->before.revision)
        return ERR_OUT_OF_RANGE;
    if (op->as_of != 0 && op->as_of < run->compacted)
        return ERR_COMPACTED;
    if (op->deferrable) {
        result->deferred = true;
        result->view = op->as_of != 0 ? kv_view_at(op->as_of) : run->now;
        return OK;
    }
    struct list_query query = { .match = op->match, .limit = (uint32_t)op->number };
    struct list_result list = { 0 };
    *(op->scope == SCOPE_PREFIX ? &query.delimiter : &query.end) = op->end;
    *(op->scope == SCOPE_PREFIX ? &query.prefix : &query.start) = op->key;
    if (op->scope != SCOPE_KEY)
        list = model_list(run->model, run->now, &query);
    else if (item != NULL)
        encoded_items_add(&list.items, item);
    return_value(run, encoded_items_slice(&list.items), result);
    result->more = list.more;
    result->own_lease = op->scope == SCOPE_KEY && item != NULL ? item->lease : 0;
    bool is_overdue = list_meets_overdue(run, &query, list.n + list.more);
    list_result_clear(&list);
    return is_overdue ? ERR_OVERDUE : OK;
}

static bool is_related(const struct kv_op *op, wide order)
{
    static const struct {
        bool less, equal, greater;
    } holds[] = {
        [RELATION_EQ] = { 0, 1, 0 },  [RELATION_NE] = { 1, 0, 1 }, [RELATION_LT] = { 1, 0, 0 },
        [RELATION_LTE] = { 1, 1, 0 }, [RELATION_GT] = { 0, 0, 1 }, [RELATION_GTE] = { 0, 1, 1 },
    };
    return order < 0   ? holds[op->relation].less
           : order > 0 ? holds[op->relation].greater
                       : holds[op->relation].equal;
}

/* `item` NULL: the key is absent. */
static enum err compare(const struct kv_op *op, const struct kv_item *item, bool *holds)
{
    const struct kv_item is = item != NULL ? *item : (struct kv_item){ 0 };
    const uint64_t numbers[] = { [ASPECT_EXISTS] = item != NULL,
                                 [ASPECT_REVISION] = is.revision,
                                 [ASPECT_CREATE_REVISION] = is.create_revision,
                                 [ASPECT_VERSION] = is.version,
                                 [ASPECT_LEASE] = is.lease,
                                 [ASPECT_NUMBER] = 0 };
    wide number = (int64_t)numbers[op->aspect];
    if (op->aspect == ASPECT_NUMBER && !integer_of(item, &number))
        return ERR_NO_INTEGER;
    *holds = op->aspect == ASPECT_VALUE
                 ? item != NULL && is_related(op, slice_compare(is.value, op->value))
                 : is_related(op, number - (int64_t)op->number);
    return OK;
}

static enum err run_guard(struct run *run, const struct kv_op *op, bool *holds)
{
    wide count = 0;
    enum err err = OK;
    *holds = true;
    for (size_t i = 0; err == OK && *holds && i < run->model->n_keys; i++) {
        if (!in_scope(op, blob_slice(run->model->keys[i].key)))
            continue;
        const struct kv_item *item = item_at(run->model, run->before, i);
        /* A count ends at the key that takes it above the operand. */
        bool is_met = op->aspect != ASPECT_COUNT || count == 0 || count <= (int64_t)op->number;
        if (is_met && meets_overdue(run, item))
            return ERR_OVERDUE;
        count += item != NULL;
        if (item != NULL && op->aspect != ASPECT_COUNT)
            err = compare(op, item, holds);
    }
    if (op->aspect == ASPECT_COUNT)
        *holds = is_related(op, count - (int64_t)op->number);
    else if (count == 0 && !op->holds_if_empty)
        err = compare(op, NULL, holds);
    return err;
}

static bool is_left_alone(const struct kv_item *then, const struct kv_item *now)
{
    return (then != NULL && then->lease != 0) || (now != NULL && now->lease != 0) ||
           (then == NULL && now == NULL);
}

/* The revision of the last change of key `i` before the program began. */
static uint64_t last_changed(const struct run *run, size_t i)
{
    const struct model *model = run->model;
    size_t at = model->keys[i].latest;
    while (!kv_position_before(model->changes[at - 1].at, run->before))
        at = model->changes[at - 1].previous;
    return model->changes[at - 1].at.revision;
}

static enum err revert_key(struct run *run, const struct kv_op *op, size_t i,
                           struct kv_result *result, struct encoded_items *listed)
{
    const struct model *model = run->model;
    struct slice key = blob_slice(model->keys[i].key);
    const struct kv_item *then = item_at(model, kv_view_at(op->as_of), i);
    const struct kv_item *now = item_at(model, run->before, i);
    const struct kv_item *seen =
        op->revision != 0 ? item_at(model, kv_view_at(op->revision), i) : now;
    if (seen != now && !(is_left_alone(then, seen) && is_left_alone(then, now))) {
        run->result.failed_revision = now != NULL ? now->revision : 0;
        return ERR_CONDITION_FAILED;
    }
    if (then == now || (then != NULL && now != NULL && then->lease == now->lease &&
                        slice_equal(then->value, now->value)))
        return OK;
    bool breaks_lock = then == NULL && now->version > 1 && lock_key_is_unambiguous(key) &&
                       find_lease(run->model, lock_key_lease(key)) != NULL;
    bool has_changed_again = op->undo && last_changed(run, i) != op->as_of + 1;
    enum revert_action action = breaks_lock || has_changed_again || is_left_alone(then, now)
                                    ? REVERT_SKIP
                                : then != NULL ? REVERT_PUT
                                               : REVERT_DELETE;
    uint64_t *counts[] = { [REVERT_PUT] = &result->put,
                           [REVERT_DELETE] = &result->deleted,
                           [REVERT_SKIP] = &result->skipped };
    if (++*counts[action] <= REVERT_LISTED_MAX && listed->size < REVERT_LISTED_BYTES)
        encoded_items_add(listed, &(struct kv_item){ .key = key, .version = action });
    if (action == REVERT_PUT)
        result->copied_bytes += KEY_OVERHEAD + key.size + then->value.size;
    if (op->dry_run || action == REVERT_SKIP)
        return OK;
    change(run, key, then != NULL ? &then->value : NULL, 0);
    return OK;
}

/* Visits the keys of the revision in the order of their first changes. */
static enum err undo_keys(struct run *run, const struct kv_op *op, struct kv_result *result,
                          struct encoded_items *listed)
{
    const struct model *model = run->model;
    size_t first = model_find_change(model, kv_view_at(op->as_of));
    size_t end = model_find_change(model, kv_view_at(op->as_of + 1));
    enum err err = OK;
    for (size_t at = first; err == OK && at < end; at++) {
        struct slice key = model->changes[at].item.key;
        size_t i = 0;
        while (!slice_equal(blob_slice(model->keys[i].key), key))
            i++;
        if (model->changes[at].previous <= first && in_scope(op, key))
            err = revert_key(run, op, i, result, listed);
    }
    return err;
}

static enum err run_revert(struct run *run, const struct kv_op *op, struct kv_result *result)
{
    struct encoded_items listed = { 0 };
    enum err err = OK;
    if (op->as_of + op->undo >= run->before.revision || op->revision >= run->before.revision)
        return ERR_OUT_OF_RANGE;
    if (op->as_of < run->compacted || (op->revision != 0 && op->revision < run->compacted))
        return ERR_COMPACTED;
    result->reverted_to = op->as_of;
    if (op->undo)
        err = undo_keys(run, op, result, &listed);
    for (size_t i = 0; !op->undo && err == OK && i < run->model->n_keys; i++)
        if (in_scope(op, blob_slice(run->model->keys[i].key)))
            err = revert_key(run, op, i, result, &listed);
    return_value(run, encoded_items_slice(&listed), result);
    encoded_items_clear(&listed);
    return err;
}

static enum err run_op(struct run *run, const struct kv_op *op, struct kv_result *result)
{
    const struct kv_item *item = model_get(run->model, run->now, op->key);
    uint64_t revision = item != NULL ? item->revision : 0;
    bool reads_key = op->scope == SCOPE_KEY && op->as_of == 0 && op->type != KV_GUARD &&
                     op->type != KV_SKIP && op->type != KV_REVERT;
    if (reads_key && meets_overdue(run, item))
        return ERR_OVERDUE;
    if ((op->condition == CONDITION_REVISION && op->revision != revision) ||
        (op->condition == CONDITION_EXISTS && item == NULL)) {
        run->result.failed_revision = revision;
        return ERR_CONDITION_FAILED;
    }
    result->type = op->type;
    if (op->type == KV_SET)
        return run_set(run, op, item, result);
    if (op->type == KV_ADD)
        return run_add(run, op, item, result);
    if (op->type == KV_TOUCH)
        return run_touch(run, op, item, result);
    if (op->type == KV_GET)
        return run_get(run, op, item, result);
    if (op->type == KV_REVERT)
        return run_revert(run, op, result);
    if (op->type == KV_DELETE)
        run_delete(run, op, result);
    if (op->type == KV_APPEND || op->type == KV_POP)
        return run_queue_op(run, op, result);
    enum err err = op->type == KV_GUARD ? run_guard(run, op, &result->holds) : OK;
    run->result.otherwise |= op->type == KV_GUARD && !result->holds;
    return err;
}

/* ---- commands */

/* Returns true, and names the operation in the result, if the program must be ready and the
 * operation `i` shows that it is not.  A program waits for its guards if it begins with one, and
 * otherwise for its pops. */
static bool is_not_ready(struct run *run, uint32_t i, bool has_succeeded)
{
    enum kv_op_type awaited = run->ops[0].type == KV_GUARD ? KV_GUARD : KV_POP;
    if (!run->command.must_be_ready || run->ops[i].type != awaited || has_succeeded)
        return false;
    run->result.failed_op = 0;
    while (i-- > 0)
        run->result.failed_op += run->ops[i].type == awaited;
    return true;
}

static enum err run_ops(struct run *run)
{
    struct model_allowance allowance = { .bytes = UINT64_MAX };
    const struct model *model = run->model;
    for (uint32_t i = 0; i < run->command.n; i++)
        run->results[i] = (struct kv_result){ .type = KV_SKIP };
    for (uint32_t i = 0; i < run->command.n; i++) {
        const struct model_totals before = { model->charged, model->data_bytes };
        enum err err = run_op(run, &run->ops[i], &run->results[i]);
        if (err == OK && model_lacks_space(model, &run->ops[i], before))
            err = ERR_NO_SPACE;
        if (err != OK) {
            run->result.failed_op = i;
            return err;
        }
        if (is_not_ready(run, i, run->results[i].holds || run->results[i].value.size > 0))
            return ERR_NOT_READY;
        if (model->data_bytes > before.data_bytes || run->ops[i].type == KV_REVERT) {
            const struct model_allowance own =
                run->ops[i].type == KV_REVERT
                    ? (struct model_allowance){ 0 }
                    : model_allowance_of(&run->ops[i], &model->changes[model->n_changes - 1].item);
            allowance = own.bytes < allowance.bytes ? own : allowance;
        }
        if (!run->results[i].holds)
            i += run->ops[i].skip;
    }
    if (run->now.sub == 0)
        return OK;
    enum err err =
        model_check_quotas(model, run->before, run->now, run->data_bytes, allowance, &run->result);
    run->result.failed_op = err != OK ? run->command.n - 1 : 0;
    return err;
}

/* The failure of a guard takes precedence over all others. */
static enum err check_guards(struct run *run)
{
    for (uint32_t i = 0; i < run->command.n; i++) {
        bool holds = false;
        enum err err = run->ops[i].type == KV_GUARD ? run_guard(run, &run->ops[i], &holds) : OK;
        if (err != OK) {
            run->result.failed_op = i;
            return err;
        }
        if (run->ops[i].type == KV_GUARD && is_not_ready(run, i, holds))
            return ERR_NOT_READY;
        i += holds ? 0 : run->ops[i].skip;
    }
    return OK;
}

/* Touches take effect at the end of a program, and all results show the time left after that. */
static void finish_times(struct run *run)
{
    struct model *model = run->model;
    for (uint32_t i = 0; i < run->command.n; i++)
        if (run->results[i].type == KV_TOUCH)
            restart_lease(model, find_lease(model, run->results[i].own_lease), run->ops[i].ttl_ms);
    for (uint32_t i = 0; i < run->command.n; i++)
        run->results[i].left_ms = time_left(model, run->results[i].own_lease);
}

static enum err run_program(struct run *run)
{
    struct model *model = run->model;
    const struct model_leases leases = model->leases;
    enum err err = check_guards(run);
    if (err == OK)
        err = run_ops(run);
    if (err != OK) {
        undo(run, &leases);
        return err;
    }
    run->result.n = run->command.n;
    finish_times(run);
    return OK;
}

static enum err run_grant(struct run *run)
{
    const struct lease_info *asked = &run->command.lease, *old = find_lease(run->model, asked->id);
    uint64_t charge = state_row_charge(TABLE_LEASES, LEASE_ID_SIZE, LEASE_ROW_SIZE);
    if (run->model->charged + charge > run->model->charge_limit)
        return ERR_NO_SPACE;
    if (old != NULL ? old->is_implicit || old->ttl_ms != asked->ttl_ms
                    : is_orphan(run->model, asked->id))
        return ERR_BAD_REQUEST;
    run->model->charged += charge;
    if (old == NULL)
        add_lease(run->model,
                  (struct lease_info){ asked->id, asked->ttl_ms, .granted = run->result.index });
    run->results[0] = (struct kv_result){ KV_SET, .created = old == NULL, .revision = asked->id };
    run->result.n = 1;
    return OK;
}

static enum err run_revoke(struct run *run)
{
    struct model *model = run->model;
    const struct lease_info *asked = &run->command.lease;
    struct lease_info *lease = find_lease(model, asked->id);
    if (lease == NULL || (asked->granted != 0 && asked->granted != lease->granted))
        return ERR_NO_LEASE;
    run->results[0] = (struct kv_result){ .type = KV_DELETE };
    for (size_t i = 0; i < model->n_keys; i++) {
        const struct kv_item *item = item_at(model, run->now, i);
        if (item == NULL || item->lease != asked->id)
            continue;
        if (run->command.if_unused)
            return ERR_CONDITION_FAILED;
        change(run, item->key, NULL, 0);
        model->changes[model->n_changes - 1].expired = asked->granted != 0;
        run->results[0].deleted++;
    }
    drop_lease(model, lease);
    run->result.n = 1;
    return OK;
}

static enum err run_renew(struct model *model, uint64_t id)
{
    struct lease_info *lease = find_lease(model, id);
    if (end_of(model, &(struct kv_item){ .lease = id }) < model->clock_ms)
        return ERR_NO_LEASE;
    if (lease != NULL && lease->is_implicit)
        restart_lease(model, lease, lease->ttl_ms);
    return lease != NULL ? OK : ERR_NO_LEASE;
}

static bool ends_before(uint64_t end_ms, uint64_t id, uint64_t other_end_ms, uint64_t other_id)
{
    return end_ms < other_end_ms || (end_ms == other_end_ms && id < other_id);
}

/* The key whose own time to live ran out first; NULL: none has. */
static const struct kv_item *first_due(struct run *run)
{
    struct model *model = run->model;
    const struct kv_item *first = NULL;
    for (size_t i = 0; i < model->n_keys; i++) {
        const struct kv_item *item = item_at(model, run->now, i);
        uint64_t end_ms = end_of(model, item);
        if (end_ms < model->clock_ms &&
            (first == NULL || ends_before(end_ms, item->lease, end_of(model, first), first->lease)))
            first = item;
    }
    return first;
}

static struct model_orphan *first_orphan(struct model *model)
{
    struct model_orphan *first = NULL;
    for (struct model_orphan *one = model->orphans; one < model->orphans + model->n_orphans; one++)
        if (first == NULL || ends_before(one->end_ms, one->id, first->end_ms, first->id))
            first = one;
    return first;
}

static void expire_key(struct run *run, struct slice key)
{
    change(run, key, NULL, 0);
    run->model->changes[run->model->n_changes - 1].expired = true;
    run->results[0].deleted++;
}

static void expire_earliest(struct run *run)
{
    struct model *model = run->model;
    for (size_t bytes = 0; bytes < 64 * 1024;) {
        const struct kv_item *item = first_due(run);
        struct model_orphan *orphan = first_orphan(model);
        if (orphan != NULL && (item == NULL || ends_before(orphan->end_ms, orphan->id,
                                                           end_of(model, item), item->lease))) {
            bytes += orphan->key_size;
            *orphan = model->orphans[--model->n_orphans];
        } else if (item != NULL) {
            bytes += item->key.size;
            expire_key(run, item->key);
        } else {
            return;
        }
    }
}

static void expire_if_due(struct run *run, struct slice key)
{
    struct model *model = run->model;
    const struct kv_item *item = model_get(model, run->now, key);
    uint64_t end_ms = end_of(model, item);
    if (end_ms >= model->clock_ms)
        return;
    ASSERT(model->n_orphans < MODEL_LEASES_MAX);
    model->orphans[model->n_orphans++] = (struct model_orphan){ item->lease, end_ms, key.size };
    expire_key(run, item->key);
}

static enum err run_expire(struct run *run)
{
    struct slice named_keys = run->command.named_keys, key;
    run->results[0] = (struct kv_result){ .type = KV_DELETE };
    if (named_keys.size == 0)
        expire_earliest(run);
    while (command_next_named_key(&named_keys, &key))
        expire_if_due(run, key);
    run->result.n = 1;
    return OK;
}

static enum err run_compact(struct model *model, uint64_t revision)
{
    if (revision > model->revision)
        return ERR_OUT_OF_RANGE;
    if (revision <= model->compacted)
        return ERR_COMPACTED;
    model->compacted = revision;
    return OK;
}

static enum err run_quota(struct run *run)
{
    struct model *model = run->model;
    uint64_t charge = run->command.type == COMMAND_SET_QUOTA
                          ? state_row_charge(TABLE_META, QUOTA_ROW_NAME_MAX, QUOTA_ROW_MAX)
                          : 0;
    if (charge > 0 && model->charged + charge > model->charge_limit)
        return ERR_NO_SPACE;
    enum err err = model_run_quota(model, &run->command, &run->result);
    model->charged += err == OK ? charge : 0;
    return err;
}

static struct run *run_begin(struct model *model, struct slice command, uint64_t revision,
                             uint64_t compacted)
{
    static struct run run;
    run.model = model;
    run.before = run.now = kv_view_at(revision);
    run.compacted = compacted;
    run.refuses_overdue_keys = false;
    run.charged = model->charged;
    run.data_bytes = model->data_bytes;
    run.result = (struct command_result){ .results = run.results, .revision = revision };
    if (command_decode(command, run.ops, &run.command) != OK)
        run.command = (struct command){ 0 };
    return &run;
}

static struct blob *run_end(struct run *run)
{
    struct blob *encoded = result_encode(&run->result);
    drop_values(run);
    return encoded;
}

static enum err run_command(struct run *run)
{
    switch (run->command.type) {
    case COMMAND_PROGRAM:
        return run_program(run);
    case COMMAND_SET_LEASE:
        return run_grant(run);
    case COMMAND_END_LEASE:
        return run_revoke(run);
    case COMMAND_RENEW_LEASE:
        return run_renew(run->model, run->command.lease.id);
    case COMMAND_EXPIRE:
        return run_expire(run);
    case COMMAND_COMPACT:
        return run_compact(run->model, run->command.revision);
    case COMMAND_LIMITS:
        run->model->charge_limit = run->command.charge_limit;
        if (run->model->quota != run->command.quota)
            run->model->lowest_bytes = run->model->data_bytes;
        run->model->quota = run->command.quota;
        return OK;
    case COMMAND_SET_QUOTA:
    case COMMAND_DELETE_QUOTA:
    case COMMAND_COUNT_QUOTA:
        return run_quota(run);
    default:
        return ERR_BAD_REQUEST;
    }
}

/* ---- idempotency keys */

static struct model_saved *find_saved(struct model *model, struct slice key)
{
    for (size_t i = 0; i < model->n_saved; i++)
        if (slice_equal(blob_slice(model->saved[i].key), key))
            return &model->saved[i];
    return NULL;
}

static void acknowledge(struct model *model, const struct idempotency *idempotency)
{
    struct slice done = idempotency->done, key;
    while (idempotency_next_done(&done, &key)) {
        struct model_saved *saved = find_saved(model, key);
        if (saved == NULL || slice_equal(key, idempotency->key))
            continue;
        blob_unref(saved->key);
        blob_unref(saved->result);
        *saved = model->saved[--model->n_saved];
    }
}

struct blob *model_apply(struct model *model, const struct record *entry)
{
    struct run *run = run_begin(model, entry->payload, model->revision, model->compacted);
    const struct idempotency *idempotency = &run->command.idempotency;
    const struct model_saved *saved = find_saved(model, idempotency->key);
    model->clock_ms += entry->elapsed_ms;
    run->result.index = entry->index;
    run->result.term = entry->term;
    if (saved != NULL && saved->fingerprint != idempotency->fingerprint) {
        run->result.err = ERR_KEY_REUSED;
    } else if (saved != NULL) {
        ASSERT(result_decode(blob_slice(saved->result), run->results, &run->result) == OK);
        run->result.replayed = true;
    } else if (entry->kind == RAFT_DATA) {
        run->refuses_overdue_keys = !entry->has_awaited_expiry;
        run->result.err = run_command(run);
        if (run->result.err == ERR_OVERDUE)
            expire_key(run, run->overdue_key);
        run->result.revision = model->revision += run->now.sub > 0;
        drop_unused_leases(model);
        model_quotas_applied(model);
    }
    struct blob *result = run_end(run);
    if (saved == NULL && idempotency->key.size > 0 && run->result.err != ERR_NO_SPACE &&
        run->result.err != ERR_NOT_READY && run->result.err != ERR_OVERDUE &&
        run->result.err != ERR_QUOTA_EXCEEDED && run->result.err != ERR_CLUSTER_QUOTA) {
        ASSERT(model->n_saved < MODEL_SAVED_MAX);
        model->saved[model->n_saved++] =
            (struct model_saved){ blob_copy(idempotency->key), blob_ref(result),
                                  idempotency->fingerprint };
    }
    acknowledge(model, idempotency);
    return result;
}

struct blob *model_query(struct model *model, struct slice command, uint64_t revision,
                         uint64_t compacted)
{
    struct run *run = run_begin(model, command, revision, compacted);
    ASSERT(command_is_readonly(command));
    run->result.err = run_program(run);
    return run_end(run);
}
