/* row.c - rows of TABLE_KV to bytes and back.  The store below keeps a checksum of its own. */
#include "row.h"

#include <holdfast/statemachine.h>

static const uint64_t HAS_LEASE = 1ull << 63; /* in the version: a lease follows */

void row_encode(const struct row *row, unsigned char *out)
{
    little_endian_put(out, row->create_revision, 8);
    little_endian_put(out + 8, row->revision, 8);
    little_endian_put(out + 16, row->lease != 0 ? row->version | HAS_LEASE : row->version, 8);
    if (row->lease != 0)
        little_endian_put(out + ROW_HEADER_SIZE, row->lease, 8);
    slice_copy(out + row_header_size(row), row->value);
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
    out->create_revision = little_endian_get(at, 8);
    out->revision = little_endian_get(at + 8, 8);
    out->version = little_endian_get(at + 16, 8);
    out->lease = 0;
    if (out->version & HAS_LEASE) {
        if (bytes.size < ROW_HEADER_SIZE + ROW_LEASE_SIZE)
            return ERR_CORRUPT;
        out->version -= HAS_LEASE;
        out->lease = little_endian_get(at + ROW_HEADER_SIZE, 8);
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
