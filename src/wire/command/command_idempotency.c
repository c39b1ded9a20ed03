/* command_idempotency.c - validates idempotency keys, and encodes the rows in which the state
 * stores the results of writes for retries. */
#include <wire/command/command_idempotency.h>

#include <wire/cursor.h>

#include <string.h>

enum { RESULT_ROW_HEADER_SIZE = 24, OWNER_SIZE = 8, TEAM_SIZE = 8 };
enum { ROW_HAS_TEAM = 1 << 0, ROW_IS_SHARED = 1 << 1 };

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
    const char *begin = done->data;
    const char *space = memchr(begin, ' ', done->size);
    *key = slice_of(begin, space != NULL ? (size_t)(space - begin) : done->size);
    size_t used = space != NULL ? key->size + 1 : key->size;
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

/* ---- The rows of the state's idempotency table */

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
    bool has_team = row->team != 0;
    struct blob *blob =
        blob_new(row->result.size + RESULT_ROW_HEADER_SIZE + (has_team ? TEAM_SIZE : 0));
    struct writer writer = writer_of(blob->data, blob->size);
    write_u64(&writer, row->fingerprint);
    write_u64(&writer, row->since_ms);
    write_u32(&writer, row->window_ms);
    write_u8(&writer, (has_team ? ROW_HAS_TEAM : 0) | (row->is_shared ? ROW_IS_SHARED : 0));
    write_zeros(&writer, 3);
    if (has_team)
        write_u64(&writer, row->team);
    write_slice(&writer, row->result);
    return blob;
}

bool idempotency_row_decode(struct slice key, struct slice value, struct idempotency_row *out)
{
    struct reader name = reader_of(key), reader = reader_of(value);
    bool is_result_row = read_u8(&name) == IDEMPOTENCY_ROW;
    out->owner = read_u64(&name);
    out->key = read_slice(&name, name.left);
    out->fingerprint = read_u64(&reader);
    out->since_ms = read_u64(&reader);
    out->window_ms = read_u32(&reader);
    unsigned flags = read_u8(&reader);
    read_zeros(&reader, 3);
    out->team = flags & ROW_HAS_TEAM ? read_u64(&reader) : 0;
    out->is_shared = (flags & ROW_IS_SHARED) != 0;
    bool are_flags_valid =
        (flags & ~(unsigned)ROW_IS_SHARED) == (out->team != 0 ? ROW_HAS_TEAM : 0);
    out->result = read_slice(&reader, reader.left);
    return is_result_row && are_flags_valid && !reader.bad && idempotency_key_valid(out->key);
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
