/* command_idempotency.c - the idempotency key in front of a command, and the row that stores its
 * result. */
#include "command_idempotency.h"
#include "../cursor.h"

enum { IDEMPOTENCY_HEADER_SIZE = 16, ANSWER_HEADER_SIZE = 24, OWNER_SIZE = 8 };

bool idempotency_key_valid(struct slice key)
{
    const unsigned char *bytes = key.data;
    for (size_t i = 0; i < key.size; i++)
        if (bytes[i] <= ' ' || bytes[i] > '~')
            return false;
    return key.size >= 1 && key.size <= IDEMPOTENCY_KEY_MAX;
}

bool idempotency_next_done(struct slice *done, struct slice *key)
{
    if (done->size == 0)
        return false;
    const char *begin = done->data, *space = memchr(begin, ' ', done->size);
    *key = slice_of(begin, space != NULL ? (size_t)(space - begin) : done->size);
    size_t used = key->size + (space != NULL);
    *done = slice_of(begin + used, done->size - used);
    return true;
}

bool idempotency_done_valid(struct slice done)
{
    struct slice key;
    for (int n = 1; idempotency_next_done(&done, &key); n++)
        if (n > IDEMPOTENCY_DONE_MAX || !idempotency_key_valid(key))
            return false;
    return true;
}

static bool idempotency_valid(const struct idempotency *idempotency)
{
    return (idempotency->key.size > 0 ? idempotency_key_valid(idempotency->key)
                                      : idempotency->done.size > 0) &&
           idempotency_done_valid(idempotency->done) &&
           idempotency->window_ms <= IDEMPOTENCY_WINDOW_MAX_MS;
}

struct blob *command_encode_idempotent(const struct idempotency *idempotency, struct slice command)
{
    if (!idempotency_valid(idempotency))
        return NULL;
    size_t size =
        IDEMPOTENCY_HEADER_SIZE + idempotency->key.size + idempotency->done.size + command.size;
    struct blob *blob = blob_new(size);
    struct writer writer = writer_of(blob->data, size);
    write_u8(&writer, COMMAND_IDEMPOTENT);
    write_u8(&writer, (uint8_t)idempotency->key.size);
    write_u16(&writer, (uint16_t)idempotency->done.size);
    write_u32(&writer, idempotency->window_ms);
    write_u64(&writer, idempotency->fingerprint);
    write_slice(&writer, idempotency->key);
    write_slice(&writer, idempotency->done);
    write_slice(&writer, command);
    return blob;
}

bool command_split_idempotent(struct slice bytes, struct idempotency *out, struct slice *inner)
{
    struct reader reader = reader_of(bytes);
    if (read_u8(&reader) != COMMAND_IDEMPOTENT)
        return false;
    size_t key_size = read_u8(&reader), done_size = read_u16(&reader);
    out->window_ms = read_u32(&reader);
    out->fingerprint = read_u64(&reader);
    out->key = read_slice(&reader, key_size);
    out->done = read_slice(&reader, done_size);
    *inner = read_slice(&reader, reader.left);
    return !reader.bad && idempotency_valid(out);
}

struct slice command_unwrap(struct slice command)
{
    struct idempotency idempotency;
    struct slice outer = command_without_as(command), inner;
    return command_split_idempotent(outer, &idempotency, &inner) ? inner : outer;
}

bool command_is_idempotent(struct slice command)
{
    struct idempotency idempotency;
    struct slice inner;
    return command_split_idempotent(command_without_as(command), &idempotency, &inner) &&
           idempotency.key.size > 0;
}

/* ---- rows */

struct slice idempotency_row_key(uint64_t owner, struct slice key,
                                 unsigned char out[IDEMPOTENCY_ROW_KEY_MAX])
{
    struct writer writer = writer_of(out, IDEMPOTENCY_ROW_KEY_MAX);
    write_u8(&writer, IDEMPOTENCY_ROW);
    write_u64(&writer, owner);
    write_slice(&writer, key);
    return slice_of(out, 1 + OWNER_SIZE + key.size);
}

struct blob *idempotency_row_encode(const struct idempotency_row *row)
{
    struct blob *blob = blob_new(ANSWER_HEADER_SIZE + row->result.size);
    struct writer writer = writer_of(blob->data, blob->size);
    write_u64(&writer, row->fingerprint);
    write_u64(&writer, row->since_ms);
    write_u32(&writer, row->window_ms);
    write_zeros(&writer, 4);
    write_slice(&writer, row->result);
    return blob;
}

bool idempotency_row_decode(struct slice key, struct slice value, struct idempotency_row *out)
{
    struct reader name = reader_of(key), reader = reader_of(value);
    bool is_answer = read_u8(&name) == IDEMPOTENCY_ROW;
    out->owner = read_u64(&name);
    out->key = read_slice(&name, name.left);
    out->fingerprint = read_u64(&reader);
    out->since_ms = read_u64(&reader);
    out->window_ms = read_u32(&reader);
    read_zeros(&reader, 4);
    out->result = read_slice(&reader, reader.left);
    return is_answer && !reader.bad && idempotency_key_valid(out->key);
}

void idempotency_clock_encode(const struct idempotency_clock *clock,
                              unsigned char out[IDEMPOTENCY_CLOCK_SIZE])
{
    struct writer writer = writer_of(out, IDEMPOTENCY_CLOCK_SIZE);
    write_u64(&writer, clock->elapsed_ms);
    write_u64(&writer, clock->term);
    write_u64(&writer, clock->stamp_ms);
}

bool idempotency_clock_decode(struct slice value, struct idempotency_clock *out)
{
    struct reader reader = reader_of(value);
    out->elapsed_ms = read_u64(&reader);
    out->term = read_u64(&reader);
    out->stamp_ms = read_u64(&reader);
    return reader_ended(&reader);
}
