/* row.c - rows of TABLE_KV to bytes and back.  The store below keeps a checksum of its own. */
#include "row.h"

#include <holdfast/statemachine.h>

static const uint64_t HAS_LEASE = 1ull << 63; /* in the version: a lease follows */

static void write_u64(unsigned char *out, uint64_t number)
{
    for (unsigned i = 0; i < 8; i++)
        out[i] = (unsigned char)(number >> (8 * i));
}

static uint64_t read_u64(const unsigned char *bytes)
{
    uint64_t number = 0;
    for (unsigned i = 0; i < 8; i++)
        number |= (uint64_t)bytes[i] << (8 * i);
    return number;
}

void row_encode(const struct row *row, unsigned char *out)
{
    write_u64(out, row->create_revision);
    write_u64(out + 8, row->revision);
    write_u64(out + 16, row->lease != 0 ? row->version | HAS_LEASE : row->version);
    if (row->lease != 0)
        write_u64(out + ROW_HEADER_SIZE, row->lease);
    if (row->value.size > 0)
        memcpy(out + row_header_size(row), row->value.data, row->value.size);
}

uint64_t digest_item(enum state_table table, struct slice key, struct slice value)
{
    return checksum(checksum((uint64_t)table, key), value);
}

enum err row_decode(struct slice bytes, struct row *out)
{
    const unsigned char *at = bytes.data;
    if (bytes.size < ROW_HEADER_SIZE)
        return ERR_CORRUPT;
    out->create_revision = read_u64(at);
    out->revision = read_u64(at + 8);
    out->version = read_u64(at + 16);
    out->lease = 0;
    if (out->version & HAS_LEASE) {
        if (bytes.size < ROW_HEADER_SIZE + ROW_LEASE_SIZE)
            return ERR_CORRUPT;
        out->version -= HAS_LEASE;
        out->lease = read_u64(at + ROW_HEADER_SIZE);
        if (out->lease == 0)
            return ERR_CORRUPT;
    }
    size_t header = row_header_size(out);
    out->value = slice_of(at + header, bytes.size - header);
    return OK;
}

enum err statemachine_decode_item(struct slice key, struct slice bytes, struct kv_item *out)
{
    struct row row;
    enum err err = row_decode(bytes, &row);
    if (err == OK)
        *out = (struct kv_item) { key,         row.value, row.revision, row.create_revision,
                                  row.version, row.lease };
    return err;
}
