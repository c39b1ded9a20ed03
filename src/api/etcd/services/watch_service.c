/* watch_service.c - etcd's Watch method.  A client creates and cancels many *watchers* on one
 * stream, and each watcher reports the changes in one key range.
 *
 * A watcher is a cursor into the stored history of changes.  It asks the node for the next page of
 * changes, sends them as events, and asks again.
 *
 * A slow client must not cost memory.  So if the client has not read its earlier responses, the
 * watcher drops the page, and reads the same changes again later.
 *
 * A response must contain only whole revisions, because a client that reconnects resumes after the
 * revision of its last event.  If one revision's changes fill several pages, they still form one
 * response, and the stream's other watchers wait until it has been sent.
 *
 * A client may ask for a *progress response*.  A progress response with revision R promises that
 * every watcher on the stream has sent all events up to R, and none above R. */
#include <api/call.h>
#include <api/etcd/arena.h>
#include <api/etcd/errors.h>
#include <api/etcd/etcd.pb-c.h>
#include <api/etcd/message.h>
#include <api/etcd/rpc.h>
#include <api/etcd/rpc_stream.h>
#include <api/etcd/services/services.h>
#include <api/etcd/watch_events.h>
#include <api/problem.h>
#include <api/respond.h>
#include <api/watch_end.h>
#include <auth/auth.h>
#include <base/arithmetic.h>
#include <base/err.h>
#include <base/limits.h>
#include <base/rb_tree.h>
#include <base/slice.h>
#include <http/grpc.h>
#include <node/change_page.h>
#include <node/op.h>
#include <wire/kv.h>

enum {
    NO_WATCHER = -1,
    /* At most this many watchers of one stream reread dropped changes at a time.  Without a limit,
     * they could overload the client again, and would have to discard the same changes a second
     * time. */
    REREADING_MAX = 16,
    HEAD_SIZE_MAX = 128, /* An upper bound on the bytes of a WatchResponse without its events. */
};

struct watcher {
    RB_ENTRY(watcher) by_id;
    TAILQ_ENTRY(watcher) link;
    /* The list in which the watcher waits before it sends more events, or NULL.  It waits in
     * `stalled` until the stream can send again, or in `held` until a progress response has been
     * sent.  Both lists are in struct watching. */
    struct watchers *list;
    /* `stream` is the client's Watch call.  `call` is a child call of `stream`, and reads the
     * changes for this watcher. */
    struct call *stream, *call;
    struct event_format format;
    uint64_t next_revision; /* All events before this revision have been sent. */
    /* If the client asked to start at a revision that the node had not reached when the watcher was
     * created, this is that revision.  Otherwise it is 0. */
    uint64_t future_start;
    /* If `wants_progress_notify` is set, the time at which the next periodic progress notification
     * is due.  Sending events postpones that time, but a change that the filters drop does not. */
    uint64_t notify_due_ms;
    bool wants_progress_notify;
    bool is_created; /* True once the "created" response has been sent. */
    bool is_awaited; /* True if the stream's end waits for this watcher's read. */
    /* True while the watcher rereads changes that it had to drop. */
    bool is_rereading;
    bool client_chose_id;
    struct watch_cursor cursor;
    /* Where the latest read of changes began, so that the read can be repeated. */
    struct kv_position read_from;
    /* The bytes that this watcher counts against its client's memory limit (rpc_reserve). */
    size_t reserved_bytes;
    /* Stores the two keys that cursor.lower and cursor.upper point to. */
    unsigned char bounds[];
};
TAILQ_HEAD(watchers, watcher);
RB_HEAD(watcher_tree, watcher);

/* The state of one etcd Watch stream.  `rpc->state` points to it. */
struct watching {
    struct watcher_tree all;
    int64_t next_id;
    /* The error that a new watcher gets if the stream's credential is not valid. */
    struct rpc_error auth_error;
    /* True while the stream handles a client's request to create a watcher or to report progress.
     * The client's next request waits meanwhile. */
    bool busy;
    bool has_asked_leader;  /* True once `catch_up` has requested a read index. */
    uint64_t sent_revision; /* The highest revision in the header of any response so far. */
    /* The revision that the pending progress response will report, or 0 if none is pending. */
    uint64_t progress_revision;
    /* The number of watchers that have not yet sent all events up to `progress_revision`.  The
     * pending progress response is sent when this number reaches 0. */
    size_t n_lagging;
    struct watchers stalled; /* The watchers that wait until the stream can send again. */
    /* The watchers whose next event has a revision above `progress_revision`.  They wait, because
     * the progress response must reach the client before any such event. */
    struct watchers held;
    unsigned n_rereading; /* How many watchers are rereading changes that they had to drop. */
    /* The watcher that has the stream to itself, or NULL.  When a revision has more events than one
     * read returns, the watcher sends its response in several pieces, and no other watcher may send
     * in between. */
    struct watcher *exclusive_sender;
    /* The number and total size of the events in the current response.  The events are measured
     * first, and then sent. */
    struct event_batch batch;
    /* A new watcher whose "created" response must wait, because `exclusive_sender` is in the middle
     * of another response on the stream.  NULL if there is none. */
    struct watcher *awaiting_created;
    bool has_requested_progress;
    /* While the stream winds down: the error with which it will end, and the number of watchers
     * that have `is_awaited`.  Otherwise `end.text` is NULL. */
    struct rpc_error end;
    size_t n_awaited;
};

static int compare_ids(const struct watcher *a, const struct watcher *b)
{
    return (a->format.watch_id > b->format.watch_id) - (a->format.watch_id < b->format.watch_id);
}

RB_GENERATE_PRIVATE(watcher_tree, watcher, by_id, compare_ids)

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
    watching->sent_revision = max_u64(watching->sent_revision, revision);
    stream_send(call, &response);
}

static void refuse(struct call *call, const char *why)
{
    respond(call, rpc_revision(worker_node_status(call->worker)),
            (Etcd__WatchResponse){ .watch_id = NO_WATCHER,
                                   .created = true,
                                   .canceled = true,
                                   .cancel_reason = field_of_text(why) });
}

/* ---- Advancing and ending a watcher */

/* Records that the watcher has sent all events before revision `next`.
 *
 * A pending progress response waits until every watcher of the stream has passed
 * `watching->progress_revision`.  If this watcher is the last to do so, wakes the stream to send
 * the response. */
static void advance(struct watcher *watcher, uint64_t next)
{
    struct watching *watching = watching_of(watcher);
    bool passes =
        watcher->next_revision <= watching->progress_revision && next > watching->progress_revision;
    if (watching->progress_revision > 0 && passes) {
        watching->n_lagging--;
        if (watching->n_lagging == 0)
            stream_wake(watcher->stream);
    }
    watcher->next_revision = next;
}

static void move_to_list(struct watcher *watcher, struct watchers *list)
{
    if (watcher->list != NULL)
        TAILQ_REMOVE(watcher->list, watcher, link);
    watcher->list = list;
    if (list != NULL)
        TAILQ_INSERT_TAIL(list, watcher, link);
}

/* Records that the watcher has finished rereading.  At most REREADING_MAX watchers may reread at
 * once, so the function also wakes the gRPC stream, which lets the next watcher start. */
static void end_rereading(struct watcher *watcher)
{
    if (!watcher->is_rereading)
        return;
    watcher->is_rereading = false;
    watching_of(watcher)->n_rereading--;
    stream_wake(watcher->stream);
}

static void drop(struct watcher *watcher)
{
    end_rereading(watcher);
    advance(watcher, UINT64_MAX);
    move_to_list(watcher, NULL);
    RB_REMOVE(watcher_tree, &watching_of(watcher)->all, watcher);
    rpc_release(watcher->stream, watcher->reserved_bytes);
    stream_wake(watcher->stream); /* The stream may end with its last watcher. */
    stream_end_child(watcher->stream, watcher->call);
}

static void cancel(struct watcher *watcher, Etcd__WatchResponse response)
{
    response.canceled = true;
    response.watch_id = response.created ? NO_WATCHER : watcher->format.watch_id;
    uint64_t revision = rpc_revision(worker_node_status(watcher->call->worker));
    /* If the watcher is cancelled because its events were compacted, put revision 0 in the header.
     * If the header had the current revision, a client might resume from there and silently skip
     * the lost events. */
    respond(watcher->stream, response.compact_revision != 0 ? 0 : revision, response);
    drop(watcher);
}

/* Handles an error from the node.  If the watcher's events were compacted away, or access is
 * denied, cancels only this watcher.  Any other error closes the whole stream, so that the client
 * reconnects, perhaps to another node. */
static void fail(struct watcher *watcher, enum err err, bool is_new)
{
    Etcd__WatchResponse response = { .created = is_new };
    struct rpc_error auth_error = watching_of(watcher)->auth_error;
    /* If the stream was opened before this node knew that authentication is enabled, the client's
     * token was never read.  That token may well be valid, so do not report it as invalid.  Close
     * the stream instead, so that the client opens a new one. */
    bool ignored_token = watcher->call->op.credential.kind == CREDENTIAL_UNCHECKED &&
                         auth_error.code == GRPC_UNAUTHENTICATED;
    char text[DENIAL_TEXT_MAX];
    if (err == ERR_COMPACTED) {
        response.compact_revision = (int64_t)watcher->call->op.watch.oldest;
    } else if (err == ERR_FORBIDDEN) {
        response.cancel_reason = error_denial_text(error_of(err, NULL), text);
    } else if (err == ERR_UNAUTHENTICATED && is_new && !ignored_token) {
        response.cancel_reason = error_denial_text(auth_error, text);
    } else {
        struct call *stream = watcher->stream;
        struct rpc_error error = rpc_error_of(stream, err, call_error_text(watcher->call, err));
        struct call *refused = watcher->call->limit.text[0] != '\0' ? watcher->call : stream;
        struct problem problem;
        if (err == ERR_OVERLOADED && refused->limit.text[0] != '\0')
            error = rpc_limit_error(refused, &problem);
        if (watch_can_resume_after(err))
            stream_wind_down(stream, error);
        else
            rpc_fail(stream, error);
        return;
    }
    cancel(watcher, response);
}

/* ---- Reading and sending changes */

static void on_changes(struct call *call);

static void postpone_notification(struct watcher *watcher)
{
    if (watcher->wants_progress_notify)
        watcher->notify_due_ms =
            call_now_ms(watcher->call) + watcher->call->worker->api->watch_progress_ms;
}

static uint32_t notify_in_ms(const struct watcher *watcher)
{
    return (uint32_t)saturating_sub(watcher->notify_due_ms, call_now_ms(watcher->call));
}

static void read_changes(struct watcher *watcher)
{
    struct watching *watching = watching_of(watcher);
    struct call *call = watcher->call;
    bool blocks_stream = watching->exclusive_sender == watcher;
    bool delays_progress_response = watcher->next_revision <= watching->progress_revision;
    /* call_watch normally blocks until a key changes, which may take forever.  Do not block if
     * something is waiting for this watcher:
     *   - other watchers, while this one has the stream to itself for a large response;
     *   - a requested progress report, which cannot be sent until this watcher catches up. */
    bool holds_up_others = blocks_stream || delays_progress_response;
    /* A reread of dropped changes must not block either: only REREADING_MAX watchers of a stream
     * may reread at a time, and others may be waiting for their turn. */
    watcher->cursor.no_wait = holds_up_others || watcher->is_rereading;
    watcher->read_from = watcher->cursor.next;
    atomic_store_explicit(&call->op.cancelled, false, memory_order_relaxed);
    call->parameters.timeout_ms =
        watcher->wants_progress_notify ? notify_in_ms(watcher) : WATCH_WAIT_MAX_MS;
    call_watch(call, &watcher->cursor, on_changes);
}

static void move_cursor(struct watcher *watcher, uint64_t revision)
{
    watcher->cursor.next = (struct kv_position){ revision, 0 };
}

static void begin_batch(struct watcher *watcher, uint64_t end)
{
    struct watching *watching = watching_of(watcher);
    watching->batch = (struct event_batch){ .end = end, .term = watcher->call->op.watch.term };
    postpone_notification(watcher);
    watching->sent_revision = max_u64(watching->sent_revision, end - 1);
}

/* Sends the events in `changes` to the client.  `first` is the revision of the first event.  Some
 * or all events may have to wait, for example because the client is slow, or because a progress
 * response must go out before them.
 *
 * Returns the revision from which the watcher must read next, which is `first` if nothing was
 * sent. */
static uint64_t deliver(struct watcher *watcher, struct change_page *changes, uint64_t first)
{
    struct watching *watching = watching_of(watcher);
    uint64_t end = watcher->cursor.next.revision;
    if (watching->exclusive_sender != NULL || stream_is_behind(watcher->stream) ||
        !stream_fits(watcher->stream, change_page_changes(changes)->size)) {
        move_to_list(watcher, &watching->stalled);
        return first;
    }
    if (watching->progress_revision > 0 && first > watching->progress_revision) {
        move_to_list(watcher, &watching->held);
        return first;
    }
    bool page_ends_within_first_revision = first == end;
    if (page_ends_within_first_revision) {
        /* The revision's events fill several pages, but must go out as one gRPC message, which
         * begins with its size.  So first read all those pages just to add up the size.  That
         * needs only the lengths of the values, not their bytes. */
        begin_batch(watcher, first + 1);
        watching->exclusive_sender = watcher;
        watcher->cursor.keys_only = true;
        return first;
    }
    if (watching->progress_revision > 0 && end > watching->progress_revision + 1) {
        end = watching->progress_revision + 1;
        move_to_list(watcher, &watching->held);
    }
    begin_batch(watcher, end);
    watch_events_measure(&watcher->format, changes, &watching->batch);
    watch_events_send(watcher->stream, &watcher->format, changes, &watching->batch);
    return end;
}

/* Tells the client that the watcher has sent all events before the revision `next`.  As in etcd, a
 * watcher that still waits for its start revision reports nothing. */
static void report_position(struct watcher *watcher, uint64_t next)
{
    if (next != watcher->future_start)
        respond(watcher->stream, next - 1,
                (Etcd__WatchResponse){ .watch_id = watcher->format.watch_id });
}

/* If the watcher's periodic progress notification is due, schedules the next one and tries to send
 * this one.  A notification that cannot be sent now is skipped. */
static void notify(struct watcher *watcher)
{
    const struct watching *watching = watching_of(watcher);
    if (!watcher->wants_progress_notify || notify_in_ms(watcher) > 0)
        return;
    postpone_notification(watcher);
    if (watching->exclusive_sender == NULL && !stream_is_behind(watcher->stream) &&
        watching->progress_revision == 0)
        report_position(watcher, watcher->cursor.next.revision);
}

/* ---- Sending a revision that is larger than one page */

static void end_sending(struct watcher *watcher)
{
    watching_of(watcher)->exclusive_sender = NULL;
    watcher->cursor.keys_only = false;
    stream_wake(watcher->stream);
}

/* In the first pass over a revision with several pages of changes, adds one page's bytes to the
 * response's size.  If the response is too large for gRPC, cancels the watcher and returns
 * false. */
static bool on_page_to_measure(struct watcher *watcher, struct change_page *changes)
{
    struct event_batch *batch = &watching_of(watcher)->batch;
    watch_events_measure(&watcher->format, changes, batch);
    if (watcher->cursor.next.revision < batch->end)
        return true;
    if (watcher->stream->rpc->grpc != NULL && !watcher->format.fragments &&
        batch->bytes > GRPC_MESSAGE_MAX - HEAD_SIZE_MAX) {
        end_sending(watcher);
        cancel(watcher, (Etcd__WatchResponse){
                            .cancel_reason = field_of_text("the events of one revision exceed "
                                                           "2 GiB: watch with `fragment`") });
        return false;
    }
    /* The size is now known.  Read the revision again, this time with its values, to send it. */
    watcher->cursor.keys_only = false;
    move_cursor(watcher, batch->end - 1);
    return true;
}

/* Sends one page of a revision whose changes fill several pages.  Returns true if the watcher may
 * read the next page now.  Returns false if the stream's output is full; on_ready resumes the
 * watcher when there is space. */
static bool on_page_to_send(struct watcher *watcher, struct change_page *changes)
{
    struct event_batch *batch = &watching_of(watcher)->batch;
    if (!stream_fits(watcher->stream, change_page_changes(changes)->size)) {
        watcher->cursor.next = watcher->read_from;
        return false;
    }
    watch_events_send(watcher->stream, &watcher->format, changes, batch);
    if (batch->n > 0) {
        if (watcher->cursor.next.revision >= batch->end)
            rpc_fail(watcher->stream, ETCD_VIEW_CHANGED);
        return !stream_is_behind(watcher->stream);
    }
    end_sending(watcher);
    move_cursor(watcher, batch->end);
    advance(watcher, batch->end);
    return true;
}

/* ---- Reporting the watchers' positions before the node ends the stream (watch_end.h) */

/* etcd's clients pass a response without events on to the application, which expects one only if it
 * has asked for progress. */
static bool accepts_progress(const struct watcher *watcher)
{
    return watcher->is_created &&
           (watcher->wants_progress_notify || watching_of(watcher)->has_requested_progress);
}

/* Only the node knows the position of a watcher that waits for changes.  So this function cancels
 * those reads, and on_last_read reports each position. */
static bool wind_down(struct call *call, struct rpc_error error)
{
    struct watching *watching = call->rpc->state;
    struct watcher *watcher;
    if (watching->exclusive_sender != NULL)
        return false;
    watching->end = error;
    watching->end.text = arena_copy(&call->rpc->arena, slice_text(error.text));
    RB_FOREACH (watcher, watcher_tree, &watching->all) {
        if (!accepts_progress(watcher))
            continue;
        watcher->is_awaited = watcher->call->submitted;
        if (watcher->is_awaited) {
            watching->n_awaited++;
            atomic_store_explicit(&watcher->call->op.cancelled, true, memory_order_relaxed);
        } else {
            report_position(watcher, watcher->next_revision);
        }
    }
    if (watching->n_awaited > 0 && !call->worker->stopping)
        call_submit(call_new(call->worker, NULL), OP_SCAN_PARKED, call_end);
    return watching->n_awaited > 0;
}

/* Returns the first revision with events that may be unsent, given the watcher's completed read. */
static uint64_t position_after_read(const struct watcher *watcher)
{
    const struct op *op = &watcher->call->op;
    if (op->err == OK)
        return min_u64(watcher->cursor.next.revision,
                       watch_events_first_revision(&watcher->format, op->watch.page));
    return watch_can_resume_after(op->err) ? watcher->cursor.next.revision : watcher->next_revision;
}

static void on_last_read(struct watcher *watcher)
{
    struct watching *watching = watching_of(watcher);
    if (!watcher->is_awaited)
        return;
    report_position(watcher, position_after_read(watcher));
    watcher->is_awaited = false;
    watching->n_awaited--;
    if (watching->n_awaited == 0)
        rpc_fail(watcher->stream, watching->end);
}

/* ---- Handling a completed read */

static void on_read_failed(struct watcher *watcher, enum err err)
{
    struct watching *watching = watching_of(watcher);
    bool is_refusal = err == ERR_COMPACTED || err == ERR_FORBIDDEN;
    if (watching->exclusive_sender != watcher)
        advance(watcher, position_after_read(watcher));
    /* A revision too large for one read takes two passes: the first (`keys_only`) measures, and the
     * second sends.  The watcher has the stream to itself for both.  If the first pass has failed,
     * nothing has been sent yet, so give the stream back to the other watchers. */
    if (watching->exclusive_sender == watcher && watcher->cursor.keys_only)
        end_sending(watcher);
    if (watching->exclusive_sender == NULL || !is_refusal) {
        fail(watcher, err, false);
    } else if (watching->exclusive_sender == watcher) {
        /* This watcher has sent half a message and cannot complete it, so the stream cannot carry
         * another message to report `err`.  Close the stream with an error that makes the client
         * retry.  The new watch repeats the failed read before it sends any events, and so can
         * report `err`. */
        rpc_fail(watcher->stream, ETCD_VIEW_CHANGED);
    } else {
        /* This watcher's read of changes has failed, but the error cannot be sent while another
         * watcher's message is only partly sent.  So rewind, and wait in `stalled` until that
         * message is complete.  The read will then fail again, and report the error. */
        watcher->cursor.next = watcher->read_from;
        end_rereading(watcher);
        move_to_list(watcher, &watching->stalled);
    }
}

static bool on_page(struct watcher *watcher, struct change_page *changes)
{
    uint64_t first = watch_events_first_revision(&watcher->format, changes);
    if (first != UINT64_MAX)
        move_cursor(watcher, deliver(watcher, changes, first));
    else
        notify(watcher);
    end_rereading(watcher);
    advance(watcher, watcher->cursor.next.revision);
    return watcher->list == NULL;
}

static void on_changes(struct call *call)
{
    struct watcher *watcher = call->ctx;
    if (watching_of(watcher)->end.text != NULL) {
        on_last_read(watcher);
        return;
    }
    if (call->op.err != OK) {
        on_read_failed(watcher, call->op.err);
        return;
    }
    /* Take ownership of the page of changes, so that op_clear_result does not free it before it
     * is processed below. */
    struct change_page *changes = call->op.watch.page;
    call->op.watch.page = NULL;
    op_clear_result(&call->op);
    bool keep_reading;
    if (watching_of(watcher)->exclusive_sender != watcher)
        keep_reading = on_page(watcher, changes);
    else if (watcher->cursor.keys_only)
        keep_reading = on_page_to_measure(watcher, changes);
    else
        keep_reading = on_page_to_send(watcher, changes);
    change_page_unref(changes);
    if (keep_reading)
        read_changes(watcher);
}

/* ---- Creating a watcher.  The node first reports its current revision.  Then the watcher reads
 * changes once, which makes the node check the permission.  Only then does the client get the
 * "created" response. */

static void on_first_read(struct call *call)
{
    struct watcher *watcher = call->ctx;
    struct watching *watching = watching_of(watcher);
    watching->awaiting_created = watching->exclusive_sender != NULL ? watcher : NULL;
    if (watching->awaiting_created != NULL)
        return;
    watching->busy = false;
    stream_wake(watcher->stream);
    if (call->op.err != OK && call->op.err != ERR_COMPACTED) {
        fail(watcher, call->op.err, true);
        return;
    }
    /* If the server chose the watch id, advance the counter only now that the watcher is accepted.
     * As in etcd, a rejected watcher does not use up an id. */
    if (!watcher->client_chose_id)
        watching->next_id++;
    postpone_notification(watcher);
    watcher->stream->op.credential.is_confirmed |= call->op.credential.is_confirmed;
    respond(watcher->stream, call->node_status.revision,
            (Etcd__WatchResponse){ .watch_id = watcher->format.watch_id, .created = true });
    watcher->is_created = true;
    on_changes(call);
}

static void read_first(struct call *call)
{
    struct watcher *watcher = call->ctx;
    if (call->op.err != OK) {
        on_first_read(call);
        return;
    }
    if (watcher->next_revision == 0)
        watcher->next_revision = call->node_status.revision + 1;
    else if (watcher->next_revision > call->node_status.revision)
        watcher->future_start = watcher->next_revision;
    move_cursor(watcher, watcher->next_revision);
    watcher->read_from = watcher->cursor.next;
    watcher->cursor.no_wait = true;
    call_watch(call, &watcher->cursor, on_first_read);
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
    /* Clear `is_confirmed`, so that the node verifies the token's secret again.  A change of
     * password invalidates the old token: existing watchers keep running, but new ones must be
     * refused. */
    child->op.credential.is_confirmed = false;
    watcher->stream = call;
    watcher->call = child;
    watcher->reserved_bytes = size + sizeof *child;
    slice_copy(slice_copy(watcher->bounds, lower), upper);
    watcher->cursor.lower = slice_of(watcher->bounds, lower.size);
    /* Without `ranged`, the watch is on a single key K, and both bounds were set to K above.
     * Extend the upper bound by one byte, to get [K, K + "\0").  That byte is a NUL, because
     * `bounds` was allocated zeroed and one byte longer than the two keys. */
    size_t upper_size = range.ranged ? upper.size : upper.size + 1;
    watcher->cursor.upper = slice_of(watcher->bounds + lower.size, upper_size);
    arena_clear(&arena);
    watcher->next_revision = (uint64_t)request->start_revision;
    watcher->cursor.previous = request->prev_kv;
    watcher->wants_progress_notify = request->progress_notify;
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

/* Calls `finish` when this node's state is recent enough for the stream's current request.  Asking
 * the leader takes a round trip, so one read index serves as many requests as it can.
 *
 * A request that `needs_latest` must see all writes from before its arrival: a progress request, or
 * a watcher that starts now.  Any other must see those from before the stream's first request,
 * which may have revoked the client's token. */
static void catch_up(struct call *stream, struct call *call, bool needs_latest,
                     void (*finish)(struct call *))
{
    struct watching *watching = stream->rpc->state;
    if (watching->has_asked_leader && (!needs_latest || stream_is_in_noted_input(stream))) {
        call_catch_up_locally(call, finish);
        return;
    }
    watching->has_asked_leader = true;
    stream_note_input(stream);
    call_catch_up_if_possible(call, finish);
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
    watcher->client_chose_id = request->watch_id != 0;
    watcher->format.watch_id = watcher->client_chose_id ? request->watch_id : watching->next_id;
    RB_INSERT(watcher_tree, &watching->all, watcher);
    watching->busy = true;
    if (rpc_reserve(call, watcher->reserved_bytes))
        catch_up(call, watcher->call, request->start_revision == 0, read_first);
    else
        fail(watcher, ERR_OVERLOADED, true);
}

/* ---- Progress responses that the client has requested */

static bool any_starts_after(struct watching *watching, uint64_t revision)
{
    struct watcher *watcher;
    RB_FOREACH (watcher, watcher_tree, &watching->all)
        if (watcher->future_start > revision)
            return true;
    return false;
}

/* Chooses the revision that a progress response will report, and starts waiting for the watchers
 * that have not reached that revision.
 *
 * As in etcd, no response is sent if any watcher starts after that revision.  The reason is that a
 * client that reconnects resumes all its watchers from the reported revision.  A watcher with a
 * later start would then get events that it did not ask for. */
static void begin_progress(struct call *call)
{
    struct watching *watching = call->rpc->state;
    struct watcher *watcher;
    if (rpc_failed(call, 0))
        return;
    uint64_t revision = max_u64(call->node_status.revision, watching->sent_revision);
    if (any_starts_after(watching, revision)) {
        watching->busy = false;
        stream_wake(call);
        return;
    }
    watching->progress_revision = revision;
    RB_FOREACH (watcher, watcher_tree, &watching->all) {
        if (watcher->next_revision > watching->progress_revision)
            continue;
        watching->n_lagging++;
        /* The progress response must wait until this watcher has reached `revision`.  But the
         * watcher may be in a long poll (OP_WATCH) for a change that never comes.  `cancelled`
         * makes the poll return early and successfully, so the watcher can catch up with the node's
         * current revision. */
        atomic_store_explicit(&watcher->call->op.cancelled, true, memory_order_relaxed);
    }
    if (watching->n_lagging > 0)
        call_submit(call_new(call->worker, NULL), OP_SCAN_PARKED, call_end);
    stream_wake(call);
}

static void end_progress(struct call *call)
{
    struct watching *watching = call->rpc->state;
    respond(call, watching->progress_revision, (Etcd__WatchResponse){ .watch_id = NO_WATCHER });
    watching->progress_revision = 0;
    watching->busy = false;
    while (!TAILQ_EMPTY(&watching->held))
        move_to_list(TAILQ_FIRST(&watching->held), &watching->stalled);
}

/* ---- The client's requests */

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
        watching->busy = watching->has_requested_progress = true;
        catch_up(call, call, true, begin_progress);
    }
}

/* Ends a gRPC stream that has no watchers, and can get no more.  etcd's Java client leaves one
 * behind for each watch.  In the JSON gateway, the input of every stream has ended. */
static void end_if_unused(struct call *call)
{
    const struct watching *watching = call->rpc->state;
    if (call->rpc->grpc != NULL && stream_input_ended(call) && RB_EMPTY(&watching->all) &&
        !watching->busy)
        stream_finish(call);
}

static bool may_send(const struct watching *watching)
{
    return watching->exclusive_sender == NULL && watching->end.text == NULL;
}

static void on_ready(struct call *call)
{
    struct watching *watching = call->rpc->state;
    if (watching->end.text != NULL)
        return;
    if (watching->exclusive_sender == NULL && watching->awaiting_created != NULL)
        on_first_read(watching->awaiting_created->call);
    if (watching->exclusive_sender != NULL) {
        if (!watching->exclusive_sender->call->submitted)
            read_changes(watching->exclusive_sender);
        return;
    }
    if (watching->progress_revision > 0 && watching->n_lagging == 0)
        end_progress(call);
    while (may_send(watching) && !stream_is_behind(call) && watching->n_rereading < REREADING_MAX &&
           !TAILQ_EMPTY(&watching->stalled)) {
        struct watcher *watcher = TAILQ_FIRST(&watching->stalled);
        move_to_list(watcher, NULL);
        watcher->is_rereading = true;
        watching->n_rereading++;
        read_changes(watcher);
    }
    while (may_send(watching) && !watching->busy) {
        const Etcd__WatchRequest *request = stream_receive(call);
        if (request == NULL)
            break;
        serve(call, request);
    }
    end_if_unused(call);
}

static void on_closed(struct call *call)
{
    struct watching *watching = call->rpc->state;
    while (!RB_EMPTY(&watching->all))
        drop(RB_ROOT(&watching->all));
}

/* ---- A stream without a valid credential
 *
 * Client libraries take a failed stream for a lost connection, and retry without showing the error.
 * So, as in etcd, the stream stays open, and each watcher is refused with its own response. */

static void refuse_all(struct call *call)
{
    const struct watching *watching = call->rpc->state;
    const Etcd__WatchRequest *request;
    char text[DENIAL_TEXT_MAX];
    if (!call_auth_is_enabled(call))
        rpc_fail(call, (struct rpc_error){ GRPC_UNAVAILABLE, "auth was disabled: watch again" });
    for (request = stream_receive(call); request != NULL; request = stream_receive(call))
        if (request->create_request != NULL)
            refuse(call, error_denial_text(watching->auth_error, text));
    /* If the request that opened the stream was large, it counts against the clients' memory budget
     * (`rpc->reserved`) until the stream ends.  An unauthenticated client must not tie up that
     * memory, so close the stream. */
    if (call->rpc->reserved > 0)
        rpc_fail(call, watching->auth_error);
    end_if_unused(call);
}

void etcd_watch(struct call *call)
{
    static const struct stream_events events = {
        .ready = on_ready, .closed = on_closed, .wind_down = wind_down, .may_pause = true
    };
    static const struct stream_events anonymous_events = { .ready = refuse_all };
    struct watching *watching = rpc_state(call, sizeof *watching);
    watching->auth_error = rpc_identity_error(call);
    TAILQ_INIT(&watching->stalled);
    TAILQ_INIT(&watching->held);
    stream_open(call, call->is_anonymous ? &anonymous_events : &events);
}
