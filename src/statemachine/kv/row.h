/* row.h - the value of a row in TABLE_KV: three revisions, the lease if it has one, then what the
 * client stored. */
#ifndef STATEMACHINE_KV_ROW_H
#define STATEMACHINE_KV_ROW_H

#include <holdfast/storage.h>

#include <stdint.h>

enum { ROW_HEADER_SIZE = 24, ROW_LEASE_SIZE = 8 };

struct row {
    uint64_t create_revision, revision, version;
    struct slice value; /* borrowed from the bytes */
    uint64_t lease;     /* 0: none */
};

static inline size_t row_header_size(const struct row *row)
{
    return row->lease != 0 ? ROW_HEADER_SIZE + ROW_LEASE_SIZE : ROW_HEADER_SIZE;
}

/* Writes row_header_size + row->value.size bytes. */
void row_encode(const struct row *row, unsigned char *out);

/* What a decoded row was decoded from. */
static inline struct slice row_bytes(const struct row *row)
{
    size_t header = row_header_size(row);
    return slice_of((const unsigned char *)row->value.data - header, header + row->value.size);
}

/* What an item of any table adds to the digest of the state (digest.c). */
uint64_t digest_item(enum state_table table, struct slice key, struct slice value);

/* ERR_CORRUPT if the bytes are not a valid row. */
MUST_CHECK enum err row_decode(struct slice bytes, struct row *out);

#endif
