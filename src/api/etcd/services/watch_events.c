/* watch_events.c - a batch of events is one message that is sent page by page, or, for a client
 * that accepts fragments, several messages. */
#include "watch_events.h"

enum { FRAGMENT_BYTES = 1024 * 1024 };

/* Consecutive events of one page and one message. */
struct piece {
    const struct event_format *format;
    const struct kv_page *changes;
    size_t from; /* in `changes` */
    uint64_t n, bytes;
    const Etcd__WatchResponse *head; /* NULL: the message has begun */
    bool ends_message;
};

static bool next_event(const struct event_format *format, const struct kv_page *changes, size_t *at,
                       struct kv_change *out)
{
    while (kv_page_next_change(changes, at, out))
        if (!(out->deleted ? format->no_deletes : format->no_puts))
            return true;
    return false;
}

uint64_t events_first_revision(const struct event_format *format, const struct kv_page *changes)
{
    struct kv_change change;
    return next_event(format, changes, &(size_t){ 0 }, &change) ? change.item.revision : UINT64_MAX;
}

/* Extends a piece over the events before revision `end`.  Returns where it ends in the page. */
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

void events_measure(const struct event_format *format, const struct kv_page *changes,
                    struct event_batch *batch)
{
    struct piece all = { .format = format, .changes = changes };
    measure_piece(&all, batch->end, UINT64_MAX);
    batch->n += all.n;
    batch->bytes += all.bytes;
}

static void encode_piece(struct encoder *encoder, const void *arg)
{
    const struct piece *piece = arg;
    const ProtobufCFieldDescriptor *events = protobuf_c_message_descriptor_get_field_by_name(
        &etcd__watch_response__descriptor, "events");
    struct kv_change change;
    size_t at = piece->from;
    if (piece->head != NULL) {
        stream_encode_open(encoder, &piece->head->base);
        encode_open_list(encoder, events);
    }
    for (uint64_t n = piece->n; n-- > 0 && next_event(piece->format, piece->changes, &at, &change);)
        encode_event(encoder, events, &change);
    if (piece->ends_message) {
        encode_close_list(encoder, events);
        stream_encode_close(encoder);
    }
}

static void send_piece(struct call *stream, struct piece piece, struct event_batch *batch)
{
    Etcd__Header header = rpc_header(stream, batch->end - 1);
    Etcd__WatchResponse head = ETCD__WATCH_RESPONSE__INIT;
    bool is_last = piece.n == batch->n;
    if (batch->message_size == 0) {
        head.header = &header;
        head.watch_id = piece.format->watch_id;
        head.fragment = piece.format->fragments && !is_last;
        piece.head = &head;
        batch->message_size = protobuf_c_message_get_packed_size(&head.base) +
                              (piece.format->fragments ? piece.bytes : batch->bytes);
    }
    piece.ends_message = piece.format->fragments || is_last;
    stream_write(stream, batch->message_size, encode_piece, &piece);
    batch->n -= piece.n;
    batch->bytes -= piece.bytes;
    if (piece.ends_message)
        batch->message_size = 0;
}

void events_send(struct call *stream, const struct event_format *format,
                 const struct kv_page *changes, struct event_batch *batch)
{
    for (size_t at = 0; batch->n > 0;) {
        struct piece piece = { .format = format, .changes = changes, .from = at };
        at = measure_piece(&piece, batch->end, format->fragments ? FRAGMENT_BYTES : UINT64_MAX);
        if (piece.n == 0)
            return;
        /* A sweep since measuring may have removed the previous versions. */
        if (piece.n > batch->n || piece.bytes > batch->bytes ||
            (piece.n == batch->n && piece.bytes != batch->bytes)) {
            rpc_fail(stream, ETCD_VIEW_CHANGED);
            return;
        }
        send_piece(stream, piece, batch);
    }
}
