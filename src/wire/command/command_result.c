/* command_result.c - encodes the result of a command, for the node that forwarded it and for
 * retries with an idempotency key.
 *
 * Only what a result's type has is written; the rest decodes to zero. */
#include "../error_codes.h"
#include "../cursor.h"

#include <holdfast/wire.h>

enum {
    RESULT_HEADER_SIZE = 32,
    ITEM_HEADER_SIZE = 8,
    ITEM_REVISIONS_SIZE = 24,
    FLAG_FOUND = 1 << 0,
    FLAG_CREATED = 1 << 1,
    FLAG_MORE = 1 << 2,
};

/* ---- items of lists */

enum { LISTED_HEADER_SIZE = 32 };

size_t kv_items_size(const struct kv_item *item)
{
    return LISTED_HEADER_SIZE + (item->lease != 0 ? 8u : 0) + item->key.size + item->value.size;
}

void kv_items_write(const struct kv_item *item, unsigned char *out)
{
    struct writer writer = writer_of(out, kv_items_size(item));
    write_u64(&writer, item->revision);
    write_u64(&writer, item->create_revision);
    write_u64(&writer, item->version);
    write_u16(&writer, (uint16_t)item->key.size);
    write_u16(&writer, item->lease != 0);
    write_u32(&writer, (uint32_t)item->value.size);
    if (item->lease != 0)
        write_u64(&writer, item->lease);
    write_slice(&writer, item->key);
    write_slice(&writer, item->value);
}

bool kv_items_next(struct slice *items, struct kv_item *out)
{
    struct reader reader = reader_of(*items);
    out->revision = read_u64(&reader);
    out->create_revision = read_u64(&reader);
    out->version = read_u64(&reader);
    size_t key_size = read_u16(&reader), leased = read_u16(&reader);
    size_t value_size = read_u32(&reader);
    out->lease = leased ? read_u64(&reader) : 0;
    out->key = read_slice(&reader, key_size);
    out->value = read_slice(&reader, value_size);
    if (reader.bad || key_size == 0 || key_size > KEY_SIZE_MAX || value_size > VALUE_SIZE_MAX ||
        leased != (out->lease != 0))
        return false;
    *items = slice_of(reader.at, reader.left);
    return true;
}

static bool items_valid(struct slice items)
{
    struct kv_item item;
    while (kv_items_next(&items, &item))
        ;
    return items.size == 0;
}

/* ---- results */

/* The one flag that a type of result may have. */
static const uint8_t flag_of[KV_SKIP + 1] = {
    [KV_SET] = FLAG_CREATED,  [KV_ADD] = FLAG_CREATED, [KV_GET] = FLAG_FOUND,
    [KV_DELETE] = FLAG_FOUND, [KV_GUARD] = FLAG_FOUND, [KV_LIST] = FLAG_MORE,
    [KV_DELETE_RANGE] = FLAG_MORE,
};

static bool type_valid(unsigned type)
{
    return (type >= KV_SET && type <= KV_LIST) || (type >= KV_RANGE && type <= KV_SKIP);
}

static bool has_revisions(const struct kv_result *result)
{
    return result->type == KV_SET || result->type == KV_ADD ||
           (result->type == KV_GET && result->found);
}

static bool has_items(const struct kv_result *result)
{
    return result->type == KV_LIST || result->type == KV_RANGE;
}

static bool has_value(const struct kv_result *result)
{
    return result->type == KV_ADD || has_items(result) || (result->type == KV_GET && result->found);
}

static bool has_count(const struct kv_result *result)
{
    return result->type == KV_DELETE_PREFIX || result->type == KV_DELETE_RANGE ||
           result->type == KV_RANGE;
}

static size_t item_size(const struct kv_result *result)
{
    size_t size = ITEM_HEADER_SIZE;
    if (has_revisions(result))
        size += ITEM_REVISIONS_SIZE;
    if (has_count(result))
        size += 8;
    if (has_value(result))
        size += result->value.size;
    return size;
}

static void write_item(struct writer *writer, const struct kv_result *result)
{
    struct slice value = has_value(result) ? result->value : slice_of(NULL, 0);
    int flags = (result->found ? FLAG_FOUND : 0) | (result->created ? FLAG_CREATED : 0) |
                (result->more ? FLAG_MORE : 0);

    ASSERT(type_valid(result->type) && value.size <= BATCH_RESULT_MAX);
    write_u8(writer, (uint8_t)result->type);
    write_u8(writer, (uint8_t)(flags & flag_of[result->type]));
    write_zeros(writer, 2);
    write_u32(writer, (uint32_t)value.size);
    if (has_revisions(result)) {
        write_u64(writer, result->revision);
        write_u64(writer, result->create_revision);
        write_u64(writer, result->version);
    }
    if (has_count(result))
        write_u64(writer, result->type == KV_RANGE ? result->count : result->deleted);
    write_slice(writer, value);
}

static bool result_err_valid(enum err err)
{
    return err == OK || err == ERR_CONDITION_FAILED || err == ERR_TOO_LARGE ||
           err == ERR_NO_INTEGER || err == ERR_OUT_OF_RANGE || err == ERR_COMPACTED ||
           err == ERR_BAD_REQUEST || err == ERR_UNAUTHENTICATED || err == ERR_FORBIDDEN ||
           err == ERR_NO_ROLE || err == ERR_NO_TOKEN || err == ERR_TOKEN_EXISTS ||
           err == ERR_NO_LEASE || err == ERR_KEY_REUSED || err == ERR_KEYS_FULL;
}

struct blob *result_encode(const struct command_result *result)
{
    bool ok = result->err == OK;
    size_t size = RESULT_HEADER_SIZE + (ok ? 0 : 8);
    ASSERT(result_err_valid(result->err) && result->n <= BATCH_OPS_MAX);
    for (uint32_t i = 0; ok && i < result->n; i++)
        size += item_size(&result->results[i]);

    struct blob *blob = blob_new(size);
    struct writer writer = writer_of(blob->data, size);
    write_u8(&writer, code_of_err(result->err));
    write_u8(&writer, ok && result->otherwise);
    write_u8(&writer, result->replayed);
    write_zeros(&writer, 1);
    write_u32(&writer, ok ? result->n : result->failed_op);
    write_u64(&writer, result->revision);
    write_u64(&writer, result->index);
    write_u64(&writer, result->term);
    if (!ok)
        write_u64(&writer, result->err == ERR_CONDITION_FAILED ? result->failed_revision : 0);
    for (uint32_t i = 0; ok && i < result->n; i++)
        write_item(&writer, &result->results[i]);
    ASSERT(writer.left == 0);
    return blob;
}

static bool read_item(struct reader *reader, struct kv_result *out)
{
    *out = (struct kv_result){ 0 };
    uint8_t type = read_u8(reader);
    uint8_t flags = read_u8(reader);
    read_zeros(reader, 2);
    size_t value_size = read_u32(reader);
    if (reader->bad || !type_valid(type) || (flags & ~flag_of[type]) != 0)
        return false;

    out->type = (enum kv_op_type)type;
    out->found = (flags & FLAG_FOUND) != 0;
    out->created = (flags & FLAG_CREATED) != 0;
    out->more = (flags & FLAG_MORE) != 0;
    if (value_size > (has_items(out) ? BATCH_RESULT_MAX : has_value(out) ? VALUE_SIZE_MAX : 0))
        return false;
    if (has_revisions(out)) {
        out->revision = read_u64(reader);
        out->create_revision = read_u64(reader);
        out->version = read_u64(reader);
    }
    if (type == KV_DELETE)
        out->deleted = out->found ? 1 : 0;
    if (has_count(out))
        *(type == KV_RANGE ? &out->count : &out->deleted) = read_u64(reader);
    out->value = read_slice(reader, value_size);
    return !reader->bad && (!has_items(out) || items_valid(out->value));
}

/* Reads what follows the header of a command that succeeded. */
static bool read_items(struct reader *reader, uint32_t n, struct kv_result *results)
{
    size_t values = 0;
    if (n > BATCH_OPS_MAX)
        return false;
    for (uint32_t i = 0; i < n; i++) {
        if (!read_item(reader, &results[i]))
            return false;
        values += results[i].value.size;
    }
    return values <= BATCH_RESULT_MAX && reader_ended(reader);
}

enum err result_decode(struct slice bytes, struct kv_result *results, struct command_result *out)
{
    struct reader reader = reader_of(bytes);
    *out = (struct command_result){ .results = results };
    uint8_t code = read_u8(&reader);
    uint8_t otherwise = read_u8(&reader);
    uint8_t replayed = read_u8(&reader);
    read_zeros(&reader, 1);
    uint32_t number = read_u32(&reader);
    out->revision = read_u64(&reader);
    out->index = read_u64(&reader);
    out->term = read_u64(&reader);
    if (reader.bad || !code_to_err(code, &out->err) || !result_err_valid(out->err) ||
        otherwise > (out->err == OK))
        return ERR_CORRUPT;
    if (replayed > 1)
        return ERR_CORRUPT;
    out->replayed = replayed;
    out->otherwise = otherwise;
    if (out->err == OK) {
        out->n = number;
        return read_items(&reader, number, results) ? OK : ERR_CORRUPT;
    }
    out->failed_op = number;
    out->failed_revision = read_u64(&reader);
    if (!reader_ended(&reader) || out->failed_op >= BATCH_OPS_MAX)
        return ERR_CORRUPT;
    if (out->err != ERR_CONDITION_FAILED && out->failed_revision != 0)
        return ERR_CORRUPT;
    return OK;
}
