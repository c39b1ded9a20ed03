/* message.c - decodes protobuf requests, and turns their `key` and `range_end` into a struct
 * key_range.
 *
 * protobuf-c is not safe for hostile input: it recurses and allocates without a limit, and accepts
 * any number for an enum.  So this file first walks over the bytes to check them, and passes only
 * valid messages to protobuf-c. */
#include <api/etcd/message.h>

#include <api/etcd/errors.h>
#include <base/err.h>
#include <base/limits.h>

#include <string.h>

enum { VARINT = 0, FIXED64 = 1, DELIMITED = 2, FIXED32 = 5 }; /* These are protobuf's wire types. */

/* protobuf-c needs much memory to store an unknown field.  So one unknown field counts as
 * UNKNOWN_COST fields toward MESSAGE_FIELDS_MAX.  A message can thus have about 32 unknown
 * fields. */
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

bool message_refuse_enum(const ProtobufCFieldDescriptor *field, struct problem *problem)
{
    const ProtobufCEnumDescriptor *type = field->descriptor;
    if (type == &etcd__range_request__order__descriptor ||
        type == &etcd__range_request__target__descriptor)
        return problem_set(problem, ERR_BAD_REQUEST, "", ETCD_PREFIX "invalid sort option");
    return problem_set(problem, ERR_BAD_REQUEST, "",
                       "\"%s\" is invalid: it must be one of the values from %s (0) to %s (%u)",
                       field->name, type->values[0].name, type->values[type->n_values - 1].name,
                       type->n_values - 1);
}

/* The state of the walk over one request. */
struct walk {
    int fields_left;
    const ProtobufCFieldDescriptor *unknown_enum; /* The field whose value has ended the walk. */
};

/* Returns true if all varints in `content` are values of the field's enum.  Every enum in
 * etcd.proto numbers its values 0, 1, 2 and so on, so one comparison is enough. */
static bool enums_valid(const ProtobufCFieldDescriptor *field, struct slice content,
                        struct walk *walk)
{
    const ProtobufCEnumDescriptor *type = field->descriptor;
    uint64_t value;
    while (content.size > 0 && walk->unknown_enum == NULL) {
        walk->fields_left -= 1;
        if (walk->fields_left < 0 || !take_varint(&content, &value))
            return false;
        if (value >= type->n_values)
            walk->unknown_enum = field;
    }
    return walk->unknown_enum == NULL;
}

/* Removes the first field from *rest, and returns its field number and its content.  Returns false
 * if the field is malformed. */
static bool take_field(struct slice *rest, unsigned *number, struct slice *content)
{
    enum { WIRE_TYPE_BITS = 3, WIRE_TYPE_MASK = (1 << WIRE_TYPE_BITS) - 1 };
    uint64_t tag;
    if (!take_varint(rest, &tag) || tag > UINT32_MAX)
        return false;
    *number = (unsigned)(tag >> WIRE_TYPE_BITS);
    return *number != 0 && take_content(rest, tag & WIRE_TYPE_MASK, content);
}

static bool is_valid(const ProtobufCMessageDescriptor *type, struct slice rest, int depth_left,
                     struct walk *walk);

static bool is_valid_content(const ProtobufCFieldDescriptor *field, struct slice content,
                             int depth_left, struct walk *walk)
{
    switch (field->type) {
    case PROTOBUF_C_TYPE_MESSAGE:
        return is_valid(field->descriptor, content, depth_left - 1, walk);
    case PROTOBUF_C_TYPE_ENUM:
        return enums_valid(field, content, walk);
    case PROTOBUF_C_TYPE_STRING:
        /* protobuf-c stores a C string, which a NUL byte would silently truncate. */
        return memchr(content.data, 0, content.size) == NULL;
    default:
        return true;
    }
}

/* Returns true if `rest` is a well-formed message of this type, within the limits on nesting and on
 * the number of fields.  Subtracts the fields that it finds from `walk`. */
static bool is_valid(const ProtobufCMessageDescriptor *type, struct slice rest, int depth_left,
                     struct walk *walk)
{
    uint64_t seen = 0;
    while (rest.size > 0) {
        struct slice content;
        unsigned number;
        walk->fields_left -= 1;
        if (depth_left == 0 || walk->fields_left < 0 || !take_field(&rest, &number, &content))
            return false;
        const ProtobufCFieldDescriptor *field =
            protobuf_c_message_descriptor_get_field(type, number);
        /* Count an unknown field as several fields, because protobuf-c stores it in many times more
         * memory than its encoding takes. */
        if (field == NULL) {
            walk->fields_left -= UNKNOWN_COST;
            continue;
        }
        /* Refuse a second occurrence of a field, unless the field is declared `repeated`.
         * protobuf-c would merge the occurrences in quadratic time, and no real client sends
         * them. */
        uint64_t bit = UINT64_C(1) << (field - type->fields);
        if ((seen & bit) != 0 && field->label != PROTOBUF_C_LABEL_REPEATED)
            return false;
        seen |= bit;
        if (!is_valid_content(field, content, depth_left, walk))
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
    struct walk walk = { .fields_left = MESSAGE_FIELDS_MAX };
    void *message = NULL;
    if (is_valid(type, bytes, MESSAGE_DEPTH_MAX, &walk))
        message = protobuf_c_message_unpack(type, &allocator, bytes.size, bytes.data);
    if (walk.unknown_enum != NULL)
        message_refuse_enum(walk.unknown_enum, problem);
    else if (message == NULL)
        problem_set(problem, ERR_BAD_REQUEST, "",
                    "the message is invalid, nested deeper than %d, or has more than %d fields",
                    MESSAGE_DEPTH_MAX, MESSAGE_FIELDS_MAX);
    return message;
}

/* ---- Key ranges */

/* Returns a range bound of at most KEY_SIZE_MAX bytes that selects the same keys as `bound`.  A
 * longer bound is truncated and then rounded up: if KEY_SIZE_MAX were 2, "abc" would become
 * "ac".  Returns an empty slice if `bound` is above every possible key, that is, if the
 * truncated bound consists only of 0xff bytes. */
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
    /* In etcd, a `range_end` of one NUL byte means that the range has no upper bound. */
    if (slice_equal(slice_of_field(range_end), slice_of("", 1)))
        range.upper.size = 0;
    bool is_key_too_long = key.len > KEY_SIZE_MAX;
    /* shorten() returns an empty slice for a bound that is above every possible key. */
    bool begins_above_all_keys = is_key_too_long && range.lower.size == 0;
    bool is_impossible_single_key = is_key_too_long && !range.ranged;
    if (begins_above_all_keys || is_impossible_single_key) {
        /* No stored key can match.  Equal bounds make the range empty. */
        range.ranged = true;
        range.lower = range.upper = slice_of(key.data, KEY_SIZE_MAX);
    }
    return range;
}
