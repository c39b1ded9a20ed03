/* command_lease.c - commands about leases: all begin alike, and two append their details. */
#include "../cursor.h"
#include "command.h"

#include <holdfast/blob.h>
#include <holdfast/err.h>
#include <holdfast/limits.h>
#include <holdfast/raft.h>
#include <holdfast/wire.h>

enum { FLAG_SINGLE = 1, FLAG_READONLY = 1, HEADER_SIZE = 16 };

/* `id`: of the lease, or a time for commands about all leases.  0 is invalid. */
static struct blob *encode(enum command_type type, bool flag, uint64_t id, const uint64_t *details,
                           size_t n)
{
    if (id == 0)
        return NULL;
    struct blob *blob = blob_new(HEADER_SIZE + n * sizeof *details);
    struct writer writer = writer_of(blob->data, blob->size);
    write_u8(&writer, (uint8_t)type);
    write_u8(&writer, flag);
    write_zeros(&writer, 6);
    write_u64(&writer, id);
    for (size_t i = 0; i < n; i++)
        write_u64(&writer, details[i]);
    return blob;
}

struct blob *command_encode_lease(const struct lease_info *lease)
{
    const uint64_t details[] = { lease->ttl_ms, lease->owner, lease->granted };
    if (!lease_ttl_valid(lease->ttl_ms))
        return NULL;
    return encode(COMMAND_SET_LEASE, lease->single, lease->id, details, 3);
}

struct blob *command_encode_end_lease(uint64_t id)
{
    return encode(COMMAND_END_LEASE, false, id, &(raft_index){ 0 }, 1);
}

struct blob *command_encode_expiry(const struct lease_info *lease)
{
    return encode(COMMAND_END_LEASE, false, lease->id, &lease->granted, 1);
}

struct blob *command_encode_end_unused_lease(uint64_t id)
{
    return encode(COMMAND_END_LEASE, true, id, &(raft_index){ 0 }, 1);
}

struct blob *command_encode_keep_lease(uint64_t id, bool readonly)
{
    return encode(COMMAND_KEEP_LEASE, readonly, id, NULL, 0);
}

struct blob *command_encode_renew_lease(uint64_t id)
{
    return encode(COMMAND_RENEW_LEASE, false, id, NULL, 0);
}

/* The time takes the place of the id. */
struct blob *command_encode_lease_time(uint64_t elapsed_ms, raft_index granted)
{
    if (elapsed_ms > LEASE_TTL_MAX_MS || granted == 0)
        return NULL;
    return encode(COMMAND_LEASE_TIME, false, elapsed_ms, &granted, 1);
}

enum err command_decode_lease_time(struct slice bytes, struct command *out)
{
    struct reader reader = reader_of(bytes);
    *out = (struct command){ .type = (enum command_type)read_u8(&reader) };
    read_zeros(&reader, 7);
    out->elapsed_ms = read_u64(&reader);
    out->granted_up_to = read_u64(&reader);
    bool valid =
        out->elapsed_ms > 0 && out->elapsed_ms <= LEASE_TTL_MAX_MS && out->granted_up_to != 0;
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
