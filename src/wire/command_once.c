/* command_once.c - the idempotency key in front of a command, and the row that keeps its answer. */
#include "command_once.h"
#include "cursor.h"

enum { ONCE_HEADER_SIZE = 16, ANSWER_HEADER_SIZE = 24, OWNER_SIZE = 8 };

bool once_key_valid(struct slice key)
{
    const unsigned char *bytes = key.data;
    for (size_t i = 0; i < key.size; i++)
        if (bytes[i] <= ' ' || bytes[i] > '~')
            return false;
    return key.size >= 1 && key.size <= IDEMPOTENCY_KEY_MAX;
}

bool once_next_done(struct slice *done, struct slice *key)
{
    if (done->size == 0)
        return false;
    const char *begin = done->data, *space = memchr(begin, ' ', done->size);
    *key = slice_of(begin, space != NULL ? (size_t)(space - begin) : done->size);
    size_t used = key->size + (space != NULL);
    *done = slice_of(begin + used, done->size - used);
    return true;
}

bool once_done_valid(struct slice done)
{
    struct slice key;
    for (int n = 1; once_next_done(&done, &key); n++)
        if (n > IDEMPOTENCY_DONE_MAX || !once_key_valid(key))
            return false;
    return true;
}

static bool once_valid(const struct once *once)
{
    return (once->key.size > 0 ? once_key_valid(once->key) : once->done.size > 0) &&
           once_done_valid(once->done) && once->window_ms <= IDEMPOTENCY_WINDOW_MAX_MS;
}

struct blob *command_encode_once(const struct once *once, struct slice command)
{
    if (!once_valid(once))
        return NULL;
    size_t size = ONCE_HEADER_SIZE + once->key.size + once->done.size + command.size;
    struct blob *blob = blob_new(size);
    struct writer writer = writer_of(blob->data, size);
    write_u8(&writer, COMMAND_ONCE);
    write_u8(&writer, (uint8_t)once->key.size);
    write_u16(&writer, (uint16_t)once->done.size);
    write_u32(&writer, once->window_ms);
    write_u64(&writer, once->fingerprint);
    write_slice(&writer, once->key);
    write_slice(&writer, once->done);
    write_slice(&writer, command);
    return blob;
}

bool command_split_once(struct slice bytes, struct once *out, struct slice *inner)
{
    struct reader reader = reader_of(bytes);
    if (read_u8(&reader) != COMMAND_ONCE)
        return false;
    size_t key_size = read_u8(&reader), done_size = read_u16(&reader);
    out->window_ms = read_u32(&reader);
    out->fingerprint = read_u64(&reader);
    out->key = read_slice(&reader, key_size);
    out->done = read_slice(&reader, done_size);
    *inner = read_slice(&reader, reader.left);
    return !reader.bad && once_valid(out);
}

struct slice command_unwrap(struct slice command)
{
    struct once once;
    struct slice outer = command_without_as(command), inner;
    return command_split_once(outer, &once, &inner) ? inner : outer;
}

bool command_is_repeatable(struct slice command)
{
    struct once once;
    struct slice inner;
    return command_split_once(command_without_as(command), &once, &inner) && once.key.size > 0;
}

/* ---- rows */

struct slice answer_row_key(uint64_t owner, struct slice key, unsigned char out[ANSWER_KEY_MAX])
{
    struct writer writer = writer_of(out, ANSWER_KEY_MAX);
    write_u8(&writer, ANSWER_ROW);
    write_u64(&writer, owner);
    write_slice(&writer, key);
    return slice_of(out, 1 + OWNER_SIZE + key.size);
}

struct blob *answer_row_encode(const struct answer_row *row)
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

bool answer_row_decode(struct slice key, struct slice value, struct answer_row *out)
{
    struct reader name = reader_of(key), reader = reader_of(value);
    bool is_answer = read_u8(&name) == ANSWER_ROW;
    out->owner = read_u64(&name);
    out->key = read_slice(&name, name.left);
    out->fingerprint = read_u64(&reader);
    out->since_ms = read_u64(&reader);
    out->window_ms = read_u32(&reader);
    read_zeros(&reader, 4);
    out->result = read_slice(&reader, reader.left);
    return is_answer && !reader.bad && once_key_valid(out->key);
}

void answer_clock_encode(const struct answer_clock *clock, unsigned char out[ANSWER_CLOCK_SIZE])
{
    struct writer writer = writer_of(out, ANSWER_CLOCK_SIZE);
    write_u64(&writer, clock->elapsed_ms);
    write_u64(&writer, clock->term);
    write_u64(&writer, clock->stamp_ms);
}

bool answer_clock_decode(struct slice value, struct answer_clock *out)
{
    struct reader reader = reader_of(value);
    out->elapsed_ms = read_u64(&reader);
    out->term = read_u64(&reader);
    out->stamp_ms = read_u64(&reader);
    return reader_ended(&reader);
}
