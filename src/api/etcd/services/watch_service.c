/* watch_service.c - Watch: many watchers on one stream.
 *
 * Each watcher is a cursor into the history with an operation of its own.  While the client is
 * behind, changes are dropped and the cursor stays, so a slow client holds no memory.  A response
 * has only whole revisions, because clients resume after the last event that they got.
 *
 * A progress response at revision R promises that every watcher has all events up to R, and none
 * beyond.  So later events are held back until all watchers have passed R. */
#include "../key_range.h"
#include "../rpc_stream.h"
#include "services.h"

#include <bsd/sys/tree.h>

enum {
    NO_WATCHER = -1,
    NOTIFY_MS = 5000,             /* between notifications of an idle watcher that wants them */
    RESUMED_MAX = 16,             /* stalled watchers that resume at a time */
    FRAGMENT_BYTES = 1024 * 1024,
};

struct watcher {
    RB_ENTRY(watcher) by_id;
    TAILQ_ENTRY(watcher) link;
    struct watchers *list;  /* in which it waits without an operation; or NULL */
    struct call *stream, *call;
    int64_t id;
    uint64_t next;          /* all events before this revision were sent */
    uint64_t future;        /* the revision that it starts at, if the store was not there yet */
    bool no_puts, no_deletes, notifies, fragments, resumed;
    struct watch_cursor watch;
    struct watch_parts buffered; /* not sent yet */
    size_t reserved;          /* for these */
    size_t cost;              /* reserved for the watcher itself */
    unsigned char bounds[];
};
TAILQ_HEAD(watchers, watcher);
RB_HEAD(watcher_tree, watcher);

struct watching {
    struct watcher_tree all;
    int64_t next_id;
    bool busy;               /* a request is being served; the next one waits */
    uint64_t sent;           /* the highest revision that a response had */
    uint64_t progress;       /* R; 0: no progress response is due */
    size_t n_lagging;        /* watchers that have not passed R */
    struct watchers stalled; /* until the client catches up */
    struct watchers held;    /* until the progress response is sent */
    unsigned n_resumed;
};

static int compare_ids(const struct watcher *a, const struct watcher *b)
{
    return (a->id > b->id) - (a->id < b->id);
}

RB_GENERATE_INTERNAL(watcher_tree, watcher, by_id, compare_ids, static __attribute__((unused)))

static struct watching *watching_of(const struct watcher *watcher)
{
    return watcher->stream->rpc->state;
}

static struct watcher *find(struct watching *watching, int64_t id)
{
    return RB_FIND(watcher_tree, &watching->all, &(struct watcher){ .id = id });
}

static void respond(struct call *call, uint64_t revision, Etcd__WatchResponse response)
{
    struct watching *watching = call->rpc->state;
    Etcd__Header header = rpc_header(call, revision);
    response.base = (ProtobufCMessage)PROTOBUF_C_MESSAGE_INIT(&etcd__watch_response__descriptor);
    response.header = &header;
    if (response.cancel_reason == NULL)
        response.cancel_reason = field_of_text("");
    if (revision > watching->sent)
        watching->sent = revision;
    stream_send(call, &response);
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

/* It has processed its changes: another stalled watcher may read. */
static void release_buffered(struct watcher *watcher)
{
    watch_parts_clear(&watcher->buffered);
    rpc_release(watcher->stream, watcher->reserved);
    watcher->reserved = 0;
    if (!watcher->resumed)
        return;
    watcher->resumed = false;
    watching_of(watcher)->n_resumed--;
    stream_wake(watcher->stream);
}

static void drop(struct watcher *watcher)
{
    release_buffered(watcher);
    advance(watcher, UINT64_MAX);
    move_to_list(watcher, NULL);
    RB_REMOVE(watcher_tree, &watching_of(watcher)->all, watcher);
    rpc_release(watcher->stream, watcher->cost);
    stream_end_child(watcher->stream, watcher->call);
}

static void cancel(struct watcher *watcher, Etcd__WatchResponse response)
{
    response.canceled = true;
    response.watch_id = response.created ? NO_WATCHER : watcher->id;
    respond(watcher->stream, rpc_revision(worker_node_status(watcher->call->worker)), response);
    drop(watcher);
}

/* A refusal concerns this watcher; with any other error the client should try another node. */
static void fail(struct watcher *watcher, enum err err, bool is_new)
{
    Etcd__WatchResponse response = { .created = is_new };
    if (err == ERR_COMPACTED) {
        response.compact_revision = (int64_t)watcher->call->op.watch.oldest;
    } else if (err == ERR_FORBIDDEN) {
        response.cancel_reason = field_of_text(
            "rpc error: code = PermissionDenied desc = etcdserver: permission denied");
    } else {
        rpc_fail(watcher->stream, error_of(err, NULL));
        return;
    }
    cancel(watcher, response);
}

/* ---- events */

static uint64_t revision_of(const struct blob *part)
{
    struct changes_head head;
    changes_read_head(blob_slice(part), &head);
    return head.at.revision;
}

static Etcd__KeyValue *version_of(struct arena *arena, struct slice key, const struct kv_version *v)
{
    return key_value_of(arena, &(struct kv_item){ key, v->value, v->revision, v->create_revision,
                                                  v->version, v->lease });
}

static Etcd__Event *event_of(struct arena *arena, const struct kv_change *change, uint64_t revision,
                             bool with_previous)
{
    Etcd__Event *event = MESSAGE_NEW(arena, event);
    event->type = change->exists ? ETCD__EVENT__TYPE__PUT : ETCD__EVENT__TYPE__DELETE;
    event->kv = version_of(arena, change->key, &change->after);
    event->kv->mod_revision = (int64_t)revision;
    if (with_previous && change->existed && !change->old_omitted)
        event->prev_kv = version_of(arena, change->key, &change->before);
    return event;
}

/* Sends what was gathered of the revisions before `end`. */
static void send_events(struct watcher *watcher, uint64_t end)
{
    Etcd__WatchResponse response = { .watch_id = watcher->id, .fragment = true };
    struct blob **parts = watcher->buffered.at;
    struct arena arena = { 0 };
    struct kv_change change;
    size_t bytes = 0;
    for (uint32_t i = 0; i < watcher->buffered.n && revision_of(parts[i]) < end; i++) {
        for (size_t at = 0; changes_next(blob_slice(parts[i]), &at, &change);) {
            if (!watch_contains(&watcher->watch, change.key) ||
                (change.exists ? watcher->no_puts : watcher->no_deletes))
                continue;
            Etcd__Event *event =
                event_of(&arena, &change, revision_of(parts[i]), watcher->watch.previous);
            size_t size = watcher->fragments ? protobuf_c_message_get_packed_size(&event->base) : 0;
            if (bytes > 0 && bytes + size > FRAGMENT_BYTES) {
                respond(watcher->stream, end - 1, response);
                response.n_events = bytes = 0;
            }
            bytes += size;
            MESSAGE_ADD(&arena, &response, events, event);
        }
    }
    response.fragment = false;
    if (response.n_events > 0)
        respond(watcher->stream, end - 1, response);
    arena_clear(&arena);
}

static void on_changes(struct call *call);

static void read_changes(struct watcher *watcher)
{
    struct call *call = watcher->call;
    watcher->watch.no_wait = watcher->resumed || watcher->watch.part > 0 ||
                             watcher->next <= watching_of(watcher)->progress;
    atomic_store_explicit(&call->op.cancelled, false, memory_order_relaxed);
    call->parameters.timeout_ms = watcher->notifies ? NOTIFY_MS : WATCH_WAIT_MAX_MS;
    call_watch(call, &watcher->watch, on_changes);
}

/* Everything before `end` has been read: sends as much of it as may be sent now. */
static void deliver(struct watcher *watcher, uint64_t end)
{
    struct watching *watching = watching_of(watcher);
    bool behind = stream_is_behind(watcher->stream);
    uint64_t first = watcher->buffered.n > 0 ? revision_of(watcher->buffered.at[0]) : end;
    if (first < end && behind) {
        end = first;
        move_to_list(watcher, &watching->stalled);
    } else if (first < end && watching->progress > 0 && end > watching->progress + 1) {
        end = first > watching->progress ? first : watching->progress + 1;
        move_to_list(watcher, &watching->held);
    }
    if (first < end)
        send_events(watcher, end);
    else if (watcher->notifies && !watcher->watch.no_wait && !behind && watching->progress == 0 &&
             end != watcher->future)
        respond(watcher->stream, end - 1, (Etcd__WatchResponse){ .watch_id = watcher->id });
    release_buffered(watcher);
    advance(watcher, end);
    watcher->watch.revision = end;
    watcher->watch.part = 0;
}

static void on_changes(struct call *call)
{
    struct watcher *watcher = call->ctx;
    const struct watch_cursor *watch = &watcher->watch;
    const struct watch_parts *parts = &call->op.watch.parts;
    enum err err = call->op.err;
    size_t bytes = 0;
    for (uint32_t i = 0; i < parts->n; i++) {
        watch_parts_add(&watcher->buffered, parts->at[i]);
        bytes += parts->at[i]->size;
    }
    op_clear_result(&call->op); /* the watcher may be stalled */
    if (err == OK && watch->part > 0 && watch->revision == watcher->next) { /* a large revision */
        watcher->reserved += bytes;
        err = rpc_reserve(watcher->stream, bytes) ? OK : ERR_OVERLOADED;
    } else if (err == OK) {
        deliver(watcher, watch->revision);
    }
    if (err != OK)
        fail(watcher, err, false);
    else if (watcher->list == NULL)
        read_changes(watcher);
}

/* ---- creating: a read for the current revision, then a first read of changes, which checks the
 * permission */

static void on_first_read(struct call *call)
{
    struct watcher *watcher = call->ctx;
    watching_of(watcher)->busy = false;
    stream_wake(watcher->stream);
    if (call->op.err != OK && call->op.err != ERR_COMPACTED) {
        fail(watcher, call->op.err, true);
        return;
    }
    respond(watcher->stream, call->node.revision,
            (Etcd__WatchResponse){ .watch_id = watcher->id, .created = true });
    if (watcher->next < call->node.compacted) {
        call->op.err = ERR_COMPACTED;
        if (call->op.watch.oldest < call->node.compacted)
            call->op.watch.oldest = call->node.compacted;
    }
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
    if (watcher->next > call->node.revision + 1)
        watcher->future = watcher->next;
    watcher->watch.revision = watcher->next;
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
    watcher->stream = call;
    watcher->call = child;
    watcher->cost = size + sizeof *child;
    slice_copy(slice_copy(watcher->bounds, lower), upper);
    watcher->watch.lower = slice_of(watcher->bounds, lower.size);
    /* The range of a single key is [key, key + NUL). */
    watcher->watch.upper = slice_of(watcher->bounds + lower.size, upper.size + !range.ranged);
    arena_clear(&arena);
    watcher->next = request->start_revision > 0 ? (uint64_t)request->start_revision : 0;
    watcher->watch.previous = request->prev_kv;
    watcher->notifies = request->progress_notify;
    watcher->fragments = request->fragment;
    for (size_t i = 0; i < request->n_filters; i++) {
        watcher->no_puts |= request->filters[i] == ETCD__WATCH_CREATE__FILTER__NOPUT;
        watcher->no_deletes |= request->filters[i] == ETCD__WATCH_CREATE__FILTER__NODELETE;
    }
    return watcher;
}

static const char *why_refused(struct watching *watching, const Etcd__WatchCreate *request)
{
    struct slice end = slice_of_field(request->range_end);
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
        respond(call, rpc_revision(worker_node_status(call->worker)),
                (Etcd__WatchResponse) { .watch_id = NO_WATCHER,
                                        .created = true,
                                        .canceled = true,
                                        .cancel_reason = field_of_text(why) });
        return;
    }
    while (request->watch_id == 0 && find(watching, watching->next_id) != NULL)
        watching->next_id++;
    struct watcher *watcher = new_watcher(call, request);
    watcher->id = request->watch_id != 0 ? request->watch_id : watching->next_id++;
    RB_INSERT(watcher_tree, &watching->all, watcher);
    watching->busy = true;
    if (rpc_reserve(call, watcher->cost))
        rpc_read_available(watcher->call, read_first);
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
    if (any_starts_after(watching, revision + 1)) {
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
        call_submit(call_new(call->worker, NULL), OP_SWEEP_WATCHES, call_end);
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
    } else if (request->progress_request != NULL) {
        watching->busy = true;
        rpc_read_available(call, begin_progress);
    }
}

static void on_ready(struct call *call)
{
    struct watching *watching = call->rpc->state;
    const Etcd__WatchRequest *request;
    if (watching->progress > 0 && watching->n_lagging == 0)
        end_progress(call);
    while (watching->n_resumed < RESUMED_MAX && !TAILQ_EMPTY(&watching->stalled)) {
        struct watcher *watcher = TAILQ_FIRST(&watching->stalled);
        move_to_list(watcher, NULL);
        watcher->resumed = true;
        watching->n_resumed++;
        read_changes(watcher);
    }
    while (!watching->busy && (request = stream_receive(call)) != NULL)
        serve(call, request);
}

static void on_closed(struct call *call)
{
    struct watching *watching = call->rpc->state;
    while (!RB_EMPTY(&watching->all))
        drop(RB_ROOT(&watching->all));
}

void etcd_watch(struct call *call)
{
    static const struct stream_events events = { on_ready, on_closed };
    struct watching *watching = rpc_state(call, sizeof *watching);
    TAILQ_INIT(&watching->stalled);
    TAILQ_INIT(&watching->held);
    stream_open(call, &events);
}
