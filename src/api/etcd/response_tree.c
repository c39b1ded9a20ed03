/* response_tree.c - sends an etcd API response, which is a tree of nested protobuf messages.
 *
 * The parts are linked in the order in which they are encoded, so a parent precedes its children.
 *
 * The keys of a large range are fetched from the node one page at a time.  A *piece* is as much of
 * the encoded response as can be sent before the next page must be fetched. */
#include <api/etcd/response_tree.h>

#include <api/etcd/arena.h>
#include <api/etcd/encoder.h>
#include <api/etcd/errors.h>
#include <api/etcd/etcd.pb-c.h>
#include <api/etcd/rpc.h>
#include <api/etcd/rpc_stream.h>
#include <api/security/audit_line.h>
#include <base/err.h>
#include <base/slice.h>
#include <http/grpc.h>
#include <node/op.h>
#include <wire/kv.h>

struct response_part {
    /* `parent` is the enclosing message.  `next` is the next message in encoding order. */
    struct response_part *parent, *next;
    const ProtobufCFieldDescriptor *field; /* The field of the parent that holds this message. */
    ProtobufCMessage *message;
    /* The message's size in protobuf, including the keys from `range` and all child messages. */
    uint64_t size;
    /* The keys that are sent in the message's field `items_field`, or NULL if the message contains
     * no range of keys. */
    struct range_read *range;
    const ProtobufCFieldDescriptor *items_field;
};

struct response {
    struct response_part root, *newest;
    Etcd__Header header;
    uint64_t revision;
    /* The response is traversed twice.  In the first pass, which computes the sizes, this is the
     * part being measured.  In the second pass, it is the first part that has not been sent
     * completely. */
    struct response_part *current;
    /* True if the beginning of `current` has already been sent, in an earlier piece of the
     * response. */
    bool is_open;
    /* After a range is measured, its first page of keys may stay in memory, so that it need not be
     * read again for sending.  This is the total size of those pages. */
    size_t kept_bytes;
};

/* ---- Building the tree */

static void clear_response(void *state)
{
    struct response *response = state;
    for (struct response_part *part = &response->root; part != NULL; part = part->next)
        if (part->range != NULL)
            range_clear(part->range);
}

static const ProtobufCFieldDescriptor *field_named(const struct response_part *part,
                                                   const char *name)
{
    return protobuf_c_message_descriptor_get_field_by_name(part->message->descriptor, name);
}

struct response_part *response_begin(struct call *call, void *message, uint64_t revision)
{
    struct response *response = rpc_state(call, sizeof *response);
    call->rpc->clear_state = clear_response;
    response->root.message = message;
    response->revision = revision;
    response->current = &response->root;
    response->newest = &response->root;
    return &response->root;
}

struct response_part *response_add(struct call *call, struct response_part *parent,
                                   const char *field, void *message)
{
    struct response *response = call->rpc->state;
    struct response_part *part = arena_take(&call->rpc->arena, sizeof *part);
    *part = (struct response_part){ .parent = parent,
                                    .field = field_named(parent, field),
                                    .message = message };
    response->newest->next = part;
    response->newest = part;
    return part;
}

struct range_read *response_add_range(struct call *call, struct response_part *part,
                                      const char *field)
{
    part->items_field = field_named(part, field);
    part->range = arena_take(&call->rpc->arena, sizeof *part->range);
    *part->range = (struct range_read){ 0 };
    return part->range;
}

/* ---- Encoding a piece */

/* Returns true if this part of the response needs no more reads from the store: each item has been
 * sent already, or is among the `n_items` items that are in memory. */
static bool is_in_memory(const struct response_part *part)
{
    return part->range == NULL || part->range->n_sent + part->range->n_items == part->range->n;
}

static void encode_items(struct encoder *encoder, const struct response_part *part)
{
    const struct range_read *range = part->range;
    struct kv_item item;
    if (range == NULL || range->n_items == 0)
        return;
    if (range->n_sent == 0)
        encode_open_list(encoder, part->items_field);
    for (struct slice items = range->items; kv_items_next(&items, &item);)
        encode_key_value(encoder, part->items_field, &item, !range->request->keys_only);
    if (is_in_memory(part))
        encode_close_list(encoder, part->items_field);
}

static void open_part(struct encoder *encoder, const struct response_part *part)
{
    bool is_first_child = part->parent != NULL && part->parent->next == part;
    if (is_first_child)
        encode_open_list(encoder, part->field);
    encode_open(encoder, part->field, part->message, part->size);
}

/* Ends the encoding of the message `part`, and of each enclosing message that has no more children
 * to encode.  Does nothing if the next message to encode is a child of `part`. */
static void close_parts(struct encoder *encoder, const struct response_part *part)
{
    const struct response_part *stays_open = part->next != NULL ? part->next->parent : NULL;
    for (; part != stays_open; part = part->parent) {
        encode_close(encoder);
        if (part->parent != stays_open)
            encode_close_list(encoder, part->field);
    }
}

static void encode_piece(struct encoder *encoder, const void *arg)
{
    const struct response *response = arg;
    for (const struct response_part *part = response->current; part != NULL; part = part->next) {
        if (part != response->current || !response->is_open)
            open_part(encoder, part);
        encode_items(encoder, part);
        if (!is_in_memory(part))
            return;
        close_parts(encoder, part);
    }
}

/* Call after each stream_write of the response.  That write has sent the parts from
 * response->current on, stopping at the first key that was not in memory.  Frees the keys that were
 * sent, and advances response->current to the first part that is unfinished. */
static void piece_sent(struct call *call)
{
    struct response *response = call->rpc->state;
    response->is_open = true;
    while (response->current != NULL) {
        struct response_part *part = response->current;
        bool ends = is_in_memory(part);
        if (part->range != NULL)
            range_page_sent(call, part->range);
        if (!ends)
            return;
        response->current = part->next;
    }
}

/* ---- Sending a large response as the client reads it */

static void send_piece(struct call *call)
{
    struct response *response = call->rpc->state;
    /* If there is no memory for the output, the stream must wait.  Free the keys that were fetched
     * for the response, so that they hold no memory during the wait.  They are fetched again
     * later. */
    if (!stream_fits(call, encoded_size(encode_piece, response))) {
        for (struct response_part *part = response->current; part != NULL; part = part->next)
            if (part->range != NULL)
                range_drop_page(call, part->range);
        return;
    }
    stream_write(call, response->root.size, encode_piece, response);
    piece_sent(call);
    if (response->current == NULL)
        stream_finish(call);
    else
        stream_wake(call);
}

static void on_ready(struct call *call)
{
    struct response *response = call->rpc->state;
    struct range_read *range = response->current->range;
    if (range != NULL)
        range_fetch(call, range, send_piece);
    else
        send_piece(call);
}

/* ---- Measuring */

/* Computes the protobuf sizes of `part` and of all its descendants.  Returns the part that follows
 * the last descendant, or NULL at the end of the response. */
static struct response_part *compute_sizes(struct response_part *part)
{
    struct response_part *next = part->next;
    if (part->range != NULL && part->message->descriptor == &etcd__range_response__descriptor) {
        Etcd__RangeResponse *message = (Etcd__RangeResponse *)part->message;
        message->count = (int64_t)part->range->count;
        message->more = part->range->more;
    }
    part->size = protobuf_c_message_get_packed_size(part->message) +
                 (part->range != NULL ? part->range->bytes : 0);
    while (next != NULL && next->parent == part) {
        struct response_part *child = next;
        next = compute_sizes(child);
        part->size += nested_size(child->size);
    }
    return next;
}

static void begin_sending(struct call *call)
{
    static const struct stream_events events = { .ready = on_ready, .is_unary = true };
    struct response *response = call->rpc->state;
    struct response_part *root = &response->root;
    bool is_whole = true;
    response->current = root;
    if (response->revision == 0 && root->range != NULL)
        response->revision = root->range->revision;
    response->header = rpc_header(call, response->revision);
    *rpc_header_slot(root->message) = &response->header;
    compute_sizes(root);
    for (const struct response_part *part = root; part != NULL; part = part->next)
        is_whole = is_whole && is_in_memory(part);
    if (call->rpc->grpc != NULL && root->size > GRPC_MESSAGE_MAX) {
        rpc_fail(call, (struct rpc_error){ GRPC_RESOURCE_EXHAUSTED,
                                           "the response would exceed gRPC's limit of 2 GiB: read "
                                           "the range in pages, with a limit" });
    } else if (!is_whole || !rpc_reply_encoded(call, (size_t)root->size, encode_piece, response)) {
        call->streamed_size = root->size;
        stream_open(call, &events);
    }
}

/* Advances response->current to the next part of the response that has a key range whose size is
 * not measured yet.  Returns false if there is no such part. */
static bool find_unmeasured(struct response *response)
{
    while (response->current != NULL &&
           (response->current->range == NULL || response->current->range->measured))
        response->current = response->current->next;
    return response->current != NULL;
}

static void measure_current(struct call *call);

static void on_measured(struct call *call)
{
    struct response *response = call->rpc->state;
    struct range_read *range = response->current->range;
    bool has_more = find_unmeasured(response);
    /* range_measure has computed this range's encoded size, and has left the first page of keys in
     * memory.  Keeping the page saves a second read, but a transaction may have thousands of
     * ranges.  So drop the page in either of two cases:
     *   - The earlier ranges already keep more than RANGE_PAGE_BYTES in memory.
     *   - The client is over its memory limit, and further ranges will need memory too. */
    if (response->kept_bytes > RANGE_PAGE_BYTES || (has_more && range->is_over_memory_limit))
        range_drop_page(call, range);
    response->kept_bytes += range->reserved_bytes;
    if (has_more)
        rpc_defer(call, measure_current);
    else
        begin_sending(call);
}

static void measure_current(struct call *call)
{
    struct response *response = call->rpc->state;
    range_measure(call, response->current->range, on_measured);
}

/* Logs the completed write in the audit log, and copies the keys and values that the response needs
 * out of the write's result.  Call this before reusing call->op, because reusing it frees that
 * result.  Returns false if the copies exceed the client's memory limit. */
static bool save_write_result(struct call *call)
{
    struct response *response = call->rpc->state;
    size_t bytes = 0;
    audit_response(call, 200);
    call->is_audited = true;
    call->parameters.min_revision = response->revision;
    for (struct response_part *part = &response->root; part != NULL; part = part->next) {
        if (part->range == NULL || part->range->items.size == 0)
            continue;
        part->range->items.data = arena_copy(&call->rpc->arena, part->range->items);
        bytes += part->range->items.size;
    }
    return bytes <= RPC_ARENA_SMALL || rpc_reserve(call, bytes);
}

void response_send(struct call *call)
{
    if (!find_unmeasured(call->rpc->state))
        begin_sending(call);
    else if (op_write_result(&call->op) != NULL && !save_write_result(call))
        rpc_fail(call, error_of(ERR_OVERLOADED, NULL));
    else
        measure_current(call);
}
