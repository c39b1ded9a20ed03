/* message.h - the messages of etcd.proto, from and to protobuf and JSON.
 *
 * Both decoders take hostile input.  What they return is within the limits below, and its enums
 * have known values. */
#ifndef API_ETCD_MESSAGE_H
#define API_ETCD_MESSAGE_H

#include "../problem.h"
#include "arena.h"

#include <holdfast/blob.h>
#include <holdfast/json.h>

#include <src/api/etcd/etcd.pb-c.h>

enum { MESSAGE_DEPTH_MAX = 32, MESSAGE_FIELDS_MAX = 96 * 1024 };

/* With all fields at their defaults. */
void *message_new(struct arena *arena, const ProtobufCMessageDescriptor *type);
#define MESSAGE_NEW(arena, type) message_new(arena, &etcd__##type##__descriptor)
/* Appends to a repeated field. */
#define MESSAGE_ADD(arena, message, field, element)                                                \
    ((message)->field =                                                                            \
         arena_grow(arena, (message)->field, (message)->n_##field, sizeof *(message)->field),      \
     (message)->field[(message)->n_##field++] = (element))

/* NULL: `problem` says why. */
void *message_unpack(struct arena *arena, const ProtobufCMessageDescriptor *type,
                     struct slice bytes, struct problem *problem);
/* The same for the first object of *text, which is taken off along with white space after it.  No
 * text at all is an empty message. */
void *message_read_json(struct arena *arena, const ProtobufCMessageDescriptor *type,
                        struct slice *text, struct problem *problem);
void message_write_json(struct json *out, const char *name, const ProtobufCMessage *message);
void message_write_members(struct json *out, const ProtobufCMessage *message); /* without braces */

static inline struct slice slice_of_field(ProtobufCBinaryData field)
{
    return slice_of(field.len > 0 ? (const void *)field.data : "", field.len);
}

/* Borrows the bytes. */
static inline ProtobufCBinaryData field_of(struct slice bytes)
{
    return (ProtobufCBinaryData){ bytes.size, (uint8_t *)(uintptr_t)bytes.data };
}

static inline char *field_of_text(const char *text)
{
    return (char *)(uintptr_t)text;
}

/* etcd's `key` and `range_end`, as bounds that fit our limit on the size of keys. */
struct key_range {
    bool ranged;               /* else it is the one key `lower` */
    struct slice lower, upper; /* `upper` is excluded; size 0: no bound */
};

/* Borrows from the fields and the arena.  A key that is too long to exist gives an empty range. */
struct key_range key_range_of(struct arena *arena, ProtobufCBinaryData key,
                              ProtobufCBinaryData range_end);

#endif
