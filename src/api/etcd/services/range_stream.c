/* range_stream.c - RangeStream: a Range with one message for each page.  Only the last one has the
 * header, `count` and `more`, so merging all of them gives the response of a Range. */
#include "../range_read.h"
#include "../rpc_stream.h"
#include "services.h"

struct streaming {
    struct range_read range;
    bool fetching;
};

struct chunk {
    const struct range_read *range;
    const ProtobufCFieldDescriptor *field; /* that holds the response; NULL while it is measured */
    Etcd__RangeResponse response;          /* without its items */
    uint64_t size;                         /* of the response with its items */
};

/* Only as protobuf: the gateway does not have this method. */
static void encode_chunk(struct encoder *encoder, const void *arg)
{
    const struct chunk *chunk = arg;
    const ProtobufCFieldDescriptor *kvs =
        protobuf_c_message_descriptor_get_field_by_name(&etcd__range_response__descriptor, "kvs");
    struct kv_item item;
    encode_open(encoder, chunk->field, &chunk->response.base, chunk->size);
    for (struct slice items = chunk->range->items; kv_items_next(&items, &item);)
        encode_key_value(encoder, kvs, &item, !chunk->range->request->keys_only);
}

static void send_page(struct call *call)
{
    struct streaming *streaming = call->rpc->state;
    struct range_read *range = &streaming->range;
    struct chunk chunk = { .range = range, .response = ETCD__RANGE_RESPONSE__INIT };
    Etcd__Header header = rpc_header(call, range->revision);
    bool is_last = range->n_sent + range->n_items == range->n;
    streaming->fetching = false;
    if (is_last) {
        chunk.response.header = &header;
        chunk.response.count = (int64_t)range->count;
        chunk.response.more = range->more;
    }
    chunk.size = encoded_size(encode_chunk, &chunk);
    chunk.field = &etcd__range_stream_response__descriptor.fields[0];
    if (!stream_fits(call, (size_t)chunk.size)) {
        range_drop_page(call, range);
        return;
    }
    stream_write(call, nested_size(chunk.size), encode_chunk, &chunk);
    range_page_sent(call, range);
    if (is_last)
        rpc_fail(call, ETCD_OK);
    else
        stream_wake(call);
}

static void on_ready(struct call *call)
{
    struct streaming *streaming = call->rpc->state;
    struct range_read *range = &streaming->range;
    if (streaming->fetching)
        return;
    streaming->fetching = range->n_items == 0 && range->n_sent < range->n;
    if (streaming->fetching)
        range_fetch(call, range, send_page);
    else
        send_page(call);
}

static void on_measured(struct call *call)
{
    static const struct stream_events events = { .ready = on_ready };
    stream_open(call, &events);
}

static void clear_streaming(void *state)
{
    range_clear(&((struct streaming *)state)->range);
}

void etcd_range_stream(struct call *call)
{
    const Etcd__RangeRequest *request = call->rpc->request;
    if (request->key.len == 0) {
        rpc_fail(call, ETCD_EMPTY_KEY);
        return;
    }
    struct streaming *streaming = rpc_state(call, sizeof *streaming);
    call->rpc->clear_state = clear_streaming;
    streaming->range.request = request;
    streaming->range.keys = key_range_of(&call->rpc->arena, request->key, request->range_end);
    if (request->serializable)
        range_allow_stale(call);
    range_measure(call, &streaming->range, on_measured);
}
