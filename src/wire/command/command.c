/* command.c - encodes and decodes commands, the form that a client's write has in the log.
 *
 * Every node decodes the same bytes to the same command or refuses them alike, so the rules here
 * are part of the replicated behaviour: changing one needs a new command type. */
#include "command_auth.h"
#include "command_lease.h"
#include "command_idempotency.h"
#include "command_program.h"
#include "../cursor.h"

#include <holdfast/wire.h>

enum {
    BATCH_HEADER_SIZE = 8,
    TXN_HEADER_SIZE = 8,
    OP_HEADER_SIZE = 8, /* then 8 bytes of revision if the condition has one */
    ANNOUNCE_HEADER_SIZE = 16,
    LEASE_FLAG = 1 << 7, /* in a set's condition byte: the lease and its TTL follow */
};

static bool comparison_valid(const struct kv_op *op)
{
    if (op->aspect < ASPECT_EXISTS || op->aspect > ASPECT_VERSION || op->relation < RELATION_EQ ||
        op->relation > RELATION_GTE)
        return false;
    return op->aspect != ASPECT_EXISTS || (op->relation == RELATION_EQ && op->number <= 1);
}

/* `last`: the last of the types that the command knows. */
static bool op_valid(const struct kv_op *op, enum kv_op_type last)
{
    bool compares = op->type == KV_COMPARE || op->type == KV_COMPARE_PREFIX,
         prefix = kv_op_has_prefix(op);
    bool has_value = op->type == KV_SET || (compares && op->aspect == ASPECT_VALUE);

    if (op->type < KV_SET || op->type > last || op->condition > CONDITION_EXISTS)
        return false;
    /* A condition needs a single key, not a prefix. */
    if ((prefix || compares) && op->condition != CONDITION_NONE)
        return false;
    if (compares && !comparison_valid(op))
        return false;
    if (op->lease != 0 && (op->type != KV_SET || last == KV_GET))
        return false;
    if (op->ttl_ms != 0 && (op->lease == 0 || !lease_ttl_valid(op->ttl_ms)))
        return false;
    if (op->type == KV_LIST && (op->number < 1 || op->number > PAGE_KEYS_MAX))
        return false;
    return op->key.size >= !prefix && op->key.size <= KEY_SIZE_MAX &&
           op->value.size <= (has_value ? VALUE_SIZE_MAX : 0);
}

/* ---- operations: a header, what the type and the condition need besides, the key, the value */

/* A comparison has no condition; that byte holds the aspect and the relation. */
static bool has_number(const struct kv_op *op)
{
    return op->type == KV_ADD || op->type == KV_LIST ||
           (op->type >= KV_COMPARE && op->aspect != ASPECT_VALUE);
}

static size_t ops_size(const struct kv_op *ops, uint32_t n)
{
    size_t size = 0;
    for (uint32_t i = 0; i < n; i++) {
        size += OP_HEADER_SIZE + ops[i].key.size + ops[i].value.size;
        if (ops[i].condition == CONDITION_REVISION)
            size += 8;
        if (has_number(&ops[i]))
            size += 8;
        if (ops[i].lease != 0)
            size += 16;
    }
    return size;
}

static void write_op(struct writer *writer, const struct kv_op *op)
{
    unsigned how = op->type >= KV_COMPARE
                       ? (unsigned)op->aspect | (unsigned)op->relation << 4
                       : (unsigned)op->condition | (op->lease != 0 ? LEASE_FLAG : 0);
    write_u8(writer, (uint8_t)op->type);
    write_u8(writer, (uint8_t)how);
    write_u16(writer, (uint16_t)op->key.size);
    write_u32(writer, (uint32_t)op->value.size);
    if (op->condition == CONDITION_REVISION)
        write_u64(writer, op->revision);
    if (has_number(op))
        write_u64(writer, op->number);
    if (op->lease != 0) {
        write_u64(writer, op->lease);
        write_u64(writer, op->ttl_ms);
    }
    write_slice(writer, op->key);
    write_slice(writer, op->value);
}

static bool read_op(struct reader *reader, struct kv_op *op)
{
    *op = (struct kv_op){ 0 };
    op->type = (enum kv_op_type)read_u8(reader);
    unsigned how = read_u8(reader);
    bool leased = op->type == KV_SET && (how & LEASE_FLAG);
    if (op->type >= KV_COMPARE) {
        op->aspect = (enum kv_aspect)(how & 15);
        op->relation = (enum kv_relation)(how >> 4);
    } else {
        op->condition = (enum kv_condition)(leased ? how - LEASE_FLAG : how);
    }
    size_t key_size = read_u16(reader);
    size_t value_size = read_u32(reader);
    if (op->condition == CONDITION_REVISION)
        op->revision = read_u64(reader);
    if (has_number(op))
        op->number = read_u64(reader);
    if (leased) {
        op->lease = read_u64(reader);
        op->ttl_ms = read_u64(reader);
    }
    op->key = read_slice(reader, key_size);
    op->value = read_slice(reader, value_size);
    return !reader->bad && leased == (op->lease != 0);
}

/* ---- batches */

size_t command_batch_size(const struct kv_op *ops, uint32_t n)
{
    return BATCH_HEADER_SIZE + ops_size(ops, n);
}

size_t command_encode_batch(const struct kv_op *ops, uint32_t n, unsigned char *out)
{
    size_t size = command_batch_size(ops, n);
    if (n == 0 || n > BATCH_OPS_MAX || size > COMMAND_SIZE_MAX)
        return 0;

    struct writer writer = writer_of(out, size);
    write_u8(&writer, COMMAND_BATCH);
    write_zeros(&writer, 3);
    write_u32(&writer, n);
    for (uint32_t i = 0; i < n; i++) {
        if (!op_valid(&ops[i], KV_GET))
            return 0;
        write_op(&writer, &ops[i]);
    }
    ASSERT(writer.left == 0);
    return size;
}

static enum err decode_batch(struct reader *reader, struct kv_op *ops, struct command *out)
{
    read_zeros(reader, 3);
    uint32_t n = read_u32(reader);
    if (reader->bad || n == 0 || n > BATCH_OPS_MAX)
        return ERR_CORRUPT;
    for (uint32_t i = 0; i < n; i++)
        if (!read_op(reader, &ops[i]) || !op_valid(&ops[i], KV_GET))
            return ERR_CORRUPT;
    if (!reader_ended(reader))
        return ERR_CORRUPT;
    *out = (struct command){ .type = COMMAND_BATCH, .n = n, .n_then = n, .ops = ops };
    return OK;
}

/* ---- transactions */

bool command_needs_txn(const struct kv_op *ops, uint32_t n)
{
    for (uint32_t i = 0; i < n; i++)
        if (ops[i].type > KV_GET || ops[i].lease != 0)
            return true;
    return false;
}

size_t command_txn_size(const struct kv_op *ops, uint32_t n)
{
    return TXN_HEADER_SIZE + ops_size(ops, n);
}

/* Comparisons come first, and only there. */
static bool txn_op_valid(const struct kv_op *op, bool compares)
{
    return op_valid(op, KV_COMPARE_PREFIX) && (op->type >= KV_COMPARE) == compares;
}

size_t command_encode_txn(const struct kv_op *ops, uint32_t n_if, uint32_t n_then, uint32_t n_else,
                          unsigned char *out)
{
    uint32_t n = n_if + n_then + n_else;
    size_t size = command_txn_size(ops, n);
    if ((uint64_t)n_if + n_then + n_else > BATCH_OPS_MAX || size > COMMAND_SIZE_MAX)
        return 0;

    struct writer writer = writer_of(out, size);
    write_u8(&writer, COMMAND_TXN);
    write_zeros(&writer, 1);
    write_u16(&writer, (uint16_t)n_if);
    write_u16(&writer, (uint16_t)n_then);
    write_u16(&writer, (uint16_t)n_else);
    for (uint32_t i = 0; i < n; i++) {
        if (!txn_op_valid(&ops[i], i < n_if))
            return 0;
        write_op(&writer, &ops[i]);
    }
    ASSERT(writer.left == 0);
    return size;
}

static enum err decode_txn(struct reader *reader, struct kv_op *ops, struct command *out)
{
    read_zeros(reader, 1);
    uint32_t n_if = read_u16(reader), n_then = read_u16(reader),
             n = n_if + n_then + read_u16(reader);
    if (reader->bad || n > BATCH_OPS_MAX)
        return ERR_CORRUPT;
    for (uint32_t i = 0; i < n; i++)
        if (!read_op(reader, &ops[i]) || !txn_op_valid(&ops[i], i < n_if))
            return ERR_CORRUPT;
    if (!reader_ended(reader))
        return ERR_CORRUPT;
    *out = (struct command) {
        .type = COMMAND_TXN, .n = n, .n_if = n_if, .n_then = n_then, .ops = ops
    };
    return OK;
}

/* ---- both, in new blobs */

static struct blob *if_encoded(struct blob *blob, size_t encoded_size)
{
    if (encoded_size > 0)
        return blob;
    blob_unref(blob);
    return NULL;
}

struct blob *command_new_txn(const struct kv_op *ops, uint32_t n_if, uint32_t n_then,
                             uint32_t n_else)
{
    struct blob *blob = blob_new(command_txn_size(ops, n_if + n_then + n_else));
    return if_encoded(blob, command_encode_txn(ops, n_if, n_then, n_else, blob->data));
}

struct blob *command_new_batch(const struct kv_op *ops, uint32_t n)
{
    if (command_needs_txn(ops, n))
        return command_new_txn(ops, 0, n, 0);
    struct blob *blob = blob_new(command_batch_size(ops, n));
    return if_encoded(blob, command_encode_batch(ops, n, blob->data));
}

/* ---- announcements */

static bool member_valid(const struct member_info *member)
{
    return member->id != 0 && node_name_valid(member->name) && address_valid(member->raft_addr) &&
           address_valid(member->http_addr);
}

struct blob *command_encode_announce(const struct member_info *member)
{
    ASSERT(member_valid(member));
    struct blob *blob = blob_new(ANNOUNCE_HEADER_SIZE + member->name.size +
                                 member->raft_addr.size + member->http_addr.size);
    struct writer writer = writer_of(blob->data, blob->size);
    write_u8(&writer, COMMAND_ANNOUNCE);
    write_u8(&writer, (uint8_t)member->name.size);
    write_u16(&writer, (uint16_t)member->raft_addr.size);
    write_u16(&writer, (uint16_t)member->http_addr.size);
    write_zeros(&writer, 2);
    write_u64(&writer, member->id);
    write_slice(&writer, member->name);
    write_slice(&writer, member->raft_addr);
    write_slice(&writer, member->http_addr);
    ASSERT(writer.left == 0);
    return blob;
}

static enum err decode_announce(struct reader *reader, struct command *out)
{
    size_t name_size = read_u8(reader);
    size_t raft_size = read_u16(reader);
    size_t http_size = read_u16(reader);
    read_zeros(reader, 2);

    struct member_info member;
    member.id = read_u64(reader);
    member.name = read_slice(reader, name_size);
    member.raft_addr = read_slice(reader, raft_size);
    member.http_addr = read_slice(reader, http_size);
    if (!reader_ended(reader) || !member_valid(&member))
        return ERR_CORRUPT;
    *out = (struct command){ .type = COMMAND_ANNOUNCE, .member = member };
    return OK;
}

/* ---- any command */

/* `has_identity`: the command was wrapped in COMMAND_AS. */
static enum err decode(struct slice bytes, bool has_identity, struct kv_op *ops,
                       struct command *out)
{
    struct reader reader = reader_of(bytes);
    uint8_t type = read_u8(&reader);
    if (type == COMMAND_BATCH)
        return decode_batch(&reader, ops, out);
    if (type == COMMAND_TXN)
        return decode_txn(&reader, ops, out);
    if (type == COMMAND_PROGRAM)
        return command_decode_program(bytes, ops, out);
    if (type == COMMAND_COMPACT)
        return command_decode_compact(bytes, out);
    if (type >= COMMAND_SET_LEASE && type <= COMMAND_KEEP_LEASE)
        return command_decode_lease(bytes, out);
    if (has_identity && (type == COMMAND_ANNOUNCE || type == COMMAND_TIME))
        return ERR_CORRUPT;
    return type == COMMAND_ANNOUNCE ? decode_announce(&reader, out)
                                    : command_decode_auth(bytes, out);
}

/* A command with or without an idempotency key. */
static enum err decode_idempotent(struct slice bytes, bool has_identity, struct kv_op *ops,
                                  struct command *out)
{
    struct idempotency idempotency;
    struct slice inner;
    if (!command_split_idempotent(bytes, &idempotency, &inner))
        return decode(bytes, has_identity, ops, out);
    if (decode(inner, true, ops, out) != OK || out->type == COMMAND_KEEP_LEASE)
        return ERR_CORRUPT;
    out->idempotency = idempotency;
    return OK;
}

static enum err decode_as(struct slice bytes, struct kv_op *ops, struct command *out)
{
    struct reader reader = reader_of(bytes);
    read_u8(&reader);
    read_zeros(&reader, 3);
    uint32_t generation = read_u32(&reader);
    uint64_t as = read_u64(&reader);
    struct slice inner = read_slice(&reader, reader.left);
    if (reader.bad || (as == 0 && generation != 0))
        return ERR_CORRUPT;
    enum err err = decode_idempotent(inner, true, ops, out);
    out->as = as;
    out->generation = generation;
    out->vouched = as == 0;
    return err;
}

enum err command_decode(struct slice bytes, struct kv_op *ops, struct command *out)
{
    if (bytes.size == 0 || bytes.size > COMMAND_SIZE_MAX)
        return ERR_CORRUPT;
    bool has_identity = *(const unsigned char *)bytes.data == COMMAND_AS;
    return has_identity ? decode_as(bytes, ops, out) : decode_idempotent(bytes, false, ops, out);
}
