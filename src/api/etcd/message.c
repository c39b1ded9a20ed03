/* message.c - protobuf input.  protobuf-c recurses and allocates without a limit, and accepts any
 * number for an enum, so the bytes are checked before it sees them. */
#include "message.h"

#include <holdfast/err.h>
#include <holdfast/limits.h>

#include <string.h>

enum { VARINT = 0, FIXED64 = 1, DELIMITED = 2, FIXED32 = 5 }; /* wire types */

enum { UNKNOWN_COST = MESSAGE_FIELDS_MAX / 32 };

void *message_new(struct arena *arena, const ProtobufCMessageDescriptor *type)
{
    void *message = arena_take(arena, type->sizeof_message);
    protobuf_c_message_init(type, message);
    return message;
}

static bool take_bytes(struct slice *rest, uint64_t size, struct slice *out)
{
    if (size > rest->size)
        return false;
    *out = slice_of(rest->data, (size_t)size);
    *rest = slice_of((const char *)rest->data + size, rest->size - (size_t)size);
    return true;
}

static bool take_varint(struct slice *rest, uint64_t *out)
{
    struct slice next;
    *out = 0;
    for (int shift = 0; shift < 64 && take_bytes(rest, 1, &next); shift += 7) {
        unsigned char byte = *(const unsigned char *)next.data;
        *out |= (uint64_t)(byte & 0x7f) << shift;
        if (byte < 0x80)
            return true;
    }
    return false;
}

static bool take_content(struct slice *rest, unsigned wire_type, struct slice *out)
{
    struct slice after = *rest;
    uint64_t number;
    switch (wire_type) {
    case VARINT:
        return take_varint(&after, &number) && take_bytes(rest, rest->size - after.size, out);
    case DELIMITED:
        return take_varint(rest, &number) && take_bytes(rest, number, out);
    case FIXED32:
    case FIXED64:
        return take_bytes(rest, wire_type == FIXED32 ? 4 : 8, out);
    default:
        return false;
    }
}

/* The values of our enums count up from 0. */
static bool enums_valid(const ProtobufCEnumDescriptor *type, struct slice content, int *fields_left)
{
    uint64_t value;
    while (content.size > 0)
        if (!take_varint(&content, &value) || value >= type->n_values || --*fields_left < 0)
            return false;
    return true;
}

static bool is_valid(const ProtobufCMessageDescriptor *type, struct slice rest, int depth_left,
                     int *fields_left)
{
    uint64_t seen = 0;
    while (rest.size > 0) {
        struct slice content;
        uint64_t tag;
        if (depth_left == 0 || --*fields_left < 0 || !take_varint(&rest, &tag) || tag >> 3 == 0 ||
            tag > UINT32_MAX || !take_content(&rest, tag & 7, &content))
            return false;
        const ProtobufCFieldDescriptor *field =
            protobuf_c_message_descriptor_get_field(type, (unsigned)(tag >> 3));
        if (field == NULL) { /* protobuf-c keeps each, at many times its size */
            *fields_left -= UNKNOWN_COST;
            continue;
        }
        /* protobuf-c would merge the two, in quadratic time.  No client sends that. */
        uint64_t bit = UINT64_C(1) << (field - type->fields);
        if ((seen & bit) != 0 && field->label != PROTOBUF_C_LABEL_REPEATED)
            return false;
        seen |= bit;
        if ((field->type == PROTOBUF_C_TYPE_MESSAGE &&
             !is_valid(field->descriptor, content, depth_left - 1, fields_left)) ||
            (field->type == PROTOBUF_C_TYPE_ENUM &&
             !enums_valid(field->descriptor, content, fields_left)) ||
            (field->type == PROTOBUF_C_TYPE_STRING && memchr(content.data, 0, content.size)))
            return false;
    }
    return true;
}

static void *arena_allocate(void *arena, size_t size)
{
    return arena_take(arena, size);
}

static void free_nothing(void *arena, void *memory)
{
    (void)arena, (void)memory;
}

void *message_unpack(struct arena *arena, const ProtobufCMessageDescriptor *type,
                     struct slice bytes, struct problem *problem)
{
    ProtobufCAllocator allocator = { arena_allocate, free_nothing, arena };
    int fields_left = MESSAGE_FIELDS_MAX;
    void *message = NULL;
    if (is_valid(type, bytes, MESSAGE_DEPTH_MAX, &fields_left))
        message = protobuf_c_message_unpack(type, &allocator, bytes.size, bytes.data);
    if (message == NULL)
        problem_set(problem, ERR_BAD_REQUEST, "",
                    "the message is invalid, nested deeper than %d, or has more than %d fields",
                    MESSAGE_DEPTH_MAX, MESSAGE_FIELDS_MAX);
    return message;
}

/* ---- ranges of keys */

/* An equivalent bound within the key size limit.  Size 0: above all keys. */
static struct slice shorten(struct arena *arena, struct slice bound)
{
    if (bound.size <= KEY_SIZE_MAX)
        return bound;
    return slice_prefix_end(slice_of(bound.data, KEY_SIZE_MAX), arena_take(arena, KEY_SIZE_MAX));
}

struct key_range key_range_of(struct arena *arena, ProtobufCBinaryData key,
                              ProtobufCBinaryData range_end)
{
    struct key_range range = { range_end.len > 0, shorten(arena, slice_of_field(key)),
                               shorten(arena, slice_of_field(range_end)) };
    if (slice_equal(slice_of_field(range_end), slice_of("", 1))) /* a NUL: to the end */
        range.upper.size = 0;
    if (key.len > KEY_SIZE_MAX && (!range.ranged || range.lower.size == 0)) {
        range.ranged = true;
        range.lower = range.upper = slice_of(key.data, KEY_SIZE_MAX);
    }
    return range;
}
