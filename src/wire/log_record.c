/* log_record.c - encodes and decodes log records: a header, then the payload.
 *
 * The checksum is stored between the header's other fields and the payload, so it is computed in
 * two steps.  The first step hashes the header fields, with the entry's index as the seed.  The
 * second step hashes the payload, with the first hash as the seed.  The checksum thus depends on
 * the index, so a record that is read under the wrong index fails the check.
 *
 * Two fields follow the checksum only if their flag is set: `stepped_from_ms`, which is added to
 * the seed of the second hash, and `origin`, which is hashed before the payload. */
#include <wire/log_record.h>

#include <base/panic.h>
#include <wire/checksum.h>
#include <wire/command/command.h>
#include <wire/command/command_program.h>
#include <wire/configuration.h>
#include <wire/cursor.h>

enum { CHECKSUM_SIZE = 8, CHECKED_HEADER_SIZE = RECORD_HEADER_SIZE - CHECKSUM_SIZE };
/* These flags are in the byte of the cost. */
enum { HAS_STEP = 0x80, HAS_ORIGIN = 0x40, HAS_AWAITED_EXPIRY = 0x20 };

static uint64_t record_checksum(const struct record *record, const unsigned char *header)
{
    uint64_t seed = checksum(record->index, slice_of(header, CHECKED_HEADER_SIZE));
    seed += record->stepped_from_ms;
    if (record->origin.follower != 0) {
        const unsigned char *origin = header + record_header_size(record) - RECORD_ORIGIN_SIZE;
        seed = checksum(seed, slice_of(origin, RECORD_ORIGIN_SIZE));
    }
    return checksum(seed, record->payload);
}

void record_encode_header(const struct record *record, unsigned char *out)
{
    ASSERT(record->index > 0 && record->term > 0);
    ASSERT(record->payload.size <= COMMAND_SIZE_MAX && record->elapsed_ms <= RECORD_ELAPSED_MAX_MS);

    struct writer writer = writer_of(out, record_header_size(record));
    write_u64(&writer, record->term);
    write_u8(&writer, (uint8_t)record->kind);
    write_u8(&writer, (uint8_t)(record->cost | flag_if(record_is_step(record), HAS_STEP) |
                                flag_if(record->origin.follower != 0, HAS_ORIGIN) |
                                flag_if(record->has_awaited_expiry, HAS_AWAITED_EXPIRY)));
    write_u32(&writer, (uint32_t)record->elapsed_ms);
    write_u16(&writer, (uint16_t)(record->elapsed_ms >> 32));
    write_u64(&writer, record->time_ms);
    write_zeros(&writer, CHECKSUM_SIZE);
    if (record_is_step(record))
        write_u64(&writer, record->stepped_from_ms);
    if (record->origin.follower != 0) {
        write_u64(&writer, record->origin.follower);
        write_u64(&writer, record->origin.request);
    }
    little_endian_put(out + CHECKED_HEADER_SIZE, record_checksum(record, out), CHECKSUM_SIZE);
}

struct blob *record_encode(const struct record *record)
{
    struct blob *blob = blob_new(record_header_size(record) + record->payload.size);
    record_encode_header(record, blob->data);
    slice_copy(blob->data + record_header_size(record), record->payload);
    return blob;
}

static struct record read_record(raft_index index, struct reader *reader, uint64_t *sum)
{
    struct record record = { .index = index, .term = read_u64(reader) };
    record.kind = (enum raft_kind)read_u8(reader);
    uint8_t cost = read_u8(reader);
    record.cost = (enum write_cost)(cost & ~(HAS_STEP | HAS_ORIGIN | HAS_AWAITED_EXPIRY));
    record.has_awaited_expiry = (cost & HAS_AWAITED_EXPIRY) != 0;
    record.elapsed_ms = read_u32(reader);
    record.elapsed_ms |= (uint64_t)read_u16(reader) << 32;
    record.time_ms = read_u64(reader);
    *sum = read_u64(reader);
    if (cost & HAS_STEP) {
        record.stepped_from_ms = read_u64(reader);
        reader->bad |= !record_is_step(&record);
    }
    if (cost & HAS_ORIGIN) {
        record.origin.follower = read_u64(reader);
        record.origin.request = read_u64(reader);
        reader->bad |= record.origin.follower == 0;
    }
    record.payload = read_slice(reader, reader->left);
    reader->bad |= record.payload.size > COMMAND_SIZE_MAX;
    return record;
}

struct record record_parse(raft_index index, struct slice bytes)
{
    struct reader reader = reader_of(bytes);
    struct record record = read_record(index, &reader, &(uint64_t){ 0 });
    ASSERT(!reader.bad);
    return record;
}

enum err record_decode(raft_index index, struct slice bytes, struct record *out)
{
    if (index == 0 || bytes.size < RECORD_HEADER_SIZE || bytes.size > RECORD_SIZE_MAX)
        return ERR_CORRUPT;
    uint64_t sum;
    struct reader reader = reader_of(bytes);
    struct record record = read_record(index, &reader, &sum);
    if (reader.bad || sum != record_checksum(&record, bytes.data) || record.term == 0)
        return ERR_CORRUPT;
    *out = record;
    return OK;
}

bool record_type_is_known(const struct record *record)
{
    bool is_noop = record->kind == RAFT_NOOP && record->payload.size == 0;
    return (is_noop || record->kind == RAFT_DATA || record->kind == RAFT_MEMBERS) &&
           record->cost <= NOT_EXPENSIVE;
}

const char *record_unknown_part(const struct record *record)
{
    static struct kv_op ops[PROGRAM_OPS_MAX];
    static struct configuration configuration;
    struct command command;
    if (!record_type_is_known(record))
        return "an unknown type";
    if (record->kind == RAFT_DATA && !command_decode_entry(record->payload, ops, &command))
        return "an unknown command";
    if (record->kind != RAFT_MEMBERS)
        return NULL;
    enum err err = configuration_decode(record->payload, &configuration);
    if (err == OK)
        return NULL;
    return err == ERR_FOREIGN ? "a higher cluster version" : "an unknown kind of configuration";
}
