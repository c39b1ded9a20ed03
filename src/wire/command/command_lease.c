/* command_lease.c - commands about leases: all begin alike, and two append their details. */
#include "command_lease.h"
#include "../cursor.h"

enum {
    HEADER_SIZE = 16,
    SET_SIZE = HEADER_SIZE + 24,
    END_SIZE = HEADER_SIZE + 8,
    FLAG_SINGLE = 1,
    FLAG_READONLY = 1,
};

static struct blob *encode(enum command_type type, bool flag, uint64_t id, size_t size,
                           struct writer *rest)
{
    if (id == 0)
        return NULL;
    struct blob *blob = blob_new(size);
    *rest = writer_of(blob->data, size);
    write_u8(rest, (uint8_t)type);
    write_u8(rest, flag);
    write_zeros(rest, 6);
    write_u64(rest, id);
    return blob;
}

struct blob *command_encode_lease(const struct lease_info *lease)
{
    struct writer writer;
    if (lease->id == 0 || !lease_ttl_valid(lease->ttl_ms))
        return NULL;
    struct blob *blob = encode(COMMAND_SET_LEASE, lease->single, lease->id, SET_SIZE, &writer);
    write_u64(&writer, lease->ttl_ms);
    write_u64(&writer, lease->owner);
    write_u64(&writer, lease->granted);
    return blob;
}

static struct blob *encode_end(uint64_t id, bool if_unused, raft_index granted)
{
    struct writer writer;
    struct blob *blob = encode(COMMAND_END_LEASE, if_unused, id, END_SIZE, &writer);
    if (blob != NULL)
        write_u64(&writer, granted);
    return blob;
}

struct blob *command_encode_end_lease(uint64_t id)
{
    return encode_end(id, false, 0);
}

struct blob *command_encode_expiry(const struct lease_info *lease)
{
    return encode_end(lease->id, false, lease->granted);
}

struct blob *command_encode_end_unused_lease(uint64_t id)
{
    return encode_end(id, true, 0);
}

struct blob *command_encode_keep_lease(uint64_t id, bool readonly)
{
    struct writer writer;
    return encode(COMMAND_KEEP_LEASE, readonly, id, HEADER_SIZE, &writer);
}

struct blob *command_encode_renew_lease(uint64_t id)
{
    struct writer writer;
    return encode(COMMAND_RENEW_LEASE, false, id, HEADER_SIZE, &writer);
}

/* The time takes the place of the id. */
struct blob *command_encode_lease_time(uint64_t elapsed_ms, raft_index granted)
{
    struct writer writer;
    if (elapsed_ms > LEASE_TTL_MAX_MS)
        return NULL;
    if (granted == 0)
        return encode(COMMAND_LEASE_TIME, false, elapsed_ms, HEADER_SIZE, &writer);
    struct blob *blob = encode(COMMAND_LEASE_AGES, false, elapsed_ms, END_SIZE, &writer);
    if (blob != NULL)
        write_u64(&writer, granted);
    return blob;
}

enum err command_decode_lease_time(struct slice bytes, struct command *out)
{
    struct reader reader = reader_of(bytes);
    enum command_type type = (enum command_type)read_u8(&reader);
    read_zeros(&reader, 7);
    *out = (struct command){ .type = type, .elapsed_ms = read_u64(&reader) };
    if (type == COMMAND_LEASE_AGES && (out->lease.granted = read_u64(&reader)) == 0)
        return ERR_CORRUPT;
    bool valid = out->elapsed_ms > 0 && out->elapsed_ms <= LEASE_TTL_MAX_MS;
    return valid && reader_ended(&reader) ? OK : ERR_CORRUPT;
}

enum err command_decode_lease(struct slice bytes, struct command *out)
{
    struct reader reader = reader_of(bytes);
    enum command_type type = (enum command_type)read_u8(&reader);
    uint8_t flag = read_u8(&reader);
    read_zeros(&reader, 6);
    struct lease_info lease = { .id = read_u64(&reader) };
    if (type == COMMAND_SET_LEASE) {
        lease.ttl_ms = read_u64(&reader);
        lease.owner = read_u64(&reader);
        lease.single = flag == FLAG_SINGLE;
    }
    if (type == COMMAND_SET_LEASE || type == COMMAND_END_LEASE)
        lease.granted = read_u64(&reader);
    if (type == COMMAND_END_LEASE && flag != 0 && lease.granted != 0)
        return ERR_CORRUPT;
    *out = (struct command){ .type = type,
                             .lease = lease,
                             .readonly = type == COMMAND_KEEP_LEASE && flag == FLAG_READONLY };
    out->if_unused = type == COMMAND_END_LEASE && flag != 0;
    bool valid = reader_ended(&reader) && lease.id != 0 && flag <= (type != COMMAND_RENEW_LEASE) &&
                 (type != COMMAND_SET_LEASE || lease_ttl_valid(lease.ttl_ms));
    return valid ? OK : ERR_CORRUPT;
}
