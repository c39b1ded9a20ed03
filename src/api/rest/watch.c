/* watch.c - GET /watch streams the changes of a range of keys as they happen.  With ?wait= it is a
 * long poll instead, which returns the first changes and ends.
 *
 * The handler asks the node for the changes after a position in the history, and sends them to the
 * client.  It asks for the following changes only when the client has read the previous ones.  So
 * nothing queues up for a slow client, and other clients are not affected.  All these requests to
 * the node use one `struct call`, which exists until the response ends. */
#include <api/call.h>
#include <api/client_budgets.h>
#include <api/parameters.h>
#include <api/problem.h>
#include <api/respond.h>
#include <api/rest/handlers.h>
#include <api/rest/watch_format.h>
#include <api/security/request_checks.h>
#include <api/watch_end.h>
#include <base/blob.h>
#include <base/encoding/json.h>
#include <base/encoding/text.h>
#include <base/err.h>
#include <base/limits.h>
#include <base/os/memory_limit.h>
#include <base/pattern.h>
#include <base/slice.h>
#include <http/http.h>
#include <node/change_page.h>
#include <node/op.h>
#include <statemachine/statemachine_reads.h>
#include <wire/command/command_result.h>
#include <wire/kv.h>

#include <string.h>

enum { HEARTBEAT_MS = 15 * 1000 };

static const char LIST_AGAIN[] = "list the keys again, and watch from that list's revision";

/* What a watch sends next. */
enum stage {
    STAGE_CHANGES, /* The stream sends changes as they happen. */
    STAGE_KEYS,    /* With ?initial, the stream first sends the existing keys, page by page. */
    STAGE_SYNCED,  /* After the last existing key, the stream sends the line "synced". */
    /* One revision has too many changes to send at once, so a long poll sends them in parts. */
    STAGE_POLL_PARTS,
    STAGE_POLL_SENT /* The long poll has sent the last part, and only has to end the response. */
};

/* The state of one watch, stored in call->ctx. */
struct watching {
    enum stage stage;
    struct watch_cursor watch;
    struct watch_format format;
    /* The streaming response.  NULL before it has started and after it has ended. */
    struct http_stream *stream;
    /* A large revision is sent in several parts.  This is the revision whose last part is still to
     * be sent, or 0. */
    uint64_t partial_revision;
    unsigned char bounds[]; /* Holds the bytes of watch.lower, watch.upper and watch.match. */
};

/* ---- Formatting changes once for all watches that get the same page */

/* Returns a new reference to the text that `encode` produces from the changes in call->op.  Watches
 * that get the same changes share one struct change_page, which caches the text for each format.
 * So the result of `encode` must depend only on the changes and the format. */
static struct blob *shared_text(struct call *call, struct blob *(*encode)(void *call))
{
    const struct watching *watching = call->ctx;
    const struct watch_format *options = &watching->format;
    const struct change_format format = {
        encode, { options->server_sent, options->previous, options->keys_only, options->timeline }
    };
    return change_page_encode(call->op.watch.page, &format, call);
}

static bool has_whole_revisions(const struct call *call)
{
    const struct watching *watching = call->ctx;
    bool ends_at_revision_boundary = watching->watch.next.sub == 0;
    return call->op.watch.page != NULL && ends_at_revision_boundary;
}

static struct blob *format_lines(void *arg)
{
    struct call *call = arg;
    struct watching *watching = call->ctx;
    call->worker->watch_encodings++;
    return watch_format_changes(&watching->format, &call->op.watch.changes,
                                watching->watch.next.revision, &watching->partial_revision);
}

/* Formats the JSON response to a long poll.  The JSON object is left open, because
 * call_reply_object closes it when it sends the response.  The changes in `call->op` must not end
 * in the middle of a revision. */
static struct blob *format_poll(void *arg)
{
    struct call *call = arg;
    const struct watching *watching = call->ctx;
    struct json out;
    call->worker->watch_encodings++;
    watch_format_poll(&out, &watching->format, &call->op.watch.changes,
                      watching->watch.next.revision);
    struct blob *text = blob_copy(json_slice(&out));
    json_fini(&out);
    return text;
}

/* ---- The streaming response */

static void continue_stream(void *arg);

/* After ERR_COMPACTED, returns the oldest revision that can still be watched, or 0 if the node has
 * not reported it. */
static uint64_t oldest_revision(const struct call *call)
{
    return call->op.type == OP_WATCH ? call->op.watch.oldest : 0;
}

/* Makes the node complete the pending watch request soon, even if no key has changed. */
static void cancel_op(struct call *call)
{
    atomic_store_explicit(&call->op.cancelled, true, memory_order_relaxed);
}

static void end_watch(void *arg)
{
    struct call *call = arg;
    struct watching *watching = call->ctx;
    watching->stream = NULL;
    call_on_stop(call, NULL);
    cancel_op(call);
    call_end(call);
}

static void end_stream_with_error(struct call *call, const struct problem *problem)
{
    struct watching *watching = call->ctx;
    struct json error;
    /* A long poll's body is one JSON document, so an error cannot be appended to it.  Break the
     * connection instead, so that the client sees that the response is incomplete. */
    if (call->parameters.given & PARAM_WAIT) {
        http_stream_abort(watching->stream);
        end_watch(call);
        return;
    }
    json_init(&error);
    call_write_problem(&error, problem, oldest_revision(call));
    http_stream_send(watching->stream,
                     watch_format_end(call->is_event_source, json_slice(&error), problem->err, 0));
    json_fini(&error);
    http_stream_end(watching->stream);
    end_watch(call);
}

/* Sends a last heartbeat, if the client can resume after it (watch_end.h). */
static void report_position(struct call *call)
{
    const struct watching *watching = call->ctx;
    bool is_between_revisions = watching->stage == STAGE_CHANGES && watching->partial_revision == 0;
    if (is_between_revisions && (call->op.err == OK || watch_can_resume_after(call->op.err)))
        http_stream_send(
            watching->stream,
            watch_format_heartbeat(&watching->format, watching->watch.next.revision - 1, false));
}

/* Ends the watch with the error in `call->op`.  If the response stream has begun, the error is sent
 * as its last line.  Otherwise the client gets an ordinary error response. */
static void fail(struct call *call)
{
    struct problem problem;
    const struct watching *watching = call->ctx;
    enum err err = call->worker->stopping ? ERR_SHUTTING_DOWN : call->op.err;
    if (watching->stream == NULL && err == call->op.err && err != ERR_COMPACTED) {
        call_fail_op(call);
        return;
    }
    if (err == ERR_COMPACTED && watching->stage == STAGE_KEYS)
        problem_set(&problem, err, "restart the watch",
                    "the changes made during the initial listing exceed the history");
    else if (err == ERR_COMPACTED)
        problem_set(&problem, err, LIST_AGAIN,
                    "the changes from revision %llu are no longer retained; the oldest available "
                    "revision is %llu",
                    (unsigned long long)watching->watch.next.revision,
                    (unsigned long long)oldest_revision(call));
    else if (err == ERR_UNAUTHENTICATED || err == ERR_FORBIDDEN)
        call_explain_denial(call, &problem);
    else
        call_explain_error(call, err, &problem);
    uint64_t oldest = err == ERR_COMPACTED ? oldest_revision(call) : 0;
    if (watching->stream == NULL) {
        call_fail_with(
            call, &(struct failure){ &problem, OUTCOME_NOT_APPLIED, .oldest_revision = oldest });
        return;
    }
    report_position(call);
    end_stream_with_error(call, &problem);
}

static void send_text(struct call *call, struct blob *text)
{
    struct watching *watching = call->ctx;
    struct problem problem;
    if (!http_stream_fits(watching->stream, text->size)) {
        blob_unref(text);
        call_name_buffer_limit(call);
        problem_set(&problem, ERR_OVERLOADED,
                    "use from_revision to resume after the last revision received",
                    "large requests and responses in flight have reached the memory limit of %d "
                    "bytes",
                    (int)memory_budget(HTTP_BUFFERED_MAX));
        end_stream_with_error(call, &problem);
        return;
    }
    call_count_sent_bytes(call, text->size);
    if (http_stream_send(watching->stream, text))
        continue_stream(call);
}

static void on_changes(struct call *call)
{
    struct watching *watching = call->ctx;
    const struct encoded_items *changes = &call->op.watch.changes;
    uint64_t next_revision = watching->watch.next.revision;
    /* A stopping node still sends the changes that it has read, because the cursor is past them. */
    if (call->op.err != OK || (call->worker->stopping && changes->size == 0)) {
        fail(call);
    } else if (changes->size == 0 && watching->partial_revision != 0 &&
               next_revision == watching->partial_revision) {
        /* The node is still reading `partial_revision`, a large revision, page by page.  The latest
         * page has no changes to the watched keys, so send nothing and ask for the next page. */
        continue_stream(call);
    } else if (changes->size == 0 && watching->partial_revision == 0) {
        send_text(call, watch_format_heartbeat(&watching->format, next_revision - 1, false));
    } else {
        /* Watches that get the same changes can share one formatted text.  But if a revision is
         * split over several pages, format_lines uses or updates this watch's own
         * `partial_revision`, so the text cannot be shared. */
        bool can_share = watching->partial_revision == 0 && has_whole_revisions(call);
        struct blob *text = can_share ? shared_text(call, format_lines) : format_lines(call);
        /* Release the changes now, because a slow client may take long to read the text. */
        op_clear_result(&call->op);
        send_text(call, text);
    }
}

/* Sends one page of the existing keys to a client that asked for them with ?initial.  All pages are
 * read at the revision of the first page, and the watch for changes starts right after that
 * revision. */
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
    /* Later pages of keys are read at the first page's revision.  This node already has that
     * revision, and the data at a given revision never changes, so a stale read is enough. */
    call->parameters.consistency = CONSISTENCY_STALE;
    struct blob *text = watch_format_initial(&watching->format, &page->items, revision);
    if (page->more) {
        op_next_page(&call->op);
    } else {
        watching->stage = STAGE_SYNCED;
        op_clear_result(&call->op);
    }
    if (text != NULL)
        send_text(call, text);
    else
        continue_stream(call);
}

static void on_poll_part(struct call *call)
{
    struct watching *watching = call->ctx;
    const struct encoded_items *changes = &call->op.watch.changes;
    bool is_last = watching->watch.next.revision > watching->partial_revision;
    if (call->op.err != OK || call->worker->stopping) {
        fail(call);
    } else if (changes->size == 0 && !is_last) {
        continue_stream(call);
    } else {
        struct blob *text =
            watch_format_poll_part(&watching->format, changes, watching->partial_revision, is_last);
        op_clear_result(&call->op);
        watching->stage = is_last ? STAGE_POLL_SENT : STAGE_POLL_PARTS;
        send_text(call, text);
    }
}

/* Continues the watch's response according to its current stage.  Runs whenever the client is ready
 * for more output. */
static void continue_stream(void *arg)
{
    struct call *call = arg;
    struct watching *watching = call->ctx;
    switch (watching->stage) {
    case STAGE_KEYS:
        call_submit_op(call, on_listed);
        break;
    case STAGE_SYNCED:
        watching->stage = STAGE_CHANGES;
        send_text(call, watch_format_heartbeat(&watching->format, watching->watch.next.revision - 1,
                                               true));
        break;
    case STAGE_CHANGES:
    case STAGE_POLL_PARTS:
        watching->watch.no_wait = watching->partial_revision != 0;
        call_watch(call, &watching->watch,
                   watching->stage == STAGE_CHANGES ? on_changes : on_poll_part);
        break;
    case STAGE_POLL_SENT:
        http_stream_end(watching->stream);
        end_watch(call);
        break;
    }
}

/* Begins the streaming response with the media type `type`.  If the client has disconnected, ends
 * the call and returns false. */
static bool open_stream(struct call *call, const char *type)
{
    struct watching *watching = call->ctx;
    const struct http_stream_events events = { continue_stream, end_watch, call };
    watching->stream = call_reply_stream(call, type, NULL, 0, HTTP_STREAM_LIVE, &events);
    if (watching->stream == NULL) {
        call_end(call);
        return false;
    }
    /* If the server shuts down, stop waiting for changes, so that the response can end. */
    call_on_stop(call, cancel_op);
    call->parameters.timeout_ms =
        call->parameters.heartbeat_ms > 0 ? call->parameters.heartbeat_ms : HEARTBEAT_MS;
    return true;
}

/* Makes the next output begin with a heartbeat: a line without changes, which confirms that
 * everything up to `revision` has been sent. */
static void force_heartbeat(struct watching *watching, uint64_t revision)
{
    /* Pretend that the previous line announced more changes of `revision`.  watch_format_changes
     * will find none, and will send a heartbeat to say that the revision is complete. */
    watching->partial_revision = revision;
}

static void begin_stream(struct call *call)
{
    struct watching *watching = call->ctx;
    if (call->op.err != OK) {
        fail(call);
        return;
    }
    watching->format.timeline = call->node_status.timeline;
    if (!open_stream(call, call->is_event_source ? "text/event-stream" : "application/x-ndjson"))
        return;
    if (watching->stage == STAGE_KEYS) {
        on_listed(call);
        return;
    }
    /* The stream must begin with a heartbeat, which gives the client a revision to resume from.  If
     * the first read found no changes, on_changes sends one anyway.  Otherwise force a heartbeat
     * for the revision just before the first change. */
    if (call->op.watch.changes.size > 0)
        force_heartbeat(watching, watch_revision_at(&call->op.watch.changes, 0) - 1);
    on_changes(call);
}

/* ---- The long poll (?wait=), which sends one response with the first available changes */

static void reply_polled(struct call *call)
{
    struct watching *watching = call->ctx;
    uint64_t next_revision = watching->watch.next.revision;
    struct json out;
    watching->format.timeline = call->node_status.timeline;
    if (has_whole_revisions(call)) {
        struct blob *text = shared_text(call, format_poll);
        json_init(&out);
        json_digits(&out, NULL, blob_slice(text));
        blob_unref(text);
        call_reply_object(call, 200, &out);
        return;
    }
    if (watch_format_poll(&out, &watching->format, &call->op.watch.changes, next_revision)) {
        call_reply_object(call, 200, &out);
        return;
    }
    watching->stage = STAGE_POLL_PARTS;
    watching->partial_revision = next_revision;
    op_clear_result(&call->op);
    if (open_stream(call, "application/json"))
        send_text(call, blob_copy(json_slice(&out)));
    json_fini(&out);
}

static void on_polled(struct call *call)
{
    struct watching *watching = call->ctx;
    /* Restart the request's clock, so that the wait is not logged as a slow request. */
    call->started_us = call_now_us(call);
    struct kv_position next = watching->watch.next;
    bool is_evicted = call->op.cancelled && call->limit.text[0] != '\0';
    bool has_advanced = next.revision > call->parameters.from_revision && next.sub == 0;
    if (is_evicted && call->op.err == OK && call->op.watch.changes.size == 0) {
        /* An empty list would say that the time is over. */
        call_fail_cancelled(call);
    } else if (has_advanced && watch_can_resume_after(call->op.err)) {
        /* An error could not carry the position.  The client's next poll meets the error. */
        reply_polled(call);
    } else if (call->op.err != OK) {
        fail(call);
    } else if (call->op.watch.changes.size > 0 || watching->watch.next.sub == 0) {
        reply_polled(call);
    } else {
        /* The long poll timed out while the node was scanning a large revision for changes to the
         * watched keys.  A nonzero `next.sub` shows that the scan stopped inside the revision.  If
         * we replied now, the client's next request would scan that revision again from its
         * beginning.  So let the scan continue, but do not wait for future changes. */
        watching->watch.no_wait = true;
        call_watch(call, &watching->watch, on_polled);
    }
}

/* ---- The request */

static void start_watch(struct call *call);

/* Returns true if the client resumes a watch that began before the cluster was rebuilt from
 * scratch.  The new cluster reuses the old revision numbers for different changes, but its
 * `timeline` id differs from the one that the client sends. */
static bool is_on_other_timeline(const struct call *call)
{
    return call->parameters.timeline != 0 &&
           call->parameters.timeline != call->node_status.timeline;
}

/* Returns true if this node's history includes the last revision that the client has seen. */
static bool has_position(const struct call *call)
{
    return !is_on_other_timeline(call) &&
           call->parameters.from_revision - 1 <= call->node_status.revision;
}

static void on_caught_up(struct call *call)
{
    if (call_op_failed(call))
        return;
    if (has_position(call))
        start_watch(call);
    else if (is_on_other_timeline(call))
        call_reject(call, ERR_COMPACTED, LIST_AGAIN,
                    "the watch comes from another timeline: this cluster was rebuilt, or is "
                    "another one");
    else
        call_reject(call, ERR_COMPACTED, LIST_AGAIN,
                    "the watch continues after revision %llu, but the latest revision is %llu: "
                    "this cluster may have been rebuilt",
                    (unsigned long long)call->parameters.from_revision - 1,
                    (unsigned long long)call->node_status.revision);
}

/* Runs after the watch's first read of changes, which checks the client's permission and does not
 * wait for future changes.  Nothing has been sent to the client yet.  Begins the stream or, for a
 * long poll (?wait=), replies with the changes or starts to wait for some. */
static void on_first_changes(struct call *call)
{
    struct watching *watching = call->ctx;
    if (call->op.err != OK) {
        fail(call);
    } else if (!has_position(call)) {
        /* The client wants to resume from a revision that this node does not have.  The node may
         * just be lagging, so let it catch up with the leader before refusing the watch. */
        call_prepare(call, OP_BARRIER);
        call_submit_linearizable(call, on_caught_up);
    } else if ((call->parameters.given & PARAM_WAIT) == 0) {
        begin_stream(call);
    } else if (call->op.watch.changes.size > 0) {
        reply_polled(call);
    } else {
        call->parameters.timeout_ms = call->parameters.wait_ms;
        watching->watch.no_wait = false;
        call_watch(call, &watching->watch, on_polled);
    }
}

static void start_watch(struct call *call)
{
    struct watching *watching = call->ctx;
    watching->watch.next = (struct kv_position){ call->parameters.from_revision, 0 };
    watching->watch.previous_from = 0;
    watching->watch.no_wait = true;
    call_watch(call, &watching->watch, on_first_changes);
}

static void start_with_listing(struct call *call)
{
    struct watching *watching = call->ctx;
    struct list_query query = { .start = watching->watch.lower,
                                .end = watching->watch.upper,
                                .match = watching->watch.match,
                                .keys_only = watching->watch.keys_only,
                                .limit = PAGE_KEYS_MAX };
    watching->stage = STAGE_KEYS;
    call_list(call, &query, 0, begin_stream);
}

static void start_from_now(struct call *call)
{
    if (call_op_failed(call))
        return;
    call->parameters.from_revision = call->node_status.revision + 1;
    start_watch(call);
}

/* Allocates the watch's state, and copies the range and the pattern from the query parameters into
 * it.  The copy is needed because the HTTP request is freed when the stream begins. */
static void set_range(struct call *call)
{
    const struct parameters *parameters = &call->parameters;
    const struct list_query query = { .prefix = parameters->prefix,
                                      .start = parameters->start,
                                      .end = parameters->end };
    unsigned char buf[KEY_SIZE_MAX], narrowed[PATTERN_BOUNDS_SIZE];
    struct slice lower = parameters->key, upper = parameters->key, match = parameters->match;
    bool is_key = (parameters->given & PARAM_KEY) != 0;
    if (!is_key)
        list_query_range(&query, buf, &lower, &upper);
    if (match.size > 0)
        pattern_narrow(match, narrowed, &lower, &upper);
    /* To watch a single key, the exclusive upper bound is the key followed by a zero byte.  The
     * code below need not write that byte, because memory_new zeroes the buffer. */
    size_t upper_size = is_key ? upper.size + 1 : upper.size;
    struct watching *watching = memory_new(sizeof *watching + lower.size + upper_size + match.size);
    call->ctx = watching;
    unsigned char *upper_copy = slice_copy(watching->bounds, lower);
    unsigned char *match_copy = upper_copy + upper_size;
    slice_copy(upper_copy, upper);
    slice_copy(match_copy, match);
    watching->watch.lower = slice_of(watching->bounds, lower.size);
    watching->watch.upper = slice_of(upper_copy, upper_size);
    watching->watch.match = slice_of(match_copy, match.size);
}

static bool check_parameters(const struct parameters *parameters, struct problem *problem)
{
    uint64_t given = parameters->given;
    if ((given & PARAM_KEY) != 0 &&
        (given & (PARAM_PREFIX | PARAM_START | PARAM_END | PARAM_MATCH)) != 0)
        return problem_invalid(
            problem, "parameter \"key\" names one key; prefix, start, end and match cannot be "
                     "combined with it");
    if ((given & PARAM_WAIT) != 0 && (given & PARAM_HEARTBEAT) != 0)
        return problem_invalid(
            problem, "parameter \"wait\" asks for a single response, which has no heartbeat");
    if ((given & PARAM_INITIAL) != 0 && (given & (PARAM_WAIT | PARAM_FROM_REVISION)) != 0)
        return problem_invalid(problem,
                               "parameter \"initial\" starts from the current keys; it cannot be "
                               "combined with wait or from_revision");
    if ((given & PARAM_TIMELINE) != 0 && (given & PARAM_FROM_REVISION) == 0)
        return problem_invalid(problem, "parameter \"timeline\" requires from_revision");
    if (parameters->keys_only && parameters->previous)
        return problem_invalid(problem,
                               "parameter \"previous\" asks for values, which keys_only omits");
    return true;
}

/* Adapts the watch's parameters for a browser's EventSource.  A reconnecting EventSource repeats
 * its original URL, and adds the header Last-Event-ID in the form REVISION@TIMELINE.  The watch
 * then continues after that revision.  Returns false if the header is malformed. */
static bool adapt_to_event_source(struct call *call, struct problem *problem)
{
    struct parameters *parameters = &call->parameters;
    const char *last = http_request_header(call->http, "Last-Event-ID");
    uint64_t revision, timeline = 0;
    /* Never redirect an EventSource to another node, because the browser sends its authentication
     * cookie only to this host. */
    parameters->redirect = false;
    if (last == NULL || last[0] == '\0')
        return true;
    size_t size = strcspn(last, "@");
    if (!slice_number(slice_of(last, size), &revision) || revision >= UINT64_MAX - 1 ||
        (last[size] == '@' && !text_read_id(slice_text(last + size + 1), &timeline)))
        return problem_invalid(problem, "Last-Event-ID is %s; it must be the id of an event",
                               problem_quote(slice_text(last)).text);
    parameters->initial = strcmp(last, WATCH_ID_LIST_AGAIN) == 0;
    parameters->given |= PARAM_FROM_REVISION;
    parameters->from_revision = revision + 1;
    parameters->timeline = timeline;
    return true;
}

void watch_get(struct call *call)
{
    const struct parameters *parameters = &call->parameters;
    struct problem problem;
    if (!check_parameters(parameters, &problem) ||
        (call->is_event_source && !adapt_to_event_source(call, &problem))) {
        call_fail(call, &problem);
        return;
    }
    set_range(call);
    struct watching *watching = call->ctx;
    watching->watch.needs_leader = parameters->consistency != CONSISTENCY_STALE;
    watching->format.previous = watching->watch.previous = parameters->previous;
    watching->format.keys_only = watching->watch.keys_only = parameters->keys_only;
    watching->format.server_sent = call->is_event_source;
    if (parameters->initial)
        start_with_listing(call);
    else if (parameters->given & PARAM_FROM_REVISION)
        start_watch(call);
    else
        call_submit(call, OP_BARRIER, start_from_now);
}
