/* encoder.h - writes a message in pieces, as protobuf or as the gateway's JSON.
 *
 * Keys and events go from the node's pages straight into the output, without a protobuf-c message
 * for each.  Both formats allow any order of fields, so the small ones come first. */
#ifndef API_ETCD_ENCODER_H
#define API_ETCD_ENCODER_H

#include <holdfast/json.h>
#include <holdfast/kv.h>

#include <src/api/etcd/etcd.pb-c.h>

struct encoder {
    struct json *json; /* NULL: protobuf */
    unsigned char *at; /* protobuf: the output; NULL: only count */
    size_t size;       /* protobuf: bytes so far */
};

/* Writes one piece.  Must have no side effects: protobuf runs it twice, first to count bytes. */
typedef void encode_fn(struct encoder *encoder, const void *arg);
size_t encoded_size(encode_fn *encode, const void *arg);

/* Sizes in protobuf, with the tag and the length.  They need no values, only `value_size`. */
uint64_t nested_size(uint64_t content_size);
size_t key_value_size(const struct kv_item *item, bool with_value);
size_t event_size(const struct kv_change *change);

/* `field` is the place in the enclosing message; its number is below 16.  NULL: there is none. */

/* Begins a message of `content_size` bytes, and writes the fields that are set in `message`. */
void encode_open(struct encoder *encoder, const ProtobufCFieldDescriptor *field,
                 const ProtobufCMessage *message, uint64_t content_size);
void encode_close(struct encoder *encoder);
/* Around the elements of a field.  These do nothing unless it is repeated. */
void encode_open_list(struct encoder *encoder, const ProtobufCFieldDescriptor *field);
void encode_close_list(struct encoder *encoder, const ProtobufCFieldDescriptor *field);

void encode_key_value(struct encoder *encoder, const ProtobufCFieldDescriptor *field,
                      const struct kv_item *item, bool with_value);
void encode_event(struct encoder *encoder, const ProtobufCFieldDescriptor *field,
                  const struct kv_change *change);

/* Borrows the item's bytes. */
Etcd__KeyValue key_value_of(const struct kv_item *item);

#endif
