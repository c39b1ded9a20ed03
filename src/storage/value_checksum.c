/* value_checksum.c - adds and verifies the checksums of stored values.  A checksum covers the table
 * and the key as well as the value, so a value that turns up under the wrong key counts as
 * damaged. */
#include <storage/value_checksum.h>

#include <base/panic.h>
#include <wire/checksum.h>

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

size_t value_overhead(enum state_table table)
{
    return table == TABLE_META ? META_CHECKSUM_SIZE : VALUE_CHECKSUM_SIZE;
}

void value_checksum(enum state_table table, struct slice key, struct slice content,
                    unsigned char *out)
{
    char text[META_CHECKSUM_SIZE + 1];
    if (table == TABLE_META) {
        snprintf(text, sizeof text, " #%016" PRIx64, row_checksum(table, key, content));
        memcpy(out, text, META_CHECKSUM_SIZE);
    } else {
        little_endian_put(out, row_checksum(table, key, content), VALUE_CHECKSUM_SIZE);
    }
}

void value_store(enum state_table table, struct slice key, struct slice content, unsigned char *out)
{
    value_checksum(table, key, content, slice_copy(out, content));
}

static enum err load_meta(struct slice key, struct slice stored, struct slice *content)
{
    unsigned char expected[META_CHECKSUM_SIZE];
    if (stored.size < META_CHECKSUM_SIZE)
        return ERR_CORRUPT;
    struct slice text = slice_of(stored.data, stored.size - META_CHECKSUM_SIZE);
    value_checksum(TABLE_META, key, text, expected);
    if (memcmp((const char *)text.data + text.size, expected, sizeof expected) != 0)
        return ERR_CORRUPT;
    *content = text;
    return OK;
}

enum err value_load(enum state_table table, struct slice key, struct slice stored,
                    struct slice *content)
{
    if (table == TABLE_META)
        return load_meta(key, stored, content);
    if (stored.size < VALUE_CHECKSUM_SIZE)
        return ERR_CORRUPT;
    struct slice bytes = slice_of(stored.data, stored.size - VALUE_CHECKSUM_SIZE);
    const unsigned char *tail = (const unsigned char *)stored.data + bytes.size;
    if (little_endian_get(tail, VALUE_CHECKSUM_SIZE) != row_checksum(table, key, bytes))
        return ERR_CORRUPT;
    *content = bytes;
    return OK;
}

void value_check_job(const struct state_job *job)
{
    for (size_t i = 0; i < job->n; i++) {
        const struct state_change *change = &job->changes[i];
        ASSERT((unsigned)change->table < STATE_TABLES);
        ASSERT(change->key.size >= 1 && change->key.size <= STATE_KEY_MAX);
        if (i > 0 && change[-1].table == change->table)
            ASSERT(slice_compare(change[-1].key, change->key) < 0);
        else
            ASSERT(i == 0 || change[-1].table < change->table);
    }
}
