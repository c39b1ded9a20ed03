/* kv_model_quotas.c - see the header. */
#include "kv_model_quotas.h"

#include <base/arithmetic.h>
#include <base/encoding/lock_key.h>
#include <base/limits.h>
#include <base/panic.h>

#include <string.h>

enum { KIB = 1024 };

/* Counts the keys under `prefix` that sort before `end`, or all of them if `end` is NULL. */
static struct quota_info count(const struct model *model, struct slice prefix,
                               const struct blob *end, struct kv_position view)
{
    struct quota_info use = { .prefix = prefix };
    for (size_t i = 0; i < model->n_keys; i++) {
        struct slice key = blob_slice(model->keys[i].key);
        if (!slice_has_prefix(key, prefix) ||
            (end != NULL && slice_compare(key, blob_slice(end)) >= 0))
            continue;
        const struct kv_item *item = model_get(model, view, key);
        use.keys += item != NULL ? 1 : 0;
        use.bytes += item != NULL ? KEY_OVERHEAD + key.size + item->value.size : 0;
    }
    return use;
}

struct quota_info model_quota(const struct model *model, size_t i, struct kv_position view)
{
    const struct model_quota *quota = &model->quotas[i];
    struct quota_info info = count(model, blob_slice(quota->prefix), quota->cursor, view);
    info.max_bytes = quota->max_bytes;
    info.max_keys = quota->max_keys;
    info.is_counting = quota->cursor != NULL;
    return info;
}

struct model_allowance model_allowance_of(const struct kv_op *op, const struct kv_item *put)
{
    bool is_lock = op->ttl_ms == 0 && put->lease != 0 && put->lease == lock_key_lease(put->key);
    if (op->type != KV_POP && is_lock && put->key.size + put->value.size <= KIB)
        return (struct model_allowance){ 1024 * KIB, 4096, 8192 * KIB };
    if (op->type == KV_POP || is_lock)
        return (struct model_allowance){ 256 * KIB, 1024, 256 * KIB };
    return (struct model_allowance){ 0 };
}

static bool is_over(uint64_t use, uint64_t limit, uint64_t lowest, uint64_t allowance)
{
    return limit > 0 && use > limit &&
           (allowance == 0 || use - allowance > max_u64(limit, lowest)) && use > allowance;
}

enum err model_check_quotas(const struct model *model, struct kv_position before,
                            struct kv_position now, uint64_t data_bytes,
                            struct model_allowance allowance, struct command_result *result)
{
    for (size_t i = 0; i < model->n_quotas; i++) {
        const struct model_quota *quota = &model->quotas[i];
        struct quota_info known = model_quota(model, i, before);
        struct quota_info old = count(model, known.prefix, NULL, before);
        struct quota_info new = count(model, known.prefix, NULL, now);
        bool lacks_bytes =
            new.bytes > old.bytes && is_over(known.bytes + new.bytes - old.bytes, quota->max_bytes,
                                             quota->lowest_bytes, allowance.bytes);
        bool lacks_keys =
            new.keys > old.keys && is_over(known.keys + new.keys - old.keys, quota->max_keys,
                                           quota->lowest_keys, allowance.keys);
        if (lacks_bytes || lacks_keys) {
            result->failed_quota = known;
            result->has_too_many_keys = !lacks_bytes;
            return ERR_QUOTA_EXCEEDED;
        }
    }
    return model->data_bytes > data_bytes && is_over(model->data_bytes, model->quota,
                                                     model->lowest_bytes, allowance.cluster_bytes)
               ? ERR_CLUSTER_QUOTA
               : OK;
}

/* Moves the cursor past 4,096 keys, or 256 KiB of them. */
static void advance_count(struct model *model, size_t i)
{
    struct model_quota *quota = &model->quotas[i];
    const struct kv_position view = kv_view_at(model->revision);
    const struct quota_info before = model_quota(model, i, view);
    struct blob *next = NULL;
    if (quota->cursor == NULL)
        return;
    for (size_t k = 0, n = 0, bytes = 0; next == NULL && k < model->n_keys; k++) {
        struct slice key = blob_slice(model->keys[k].key);
        if (!slice_has_prefix(key, before.prefix) ||
            slice_compare(key, blob_slice(quota->cursor)) < 0 || !model_get(model, view, key))
            continue;
        if (n++ == 4096 || bytes >= 256 * KIB)
            next = blob_copy(key);
        bytes += key.size;
    }
    blob_unref(quota->cursor);
    quota->cursor = next;
    const struct quota_info after = model_quota(model, i, view);
    quota->lowest_bytes += after.bytes - before.bytes;
    quota->lowest_keys += after.keys - before.keys;
}

static enum err set_quota(struct model *model, const struct command *command,
                          struct command_result *result)
{
    const struct kv_position view = kv_view_at(model->revision);
    struct slice prefix = command->subject;
    size_t place = 0;
    bool exists = false;
    for (size_t i = 0; i < model->n_quotas; i++) {
        struct slice other = blob_slice(model->quotas[i].prefix);
        exists |= slice_equal(prefix, other);
        place += slice_compare(other, prefix) < 0 ? 1 : 0;
        if (!exists && (slice_has_prefix(prefix, other) || slice_has_prefix(other, prefix))) {
            result->failed_quota = model_quota(model, i, view);
            return ERR_QUOTA_OVERLAP;
        }
    }
    struct model_quota *quota = &model->quotas[place];
    if (!exists) {
        ASSERT(model->n_quotas < MODEL_QUOTAS_MAX);
        memmove(quota + 1, quota, (model->n_quotas++ - place) * sizeof *quota);
        *quota = (struct model_quota){ .prefix = blob_copy(prefix), .cursor = blob_copy(prefix) };
    }
    const struct quota_info old = model_quota(model, place, view);
    quota->max_bytes = command->quota;
    quota->max_keys = command->max_keys;
    if (quota->max_bytes != old.max_bytes)
        quota->lowest_bytes = old.bytes;
    if (quota->max_keys != old.max_keys)
        quota->lowest_keys = old.keys;
    advance_count(model, place);
    result->results[result->n++] = (struct kv_result){ .type = KV_SET, .created = !exists };
    return OK;
}

enum err model_run_quota(struct model *model, const struct command *command,
                         struct command_result *result)
{
    if (command->type == COMMAND_SET_QUOTA)
        return set_quota(model, command, result);
    for (size_t i = 0; i < model->n_quotas; i++) {
        struct model_quota *quota = &model->quotas[i];
        if (command->type == COMMAND_COUNT_QUOTA && quota->cursor != NULL) {
            advance_count(model, i);
            return OK;
        }
        if (slice_equal(blob_slice(quota->prefix), command->subject)) {
            blob_unref(quota->prefix);
            blob_unref(quota->cursor);
            memmove(quota, quota + 1, (--model->n_quotas - i) * sizeof *quota);
            result->results[result->n++] = (struct kv_result){ .type = KV_DELETE, .deleted = 1 };
            return OK;
        }
    }
    return command->type == COMMAND_COUNT_QUOTA ? OK : ERR_NO_QUOTA;
}

void model_quotas_applied(struct model *model)
{
    model->lowest_bytes = min_u64(model->lowest_bytes, model->data_bytes);
    for (size_t i = 0; i < model->n_quotas; i++) {
        struct model_quota *quota = &model->quotas[i];
        const struct quota_info use = model_quota(model, i, kv_view_at(model->revision));
        quota->lowest_bytes = min_u64(quota->lowest_bytes, use.bytes);
        quota->lowest_keys = min_u64(quota->lowest_keys, use.keys);
    }
}
