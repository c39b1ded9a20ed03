/* watch_events.c - cuts the events of a WatchResponse into pieces, and encodes each piece. */
#include <api/etcd/watch_events.h>

#include <api/etcd/encoder.h>
#include <api/etcd/errors.h>
#include <api/etcd/etcd.pb-c.h>
#include <api/etcd/rpc.h>
#include <api/etcd/rpc_stream.h>
#include <base/blob.h>
#include <base/encoding/json.h>
#include <base/slice.h>
#include <wire/kv.h>

enum { FRAGMENT_BYTES = 1024 * 1024 };

/* The consecutive events that one stream_write sends.  They all come from the result of one read
 * (`changes`), and go into the same WatchResponse. */
struct piece {
    struct call *stream;
    const struct event_format *format;
    struct change_page *changes;
    size_t from; /* The byte offset in `changes` at which the events begin. */
    uint64_t n, bytes;
    struct slice events; /* The encoded events.  They are set only while the piece is written. */
    /* If these events begin a new message, this holds the message's fields other than the events.
     * Otherwise it is NULL. */
    const Etcd__WatchResponse *head;
    bool ends_message;
};

static bool next_event(const struct event_format *format, struct change_page *changes, size_t *at,
                       struct kv_change *out)
{
    while (encoded_items_next_change(change_page_changes(changes), at, out))
        if (!(out->deleted ? format->no_deletes : format->no_puts))
            return true;
    return false;
}

uint64_t watch_events_first_revision(const struct event_format *format, struct change_page *changes)
{
    struct kv_change change;
    return next_event(format, changes, &(size_t){ 0 }, &change) ? change.item.revision : UINT64_MAX;
}

/* Counts the watch events that fit into `piece`, the data for one stream_write.  Adds their number
 * to `piece->n`, and their size to `piece->bytes`.
 *
 * Starts at byte offset `piece->from` in `piece->changes`, and returns the offset at which it
 * stopped.  Stops at the first event whose revision is at least `end`, or that would make the piece
 * larger than `bytes_max`.  The piece's first event is exempt from `bytes_max`. */
static size_t measure_piece(struct piece *piece, uint64_t end, uint64_t bytes_max)
{
    struct kv_change change;
    size_t to = piece->from;
    for (size_t at = to; next_event(piece->format, piece->changes, &at, &change); to = at) {
        size_t size = event_size(&change);
        if (change.item.revision >= end || (piece->n > 0 && piece->bytes + size > bytes_max))
            break;
        piece->n++;
        piece->bytes += size;
    }
    return to;
}

void watch_events_measure(const struct event_format *format, struct change_page *changes,
                          struct event_batch *batch)
{
    struct piece all = { .format = format, .changes = changes };
    measure_piece(&all, batch->end, UINT64_MAX);
    batch->n += all.n;
    batch->bytes += all.bytes;
}

static const ProtobufCFieldDescriptor *events_field(void)
{
    enum { EVENTS_FIELD_NUMBER = 11 }; /* The number of WatchResponse.events in etcd.proto. */
    return protobuf_c_message_descriptor_get_field(&etcd__watch_response__descriptor,
                                                   EVENTS_FIELD_NUMBER);
}

static void write_events(struct encoder *encoder, const struct piece *piece)
{
    const ProtobufCFieldDescriptor *field = events_field();
    struct kv_change change;
    size_t at = piece->from;
    piece->stream->worker->watch_encodings++;
    for (uint64_t i = 0; i < piece->n; i++)
        if (next_event(piece->format, piece->changes, &at, &change))
            encode_event(encoder, field, &change);
}

static struct blob *events_as_protobuf(void *arg)
{
    const struct piece *piece = arg;
    struct blob *bytes = blob_new(piece->bytes);
    write_events(&(struct encoder){ .at = bytes->data }, piece);
    return bytes;
}

static struct blob *events_as_json(void *piece)
{
    struct json out;
    json_init(&out);
    write_events(&(struct encoder){ .json = &out }, piece);
    struct blob *text = blob_copy(json_slice(&out));
    json_fini(&out);
    return text;
}

/* Returns a new reference to the events of `piece`, encoded as protobuf or JSON.  The result is
 * cached in `piece->changes`, so watchers that send the same events encode them only once. */
static struct blob *encoded_events(struct piece *piece)
{
    const struct change_format format = {
        .encode = piece->stream->rpc->grpc != NULL ? events_as_protobuf : events_as_json,
        .settings = { piece->format->no_puts, piece->format->no_deletes, piece->from, piece->n },
    };
    return change_page_encode(piece->changes, &format, piece);
}

static void encode_piece(struct encoder *encoder, const void *arg)
{
    const struct piece *piece = arg;
    if (encoder->json == NULL) {
        if (piece->head != NULL)
            encode_watch_head(encoder, piece->head);
        encode_elements(encoder, piece->events);
        return;
    }
    if (piece->head != NULL) {
        stream_encode_open(encoder, &piece->head->base);
        encode_open_list(encoder, events_field());
    }
    encode_elements(encoder, piece->events);
    if (piece->ends_message) {
        encode_close_list(encoder, events_field());
        stream_encode_close(encoder);
    }
}

static void send_piece(struct call *stream, struct piece piece, struct event_batch *batch)
{
    Etcd__Header header = rpc_header_in_term(stream, batch->end - 1, batch->term);
    Etcd__WatchResponse head = ETCD__WATCH_RESPONSE__INIT;
    bool is_last = piece.n == batch->n;
    if (batch->message_size == 0) {
        head.header = &header;
        head.watch_id = piece.format->watch_id;
        head.fragment = piece.format->fragments && !is_last;
        piece.head = &head;
        batch->message_size =
            watch_head_size(&head) + (piece.format->fragments ? piece.bytes : batch->bytes);
    }
    piece.ends_message = piece.format->fragments || is_last;
    struct blob *events = encoded_events(&piece);
    piece.events = blob_slice(events);
    stream_write(stream, batch->message_size, encode_piece, &piece);
    blob_unref(events);
    batch->n -= piece.n;
    batch->bytes -= piece.bytes;
    if (piece.ends_message)
        batch->message_size = 0;
}

void watch_events_send(struct call *stream, const struct event_format *format,
                       struct change_page *changes, struct event_batch *batch)
{
    for (size_t at = 0; batch->n > 0;) {
        struct piece piece = { .stream = stream, .format = format, .changes = changes, .from = at };
        at = measure_piece(&piece, batch->end, format->fragments ? FRAGMENT_BYTES : UINT64_MAX);
        if (piece.n == 0)
            return;
        /* The response begins with its total size, of which `batch->bytes` is still unsent.  Fail
         * if the events no longer match that size.  This happens if a compaction has removed their
         * previous values (etcd's prev_kv) since the size was computed. */
        bool exceeds_announced_size = piece.n > batch->n || piece.bytes > batch->bytes;
        bool ends_at_wrong_size = piece.n == batch->n && piece.bytes != batch->bytes;
        if (exceeds_announced_size || ends_at_wrong_size) {
            rpc_fail(stream, ETCD_VIEW_CHANGED);
            return;
        }
        send_piece(stream, piece, batch);
    }
}
