/* encoder.c - writes responses piece by piece, as protobuf or as JSON.
 *
 * For speed, this file encodes the protobuf of two things by hand:
 *   - KeyValue and Event messages, which make up most of the bytes that a node sends;
 *   - a WatchResponse's `header`, `watch_id` and `fragment`, which are encoded for every watcher.
 * protobuf-c encodes all other messages, and message_json.c writes the JSON.
 *
 * In protobuf, a field is a tag (its number and wire type) followed by a varint, which is either
 * the value or the length of the bytes that follow.  Fields that are zero or empty are left out.
 * All field numbers here are below 16, so a tag is one byte. */
#include <api/etcd/encoder.h>

#include <api/etcd/etcd.pb-c.h>
#include <api/etcd/message.h>

enum { TAG_SIZE = 1 };
enum { VARINT = 0, DELIMITED = 2 }; /* These are protobuf's wire types. */

/* The field numbers of KeyValue, Event, Header and WatchResponse, which must match etcd.proto. */
enum { FIELD_KEY = 1, FIELD_CREATE, FIELD_MOD, FIELD_VERSION, FIELD_VALUE, FIELD_LEASE };
enum { EVENT_TYPE = 1, EVENT_KV, EVENT_PREV_KV };
enum { HEADER_CLUSTER = 1, HEADER_MEMBER, HEADER_REVISION, HEADER_TERM };
enum { WATCH_HEADER = 1, WATCH_ID, WATCH_FRAGMENT = 7 };

/* ---- Sizes in protobuf */

static size_t varint_size(uint64_t number)
{
    /* A varint stores seven bits in each byte.  Zero takes one byte, like the number 1. */
    size_t bits = (size_t)(64 - __builtin_clzll(number | 1));
    return (bits + 6) / 7;
}

static size_t number_field_size(uint64_t number)
{
    return number == 0 ? 0 : TAG_SIZE + varint_size(number);
}

uint64_t nested_size(uint64_t content_size)
{
    return TAG_SIZE + varint_size(content_size) + content_size;
}

static size_t key_value_content_size(const struct kv_item *item, bool with_value)
{
    size_t value_size = with_value ? item->value_size : 0;
    return number_field_size(item->key.size) + item->key.size +
           number_field_size(item->create_revision) + number_field_size(item->revision) +
           number_field_size(item->version) + number_field_size(value_size) + value_size +
           number_field_size(item->lease);
}

size_t key_value_size(const struct kv_item *item, bool with_value)
{
    return (size_t)nested_size(key_value_content_size(item, with_value));
}

static size_t event_content_size(const struct kv_change *change)
{
    return number_field_size(change->deleted) + key_value_size(&change->item, true) +
           (change->has_previous ? key_value_size(&change->previous, true) : 0);
}

size_t event_size(const struct kv_change *change)
{
    return (size_t)nested_size(event_content_size(change));
}

static size_t header_content_size(const Etcd__Header *header)
{
    return number_field_size(header->cluster_id) + number_field_size(header->member_id) +
           number_field_size((uint64_t)header->revision) + number_field_size(header->raft_term);
}

size_t watch_head_size(const Etcd__WatchResponse *head)
{
    return (size_t)nested_size(header_content_size(head->header)) +
           number_field_size((uint64_t)head->watch_id) + number_field_size(head->fragment != 0);
}

size_t encoded_size(encode_fn *encode, const void *arg)
{
    struct encoder counter = { 0 };
    encode(&counter, arg);
    return counter.size;
}

/* ---- Writing protobuf.  `at` is the output position, and the functions return the new one. */

static unsigned char *put_tagged(unsigned char *at, unsigned field, unsigned type, uint64_t number)
{
    *at++ = (unsigned char)(field << 3 | type);
    for (; number >= 0x80; number >>= 7)
        *at++ = (unsigned char)(number | 0x80);
    *at++ = (unsigned char)number;
    return at;
}

static unsigned char *put_number(unsigned char *at, unsigned field, uint64_t number)
{
    return number == 0 ? at : put_tagged(at, field, VARINT, number);
}

static unsigned char *put_bytes(unsigned char *at, unsigned field, struct slice bytes)
{
    return bytes.size == 0 ? at : slice_copy(put_tagged(at, field, DELIMITED, bytes.size), bytes);
}

static unsigned char *put_key_value(unsigned char *at, unsigned field, const struct kv_item *item,
                                    bool with_value)
{
    at = put_tagged(at, field, DELIMITED, key_value_content_size(item, with_value));
    at = put_bytes(at, FIELD_KEY, item->key);
    at = put_number(at, FIELD_CREATE, item->create_revision);
    at = put_number(at, FIELD_MOD, item->revision);
    at = put_number(at, FIELD_VERSION, item->version);
    if (with_value)
        at = put_bytes(at, FIELD_VALUE, item->value);
    return put_number(at, FIELD_LEASE, item->lease);
}

static void put_event(unsigned char *at, unsigned field, const struct kv_change *change)
{
    at = put_tagged(at, field, DELIMITED, event_content_size(change));
    at = put_number(at, EVENT_TYPE, change->deleted);
    at = put_key_value(at, EVENT_KV, &change->item, true);
    if (change->has_previous)
        put_key_value(at, EVENT_PREV_KV, &change->previous, true);
}

void encode_watch_head(struct encoder *encoder, const Etcd__WatchResponse *head)
{
    const Etcd__Header *header = head->header;
    if (encoder->at != NULL) {
        unsigned char *at = encoder->at + encoder->size;
        at = put_tagged(at, WATCH_HEADER, DELIMITED, header_content_size(header));
        at = put_number(at, HEADER_CLUSTER, header->cluster_id);
        at = put_number(at, HEADER_MEMBER, header->member_id);
        at = put_number(at, HEADER_REVISION, (uint64_t)header->revision);
        at = put_number(at, HEADER_TERM, header->raft_term);
        at = put_number(at, WATCH_ID, (uint64_t)head->watch_id);
        put_number(at, WATCH_FRAGMENT, head->fragment != 0);
    }
    encoder->size += watch_head_size(head);
}

/* ---- Writing either protobuf or JSON */

static bool is_list(const ProtobufCFieldDescriptor *field)
{
    return field != NULL && field->label == PROTOBUF_C_LABEL_REPEATED;
}

static const char *json_name(const ProtobufCFieldDescriptor *field)
{
    return field == NULL || is_list(field) ? NULL : field->name;
}

void encode_open(struct encoder *encoder, const ProtobufCFieldDescriptor *field,
                 const ProtobufCMessage *message, uint64_t content_size)
{
    if (encoder->json != NULL) {
        json_open(encoder->json, json_name(field), '{');
        message_write_members(encoder->json, message);
        return;
    }
    if (field != NULL) {
        if (encoder->at != NULL)
            put_tagged(encoder->at + encoder->size, field->id, DELIMITED, content_size);
        encoder->size += TAG_SIZE + varint_size(content_size);
    }
    if (encoder->at != NULL)
        encoder->size += protobuf_c_message_pack(message, encoder->at + encoder->size);
    else
        encoder->size += protobuf_c_message_get_packed_size(message);
}

void encode_close(struct encoder *encoder)
{
    if (encoder->json != NULL)
        json_close(encoder->json, '}');
}

void encode_open_list(struct encoder *encoder, const ProtobufCFieldDescriptor *field)
{
    if (encoder->json != NULL && is_list(field))
        json_open(encoder->json, field->name, '[');
}

void encode_close_list(struct encoder *encoder, const ProtobufCFieldDescriptor *field)
{
    if (encoder->json != NULL && is_list(field))
        json_close(encoder->json, ']');
}

Etcd__KeyValue key_value_of(const struct kv_item *item)
{
    Etcd__KeyValue kv = ETCD__KEY_VALUE__INIT;
    kv.key = field_of(item->key);
    kv.value = field_of(item->value);
    kv.create_revision = (int64_t)item->create_revision;
    kv.mod_revision = (int64_t)item->revision;
    kv.version = (int64_t)item->version;
    kv.lease = (int64_t)item->lease;
    return kv;
}

void encode_key_value(struct encoder *encoder, const ProtobufCFieldDescriptor *field,
                      const struct kv_item *item, bool with_value)
{
    if (encoder->json != NULL) {
        Etcd__KeyValue kv = key_value_of(item);
        if (!with_value)
            kv.value.len = 0;
        message_write_json(encoder->json, json_name(field), &kv.base);
        return;
    }
    if (encoder->at != NULL)
        put_key_value(encoder->at + encoder->size, field->id, item, with_value);
    encoder->size += key_value_size(item, with_value);
}

static void write_event_json(struct json *out, const char *name, const struct kv_change *change)
{
    Etcd__Event event = ETCD__EVENT__INIT;
    Etcd__KeyValue kv = key_value_of(&change->item), previous;
    event.type = change->deleted ? ETCD__EVENT__TYPE__DELETE : ETCD__EVENT__TYPE__PUT;
    event.kv = &kv;
    if (change->has_previous) {
        previous = key_value_of(&change->previous);
        event.prev_kv = &previous;
    }
    message_write_json(out, name, &event.base);
}

void encode_event(struct encoder *encoder, const ProtobufCFieldDescriptor *field,
                  const struct kv_change *change)
{
    if (encoder->json != NULL) {
        write_event_json(encoder->json, json_name(field), change);
        return;
    }
    if (encoder->at != NULL)
        put_event(encoder->at + encoder->size, field->id, change);
    encoder->size += event_size(change);
}

void encode_elements(struct encoder *encoder, struct slice encoded)
{
    if (encoder->json != NULL) {
        json_digits(encoder->json, NULL, encoded);
        return;
    }
    if (encoder->at != NULL)
        slice_copy(encoder->at + encoder->size, encoded);
    encoder->size += encoded.size;
}
