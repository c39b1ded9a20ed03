/* command_program.c - encodes, decodes and validates programs.  A program's skips can express
 * nested transactions of any shape, so neither decoding nor applying a program needs recursion.
 *
 * An encoded operation stores only its nonzero fields, with a bit mask that says which they are.
 * The decoder rejects a stored field that is zero, so each program has exactly one encoding.
 * Validation compares the mask with the fields that the operation's type may use. */
#include <wire/command/command_program.h>

#include <base/err.h>
#include <base/limits.h>
#include <base/panic.h>
#include <base/pattern.h>
#include <wire/command/command.h>
#include <wire/command/command_header.h>
#include <wire/command/command_private.h>
#include <wire/cursor.h>

#include <stdlib.h>

enum { HEADER_SIZE = 4, OP_HEADER_SIZE = 8 };

enum { PROGRAM_FLAGS_OFFSET = 1 };
enum { PROGRAM_FLAG_WRITES = 1 << 0, PROGRAM_FLAG_MUST_BE_READY = 1 << 1 };

/* The bit fields of an encoded operation, from the lowest bit up:
 *   first byte       type (4 bits), scope (2), precondition (2: enum kv_condition)
 *   16-bit options   what to compare (4 bits), comparison operator (4), FIELD_* flags (8)
 *
 * Only a KV_GUARD compares something, and so has an `aspect` and a `relation`. */
enum {
    TYPE_MASK = 0x0f,
    SCOPE_SHIFT = 4,
    SCOPE_MASK = 0x03,
    CONDITION_SHIFT = 6,
    ASPECT_MASK = 0x0f,
    RELATION_SHIFT = 4,
    RELATION_MASK = 0x0f,
};

unsigned command_op_fields(const struct kv_op *op)
{
    unsigned options =
        flag_if(op->keep_value, FIELD_KEEP_VALUE) | flag_if(op->keep_lease, FIELD_KEEP_LEASE) |
        flag_if(op->deferrable, FIELD_DEFERRABLE) | flag_if(op->dry_run, FIELD_DRY_RUN) |
        flag_if(op->holds_if_empty, FIELD_HOLDS_IF_EMPTY) | flag_if(op->has_min, FIELD_MIN) |
        flag_if(op->has_max, FIELD_MAX) | flag_if(op->undo, FIELD_UNDO) |
        flag_if(op->aspect != 0 || op->relation != 0, FIELD_COMPARISON);
    return options | flag_if(options != 0, FIELD_OPTIONS) | flag_if(op->number != 0, FIELD_NUMBER) |
           flag_if(op->revision != 0, FIELD_REVISION) | flag_if(op->lease != 0, FIELD_LEASE) |
           flag_if(op->ttl_ms != 0, FIELD_TTL) | flag_if(op->as_of != 0, FIELD_AS_OF) |
           flag_if(op->end.size > 0, FIELD_END) | flag_if(op->skip != 0, FIELD_SKIP) |
           flag_if(op->key.size > 0, FIELD_KEY) | flag_if(op->value.size > 0, FIELD_VALUE) |
           flag_if(op->scope != SCOPE_KEY, FIELD_SCOPE) |
           flag_if(op->condition != CONDITION_NONE, FIELD_CONDITION);
}

/* ---- Checking that an operation is valid */

/* Returns the bits of enum field that `op` may use, given its type, its scope and its other
 * fields. */
static unsigned fields_allowed(const struct kv_op *op)
{
    bool is_one_key = op->scope == SCOPE_KEY;
    unsigned keys = FIELD_KEY | FIELD_SCOPE | flag_if(op->scope == SCOPE_RANGE, FIELD_END);
    unsigned condition = flag_if(is_one_key, FIELD_CONDITION) |
                         flag_if(op->condition == CONDITION_REVISION, FIELD_REVISION);
    unsigned expiry = FIELD_LEASE | flag_if(op->lease != 0, FIELD_TTL);

    switch (op->type) {
    case KV_SET:
        return FIELD_KEY | condition | flag_if(!op->keep_value, FIELD_VALUE) |
               flag_if(!op->keep_lease, FIELD_LEASE) | flag_if(op->lease != 0, FIELD_TTL) |
               flag_if(op->condition == CONDITION_EXISTS, FIELD_KEEP_VALUE) | FIELD_KEEP_LEASE;
    case KV_TOUCH:
        return FIELD_KEY | condition | FIELD_LEASE | FIELD_TTL;
    case KV_ADD:
        return FIELD_KEY | condition | FIELD_NUMBER | FIELD_MIN | FIELD_MAX |
               (op->keep_lease ? FIELD_KEEP_LEASE : expiry);
    case KV_DELETE:
        return keys | condition;
    case KV_GET:
        /* A get that lists keys encodes its `delimiter` as FIELD_END, and its `match` pattern as
         * FIELD_VALUE. */
        return keys | flag_if(kv_op_is_list(op), FIELD_END | FIELD_VALUE) |
               (op->deferrable ? FIELD_DEFERRABLE | FIELD_AS_OF
                               : condition | flag_if(!is_one_key, FIELD_NUMBER));
    case KV_GUARD:
        return keys | FIELD_COMPARISON | FIELD_SKIP |
               flag_if(!is_one_key && op->aspect != ASPECT_COUNT, FIELD_HOLDS_IF_EMPTY) |
               (op->aspect == ASPECT_VALUE ? FIELD_VALUE : FIELD_NUMBER);
    case KV_SKIP:
        return FIELD_SKIP;
    case KV_REVERT:
        return keys | FIELD_AS_OF | FIELD_DRY_RUN | (op->undo ? FIELD_UNDO : FIELD_REVISION);
    case KV_APPEND:
        return keys | FIELD_VALUE | expiry;
    case KV_POP:
        if (op->dry_run)
            return keys | FIELD_END | FIELD_NUMBER | FIELD_DRY_RUN;
        return keys | flag_if(op->to.size > 0, FIELD_END | FIELD_VALUE | expiry);
    case KV_IMPORT:
        break;
    }
    return 0;
}

static bool comparison_valid(const struct kv_op *op)
{
    if (op->aspect < ASPECT_EXISTS || op->aspect > ASPECT_COUNT || op->relation < RELATION_EQ ||
        op->relation > RELATION_GTE)
        return false;
    if (op->aspect == ASPECT_COUNT)
        return op->scope != SCOPE_KEY;
    return op->aspect != ASPECT_EXISTS || (op->relation == RELATION_EQ && op->number <= 1);
}

static bool queue_op_valid(const struct kv_op *op)
{
    if (op->scope != SCOPE_PREFIX)
        return false;
    if (op->type == KV_APPEND)
        return op->key.size <= KEY_SIZE_MAX - APPEND_SUFFIX_SIZE;
    return op->to.size == 0 || (op->to.size <= KEY_SIZE_MAX && (op->lease != 0 || op->dry_run) &&
                                !kv_op_overlaps_claims(op));
}

static bool list_valid(const struct kv_op *op)
{
    return op->delimiter.size <= PATTERN_SIZE_MAX &&
           (op->match.size == 0 || pattern_is_valid(op->match));
}

/* Returns true if `op` is a valid operation.  `fields` must be command_op_fields(op).  The command
 * has `n` operations in all, and `n_following` of them come after `op`. */
static bool op_valid(const struct kv_op *op, unsigned fields, uint32_t n_following, uint32_t n)
{
    bool is_one_key = op->scope == SCOPE_KEY;
    if (op->type < KV_SET || op->type > KV_OP_LAST || op->scope > SCOPE_RANGE ||
        op->condition > CONDITION_EXISTS)
        return false;
    if ((fields & ~(fields_allowed(op) | FIELD_OPTIONS)) != 0)
        return false;
    if (op->type == KV_GUARD && !comparison_valid(op))
        return false;
    if ((op->type == KV_APPEND || op->type == KV_POP) && !queue_op_valid(op))
        return false;
    if (kv_op_is_list(op) && !list_valid(op))
        return false;
    if (op->type == KV_REVERT && (n > 1 || op->as_of == 0))
        return false;
    if ((op->ttl_ms != 0 || op->type == KV_TOUCH) && !lease_ttl_valid(op->ttl_ms))
        return false;
    if (op->type == KV_GET && !is_one_key && !op->deferrable &&
        (op->number < 1 || op->number > PAGE_KEYS_MAX))
        return false;
    if (is_one_key && op->type != KV_SKIP && op->key.size == 0)
        return false;
    /* A range that ends just after a key has that key plus a zero byte as its `end`.  So `end` may
     * be one byte longer than the longest key. */
    return op->skip <= n_following && op->key.size <= KEY_SIZE_MAX &&
           op->end.size <= KEY_SIZE_MAX + 1 && op->value.size <= VALUE_SIZE_MAX;
}

/* ---- Encoding and decoding one operation */

static size_t width(unsigned fields, unsigned field, size_t size)
{
    return fields & field ? size : 0;
}

static size_t op_size(const struct kv_op *op, unsigned fields)
{
    size_t size = OP_HEADER_SIZE + op->key.size + op->end.size + op->value.size;
    if ((fields & FIELDS_IN_MASK) == 0)
        return size;
    size += width(fields, FIELD_NUMBER, 8) + width(fields, FIELD_REVISION, 8);
    size += width(fields, FIELD_LEASE, 8) + width(fields, FIELD_TTL, 8);
    size += width(fields, FIELD_AS_OF, 8) + width(fields, FIELD_END, 2);
    size += width(fields, FIELD_SKIP, 2) + width(fields, FIELD_OPTIONS, 2);
    return size + width(fields, FIELD_MIN, 8) + width(fields, FIELD_MAX, 8);
}

static unsigned options_of(const struct kv_op *op, unsigned fields)
{
    return op->aspect | op->relation << RELATION_SHIFT | (fields & FIELDS_IN_OPTIONS);
}

static void write_op(struct writer *writer, const struct kv_op *op)
{
    unsigned fields = command_op_fields(op);
    write_u8(writer,
             (uint8_t)(op->type | op->scope << SCOPE_SHIFT | op->condition << CONDITION_SHIFT));
    write_u8(writer, (uint8_t)(fields & FIELDS_IN_MASK));
    write_u16(writer, (uint16_t)op->key.size);
    write_u32(writer, (uint32_t)op->value.size);
    if (fields & FIELDS_IN_MASK) {
        write_number(writer, op->number, width(fields, FIELD_NUMBER, 8));
        write_number(writer, op->revision, width(fields, FIELD_REVISION, 8));
        write_number(writer, op->lease, width(fields, FIELD_LEASE, 8));
        write_number(writer, op->ttl_ms, width(fields, FIELD_TTL, 8));
        write_number(writer, op->as_of, width(fields, FIELD_AS_OF, 8));
        write_number(writer, op->end.size, width(fields, FIELD_END, 2));
        write_number(writer, op->skip, width(fields, FIELD_SKIP, 2));
        write_number(writer, options_of(op, fields), width(fields, FIELD_OPTIONS, 2));
        write_number(writer, (uint64_t)op->min, width(fields, FIELD_MIN, 8));
        write_number(writer, (uint64_t)op->max, width(fields, FIELD_MAX, 8));
    }
    write_slice(writer, op->key);
    write_slice(writer, op->end);
    write_slice(writer, op->value);
}

/* Reads one operation, and returns false if it is invalid.  The list has `n` operations, and
 * `n_following` of them come after this one. */
static bool read_op(struct reader *reader, struct kv_op *op, uint32_t n_following, uint32_t n)
{
    unsigned first = read_u8(reader);
    unsigned mask = read_u8(reader);
    size_t key_size = read_u16(reader);
    size_t value_size = read_u32(reader);
    *op = (struct kv_op){ .type = (enum kv_op_type)(first & TYPE_MASK),
                          .scope = (enum kv_scope)((first >> SCOPE_SHIFT) & SCOPE_MASK),
                          .condition = (enum kv_condition)(first >> CONDITION_SHIFT) };
    op->number = mask & FIELD_NUMBER ? read_u64(reader) : 0;
    op->revision = mask & FIELD_REVISION ? read_u64(reader) : 0;
    op->lease = mask & FIELD_LEASE ? read_u64(reader) : 0;
    op->ttl_ms = mask & FIELD_TTL ? read_u64(reader) : 0;
    op->as_of = mask & FIELD_AS_OF ? read_u64(reader) : 0;
    size_t end_size = mask & FIELD_END ? read_u16(reader) : 0;
    op->skip = mask & FIELD_SKIP ? read_u16(reader) : 0;
    unsigned options = mask & FIELD_OPTIONS ? read_u16(reader) : 0;
    op->aspect = (enum kv_aspect)(options & ASPECT_MASK);
    op->relation = (enum kv_relation)((options >> RELATION_SHIFT) & RELATION_MASK);
    op->keep_value = options & FIELD_KEEP_VALUE;
    op->keep_lease = options & FIELD_KEEP_LEASE;
    op->deferrable = options & FIELD_DEFERRABLE;
    op->dry_run = options & FIELD_DRY_RUN;
    op->undo = options & FIELD_UNDO;
    op->holds_if_empty = options & FIELD_HOLDS_IF_EMPTY;
    op->has_min = options & FIELD_MIN;
    op->has_max = options & FIELD_MAX;
    op->min = op->has_min ? (int64_t)read_u64(reader) : 0;
    op->max = op->has_max ? (int64_t)read_u64(reader) : 0;
    op->key = read_slice(reader, key_size);
    op->end = read_slice(reader, end_size);
    op->value = read_slice(reader, value_size);

    unsigned fields = command_op_fields(op);
    bool is_canonical = mask == (fields & FIELDS_IN_MASK) && options == options_of(op, fields);
    return !reader->bad && is_canonical && op_valid(op, fields, n_following, n);
}

/* ---- Encoding and decoding a list of operations */

struct blob *command_encode_program(const struct kv_op *ops, uint32_t n)
{
    size_t size = HEADER_SIZE;
    bool writes = false;
    if (n > PROGRAM_OPS_MAX)
        return NULL;
    for (uint32_t i = 0; i < n; i++) {
        unsigned fields = command_op_fields(&ops[i]);
        size += op_size(&ops[i], fields);
        if (!op_valid(&ops[i], fields, n - i - 1, n) || size > COMMAND_SIZE_MAX)
            return NULL;
        writes |= kv_op_writes(&ops[i]);
    }

    struct blob *blob = blob_new(size);
    struct writer writer = writer_of(blob->data, size);
    write_u8(&writer, COMMAND_PROGRAM);
    write_u8(&writer, writes ? PROGRAM_FLAG_WRITES : 0);
    write_u16(&writer, (uint16_t)n);
    for (uint32_t i = 0; i < n; i++)
        write_op(&writer, &ops[i]);
    ASSERT(writer.left == 0);
    return blob;
}

struct blob *command_encode_txn(const struct kv_op *ops, uint32_t n_if, uint32_t n_then,
                                uint32_t n_else)
{
    if ((uint64_t)n_if + n_then + n_else > BATCH_OPS_MAX)
        return NULL;
    uint32_t middle = n_if + n_then;
    uint32_t n = middle + n_else;
    for (uint32_t i = 0; i < n; i++) {
        bool is_guard = ops[i].type == KV_GUARD;
        bool must_be_guard = i < n_if;
        if (is_guard != must_be_guard || ops[i].type == KV_SKIP)
            return NULL;
    }

    struct kv_op *program = memory_new_array(n + 1, sizeof *program);
    for (uint32_t i = 0; i < n; i++)
        program[i < middle ? i : i + 1] = ops[i];
    for (uint32_t i = 0; i < n_if; i++)
        program[i].skip = (uint16_t)(middle - i);
    program[middle] = (struct kv_op){ .type = KV_SKIP, .skip = (uint16_t)n_else };
    struct blob *blob = command_encode_program(program, n + 1);
    free(program);
    return blob;
}

enum err command_decode_program(struct slice body, struct kv_op *ops, struct command *out)
{
    struct reader reader = reader_of(body);
    read_u8(&reader);
    uint8_t flags = read_u8(&reader);
    uint32_t n = read_u16(&reader);
    bool writes = false;
    if (ops == NULL || n > PROGRAM_OPS_MAX)
        return ERR_CORRUPT;
    for (uint32_t i = 0; i < n; i++) {
        if (!read_op(&reader, &ops[i], n - i - 1, n))
            return ERR_CORRUPT;
        writes |= kv_op_writes(&ops[i]);
    }
    *out = (struct command){ .type = COMMAND_PROGRAM, .n = n, .ops = ops };
    out->must_be_ready = (flags & PROGRAM_FLAG_MUST_BE_READY) != 0;
    bool flags_valid = (flags & ~PROGRAM_FLAG_MUST_BE_READY) == (writes ? PROGRAM_FLAG_WRITES : 0);
    return reader_ended(&reader) && flags_valid ? OK : ERR_CORRUPT;
}

/* ---- The flags of a program, which can be read without decoding its operations */

static bool is_program(struct slice body)
{
    return body.size >= HEADER_SIZE && *(const unsigned char *)body.data == COMMAND_PROGRAM;
}

static bool has_flag(struct slice program, unsigned flag)
{
    return (((const unsigned char *)program.data)[PROGRAM_FLAGS_OFFSET] & flag) != 0;
}

bool command_is_readonly_program(struct slice body)
{
    return is_program(body) && !has_flag(body, PROGRAM_FLAG_WRITES);
}

bool command_must_be_ready(struct slice command)
{
    struct slice body = command_body(command);
    return is_program(body) && has_flag(body, PROGRAM_FLAG_MUST_BE_READY);
}

struct blob *command_encode_must_be_ready(struct slice command, bool must_be_ready)
{
    struct slice body = command_body(command);
    ASSERT(is_program(body));
    struct blob *copy = blob_copy(command);
    unsigned char *flags = &copy->data[command.size - body.size + PROGRAM_FLAGS_OFFSET];
    *flags = (unsigned char)((*flags & PROGRAM_FLAG_WRITES) |
                             flag_if(must_be_ready, PROGRAM_FLAG_MUST_BE_READY));
    return copy;
}
