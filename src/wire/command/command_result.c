/* command_result.c - encodes and decodes the result of a command.
 *
 * Each operation's result is encoded with only the fields that its type uses.  The other fields
 * decode as zero. */
#include <wire/command/command_result.h>

#include <base/limits.h>
#include <base/panic.h>
#include <wire/cursor.h>
#include <wire/error_codes.h>

enum {
    FLAG_HOLDS = 1 << 0,
    FLAG_CREATED = 1 << 1,
    FLAG_MORE = 1 << 2,
    FLAG_DEFERRED = 1 << 3,
    FLAG_COPIED = 1 << 4,
    FLAG_EXACT = 1 << 5,
    FLAG_EXPIRES = 1 << 6,
};

/* ---- The result of one operation */

/* The flags that each type of result may have.  The decoder rejects any other flag. */
static const uint8_t flags_of[KV_OP_LAST + 1] = {
    [KV_SET] = FLAG_CREATED | FLAG_COPIED | FLAG_EXPIRES,
    [KV_ADD] = FLAG_CREATED | FLAG_EXPIRES,
    [KV_GET] = FLAG_MORE | FLAG_DEFERRED | FLAG_EXPIRES,
    [KV_GUARD] = FLAG_HOLDS,
    [KV_IMPORT] = FLAG_EXACT,
    [KV_TOUCH] = FLAG_COPIED | FLAG_EXPIRES,
};

static bool type_valid(unsigned type)
{
    return type >= KV_SET && type <= KV_OP_LAST;
}

static bool has_revisions(const struct kv_result *result)
{
    return result->type == KV_SET || result->type == KV_ADD || result->type == KV_TOUCH;
}

static bool has_copied(const struct kv_result *result)
{
    return (flags_of[result->type] & FLAG_COPIED) && result->copied_bytes > 0;
}

static bool has_time_left(const struct kv_result *result)
{
    return (flags_of[result->type] & FLAG_EXPIRES) && result->left_ms > 0;
}

static bool has_view(const struct kv_result *result)
{
    return result->type == KV_GET && result->deferred;
}

static bool has_items(const struct kv_result *result)
{
    return (result->type == KV_GET && !result->deferred) || result->type == KV_REVERT ||
           result->type == KV_APPEND || result->type == KV_POP;
}

static bool has_value(const struct kv_result *result)
{
    return result->type == KV_ADD || has_items(result);
}

static void write_op_result(struct writer *writer, const struct kv_result *result)
{
    ASSERT(type_valid(result->type));
    unsigned flags = flag_if(result->holds, FLAG_HOLDS) | flag_if(result->created, FLAG_CREATED) |
                     flag_if(has_copied(result), FLAG_COPIED) | flag_if(result->exact, FLAG_EXACT) |
                     flag_if(result->deferred, FLAG_DEFERRED) |
                     flag_if(has_time_left(result), FLAG_EXPIRES) |
                     flag_if(result->more && !result->deferred, FLAG_MORE);

    write_u8(writer, (uint8_t)result->type);
    write_u8(writer, (uint8_t)(flags & flags_of[result->type]));
    if (has_revisions(result)) {
        write_u64(writer, result->revision);
        write_u64(writer, result->create_revision);
        write_u64(writer, result->version);
    }
    if (has_copied(result))
        write_u32(writer, (uint32_t)result->copied_bytes);
    if (has_time_left(result))
        write_u64(writer, result->left_ms);
    if (result->type == KV_DELETE)
        write_u64(writer, result->deleted);
    if (result->type == KV_REVERT) {
        write_u64(writer, result->reverted_to);
        write_u64(writer, result->put);
        write_u64(writer, result->deleted);
        write_u64(writer, result->skipped);
        write_u64(writer, result->copied_bytes);
    }
    if (result->type == KV_IMPORT) {
        write_u64(writer, result->digest);
        write_u64(writer, result->n_keys_and_leases);
    }
    if (has_view(result)) {
        write_u64(writer, result->view.revision);
        write_u32(writer, result->view.sub);
    }
    if (has_value(result)) {
        ASSERT(result->value.size <= BATCH_RESULT_MAX);
        write_u32(writer, (uint32_t)result->value.size);
        write_slice(writer, result->value);
    }
}

static bool items_valid(struct slice items)
{
    struct kv_item item;
    while (kv_items_next(&items, &item))
        ;
    return items.size == 0;
}

static bool read_op_result(struct reader *reader, struct kv_result *out)
{
    uint8_t type = read_u8(reader);
    uint8_t flags = read_u8(reader);
    if (!type_valid(type) || (flags & ~flags_of[type]) != 0)
        return false;

    *out = (struct kv_result){ .type = (enum kv_op_type)type,
                               .holds = flags & FLAG_HOLDS,
                               .created = flags & FLAG_CREATED,
                               .exact = flags & FLAG_EXACT,
                               .more = flags & FLAG_MORE,
                               .deferred = flags & FLAG_DEFERRED };
    if (has_revisions(out)) {
        out->revision = read_u64(reader);
        out->create_revision = read_u64(reader);
        out->version = read_u64(reader);
    }
    if (flags & FLAG_COPIED) {
        out->copied_bytes = read_u32(reader);
        if (out->copied_bytes == 0)
            return false;
    }
    if (flags & FLAG_EXPIRES) {
        out->left_ms = read_u64(reader);
        if (out->left_ms == 0)
            return false;
    }
    if (type == KV_DELETE)
        out->deleted = read_u64(reader);
    if (type == KV_REVERT) {
        out->reverted_to = read_u64(reader);
        out->put = read_u64(reader);
        out->deleted = read_u64(reader);
        out->skipped = read_u64(reader);
        out->copied_bytes = read_u64(reader);
    }
    if (type == KV_IMPORT) {
        out->digest = read_u64(reader);
        out->n_keys_and_leases = read_u64(reader);
    }
    if (has_view(out)) {
        out->view.revision = read_u64(reader);
        out->view.sub = read_u32(reader);
        if (out->more || out->view.revision == 0)
            return false;
    }
    if (has_value(out))
        out->value = read_slice(reader, read_u32(reader));
    return !reader->bad && (!has_items(out) || items_valid(out->value));
}

/* ---- The keys that a revert lists in its result
 *
 * Each key is encoded as a struct kv_item without a value.  The revert's action is stored in the
 * item's `version`. */

void revert_add_key(struct encoded_items *keys, struct slice key, enum revert_action action)
{
    encoded_items_add(keys, &(struct kv_item){ .key = key, .version = action });
}

bool revert_next_key(struct slice *keys, struct slice *key, enum revert_action *action)
{
    struct kv_item item;
    if (!kv_items_next(keys, &item))
        return false;
    *key = item.key;
    *action = (enum revert_action)item.version;
    return true;
}

/* ---- The result of a whole command */

static bool names_quota(enum err err)
{
    return err == ERR_QUOTA_EXCEEDED || err == ERR_QUOTA_OVERLAP;
}

static void write_failed_quota(struct writer *writer, const struct command_result *result)
{
    const struct quota_info *quota = &result->failed_quota;
    write_u64(writer, quota->max_bytes);
    write_u64(writer, quota->max_keys);
    write_u64(writer, quota->bytes);
    write_u64(writer, quota->keys);
    write_u8(writer, quota->is_counting);
    write_u8(writer, result->has_too_many_keys);
    write_slice(writer, quota->prefix);
}

static bool read_failed_quota(struct reader *reader, struct command_result *out)
{
    struct quota_info *quota = &out->failed_quota;
    quota->max_bytes = read_u64(reader);
    quota->max_keys = read_u64(reader);
    quota->bytes = read_u64(reader);
    quota->keys = read_u64(reader);
    quota->is_counting = read_bool(reader);
    out->has_too_many_keys = read_bool(reader);
    quota->prefix = read_slice(reader, reader->left);
    return quota_prefix_valid(quota->prefix);
}

static bool result_err_valid(enum err err)
{
    return err == OK || err == ERR_CONDITION_FAILED || err == ERR_TOO_LARGE ||
           err == ERR_NO_INTEGER || err == ERR_OUT_OF_RANGE || err == ERR_COMPACTED ||
           err == ERR_BAD_REQUEST || err == ERR_UNAUTHENTICATED || err == ERR_FORBIDDEN ||
           err == ERR_NO_ROLE || err == ERR_NO_TOKEN || err == ERR_TOKEN_EXISTS ||
           err == ERR_NO_LEASE || err == ERR_KEY_REUSED || err == ERR_IDEMPOTENCY_FULL ||
           err == ERR_NO_SPACE || err == ERR_IMPORTING || err == ERR_LOCK_HELD ||
           err == ERR_KEY_NOT_FOUND || err == ERR_NOT_READY || err == ERR_OVERDUE ||
           err == ERR_NO_QUOTA || err == ERR_CLUSTER_QUOTA || names_quota(err);
}

static bool is_refused_by_quota(enum err err)
{
    return err == ERR_QUOTA_EXCEEDED || err == ERR_CLUSTER_QUOTA;
}

static uint64_t failure_detail(const struct command_result *result)
{
    if (is_refused_by_quota(result->err))
        return result->failed_quota.needed;
    if (result->err == ERR_CONDITION_FAILED)
        return result->failed_revision;
    return result->err == ERR_OUT_OF_RANGE ? result->failed_left_ms : 0;
}

static void write_result(struct writer *writer, const void *arg)
{
    const struct command_result *result = arg;
    bool ok = result->err == OK;
    write_u8(writer, code_of_err(result->err));
    write_u8(writer, ok && result->otherwise);
    write_u8(writer, result->replayed);
    write_zeros(writer, 1);
    write_u32(writer, ok ? result->n : result->failed_op);
    write_u64(writer, result->revision);
    write_u64(writer, result->index);
    write_u64(writer, result->term);
    if (!ok)
        write_u64(writer, failure_detail(result));
    if (names_quota(result->err))
        write_failed_quota(writer, result);
    for (uint32_t i = 0; ok && i < result->n; i++)
        write_op_result(writer, &result->results[i]);
}

struct blob *result_encode(const struct command_result *result)
{
    ASSERT(result_err_valid(result->err) && result->n <= PROGRAM_OPS_MAX);
    return writer_encode(write_result, result);
}

/* Reads the results of the `n` operations, which follow the header if the command succeeded. */
static bool read_op_results(struct reader *reader, uint32_t n, struct kv_result *results)
{
    size_t value_bytes = 0;
    if (n > PROGRAM_OPS_MAX)
        return false;
    for (uint32_t i = 0; i < n; i++) {
        if (!read_op_result(reader, &results[i]))
            return false;
        value_bytes += results[i].value.size;
    }
    return value_bytes <= BATCH_RESULT_MAX && reader_ended(reader);
}

enum err result_decode(struct slice bytes, struct kv_result *results, struct command_result *out)
{
    struct reader reader = reader_of(bytes);
    *out = (struct command_result){ .results = results };
    uint8_t code = read_u8(&reader);
    out->otherwise = read_bool(&reader);
    out->replayed = read_bool(&reader);
    read_zeros(&reader, 1);
    uint32_t n_or_failed_op = read_u32(&reader);
    out->revision = read_u64(&reader);
    out->index = read_u64(&reader);
    out->term = read_u64(&reader);
    if (reader.bad || !code_to_err(code, &out->err) || !result_err_valid(out->err) ||
        (out->otherwise && out->err != OK))
        return ERR_CORRUPT;
    if (out->err == OK) {
        out->n = n_or_failed_op;
        return read_op_results(&reader, n_or_failed_op, results) ? OK : ERR_CORRUPT;
    }
    /* Both errors have one code.  In a result it means the quota, because the leader proposes a
     * write again if it has lacked disk space. */
    if (out->err == ERR_NO_SPACE)
        out->err = ERR_CLUSTER_QUOTA;
    out->failed_op = n_or_failed_op;
    uint64_t detail = read_u64(&reader);
    if (is_refused_by_quota(out->err))
        out->failed_quota.needed = detail;
    else
        *(out->err == ERR_OUT_OF_RANGE ? &out->failed_left_ms : &out->failed_revision) = detail;
    if (names_quota(out->err) && !read_failed_quota(&reader, out))
        return ERR_CORRUPT;
    if (!reader_ended(&reader) || out->failed_op >= PROGRAM_OPS_MAX)
        return ERR_CORRUPT;
    if (out->err != ERR_CONDITION_FAILED && out->failed_revision != 0)
        return ERR_CORRUPT;
    return OK;
}
