/* watch_service.c - Watch: many watchers on one stream.
 *
 * Each watcher is a cursor into the history with an operation of its own.  While the client is
 * behind, changes are dropped and the cursor stays, so a slow client holds no memory.  A response
 * has only whole revisions, because clients resume after the last event that they got.
 *
 * A revision that takes several pages is read twice: without values for its size, then to send it
 * as the client reads.  Meanwhile that watcher is the stream's *sender*, and all others wait.
 *
 * A progress response at revision R promises that every watcher has all events up to R, and none
 * beyond.  So later events are held back until all watchers have passed R. */
#include "../../call.h"
#include "../arena.h"
#include "../encoder.h"
#include "../errors.h"
#include "../message.h"
#include "../rpc.h"
#include "../rpc_stream.h"
#include "services.h"

#include <holdfast/arithmetic.h>
#include <holdfast/auth.h>
#include <holdfast/blob.h>
#include <holdfast/err.h>
#include <holdfast/grpc.h>
#include <holdfast/kv.h>
#include <holdfast/limits.h>
#include <holdfast/op.h>

#include <src/api/etcd/etcd.pb-c.h>
#include <stdio.h>

enum {
    NO_WATCHER = -1,
    RESUMED_MAX = 16,    /* stalled watchers that resume at a time */
    HEAD_SIZE_MAX = 128, /* of a response without its events */
    DENIAL_TEXT_MAX = 128,
    FRAGMENT_BYTES = 1024 * 1024,
};

struct event_format {
    int64_t watch_id;
    bool no_puts, no_deletes;
    bool fragments; /* a response may be split into several */
};

/* The events of one response, which may come from several pages. */
struct event_batch {
    uint64_t end;          /* it has the events before this revision */
    uint64_t n, bytes;     /* that are not sent yet; see event_size */
    uint64_t message_size; /* of the message that is under way; 0: none is */
};

struct watcher {
    RB_ENTRY(watcher) by_id;
    TAILQ_ENTRY(watcher) link;
    struct watchers *list; /* in which it waits without an operation; or NULL */
    struct call *stream, *call;
    struct event_format format;
    uint64_t next;      /* all events before this revision were sent */
    uint64_t future;    /* the start revision, if it was in the future at creation */
    uint64_t notify_ms; /* when its next progress notification is due, if it `notifies` */
    bool notifies, resumed;
    bool has_own_id; /* the client has chosen it */
    struct watch_cursor watch;
    struct kv_position read_from; /* of its latest operation */
    size_t cost;                  /* reserved for the watcher itself */
    unsigned char bounds[];
};
TAILQ_HEAD(watchers, watcher);
RB_HEAD(watcher_tree, watcher);

struct watching {
    struct watcher_tree all;
    int64_t next_id;
    struct rpc_error no_identity; /* for a new watcher, if the stream's credential is not valid */
    bool busy;                    /* a request is being served; the next one waits */
    uint64_t sent;                /* the highest revision that a response had */
    uint64_t progress;            /* R; 0: no progress response is due */
    size_t n_lagging;             /* watchers that have not passed R */
    struct watchers stalled;      /* until the client catches up */
    struct watchers held;         /* until the progress response is sent */
    unsigned n_resumed;
    struct watcher *sender;   /* or NULL */
    struct event_batch batch; /* the sender's revision */
    struct watcher *created;  /* its confirmation waits for the sender; or NULL */
};

static int compare_ids(const struct watcher *a, const struct watcher *b)
{
    return (a->format.watch_id > b->format.watch_id) - (a->format.watch_id < b->format.watch_id);
}

RB_GENERATE_INTERNAL(watcher_tree, watcher, by_id, compare_ids, static __attribute__((unused)))

static struct watching *watching_of(const struct watcher *watcher)
{
    return watcher->stream->rpc->state;
}

static struct watcher *find(struct watching *watching, int64_t id)
{
    return RB_FIND(watcher_tree, &watching->all, &(struct watcher){ .format.watch_id = id });
}

static void respond(struct call *call, uint64_t revision, Etcd__WatchResponse response)
{
    struct watching *watching = call->rpc->state;
    Etcd__Header header = rpc_header(call, revision);
    response.base = (ProtobufCMessage)PROTOBUF_C_MESSAGE_INIT(&etcd__watch_response__descriptor);
    response.header = &header;
    if (response.cancel_reason == NULL)
        response.cancel_reason = field_of_text("");
    watching->sent = max_u64(watching->sent, revision);
    stream_send(call, &response);
}

/* How Go prints the error of a denied call; clients compare the whole text. */
static char *denial_text(struct rpc_error error, char out[DENIAL_TEXT_MAX])
{
    const char *code = error.code == GRPC_PERMISSION_DENIED ? "PermissionDenied"
                       : error.code == GRPC_UNAUTHENTICATED ? "Unauthenticated"
                                                            : "InvalidArgument";
    snprintf(out, DENIAL_TEXT_MAX, "rpc error: code = %s desc = %s", code, error.text);
    return out;
}

static void refuse(struct call *call, const char *why)
{
    respond(call, rpc_revision(worker_node_status(call->worker)),
            (Etcd__WatchResponse){ .watch_id = NO_WATCHER,
                                   .created = true,
                                   .canceled = true,
                                   .cancel_reason = field_of_text(why) });
}

/* ---- a batch of events is one message that is sent page by page, or, for a client that accepts
 * fragments, several messages */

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

/* The revision of the first change that passes the filters, or UINT64_MAX if none does. */
static uint64_t events_first_revision(const struct event_format *format,
                                      const struct kv_page *changes)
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

/* Adds a page to `n` and `bytes`.  It needs no values. */
static void events_measure(const struct event_format *format, const struct kv_page *changes,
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

/* Sends the next page of a batch that was measured.  Until `n` is 0, nothing else may be sent on
 * the stream.  If the events are not those that were measured, the stream fails. */
static void events_send(struct call *stream, const struct event_format *format,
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

/* ---- a watcher's state */

static void advance(struct watcher *watcher, uint64_t next)
{
    struct watching *watching = watching_of(watcher);
    bool passes = watcher->next <= watching->progress && next > watching->progress;
    if (watching->progress > 0 && passes && --watching->n_lagging == 0)
        stream_wake(watcher->stream);
    watcher->next = next;
}

static void move_to_list(struct watcher *watcher, struct watchers *list)
{
    if (watcher->list != NULL)
        TAILQ_REMOVE(watcher->list, watcher, link);
    watcher->list = list;
    if (list != NULL)
        TAILQ_INSERT_TAIL(list, watcher, link);
}

/* The watcher has processed its changes, so another stalled watcher may read. */
static void end_resumption(struct watcher *watcher)
{
    if (!watcher->resumed)
        return;
    watcher->resumed = false;
    watching_of(watcher)->n_resumed--;
    stream_wake(watcher->stream);
}

static void drop(struct watcher *watcher)
{
    end_resumption(watcher);
    advance(watcher, UINT64_MAX);
    move_to_list(watcher, NULL);
    RB_REMOVE(watcher_tree, &watching_of(watcher)->all, watcher);
    rpc_release(watcher->stream, watcher->cost);
    stream_end_child(watcher->stream, watcher->call);
}

static void cancel(struct watcher *watcher, Etcd__WatchResponse response)
{
    response.canceled = true;
    response.watch_id = response.created ? NO_WATCHER : watcher->format.watch_id;
    uint64_t revision = rpc_revision(worker_node_status(watcher->call->worker));
    /* After a compaction, a client that resumed from the header would skip the lost events. */
    respond(watcher->stream, response.compact_revision != 0 ? 0 : revision, response);
    drop(watcher);
}

/* A refusal concerns this watcher; with any other error the client should try another node. */
static void fail(struct watcher *watcher, enum err err, bool is_new)
{
    Etcd__WatchResponse response = { .created = is_new };
    struct rpc_error no_identity = watching_of(watcher)->no_identity;
    /* A node that had not seen `auth enable` yet has ignored the token: it needs a new stream. */
    bool ignored_token = watcher->call->op.credential.kind == CREDENTIAL_UNCHECKED &&
                         no_identity.code == GRPC_UNAUTHENTICATED;
    char text[DENIAL_TEXT_MAX];
    if (err == ERR_COMPACTED) {
        response.compact_revision = (int64_t)watcher->call->op.watch.oldest;
    } else if (err == ERR_FORBIDDEN) {
        response.cancel_reason = denial_text(error_of(err, NULL), text);
    } else if (err == ERR_UNAUTHENTICATED && is_new && !ignored_token) {
        response.cancel_reason = denial_text(no_identity, text);
    } else {
        rpc_fail(watcher->stream, error_of(err, NULL));
        return;
    }
    cancel(watcher, response);
}

/* ---- events */

static void on_changes(struct call *call);

static void postpone_notification(struct watcher *watcher)
{
    if (watcher->notifies)
        watcher->notify_ms =
            call_now_ms(watcher->call) + watcher->call->worker->api->watch_progress_ms;
}

static uint32_t notify_in_ms(const struct watcher *watcher)
{
    return (uint32_t)excess(watcher->notify_ms, call_now_ms(watcher->call));
}

static void read_changes(struct watcher *watcher)
{
    struct watching *watching = watching_of(watcher);
    struct call *call = watcher->call;
    watcher->watch.no_wait =
        watcher->resumed || watching->sender == watcher || watcher->next <= watching->progress;
    watcher->read_from = watcher->watch.next;
    atomic_store_explicit(&call->op.cancelled, false, memory_order_relaxed);
    call->parameters.timeout_ms = watcher->notifies ? notify_in_ms(watcher) : WATCH_WAIT_MAX_MS;
    call_watch(call, &watcher->watch, on_changes);
}

static void move_cursor(struct watcher *watcher, uint64_t revision)
{
    watcher->watch.next = (struct kv_position){ revision, 0 };
}

static void begin_batch(struct watcher *watcher, uint64_t end)
{
    struct watching *watching = watching_of(watcher);
    watching->batch = (struct event_batch){ .end = end };
    postpone_notification(watcher);
    watching->sent = max_u64(watching->sent, end - 1);
}

/* Sends as much of the page as may be sent now; its first event is of revision `first`.  Returns
 * the revision to continue at. */
static uint64_t deliver(struct watcher *watcher, const struct kv_page *changes, uint64_t first)
{
    struct watching *watching = watching_of(watcher);
    uint64_t end = watcher->watch.next.revision;
    if (watching->sender != NULL || stream_is_behind(watcher->stream) ||
        !stream_fits(watcher->stream, changes->size)) {
        move_to_list(watcher, &watching->stalled);
        return first;
    }
    if (watching->progress > 0 && first > watching->progress) {
        move_to_list(watcher, &watching->held);
        return first;
    }
    if (first == end) { /* the page ends inside this revision */
        begin_batch(watcher, first + 1);
        watching->sender = watcher;
        watcher->watch.keys_only = true;
        return first;
    }
    if (watching->progress > 0 && end > watching->progress + 1) {
        end = watching->progress + 1;
        move_to_list(watcher, &watching->held);
    }
    begin_batch(watcher, end);
    events_measure(&watcher->format, changes, &watching->batch);
    events_send(watcher->stream, &watcher->format, changes, &watching->batch);
    return end;
}

/* One for each interval without events, however many changes the filters have dropped. */
static void notify(struct watcher *watcher)
{
    const struct watching *watching = watching_of(watcher);
    uint64_t next = watcher->watch.next.revision;
    if (!watcher->notifies || notify_in_ms(watcher) > 0)
        return;
    postpone_notification(watcher);
    if (watching->sender == NULL && !stream_is_behind(watcher->stream) && watching->progress == 0 &&
        next != watcher->future)
        respond(watcher->stream, next - 1,
                (Etcd__WatchResponse){ .watch_id = watcher->format.watch_id });
}

/* ---- the sender */

static void end_sending(struct watcher *watcher)
{
    watching_of(watcher)->sender = NULL;
    watcher->watch.keys_only = false;
    stream_wake(watcher->stream);
}

/* These two return false if the watcher must not read on now. */
static bool on_page_measured(struct watcher *watcher, const struct kv_page *changes)
{
    struct event_batch *batch = &watching_of(watcher)->batch;
    events_measure(&watcher->format, changes, batch);
    if (watcher->watch.next.revision < batch->end)
        return true;
    if (watcher->stream->rpc->grpc != NULL && !watcher->format.fragments &&
        batch->bytes > GRPC_MESSAGE_MAX - HEAD_SIZE_MAX) {
        end_sending(watcher);
        cancel(watcher, (Etcd__WatchResponse){
                            .cancel_reason = field_of_text("the events of one revision exceed "
                                                           "2 GiB: watch with `fragment`") });
        return false;
    }
    watcher->watch.keys_only = false;
    move_cursor(watcher, batch->end - 1);
    return true;
}

static bool on_page_to_send(struct watcher *watcher, const struct kv_page *changes)
{
    struct event_batch *batch = &watching_of(watcher)->batch;
    if (!stream_fits(watcher->stream, changes->size)) {
        watcher->watch.next = watcher->read_from;
        return false;
    }
    events_send(watcher->stream, &watcher->format, changes, batch);
    if (batch->n > 0) {
        if (watcher->watch.next.revision >= batch->end)
            rpc_fail(watcher->stream, ETCD_VIEW_CHANGED);
        return !stream_is_behind(watcher->stream);
    }
    end_sending(watcher);
    move_cursor(watcher, batch->end);
    advance(watcher, batch->end);
    return true;
}

/* ---- a completed read */

static void on_read_failed(struct watcher *watcher, enum err err)
{
    struct watching *watching = watching_of(watcher);
    bool is_refusal = err == ERR_COMPACTED || err == ERR_FORBIDDEN;
    if (watching->sender == watcher && watcher->watch.keys_only) /* nothing is sent yet */
        end_sending(watcher);
    if (watching->sender == NULL || !is_refusal) {
        fail(watcher, err, false);
    } else if (watching->sender == watcher) { /* the client will resume, and be refused then */
        rpc_fail(watcher->stream, ETCD_VIEW_CHANGED);
    } else { /* it will read again, and be refused again */
        watcher->watch.next = watcher->read_from;
        end_resumption(watcher);
        move_to_list(watcher, &watching->stalled);
    }
}

static bool on_page(struct watcher *watcher, const struct kv_page *changes)
{
    uint64_t first = events_first_revision(&watcher->format, changes);
    if (first != UINT64_MAX)
        move_cursor(watcher, deliver(watcher, changes, first));
    else
        notify(watcher);
    end_resumption(watcher);
    advance(watcher, watcher->watch.next.revision);
    return watcher->list == NULL;
}

static void on_changes(struct call *call)
{
    struct watcher *watcher = call->ctx;
    if (call->op.err != OK) {
        on_read_failed(watcher, call->op.err);
        return;
    }
    struct kv_page changes = call->op.watch.changes; /* a stalled watcher must not hold it */
    call->op.watch.changes = (struct kv_page){ 0 };
    bool reads_on = watching_of(watcher)->sender != watcher ? on_page(watcher, &changes)
                    : watcher->watch.keys_only              ? on_page_measured(watcher, &changes)
                                                            : on_page_to_send(watcher, &changes);
    kv_page_clear(&changes);
    if (reads_on)
        read_changes(watcher);
}

/* ---- creating: a read for the current revision, then a first read of changes, which checks the
 * permission */

static void on_first_read(struct call *call)
{
    struct watcher *watcher = call->ctx;
    struct watching *watching = watching_of(watcher);
    watching->created = watching->sender != NULL ? watcher : NULL;
    if (watching->created != NULL)
        return;
    watching->busy = false;
    stream_wake(watcher->stream);
    if (call->op.err != OK && call->op.err != ERR_COMPACTED) {
        fail(watcher, call->op.err, true);
        return;
    }
    watching->next_id += !watcher->has_own_id; /* a refused watcher uses up no id */
    postpone_notification(watcher);
    watcher->stream->op.credential.is_confirmed |= call->op.credential.is_confirmed;
    respond(watcher->stream, call->node.revision,
            (Etcd__WatchResponse){ .watch_id = watcher->format.watch_id, .created = true });
    on_changes(call);
}

static void read_first(struct call *call)
{
    struct watcher *watcher = call->ctx;
    if (call->op.err != OK) {
        on_first_read(call);
        return;
    }
    if (watcher->next == 0)
        watcher->next = call->node.revision + 1;
    else if (watcher->next > call->node.revision)
        watcher->future = watcher->next;
    move_cursor(watcher, watcher->next);
    watcher->read_from = watcher->watch.next;
    watcher->watch.no_wait = true;
    call_watch(call, &watcher->watch, on_first_read);
}

static struct watcher *new_watcher(struct call *call, const Etcd__WatchCreate *request)
{
    struct arena arena = { 0 };
    ProtobufCBinaryData key = request->key.len > 0 ? request->key : field_of(slice_of("", 1));
    struct key_range range = key_range_of(&arena, key, request->range_end);
    struct slice lower = range.lower, upper = range.ranged ? range.upper : range.lower;
    size_t size = sizeof(struct watcher) + lower.size + upper.size + 1;
    struct call *child = stream_child(call, size);
    struct watcher *watcher = child->ctx;
    child->op.credential.is_confirmed = false; /* an old password gets no new watchers */
    watcher->stream = call;
    watcher->call = child;
    watcher->cost = size + sizeof *child;
    slice_copy(slice_copy(watcher->bounds, lower), upper);
    watcher->watch.lower = slice_of(watcher->bounds, lower.size);
    /* The range of a single key is [key, key + NUL). */
    watcher->watch.upper = slice_of(watcher->bounds + lower.size, upper.size + !range.ranged);
    arena_clear(&arena);
    watcher->next = (uint64_t)request->start_revision;
    watcher->watch.previous = request->prev_kv;
    watcher->notifies = request->progress_notify;
    watcher->format.fragments = request->fragment;
    for (size_t i = 0; i < request->n_filters; i++) {
        watcher->format.no_puts |= request->filters[i] == ETCD__WATCH_CREATE__FILTER__NOPUT;
        watcher->format.no_deletes |= request->filters[i] == ETCD__WATCH_CREATE__FILTER__NODELETE;
    }
    return watcher;
}

static const char *why_refused(struct watching *watching, const Etcd__WatchCreate *request)
{
    struct slice end = slice_of_field(request->range_end);
    if (request->start_revision < 0)
        return error_of(ERR_COMPACTED, NULL).text;
    if (slice_compare(end, slice_of("", 1)) > 0 &&
        slice_compare(slice_of_field(request->key), end) >= 0)
        return "mvcc: watcher range is empty";
    if (request->watch_id != 0 && find(watching, request->watch_id) != NULL)
        return "mvcc: duplicate watch ID provided on the WatchStream";
    return NULL;
}

static void create(struct call *call, const Etcd__WatchCreate *request)
{
    struct watching *watching = call->rpc->state;
    const char *why = why_refused(watching, request);
    if (why != NULL) {
        refuse(call, why);
        return;
    }
    while (request->watch_id == 0 && find(watching, watching->next_id) != NULL)
        watching->next_id++;
    struct watcher *watcher = new_watcher(call, request);
    watcher->has_own_id = request->watch_id != 0;
    watcher->format.watch_id = watcher->has_own_id ? request->watch_id : watching->next_id;
    RB_INSERT(watcher_tree, &watching->all, watcher);
    watching->busy = true;
    if (rpc_reserve(call, watcher->cost))
        call_read_available(watcher->call, read_first);
    else
        fail(watcher, ERR_OVERLOADED, true);
}

/* ---- progress */

static bool any_starts_after(struct watching *watching, uint64_t revision)
{
    struct watcher *watcher;
    RB_FOREACH (watcher, watcher_tree, &watching->all)
        if (watcher->future > revision)
            return true;
    return false;
}

/* Clients resume after the revision of a progress response.  So, as in etcd, there is no response
 * while this node is behind the start of a watcher. */
static void begin_progress(struct call *call)
{
    struct watching *watching = call->rpc->state;
    struct watcher *watcher;
    if (rpc_failed(call, 0))
        return;
    uint64_t revision = call->node.revision > watching->sent ? call->node.revision : watching->sent;
    if (any_starts_after(watching, revision)) {
        watching->busy = false;
        stream_wake(call);
        return;
    }
    watching->progress = revision;
    RB_FOREACH (watcher, watcher_tree, &watching->all) {
        if (watcher->next > watching->progress)
            continue;
        watching->n_lagging++;
        atomic_store_explicit(&watcher->call->op.cancelled, true, memory_order_relaxed);
    }
    if (watching->n_lagging > 0)
        call_submit(call_new(call->worker, NULL), OP_SCAN_WATCHES, call_end);
    stream_wake(call);
}

static void end_progress(struct call *call)
{
    struct watching *watching = call->rpc->state;
    respond(call, watching->progress, (Etcd__WatchResponse){ .watch_id = NO_WATCHER });
    watching->progress = 0;
    watching->busy = false;
    while (!TAILQ_EMPTY(&watching->held))
        move_to_list(TAILQ_FIRST(&watching->held), &watching->stalled);
}

/* ---- the stream */

static void serve(struct call *call, const Etcd__WatchRequest *request)
{
    struct watching *watching = call->rpc->state;
    if (request->create_request != NULL) {
        create(call, request->create_request);
    } else if (request->cancel_request != NULL) {
        struct watcher *watcher = find(watching, request->cancel_request->watch_id);
        if (watcher != NULL)
            cancel(watcher, (Etcd__WatchResponse){ 0 });
    } else if (request->progress_request != NULL && !RB_EMPTY(&watching->all)) {
        watching->busy = true;
        call_read_available(call, begin_progress);
    }
}

static void on_ready(struct call *call)
{
    struct watching *watching = call->rpc->state;
    const Etcd__WatchRequest *request;
    if (watching->sender == NULL && watching->created != NULL)
        on_first_read(watching->created->call);
    if (watching->sender != NULL) {
        if (!watching->sender->call->submitted)
            read_changes(watching->sender);
        return;
    }
    if (watching->progress > 0 && watching->n_lagging == 0)
        end_progress(call);
    while (watching->sender == NULL && !stream_is_behind(call) &&
           watching->n_resumed < RESUMED_MAX && !TAILQ_EMPTY(&watching->stalled)) {
        struct watcher *watcher = TAILQ_FIRST(&watching->stalled);
        move_to_list(watcher, NULL);
        watcher->resumed = true;
        watching->n_resumed++;
        read_changes(watcher);
    }
    while (watching->sender == NULL && !watching->busy && (request = stream_receive(call)) != NULL)
        serve(call, request);
}

static void on_closed(struct call *call)
{
    struct watching *watching = call->rpc->state;
    while (!RB_EMPTY(&watching->all))
        drop(RB_ROOT(&watching->all));
}

/* ---- a stream without a valid identity.  Libraries take a failed stream for a lost connection,
 * and retry silently.  So, as in etcd, it stays open and each watcher is refused. */

static void refuse_all(struct call *call)
{
    const struct watching *watching = call->rpc->state;
    const Etcd__WatchRequest *request;
    char text[DENIAL_TEXT_MAX];
    if (!call_needs_identity(call))
        rpc_fail(call, (struct rpc_error){ GRPC_UNAVAILABLE, "auth was disabled: watch again" });
    while ((request = stream_receive(call)) != NULL)
        if (request->create_request != NULL)
            refuse(call, denial_text(watching->no_identity, text));
    if (call->rpc->reserved > 0) /* a large request would stay in memory */
        rpc_fail(call, watching->no_identity);
}

void etcd_watch(struct call *call)
{
    static const struct stream_events events = { .ready = on_ready,
                                                 .closed = on_closed,
                                                 .may_pause = true };
    static const struct stream_events anonymous_events = { .ready = refuse_all };
    struct watching *watching = rpc_state(call, sizeof *watching);
    watching->no_identity = rpc_identity_error(call);
    TAILQ_INIT(&watching->stalled);
    TAILQ_INIT(&watching->held);
    stream_open(call, call->is_anonymous ? &anonymous_events : &events);
}
