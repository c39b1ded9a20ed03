/* command_program.c - the commands that etcd's API needs: programs and compactions.
 *
 * A program is a flat list of operations, some of which skip those that follow.  That expresses
 * nested transactions of any shape, and neither decoding nor applying needs recursion. */
#include "command_program.h"
#include "../cursor.h"

enum {
    HEADER_SIZE = 4,
    OP_SIZE = 22,
    COMPACT_SIZE = 16,
    FLAG_RANGED = 1 << 0,
    FLAG_KEYS_ONLY = 1 << 1,
    FLAG_KEEP_VALUE = 1 << 2,
    FLAG_KEEP_LEASE = 1 << 3,
};

static unsigned flags_of(const struct kv_op *op)
{
    return (op->ranged ? FLAG_RANGED : 0u) | (op->keys_only ? FLAG_KEYS_ONLY : 0u) |
           (op->keep_value ? FLAG_KEEP_VALUE : 0u) | (op->keep_lease ? FLAG_KEEP_LEASE : 0u);
}

static bool fields_fit_type(const struct kv_op *op)
{
    bool plain = op->aspect == 0 && op->relation == 0 && op->skip == 0;
    switch (op->type) {
    case KV_SET:
        return plain && !op->ranged && !(op->keep_lease && op->lease != 0);
    case KV_DELETE:
    case KV_DELETE_RANGE:
        return plain && op->ranged == (op->type == KV_DELETE_RANGE);
    case KV_RANGE:
        return plain;
    case KV_GUARD:
        return op->aspect >= ASPECT_VALUE && op->aspect <= ASPECT_LEASE &&
               op->relation >= RELATION_EQ && op->relation <= RELATION_GTE;
    case KV_SKIP:
        return op->aspect == 0 && op->relation == 0 && !op->ranged;
    default:
        return false;
    }
}

/* `left`: the number of operations that follow it. */
static bool op_valid(const struct kv_op *op, uint32_t left)
{
    bool needs_key = !op->ranged && op->type != KV_SKIP;
    if ((op->keep_value || op->keep_lease) && op->type != KV_SET)
        return false;
    return fields_fit_type(op) && op->skip <= left && op->key.size >= needs_key &&
           op->key.size <= KEY_SIZE_MAX && op->end.size <= (op->ranged ? KEY_SIZE_MAX : 0) &&
           op->value.size <= VALUE_SIZE_MAX;
}

static void write_op(struct writer *writer, const struct kv_op *op)
{
    write_u8(writer, (uint8_t)op->type);
    write_u8(writer, (uint8_t)flags_of(op));
    write_u8(writer, (uint8_t)op->aspect);
    write_u8(writer, (uint8_t)op->relation);
    write_u16(writer, op->skip);
    write_u16(writer, (uint16_t)op->key.size);
    write_u16(writer, (uint16_t)op->end.size);
    write_u32(writer, (uint32_t)op->value.size);
    write_u64(writer, op->type == KV_SET ? op->lease : op->number);
    write_slice(writer, op->key);
    write_slice(writer, op->end);
    write_slice(writer, op->value);
}

static bool read_op(struct reader *reader, struct kv_op *op)
{
    *op = (struct kv_op){ .type = (enum kv_op_type)read_u8(reader) };
    unsigned flags = read_u8(reader);
    op->ranged = flags & FLAG_RANGED;
    op->keys_only = flags & FLAG_KEYS_ONLY;
    op->keep_value = flags & FLAG_KEEP_VALUE;
    op->keep_lease = flags & FLAG_KEEP_LEASE;
    op->aspect = (enum kv_aspect)read_u8(reader);
    op->relation = (enum kv_relation)read_u8(reader);
    op->skip = read_u16(reader);
    size_t key_size = read_u16(reader), end_size = read_u16(reader), value_size = read_u32(reader);
    *(op->type == KV_SET ? &op->lease : &op->number) = read_u64(reader);
    op->key = read_slice(reader, key_size);
    op->end = read_slice(reader, end_size);
    op->value = read_slice(reader, value_size);
    if (op->keep_value || op->keep_lease)
        op->condition = CONDITION_EXISTS;
    return !reader->bad && flags == flags_of(op);
}

struct blob *command_encode_program(const struct kv_op *ops, uint32_t n)
{
    size_t size = HEADER_SIZE;
    if (n > BATCH_OPS_MAX)
        return NULL;
    for (uint32_t i = 0; i < n; i++) {
        if (!op_valid(&ops[i], n - i - 1))
            return NULL;
        size += OP_SIZE + ops[i].key.size + ops[i].end.size + ops[i].value.size;
    }
    struct blob *blob = blob_new(size);
    struct writer writer = writer_of(blob->data, size);
    write_u8(&writer, COMMAND_PROGRAM);
    write_zeros(&writer, 1);
    write_u16(&writer, (uint16_t)n);
    for (uint32_t i = 0; i < n; i++)
        write_op(&writer, &ops[i]);
    return blob;
}

enum err command_decode_program(struct slice bytes, struct kv_op *ops, struct command *out)
{
    struct reader reader = reader_of(bytes);
    read_u8(&reader);
    read_zeros(&reader, 1);
    uint32_t n = read_u16(&reader);
    if (n > BATCH_OPS_MAX)
        return ERR_CORRUPT;
    for (uint32_t i = 0; i < n; i++)
        if (!read_op(&reader, &ops[i]) || !op_valid(&ops[i], n - i - 1))
            return ERR_CORRUPT;
    *out = (struct command){ .type = COMMAND_PROGRAM, .n = n, .n_then = n, .ops = ops };
    return reader_ended(&reader) ? OK : ERR_CORRUPT;
}

struct blob *command_encode_compact(uint64_t revision)
{
    struct blob *blob = blob_new(COMPACT_SIZE);
    struct writer writer = writer_of(blob->data, blob->size);
    write_u8(&writer, COMMAND_COMPACT);
    write_zeros(&writer, 7);
    write_u64(&writer, revision);
    return blob;
}

enum err command_decode_compact(struct slice bytes, struct command *out)
{
    struct reader reader = reader_of(bytes);
    read_u8(&reader);
    read_zeros(&reader, 7);
    *out = (struct command){ .type = COMMAND_COMPACT, .revision = read_u64(&reader) };
    return reader_ended(&reader) ? OK : ERR_CORRUPT;
}
