/* entry_block.c - encodes and decodes a block of log entries.  A block consists of a header of
 * fixed size, the log records (each preceded by its size), and a checksum of all that. */
#include <wire/entry_block.h>

#include <wire/checksum.h>
#include <wire/cursor.h>
#include <wire/formats.h>

enum {
    MAGIC_SIZE = sizeof ENTRY_BLOCK_MAGIC - 1,
    /* Every version of the format begins with the magic string, the version and the block's
     * size. */
    PREFIX_SIZE = MAGIC_SIZE + 2 * 8,
    HEADER_SIZE = PREFIX_SIZE + 12 * 8,
    CHECKSUM_SIZE = 8,
};

/* Returns a nonzero hash that identifies a log record.  Hashing the header is enough, because the
 * header includes the checksum of the payload. */
uint64_t entry_fingerprint(struct slice record)
{
    return checksum(0, slice_of(record.data, RECORD_HEADER_SIZE)) | 1;
}

void entry_block_put(unsigned char *out, struct slice record)
{
    little_endian_put(out, record.size, ENTRY_SIZE_BYTES);
    slice_copy(out + ENTRY_SIZE_BYTES, record);
}

struct blob *entry_block_encode(const struct entry_block *block)
{
    struct blob *blob = blob_new(HEADER_SIZE + block->records.size + CHECKSUM_SIZE);
    struct writer writer = writer_of(blob->data, blob->size);
    write_slice(&writer, slice_text(ENTRY_BLOCK_MAGIC));
    write_u64(&writer, ENTRY_BLOCK_VERSION);
    write_u64(&writer, blob->size);
    write_u64(&writer, block->begin.cluster);
    write_u64(&writer, block->begin.timeline);
    write_u64(&writer, block->begin.index);
    write_u64(&writer, block->begin.fingerprint);
    write_u64(&writer, block->n);
    write_u64(&writer, block->time_ms);
    write_u64(&writer, block->applied);
    write_u64(&writer, block->latest.revision);
    write_u64(&writer, block->latest.time_ms);
    write_u64(&writer, block->digest);
    write_u64(&writer, block->cluster_version);
    write_u64(&writer, block->protections);
    write_slice(&writer, block->records);
    write_u64(&writer, checksum(0, slice_of(blob->data, blob->size - CHECKSUM_SIZE)));
    return blob;
}

/* Verifies a block's magic, size and checksum, which have the same layout in all versions of the
 * format.  Sets *size to the block's size.  Returns ERR_FOREIGN if the block is intact but has
 * another version. */
static enum err check_frame(struct slice bytes, uint64_t *size)
{
    struct reader reader = reader_of(bytes);
    struct slice magic = read_slice(&reader, MAGIC_SIZE);
    uint64_t version = read_u64(&reader);
    *size = read_u64(&reader);
    if (reader.bad || !slice_equal(magic, slice_text(ENTRY_BLOCK_MAGIC)) ||
        *size < PREFIX_SIZE + CHECKSUM_SIZE || *size > bytes.size)
        return ERR_CORRUPT;
    struct slice covered = slice_of(bytes.data, *size - CHECKSUM_SIZE);
    const unsigned char *stored = (const unsigned char *)covered.data + covered.size;
    if (checksum(0, covered) != little_endian_get(stored, CHECKSUM_SIZE))
        return ERR_CORRUPT;
    return version == ENTRY_BLOCK_VERSION ? OK : ERR_FOREIGN;
}

static struct slice read_sized_record(struct reader *reader)
{
    size_t size = (size_t)read_number(reader, ENTRY_SIZE_BYTES);
    return read_slice(reader, size);
}

static enum err check_records(struct entry_block *block)
{
    struct reader reader = reader_of(block->records);
    struct slice bytes = { 0 };
    struct record record;
    block->end = block->begin;
    for (uint64_t i = 0; i < block->n; i++) {
        bytes = read_sized_record(&reader);
        block->end.index++;
        if (reader.bad || record_decode(block->end.index, bytes, &record) != OK)
            return ERR_CORRUPT;
    }
    if (block->n > 0)
        block->end.fingerprint = entry_fingerprint(bytes);
    return reader_ended(&reader) ? OK : ERR_CORRUPT;
}

enum err entry_block_decode(struct slice *bytes, struct entry_block *out)
{
    uint64_t size;
    enum err err = check_frame(*bytes, &size);
    if (err != OK)
        return err;
    struct reader reader = reader_of(slice_of(bytes->data, size - CHECKSUM_SIZE));
    read_bytes(&reader, PREFIX_SIZE);
    out->begin.cluster = read_u64(&reader);
    out->begin.timeline = read_u64(&reader);
    out->begin.index = read_u64(&reader);
    out->begin.fingerprint = read_u64(&reader);
    out->n = read_u64(&reader);
    out->time_ms = read_u64(&reader);
    out->applied = read_u64(&reader);
    out->latest.revision = read_u64(&reader);
    out->latest.time_ms = read_u64(&reader);
    out->digest = read_u64(&reader);
    out->cluster_version = read_u64(&reader);
    out->protections = read_u64(&reader);
    out->records = read_slice(&reader, reader.left);
    bool is_revision_valid = out->latest.revision > 0 && out->latest.revision <= INT64_MAX;
    if (reader.bad || !is_revision_valid || check_records(out) != OK)
        return ERR_CORRUPT;
    *bytes = slice_of((const char *)bytes->data + size, bytes->size - size);
    return OK;
}

bool entry_block_next(struct entry_block *rest, struct record *out)
{
    struct reader reader = reader_of(rest->records);
    if (rest->n == 0)
        return false;
    rest->n--;
    rest->begin.index++;
    *out = record_parse(rest->begin.index, read_sized_record(&reader));
    rest->records = read_slice(&reader, reader.left);
    return true;
}

bool entry_block_continues(const struct entry_block *block, struct log_place place)
{
    const struct log_place *begin = &block->begin;
    bool are_comparable = begin->fingerprint != 0 && place.fingerprint != 0;
    /* A node that lags behind `place` cannot supply the entries that follow it. */
    bool has_node_reached_place = block->applied >= place.index;
    return begin->cluster == place.cluster && begin->timeline == place.timeline &&
           begin->index == place.index && has_node_reached_place &&
           (!are_comparable || begin->fingerprint == place.fingerprint);
}
