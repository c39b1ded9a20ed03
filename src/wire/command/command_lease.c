/* command_lease.c - encodes and decodes the commands that manage leases (command_lease.h).
 *
 * Each command consists of a type byte, a flag byte, six zero bytes and some 64-bit numbers:
 *
 *       type                 numbers                      meaning of the flag
 *       COMMAND_SET_LEASE    id, ttl_ms, owner, granted   no further keys may be attached
 *       COMMAND_END_LEASE    id, granted                  fail if a key is attached
 *       COMMAND_KEEP_LEASE   id                           only ask for the remaining time
 *       COMMAND_RENEW_LEASE  id                           none (always 0)
 *
 * KEEP_LEASE is a client's keepalive request, and is never written to the Raft log.  When the
 * leader needs to log a keepalive, it writes a RENEW_LEASE.
 *
 * When the state machine applies a SET_LEASE, it ignores the encoded values of `owner` and
 * `granted`, and sets them itself.  An END_LEASE takes effect only if its `granted` is 0 or equals
 * the stored lease's. */
#include <wire/command/command_lease.h>

#include <base/err.h>
#include <base/slice.h>
#include <wire/command/command.h>
#include <wire/command/command_private.h>
#include <wire/cursor.h>

enum { HEADER_SIZE = 8, ANY_GRANT = 0 };

/* Encodes a lease command.  Returns NULL if the lease id, numbers[0], is 0. */
static struct blob *encode(enum command_type type, bool flag, const uint64_t *numbers, size_t n)
{
    if (numbers[0] == 0)
        return NULL;
    struct blob *blob = blob_new(HEADER_SIZE + n * sizeof *numbers);
    struct writer writer = writer_of(blob->data, blob->size);
    write_u8(&writer, (uint8_t)type);
    write_u8(&writer, flag);
    write_zeros(&writer, 6);
    for (size_t i = 0; i < n; i++)
        write_u64(&writer, numbers[i]);
    return blob;
}

struct blob *command_encode_lease(const struct lease_info *lease)
{
    const uint64_t numbers[] = { lease->id, lease->ttl_ms, lease->owner, lease->granted };
    if (!lease_ttl_valid(lease->ttl_ms))
        return NULL;
    return encode(COMMAND_SET_LEASE, lease->is_implicit, numbers, 4);
}

struct blob *command_encode_end_lease(uint64_t id)
{
    return encode(COMMAND_END_LEASE, false, (uint64_t[]){ id, ANY_GRANT }, 2);
}

struct blob *command_encode_expiry(const struct lease_info *lease)
{
    return encode(COMMAND_END_LEASE, false, (uint64_t[]){ lease->id, lease->granted }, 2);
}

struct blob *command_encode_end_unused_lease(uint64_t id)
{
    return encode(COMMAND_END_LEASE, true, (uint64_t[]){ id, ANY_GRANT }, 2);
}

struct blob *command_encode_keep_lease(uint64_t id, bool readonly)
{
    return encode(COMMAND_KEEP_LEASE, readonly, &id, 1);
}

struct blob *command_encode_renew_lease(uint64_t id)
{
    return encode(COMMAND_RENEW_LEASE, false, &id, 1);
}

enum err command_decode_lease(struct slice bytes, struct command *out)
{
    struct reader reader = reader_of(bytes);
    *out = (struct command){ .type = (enum command_type)read_u8(&reader) };
    bool flag = read_bool(&reader);
    read_zeros(&reader, 6);
    struct lease_info *lease = &out->lease;
    lease->id = read_u64(&reader);

    bool valid = true;
    if (out->type == COMMAND_SET_LEASE) {
        lease->is_implicit = flag;
        lease->ttl_ms = read_u64(&reader);
        lease->owner = read_u64(&reader);
        lease->granted = read_u64(&reader);
        valid = lease_ttl_valid(lease->ttl_ms);
    } else if (out->type == COMMAND_END_LEASE) {
        out->if_unused = flag;
        lease->granted = read_u64(&reader);
        valid = !out->if_unused || lease->granted == ANY_GRANT;
    } else if (out->type == COMMAND_KEEP_LEASE) {
        out->readonly = flag;
    } else {
        valid = !flag;
    }
    return valid && lease->id != 0 && reader_ended(&reader) ? OK : ERR_CORRUPT;
}
