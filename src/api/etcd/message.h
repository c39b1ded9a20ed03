/* message.h - creates the messages of etcd.proto, decodes them from protobuf or JSON, and writes
 * them as JSON.
 *
 * Both decoders are safe for hostile input.  They limit the nesting and the size of a message, and
 * refuse unknown values of enums.  So a handler may use an enum as an array index. */
#ifndef API_ETCD_MESSAGE_H
#define API_ETCD_MESSAGE_H

#include <api/etcd/arena.h>
#include <api/etcd/etcd.pb-c.h>
#include <api/problem.h>
#include <base/encoding/json.h>
#include <base/slice.h>

enum { MESSAGE_DEPTH_MAX = 32, MESSAGE_FIELDS_MAX = 96 * 1024 };

/* Allocates a message in the arena, with all fields at their default values. */
void *message_new(struct arena *arena, const ProtobufCMessageDescriptor *type);
#define MESSAGE_NEW(arena, type) message_new(arena, &etcd__##type##__descriptor)
/* Appends `element` to the repeated field `field` of `message`. */
#define MESSAGE_ADD(arena, message, field, element)                                                \
    ((message)->field =                                                                            \
         arena_grow(arena, (message)->field, (message)->n_##field, sizeof *(message)->field),      \
     (message)->field[(message)->n_##field++] = (element))

/* Decodes a protobuf message into the arena.  Returns NULL, with the error in `problem`, if the
 * bytes are invalid or exceed a limit. */
void *message_unpack(struct arena *arena, const ProtobufCMessageDescriptor *type,
                     struct slice bytes, struct problem *problem);
/* Decodes the first JSON object in *text into the arena, and advances *text past the object and any
 * white space after it.  Empty text gives a message with default values.  Returns NULL, with the
 * error in `problem`, if the JSON is invalid. */
void *message_read_json(struct arena *arena, const ProtobufCMessageDescriptor *type,
                        struct slice *text, struct problem *problem);
/* Fills `problem` for a value that the field's enum lacks, and returns false. */
bool message_refuse_enum(const ProtobufCFieldDescriptor *field, struct problem *problem);
void message_write_json(struct json *out, const char *name, const ProtobufCMessage *message);
/* Writes the message's fields into a JSON object that the caller has already opened. */
void message_write_members(struct json *out, const ProtobufCMessage *message);

static inline struct slice slice_of_field(ProtobufCBinaryData field)
{
    return slice_of(field.len > 0 ? (const void *)field.data : "", field.len);
}

/* Converts a slice to a protobuf `bytes` field, without copying the bytes. */
static inline ProtobufCBinaryData field_of(struct slice bytes)
{
    return (ProtobufCBinaryData){ bytes.size, (uint8_t *)(uintptr_t)bytes.data };
}

static inline char *field_of_text(const char *text)
{
    return (char *)(uintptr_t)text;
}

/* The keys that a request selects with etcd's fields `key` and `range_end`.  Neither bound is
 * longer than KEY_SIZE_MAX. */
struct key_range {
    bool ranged; /* If false, only the single key `lower` is selected. */
    /* The range includes `lower` and excludes `upper`.  An empty `upper` means no upper bound. */
    struct slice lower, upper;
};

/* Translates a request's `key` and `range_end`.  The result points into those fields or into the
 * arena.  A single key that is too long to be stored gives an empty range. */
struct key_range key_range_of(struct arena *arena, ProtobufCBinaryData key,
                              ProtobufCBinaryData range_end);

#endif
