/* encoder.h - writes a response message in pieces, as protobuf or as the JSON of etcd's HTTP
 * gateway.
 *
 * A large response never exists in memory as a whole.  Each page of keys or events that the node
 * has read is encoded straight into the output.  For example, a RangeResponse is written like this,
 * possibly with a pause between two keys:
 *
 *     encode_open         the header, `count` and `more`
 *     encode_open_list    begins the repeated field `kvs`
 *     encode_key_value    once for each key
 *     encode_close_list
 *     encode_close
 *
 * Both formats allow fields in any order, so all small fields can precede the list. */
#ifndef API_ETCD_ENCODER_H
#define API_ETCD_ENCODER_H

#include <api/etcd/etcd.pb-c.h>
#include <base/encoding/json.h>
#include <base/slice.h>
#include <wire/kv.h>

struct encoder {
    struct json *json; /* The buffer for JSON output, or NULL to write protobuf. */
    /* The start of the buffer for protobuf output.  If it is NULL, the encoder only counts
     * bytes. */
    unsigned char *at;
    size_t size; /* The number of protobuf bytes written or counted so far. */
};

/* A callback that writes one piece of a response to `encoder`.  It must have no side effects,
 * because for protobuf it runs twice: first to count the bytes, and then to write them. */
typedef void encode_fn(struct encoder *encoder, const void *arg);
/* Returns the number of protobuf bytes that `encode` would write. */
size_t encoded_size(encode_fn *encode, const void *arg);

/* These three functions return the protobuf size of a nested message, including its tag and its
 * length.  key_value_size and event_size take the size of a value from the item's `value_size`, so
 * the value itself need not be loaded. */
uint64_t nested_size(uint64_t content_size);
size_t key_value_size(const struct kv_item *item, bool with_value);
size_t event_size(const struct kv_change *change);

/* The *head* of a WatchResponse with events consists of the fields `header`, `watch_id` and
 * `fragment`.  These two functions measure and write only those fields, and only as protobuf. */
size_t watch_head_size(const Etcd__WatchResponse *head);
void encode_watch_head(struct encoder *encoder, const Etcd__WatchResponse *head);

/* The functions below write one message inside another.  `field` says where in the outer message it
 * goes.  `field->id` must be below 16, so that the protobuf tag fits into one byte. */

/* Begins a message, and writes the fields that are set in `message`.  `content_size` is the
 * protobuf size of the whole message, including the fields that the caller adds before
 * encode_close.  For the outermost message, pass NULL as `field`; `content_size` is then
 * ignored. */
void encode_open(struct encoder *encoder, const ProtobufCFieldDescriptor *field,
                 const ProtobufCMessage *message, uint64_t content_size);
void encode_close(struct encoder *encoder);
/* Call these two functions before and after the elements of `field`.  They write the brackets of a
 * JSON array, and do nothing for protobuf or for a field that is not repeated. */
void encode_open_list(struct encoder *encoder, const ProtobufCFieldDescriptor *field);
void encode_close_list(struct encoder *encoder, const ProtobufCFieldDescriptor *field);

void encode_key_value(struct encoder *encoder, const ProtobufCFieldDescriptor *field,
                      const struct kv_item *item, bool with_value);
void encode_event(struct encoder *encoder, const ProtobufCFieldDescriptor *field,
                  const struct kv_change *change);
/* Appends already encoded elements to a repeated field.  `encoded` must be in this encoder's
 * format, protobuf or JSON. */
void encode_elements(struct encoder *encoder, struct slice encoded);

/* Returns `item` as etcd's KeyValue message.  The key and the value are not copied. */
Etcd__KeyValue key_value_of(const struct kv_item *item);

#endif
