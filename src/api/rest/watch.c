/* watch.c - GET /watch: streams changes as they happen; with ?wait=, returns the first ones.
 *
 * The call lives as long as the response.  Each operation returns the changes after the previous
 * one.  The next is submitted once the client has read them, so a slow client affects no others. */
#include "../handlers.h"

#include "watch_format.h"

#include <holdfast/memory_limit.h>

enum {
    HEARTBEAT_MS = 15 * 1000,
    POLLED_BYTES_MAX = 2 * COMMAND_SIZE_MAX, /* of one revision in a single response */
};

/* What to send next.  With ?initial: the existing keys by page, a "synced" line, then changes. */
enum stage { STAGE_CHANGES, STAGE_KEYS, STAGE_SYNCED };

/* Stored in call->ctx. */
struct watching {
    enum stage stage;
    struct watch_cursor watch;
    struct watch_format text;
    struct http_stream *stream; /* NULL: not started, or finished */
    uint64_t open;              /* this revision was sent in part; 0: none */
    struct kv_page polled;      /* with ?wait=: the changes received so far */
    unsigned char bounds[];
};

/* ---- the stream */

static void next(void *arg);

/* After ERR_COMPACTED; 0: not known. */
static uint64_t oldest_revision(const struct call *call)
{
    return call->op.type == OP_WATCH ? call->op.watch.oldest : 0;
}

/* The op then completes soon.  If the server is stopping, the stream ends with a final line. */
static void cancel_op(struct call *call)
{
    atomic_store_explicit(&call->op.cancelled, true, memory_order_relaxed);
}

static void end(void *arg)
{
    struct call *call = arg;
    struct watching *watching = call->ctx;
    watching->stream = NULL;
    call_on_stop(call, NULL);
    cancel_op(call);
    call_end(call);
}

static void end_with(struct call *call, const struct problem *problem)
{
    struct watching *watching = call->ctx;
    struct json error;
    json_init(&error);
    call_write_problem(&error, problem, oldest_revision(call));
    http_stream_send(watching->stream, watch_format_end(&watching->text, json_slice(&error)));
    json_fini(&error);
    http_stream_end(watching->stream);
    end(call);
}

/* Ends the call with the op's error: as the last line of its stream, or as its response. */
static void fail(struct call *call)
{
    struct problem problem;
    const struct watching *watching = call->ctx;
    enum err err = call->worker->stopping ? ERR_SHUTTING_DOWN : call->op.err;
    if (err == ERR_COMPACTED && watching->stage == STAGE_KEYS)
        problem_set(&problem, err, "restart the watch",
                    "the changes made during the initial listing exceed the history");
    else if (err == ERR_COMPACTED)
        problem_set(&problem, err, "list the keys again, and watch from that list's revision",
                    "the changes from revision %llu are no longer retained; the oldest available "
                    "revision is %llu",
                    (unsigned long long)watching->watch.next.revision,
                    (unsigned long long)oldest_revision(call));
    else if (err == ERR_UNAUTHENTICATED || err == ERR_FORBIDDEN)
        call_explain_denial(call, &problem);
    else
        problem_set(&problem, err, "", "%s", err_text(err));
    uint64_t oldest = err == ERR_COMPACTED ? oldest_revision(call) : 0;
    if (watching->stream != NULL)
        end_with(call, &problem);
    else
        call_fail_with(
            call, &(struct failure){ &problem, OUTCOME_NOT_APPLIED, .oldest_revision = oldest });
}

static void send_text(struct call *call, struct blob *text)
{
    struct watching *watching = call->ctx;
    struct problem problem;
    if (!http_stream_fits(watching->stream, text->size)) {
        blob_unref(text);
        problem_set(&problem, ERR_OVERLOADED,
                    "use from_revision to resume after the last revision received",
                    "large requests and responses in flight have reached the memory limit of %d "
                    "bytes",
                    (int)memory_budget(HTTP_BUFFERED_MAX));
        end_with(call, &problem);
        return;
    }
    call_charge(call, text->size);
    if (http_stream_send(watching->stream, text))
        next(call);
}

static void on_changes(struct call *call)
{
    struct watching *watching = call->ctx;
    const struct kv_page *changes = &call->op.watch.changes;
    uint64_t next_revision = watching->watch.next.revision;
    if (call->op.err != OK || call->worker->stopping) {
        fail(call);
    } else if (changes->size == 0 && watching->open != 0 && next_revision == watching->open) {
        next(call); /* nothing yet in the rest of this revision */
    } else if (changes->size == 0 && watching->open == 0) {
        send_text(call, watch_format_heartbeat(&watching->text, next_revision - 1, false));
    } else {
        struct blob *text =
            watch_format_changes(&watching->text, changes, next_revision, &watching->open);
        op_clear_result(&call->op); /* the client may be slow */
        send_text(call, text);
    }
}

/* All pages show the revision of the first. */
static void on_listed(struct call *call)
{
    struct watching *watching = call->ctx;
    const struct list_result *page = &call->op.list.page;
    if (call->op.err != OK || call->worker->stopping) {
        fail(call);
        return;
    }
    uint64_t revision = call->op.read.seen_revision;
    watching->watch.next = kv_view_at(revision);
    call->parameters.consistency = CONSISTENCY_STALE; /* safe: later pages read this revision */
    struct blob *text = watch_format_initial(&watching->text, &page->items, revision);
    if (page->more) {
        op_next_page(&call->op);
    } else {
        watching->stage = STAGE_SYNCED;
        op_clear_result(&call->op);
    }
    if (text != NULL)
        send_text(call, text);
    else
        next(call);
}

static void next(void *arg)
{
    struct call *call = arg;
    struct watching *watching = call->ctx;
    switch (watching->stage) {
    case STAGE_KEYS:
        call_submit_op(call, on_listed);
        break;
    case STAGE_SYNCED:
        watching->stage = STAGE_CHANGES;
        send_text(call,
                  watch_format_heartbeat(&watching->text, watching->watch.next.revision - 1, true));
        break;
    case STAGE_CHANGES:
        watching->watch.no_wait = watching->open != 0;
        call_watch(call, &watching->watch, on_changes);
        break;
    }
}

static void begin(struct call *call)
{
    struct watching *watching = call->ctx;
    const struct http_stream_events events = { next, end, call };
    const char *type = watching->text.server_sent ? "text/event-stream" : "application/x-ndjson";
    if (call->op.err != OK) {
        fail(call);
        return;
    }
    watching->stream = call_reply_stream(call, type, NULL, 0, HTTP_STREAM_LIVE, &events);
    if (watching->stream == NULL) {
        call_end(call);
        return;
    }
    call_on_stop(call, cancel_op);
    call->parameters.timeout_ms =
        call->parameters.heartbeat_ms > 0 ? call->parameters.heartbeat_ms : HEARTBEAT_MS;
    if (watching->stage == STAGE_KEYS)
        on_listed(call);
    else
        on_changes(call);
}

/* ---- the long poll: one response, with the first available changes */

static void clear_polled(void *watching)
{
    kv_page_clear(&((struct watching *)watching)->polled);
}

static void reply_polled(struct call *call)
{
    struct watching *watching = call->ctx;
    struct json out;
    json_init_object(&out);
    json_u64(&out, "revision", watching->watch.next.revision - 1);
    json_open(&out, "changes", '[');
    watch_format_add(&out, &watching->text, &watching->polled, watching->watch.next.revision);
    json_close(&out, ']');
    call->started_us = call_now_us(call); /* waiting does not count as a slow request */
    call_reply_object(call, 200, &out);
}

/* Adds the received changes to `polled`.  An incomplete revision is left for the next request,
 * unless it is the first.  False: more of it is needed. */
static bool buffer_changes(struct watching *watching, const struct kv_page *changes)
{
    struct kv_position next = watching->watch.next;
    kv_page_append(&watching->polled, kv_page_slice(changes));
    uint64_t first = watch_revision_at(&watching->polled, 0);
    return next.sub == 0 || (first != 0 && first < next.revision);
}

static void polled(struct call *call)
{
    struct watching *watching = call->ctx;
    if (call->op.err != OK) {
        fail(call);
    } else if (buffer_changes(watching, &call->op.watch.changes)) {
        reply_polled(call);
    } else if (watching->polled.size > POLLED_BYTES_MAX) {
        call_fail_err(call, ERR_TOO_LARGE,
                      "a revision is too large for a single response; watch without wait");
    } else {
        watching->watch.no_wait = true;
        call_watch(call, &watching->watch, polled);
    }
}

/* ---- the request */

static void start_watch(struct call *call)
{
    struct watching *watching = call->ctx;
    const struct parameters *parameters = &call->parameters;
    if (parameters->given & PARAM_WAIT) {
        call->parameters.timeout_ms = parameters->wait_ms;
        call->clear_ctx = clear_polled;
        call_watch(call, &watching->watch, polled);
        return;
    }
    watching->watch.no_wait = true;
    call_watch(call, &watching->watch, begin);
}

static void start_with_listing(struct call *call)
{
    struct watching *watching = call->ctx;
    struct list_query query = { .start = watching->watch.lower,
                                .end = watching->watch.upper,
                                .keys_only = watching->watch.keys_only,
                                .limit = PAGE_KEYS_MAX };
    watching->stage = STAGE_KEYS;
    call_list(call, &query, 0, begin);
}

static void start_from_now(struct call *call)
{
    struct watching *watching = call->ctx;
    if (call_op_failed(call))
        return;
    watching->watch.next = kv_view_at(call->node.revision);
    start_watch(call);
}

/* The keys that the parameters name, as a range; copied, since the request ends before the
 * response. */
static void set_range(struct call *call)
{
    const struct parameters *parameters = &call->parameters;
    const struct list_query query = { .prefix = parameters->prefix,
                                      .start = parameters->start,
                                      .end = parameters->end };
    unsigned char buf[KEY_SIZE_MAX];
    struct slice lower = parameters->key, upper = parameters->key;
    bool is_key = (parameters->given & PARAM_KEY) != 0;
    if (!is_key)
        list_query_range(&query, buf, &lower, &upper);
    struct watching *watching = call->ctx =
        memory_new(sizeof *watching + lower.size + upper.size + is_key);
    /* A single key's upper bound is the key plus a zero byte. */
    slice_copy(slice_copy(watching->bounds, lower), upper);
    watching->watch.lower = slice_of(watching->bounds, lower.size);
    watching->watch.upper = slice_of(watching->bounds + lower.size, upper.size + is_key);
}

static bool check(const struct parameters *parameters, struct problem *problem)
{
    uint32_t given = parameters->given;
    if ((given & PARAM_KEY) != 0 && (given & (PARAM_PREFIX | PARAM_START | PARAM_END)) != 0)
        return problem_invalid(problem,
                               "parameter \"key\" names one key; prefix, start and end cannot be "
                               "combined with it");
    if ((given & PARAM_WAIT) != 0 && (given & PARAM_HEARTBEAT) != 0)
        return problem_invalid(
            problem, "parameter \"wait\" asks for a single response, which has no heartbeat");
    if ((given & PARAM_INITIAL) != 0 && (given & (PARAM_WAIT | PARAM_FROM_REVISION)) != 0)
        return problem_invalid(problem,
                               "parameter \"initial\" starts from the current keys; it cannot be "
                               "combined with wait or from_revision");
    if (parameters->keys_only && parameters->previous)
        return problem_invalid(problem,
                               "parameter \"previous\" asks for values, which keys_only omits");
    return true;
}

/* A reconnecting browser repeats its request and adds the id of the last event. */
static void resume(struct call *call)
{
    const char *last = http_request_header(call->http, "Last-Event-ID");
    uint64_t revision;
    if (last == NULL || !slice_number(slice_text(last), &revision) || revision == 0 ||
        revision >= UINT64_MAX - 1)
        return;
    call->parameters.given |= PARAM_FROM_REVISION;
    call->parameters.from_revision = revision + 1;
    call->parameters.initial = false;
}

void watch_get(struct call *call)
{
    const struct parameters *parameters = &call->parameters;
    struct problem problem;
    if (!check(parameters, &problem)) {
        call_fail(call, &problem);
        return;
    }
    set_range(call);
    struct watching *watching = call->ctx;
    watching->watch.needs_leader = parameters->consistency != CONSISTENCY_STALE;
    watching->text.previous = watching->watch.previous = parameters->previous;
    watching->text.keys_only = watching->watch.keys_only = parameters->keys_only;
    watching->text.server_sent =
        kv_accepts(call->http, "text/event-stream") && (parameters->given & PARAM_WAIT) == 0;
    if (watching->text.server_sent)
        resume(call);
    watching->watch.next.revision = parameters->from_revision;
    if (parameters->initial)
        start_with_listing(call);
    else if (parameters->given & PARAM_FROM_REVISION)
        start_watch(call);
    else
        call_submit(call, OP_BARRIER, start_from_now);
}
